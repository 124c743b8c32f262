//! The result of an experiment, its files, and progress on the terminal.

mod chart;
mod html;
pub mod junit;
mod recovery;
pub mod text;

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use balsa_checks::history::export;
use balsa_checks::record::{Micros, Record};
use balsa_checks::{Counterexample, Finding, Problem, Verdict};
use bollard::models::SystemInfo;
use serde::Serialize;

use crate::cluster::Cluster;
use crate::experiment::Experiment;
use crate::nemesis::Injection;
use crate::order::{Effect, Order};
use crate::workload::{Clock, MAX_OPERATIONS, Term};
use recovery::Recovery;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub name: String,
    pub description: String,
    pub verdict: Verdict,
    /// The command that repeats the run.
    pub command: String,
    /// From the start of the workload to the verdict.
    pub seconds: f64,
    pub judged_in_seconds: f64,
    pub findings: Vec<Finding>,
    pub faults: Vec<Recovery>,
    pub terms: Vec<Term>,
    pub environment: Vec<(&'static str, String)>,
    /// Files beside the page.
    pub files: Vec<String>,
    #[serde(skip)]
    pub record: Record,
}

fn condition(check: &str, cases: usize, undecided: Option<String>) -> Finding {
    Finding { promise: None, check: check.to_owned(), cases, problem: undecided.map(Problem::Undecided) }
}

/// A run proves nothing about a fault that failed, and nothing at all if every fault was skipped.
fn faults_worked(injections: &[Injection]) -> Finding {
    let measured = injections.iter().filter(|injection| matches!(injection.effect, Effect::Measured(_))).count();
    let spoiler = injections.iter().find(|injection| measured == 0 || matches!(injection.effect, Effect::Failed(_)));
    condition("the faults took effect", measured, spoiler.map(|injection| format!("{} {}", injection.label, injection.effect)))
}

impl Report {
    fn new(experiment: &Experiment, findings: Vec<Finding>) -> Self {
        Self {
            name: experiment.name.clone(),
            description: experiment.description.clone(),
            verdict: findings.iter().map(Finding::verdict).max().unwrap_or(Verdict::Unknown),
            command: String::new(),
            seconds: 0.0,
            judged_in_seconds: 0.0,
            findings,
            faults: Vec::new(),
            terms: Vec::new(),
            environment: Vec::new(),
            files: Vec::new(),
            record: Record::default(),
        }
    }

    pub fn not_run(experiment: &Experiment, error: &anyhow::Error) -> Self {
        Self::new(experiment, vec![condition("the experiment ran to its end", 0, Some(format!("{error:#}")))])
    }

    pub fn judge(experiment: &Experiment, record: Record, injections: Vec<Injection>, terms: Vec<Term>) -> Self {
        let began = Instant::now();
        let mut findings = balsa_checks::judge(&record, &experiment.promises());
        let writes = recovery::Writes::of(&record);
        if record.history.len() < MAX_OPERATIONS {
            findings.extend(experiment.thresholds.write_outage.map(|limit| writes.check_outage(limit.0)));
        } else {
            let reason = format!("the clients stopped at the limit of {MAX_OPERATIONS} operations: raise workload.interval");
            findings.push(condition("the history covers the whole run", 0, Some(reason)));
        }
        findings.extend((!injections.is_empty()).then(|| faults_worked(&injections)));
        let faults = writes.recoveries(&injections);
        Self { judged_in_seconds: began.elapsed().as_secs_f64(), faults, terms, record, ..Self::new(experiment, findings) }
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
    fn injections(&self) -> impl DoubleEndedIterator<Item = &Injection> {
        self.faults.iter().map(|fault| &fault.injection).filter(|injection| matches!(injection.effect, Effect::Measured(_)))
    }

    /// The sentence after the verdict.
    fn headline(&self) -> String {
        match self.decisive() {
            None => format!(
                "all {} checks held over {} operations; settled {} after the faults",
                self.findings.len(),
                self.record.history.len(),
                seconds(self.record.end.at - self.record.end.healed)
            ),
            Some((finding, Problem::Undecided(reason))) => format!("cannot confirm that {}: {reason}", finding.check),
            Some((finding, Problem::Violated(example))) => {
                let at = example.operations.last().map_or(0, |operation| operation.to);
                let during =
                    self.injections().rfind(|fault| (fault.from..=fault.to).contains(&at)).map(|fault| ("during", fault));
                let fault = during.or_else(|| Some(("after", self.injections().rfind(|fault| fault.to < at)?)));
                let fault = fault.map(|(when, fault)| format!(", {when} {}", fault.label)).unwrap_or_default();
                let what = finding.promise.map_or_else(|| "a threshold".to_owned(), |promise| format!("promise {promise}"));
                format!("{what} ({}) was broken at {}{fault}", finding.check, seconds(at))
            }
        }
    }

    /// The pods of the counterexamples, and those that did not settle.
    fn pods_concerned(&self) -> std::collections::BTreeSet<String> {
        let unsettled = self.record.end.unsettled.iter().filter_map(|what| what.strip_prefix("pod ")?.split(' ').next());
        let unsettled = unsettled.map(|name| format!("{}/{name}", self.record.namespace));
        self.counterexamples().flat_map(|(_, example)| example.pods.clone()).chain(unsettled).collect()
    }

    /// Writes all files; returns the page's path.
    pub fn save(&mut self, folder: &Path, story: impl Fn(&str, &Path) -> Result<()>) -> Result<PathBuf> {
        std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        for pod in self.pods_concerned() {
            let file = format!("story-{}.html", pod.replace('/', "_"));
            match story(&pod, &folder.join(&file)) {
                Ok(()) => self.files.push(file),
                Err(error) => progress(format_args!("cannot write the story of {pod}: {error:#}")),
            }
        }
        let history = &self.record.history;
        let data = [
            ("history.edn", export::edn(history)),
            ("history.json", export::porcupine(history)),
            ("result.json", serde_json::to_string_pretty(self)?),
        ];
        for (file, content) in data {
            write(&folder.join(file), &content)?;
            self.files.push(file.to_owned());
        }
        let page = folder.join("report.html");
        write(&page, &html::render(self)?)?;
        Ok(page)
    }
}

pub fn write(path: &Path, content: &str) -> Result<()> {
    std::fs::write(path, content).with_context(|| format!("cannot write {}", path.display()))
}

pub fn environment(cluster: &Cluster, engine: &SystemInfo, clock: Clock) -> Vec<(&'static str, String)> {
    let text = |value: &Option<String>| value.clone().unwrap_or_default();
    let is_here = balsa_cluster::engine::free_memory(engine).is_some();
    let load = std::fs::read_to_string("/proc/loadavg").ok().filter(|_| is_here);
    let load = load.and_then(|load| Some(format!(", load {} at the end", load.split(' ').next()?))).unwrap_or_default();
    let cpus = engine.ncpu.unwrap_or(0);
    vec![
        ("Started", clock.wall.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()),
        ("Cluster", format!("{}: {}", cluster.site.name, crate::target::names(&cluster.processes))),
        (
            "Versions",
            format!(
                "Balsa {}, Docker {}, {}",
                env!("CARGO_PKG_VERSION"),
                text(&engine.server_version),
                text(&engine.operating_system)
            ),
        ),
        ("Machine", format!("{cpus} CPUs, {} GiB{load}", engine.mem_total.unwrap_or(0) >> 30)),
    ]
}

/// Text for HTML and XML, in content and in attributes with double quotes.
fn escaped(text: &str) -> String {
    without_controls(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

fn without_controls(text: &str) -> String {
    text.replace(|c: char| c.is_control() && !"\n\t".contains(c), "\u{fffd}")
}

pub fn seconds(time: Micros) -> String {
    format!("{:.1} s", time as f64 / 1e6)
}

/// Seconds with milliseconds.
fn precise(time: Micros) -> String {
    format!("{:.3} s", time as f64 / 1e6)
}

/// Prints a line in place of the countdown.
pub fn progress(line: std::fmt::Arguments<'_>) {
    eprintln!("{}{line}", if std::io::stderr().is_terminal() { "\r\x1b[K" } else { "" });
}

/// A line for each active fault.
pub async fn active_faults(cluster: &Cluster) -> Result<Vec<String>> {
    let line = |order: Order| {
        let left = (order.issued + order.duration).duration_since(jiff::Timestamp::now());
        format!("{}: {:.0} s left", order.label, left.as_secs_f64().ceil().max(0.0).abs())
    };
    Ok(crate::nemesis::active(cluster).await?.into_iter().map(line).collect())
}

/// On a terminal, shows the time that the active faults have left, until it is dropped.
pub async fn countdown(cluster: &Cluster) -> std::convert::Infallible {
    while std::io::stderr().is_terminal() {
        eprint!("\r\x1b[K         {:.70}", active_faults(cluster).await.unwrap_or_default().join("; "));
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use balsa_checks::Operation;

    use super::*;
    use crate::fault::Kind;

    #[test]
    fn text_stays_text_in_the_page_and_in_junit() {
        let text = "<script>\"&\u{1}";
        let experiment = Experiment { name: text.into(), description: text.into(), ..Experiment::default() };
        let problem = Some(Problem::violated(text, [Operation::at(0, text, text)]));
        let report =
            Report { command: text.into(), ..Report::new(&experiment, vec![Finding { problem, ..condition(text, 1, None) }]) };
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
    fn a_fault_without_effect_makes_the_verdict_unknown() {
        let verdict = |effects: &[fn(String) -> Effect]| {
            let injection = |effect: &fn(String) -> Effect| Injection {
                kind: Kind::Kill,
                label: String::new(),
                from: 0,
                to: 0,
                effect: effect(String::new()),
            };
            faults_worked(&effects.iter().map(injection).collect::<Vec<_>>()).verdict()
        };
        assert_eq!(verdict(&[Effect::Measured, Effect::Skipped]), Verdict::Pass);
        assert_eq!(verdict(&[Effect::Measured, Effect::Failed]), Verdict::Unknown);
        assert_eq!(verdict(&[Effect::Skipped]), Verdict::Unknown);
    }
}
