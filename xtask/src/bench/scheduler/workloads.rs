//! Which workloads there are, and how large each is for so many nodes.
//!
//! Names and sizes follow kube-scheduler's own performance suite (test/integration/scheduler_perf of Kubernetes 1.36) at
//! 500 and 5,000 nodes; between and beyond those they grow likewise, up to the suite's largest.

use super::pods::Shape;

/// What of the scheduler is looked at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Measure {
    /// Pods are made as fast as the clients can while the scheduler works.
    Rate,
    /// All pods wait before the scheduler starts.
    Waiting,
    /// 100 pods per second, for 20 seconds.
    Latency,
    /// Ten bound pods per node are there; one more comes.
    Memory,
}

/// One of them.
#[derive(Debug, Clone, Copy)]
pub struct Workload {
    /// As the output calls it.
    pub name: &'static str,
    /// Pods that are there before.
    before: &'static [Shape],
    /// How many of each, for so many nodes.
    before_each: fn(usize) -> usize,
    /// Pods that are measured.
    pub shape: Shape,
    /// How many, for so many nodes.
    measured: fn(usize) -> usize,
    /// Zones of the nodes.
    pub zones: &'static [&'static str],
    /// Pods that come every 200 ms meanwhile and never fit.
    pub churn: bool,
    /// What is measured.
    pub measure: Measure,
}

/// Pods per second where latency is measured.
pub const PACE: u32 = 100;
/// Seconds that it is measured for.
const PACED_SECONDS: usize = 20;
const ONE: &[&str] = &["zone1"];
const MOONS: &[&str] = &["moon-1", "moon-2", "moon-3"];

const fn workload(name: &'static str, shape: Shape, measured: fn(usize) -> usize) -> Workload {
    Workload { name, before: &[], before_each: |_| 0, shape, measured, zones: ONE, churn: false, measure: Measure::Rate }
}

/// In the order in which they run.
pub const ALL: [Workload; 11] = [
    Workload {
        before: &[Shape::Basic],
        before_each: |nodes| nodes.min(1000),
        ..workload("basic", Shape::Basic, twice_to_10_000)
    },
    Workload { measure: Measure::Waiting, ..workload("waiting", Shape::Basic, twice_to_10_000) },
    Workload {
        before: &[Shape::Affinity],
        before_each: |nodes| nodes.min(5000),
        ..workload("pod-affinity", Shape::Affinity, twice_to_5_000)
    },
    Workload {
        before: &[Shape::AntiAffinity],
        before_each: |nodes| (nodes / 5).min(1000),
        ..workload("pod-anti-affinity", Shape::AntiAffinity, |nodes| (nodes * 4 / 5).min(2000))
    },
    Workload {
        before: &[Shape::Basic],
        before_each: twice_to_5_000,
        zones: MOONS,
        ..workload("topology-spreading", Shape::Spreading, twice_to_5_000)
    },
    Workload {
        before: &[Shape::NodeAffinity],
        before_each: |nodes| nodes.min(5000),
        ..workload("node-affinity", Shape::NodeAffinity, twice_to_10_000)
    },
    Workload { before: &[Shape::Low], before_each: |nodes| 4 * nodes, ..workload("preemption", Shape::High, |nodes| nodes) },
    Workload {
        before: &[Shape::Basic, Shape::Affinity, Shape::AntiAffinity, Shape::PreferredAffinity, Shape::PreferredAntiAffinity],
        before_each: |nodes| (nodes * 2 / 5).min(2000),
        ..workload("mixed", Shape::Basic, twice_to_5_000)
    },
    Workload {
        before: &[Shape::Basic],
        before_each: |nodes| nodes / 50,
        churn: true,
        ..workload("unschedulable", Shape::Basic, twice_to_10_000)
    },
    Workload { measure: Measure::Latency, ..workload("latency", Shape::Basic, |_| PACED_SECONDS * PACE as usize) },
    Workload {
        measure: Measure::Memory,
        before: &[Shape::Basic],
        before_each: |nodes| 10 * nodes,
        ..workload("memory", Shape::Basic, |_| 1)
    },
];

fn twice_to_10_000(nodes: usize) -> usize {
    (2 * nodes).min(10_000)
}

fn twice_to_5_000(nodes: usize) -> usize {
    (2 * nodes).min(5000)
}

impl Workload {
    /// Pods that are there before, in order of their numbers.
    pub fn before(&self, nodes: usize) -> Vec<Shape> {
        self.before.iter().flat_map(|shape| std::iter::repeat_n(*shape, (self.before_each)(nodes))).collect()
    }

    /// How many pods are measured; `asked`: what a flag says.
    pub fn measured(&self, nodes: usize, asked: Option<usize>) -> usize {
        match (self.measure, asked) {
            (Measure::Rate | Measure::Waiting, Some(asked)) => asked,
            _ => (self.measured)(nodes),
        }
    }

    /// Whether one of `only` names it; without any, all are meant.
    pub fn is_wanted(&self, only: &[String]) -> bool {
        crate::bench::is_wanted(only, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_those_of_the_suite() {
        let size = |name: &str, nodes| {
            let workload = ALL.iter().find(|workload| workload.name == name).unwrap();
            (workload.before(nodes).len(), workload.measured(nodes, None))
        };
        assert_eq!([size("basic", 500), size("basic", 5000)], [(500, 1000), (1000, 10_000)]);
        assert_eq!([size("pod-affinity", 500), size("pod-affinity", 5000)], [(500, 1000), (5000, 5000)]);
        assert_eq!([size("pod-anti-affinity", 500), size("pod-anti-affinity", 5000)], [(100, 400), (1000, 2000)]);
        assert_eq!([size("topology-spreading", 500), size("topology-spreading", 5000)], [(1000, 1000), (5000, 5000)]);
        assert_eq!([size("node-affinity", 500), size("node-affinity", 5000)], [(500, 1000), (5000, 10_000)]);
        assert_eq!([size("preemption", 500), size("preemption", 5000)], [(2000, 500), (20_000, 5000)]);
        assert_eq!([size("mixed", 500), size("mixed", 5000)], [(1000, 1000), (10_000, 5000)]);
        assert_eq!([size("unschedulable", 500), size("unschedulable", 5000)], [(10, 1000), (100, 10_000)]);
        assert_eq!([size("latency", 1000), size("memory", 5000)], [(0, 2000), (50_000, 1)]);
    }
}
