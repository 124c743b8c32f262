//! `balsa sim -f`: a user's manifests under a drain and a loss of each node and a loss of each zone (docs/guides/REHEARSAL.md).
//!
//! Each scenario is a child of its own. All have the same seed, so they are the same run until their faults begin.
//!
//! | question | file |
//! |---|---|
//! | which objects are in the files | `manifests.rs` |
//! | which of them are applied, in what order, and what cannot work (pure) | `plan.rs` |
//! | the requests that create them | `install.rs` |
//! | one run: the start, the fault, and its end | `scenario.rs` |
//! | what the scenarios cannot check | `coverage.rs` |
//! | the cluster's objects, from the journal (pure) | `state.rs` |
//! | which pods are missing, why, and whether waiting could help (pure) | `problems.rs` |
//! | how long a Service has no endpoint that works (pure) | `outage.rs` |
//! | verdicts, text and JSON (pure) | `report.rs` |

mod coverage;
mod install;
mod manifests;
mod outage;
mod plan;
mod problems;
mod report;
mod scenario;
mod state;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, ensure};
use balsa_chaos::cluster::Role;
use balsa_terminal::{Output, progress};
use parking_lot::Mutex;

use crate::child;
use crate::cluster::shape::Shape;
use crate::config::Description;
use report::{Report, Row};
pub use scenario::Rehearsal;
use scenario::{Fault, Kind, Outcome};

/// `cluster` is from [`crate::config::describe`].
pub fn rehearse(files: &[PathBuf], cluster: &Description, seed: u64, output: Output, prints_logs: bool) -> Result<ExitCode> {
    let plan = plan::plan(manifests::read(files, cluster.path.as_deref())?)?;
    let scenarios = scenarios(&cluster.shape);
    // No scenario touches the control plane, and its further replicas would take much of each run's time.
    let mut cluster = cluster.clone();
    cluster.shape.members.dedup_by(|next, first| next.role == first.role && next.role != Role::Node);
    let run = |fault: &Fault| {
        let job = Rehearsal { seed, cluster: cluster.clone(), objects: plan.objects.clone(), fault: fault.clone() };
        child::call(&job, prints_logs)
    };
    // The logs of two children would be mixed.
    let workers = if prints_logs { 1 } else { std::thread::available_parallelism().map_or(1, usize::from) };
    let outcomes = run_all(scenarios.iter().map(|(_, fault)| fault).collect(), workers, &run)?;
    let start = outcomes.values().next().map(|outcome| outcome.start.clone()).unwrap_or_default();
    let is_repeated = outcomes.values().all(|outcome| outcome.start.hash == start.hash);
    ensure!(is_repeated, "this build cannot repeat its runs: the scenarios did not have the same start");
    let row = |(target, fault): &(String, Fault)| Some(Row::new(target, fault, outcomes.get(fault)?.effect.clone()?));
    let rows = scenarios.iter().filter_map(row).collect();
    let report = Report::new(seed, start, rows, plan.not_checked, [cluster.notes, plan.notes].concat());
    match output {
        Output::Text => balsa_terminal::print(report.text())?,
        Output::Json => balsa_terminal::print_data(&balsa_terminal::json(&report)?)?,
    }
    Ok(balsa_chaos::command::exit_code(report.verdict))
}

/// Each with its target as `balsa fault` names it. A zone with one node has the same fault as that node, which runs once.
fn scenarios(shape: &Shape) -> Vec<(String, Fault)> {
    let mut all = Vec::new();
    for kind in [Kind::Drain, Kind::NodeLost] {
        all.extend(shape.names(Role::Node).map(|node| (node.to_owned(), Fault { kind, nodes: vec![node.to_owned()] })));
    }
    for zone in BTreeSet::from_iter(shape.members.iter().filter_map(|member| member.zone.as_ref())) {
        let nodes = shape.members.iter().filter(|member| member.zone.as_ref() == Some(zone)).map(|member| member.name.clone());
        all.push((format!("zone:{zone}"), Fault { kind: Kind::NodeLost, nodes: nodes.collect() }));
    }
    all
}

/// Starts no further run after an error or an unhealthy start, which all runs would have.
fn run_all<'a>(
    faults: BTreeSet<&'a Fault>,
    workers: usize,
    run: &(dyn Fn(&Fault) -> Result<Outcome> + Sync),
) -> Result<BTreeMap<&'a Fault, Outcome>> {
    let total = faults.len();
    let activity = progress::begin("Rehearsing");
    let waiting = Mutex::new(faults);
    let done = Mutex::new(Vec::new());
    // Losses take longest, so they go first.
    let next = || waiting.lock().pop_last();
    let work = || {
        while let Some(fault) = next() {
            let result = run(fault);
            if !result.as_ref().is_ok_and(|outcome| outcome.effect.is_some()) {
                waiting.lock().clear();
            }
            let mut done = done.lock();
            done.push(result.map(|outcome| (fault, outcome)));
            activity.set(format!("Rehearsing: {} of {total} runs are done", done.len()));
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..workers.min(total) {
            scope.spawn(work);
        }
    });
    done.into_inner().into_iter().collect()
}
