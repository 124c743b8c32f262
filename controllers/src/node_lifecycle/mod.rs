//! Nodes that fall silent, and what becomes of their pods.
//!
//! | question | file |
//! |---|---|
//! | is a node silent; its conditions and taints; its pods not ready | `plan.rs` |
//! | how many nodes may lose their pods now (zones, full disruption) | `disruption.rs` |
//! | when does a pod have to leave a tainted node | `eviction.rs` |
//!
//! A node speaks through its Lease and its status. What counts is when *we* last saw either change, by our own clock:
//! clocks of nodes do not matter, and a new leader gives every node a whole grace period. When every node is silent at
//! once the fault is more likely ours: then nobody is evicted, and NoExecute taints are taken off.
//!
//! Limits: deletion of pods by `node.kubernetes.io/out-of-service` is in `pod_gc`; Node objects are never deleted (no
//! cloud provider).

pub mod disruption;
pub mod eviction;
pub mod execute;
pub mod observe;
pub mod plan;

pub use execute::{NodeLifecycle, TaintEviction};

use std::time::Duration;

use balsa_api::duration::parse_or_seconds;
use clap::Args;


/// The flags of kube-controller-manager that are about nodes.
#[derive(Debug, Clone, Copy, Args)]
#[group(skip)]
pub struct Settings {
    /// Time without a heartbeat after which a node is marked unreachable.
    #[arg(long, env = "BALSA_NODE_MONITOR_GRACE_PERIOD", default_value = "50s", value_parser = parse_or_seconds)]
    pub node_monitor_grace_period: Duration,
    /// Time that a new node has to send its first heartbeat.
    #[arg(long, env = "BALSA_NODE_STARTUP_GRACE_PERIOD", default_value = "1m", value_parser = parse_or_seconds)]
    pub node_startup_grace_period: Duration,
    /// How fast lost nodes are given up.
    #[command(flatten)]
    pub rates: disruption::Rates,
}

#[cfg(test)]
mod tests;
