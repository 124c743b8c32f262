//! The values of `templates/report.html`, which escapes them. The page has no scripts or outside resources. Pure.

use askama::Template;
use balsa_checks::record::Micros;
use balsa_checks::{Counterexample, Finding, Verdict, promise_name};

use super::{Report, chart, cycle, pods, precise, seconds};
use crate::application::lanes::Lane;
use crate::application::{Observed, Trace};
use crate::nemesis::Injection;
use crate::terminal::without_controls;
use crate::values::word;

/// How many lines and characters of a pod's logs are on the page itself.
const LOG_LINES: usize = 10;
const LOG_CHARACTERS: usize = 8000;

#[derive(Template)]
#[template(path = "report.html")]
struct Page<'a> {
    report: &'a Report,
}

impl Page<'_> {
    /// Words and signs carry the meaning; colour repeats it.
    fn badge(&self, verdict: Verdict) -> String {
        let sign = match verdict {
            Verdict::Pass => '✓',
            Verdict::Unknown => '?',
            Verdict::Fail => '✗',
        };
        format!("{sign} {verdict}")
    }

    fn promise(&self, finding: &Finding) -> &'static str {
        finding.promise.and_then(promise_name).unwrap_or_default()
    }

    /// A line for each of the application's checks with requests that failed from this fault's start to the next one's.
    fn failures(&self, injection: &Injection) -> Vec<String> {
        let line = |finding: &Finding| Some(format!("{}: {}", finding.check, self.report.failures(finding, injection)?));
        self.report.findings.iter().filter_map(line).collect()
    }

    /// A line for each history with the operations that met this fault.
    fn exposure(&self, injection: &Injection) -> Vec<String> {
        let line = |observed: &Observed| {
            let met = observed.exposure.iter().find(|met| met.from == injection.from && met.fault == injection.label)?;
            Some(format!("{}: tried {}", observed.check, met.exposure))
        };
        self.report.application.iter().filter_map(line).collect()
    }

    /// The faults that hit a pod and its events, in the order of time.
    fn events(&self, lane: &Lane) -> String {
        let hits = self.report.hits(lane).map(|fault| (fault.from, word(&fault.kind)));
        let mut events: Vec<_> = hits.chain(lane.events.iter().cloned()).collect();
        events.sort();
        events.iter().map(|(at, text)| format!("{}: {text}", seconds(*at))).collect::<Vec<_>>().join(" · ")
    }

    fn log_end(&self, lane: &Lane) -> String {
        let log = pods::log(lane, LOG_LINES);
        log.chars().skip(log.chars().count().saturating_sub(LOG_CHARACTERS)).collect()
    }

    /// Those that were written, with their titles.
    fn pod_files(&self, lane: &Lane) -> Vec<(&'static str, String)> {
        let files = [("log", pods::log_file(&lane.pod)), ("story", pods::story_file(&lane.pod))];
        files.into_iter().filter(|(_, file)| self.report.files.contains(file)).collect()
    }

    /// Those that the table of pods does not link.
    fn other_files(&self) -> Vec<&String> {
        let linked: Vec<_> = self.report.shown_pods().into_iter().flat_map(|lane| self.pod_files(lane)).collect();
        self.report.files.iter().filter(|file| linked.iter().all(|(_, linked)| linked != *file)).collect()
    }

    fn seconds(&self, time: &Micros) -> String {
        seconds(*time)
    }

    fn precise(&self, time: &Micros) -> String {
        precise(*time)
    }

    /// SVG, in which the chart has escaped all text.
    fn lanes(&self, finding: &Finding, example: &Counterexample) -> String {
        if !example.cycle.is_empty() {
            return cycle::svg(example);
        }
        // The timeline shows more of requests and commands.
        let is_history = self.report.observed(finding).is_none_or(|observed| matches!(observed.trace, Trace::History(_)));
        if is_history { chart::lanes(self.report, example) } else { String::new() }
    }

    /// SVG, in which the chart has escaped all text.
    fn timeline(&self) -> String {
        chart::timeline(self.report)
    }
}

pub fn render(report: &Report) -> askama::Result<String> {
    Ok(without_controls(&Page { report }.render()?))
}
