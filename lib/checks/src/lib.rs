//! Checkers of the cluster's promises and of a user's [`application`] (docs/guides/CHAOS.md). Pure: a [`record::Record`] in, [`Finding`]s out.

#![forbid(unsafe_code)]

mod api_writes;
pub mod application;
mod containers;
mod controllers;
pub mod history;
mod leases;
mod pods;
pub mod record;
mod registers;
pub mod simulated;
mod stores;
#[cfg(test)]
mod tests;
mod watches;

use std::collections::BTreeSet;
use std::fmt;

pub use balsa_checks_list::transactions::Dependency;
use record::{Micros, Record};
use serde::Serialize;

/// The longest counterexample.
pub const MAX_OPERATIONS: usize = 12;

/// The promises by number and name.
pub const PROMISES: [(u8, &str); 7] =
    [(1, "durability"), (2, "watches"), (3, "placement"), (4, "adoption"), (5, "cleanup"), (6, "exclusion"), (10, "convergence")];

/// The name of the promise with this number.
pub fn promise_name(number: u8) -> Option<&'static str> {
    PROMISES.iter().find(|(known, _)| *known == number).map(|(_, name)| *name)
}

/// `1.5 s`
pub fn seconds(time: Micros) -> String {
    format!("{:.1} s", time as f64 / 1e6)
}

/// `1 pod`, `2 pods`, `3 processes`
pub fn counted<N: fmt::Display>(count: N, noun: &str) -> String {
    let ending = match count.to_string().as_str() {
        "1" => "",
        _ if noun.ends_with(['s', 'h']) => "es",
        _ => "s",
    };
    format!("{count} {noun}{ending}")
}

/// Ordered so that the verdict of several findings is the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, serde::Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Verdict {
    Pass,
    Unknown,
    Fail,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Pass => "PASS",
            Self::Unknown => "UNKNOWN",
            Self::Fail => "FAIL",
        })
    }
}

/// One operation or observation of a counterexample.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, serde::Deserialize)]
pub struct Operation {
    /// The client, watcher or component that made it.
    pub lane: String,
    pub text: String,
    pub from: Micros,
    pub to: Micros,
}

impl Operation {
    /// An observation without a duration.
    pub fn at(at: Micros, lane: &str, text: impl Into<String>) -> Self {
        Self { lane: lane.to_owned(), text: text.into(), from: at, to: at }
    }
}

/// Operations that cannot all have happened.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Counterexample {
    pub reason: String,
    /// The last one is impossible after the others.
    pub operations: Vec<Operation>,
    /// Pods concerned, as `namespace/name`.
    pub pods: Vec<String>,
    /// When the harm was done, if that was before the last operation showed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub began: Option<Micros>,
    /// Of transactions: the standard names of the anomalies that were found. The operations show the first.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub anomalies: Box<[String]>,
    /// If the operations form a cycle: what leads from each to the next, and from the last to the first.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub cycle: Box<[Dependency]>,
}

/// Why a check did not pass.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Problem {
    Violated(Counterexample),
    Undecided(String),
}

impl Problem {
    /// A violation; of a long list of operations the last ones are kept.
    pub fn violated(reason: impl Into<String>, operations: impl IntoIterator<Item = Operation>) -> Self {
        let mut operations: Vec<Operation> = operations.into_iter().collect();
        operations.drain(..operations.len().saturating_sub(MAX_OPERATIONS));
        Self::Violated(Counterexample { reason: reason.into(), operations, ..Counterexample::default() })
    }

    /// Sets [`Counterexample::began`].
    pub fn since(mut self, began: Micros) -> Self {
        if let Self::Violated(example) = &mut self {
            example.began = Some(began);
        }
        self
    }

    fn about(mut self, pod: &str) -> Self {
        if let Self::Violated(example) = &mut self {
            example.pods.push(pod.to_owned());
        }
        self
    }

    /// One sentence.
    pub fn reason(&self) -> &str {
        match self {
            Self::Violated(Counterexample { reason, .. }) | Self::Undecided(reason) => reason,
        }
    }
}

/// The result of one check.
#[derive(Debug, Clone, Serialize)]
pub struct Finding {
    /// `None` for a condition of the experiment itself.
    pub promise: Option<u8>,
    pub check: String,
    /// How many cases were examined, up to the first violation.
    pub cases: usize,
    pub problem: Option<Problem>,
}

impl Finding {
    pub fn verdict(&self) -> Verdict {
        match self.problem {
            None => Verdict::Pass,
            Some(Problem::Undecided(_)) => Verdict::Unknown,
            Some(Problem::Violated(_)) => Verdict::Fail,
        }
    }
}

/// The result of one checker.
pub type Checked = Result<(), Problem>;
/// Counts the cases that it examines in its second argument.
type Checker = fn(&Record, &mut usize) -> Checked;

const DURABLE: &str = "an acknowledged write is stored, and only once";
const CONVERGES: &str = "the cluster converges after the last fault";
const NOTHING_LEFT: &str = "a deleted pod leaves nothing behind";
const READY_BACKENDS: &str = "a settled Service leads to ready pods only";
const PLACED: &str = "a pod is on at most one node";
/// These look at the cluster once it has settled.
const AFTER_FAULTS: [&str; 3] = [CONVERGES, NOTHING_LEFT, READY_BACKENDS];

const CHECKS: [(u8, &str, Checker); 6] = [
    (1, DURABLE, registers::durable),
    (1, "reads and writes are linearizable", registers::linearizable),
    (2, "a watch delivers every event once, in order", watches::complete),
    (6, "a store lease lasts for its TTL", leases::last_their_ttl),
    (6, "a leader Lease has one holder", leases::one_holder),
    (10, CONVERGES, converged),
];

/// The checks that need a workload with pods.
const POD_CHECKS: [(u8, &str, Checker); 11] = [
    (3, PLACED, pods::one_node),
    (3, "a node is not committed past its allocatable", pods::within_allocatable),
    (3, "a container starts once per restart count", containers::started_once),
    (3, "running pods have distinct addresses", pods::distinct_addresses),
    (4, "running containers are not restarted", containers::not_restarted),
    (4, "no log line is lost", containers::logs_complete),
    (5, "no container runs after its pod is gone", containers::stopped_with_pod),
    (5, NOTHING_LEFT, containers::nothing_left),
    (6, "a StatefulSet's ordinal runs at most once", containers::one_per_ordinal),
    (6, "evictions keep the disruption budget", pods::budgets_kept),
    (6, READY_BACKENDS, pods::ready_backends),
];

/// The checks of evidence that only some experiments collect.
fn optional_checks(record: &Record) -> impl Iterator<Item = (u8, &'static str, Checker)> {
    let checks: [(bool, u8, &str, Checker); 10] = [
        (record.api_writes.is_some(), 1, "an API write is applied at most once", api_writes::at_most_once),
        (record.api_writes.is_some(), 1, "an API write's answer tells whether it was applied", api_writes::answered_truly),
        (record.api_writes.is_some(), 1, "concurrent applies of a new object merge", api_writes::applies_merge),
        (record.claims.is_some(), 1, "a Raft term has one leader", stores::one_leader),
        (record.digests.is_some(), 1, "the stores hold the same data", stores::same_data),
        (record.member.is_some(), 1, "a listed membership change is committed", stores::members_committed),
        (record.extended.is_some(), 1, "a claim keeps its data from pod to pod", controllers::claims_keep_data),
        (record.extended.is_some(), 3, "a DaemonSet keeps one pod on each node", controllers::one_daemon_per_node),
        (record.extended.is_some(), 6, "a CronJob starts one Job per scheduled time", controllers::one_job_per_time),
        (record.restarts.is_some(), 10, "a store exits only when it is killed", stores::no_crash),
    ];
    checks.into_iter().filter_map(|(is_collected, promise, check, checker)| is_collected.then_some((promise, check, checker)))
}

fn checks(has_pods: bool) -> impl Iterator<Item = &'static (u8, &'static str, Checker)> {
    CHECKS.iter().chain(POD_CHECKS.iter().filter(move |_| has_pods))
}

/// The promises that can be checked under a workload with or without pods.
pub fn promises(has_pods: bool) -> BTreeSet<u8> {
    checks(has_pods).map(|(promise, ..)| *promise).collect()
}

/// Runs the checks of these promises. A check without cases is undecided.
pub fn judge(record: &Record, promises: &BTreeSet<u8>) -> Vec<Finding> {
    let run = |(promise, check, checker): (u8, &str, Checker)| {
        let mut cases = 0;
        let problem = checker(record, &mut cases).err();
        let problem = problem.or_else(|| (cases == 0).then(|| Problem::Undecided("the run had no such case".to_owned())));
        Finding { promise: Some(promise), check: check.to_owned(), cases, problem }
    };
    let all = checks(record.has_pods).copied().chain(optional_checks(record)).chain(simulated::checks(record));
    let mut findings: Vec<Finding> = all.filter(|(promise, ..)| promises.contains(promise)).map(run).collect();
    findings.sort_by_key(|finding| finding.promise);
    findings
}

/// Takes the checks without a case out of a simulated run's findings, and returns their names: each seed has only some workloads.
/// Durability and placement stay undecided, and so does a promise without any case.
pub fn take_unchecked(record: &Record, findings: &mut Vec<Finding>) -> Vec<String> {
    let exercised =
        BTreeSet::from_iter(findings.iter().filter(|finding| finding.cases > 0).filter_map(|finding| finding.promise));
    let is_unchecked = |finding: &mut Finding| {
        record.simulated.is_some()
            && finding.cases == 0
            && finding.verdict() == Verdict::Unknown
            && finding.promise.is_some_and(|promise| exercised.contains(&promise))
            && ![DURABLE, PLACED].contains(&finding.check.as_str())
    };
    findings.extract_if(.., is_unchecked).map(|finding| format!("that {}", finding.check)).collect()
}

fn converged(record: &Record, cases: &mut usize) -> Checked {
    let end = &record.end;
    *cases = 1;
    let (deadline, after) = (end.healed + end.limit, |at: Micros| seconds(at.saturating_sub(end.healed)));
    if let Some(first) = end.unsettled.first() {
        let healed = Operation::at(end.healed, "chaos", "the experiment ends");
        let open = end.unsettled.iter().take(MAX_OPERATIONS - 1).rev().map(|what| Operation::at(end.at, "cluster", what));
        let reason = format!("{} after the experiment's end: {first}", after(end.at));
        return Err(Problem::violated(reason, std::iter::once(healed).chain(open)));
    }
    if end.settled[1] > deadline {
        let ([earliest, latest], limit) = (end.settled.map(after), seconds(end.limit));
        let reason = format!("it settled between {earliest} and {latest} after the experiment's end, and the limit is {limit}");
        return Err(Problem::Undecided(reason));
    }
    Ok(())
}
