//! The verdicts of a rehearsal, and its report as JSON. Pure.

use std::collections::{BTreeMap, BTreeSet};

use balsa_chaos::values::word;
use balsa_checks::Verdict;
use serde::Serialize;

use super::findings::Finding;
use super::operations::Operation;
use super::outage::{Health, Outage};
use super::scenario::{Effect, Fault, Outcome, Start};
use super::spread::Spread;
use super::state::Id;

const DISCLAIMER: &str = "None of your code ran: simulated containers start at once, pass their probes and stop when asked. \
    Add the time that yours need.";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub verdict: Verdict,
    pub seed: u64,
    pub disclaimer: &'static str,
    /// `None` without `--gate`.
    pub gate: Option<Accepted>,
    /// What fails the gate.
    pub failures: Vec<Found>,
    pub warnings: Vec<Found>,
    pub not_checked: Vec<String>,
    pub notes: Vec<String>,
    pub start: Start,
    pub spread: Vec<Spread>,
    pub scenarios: Vec<Row>,
    /// Their verdicts count only in a gate.
    pub operations: Vec<OperationRow>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Accepted {
    pub unchecked: BTreeSet<Id>,
    pub made_at_install: BTreeSet<Id>,
}

#[derive(Serialize)]
pub struct Found {
    #[serde(flatten)]
    pub finding: Finding,
    /// The names of those that show it. None, if it holds before any fault.
    pub scenarios: Vec<String>,
}

#[derive(Serialize)]
pub struct Row {
    #[serde(flatten)]
    pub fault: Fault,
    target: String,
    pub verdict: Verdict,
    #[serde(flatten)]
    pub effect: Effect,
}

#[derive(Serialize)]
pub struct OperationRow {
    #[serde(flatten)]
    pub operation: Operation,
    pub verdict: Verdict,
    #[serde(flatten)]
    pub effect: Effect,
}

impl Row {
    pub fn name(&self) -> String {
        format!("{} {}", word(&self.fault.kind), self.target)
    }
}

/// Without a gate, each pod has to come back too.
fn by_recovery(effect: &Effect) -> Verdict {
    if effect.services.iter().any(Outage::was_down) {
        Verdict::Fail
    } else if !effect.decided {
        Verdict::Unknown
    } else if effect.ready_after.is_some() && effect.services.iter().all(|outage| outage.at_end == Health::Up) {
        Verdict::Pass
    } else {
        Verdict::Fail
    }
}

fn by_findings(effect: &Effect) -> Verdict {
    if effect.findings.iter().any(|finding| finding.risk.fails_gate()) {
        Verdict::Fail
    } else if effect.decided {
        Verdict::Pass
    } else {
        Verdict::Unknown
    }
}

impl Report {
    /// `targets` has the rows to show. Several may have the same fault.
    pub fn new(seed: u64, targets: &[(String, Fault)], outcome: Outcome, gate: Option<Accepted>) -> Self {
        let Outcome { start, mut review, faults, operations } = outcome;
        let counts = |id: &Id| gate.as_ref().is_none_or(|gate| !gate.unchecked.contains(id));
        let without_accepted = |mut effect: Effect| {
            effect.findings.retain(|finding| counts(&finding.object));
            effect
        };
        review.findings.retain(|finding| counts(&finding.object));
        let unchecked = review.not_checked.into_iter().filter(|unchecked| counts(&unchecked.object));
        let mut not_checked = Vec::from_iter(unchecked.map(|unchecked| unchecked.sentence));
        if gate.is_some() && !faults.is_empty() && review.budgets.is_empty() && !start.services.iter().any(counts) {
            not_checked.push("There is no Service or budget for the gate to judge.".to_owned());
        }
        let at_best = if not_checked.is_empty() { Verdict::Pass } else { Verdict::Unknown };

        let mut scenarios = Vec::new();
        for (target, fault) in targets {
            let Some((_, effect)) = faults.iter().find(|(played, _)| played == fault) else { continue };
            let effect = without_accepted(effect.clone());
            let verdict = if gate.is_some() { by_findings(&effect) } else { by_recovery(&effect) };
            scenarios.push(Row { fault: fault.clone(), target: target.clone(), verdict: verdict.max(at_best), effect });
        }
        let row = |(operation, effect)| {
            let effect = without_accepted(effect);
            OperationRow { operation, verdict: by_findings(&effect).max(at_best), effect }
        };
        let operations = Vec::from_iter(operations.into_iter().map(row));

        let mut found = BTreeMap::from_iter(review.findings.into_iter().map(|finding| (finding, Vec::new())));
        let faulted = scenarios.iter().map(|row| (row.name(), &row.effect));
        for (name, effect) in faulted.chain(operations.iter().map(|row| (row.operation.to_string(), &row.effect))) {
            for finding in BTreeSet::from_iter(&effect.findings) {
                found.entry(finding.clone()).or_default().push(name.clone());
            }
        }
        let found = found.into_iter().map(|(finding, scenarios)| Found { finding, scenarios });
        let (failures, warnings): (Vec<_>, Vec<_>) = found.partition(|found| gate.is_some() && found.finding.risk.fails_gate());

        let mut verdicts = Vec::from_iter(scenarios.iter().map(|row| row.verdict));
        if gate.is_some() {
            verdicts.extend(operations.iter().map(|row| row.verdict));
            verdicts.extend(failures.first().map(|_| Verdict::Fail));
        }
        let verdict = verdicts.into_iter().max().unwrap_or(Verdict::Unknown);
        Self {
            verdict,
            seed,
            disclaimer: DISCLAIMER,
            gate,
            failures,
            warnings,
            not_checked,
            notes: review.notes,
            start,
            spread: review.spread,
            scenarios,
            operations,
        }
    }
}
