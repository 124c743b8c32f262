//! A rehearsal in its child: the healthy start, then each fault and operation in a copy of it, until its effect is decided.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use balsa_api::pod::is_ready;
use balsa_chaos::cluster::Role;
use balsa_checks::record::Micros;
use balsa_rest::drain::{Drain, Remaining};
use balsa_simulator::Settings;
use serde::{Deserialize, Serialize};

use super::findings::{self, Finding, Unchecked};
use super::install::install;
use super::operations::{Operation, rolls_out};
use super::outage::Outage;
use super::plan::{Planned, webhook_services};
use super::problems::{self, Goal, Problem};
use super::run::{INTERVAL, Run, is_decided};
use super::spread::Spread;
use super::state::{Id, WORKLOADS, is_on};
use crate::child::Job;
use crate::cluster::Hold;
use crate::config::Description;
use crate::journal;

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
    pub(super) faults: Vec<Fault>,
    /// Workloads among these need not work.
    pub(super) accepted: BTreeSet<Id>,
    /// How many scenarios run at a time.
    pub(super) jobs: usize,
}

/// It has no effects after a start that is not healthy.
#[derive(Default, Serialize, Deserialize)]
pub struct Outcome {
    pub start: Start,
    pub review: Review,
    pub faults: Vec<(Fault, Effect)>,
    pub operations: Vec<(Operation, Effect)>,
}

/// What is said of the manifests before any fault.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Review {
    pub not_checked: Vec<Unchecked>,
    pub notes: Vec<String>,
    pub findings: Vec<Finding>,
    pub spread: Vec<Spread>,
    /// Those that select running pods.
    pub budgets: Vec<Id>,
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
    pub findings: Vec<Finding>,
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
        let mut run = Run::new(cluster, Goal { workloads, ..Goal::default() });
        let mut outcome = run.start(&stored, &self.accepted).await?;
        run.cluster.check_processes()?;
        let start = &outcome.start;
        if !start.problems.is_empty() || start.pods.is_empty() {
            return Ok(outcome);
        }
        let mut operations = vec![Operation::Upgrade];
        operations.extend(run.goal.workloads.iter().filter(|id| rolls_out(run.state.get(id))).cloned().map(Operation::Rollout));
        operations.extend(
            webhook_services(&self.objects).into_iter().filter(|id| start.services.contains(id)).map(Operation::WebhookLost),
        );
        let play = async |number| {
            let effect = self.play_one(&mut run, start, &operations, number).await;
            serde_json::to_vec(&effect.map_err(|error| format!("{error:#}"))).unwrap_or_default()
        };
        let mut effects = Vec::new();
        for answer in balsa_simulator::branch(self.faults.len() + operations.len(), self.jobs, play).await? {
            let effect: Result<Effect, String> =
                serde_json::from_slice(&answer).context("a scenario has ended without a result")?;
            effects.push(effect.map_err(anyhow::Error::msg)?);
        }
        outcome.operations = operations.into_iter().zip(effects.split_off(self.faults.len())).collect();
        outcome.faults = self.faults.iter().cloned().zip(effects).collect();
        Ok(outcome)
    }

    /// The faults have the first numbers.
    async fn play_one(&self, run: &mut Run, start: &Start, operations: &[Operation], number: usize) -> Result<Effect> {
        let began = journal::now();
        run.outages = start.services.iter().map(|service| Outage::new(service.clone(), began)).collect();
        run.state.changed_at = began;
        run.state.preempted.clear();
        run.goal.has_fault_begun = true;
        let mut effect = if let Some(fault) = self.faults.get(number) {
            run.suffer(fault, start).await?
        } else {
            let effect = run.operate(&operations[number - self.faults.len()], &self.objects).await?;
            Effect { ended_after: journal::now() - began, ..effect }
        };
        run.cluster.check_processes()?;
        effect.findings.extend(run.outages.iter().filter_map(|outage| findings::of_outage(&run.state, outage)));
        effect.findings.extend(findings::preemptions(&run.state));
        if effect.decided {
            effect.findings.extend(effect.blockers.iter().map(findings::of_blocker));
            if !effect.problems.is_empty() {
                effect.findings.extend(findings::short_budgets(&run.state));
            }
        }
        Ok(Effect { hash: run.cluster.journal.hash(), services: std::mem::take(&mut run.outages), ..effect })
    }
}

impl Run {
    async fn start(&mut self, stored: &[Id], accepted: &BTreeSet<Id>) -> Result<Outcome> {
        let installed = journal::now();
        self.settle().await?;
        let works =
            |id: &Id| problems::census(&self.state, &Goal { workloads: vec![id.clone()], ..Goal::default() }).problems.is_empty();
        self.goal.workloads.retain(|id| !accepted.contains(id) || works(id));
        let census = self.look()?;
        self.start_took = journal::now() - installed;
        let pods = census.working.into_iter().map(|(pod, node)| (pod.place(), node)).collect();
        let start = Start { hash: self.cluster.journal.hash(), pods, problems: census.problems, ..Start::default() };
        let mut outcome = Outcome { start, ..Outcome::default() };
        if outcome.start.problems.is_empty() {
            outcome.classify(&self.state, stored);
        }
        if self.state.all("PersistentVolume").any(|(_, volume)| volume["spec"]["nodeAffinity"].is_null()) {
            let note = "Volumes move between nodes at once. A cloud's disk takes minutes, and stays in its zone.";
            outcome.review.notes.push(note.to_owned());
        }
        self.goal.workloads.retain(|workload| problems::wanted(&self.state, workload) > 0);
        Ok(outcome)
    }

    async fn suffer(&mut self, fault: &Fault, start: &Start) -> Result<Effect> {
        let began = journal::now();
        let limit = self.limit();
        let _holds = self.begin(fault).await?;
        let pods_hit = start.pods.values().filter(|node| fault.nodes.contains(node)).count();
        let mut effect = Effect { pods_hit, ..Effect::default() };
        let listed = self.pods_on(&fault.nodes);
        while !effect.decided && !self.has_reached(&limit) {
            let is_draining = fault.kind == Kind::Drain && effect.drained_after.is_none();
            let mut remaining = Remaining::default();
            if is_draining {
                remaining = self.evict(&listed).await?;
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
            effect.decided = is_decided(&open, self.quiet()) && self.is_loss_noticed();
            tokio::time::sleep(INTERVAL).await;
        }
        Ok(effect)
    }

    /// Lost nodes stay down while the result is kept.
    async fn begin(&mut self, fault: &Fault) -> Result<Vec<Hold>> {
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
