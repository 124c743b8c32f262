//! The end of a test run: how each part ended, and which tests were skipped.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_host::duration;
use tempfile::NamedTempFile;

struct Part {
    name: String,
    took: Duration,
    passed: bool,
}

/// Shared by the threads of a run.
pub struct Summary {
    started: Instant,
    parts: Mutex<Vec<Part>>,
    /// `balsa_skip::skip` appends to it.
    skips: NamedTempFile,
}

impl Summary {
    pub fn start() -> Result<Self> {
        Ok(Self {
            started: Instant::now(),
            parts: Mutex::default(),
            skips: NamedTempFile::new().context("cannot create a temporary file")?,
        })
    }

    /// Runs one part, and prints and notes how it ended.
    pub fn part(&self, name: &str, work: impl FnOnce() -> Result<()>) {
        let started = Instant::now();
        let result = work();
        let took = started.elapsed();
        match &result {
            Ok(()) => eprintln!("== {name}: done in {}", duration(took)),
            Err(error) => eprintln!("== {name}: FAILED after {}: {error:#}", duration(took)),
        }
        self.parts.lock().unwrap_or_else(PoisonError::into_inner).push(Part {
            name: name.to_owned(),
            took,
            passed: result.is_ok(),
        });
    }

    /// Makes the tests that this command runs report their skips here.
    pub fn collect_skips<'c>(&self, command: &'c mut Command) -> &'c mut Command {
        command.env(balsa_skip::LIST, self.skips.path())
    }

    pub fn finish(self, no_skips: bool) -> Result<()> {
        let list = std::fs::read_to_string(self.skips.path()).context("cannot read the list of skipped tests")?;
        let (parts, skips) = (self.parts.into_inner().unwrap_or_else(PoisonError::into_inner), list.lines().collect());
        eprint!("{}", render(&parts, &skips));
        verdict(&parts, &skips, no_skips)?;
        eprintln!("\nAll done in {}", duration(self.started.elapsed()));
        Ok(())
    }
}

fn render(parts: &[Part], skips: &BTreeSet<&str>) -> String {
    let row =
        |part: &Part| format!("  {:<32}{:<8}{:>12}\n", part.name, if part.passed { "ok" } else { "FAILED" }, duration(part.took));
    let rows: String = parts.iter().map(row).collect();
    let skipped: String = skips.iter().map(|skip| format!("  {skip}\n")).collect();
    format!("\nSummary\n{rows}\nSkipped tests: {}\n{skipped}", skips.len())
}

fn verdict(parts: &[Part], skips: &BTreeSet<&str>, no_skips: bool) -> Result<()> {
    let failed: Vec<&str> = parts.iter().filter(|part| !part.passed).map(|part| part.name.as_str()).collect();
    ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
    ensure!(!no_skips || skips.is_empty(), "tests were skipped, and --no-skips or BALSA_TEST_NO_SKIPS is set");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_are_named_and_fail_only_on_request() {
        let part = |passed| Part { name: "unit".to_owned(), took: Duration::from_secs(2), passed };
        let (skips, none) = (BTreeSet::from(["helm: Go is not installed"]), BTreeSet::new());
        assert!(render(&[part(true)], &skips).ends_with("Skipped tests: 1\n  helm: Go is not installed\n"));
        assert!(verdict(&[part(true)], &skips, false).is_ok() && verdict(&[part(true)], &none, true).is_ok());
        assert!(verdict(&[part(true)], &skips, true).is_err() && verdict(&[part(false)], &none, false).is_err());
    }
}
