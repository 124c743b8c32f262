//! The node agent: the pods of one node, as real containers.
//!
//! - [`pod`]: a pod's life, decided by a pure planner, carried out by one worker per pod
//! - [`probe`], [`volume`], [`env`]: what containers need while they live
//! - [`node`]: the Node object, its lease, and whether the node takes a pod
//! - [`eviction`], [`reclaim`]: what happens when the node runs low; [`static_pods`]: pods from files on the node
//! - [`settings`]: what a person decides about the node
//! - [`network`]: pods' addresses, Services and network policies on the node; [`dns`]: the cluster's names
//! - [`runtime`]: the container engine behind a trait
//! - [`hollow`]: many pretended nodes in one process, for benchmarks
//! - [`server`]: what the apiserver asks of this node: logs, exec, attach, port-forward, stats
//!
//! It knows the apiserver and the engine; never the store.

pub mod api;
pub mod clock;
pub mod quantity;

pub mod env;
pub mod pod;
pub mod probe;
pub mod volume;

pub mod disk;
pub mod log_files;
pub mod eviction;
pub mod node;
pub mod reclaim;
pub mod settings;
pub mod static_pods;

pub mod dns;
pub mod network;
pub mod runtime;
pub mod server;

pub mod config;
pub mod hollow;
mod run;
mod upkeep;

pub use crate::config::Config;
pub use crate::run::run;

use balsa_process::telemetry;
use clap::Parser as _;

/// The node agent as a process; `arguments` begin with the program's name.
///
/// # Errors
/// What ended it before it was asked to stop.
pub fn main(arguments: Vec<std::ffi::OsString>) -> anyhow::Result<()> {
    telemetry::init();
    let config = Config::parse_from(arguments);
    // Before there are threads: each keeps the network namespace that it began in.
    node::holder::join(&config)?;
    balsa_process::service::until_signal(|stop| run(config, stop))
}
