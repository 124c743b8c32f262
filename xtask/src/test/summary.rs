//! The end of a test run: how each part ended and why, and which tests were skipped.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError, mpsc};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_host::duration;
use tempfile::NamedTempFile;

/// The lines that the summary repeats of each panic, and of all panics of a part.
const PANIC_LINES: usize = 8;
const PART_LINES: usize = 40;

struct Part {
    name: String,
    took: Duration,
    /// Why it failed.
    error: Option<String>,
}

/// Runs tests with their output handed on. The error has the start of each panic, because a CI log may be cut in the middle.
pub fn run_tests(command: &mut Command) -> Result<()> {
    let mut child = command.stdout(Stdio::piped()).spawn().context("cannot start the tests")?;
    let output = BufReader::new(child.stdout.take().context("the tests have no output")?);
    let (sender, lines) = mpsc::channel();
    std::thread::spawn(move || {
        for line in output.split(b'\n').map_while(Result::ok).map(|line| String::from_utf8_lossy(&line).into_owned()) {
            println!("{line}");
            sender.send(line).ok();
        }
    });
    let status = child.wait()?;
    // A process that a test has left behind may keep the pipe open.
    let panics = panics(std::iter::from_fn(|| lines.recv_timeout(Duration::from_secs(1)).ok()));
    ensure!(status.success(), "the tests failed ({status}){panics}");
    Ok(())
}

/// The start of each panic in the output of tests.
pub fn panics(lines: impl Iterator<Item = String>) -> String {
    let (mut kept, mut left) = (Vec::new(), 0);
    for line in lines {
        if line.starts_with("thread '") && line.contains(" panicked at ") {
            left = PANIC_LINES;
        }
        left = if line.is_empty() { 0 } else { left };
        if left > 0 && kept.len() < PART_LINES {
            kept.push(format!("\n    {line:.600}"));
            left -= 1;
        }
    }
    kept.concat()
}

/// Shared by the threads of a run.
pub struct Summary {
    started: Instant,
    parts: Mutex<Vec<Part>>,
    /// `balsa_skip::skip` appends to it.
    skips: NamedTempFile,
    /// The skips of the run itself.
    own_skips: Mutex<Vec<String>>,
    /// How many tests and scripts were selected.
    tests: AtomicUsize,
}

impl Summary {
    pub fn start() -> Result<Self> {
        Ok(Self {
            started: Instant::now(),
            parts: Mutex::default(),
            own_skips: Mutex::default(),
            tests: AtomicUsize::new(0),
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
            error: result.err().map(|error| format!("{error:#}")),
        });
    }

    /// Makes the tests that this command runs report their skips here.
    pub fn collect_skips<'c>(&self, command: &'c mut Command) -> &'c mut Command {
        command.env(balsa_skip::LIST, self.skips.path())
    }

    /// Notes a test or a check that this machine cannot run.
    pub fn skip(&self, what: &str, reason: &dyn Display) {
        let line = format!("{what}: {}", reason.to_string().lines().next().unwrap_or_default());
        eprintln!("SKIPPED {line}");
        self.own_skips.lock().unwrap_or_else(PoisonError::into_inner).push(line);
    }

    /// The skips that tests have reported so far.
    pub fn skips(&self) -> Result<Vec<String>> {
        let list = std::fs::read_to_string(self.skips.path()).context("cannot read the list of skipped tests")?;
        Ok(list.lines().map(str::to_owned).collect())
    }

    pub fn count(&self, tests: usize) {
        self.tests.fetch_add(tests, Ordering::Relaxed);
    }

    pub fn has_tests(&self) -> bool {
        self.tests.load(Ordering::Relaxed) > 0
    }

    pub fn finish(self, no_skips: bool) -> Result<()> {
        let list = [self.skips()?, self.own_skips.into_inner().unwrap_or_else(PoisonError::into_inner)].concat();
        let skips = list.iter().map(String::as_str).collect();
        let parts = self.parts.into_inner().unwrap_or_else(PoisonError::into_inner);
        eprint!("{}", render(&parts, &skips));
        verdict(&parts, &skips, no_skips)?;
        eprintln!("\nAll done in {}", duration(self.started.elapsed()));
        Ok(())
    }
}

fn render(parts: &[Part], skips: &BTreeSet<&str>) -> String {
    let row = |part: &Part| {
        format!("  {:<32}{:<8}{:>12}\n", part.name, if part.error.is_none() { "ok" } else { "FAILED" }, duration(part.took))
    };
    let rows: String = parts.iter().map(row).collect();
    let skipped: String = skips.iter().map(|skip| format!("  {skip}\n")).collect();
    let error = |part: &Part| Some(format!("\n{}: {:.4000}\n", part.name, part.error.as_ref()?));
    let errors: String = parts.iter().filter_map(error).collect();
    format!("\nSummary\n{rows}{errors}\nSkipped tests: {}\n{skipped}", skips.len())
}

fn verdict(parts: &[Part], skips: &BTreeSet<&str>, no_skips: bool) -> Result<()> {
    let failed: Vec<&str> = parts.iter().filter(|part| part.error.is_some()).map(|part| part.name.as_str()).collect();
    ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
    ensure!(!no_skips || skips.is_empty(), "tests were skipped, which `all`, --no-skips and BALSA_TEST_NO_SKIPS forbid");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_repeats_why_a_test_failed() {
        let script =
            "printf 'test a ... FAILED\\nthread '\\''a'\\'' panicked at a.rs:1:\\nno leader\\n\\nfailures:\\n'; exit 101";
        let error = run_tests(Command::new("sh").args(["-c", script])).err().map(|error| error.to_string());
        let text = render(&[Part { name: "chaos".to_owned(), took: Duration::ZERO, error }], &BTreeSet::new());
        assert!(text.contains("101)\n    thread 'a' panicked at a.rs:1:\n    no leader\n\nSkipped"), "{text}");
    }

    #[test]
    fn skips_are_named_and_fail_only_on_request() {
        let part =
            |passed: bool| Part { name: "unit".to_owned(), took: Duration::from_secs(2), error: (!passed).then(String::new) };
        let (skips, none) = (BTreeSet::from(["helm: Go is not installed"]), BTreeSet::new());
        assert!(render(&[part(true)], &skips).ends_with("Skipped tests: 1\n  helm: Go is not installed\n"));
        assert!(verdict(&[part(true)], &skips, false).is_ok() && verdict(&[part(true)], &none, true).is_ok());
        assert!(verdict(&[part(true)], &skips, true).is_err() && verdict(&[part(false)], &none, false).is_err());
    }
}
