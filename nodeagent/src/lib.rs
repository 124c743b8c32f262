//! The node agent: the pods of one node, as real containers.
//!
//! - [`pod`]: a pod's life, decided by a pure planner, carried out by one worker per pod
//! - [`probe`], [`volume`], [`env`](mod@env): what containers need while they live
//! - [`files`]: the node's own file tree, with `--private-files`
//! - [`node`]: the Node's status, and whether the node takes a pod
//! - [`eviction`], [`reclaim`]: what happens when the node runs low; [`static_pods`]: pods from files on the node
//! - [`upkeep`]: the loops that carry those decisions out, and renew the node's lease
//! - [`settings`]: what a person decides about the node
//! - [`network`]: pods' addresses, Services and network policies on the node; [`dns`]: the cluster's names
//! - [`runtime`]: the container engine behind a trait; [`docker`] implements it
//! - [`hollow`]: many pretended nodes in one process, for benchmarks
//! - [`server`]: what the apiserver asks of this node: logs, exec, attach, port-forward, stats
//!
//! `runtime`, `docker`, `network` and `dns` are crates of their own beside `src/`, so that an edit recompiles little.
//!
//! It knows the apiserver and the engine; never the store.

pub mod api;
pub mod clock;
pub mod quantity;
pub mod verdict;
pub mod view;

pub mod env;
pub mod files;
pub mod pod;
pub mod probe;
pub mod volume;

mod cri_logs;
pub mod log_files;
pub mod eviction;
pub mod node;
pub mod reclaim;
pub mod settings;
pub mod static_pods;

pub mod server;
pub mod upkeep;

pub mod config;
pub mod container;
pub mod hollow;
mod machine;
mod root_ca;
mod run;
#[cfg(test)]
mod script;
mod timed_runtime;

pub use balsa_nodeagent_dns as dns;
pub use balsa_nodeagent_docker as docker;
pub use balsa_nodeagent_network as network;
pub use balsa_nodeagent_runtime::{self as runtime, disk};

pub use crate::config::Config;
pub use crate::run::run;

use balsa_process::telemetry;
use clap::Parser as _;

/// The node agent as a process; `arguments` begin with the program's name.
///
/// # Errors
/// What ended it before it was asked to stop.
pub fn main(arguments: Vec<std::ffi::OsString>) -> anyhow::Result<()> {
    // hickory-proto warns of malformed queries, with which a pod could fill the log.
    telemetry::init_with("info,hickory_proto=error");
    let mut config = Config::parse_from(arguments);
    container::settle(&mut config)?;
    balsa_process::service::until_signal(|stop| run(config, stop))
}
