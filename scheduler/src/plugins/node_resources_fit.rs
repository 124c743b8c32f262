//! Keeps pods off nodes that have too little left, and prefers by how much would be left: most of it (least
//! allocated), least of it (most allocated), or by a curve over the share that is used.

use std::collections::BTreeSet;

use crate::framework::{
    ClusterChange, EnqueueExtensions, Filter, MAX_SCORE, Plugin, PreFilter, PreFiltered, PreScore, Refusal, Score,
    Verdict,
};
use crate::model::{NodeInfo, PodInfo, Resources, Snapshot};

/// How nodes are preferred.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Strategy {
    /// Most left.
    LeastAllocated,
    /// Least left.
    MostAllocated,
    /// Points of (percent used, score of 0 to 100), joined by lines.
    RequestedToCapacityRatio(Vec<(i64, i64)>),
}

/// A resource; by name it would be looked up for every node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    Cpu,
    Memory,
    EphemeralStorage,
    /// Extended resources and huge pages.
    Scalar(String),
}

impl Kind {
    /// The resource of a name.
    pub fn of_name(name: &str) -> Self {
        match name {
            "cpu" => Self::Cpu,
            "memory" => Self::Memory,
            "ephemeral-storage" => Self::EphemeralStorage,
            name => Self::Scalar(name.to_owned()),
        }
    }

    /// How much of it there is.
    pub fn of(&self, resources: &Resources) -> i64 {
        match self {
            Self::Cpu => resources.milli_cpu,
            Self::Memory => resources.memory,
            Self::EphemeralStorage => resources.ephemeral_storage,
            Self::Scalar(name) => resources.other.get(name).copied().unwrap_or(0),
        }
    }
}

/// A resource and how much it counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Weighted {
    /// The resource.
    pub kind: Kind,
    /// From 1.
    pub weight: i64,
}

/// CPU and memory alike.
pub(crate) fn cpu_and_memory() -> Vec<Weighted> {
    [Kind::Cpu, Kind::Memory].map(|kind| Weighted { kind, weight: 1 }).into()
}

/// The plugin with its arguments.
#[derive(Debug)]
pub(crate) struct NodeResourcesFit {
    /// How nodes are preferred.
    pub strategy: Strategy,
    /// By which resources.
    pub resources: Vec<Weighted>,
    /// Extended resources that are somebody else's matter.
    pub ignored: BTreeSet<String>,
    /// Prefixes (before the slash) of such resources.
    pub ignored_groups: BTreeSet<String>,
}

impl Default for NodeResourcesFit {
    fn default() -> Self {
        Self {
            strategy: Strategy::LeastAllocated,
            resources: cpu_and_memory(),
            ignored: BTreeSet::new(),
            ignored_groups: BTreeSet::new(),
        }
    }
}

/// Something of which a node has too little.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Lack<'p> {
    /// `cpu`, `memory`, `pods`, …
    pub name: &'p str,
    /// What the pod needs.
    pub wanted: i64,
    /// What is left, in the same unit.
    pub free: i64,
    /// What there is in all.
    pub all: i64,
}

/// Calls `lack` for everything that a node has too little of for these requests, in Kubernetes' order.
pub(crate) fn lacks<'p>(wanted: &'p Resources, node: &NodeInfo, mut lack: impl FnMut(Lack<'p>)) {
    let (all, used) = (&node.allocatable, &node.requested);
    let pods = i64::try_from(node.pods.len()).unwrap_or(i64::MAX);
    if pods >= all.pods {
        lack(Lack { name: "pods", wanted: 1, free: all.pods.saturating_sub(pods), all: all.pods });
    }
    let mut amount = |name, wanted: i64, all: i64, used: i64| {
        let free = all.saturating_sub(used);
        if wanted > 0 && wanted > free {
            lack(Lack { name, wanted, free, all });
        }
    };
    amount("cpu", wanted.milli_cpu, all.milli_cpu, used.milli_cpu);
    amount("memory", wanted.memory, all.memory, used.memory);
    amount("ephemeral-storage", wanted.ephemeral_storage, all.ephemeral_storage, used.ephemeral_storage);
    for (name, wanted) in &wanted.other {
        let of = |resources: &Resources| resources.other.get(name).copied().unwrap_or(0);
        amount(name, *wanted, of(all), of(used));
    }
}

struct Needs<'s> {
    plugin: &'s NodeResourcesFit,
    wanted: &'s Resources,
}

impl NodeResourcesFit {
    fn ignores(&self, name: &str) -> bool {
        let group = name.split_once('/').map(|(group, _)| group);
        self.ignored.contains(name) || group.is_some_and(|group| self.ignored_groups.contains(group))
    }

    fn verdict(&self, wanted: &Resources, node: &NodeInfo) -> Verdict {
        let mut reasons = Vec::new();
        let mut resolvable = true;
        lacks(wanted, node, |lack| {
            if lack.name == "pods" {
                reasons.push("Too many pods".into());
            } else if !self.ignores(lack.name) {
                reasons.push(match lack.name {
                    "cpu" => "Insufficient cpu".into(),
                    "memory" => "Insufficient memory".into(),
                    name => format!("Insufficient {name}").into(),
                });
                resolvable &= lack.wanted <= lack.all;
            }
        });
        if reasons.is_empty() { Ok(()) } else { Err(Refusal { resolvable, reasons }) }
    }
}

impl Plugin for NodeResourcesFit {
    fn name(&self) -> &'static str {
        "NodeResourcesFit"
    }
}

impl PreFilter for NodeResourcesFit {
    fn is_local(&self) -> bool {
        true
    }

    fn pre_filter<'s>(&'s self, pod: &'s PodInfo, _: &'s Snapshot) -> PreFiltered<'s> {
        PreFiltered::Check(Box::new(Needs { plugin: self, wanted: &pod.requests }))
    }
}

impl Filter for Needs<'_> {
    fn filter(&self, node: &NodeInfo) -> Verdict {
        self.plugin.verdict(self.wanted, node)
    }
}

impl EnqueueExtensions for NodeResourcesFit {
    fn may_help(&self, pod: &PodInfo, change: &ClusterChange<'_>, snapshot: &Snapshot) -> bool {
        // What is still lacking may now be little enough for preemption.
        let may_fit = |node: &NodeInfo| match self.verdict(&pod.requests, node) {
            Ok(()) => true,
            Err(refusal) => refusal.resolvable && snapshot.has_lesser(pod.priority),
        };
        match change {
            ClusterChange::NodeAdded(node) => self.verdict(&pod.requests, node).is_ok(),
            ClusterChange::NodeUpdated(node, old) => {
                let before = old.status.as_ref().and_then(|status| status.allocatable.as_ref());
                node.allocatable.grew_for(&Resources::from_list(before), &pod.requests) && may_fit(node)
            }
            ClusterChange::PodFreed(_, node) => node.is_none_or(may_fit),
            ClusterChange::PodShrunk(now, before) => before.requests.grew_for(&now.requests, &pod.requests),
            _ => false,
        }
    }
}

/// Example, least allocated: 1 of 4 CPUs and 4 of 8 GiB used afterwards: (75 + 50) / 2 = 62.
struct Preference<'s> {
    plugin: &'s NodeResourcesFit,
    pod: &'s PodInfo,
}

impl PreScore for NodeResourcesFit {
    fn is_local(&self) -> bool {
        true
    }

    fn pre_score<'s>(&'s self, pod: &'s PodInfo, _: &'s Snapshot, _: &[&'s NodeInfo]) -> Option<Box<dyn Score + 's>> {
        Some(Box::new(Preference { plugin: self, pod }))
    }
}

/// What there is of a resource on a node, and what would be used of it with the pod. Of CPU and memory, pods that ask
/// for none are assumed to use some.
fn usage(kind: &Kind, pod: &PodInfo, node: &NodeInfo) -> (i64, i64) {
    let all = kind.of(&node.allocatable);
    let (used, more) = match kind {
        Kind::Cpu => (node.assumed.milli_cpu, pod.assumed.milli_cpu),
        Kind::Memory => (node.assumed.memory, pod.assumed.memory),
        Kind::EphemeralStorage | Kind::Scalar(_) => (kind.of(&node.requested), kind.of(&pod.requests)),
    };
    // What a pod does not ask for is no reason to be elsewhere.
    if more == 0 && matches!(kind, Kind::Scalar(_)) {
        return (0, 0);
    }
    // A pod's status can name negative amounts.
    (all, used.saturating_add(more).max(0))
}

impl Score for Preference<'_> {
    fn score(&self, node: &NodeInfo) -> i64 {
        let (mut sum, mut weights) = (0, 0);
        for Weighted { kind, weight } in &self.plugin.resources {
            let (all, used) = usage(kind, self.pod, node);
            if all <= 0 {
                continue;
            }
            let score = match &self.plugin.strategy {
                Strategy::LeastAllocated if used > all => 0,
                Strategy::LeastAllocated => share(all - used, all),
                Strategy::MostAllocated => share(used.min(all), all),
                Strategy::RequestedToCapacityRatio(points) => {
                    let percent = if used > all { MAX_SCORE } else { share(used, all) };
                    let score = curve(points, percent);
                    // A resource that scores nothing does not count at all here.
                    if score <= 0 {
                        continue;
                    }
                    score
                }
            };
            sum += score * weight;
            weights += weight;
        }
        match (weights, &self.plugin.strategy) {
            (0, _) => 0,
            (weights, Strategy::RequestedToCapacityRatio(_)) => (sum as f64 / weights as f64).round() as i64,
            (weights, _) => sum / weights,
        }
    }
}

fn share(part: i64, all: i64) -> i64 {
    match part.checked_mul(MAX_SCORE) {
        Some(product) => product / all,
        None => i64::try_from(i128::from(part) * i128::from(MAX_SCORE) / i128::from(all)).unwrap_or(MAX_SCORE),
    }
}

/// The height of a curve of lines through `points` at `percent`.
///
/// Example: through (0, 0) and (100, 50), at 40: 20.
pub(crate) fn curve(points: &[(i64, i64)], percent: i64) -> i64 {
    let mut before: Option<(i64, i64)> = None;
    for (x, y) in points {
        if percent <= *x {
            return match before {
                None => *y,
                Some((x0, y0)) => y0 + (y - y0) * (percent - x0) / (x - x0).max(1),
            };
        }
        before = Some((*x, *y));
    }
    before.map_or(0, |(_, y)| y)
}
