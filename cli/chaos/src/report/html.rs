//! The values of `templates/report.html`, which escapes them. The page has no scripts or outside resources. Pure.

use askama::Template;
use balsa_checks::record::Micros;
use balsa_checks::{Counterexample, Finding, Verdict, promise_name};

use super::{Report, chart, precise, seconds};
use crate::application::Trace;
use crate::nemesis::Injection;
use crate::terminal::without_controls;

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

    fn seconds(&self, time: &Micros) -> String {
        seconds(*time)
    }

    fn precise(&self, time: &Micros) -> String {
        precise(*time)
    }

    /// SVG, in which the chart has escaped all text.
    fn lanes(&self, finding: &Finding, example: &Counterexample) -> String {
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
