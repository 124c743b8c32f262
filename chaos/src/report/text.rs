//! The report on the terminal. Pure.

use balsa_checks::{Counterexample, Verdict};

use super::{Report, precise};

pub fn counterexample(example: &Counterexample) -> String {
    let width = example.operations.iter().map(|operation| operation.lane.len()).max().unwrap_or(0);
    let mut out = format!("  {}\n", example.reason);
    for (number, operation) in (1..).zip(&example.operations) {
        let mark = if number == example.operations.len() { "✗" } else { " " };
        out += &format!("  {mark} {:>9}  {:<width$}  {}\n", precise(operation.from), operation.lane, operation.text);
    }
    out
}

pub fn render(report: &Report) -> String {
    let mut out = format!("{}: {}\n\n", report.verdict, report.headline());
    if report.command.is_empty() {
        return out;
    }
    for (_, example) in report.counterexamples() {
        out += &(counterexample(example) + "\n");
    }
    out += "  VERDICT  PROMISE   CASES  CHECK\n";
    for finding in &report.findings {
        let promise = finding.promise.map(|promise| promise.to_string()).unwrap_or_default();
        let undecided = finding.problem.as_ref().filter(|_| finding.verdict() == Verdict::Unknown);
        let reason = undecided.map(|problem| format!(": {}", problem.reason())).unwrap_or_default();
        out += &format!("  {:<7}  {promise:>7}  {:>6}  {}{reason}\n", finding.verdict(), finding.cases, finding.check);
    }
    out + &format!("\ntook:   {:.0} s\nrepeat: {}\n", report.seconds, report.command)
}

/// A line for each experiment, and the totals.
pub fn summary(reports: &[Report]) -> String {
    let lines = reports.iter().map(|report| format!("{:<7}  {:>4.0} s  {}\n", report.verdict, report.seconds, report.name));
    let passed = reports.iter().filter(|report| report.verdict == Verdict::Pass).count();
    let seconds: f64 = reports.iter().map(|report| report.seconds).sum();
    lines.chain([format!("{passed} of {} experiments passed in {seconds:.0} s\n", reports.len())]).collect()
}
