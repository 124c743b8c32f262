//! One experiment with one seed, from the cluster's start to its report.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Result, bail};
use balsa_chance::random_range;
use balsa_chaos::cluster::Role;
use balsa_chaos::experiment::Experiment;
use balsa_chaos::fault::Kind;
use balsa_chaos::nemesis::Injection;
use balsa_chaos::report::{self, Report};
use balsa_chaos::values::Time;
use balsa_checks::simulated::judged_shares;
use balsa_checks::{Problem, Verdict, counted, seconds};
use balsa_simulator::{Settings, network};
use balsa_terminal::{Line, Screen, Style, Text};
use serde::{Deserialize, Serialize};

use crate::child::{self, Job};
use crate::cluster::Cluster;
use crate::cluster::shape::Shape;
use crate::history::Recording;
use crate::schedule::UNTIL_EVICTION;
use crate::size::Size;
use crate::workload::{self, Counts, NAMESPACE};
use crate::{journal, logs, nemesis, planted};

#[derive(Clone, Serialize, Deserialize)]
pub struct Run {
    pub seed: u64,
    pub shape: Shape,
    pub size: Size,
    pub planted: Option<String>,
    /// Of the experiment.
    pub name: String,
    pub source: String,
    /// The seed has drawn the faults, so one without an effect does not prevent a pass.
    pub is_drawn: bool,
    /// The command that repeats it.
    pub command: String,
    /// For the report and the history, if they are to be saved.
    pub folder: Option<PathBuf>,
    /// The width of the parent's terminal, and whether it has colour.
    pub screen: (Option<usize>, bool),
}

/// What `-o json` has of every run.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    pub name: String,
    pub seed: u64,
    pub size: Size,
    pub verdict: Verdict,
    pub headline: String,
    /// `None` if the cluster did not start, or the run's process died.
    pub hash: Option<String>,
    pub virtual_seconds: f64,
    /// How many pods existed, on average over the run.
    pub average_pods: f64,
    pub faults_with_effect: usize,
    /// A node was lost for longer than pods tolerate by default, and pods were evicted from a lost node.
    pub outlasts_eviction: bool,
    pub counts: Counts,
    pub failed_checks: Vec<String>,
    /// For each check, the share of the time with faults that it judged.
    #[serde(default)]
    pub judged: BTreeMap<String, f64>,
    pub command: String,
}

#[derive(Serialize, Deserialize)]
pub struct Outcome {
    pub summary: Summary,
    /// How many cases each check has examined.
    pub cases: BTreeMap<String, usize>,
    /// The report for the terminal, if it was saved.
    pub text: Option<String>,
}

/// What a simulation leaves besides the workload's evidence.
#[derive(Default)]
struct Trace {
    hash: Option<String>,
    virtual_seconds: f64,
    counts: Counts,
    conditions: String,
    recording: Option<Recording>,
}

pub fn parse(name: &str, source: &[u8]) -> Result<Experiment> {
    Experiment::parse_in(Time::Virtual, name, source)
}

/// Draws the network's latency, the tasks' stalls and how often the stores make snapshots, and describes them. These are a run's
/// first draws, so they do not depend on its faults.
fn vary_conditions(shape: &mut Shape) -> String {
    let latency = [1, 1, 3, 10, 30][random_range(0..5)];
    network::set_latency(latency);
    let mut text = format!("packets take up to {latency} ms");
    if let Some(stall) = [None, Some(20), Some(100)][random_range(0..3)] {
        balsa_simulator::set_longest_stall(stall);
        text += &format!("; tasks stall for up to {stall} ms");
    }
    let is_configured = shape.members.iter().flat_map(|member| &member.flags).any(|flag| flag.starts_with("--snapshot-c"));
    if !is_configured && let Some(entries) = [None, Some(200), Some(1000)][random_range(0..3)] {
        for store in shape.members.iter_mut().filter(|member| member.role == Role::Store) {
            store.flags.extend([format!("--snapshot-count={entries}"), format!("--snapshot-catchup-entries={}", entries / 10)]);
        }
        text += &format!("; the stores make a snapshot every {entries} entries");
    }
    text
}

/// Names the checks that did not judge all the time.
pub fn describe_shares(judged: &BTreeMap<String, f64>) -> String {
    let partial = judged.iter().filter(|(_, share)| **share < 1.0);
    let mut parts = Vec::from_iter(partial.map(|(check, share)| format!("{:.0} % that {check}", 100.0 * share)));
    parts.insert(0, format!("100 % of the time with faults by {}", counted(judged.len() - parts.len(), "check")));
    parts.join("; ")
}

fn loses_node_for_long(fault: &Injection) -> bool {
    matches!(fault.kind, Kind::NodeLost | Kind::PowerLoss)
        && fault.victims.iter().all(|victim| Role::of(victim) == Some(Role::Node))
        && fault.to - fault.from > 1000 * UNTIL_EVICTION
}

impl Run {
    /// In a child process. An error becomes the verdict UNKNOWN.
    pub fn call(&self, prints_logs: bool) -> Outcome {
        child::call(self, prints_logs)
            .unwrap_or_else(|error| self.outcome(&Report::not_run(&Experiment::default(), &error), &Trace::default()))
    }

    async fn simulate(&self, experiment: &Experiment, trace: &mut Trace) -> Result<report::Evidence> {
        let mut shape = self.shape.clone();
        trace.conditions = vary_conditions(&mut shape);
        let cluster = &Cluster::start(&shape).await?;
        let faults = async || nemesis::inject_all(cluster, experiment, NAMESPACE, self.seed).await;
        let result = workload::run(cluster, experiment, self.seed, self.size, faults).await;
        trace.hash = Some(cluster.journal.hash());
        trace.virtual_seconds = journal::now() as f64 / 1e6;
        let injections = result.as_ref().map_or(&[][..], |outcome| &outcome.evidence.injections);
        trace.recording = self.folder.is_some().then(|| Recording::take(cluster, injections));
        let outcome = result?;
        trace.counts = outcome.counts;
        Ok(outcome.evidence)
    }

    fn outcome(&self, report: &Report, trace: &Trace) -> Outcome {
        let failed = Vec::from_iter(report.findings.iter().filter(|finding| finding.verdict() == Verdict::Fail));
        let reason = failed.first().and_then(|finding| finding.problem.as_ref()).map(Problem::reason);
        let summary = Summary {
            name: self.name.clone(),
            seed: self.seed,
            size: self.size,
            verdict: report.verdict,
            headline: report.headline() + &reason.map(|reason| format!(": {reason}")).unwrap_or_default(),
            hash: trace.hash.clone(),
            virtual_seconds: trace.virtual_seconds,
            average_pods: workload::average_pods(&report.record.changes),
            faults_with_effect: report.injections().filter(|fault| fault.shortfall.is_none()).count(),
            outlasts_eviction: trace.counts.evictions_from_lost_nodes > 0 && report.injections().any(loses_node_for_long),
            counts: trace.counts,
            failed_checks: failed.iter().map(|finding| finding.check.clone()).collect(),
            judged: judged_shares(&report.record, &report.findings),
            command: self.command.clone(),
        };
        let cases = report.findings.iter().map(|finding| (finding.check.clone(), finding.cases)).collect();
        Outcome { summary, cases, text: None }
    }

    /// Writes the run's files, and returns its report for the terminal.
    fn save(&self, mut report: Report, trace: &Trace, judged: &str, folder: &Path) -> Result<Text> {
        let faults = counted(report.injections().count(), "fault");
        let exercised = format!("{:.0} s of virtual time with {faults}, {}", trace.virtual_seconds, trace.counts);
        let hash = trace.hash.as_deref().unwrap_or("none");
        report.environment = vec![
            ("Simulated", exercised.clone()),
            ("Cluster", Vec::from_iter(self.shape.members.iter().map(|member| member.name.as_str())).join(", ")),
            ("Conditions", trace.conditions.clone()),
            ("Judged", judged.to_owned()),
            ("Hash", hash.to_owned()),
            ("Versions", format!("Balsa {}", env!("CARGO_PKG_VERSION"))),
        ];
        report.environment.extend(self.planted.clone().map(|bug| ("Planted bug", bug)));
        let page = report.save_without_stories(folder, &self.source)?;
        report::write(&folder.join("junit.xml"), &report::junit::render([&report]))?;
        if let Some(recording) = &trace.recording {
            let failed = report.findings.iter().filter(|finding| finding.verdict() == Verdict::Fail);
            let failures =
                failed.filter_map(|finding| Some(format!("{}: {}", finding.check, finding.problem.as_ref()?.reason())));
            recording.save(folder, failures.collect())?;
        }

        let mut text = Text::default();
        for Injection { from, to, label, effect, .. } in report.faults.iter().map(|fault| &fault.injection) {
            let length =
                if to > from { format!(" for {:?}", std::time::Duration::from_micros(to - from)) } else { String::new() };
            text.push(Style::Dim.of(format!("{:>8}  ", seconds(*from))).hang().plain(format!("{label}{length}: {effect}")));
        }
        text.paragraph(report::text::render(&report));
        text.push(Line::from("ran:    ").hang().plain(exercised));
        text.push(Line::from("judged: ").hang().plain(judged));
        text.push(format!("hash:   {hash}"));
        text.push(Line::from("report: ").hang().with(Style::Link, page.display()));
        Ok(text)
    }
}

impl Job for Run {
    const NAME: &str = "run";
    type Outcome = Outcome;

    fn run(self) -> Result<Outcome> {
        let began = Instant::now();
        let mut experiment = parse(&self.name, self.source.as_bytes())?;
        if let Err(invalid) = nemesis::support::check(&experiment, &self.shape) {
            bail!(experiment.refuse(&invalid));
        }
        experiment.faults.iter_mut().for_each(|fault| fault.is_optional = self.is_drawn);
        // Steps are kept also if they are not saved: a search must have the same runs as `--seed`.
        let settings = Settings { seed: self.seed, planted: planted::bugs(self.planted.as_deref()), keeps_steps: true };
        let mut trace = Trace::default();
        let evidence = balsa_simulator::run(settings, async || self.simulate(&experiment, &mut trace).await)?;
        let report = match (evidence, logs::panics().first()) {
            (Ok(evidence), _) => Report { command: self.command.clone(), ..Report::judge(&experiment, evidence, &[]) },
            (Err(error), Some(panic)) => Report::not_run(&experiment, &error.context(format!("{} {}", panic.lane, panic.text))),
            (Err(error), None) => Report::not_run(&experiment, &error),
        };
        let mut outcome = self.outcome(&report, &trace);
        if let Some(folder) = &self.folder {
            let (width, has_colour) = self.screen;
            let judged = describe_shares(&outcome.summary.judged);
            let text = self.save(Report { seconds: began.elapsed().as_secs_f64(), ..report }, &trace, &judged, folder)?;
            outcome.text = Some(text.render(Screen { width, has_colour }));
        }
        Ok(outcome)
    }
}
