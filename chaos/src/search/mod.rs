//! `--search` and `--shrink` (docs/guides/CHAOS-SEARCH.md).
//!
//! A search is a series of rounds that a seed draws (`application.rs`, `control_plane.rs`). Each round is an ordinary experiment,
//! judged as it ends. So a search stops at its first failure, and its length does not count against the limits of a run.

mod application;
mod control_plane;
mod groups;
mod limits;
pub mod replay;
pub mod round;
pub mod shrink;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use balsa_checks::{Verdict, counted};
use balsa_cluster::definition::layout::Layout;
use balsa_terminal::{Line, Output, Style, Text};
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

use crate::application::harm::CONSENT;
use crate::cluster::{Cluster, short_name};
use crate::experiment::Experiment;
use crate::fault::Kind;
use crate::report::{self, Report};
use crate::session::{Done, Session};
use crate::target::Target;
use crate::terminal::{self, print, progress, verbatim};
use crate::values::{Span, word};
use groups::Group;
use round::Round;

const DEFAULT_DURATION: Duration = Duration::from_secs(600);
const DEFAULT_OUTLAST: u64 = 30;
/// After long faults, the back-offs of the engine, of Jobs and of reconcilers add up to more than the usual minute.
const CONVERGE: Duration = Duration::from_secs(120);

/// What the command line asks of a search.
pub struct Options<'a> {
    pub seed: u64,
    pub duration: Option<Span>,
    pub outlast: Option<Span>,
    pub only: &'a [Kind],
    pub targets: Vec<Target>,
    /// Whether the experiment's own faults, if it has any, are the first round.
    pub runs_own_faults: bool,
    pub allows_two_writers: bool,
}

pub struct Search {
    base: Experiment,
    /// Empty for the control plane.
    pub groups: Vec<Group>,
    /// `None` stands for the faults of `base`.
    rounds: Vec<Option<Round>>,
    seed: u64,
    duration: Duration,
}

impl Search {
    /// Draws the rounds. Only reads.
    pub async fn plan(cluster: &Cluster, layout: &Layout, base: Experiment, options: &Options<'_>) -> Result<Self> {
        let Options { seed, only, ref targets, .. } = *options;
        let has_own_round = options.runs_own_faults && !base.faults.is_empty();
        let mut groups = Vec::new();
        let drawn = if base.checks.is_empty() {
            let is_for_pods = !targets.is_empty() || options.outlast.is_some() || options.allows_two_writers;
            ensure!(!is_for_pods, "--target, --outlast and {CONSENT} apply only to a search in an application");
            let shape = control_plane::Shape {
                stores: cluster.stores.len(),
                apiservers: cluster.apiservers.len(),
                is_etcd: layout.etcd.is_some(),
                has_chaos_disks: layout.chaos_disks,
            };
            control_plane::draw(seed, shape, only)?
        } else {
            let outlast = options.outlast.map_or(DEFAULT_OUTLAST, |span| span.0.as_secs());
            ensure!((1..=300).contains(&outlast), "--outlast must be from 1s to 5m");
            groups = groups::find(cluster, &base, targets, options.allows_two_writers).await?;
            let checks_data = base.checks.iter().any(|check| check.history.is_some() || check.exec.is_some());
            application::draw(
                seed,
                &groups,
                application::Settings { outlast, checks_data, are_names_current: !has_own_round },
                only,
            )?
        };
        let mut rounds = Vec::from_iter(drawn.into_iter().map(Some));
        if has_own_round {
            rounds.insert(0, None);
        }
        let of_file = Some(base.duration).filter(|span| base.faults.is_empty() && !span.0.is_zero());
        let duration = options.duration.or(of_file).map_or(DEFAULT_DURATION, |span| span.0);
        ensure!(duration.as_secs() >= 5, "a search must last at least 5s");
        Ok(Self { base, groups, rounds, seed, duration })
    }

    /// `pods` are those of the application as they are now.
    pub fn experiment(&self, index: usize, pods: &[Pod]) -> Result<Experiment> {
        let name = format!("round-{}", index + 1);
        let Some(round) = &self.rounds[index] else { return Ok(Experiment { name, ..self.base.clone() }) };
        let mut experiment = Experiment {
            name,
            description: round.description.clone(),
            faults: round.faults.clone(),
            risks: Vec::new(),
            not_tried: self.groups.iter().filter_map(|group| group.not_tried.clone()).collect(),
            ..self.base.clone()
        };
        if self.groups.is_empty() {
            if let Some(mut workload) = self.base.workload().filter(|workload| workload.pods) {
                workload.extended.get_or_insert(true);
                experiment.workload = Some(workload.into());
            }
            experiment.thresholds.converge.get_or_insert(Span(CONVERGE));
            experiment.keep_overlaps.get_or_insert(true);
            // Drawn faults may take the stores' majority away.
            experiment.thresholds.write_outage = None;
            experiment.duration.0 = Duration::from_secs(control_plane::ROUND_SECONDS);
        } else {
            (experiment.checks, experiment.duration.0) =
                limits::apply(&self.base, &self.groups, round, limits::back_off(pods, round));
        }
        experiment.written()
    }

    fn seed_of(&self, index: usize) -> u64 {
        self.seed.wrapping_add(index as u64)
    }

    /// Prints the rounds that would run if recoveries took no time.
    pub fn print(&self, output: Output) -> Result<()> {
        let mut rounds = Vec::new();
        let mut text = String::new();
        let mut planned = Duration::ZERO;
        for index in 0..self.rounds.len() {
            let Experiment { name, source, duration, .. } = self.experiment(index, &[])?;
            let seed = self.seed_of(index);
            text += &format!("--- # {name}, --seed {seed}\n{source}\n");
            rounds.push(json!({"name": name, "seed": seed, "source": source}));
            planned += duration.0;
            if planned >= self.duration {
                break;
            }
        }
        print(output, &json!({"experiments": rounds}), verbatim(&text))
    }

    /// Starts rounds until one fails or cannot run, or the time is over.
    pub fn run(&self, session: &Session<'_>, cluster: &Cluster) -> Result<Vec<Done>> {
        let names = Vec::from_iter(self.groups.iter().map(Group::name));
        let place = if names.is_empty() { "the control plane".to_owned() } else { names.join(", ") };
        progress(format_args!("searching for {:?} with seed {}; faults hit {place}", self.duration, self.seed));
        let began = Instant::now();
        let mut all = Vec::new();
        for index in 0..self.rounds.len() {
            // If the API is down, the round says so.
            let pods = session.runtime.block_on(cluster.list(self.base.namespace().unwrap_or_default())).unwrap_or_default();
            let experiment = self.experiment(index, &pods)?;
            progress(format_args!("\n{}: {}", experiment.name, experiment.description));
            for risk in &experiment.risks {
                progress(format_args!("Warning: {}: {}.", risk.workload, risk.finding));
            }
            let done = session.run_with_retries(cluster, experiment, self.seed_of(index), index > 0)?;
            if done.report.verdict == Verdict::Pass {
                progress(format_args!("{} passed", done.experiment.name));
            } else {
                session.print(done.text.clone());
            }
            let is_last = done.report.verdict == Verdict::Fail || done.report.faults.is_empty();
            all.push(done);
            // After an interrupt the next round is reported as not run, so that the verdict is not PASS.
            if is_last || began.elapsed() >= self.duration {
                break;
            }
        }
        let mut text = Text::from(Line::default());
        text.append(self.summary(&all));
        text.push(Line::from("reports: ").hang().with(Style::Link, session.folder.display()));
        session.print(text);
        Ok(all)
    }

    /// What the rounds that ran have left open.
    fn not_checked(&self, all: &[Done]) -> Vec<String> {
        let mut gaps = all.first().map(|first| first.report.not_checked.clone()).unwrap_or_default();
        gaps.retain(|gap| all.iter().all(|done| done.report.not_checked.contains(gap)));
        let injections = || all.iter().flat_map(|done| done.report.injections());
        let hit = BTreeSet::from_iter(injections().flat_map(|fault| &fault.victims).map(|name| short_name(name)));
        let pods = self.groups.iter().flat_map(|group| &group.pods).map(String::as_str);
        let spared = Vec::from_iter(pods.filter(|pod| !hit.contains(pod)));
        if !spared.is_empty() {
            gaps.push(format!("faults on {}", spared.join(", ")));
        }
        let kinds = self.rounds.iter().flatten().flat_map(|round| &round.faults).map(|fault| fault.kind);
        let unused =
            BTreeSet::from_iter(kinds.filter(|kind| injections().all(|fault| fault.kind != *kind)).map(|kind| word(&kind)));
        if !unused.is_empty() {
            gaps.push(format!("the faults of later rounds ({})", Vec::from_iter(unused).join(", ")));
        }
        let drawn = || self.rounds[..all.len()].iter().flatten();
        for check in &self.base.checks {
            let lifted = drawn().filter(|round| limits::are_lifted(check, round)).count();
            if lifted > 0 {
                gaps.push(format!(
                    "outages of {:?} in {}, in which it only had to recover",
                    check.name(),
                    counted(lifted, "round")
                ));
            }
        }
        if self.groups.is_empty() && self.base.thresholds.write_outage.is_some() {
            gaps.push("writeOutage in the drawn rounds".to_owned());
        }
        gaps
    }

    fn summary(&self, all: &[Done]) -> Text {
        let reports = || all.iter().map(|done| &done.report);
        let verdict = reports().map(|report| report.verdict).max().unwrap_or(Verdict::Unknown);
        let headline = match all.iter().find(|done| verdict != Verdict::Pass && done.report.verdict == verdict) {
            Some(done) => format!("in {}, {}", done.experiment.name, done.headline),
            None => {
                let faults = counted(reports().flat_map(Report::injections).count(), "fault");
                format!("the search found no failure in {} with {faults}", counted(all.len(), "round"))
            }
        };
        let mut text = terminal::headline(verdict, &headline);
        let gaps = self.not_checked(all);
        if verdict != Verdict::Fail && !gaps.is_empty() {
            text.push(format!("not checked: {}", gaps.join("; ")));
        }
        for fault in self.groups.iter().flat_map(|group| &group.not_tried) {
            text.push(format!("not tried: {}: {}", fault.label(), fault.reason));
        }
        for report in reports() {
            text.push(Line::from("  ").then(report::text::row(report)).plain("  ").hang().plain(&report.description));
        }
        text
    }
}
