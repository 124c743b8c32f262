//! What a run has exercised, counted from its record. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::AddAssign;

use balsa_chaos::fault::Kind;
use balsa_chaos::report::Evidence;
use balsa_checks::counted;
use balsa_checks::record::{Change, Object};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Counts {
    pub pods: u64,
    /// Of the stores, the scheduler and the controllers, without their first.
    pub elections: u64,
    /// Through the Eviction API, or for a taint.
    pub evictions: u64,
    pub evictions_from_lost_nodes: u64,
    /// The pods that were preempted.
    pub preemptions: u64,
    /// Changes of a workload's template.
    pub rollouts: u64,
    pub drains: u64,
    pub completed_jobs: u64,
}

impl Counts {
    pub fn of(evidence: &Evidence) -> Self {
        let drains = evidence.injections.iter().filter(|fault| fault.kind == Kind::Drain && fault.is_measured()).count() as u64;
        let mut counts = Self { elections: evidence.terms.len().saturating_sub(1) as u64, drains, ..Self::default() };
        let mut latest: BTreeMap<&str, &Change> = BTreeMap::new();
        for after in &evidence.record.changes {
            if matches!(after.object, Object::Deleted) {
                latest.remove(after.key.as_str());
                continue;
            }
            let Some(before) = latest.insert(&after.key, after) else {
                counts.pods += u64::from(after.pod().is_some());
                continue;
            };
            counts.elections += u64::from(holder(after).is_some() && holder(after) != holder(before));
            counts.rollouts += u64::from(after.version() != before.version());
            counts.completed_jobs += u64::from(before.job_end().is_none() && after.job_end() == Some("Complete"));
            match after.disruption().filter(|_| after.is_deleting() && !before.is_deleting()) {
                Some("PreemptionByScheduler") => counts.preemptions += 1,
                Some("EvictionByEvictionAPI") => counts.evictions += 1,
                Some("DeletionByTaintManager") => {
                    let node = latest.values().find(|node| node.node().is_some() && Some(node.name()) == after.node_name());
                    counts.evictions += 1;
                    counts.evictions_from_lost_nodes += u64::from(node.is_some_and(|node| !node.is_ready()));
                }
                _ => {}
            }
        }
        counts
    }
}

/// Of those that have not finished, to one decimal.
pub fn average_pods(changes: &[Change]) -> f64 {
    let mut pods = BTreeSet::new();
    let mut pod_time = 0;
    let mut last = 0;
    for change in changes {
        pod_time += pods.len() as u64 * (change.at - last);
        last = change.at;
        if change.pod().is_some() && !change.is_finished() {
            pods.insert(&change.key);
        } else {
            pods.remove(&change.key);
        }
    }
    (10 * pod_time / last.max(1)) as f64 / 10.0
}

fn holder(change: &Change) -> Option<&str> {
    let Object::Lease(lease) = &change.object else { return None };
    lease.spec.as_ref()?.holder_identity.as_deref().filter(|holder| !holder.is_empty())
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.pods += other.pods;
        self.elections += other.elections;
        self.evictions += other.evictions;
        self.evictions_from_lost_nodes += other.evictions_from_lost_nodes;
        self.preemptions += other.preemptions;
        self.rollouts += other.rollouts;
        self.drains += other.drains;
        self.completed_jobs += other.completed_jobs;
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            counted(self.pods, "pod"),
            counted(self.elections, "election"),
            format!("{} ({} from lost nodes)", counted(self.evictions, "eviction"), self.evictions_from_lost_nodes),
            counted(self.preemptions, "preemption"),
            counted(self.rollouts, "rollout"),
            counted(self.drains, "drain"),
            counted(self.completed_jobs, "completed Job"),
        ];
        f.write_str(&parts.join(", "))
    }
}
