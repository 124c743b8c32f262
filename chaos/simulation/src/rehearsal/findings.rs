//! What a rehearsal has found, and which of it fails a gate. Pure.

use balsa_api::cursor::text;
use balsa_checks::counted;
use serde::{Deserialize, Serialize};

use super::outage::{Health, Outage};
use super::problems::Problem;
use super::state::{Id, State};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Risk {
    ServiceDown,
    EndpointOnLostNode,
    DrainBlocked,
    BudgetShort,
    RolloutStuck,
    WebhookDeadlock,
    NoBudget,
    SpreadWithoutEffect,
    // The others are warnings in a gate too.
    SpreadByLuck,
    Preempted,
    Probe,
    Shutdown,
    Requests,
    Routing,
    Toleration,
    Volume,
    WideBudget,
    Autoscaler,
    CronJob,
}

impl Risk {
    pub fn fails_gate(self) -> bool {
        self < Self::SpreadByLuck
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Finding {
    pub risk: Risk,
    pub object: Id,
    /// Continues a sentence that starts with the object.
    pub message: String,
}

impl Finding {
    pub fn new(risk: Risk, object: &Id, message: impl Into<String>) -> Self {
        Self { risk, object: object.clone(), message: message.into() }
    }
}

/// A part of the manifests that could change the answers, and about which the scenarios say nothing.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Unchecked {
    pub object: Id,
    pub sentence: String,
}

impl Unchecked {
    pub fn new(object: &Id, sentence: String) -> Self {
        Self { object: object.clone(), sentence }
    }
}

pub fn of_outage(state: &State, outage: &Outage) -> Option<Finding> {
    let service = &outage.service;
    if outage.was_down() {
        return Some(Finding::new(Risk::ServiceDown, service, "has no endpoint that works"));
    }
    // The members of a StatefulSet find each other by a headless Service, also while they are not ready.
    let is_headless = text(state.get(service), "spec.clusterIP") == "None";
    let keeps_lost = outage.at_end == Health::Degraded && !is_headless;
    keeps_lost.then(|| Finding::new(Risk::EndpointOnLostNode, service, "keeps sending connections to a lost node"))
}

pub fn of_blocker(blocker: &Problem) -> Finding {
    match blocker.related.as_slice() {
        [] => Finding::new(Risk::DrainBlocked, &blocker.object, &blocker.message),
        [budget] => Finding::new(Risk::DrainBlocked, budget, "blocks a drain for ever"),
        [budget, other, ..] => {
            Finding::new(Risk::DrainBlocked, budget, format!("overlaps with {other}: a pod with two budgets cannot be evicted"))
        }
    }
}

/// The budgets that have fewer healthy pods than they ask for.
pub fn short_budgets(state: &State) -> Vec<Finding> {
    let mut found = Vec::new();
    for (id, budget) in &state.budgets {
        let status = budget.status.clone().unwrap_or_default();
        let needed = status.desired_healthy.unwrap_or(0);
        let healthy = status.current_healthy.unwrap_or(0);
        if healthy < needed {
            found.push(Finding::new(
                Risk::BudgetShort,
                id,
                format!("needs {} and is left with {healthy}", counted(needed, "healthy pod")),
            ));
        }
    }
    found
}

pub fn preemptions(state: &State) -> impl Iterator<Item = Finding> {
    state
        .preempted
        .iter()
        .map(|workload| Finding::new(Risk::Preempted, workload, "loses a pod to one of a higher priority, by preemption"))
}
