//! The values of `templates/report.html`, which escapes them. The page has no scripts or outside resources. Pure.

use askama::Template;
use balsa_checks::record::Micros;
use balsa_checks::{Counterexample, Verdict};

use super::{Report, chart, precise, seconds, without_controls};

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

    fn seconds(&self, time: &Micros) -> String {
        seconds(*time)
    }

    fn precise(&self, time: &Micros) -> String {
        precise(*time)
    }

    /// SVG, in which the chart has escaped all text.
    fn lanes(&self, example: &Counterexample) -> String {
        chart::lanes(self.report, example)
    }

    /// SVG, in which the chart has escaped all text.
    fn timeline(&self) -> String {
        chart::timeline(self.report)
    }
}

pub fn render(report: &Report) -> askama::Result<String> {
    Ok(without_controls(&Page { report }.render()?))
}
