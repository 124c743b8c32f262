//! The result of an experiment, its files, and the countdown of active faults.

mod chart;
mod cycle;
mod headline;
pub mod history;
mod html;
pub mod junit;
pub mod operator;
mod pods;
mod recovery;
pub mod text;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use balsa_checks::history::export;
use balsa_checks::record::{Micros, Record};
use balsa_checks::{Counterexample, Finding, Problem, Verdict, seconds};
use balsa_cluster::support::files;
use bollard::models::SystemInfo;
use serde::Serialize;

use crate::application::lanes::Lane;
use crate::application::{Observed, Outcome, Trace};
use crate::as_written::faults_worked;
use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::experiment::{Advice, Experiment, NotTried};
use crate::nemesis::Injection;
use crate::order::Effect;
use crate::terminal::{progress, without_controls};
use crate::workload::{MAX_OPERATIONS, Term};
pub use headline::listed;
use recovery::Recovery;

/// The file beside a report that has the experiment.
pub const EXPERIMENT: &str = "experiment.yaml";

/// Everything that a run has recorded.
pub struct Evidence {
    /// Without a workload, only the time of the end.
    pub record: Record,
    pub injections: Vec<Injection>,
    pub terms: Vec<Term>,
    pub application: Outcome,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub name: String,
    pub description: String,
    pub verdict: Verdict,
    /// What the verdict is about.
    pub subject: String,
    pub not_checked: Vec<String>,
    /// Faults that were left out. They do not count for the verdict.
    pub not_tried: Vec<NotTried>,
    /// Findings about data that follow from a workload's specification alone. They do not count for the verdict.
    pub risks: Vec<Advice>,
    /// How busy the machine was.
    pub load: String,
    /// The command that repeats the run.
    pub command: String,
    /// From the start of the workload to the verdict.
    pub seconds: f64,
    pub judged_in_seconds: f64,
    /// Those of the application come first.
    pub findings: Vec<Finding>,
    pub application: Vec<Observed>,
    /// The application's.
    pub pods: Vec<Lane>,
    pub faults: Vec<Recovery>,
    pub terms: Vec<Term>,
    pub environment: Vec<(&'static str, String)>,
    /// Unless the verdict is PASS: what `balsa why` finds after the run.
    pub problems: Vec<String>,
    /// Those of the workload and of the user's pods.
    #[serde(skip)]
    pub namespaces: Vec<String>,
    /// Of `chaos operator`, which has no single timeline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<operator::Search>,
    /// Files beside the page.
    pub files: Vec<String>,
    #[serde(skip)]
    pub record: Record,
}

pub fn condition(check: &str, cases: usize, undecided: Option<String>) -> Finding {
    Finding { promise: None, check: check.to_owned(), cases, problem: undecided.map(Problem::Undecided) }
}

/// The faults that were due and did not happen, for the list of what was not checked.
fn faults_not_run(injections: &[Injection]) -> Vec<String> {
    let skipped = injections.iter().filter(|injection| matches!(injection.effect, Effect::Skipped(_)));
    let mut lines: Vec<String> = skipped.map(|injection| format!("{} (not run)", injection.label)).collect();
    lines.dedup();
    lines
}

impl Report {
    pub fn new(experiment: &Experiment, findings: Vec<Finding>) -> Self {
        Self {
            name: experiment.name.clone(),
            description: experiment.description.clone(),
            verdict: findings.iter().map(Finding::verdict).max().unwrap_or(Verdict::Unknown),
            subject: headline::subject(experiment),
            not_checked: Vec::new(),
            not_tried: experiment.not_tried.clone(),
            risks: experiment.risks.clone(),
            load: String::new(),
            application: Vec::new(),
            command: String::new(),
            seconds: 0.0,
            judged_in_seconds: 0.0,
            findings,
            pods: Vec::new(),
            faults: Vec::new(),
            terms: Vec::new(),
            environment: Vec::new(),
            problems: Vec::new(),
            namespaces: Vec::new(),
            operator: None,
            files: Vec::new(),
            record: Record::default(),
        }
    }

    pub fn not_run(experiment: &Experiment, error: &anyhow::Error) -> Self {
        Self::new(experiment, vec![condition("the experiment ran to its end", 0, Some(format!("{error:#}")))])
    }

    /// `namespaces` are those with a user's pods.
    pub fn judge(experiment: &Experiment, evidence: Evidence, namespaces: &[String]) -> Self {
        let (Evidence { record, injections, terms, application }, began) = (evidence, Instant::now());
        let pods = application.pods;
        let (application, mut findings): (Vec<Observed>, Vec<Finding>) = application.checks.into_iter().unzip();
        findings.extend(balsa_checks::judge(&record, &experiment.promises()));
        let writes = recovery::Writes::of(&record);
        if record.history.len() < MAX_OPERATIONS {
            findings.extend(experiment.thresholds.write_outage.map(|limit| writes.check_outage(limit.0)));
        } else {
            let reason = format!("the clients stopped at the limit of {MAX_OPERATIONS} operations: raise workload.interval");
            findings.push(condition("the history covers the whole run", 0, Some(reason)));
        }
        // A store's own load and compactions can be the whole experiment.
        let has_other_stress = experiment.workload().is_some_and(|own| own.compact_every.is_some() || !own.load.is_empty());
        // Without faults, checks are a baseline: some anomalies need none.
        let needs_faults = !has_other_stress && experiment.checks.is_empty();
        findings.extend((!injections.is_empty() || needs_faults).then(|| faults_worked(&injections)));
        let faults = writes.recoveries(&injections);
        let mut not_checked = headline::not_checked(experiment, &application, namespaces);
        not_checked.extend(balsa_checks::take_unchecked(&record, &mut findings));
        not_checked.extend(headline::promises_left_out(experiment));
        if experiment.thresholds.write_outage.is_some() {
            not_checked.push("write outages of the API servers alone".to_owned());
        }
        not_checked.extend(faults_not_run(&injections));
        not_checked.extend(headline::faults_not_tried(experiment, &injections));
        let judged_in_seconds = began.elapsed().as_secs_f64();
        let namespaces = namespaces.iter().chain([&record.namespace]).filter(|name| !name.is_empty()).cloned().collect();
        Self {
            namespaces,
            judged_in_seconds,
            faults,
            terms,
            record,
            application,
            pods,
            not_checked,
            ..Self::new(experiment, findings)
        }
    }

    /// The system did not work at an earlier start of this experiment, which the faults before it may have caused.
    pub fn note_failed_start(&mut self, cause: &str) {
        let finding = condition("it had recovered from the round before", 1, Some(format!("a first start failed: {cause}")));
        self.verdict = self.verdict.max(finding.verdict());
        self.findings.push(finding);
    }

    /// Whether Balsa's own workload ran.
    fn has_workload(&self) -> bool {
        !self.record.clients.is_empty()
    }

    /// The first finding that gave the verdict, unless it is PASS.
    fn decisive(&self) -> Option<(&Finding, &Problem)> {
        let finding = self.findings.iter().find(|finding| finding.verdict() == self.verdict)?;
        Some((finding, finding.problem.as_ref()?))
    }

    fn counterexamples(&self) -> impl Iterator<Item = (&Finding, &Counterexample)> {
        self.findings.iter().filter_map(|finding| match &finding.problem {
            Some(Problem::Violated(example)) => Some((finding, example)),
            _ => None,
        })
    }

    /// The faults that took effect.
    pub fn injections(&self) -> impl DoubleEndedIterator<Item = &Injection> {
        self.faults.iter().map(|fault| &fault.injection).filter(|injection| injection.is_measured())
    }

    /// The pods of the counterexamples, those that did not settle, and those to which something happened.
    fn pods_concerned(&self) -> std::collections::BTreeSet<String> {
        let unsettled = self.record.end.unsettled_pods.iter().map(|name| format!("{}/{name}", self.record.namespace));
        self.counterexamples()
            .flat_map(|(_, example)| example.pods.clone())
            .chain(unsettled)
            .chain(self.involved_pods())
            .collect()
    }

    /// Writes all files; returns the page's path.
    pub fn save(&mut self, folder: &Path, source: &str, story: impl Fn(&str, &Path) -> Result<()>) -> Result<PathBuf> {
        files::create_folder(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        for pod in self.pods_concerned() {
            let file = pods::story_file(&pod);
            match story(&pod, &folder.join(&file)) {
                Ok(()) => self.files.push(file),
                Err(error) => progress(format_args!("cannot write the story of {pod}: {error:#}")),
            }
        }
        self.save_without_stories(folder, source)
    }

    pub fn save_without_stories(&mut self, folder: &Path, source: &str) -> Result<PathBuf> {
        files::create_folder(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        let mut data = Vec::new();
        data.extend(self.pods.iter().map(|lane| (pods::log_file(&lane.pod), without_controls(&pods::log(lane, usize::MAX)))));
        let nemesis = |fault: &Injection| export::Nemesis { label: fault.label.clone(), from: fault.from, to: fault.to };
        let faults = Vec::from_iter(self.injections().map(nemesis));
        for (number, observed) in (1..).zip(&self.application) {
            if let Trace::History(history) = &observed.trace {
                data.push((
                    format!("check{number}-history.edn"),
                    export::edn_of_run(history.for_jepsen().collect(), history.origin, &faults),
                ));
                data.push((format!("check{number}-history.json"), export::porcupine(history.for_porcupine())));
            }
        }
        if self.has_workload() || (self.application.is_empty() && self.operator.is_none()) {
            let operations = self.record.history.iter().map(Into::into).collect();
            data.push(("history.edn".to_owned(), export::edn_of_run(operations, 0, &faults)));
            data.push(("history.json".to_owned(), export::porcupine(&self.record.history)));
        }
        data.extend((!source.is_empty()).then(|| (EXPERIMENT.to_owned(), source.to_owned())));
        data.push(("result.json".to_owned(), serde_json::to_string_pretty(self)?));
        for (file, content) in data {
            write(&folder.join(&file), &content)?;
            self.files.push(file);
        }
        let page = folder.join("report.html");
        write(&page, &html::render(self)?)?;
        Ok(page)
    }

    pub fn with_environment(mut self, cluster: &Cluster, engine: &SystemInfo, clock: Clock) -> Self {
        let text = |value: &Option<String>| value.clone().unwrap_or_default();
        let now = balsa_cluster::docker::engine::free_memory(engine).and_then(|_| balsa_host::load_average());
        let (cpus, injections) = (engine.ncpu.unwrap_or(0), || self.faults.iter().map(|fault| &fault.injection));
        let load = injections().filter_map(|injection| injection.load).chain(now).reduce(f64::max);
        let load = load.map_or_else(|| "unknown".to_owned(), |load| format!("up to {load:.1}"));
        let late = seconds(injections().map(|injection| injection.late).max().unwrap_or(0));
        let mut load = format!("the machine's load was {load} on {cpus} CPUs");
        // An operator's faults have no times.
        if self.operator.is_none() {
            load += &format!(", and faults began up to {late} late");
        }
        let (docker, system) = (text(&engine.server_version), text(&engine.operating_system));
        let environment = vec![
            ("Started", clock.wall.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()),
            ("Cluster", format!("{}: {}", cluster.site.name, crate::target::names(&cluster.processes))),
            ("Versions", format!("Balsa {}, container engine {docker}, {system}", env!("CARGO_PKG_VERSION"))),
            ("Machine", format!("{cpus} CPUs, {} GiB; {load}", engine.mem_total.unwrap_or(0) >> 30)),
        ];
        if !self.application.is_empty() {
            self.not_checked.extend(headline::limits_not_enforced(&cluster.lacks));
        }
        Self { load, environment, ..self }
    }
}

pub fn write(path: &Path, content: &str) -> Result<()> {
    files::write_private(path, content).with_context(|| format!("cannot write {}", path.display()))?;
    files::own_tree_like_folder(path);
    Ok(())
}

/// Text for HTML and XML, in content and in attributes with double quotes.
fn escaped(text: &str) -> String {
    balsa_terminal::markup(&without_controls(text))
}

/// Seconds with milliseconds.
fn precise(time: Micros) -> String {
    format!("{:.3} s", time as f64 / 1e6)
}

/// On a terminal, shows the time that the active faults have left, until it is dropped.
pub async fn countdown(cluster: &Cluster) -> std::convert::Infallible {
    let activity = balsa_terminal::progress::begin("");
    while balsa_terminal::progress::is_visible() {
        let active = crate::injectors::active(cluster).await.unwrap_or_default();
        let faults = Vec::from_iter(active.iter().map(|order| order.countdown(jiff::Timestamp::now()))).join("; ");
        activity.set(if faults.is_empty() { "running" } else { &faults });
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use balsa_checks::Operation;
    use balsa_checks::record::End;

    use super::*;
    use crate::fault::{Fault, Kind};

    #[test]
    fn text_stays_text_in_the_page_and_in_junit() {
        let text = "<script>\"&\u{1}";
        let experiment = Experiment { name: text.into(), description: text.into(), ..Experiment::default() };
        let problem = Some(Problem::violated(text, [Operation::at(0, text, text)]));
        let report =
            Report { command: text.into(), ..Report::new(&experiment, vec![Finding { problem, ..condition(text, 1, None) }]) };
        assert!(!text::render(&report).to_string().contains('\u{1}'));
        for page in [html::render(&report).expect("a page"), junit::render(&[report])] {
            assert!(
                ["&lt;script&gt;&quot;&amp;", "&#60;script&#62;&#34;&#38;"].iter().any(|text| page.contains(text))
                    && !page.contains("<script")
                    && !page.contains(['\u{1}'])
                    && !page.contains("NaN")
            );
        }
    }

    #[test]
    fn a_fault_that_was_not_tried_is_in_every_format_and_not_in_the_verdict() {
        let not_tried = NotTried { fault: Kind::Delete, workload: "deployment/db".into(), reason: "two <writers>".into() };
        let risk = Advice {
            workload: "deployment/db".into(),
            finding: "a shared claim".into(),
            remedy: "a StatefulSet".into(),
            is_command: false,
        };
        let experiment = Experiment { not_tried: vec![not_tried], risks: vec![risk], ..Experiment::default() };
        let report = Report { command: "chaos".into(), ..Report::new(&experiment, vec![condition("it answers", 1, None)]) };
        assert_eq!(report.verdict, Verdict::Pass);
        let screen = balsa_terminal::Screen { width: Some(80), has_colour: true };
        assert_eq!(text::render(&report).render(screen).matches("\x1b[32mPASS").count(), 2);
        let text = text::render(&report).to_string();
        assert!(
            text.contains("not tried: delete deployment/db: two <writers>\n") && text.contains("db: a shared claim"),
            "{text}"
        );
        let page = html::render(&report).unwrap();
        assert!(
            page.contains("Not tried:</b> delete deployment/db")
                && page.contains("a shared claim")
                && !page.contains("<writers>")
        );
        let json = serde_json::to_value(&report).unwrap();
        assert_eq!(json["notTried"][0]["fault"], "delete");
        assert_eq!(json["risks"][0]["finding"], "a shared claim");
        let junit = junit::render(&[report]);
        assert!(junit.contains(r#"tests="2" failures="0" errors="0" skipped="1""#), "{junit}");
        assert!(junit.contains(r#"name="delete deployment/db"><skipped message="not tried: two &lt;writers&gt;"/>"#), "{junit}");
    }

    #[test]
    fn a_remedy_that_is_a_command_stays_on_one_line() {
        let command = format!("kubectl -n shop patch deployment/web -p '{}'", "{a: b} ".repeat(20));
        let risk =
            Advice { workload: "deployment/web".into(), finding: "no hook".into(), remedy: command.clone(), is_command: true };
        let experiment = Experiment { risks: vec![risk], ..Experiment::default() };
        let report = Report { command: "chaos".into(), ..Report::new(&experiment, Vec::new()) };
        assert_eq!(balsa_terminal::assert_pastable(&text::render(&report), |text| text == command), 1);
    }

    #[test]
    fn a_failed_start_after_an_earlier_round_is_no_pass() {
        let mut report = Report::new(&Experiment::default(), vec![condition("it answers", 1, None)]);
        report.note_failed_start("db-0 is not ready");
        assert_eq!(report.verdict, Verdict::Unknown);
        assert!(report.headline().ends_with("db-0 is not ready"));
    }

    #[test]
    fn pods_that_did_not_settle_get_a_story() {
        let end = End { unsettled: vec!["any words".into()], unsettled_pods: vec!["db-0".into()], ..End::default() };
        let record = Record { namespace: "a".into(), end, ..Record::default() };
        let report = Report { record, ..Report::new(&Experiment::default(), Vec::new()) };
        assert_eq!(Vec::from_iter(report.pods_concerned()), ["a/db-0"]);
    }

    #[test]
    fn a_skipped_fault_is_listed_once_as_not_run() {
        let injection = |label: &str, effect| Injection { label: label.into(), effect, ..Injection::new(&Fault::default(), 0) };
        let injections = [
            injection("kill", Effect::Measured(String::new())),
            injection("drain", Effect::Skipped(String::new())),
            injection("drain", Effect::Skipped(String::new())),
        ];
        assert_eq!(faults_not_run(&injections), ["drain (not run)"]);
    }
}
