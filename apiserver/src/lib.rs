//! The apiserver: Kubernetes REST for people, gRPC for the components, etcd v3 underneath. It keeps nothing but caches.
//!
//! | layer | modules |
//! |---|---|
//! | start-up | [`run()`], [`config`], [`bootstrap`] (initial objects), [`background`] (the server's own controllers) |
//! | front ends | [`rest`], [`grpc`], with [`authn`], [`audit`] and [`flow`] (priority and fairness) |
//! | forwarded requests | [`streaming`] (exec, logs, port-forward), [`proxy`], [`aggregation`] |
//! | [`pipeline`] | default → admit → validate → one store transaction |
//! | its stages | [`authz`], [`admission`], [`allocation`] (cluster IPs, node ports) |
//! | state | [`reader`] over [`watch_cache`], [`storage`] (etcd v3) and [`apiextensions`] (custom resources) |
//! | plain types | [`request`] |

#![forbid(unsafe_code)]

pub mod admission;
pub mod aggregation;
pub mod allocation;
pub mod apiextensions;
pub mod audit;
pub mod authn;
pub mod authz;
pub mod background;
pub mod balancer;
pub mod bootstrap;
pub mod component_status;
pub mod config;
pub mod dial;
pub mod flow;
pub mod grpc;
pub mod metrics;
pub mod pipeline;
pub mod proxy;
pub mod reader;
pub mod request;
pub mod resource_metrics;
pub mod rest;
mod run;
pub mod scale;
pub mod storage;
pub mod streaming;
pub mod value;
pub mod watch_cache;
pub mod webhook_client;

#[cfg(test)]
mod bad_input;
#[cfg(test)]
mod admission_tests;
#[cfg(test)]
mod fault_tests;
#[cfg(test)]
mod forms_tests;
#[cfg(test)]
mod kinds_tests;
#[cfg(test)]
mod other_clients_tests;
#[cfg(test)]
mod layer_tests;
#[cfg(test)]
mod operator_tests;
#[cfg(test)]
mod startup_tests;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use config::Config;
pub use pipeline::injected::StandingFaults;
pub use run::{check, run};

/// This service as a process; `arguments` begin with the program's name.
///
/// # Errors
/// What ended it before it was asked to stop.
pub fn main(arguments: Vec<std::ffi::OsString>) -> anyhow::Result<()> {
    // Unlike the store's replicas, one API server often gets all the requests.
    let workers = |config: &Config| config.memory.profile.workers().max(balsa_process::memory::default_workers());
    balsa_process::service::main_with_workers(arguments, workers, run)
}
