//! What retries, replaces and cleans up: the controllers of Balsa.
//!
//! Each controller is a folder: `mod.rs` (what it is about), `observe.rs` (looks, gives plain data), `plan.rs` (pure:
//! decides), `execute.rs` (writes, no policy). [`manager`] says which of them run; [`runtime`] is the loop they share;
//! [`common`] the rules they share.

#![forbid(unsafe_code)]

pub mod attach_detach;
pub mod autoscaling;
#[cfg(test)]
mod autoscaling_tests;
pub mod certificates;
#[cfg(test)]
mod cluster_tests;
pub mod cluster_role;
pub mod common;
pub mod config;
pub mod cronjob;
pub mod daemonset;
#[cfg(test)]
mod deletion_tests;
pub mod deployment;
pub mod disruption;
pub mod endpoints;
pub mod endpointslice;
pub mod endpointslice_mirroring;
pub mod ephemeral_volume;
pub mod garbage_collector;
pub mod ingress;
pub mod job;
pub mod load_balancer;
pub mod manager;
pub mod metrics;
pub mod namespace;
pub mod node_ipam;
pub mod node_lifecycle;
pub mod persistent_volume;
pub mod pod_gc;
pub mod replicaset;
pub mod resource_quota;
mod run;
pub mod runtime;
pub mod service_account;
pub mod statefulset;
pub mod storage_migration;
#[cfg(test)]
pub mod testing;
pub mod volume_expand;
pub mod volume_protection;
#[cfg(test)]
mod volume_tests;
#[cfg(test)]
mod workload_tests;

pub use config::Config;
pub use run::run;

/// This service as a process; `arguments` begin with the program's name.
///
/// # Errors
/// What ended it before it was asked to stop.
pub fn main(arguments: Vec<std::ffi::OsString>) -> anyhow::Result<()> {
    balsa_process::service::main(arguments, run)
}
