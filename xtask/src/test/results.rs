//! The results of tests, kept in `.balsa/results` so that a later call can go on. A result counts only for the same inputs.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

use super::inputs::Inputs;
use super::selection::Test;

/// One record in each line, in the order in which the tests ended.
const JOURNAL: &str = "results.jsonl";

/// The lines that a failure keeps of each panic, and of all.
const PANIC_LINES: usize = 8;
const CAUSE_LINES: usize = 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    Passed,
    Failed(String),
    Skipped(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    /// A hash of the test's title and all its inputs.
    pub key: String,
    pub test: String,
    pub outcome: Outcome,
    pub seconds: f64,
    /// How it had failed beside other tests, if this was the retry.
    pub first_failure: Option<String>,
}

/// Shared by the workers of a run.
pub struct Results {
    folder: PathBuf,
    /// By title. They are computed before the tests start, since a build may replace an executable later.
    keys: BTreeMap<String, String>,
    /// The last record of each key.
    records: Mutex<BTreeMap<String, Record>>,
    journal: File,
    goes_on: bool,
    inputs: Mutex<Inputs>,
    /// The first input that has changed during the run. The later results do not belong to their keys.
    pub changed: OnceLock<PathBuf>,
}

impl Results {
    /// With `goes_on`, the tests that have passed in earlier calls count as passed. Without it only failures and skips
    /// are kept, which spares README's command a look at every input after each of its tests.
    pub fn open(folder: PathBuf, inputs: &Inputs, tests: &[Test], goes_on: bool) -> Result<Self> {
        let path = folder.join(JOURNAL);
        fs::create_dir_all(folder.join("output")).with_context(|| format!("{}", folder.display()))?;
        let mut journal = File::options().create(true).append(true).open(&path).with_context(|| format!("{}", path.display()))?;
        // A call that was killed may have left half a line.
        journal.write_all(b"\n")?;
        let mut records = BTreeMap::new();
        if goes_on {
            let lines = fs::read(&path)?;
            let earlier = lines.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice::<Record>(line).ok());
            records.extend(earlier.map(|record| (record.key.clone(), record)));
            records.retain(|_, record| record.outcome == Outcome::Passed);
        }
        Ok(Self {
            folder,
            keys: inputs.keys(tests)?,
            records: Mutex::new(records),
            journal,
            goes_on,
            inputs: Mutex::new(inputs.clone()),
            changed: OnceLock::new(),
        })
    }

    /// `None` if it has not run.
    pub fn of(&self, test: &Test) -> Option<Record> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner).get(&self.keys[&test.title()]).cloned()
    }

    pub fn add(&self, test: &Test, outcome: Outcome, took: Duration, first_failure: Option<String>) -> Record {
        let key = self.keys[&test.title()].clone();
        let record = Record { key: key.clone(), test: test.title(), outcome, seconds: took.as_secs_f64(), first_failure };
        let is_kept = record.outcome != Outcome::Passed || self.goes_on && self.inputs_are_unchanged();
        let mut records = self.records.lock().unwrap_or_else(PoisonError::into_inner);
        if is_kept {
            self.append(&record).unwrap_or_else(|error| eprintln!("a result is not kept: {error}"));
        }
        records.insert(key, record.clone());
        record
    }

    fn inputs_are_unchanged(&self) -> bool {
        if self.changed.get().is_none()
            && let Some(path) = self.inputs.lock().unwrap_or_else(PoisonError::into_inner).changed_file()
        {
            self.changed.get_or_init(|| path);
        }
        self.changed.get().is_none()
    }

    /// Drops the earlier passes of the selected tests, for later calls too.
    pub fn forget(&self) -> Result<()> {
        let mut records = self.records.lock().unwrap_or_else(PoisonError::into_inner);
        for record in self.keys.values().filter_map(|key| records.remove(key)) {
            self.append(&Record { outcome: Outcome::Skipped("--fresh".to_owned()), ..record })?;
        }
        Ok(())
    }

    fn append(&self, record: &Record) -> Result<()> {
        Ok((&self.journal).write_all((serde_json::to_string(record)? + "\n").as_bytes())?)
    }

    /// The file for what a test prints.
    pub fn output(&self, test: &Test, is_retry: bool) -> PathBuf {
        let name = test.title().replace("::", ".").replace([' ', '/'], ".");
        self.folder.join("output").join(format!("{name:.230}{}.log", if is_retry { ".retry" } else { "" }))
    }
}

/// The start of each panic in a test's output, or else its last lines; indented, each after a line break.
pub fn cause(output: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    let mut kept = Vec::new();
    for (number, line) in lines.iter().enumerate() {
        if line.starts_with("thread '") && line.contains(" panicked at ") {
            kept.extend(lines[number..].iter().take_while(|line| !line.is_empty()).take(PANIC_LINES));
        }
    }
    if kept.is_empty() {
        kept.extend(&lines[lines.len().saturating_sub(CAUSE_LINES)..]);
    }
    kept.iter().take(CAUSE_LINES).map(|line: &&str| format!("\n    {line:.600}")).collect()
}

#[cfg(test)]
mod tests {
    use super::super::harness::Program;
    use super::super::selection::tests_of;
    use super::*;

    #[test]
    fn a_later_call_keeps_only_the_passes_on_the_same_inputs() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let executable = folder.path().join("chaos");
        fs::write(&executable, "first")?;
        let mut programs = [Program::made_up("balsa-tests", "chaos", &["passes", "fails_later", "skips", "is_interrupted"])];
        programs[0].path.clone_from(&executable);
        let mut tests = tests_of(&programs)?;
        tests.retain(|test| test.suite.group == "chaos");
        let open = |inputs: &Inputs, goes_on| Results::open(folder.path().to_owned(), inputs, &tests, goes_on);
        let first = open(&Inputs::default(), true)?;
        let outcomes = [Outcome::Passed, Outcome::Passed, Outcome::Failed(String::new()), Outcome::Skipped(String::new())];
        for (index, outcome) in [0, 1, 1, 2].into_iter().zip(outcomes) {
            first.add(&tests[index], outcome, Duration::ZERO, None);
        }
        (&first.journal).write_all(b"{\"key\":")?;

        let kept = |results: Results| Vec::from_iter(tests.iter().filter_map(|test| Some(results.of(test)?.test)));
        fs::write(&executable, "first")?;
        assert_eq!(kept(open(&Inputs::default(), true)?), ["chaos passes"]);
        assert_eq!(kept(open(&Inputs::default(), false)?), [""; 0]);
        assert_eq!(kept(open(&Inputs::read(folder.path(), &executable)?, true)?), [""; 0]);
        fs::write(&executable, "second")?;
        assert_eq!(kept(open(&Inputs::default(), true)?), [""; 0]);
        fs::write(&executable, "first")?;
        open(&Inputs::default(), true)?.forget()?;
        assert_eq!(kept(open(&Inputs::default(), true)?), [""; 0]);
        Ok(())
    }

    #[test]
    fn no_pass_is_kept_after_an_input_has_changed() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let program = tempfile::NamedTempFile::new()?;
        let inputs = Inputs::read(&folder.path().join("no checkout"), program.path())?;
        let tests = tests_of(&[])?;
        let open = || Results::open(folder.path().to_owned(), &inputs, &tests, true);
        let first = open()?;
        first.add(&tests[0], Outcome::Passed, Duration::ZERO, None);
        fs::write(program.path(), "changed")?;
        first.add(&tests[1], Outcome::Passed, Duration::ZERO, None);
        fs::write(program.path(), "")?;
        first.add(&tests[2], Outcome::Passed, Duration::ZERO, None);

        let second = open()?;
        assert_eq!([0, 1, 2].map(|index| second.of(&tests[index]).is_some()), [true, false, false]);
        Ok(())
    }

    #[test]
    fn the_cause_of_a_failure_is_its_panic() {
        let output = "running 1 test\nthread 'a' panicked at a.rs:1:\nno leader\n\nfailures:\n";
        assert_eq!(cause(output), "\n    thread 'a' panicked at a.rs:1:\n    no leader");
    }
}
