//! A diagnosis and a list of problems in a terminal. Every piece of text passes [`line`], so it stays on its own line.

use std::fmt::Write as _;

use super::{Diagnosis, Finding, Severity, Survey, Verdict, verdicts};
use crate::terminal::{line, table};
use crate::words::{counted, listed};

/// Findings of one object that are shown; the rest is counted.
const SHOWN: usize = 8;
/// Problems that `status` shows.
const BRIEF: usize = 5;

fn label(finding: &Finding) -> &'static str {
    match finding.severity {
        Severity::Problem => "Problem",
        Severity::InProgress => "In progress",
        Severity::Note => "Note",
    }
}

fn details(out: &mut String, finding: &Finding) {
    if !finding.nodes.is_empty() {
        write!(out, "\n{}", verdicts::rows(&finding.nodes)).ok();
    }
    let (fix, fixes) = match finding.severity {
        Severity::Problem => ("Suggested fix", "Suggested fixes (any one is enough)"),
        Severity::InProgress => ("If it stays that way", "If it stays that way"),
        Severity::Note => ("Possible fix", "Possible fixes"),
    };
    for (title, several, items, bullet) in [
        ("Evidence", "Evidence", &finding.evidence, "  - "),
        ("", "Last output", &finding.output, "    "),
        (fix, fixes, &finding.remedies, "  - "),
    ] {
        match items.as_slice() {
            [] => {}
            [one] if !title.is_empty() => drop(writeln!(out, "{title}: {}", line(one))),
            _ => {
                writeln!(out, "{several}:").ok();
                out.extend(items.iter().map(|item| format!("{bullet}{}\n", line(item))));
            }
        }
    }
}

fn gaps(not_checked: &[String]) -> String {
    if not_checked.is_empty() { String::new() } else { format!("Not checked: {}.\n", line(&not_checked.join("; "))) }
}

impl Diagnosis {
    pub fn text(&self) -> String {
        let mut out = format!("{}\n", line(&self.sentence));
        if !self.path.is_empty() {
            let row = |hop: &super::Hop| {
                let mark = hop.passed.map_or("  ?", |passed| if passed { "  ✓" } else { "  ✗" });
                [mark.to_owned(), hop.step.to_owned(), hop.text.clone()]
            };
            write!(out, "\n{}", table(&self.path.iter().map(row).collect::<Vec<_>>(), 2)).ok();
        }
        for (index, finding) in self.findings.iter().take(SHOWN).enumerate() {
            let mut block = String::new();
            // The sentence has the first cause, and those of a deleted pod's containers.
            if self.verdict == Verdict::NoCauseFound || index > usize::from(self.verdict == Verdict::NotFound) {
                writeln!(block, "{}: {}.", label(finding), line(&finding.statement())).ok();
            }
            details(&mut block, finding);
            if !block.is_empty() {
                write!(out, "\n{}", block.trim_start_matches('\n')).ok();
            }
        }
        if self.findings.len() > SHOWN {
            writeln!(out, "\n… and {}; `-o json` lists all.", counted(self.findings.len() - SHOWN, "more finding")).ok();
        }
        let checked = self.checked.join(", ");
        let summary = match self.verdict {
            Verdict::NoProblemFound | Verdict::NoCauseFound if !self.path.is_empty() => String::new(),
            Verdict::NoProblemFound if !self.findings.is_empty() => format!("Nothing else found. Checked: {checked}.\n"),
            Verdict::NoProblemFound => format!("No problem found. Checked: {checked}.\n"),
            Verdict::NoCauseFound => format!("Checked: {checked}.\n"),
            _ => String::new(),
        } + &gaps(&self.not_checked);
        if !summary.is_empty() {
            write!(out, "\n{summary}").ok();
        }
        out + &self.placement
    }
}

impl Finding {
    /// The finding as one line of a list: where, what, and what else it affects.
    pub fn line(&self) -> String {
        let place = if self.origin.namespace.is_empty() { "cluster" } else { &self.origin.namespace };
        line(&format!("[{place}] {}", self.sentence()))
    }

    /// The same without the place.
    pub fn sentence(&self) -> String {
        let affects = self.affects.iter().map(|object| format!("{} {}", object.kind, object.name));
        let affects = if self.affects.is_empty() { String::new() } else { format!(" This affects {}.", listed(affects)) };
        format!("{}.{affects}", self.statement())
    }
}

impl Survey {
    /// For `status`: the first problems, and the `command` that lists all.
    pub fn brief(&self, command: &str) -> String {
        let lines: String = self.problems().take(BRIEF).map(|finding| format!("  {}\n", finding.line())).collect();
        match self.problems().count() {
            0 => "problems: none found\n".to_owned(),
            count @ ..=BRIEF => format!("problems: {count}\n{lines}"),
            count => format!("problems: {count}; `{command}` lists all\n{lines}"),
        }
    }

    /// One line for each problem; with `all`, also for notes and for what is in progress.
    pub fn text(&self, all: bool) -> String {
        let place =
            if self.namespace.is_empty() { "the cluster".to_owned() } else { format!("namespace {}", line(&self.namespace)) };
        let count = |severity| self.findings.iter().filter(|finding| finding.severity == severity).count();
        let mut out = match count(Severity::Problem) {
            0 => format!("No problems found in {place}.\n"),
            problems => format!("{} in {place}:\n\n", counted(problems, "problem")),
        };
        out.extend(self.problems().map(|finding| format!("{}\n", finding.line())));
        let others: Vec<&Finding> = self.findings.iter().filter(|finding| finding.severity != Severity::Problem).collect();
        if all && !others.is_empty() {
            out += "\n";
            out.extend(others.iter().map(|finding| format!("{}: {}\n", label(finding), finding.line())));
        }
        let (objects, pods) = (self.checked.values().sum::<usize>(), self.checked.get("pods").copied().unwrap_or(0));
        write!(out, "\nChecked {}, including {}.", counted(objects, "object"), counted(pods, "pod")).ok();
        if !all && !others.is_empty() {
            let kinds = [(Severity::InProgress, "finding", " in progress"), (Severity::Note, "note", "")];
            let hidden = kinds.into_iter().filter(|(severity, ..)| count(*severity) > 0);
            let hidden = listed(hidden.map(|(severity, noun, rest)| counted(count(severity), noun) + rest));
            write!(out, " --notes adds {hidden}.").ok();
        }
        format!("{out}\n{}", gaps(&self.not_checked))
    }
}
