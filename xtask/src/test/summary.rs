//! What a run prints about each test and at its end, its JUnit file, and its verdict.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use askama::Template;
use balsa_host::duration;
use balsa_terminal::printable;

use super::catalog::Source;
use super::results::{Outcome, Record};
use super::selection::Test;

const SLOWEST: usize = 10;

/// Prints a line about a test that has ended. There are thousands of unit tests, so those that pass get none.
pub fn announce(test: &Test, record: &Record, output: &Path) {
    let name = format!("{} ({})", record.test, seconds(record.seconds));
    match &record.outcome {
        Outcome::Passed if record.first_failure.is_some() => eprintln!("  ✓ {name} on its retry"),
        Outcome::Passed if matches!(test.suite.source, Source::Unit(_)) => {}
        Outcome::Passed => eprintln!("  ✓ {name}"),
        Outcome::Skipped(reason) => eprintln!("  SKIPPED {name}: {reason}"),
        Outcome::Failed(cause) => eprintln!("  ✗ {name}: {}\n    all its output: {}", printable(cause), output.display()),
    }
}

fn seconds(seconds: f64) -> String {
    duration(Duration::from_secs_f64(seconds))
}

/// A selected test.
pub struct Row {
    pub group: &'static str,
    pub name: String,
    /// `None` if the run ended before it.
    pub record: Option<Record>,
    /// The command that runs it again.
    pub command: String,
}

impl Row {
    fn seconds(&self) -> f64 {
        self.record.as_ref().map_or(0.0, |record| record.seconds)
    }

    fn failure(&self) -> Option<String> {
        let Outcome::Failed(cause) = &self.record.as_ref()?.outcome else { return None };
        Some(printable(cause))
    }

    fn skip(&self) -> Option<String> {
        let Outcome::Skipped(reason) = &self.record.as_ref()?.outcome else { return None };
        Some(printable(reason))
    }

    /// Why a test that has passed on its retry had failed.
    fn first_failure(&self) -> Option<String> {
        let record = self.record.as_ref().filter(|record| record.outcome == Outcome::Passed)?;
        record.first_failure.as_deref().map(printable)
    }
}

#[derive(Default)]
struct Counts {
    tests: usize,
    passed: usize,
    failed: usize,
    skipped: usize,
    not_run: usize,
    seconds: f64,
}

impl Counts {
    fn of<'r>(rows: impl IntoIterator<Item = &'r Row>) -> Self {
        let mut counts = Self::default();
        for row in rows {
            counts.tests += 1;
            counts.seconds += row.seconds();
            match row.record.as_ref().map(|record| &record.outcome) {
                Some(Outcome::Passed) => counts.passed += 1,
                Some(Outcome::Failed(_)) => counts.failed += 1,
                Some(Outcome::Skipped(_)) => counts.skipped += 1,
                None => counts.not_run += 1,
            }
        }
        counts
    }
}

struct Group<'r> {
    name: &'static str,
    counts: Counts,
    rows: Vec<&'r Row>,
}

#[derive(Template)]
#[template(path = "junit.xml")]
struct Junit<'r> {
    groups: Vec<Group<'r>>,
}

fn groups(rows: &[Row]) -> Vec<Group<'_>> {
    let mut by_name: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
    for row in rows {
        by_name.entry(row.group).or_default().push(row);
    }
    by_name.into_iter().map(|(name, rows)| Group { name, counts: Counts::of(rows.iter().copied()), rows }).collect()
}

pub fn junit(rows: &[Row]) -> Result<String> {
    // XML forbids these two characters, even escaped.
    Ok(Junit { groups: groups(rows) }.render()?.replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}"))
}

/// It repeats the cause of each failure, because a CI log may be cut in the middle.
pub fn render(rows: &[Row]) -> Result<String> {
    let mut text =
        format!("\n{:<20}{:>8}{:>8}{:>9}{:>9}{:>14}\n", "Group", "passed", "failed", "skipped", "not run", "sum of times");
    for Group { name, counts, .. } in groups(rows) {
        let Counts { passed, failed, skipped, not_run, .. } = counts;
        writeln!(text, "{name:<20}{passed:>8}{failed:>8}{skipped:>9}{not_run:>9}{:>14}", seconds(counts.seconds))?;
    }
    let mut slowest: Vec<&Row> = rows.iter().filter(|row| row.record.is_some()).collect();
    slowest.sort_by(|a, b| b.seconds().total_cmp(&a.seconds()));
    writeln!(text, "\nThe slowest tests")?;
    for row in slowest.into_iter().take(SLOWEST) {
        writeln!(text, "{:>14}  {} {}", seconds(row.seconds()), row.group, row.name)?;
    }
    for row in rows {
        let Row { group, name, command, .. } = row;
        if let Some(reason) = row.skip() {
            writeln!(text, "\nSKIPPED {group} {name}: {reason}")?;
        }
        if let Some(cause) = row.first_failure() {
            writeln!(text, "\nRETRIED {group} {name} passed alone. Beside other tests it had failed: {cause}")?;
        }
        if let Some(cause) = row.failure() {
            writeln!(text, "\nFAILED {group} {name}: {cause}\n  To repeat it: {command}")?;
        }
    }
    let Counts { passed, failed, skipped, .. } = Counts::of(rows);
    writeln!(text, "\n{passed} passed, {failed} failed, {skipped} skipped")?;
    Ok(text)
}

pub fn verdict(rows: &[Row], no_skips: bool) -> Result<()> {
    let Counts { tests, failed, skipped, not_run, .. } = Counts::of(rows);
    ensure!(not_run == 0, "interrupted: {not_run} of {tests} tests have not run");
    ensure!(failed == 0, "{failed} of {tests} tests failed");
    ensure!(!no_skips || skipped == 0, "tests were skipped, which `all`, `slow`, --no-skips and BALSA_TEST_NO_SKIPS forbid");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(outcome: Option<Outcome>, first_failure: Option<&str>) -> Row {
        let first_failure = first_failure.map(str::to_owned);
        let record =
            outcome.map(|outcome| Record { key: String::new(), test: String::new(), outcome, seconds: 2.0, first_failure });
        Row { group: "chaos", name: "a".to_owned(), record, command: "cargo balsa test chaos --only a".to_owned() }
    }

    #[test]
    fn a_run_passes_only_if_every_test_has_run_and_none_has_failed() {
        let passes = |outcome, no_skips| verdict(&[row(Some(Outcome::Passed), None), row(outcome, None)], no_skips).is_ok();
        assert!(passes(Some(Outcome::Passed), true));
        assert!(passes(Some(Outcome::Skipped(String::new())), false));
        assert!(!passes(Some(Outcome::Skipped(String::new())), true));
        assert!(!passes(Some(Outcome::Failed(String::new())), false));
        assert!(!passes(None, false));
    }

    #[test]
    fn failures_retries_and_skips_are_reported_and_their_text_stays_text() -> Result<()> {
        let rows = [
            row(Some(Outcome::Failed("<b>\u{1b}\u{fffe}".to_owned())), None),
            row(Some(Outcome::Passed), Some("no leader")),
            row(Some(Outcome::Skipped("no Go".to_owned())), None),
        ];
        let text = render(&rows)?;
        for part in
            ["To repeat it: cargo balsa test chaos --only a", "had failed: no leader", "a: no Go", "1 passed, 1 failed, 1 sk"]
        {
            assert!(text.contains(part), "{part}: {text}");
        }
        let xml = junit(&rows)?;
        for part in
            [r#"tests="3" failures="1" skipped="1""#, "<failure>&#60;b&#62;", "<flakyFailure", r#"<skipped message="no Go""#]
        {
            assert!(xml.contains(part), "{part}: {xml}");
        }
        assert!(!text.contains('\u{1b}') && !xml.contains(['\u{1b}', '\u{fffe}']));
        Ok(())
    }
}
