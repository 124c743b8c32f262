//! How many nodes may lose their pods now: the state of each zone and of the whole cluster.
//!
//! By default one node every 10 s per zone; in a zone where most nodes are lost, none (small zones) or one every 100 s (more
//! than 50 nodes); when every node of the cluster is lost, none: the lost link is probably ours.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::Args;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::jiff::Timestamp;

use super::plan::readiness;
use crate::common::time;

/// The label of nodes that are not counted.
const EXCLUDED: &str = "node.kubernetes.io/exclude-disruption";

/// How fast nodes are given up, with the flags of kube-controller-manager.
#[derive(Debug, Clone, Copy, PartialEq, Args)]
#[group(skip)]
pub struct Rates {
    /// Failed nodes per second and zone from which pods are evicted.
    #[arg(long, env = "BALSA_NODE_EVICTION_RATE", default_value_t = 0.1)]
    pub node_eviction_rate: f64,
    /// Eviction rate in a large unhealthy zone.
    #[arg(long, env = "BALSA_SECONDARY_NODE_EVICTION_RATE", default_value_t = 0.01)]
    pub secondary_node_eviction_rate: f64,
    /// Number of nodes above which a zone counts as large.
    #[arg(long, env = "BALSA_LARGE_CLUSTER_SIZE_THRESHOLD", default_value_t = 50)]
    pub large_cluster_size_threshold: usize,
    /// Fraction of not-ready nodes (at least three) at which a zone is unhealthy.
    #[arg(long, env = "BALSA_UNHEALTHY_ZONE_THRESHOLD", default_value_t = 0.55)]
    pub unhealthy_zone_threshold: f64,
}

impl Default for Rates {
    fn default() -> Self {
        Self {
            node_eviction_rate: 0.1,
            secondary_node_eviction_rate: 0.01,
            large_cluster_size_threshold: 50,
            unhealthy_zone_threshold: 0.55,
        }
    }
}

/// The time between two nodes at so many per second; `None`: never one.
fn interval(rate: f64) -> Option<Duration> {
    (rate > 0.0).then(|| Duration::try_from_secs_f64(1.0 / rate).unwrap_or(Duration::MAX))
}

/// How a zone fares.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ZoneState {
    /// Few nodes are lost.
    Normal,
    /// Most are.
    Partial,
    /// All are.
    Full,
}

/// `region:zone` of a node.
pub fn zone_of(node: &Node) -> String {
    let label = |key: &str| node.metadata.labels.as_ref().and_then(|labels| labels.get(key)).cloned().unwrap_or_default();
    format!("{}:{}", label("topology.kubernetes.io/region"), label("topology.kubernetes.io/zone"))
}

/// The state of a zone with so many nodes, of which so many are lost.
pub fn zone_state(nodes: usize, lost: usize, unhealthy: f64) -> ZoneState {
    if nodes > 0 && lost == nodes {
        ZoneState::Full
    } else if lost > 2 && lost as f64 / nodes as f64 >= unhealthy {
        ZoneState::Partial
    } else {
        ZoneState::Normal
    }
}

/// What is remembered between rounds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Limiter {
    /// Nodes whose pods are being driven out, by name.
    evicting: BTreeSet<String>,
    /// When a zone last gave up a node.
    last: BTreeMap<String, Timestamp>,
}

impl Limiter {
    /// Says for each node that is not ready whether its pods may be driven out, given all nodes. A node that already
    /// carries the NoExecute taint goes on (`tainted`), unless the whole cluster is lost.
    pub fn round(&mut self, rates: Rates, nodes: &[&Node], tainted: impl Fn(&Node) -> bool, now: Timestamp) -> BTreeSet<String> {
        let name = |node: &Node| node.metadata.name.clone().unwrap_or_default();
        let is_lost = |node: &Node| readiness(node) != "True";
        let mut zones: BTreeMap<String, Vec<&Node>> = BTreeMap::new();
        // Some say that their health tells nothing of their zone.
        let counts = |node: &&&Node| node.metadata.labels.as_ref().is_none_or(|labels| !labels.contains_key(EXCLUDED));
        let counted: Vec<&Node> = nodes.iter().filter(counts).copied().collect();
        let cluster_lost = !counted.is_empty() && counted.iter().all(|node| is_lost(node));
        for node in nodes {
            zones.entry(zone_of(node)).or_default().push(node);
        }
        let lost: BTreeSet<String> = nodes.iter().filter(|node| is_lost(node)).map(|node| name(node)).collect();
        self.evicting.retain(|node| lost.contains(node));
        if cluster_lost {
            self.evicting.clear();
            self.last.clear();
            return BTreeSet::new();
        }
        for (zone, members) in zones {
            let size = members.iter().filter(counts).count();
            let lost_here = members.iter().filter(counts).filter(|node| is_lost(node)).count();
            let every = match zone_state(size, lost_here, rates.unhealthy_zone_threshold) {
                ZoneState::Normal | ZoneState::Full => interval(rates.node_eviction_rate),
                ZoneState::Partial if size > rates.large_cluster_size_threshold => interval(rates.secondary_node_eviction_rate),
                ZoneState::Partial => None,
            };
            for node in members.into_iter().filter(|node| is_lost(node)) {
                if self.evicting.contains(&name(node)) {
                    continue;
                }
                let free = |every| self.last.get(&zone).is_none_or(|last| time::since(*last, now) >= every);
                if tainted(node) {
                    self.evicting.insert(name(node));
                } else if every.is_some_and(free) {
                    self.evicting.insert(name(node));
                    self.last.insert(zone.clone(), now);
                }
            }
        }
        self.evicting.clone()
    }
}
