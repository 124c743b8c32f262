//! The report of `chaos check`, which has one history and no run.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use askama::Template;
use balsa_checks::application::figures::{self, ClientError};
use balsa_checks::application::{History, Isolation, Rules};
use balsa_checks::{Counterexample, Finding, Problem, Verdict};
use balsa_cluster::support::files;
use balsa_terminal::Text;
use serde::Serialize;

use super::{Report, chart, cycle, junit, text, write};
use crate::experiment::Experiment;
use crate::terminal::{headline, prose, without_controls};

#[derive(Template, Serialize)]
#[template(path = "history.html")]
#[serde(rename_all = "camelCase")]
pub struct HistoryReport {
    name: String,
    pub verdict: Verdict,
    findings: [Finding; 1],
    measured: String,
    errors: Vec<ClientError>,
    not_checked: Vec<String>,
}

/// A table of the clients' errors for the terminal; empty if there are none.
pub fn errors(heading: &str, errors: &[ClientError]) -> String {
    let lines: String = errors.iter().map(|error| format!("  {:>6}×  {}\n", error.count, error.text)).collect();
    if lines.is_empty() { lines } else { format!("\n{heading}:\n{lines}") }
}

impl HistoryReport {
    pub fn judge(name: String, history: &History, rules: Rules) -> Self {
        let check = match rules {
            Rules::Register { .. } | Rules::List => "the history is linearizable".to_owned(),
            Rules::Set => "the set has what was added, and nothing else".to_owned(),
            Rules::ListAppend(isolation) => format!("the history has no anomaly that {isolation} forbids"),
        };
        let mut cases = 0;
        let problem = history.check(rules, &mut cases).err();
        let finding = Finding { promise: None, check, cases, problem };
        let mut not_checked = vec!["recovery after faults".to_owned()];
        if let Rules::ListAppend(isolation) = rules
            && !matches!(isolation, Isolation::StrictSerializable | Isolation::StrongSnapshotIsolation)
        {
            not_checked.push("lost appends, which at this level look like stale reads".to_owned());
        }
        not_checked.extend(history.caveat(rules));
        let measured = figures::sentence(history);
        Self { name, verdict: finding.verdict(), findings: [finding], measured, errors: figures::errors(history), not_checked }
    }

    fn headline(&self) -> String {
        let [Finding { check, problem, .. }] = &self.findings;
        match problem {
            None => check.clone(),
            Some(Problem::Undecided(reason)) => format!("cannot confirm that {check}: {reason}"),
            Some(Problem::Violated(example)) => example.reason.clone(),
        }
    }

    fn example(&self) -> Option<&Counterexample> {
        if let Some(Problem::Violated(example)) = &self.findings[0].problem { Some(example) } else { None }
    }

    /// The same as the report of a run without faults.
    fn as_run(&self) -> Report {
        Report::new(&Experiment { name: self.name.clone(), ..Experiment::default() }, self.findings.to_vec())
    }

    /// SVG, in which all text is escaped.
    fn picture(&self, example: &Counterexample) -> String {
        if example.cycle.is_empty() { chart::lanes(&self.as_run(), example) } else { cycle::svg(example) }
    }

    pub fn text(&self) -> Text {
        let mut out = format!("not checked: {}\n\n", self.not_checked.join("; "));
        out.extend(self.example().map(|example| text::operations(example) + "\n"));
        let mut text = headline(self.verdict, &self.headline());
        text.append(prose(&format!("{out}{}\n{}", self.measured, errors("errors of the clients", &self.errors))));
        text
    }

    /// Returns the page's path.
    pub fn save(&self, folder: &Path) -> Result<PathBuf> {
        files::create_folder(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        write(&folder.join("result.json"), &serde_json::to_string_pretty(self)?)?;
        write(&folder.join("junit.xml"), &junit::render(&[self.as_run()]))?;
        let page = folder.join("report.html");
        write(&page, &without_controls(&self.render()?))?;
        Ok(page)
    }
}
