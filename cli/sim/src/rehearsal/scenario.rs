//! One run of a rehearsal, in its child: the healthy start, then one fault until its effect is decided.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_api::pod::is_ready;
use balsa_chaos::cluster::Role;
use balsa_checks::record::Micros;
use balsa_rest::drain::{Drain, Remaining};
use balsa_simulator::Settings;
use serde::{Deserialize, Serialize};

use super::install::install;
use super::outage::{Outage, health};
use super::plan::Planned;
use super::problems::{self, Census, Goal, Problem};
use super::state::{Id, State, WORKLOADS, is_on};
use crate::child::Job;
use crate::cluster::{Cluster, Hold};
use crate::config::Description;
use crate::journal;

const SECOND: Micros = 1_000_000;
const INTERVAL: Duration = Duration::from_secs(1);
/// A good state counts when nothing has changed for this long. A container that keeps crashing is Ready for moments.
const STEADY: Micros = 3 * SECOND;
/// A bad state without a running timer counts after this long, which exceeds the scheduler's longest back-off.
const STUCK: Micros = 30 * SECOND;
/// For the start, and again for the fault.
const TIME_LIMIT: Micros = 20 * 60 * SECOND;
/// Bounds the real time and memory of a cluster that never rests, as when a node refuses each new pod of a Deployment.
const WRITE_LIMIT: usize = 20_000;
const WRITES_PER_POD: usize = 50;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Drain,
    NodeLost,
}

/// It is never healed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fault {
    #[serde(rename = "fault")]
    pub kind: Kind,
    pub nodes: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub struct Rehearsal {
    pub(super) seed: u64,
    pub(super) cluster: Description,
    pub(super) objects: Vec<Planned>,
    pub(super) fault: Fault,
}

#[derive(Serialize, Deserialize)]
pub struct Outcome {
    pub start: Start,
    /// `None` after a start that is not healthy.
    pub effect: Option<Effect>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Start {
    /// Of the writes before the fault.
    pub hash: String,
    /// The node of each Ready pod, by `NAMESPACE/NAME`.
    pub pods: BTreeMap<String, String>,
    /// Those that are measured.
    pub services: Vec<Id>,
    pub problems: Vec<Problem>,
    /// Like those of the plan. The report takes them out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_checked: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// Times are counted from the start of the fault.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Effect {
    pub hash: String,
    /// False if the run has reached a limit first.
    pub decided: bool,
    pub ended_after: Micros,
    /// The user's pods that were on the fault's nodes.
    pub pods_hit: usize,
    pub drained_after: Option<Micros>,
    pub blockers: Vec<Problem>,
    /// Since when all workloads have their pods. `None` also if the drain has not finished.
    pub ready_after: Option<Micros>,
    pub problems: Vec<Problem>,
    pub services: Vec<Outage>,
}

impl Job for Rehearsal {
    const NAME: &str = "rehearsal";
    type Outcome = Outcome;

    fn run(self) -> Result<Outcome> {
        balsa_simulator::run(Settings { seed: self.seed, ..Settings::default() }, async move || self.play().await)?
    }
}

impl Rehearsal {
    async fn play(&self) -> Result<Outcome> {
        let cluster = self.cluster.start().await?;
        let stored = install(&cluster.api, &self.objects).await?;
        let workloads = stored.iter().filter(|id| WORKLOADS.contains(&id.kind.as_str())).cloned().collect();
        let goal = Goal { workloads, ..Goal::default() };
        let mut run = Run { cluster, goal, state: State::default(), writes_seen: 0, outages: Vec::new() };
        let start = run.start(&stored).await?;
        let is_healthy = start.problems.is_empty() && !start.pods.is_empty();
        let effect = if is_healthy { Some(run.suffer(&self.fault, &start).await?) } else { None };
        run.cluster.check_processes()?;
        Ok(Outcome { start, effect })
    }
}

struct Run {
    cluster: Cluster,
    goal: Goal,
    state: State,
    writes_seen: usize,
    outages: Vec<Outage>,
}

/// Where the start or the fault is given up.
struct Limit {
    at: Micros,
    writes: usize,
}

impl Run {
    /// Takes the new writes one by one, so that an outage between two looks is measured too.
    fn look(&mut self) -> Result<Census> {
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

    fn measure(&mut self, at: Micros) {
        for outage in &mut self.outages {
            outage.see(at, health(&self.state, &outage.service, &self.goal.lost));
        }
    }

    fn limit(&self) -> Limit {
        let pods: usize = self.goal.workloads.iter().map(|workload| problems::wanted(&self.state, workload)).sum();
        Limit { at: journal::now() + TIME_LIMIT, writes: self.writes_seen + WRITE_LIMIT + WRITES_PER_POD * pods }
    }

    fn has_reached(&self, limit: &Limit) -> bool {
        journal::now() >= limit.at || self.writes_seen >= limit.writes
    }

    async fn start(&mut self, stored: &[Id]) -> Result<Start> {
        let mut census = self.look()?;
        let limit = self.limit();
        while !is_decided(&census.problems, journal::now() - self.state.changed_at) && !self.has_reached(&limit) {
            tokio::time::sleep(INTERVAL).await;
            census = self.look()?;
        }
        let pods = census.working.into_iter().map(|(pod, node)| (pod.place(), node)).collect();
        let mut start = Start { hash: self.cluster.journal.hash(), pods, problems: census.problems, ..Start::default() };
        if start.problems.is_empty() {
            stored.iter().for_each(|id| start.classify(&self.state, id));
        }
        if self.state.all("PersistentVolume").any(|(_, volume)| volume["spec"]["nodeAffinity"].is_null()) {
            start
                .notes
                .push("Volumes move between nodes at once. A cloud's disk takes minutes, and stays in its zone.".to_owned());
        }
        self.goal.workloads.retain(|workload| problems::wanted(&self.state, workload) > 0);
        Ok(start)
    }

    async fn suffer(&mut self, fault: &Fault, start: &Start) -> Result<Effect> {
        let began = journal::now();
        let limit = self.limit();
        self.outages = start.services.iter().map(|service| Outage::new(service.clone(), began)).collect();
        self.state.changed_at = began;
        let _holds = self.begin(fault).await?;
        let pods_hit = start.pods.values().filter(|node| fault.nodes.contains(node)).count();
        let mut effect = Effect { pods_hit, ..Effect::default() };
        // kubectl lists the pods once. A replacement that comes to the same node is not evicted.
        let on_nodes = self.state.pods.values().filter(|pod| is_on(pod, &fault.nodes));
        let listed = BTreeSet::from_iter(on_nodes.map(|pod| pod.metadata.uid.clone()));
        while !effect.decided && !self.has_reached(&limit) {
            let is_draining = fault.kind == Kind::Drain && effect.drained_after.is_none();
            let mut remaining = Remaining::default();
            if is_draining {
                self.look()?;
                let left = Vec::from_iter(self.state.pods.values().filter(|pod| listed.contains(&pod.metadata.uid)).cloned());
                remaining = Drain::Fault.evict_pods(&self.cluster.api, &left, &mut BTreeSet::new()).await?;
                if remaining == Remaining::default() {
                    self.goal.drained.clone_from(&fault.nodes);
                }
            }
            effect.problems = self.look()?.problems;
            effect.ended_after = journal::now() - began;
            if is_draining {
                effect.blockers = problems::blockers(&self.state, &fault.nodes, &remaining);
                effect.drained_after = (remaining == Remaining::default()).then_some(effect.ended_after);
            }
            let open = [effect.blockers.as_slice(), &effect.problems].concat();
            effect.ready_after = open.is_empty().then(|| effect.ready_after.unwrap_or(effect.ended_after));
            effect.decided = is_decided(&open, journal::now() - self.state.changed_at) && self.is_loss_noticed();
            tokio::time::sleep(INTERVAL).await;
        }
        Ok(Effect { hash: self.cluster.journal.hash(), services: std::mem::take(&mut self.outages), ..effect })
    }

    /// Lost nodes stay down while the result is kept.
    async fn begin(&mut self, fault: &Fault) -> Result<Vec<Hold>> {
        self.goal.has_fault_begun = true;
        if fault.kind == Kind::NodeLost {
            self.goal.lost.clone_from(&fault.nodes);
            self.goal.is_every_node_lost = fault.nodes.len() == self.cluster.with_role(Role::Node).count();
            self.measure(journal::now());
        }
        let mut holds = Vec::new();
        for node in &fault.nodes {
            if fault.kind == Kind::Drain {
                Drain::Fault.cordon(&self.cluster.api, node).await?;
            } else {
                let host = self.cluster.host(node).with_context(|| format!("there is no {node}"))?;
                holds.push(host.hold_down().await);
                host.lose_power().await?;
            }
        }
        Ok(holds)
    }

    /// Until then, the pods of a lost node are endpoints.
    fn is_loss_noticed(&self) -> bool {
        self.goal.is_every_node_lost || !self.state.pods.values().any(|pod| is_on(pod, &self.goal.lost) && is_ready(pod))
    }
}

/// `quiet` is the time since the last change of an object.
pub fn is_decided(problems: &[Problem], quiet: Micros) -> bool {
    if problems.is_empty() { quiet >= STEADY } else { quiet >= STUCK && !problems.iter().any(|problem| problem.may_end) }
}
