//! The simulated cluster of a rehearsal, with what has been seen of it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_checks::record::{Micros, SECOND};
use balsa_rest::drain::{Drain, Remaining};

use super::outage::{Outage, backends, health};
use super::problems::{self, Census, Goal, Problem};
use super::state::{Id, State, is_on};
use crate::cluster::Cluster;
use crate::journal;

pub const INTERVAL: Duration = Duration::from_secs(1);
/// A good state counts when nothing has changed for this long. A container that keeps crashing is Ready for moments.
const STEADY: Micros = 3 * SECOND;
/// A bad state without a running timer counts after this long, which exceeds the scheduler's longest back-off.
const STUCK: Micros = 30 * SECOND;
/// For the start, and again for the fault.
pub const TIME_LIMIT: Micros = 20 * 60 * SECOND;
/// Bounds the real time and memory of a cluster that never rests, as when a node refuses each new pod of a Deployment.
const WRITE_LIMIT: usize = 20_000;
const WRITES_PER_POD: usize = 50;

pub struct Run {
    pub cluster: Cluster,
    pub goal: Goal,
    pub state: State,
    pub outages: Vec<Outage>,
    /// The measured Services that had no ready endpoint at some time.
    pub without_ready_pod: BTreeSet<Id>,
    /// From the installation until all pods were Ready.
    pub start_took: Micros,
    writes_seen: usize,
}

/// Where the start or the fault is given up.
pub struct Limit {
    at: Micros,
    writes: usize,
}

impl Run {
    pub fn new(cluster: Cluster, goal: Goal) -> Self {
        Self {
            cluster,
            goal,
            state: State::default(),
            outages: Vec::new(),
            without_ready_pod: BTreeSet::new(),
            start_took: 0,
            writes_seen: 0,
        }
    }

    /// Takes the new writes one by one, so that an outage between two looks is measured too.
    pub fn look(&mut self) -> Result<Census> {
        let writes = self.cluster.journal.writes()[self.writes_seen..].to_vec();
        self.writes_seen += writes.len();
        for write in &writes {
            if self.state.apply(write).with_context(|| format!("cannot read {}", write.key))? {
                self.measure(write.at);
            }
        }
        self.measure(journal::now());
        Ok(problems::census(&self.state, &self.goal))
    }

    pub fn measure(&mut self, at: Micros) {
        for outage in &mut self.outages {
            outage.see(at, health(&self.state, &outage.service, &self.goal.lost));
            if backends(&self.state, &outage.service).is_empty() {
                self.without_ready_pod.insert(outage.service.clone());
            }
        }
    }

    pub fn limit(&self) -> Limit {
        let pods: usize = self.goal.workloads.iter().map(|workload| problems::wanted(&self.state, workload)).sum();
        Limit { at: journal::now() + TIME_LIMIT, writes: self.writes_seen + WRITE_LIMIT + WRITES_PER_POD * pods }
    }

    pub fn has_reached(&self, limit: &Limit) -> bool {
        journal::now() >= limit.at || self.writes_seen >= limit.writes
    }

    /// The time since the last change of an object.
    pub fn quiet(&self) -> Micros {
        journal::now() - self.state.changed_at
    }

    /// Waits until the workloads have their pods, or will not get them. Also returns whether that was before the limit.
    pub async fn settle(&mut self) -> Result<(Census, bool)> {
        let mut census = self.look()?;
        let limit = self.limit();
        while !is_decided(&census.problems, self.quiet()) {
            if self.has_reached(&limit) {
                return Ok((census, false));
            }
            tokio::time::sleep(INTERVAL).await;
            census = self.look()?;
        }
        Ok((census, true))
    }

    /// Their UIDs. kubectl lists the pods of a drain once: a replacement that comes to the same node is not evicted.
    pub fn pods_on(&self, nodes: &[String]) -> BTreeSet<Option<String>> {
        self.state.pods.values().filter(|pod| is_on(pod, nodes)).map(|pod| pod.metadata.uid.clone()).collect()
    }

    /// One round of a drain.
    pub async fn evict(&mut self, listed: &BTreeSet<Option<String>>) -> Result<Remaining> {
        self.look()?;
        let left = Vec::from_iter(self.state.pods.values().filter(|pod| listed.contains(&pod.metadata.uid)).cloned());
        Ok(Drain::Fault.evict_pods(&self.cluster.api, &left, &mut BTreeSet::new()).await?)
    }
}

/// `quiet` is the time since the last change of an object.
pub fn is_decided(problems: &[Problem], quiet: Micros) -> bool {
    if problems.is_empty() { quiet >= STEADY } else { quiet >= STUCK && !problems.iter().any(|problem| problem.may_end) }
}
