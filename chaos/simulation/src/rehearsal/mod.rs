//! `balsa sim -f`: a user's manifests under drains, lost nodes, an upgrade and rollouts (docs/guides/REHEARSAL.md).
//!
//! One child installs the manifests. Each scenario then runs in a copy of that process.
//!
//! | question | file |
//! |---|---|
//! | which objects are in the files | `manifests.rs` |
//! | which of them are applied, in what order, and what cannot work (pure) | `plan.rs` |
//! | the requests that create them | `install.rs` |
//! | what `--gate` accepts (pure) | `gate.rs` |
//! | the start, a fault, and its end | `scenario.rs` |
//! | an upgrade, a rollout, a lost webhook | `operations.rs` |
//! | looking at the cluster, and waiting for it | `run.rs` |
//! | what is found, and what of it fails a gate (pure) | `findings.rs` |
//! | whether replicas are apart by a rule (pure) | `spread.rs` |
//! | what only reading the manifests can show (pure) | `review.rs` |
//! | what the scenarios cannot check | `coverage.rs` |
//! | the cluster's objects, from the journal (pure) | `state.rs` |
//! | which pods are missing, why, and whether waiting could help (pure) | `problems.rs` |
//! | how long a Service has no endpoint that works (pure) | `outage.rs` |
//! | verdicts and JSON; the text (pure) | `report.rs`; `text.rs` |

mod coverage;
mod findings;
mod gate;
mod install;
mod manifests;
mod operations;
mod outage;
mod plan;
mod problems;
mod report;
mod review;
mod run;
mod scenario;
mod spread;
mod state;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use balsa_chaos::cluster::Role;
use balsa_terminal::{Output, progress};

use crate::child;
use crate::cluster::shape::Shape;
use crate::config::Description;
pub use gate::{Gate, Pattern};
use report::{Accepted, Report};
pub use scenario::Rehearsal;
use scenario::{Fault, Kind};

pub struct Options<'a> {
    pub files: &'a [PathBuf],
    pub gate: Option<Gate>,
    pub seed: u64,
    pub jobs: usize,
    pub output: Output,
    pub prints_logs: bool,
}

/// `cluster` is from [`crate::config::describe`].
pub fn rehearse(mut cluster: Description, options: &Options<'_>) -> Result<ExitCode> {
    let no_gate = Gate::default();
    let gate = options.gate.as_ref().unwrap_or(&no_gate);
    let mut manifests = manifests::read(options.files, cluster.path.as_deref())?;
    let made_at_install = gate.add_stand_ins(&mut manifests)?;
    let mut plan = plan::plan(manifests)?;
    let unchecked = gate.accept(&mut plan)?;
    let scenarios = scenarios(&cluster.shape);
    // No scenario touches the control plane, and its further replicas would take much of each run's time.
    cluster.shape.members.dedup_by(|next, first| next.role == first.role && next.role != Role::Node);
    let cluster_notes = std::mem::take(&mut cluster.notes);
    // Losses take longest, so they go first.
    let faults = BTreeSet::from_iter(scenarios.iter().map(|(_, fault)| fault.clone())).into_iter().rev().collect();
    // The logs of two scenarios would be mixed.
    let jobs = if options.prints_logs { 1 } else { options.jobs };
    let job = Rehearsal { seed: options.seed, cluster, objects: plan.objects, faults, accepted: unchecked.clone(), jobs };
    let activity = (!options.prints_logs).then(|| progress::begin("Rehearsing"));
    let mut outcome = child::call(&job, options.prints_logs)?;
    drop(activity);

    outcome.review.not_checked.splice(..0, plan.not_checked);
    outcome.review.notes.splice(..0, cluster_notes.into_iter().chain(plan.notes));
    outcome.review.findings.extend(plan.findings);
    let accepted = options.gate.is_some().then_some(Accepted { unchecked, made_at_install });
    let report = Report::new(options.seed, &scenarios, outcome, accepted);
    match options.output {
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
