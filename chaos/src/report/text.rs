//! The report on the terminal. Pure.

use balsa_checks::{Counterexample, Verdict, promise_name};
use balsa_terminal::{Line, Style, Text};

use super::{Report, cycle, history, precise, seconds};
use crate::nemesis::Injection;
use crate::terminal::{coloured, headline, prose, without_controls};

/// For how many faults the operations of a check are listed.
const MAX_FAULTS: usize = 8;

pub fn counterexample(example: &Counterexample) -> String {
    format!("  {}\n{}", example.reason, operations(example))
}

pub(super) fn operations(example: &Counterexample) -> String {
    if !example.cycle.is_empty() {
        return cycle::text(example);
    }
    let width = example.operations.iter().map(|operation| operation.lane.len()).max().unwrap_or(0);
    let mut out = String::new();
    for (number, operation) in (1..).zip(&example.operations) {
        let mark = if number == example.operations.len() { "✗" } else { " " };
        out += &format!("  {mark} {:>9}  {:<width$}  {}\n", precise(operation.from), operation.lane, operation.text);
    }
    out
}

pub fn render(report: &Report) -> Text {
    let mut text = headline(report.verdict, &report.headline());
    text.append(prose(&caveats(report)));
    text.push("");
    if report.command.is_empty() {
        return text;
    }
    text.append(prose(&counterexamples(report)));
    text.append(findings(report));
    text.append(prose(&exposure(report)));
    text.append(advice(report));
    text.paragraph(Line::from(format!("took:   {:.0} s", report.seconds)));
    text.push(Line::from("repeat: ").hang().with(Style::Command, &report.command));
    if let Some(command) = report.operator.as_ref().and_then(|search| search.resume.as_ref()) {
        text.push(Line::from("resume: ").hang().with(Style::Command, command));
    }
    text
}

fn caveats(report: &Report) -> String {
    let mut out = String::new();
    out.extend(report.load_note().map(|load| format!("note: {load}\n")));
    out.extend((!report.not_checked.is_empty()).then(|| format!("not checked: {}\n", report.not_checked.join("; "))));
    out.extend(report.not_tried.iter().map(|fault| format!("not tried: {}: {}\n", fault.label(), fault.reason)));
    out
}

fn counterexamples(report: &Report) -> String {
    let mut out = String::new();
    for (finding, example) in report.counterexamples() {
        let is_decisive = report.decisive().is_some_and(|(decisive, _)| std::ptr::eq(decisive, finding));
        // The headline has the reason of an application's check.
        if !is_decisive || (report.observed(finding).is_none() && report.operator.is_none()) {
            out += &format!("  {}: {}\n", finding.check, example.reason);
        }
        let line = |fault: &Injection| {
            Some(format!("  {:>9}  {}: {}\n", seconds(fault.from), fault.label, report.failures(finding, fault)?))
        };
        let failures: String = report.injections().filter_map(line).collect();
        out += &(if failures.is_empty() { operations(example) } else { failures } + "\n");
    }
    out
}

fn findings(report: &Report) -> Text {
    let width = if report.has_workload() { 13 } else { 0 };
    let mut text = Text::from(Style::Bold.of(format!("  VERDICT  {:width$.width$} CASES  CHECK", "PROMISE")));
    for finding in &report.findings {
        let promise = finding.promise.and_then(promise_name).unwrap_or_default();
        let undecided =
            finding.problem.as_ref().filter(|_| finding.verdict() == Verdict::Unknown).map(|problem| problem.reason());
        let detail = undecided
            .or_else(|| Some(&report.observed(finding)?.measured))
            .filter(|detail| !detail.is_empty())
            .map(|detail| format!(": {detail}"))
            .unwrap_or_default();
        let columns =
            Line::from("  ").then(coloured(finding.verdict()).pad(9)).plain(format!("{promise:width$}{:>6}  ", finding.cases));
        text.append(Text::message(columns.hang(), &without_controls(&format!("{}{detail}", finding.check))));
    }
    text
}

fn exposure(report: &Report) -> String {
    let mut out = String::new();
    for observed in report.application.iter().filter(|observed| !observed.exposure.is_empty()) {
        out += &format!("\ntried by {:?} during the faults:\n", observed.check);
        for met in observed.exposure.iter().take(MAX_FAULTS) {
            out += &format!("  {:>7}  {}: {}\n", seconds(met.from), met.fault, met.exposure);
        }
        if observed.exposure.len() > MAX_FAULTS {
            out += &format!("  the report has all {} faults\n", observed.exposure.len());
        }
    }
    out
}

fn advice(report: &Report) -> Text {
    let mut out = String::new();
    for observed in &report.application {
        out += &history::errors(&format!("errors of the clients of {:?}", observed.check), &observed.errors);
    }
    if !report.problems.is_empty() {
        out += &format!("\nproblems after the run:\n  {}\n", report.problems.join("\n  "));
    }
    let mut text = prose(&out);
    for advice in report.risks.iter().chain(report.application.iter().flat_map(|observed| &observed.advice)) {
        text.append(prose(&format!("\n{}: {}\n", advice.workload, advice.finding)));
        if advice.is_command {
            text.append(Text::command(without_controls(&advice.remedy), ""));
        } else {
            text.append(prose(&format!("  {}\n", advice.remedy)));
        }
    }
    text
}

/// An experiment in a list of several.
pub fn row(report: &Report) -> Line {
    coloured(report.verdict).pad(9).plain(format!("{:>4.0} s  {}", report.seconds, report.name))
}

/// A line for each experiment, and the totals.
pub fn summary(reports: &[&Report]) -> Text {
    let lines = reports.iter().copied().map(row);
    let passed = reports.iter().filter(|report| report.verdict == Verdict::Pass).count();
    let seconds: f64 = reports.iter().map(|report| report.seconds).sum();
    lines.chain([format!("{passed} of {} experiments passed in {seconds:.0} s", reports.len()).into()]).collect()
}
