//! The results of tests, kept in `.balsa/results` so that a later call can go on. A result counts only for the same inputs.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_cluster::support::archive::hex;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::selection::{Action, Test};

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

/// Hashes of what a result depends on, beside the test's own executable.
#[derive(Clone, Debug, Default)]
pub struct Inputs {
    /// The program under test, the variables that steer tests, and the files of the checkout but for Rust.
    common: String,
    /// The Rust files. They stand for the executables of the unit tests, and lint and the tidy tests read them.
    sources: String,
}

impl Inputs {
    pub fn read(root: &Path, program: &Path) -> Result<Self> {
        let mut common = Sha256::new();
        let mut sources = Sha256::new();
        common.update(hash_of(program)?);
        let variables: BTreeMap<_, _> = std::env::vars_os().collect();
        for (name, value) in variables {
            let name = name.to_string_lossy();
            if ["BALSA_", "PROPTEST_", "UPDATE_GOLDENFILES"].iter().any(|start| name.starts_with(start)) {
                common.update(format!("{name}={value:?}\n"));
            }
        }
        // Python writes its caches beside the files that tests run.
        for path in balsa_tests::tidy::files(root).iter().filter(|path| path.iter().all(|part| part != "__pycache__")) {
            let hash = if path.extension().is_some_and(|end| end == "rs") { &mut sources } else { &mut common };
            hash.update(path.as_os_str().as_encoded_bytes());
            hash.update(Sha256::digest(fs::read(root.join(path)).unwrap_or_default()));
        }
        Ok(Self { common: hex(&common.finalize()), sources: hex(&sources.finalize()) })
    }

    /// The key of each test, by title. Only content counts, so that a rebuild of the same sources keeps the results.
    fn keys(&self, tests: &[Test]) -> Result<BTreeMap<String, String>> {
        let mut executables = BTreeMap::new();
        let mut keys = BTreeMap::new();
        for test in tests {
            let code = match test.action {
                // By its executable, so that the change of one suite keeps the results of the others.
                Action::Listed(program, _) if program.is_suite() => match executables.entry(&program.path) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => new.insert(hash_of(&program.path)?),
                },
                _ => &self.sources,
            };
            let inputs = format!("{} {} {} {code}", test.title(), test.is_shortened, self.common);
            keys.insert(test.title(), hex(&Sha256::digest(inputs)));
        }
        Ok(keys)
    }
}

fn hash_of(path: &Path) -> Result<String> {
    let mut file = File::open(path).with_context(|| format!("{}", path.display()))?;
    let mut hash = Sha256::new();
    std::io::copy(&mut file, &mut hash)?;
    Ok(hex(&hash.finalize()))
}

/// Shared by the workers of a run.
pub struct Results {
    pub folder: PathBuf,
    /// By title. They are computed before the tests start, since a build may replace an executable later.
    keys: BTreeMap<String, String>,
    /// The last record of each key.
    records: Mutex<BTreeMap<String, Record>>,
    journal: File,
}

impl Results {
    /// With `goes_on`, the tests that have passed in earlier calls count as passed.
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
        Ok(Self { folder, keys: inputs.keys(tests)?, records: Mutex::new(records), journal })
    }

    /// `None` if it has not run.
    pub fn of(&self, test: &Test) -> Option<Record> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner).get(&self.keys[&test.title()]).cloned()
    }

    pub fn add(&self, test: &Test, outcome: Outcome, took: Duration, first_failure: Option<String>) -> Record {
        let key = self.keys[&test.title()].clone();
        let record = Record { key: key.clone(), test: test.title(), outcome, seconds: took.as_secs_f64(), first_failure };
        let mut records = self.records.lock().unwrap_or_else(PoisonError::into_inner);
        let line = serde_json::to_string(&record).expect("a record has only text and numbers") + "\n";
        (&self.journal).write_all(line.as_bytes()).unwrap_or_else(|error| eprintln!("a result is not kept: {error}"));
        records.insert(key, record.clone());
        record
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
        assert_eq!(kept(open(&Inputs { common: "other".to_owned(), ..Inputs::default() }, true)?), [""; 0]);
        fs::write(&executable, "second")?;
        assert_eq!(kept(open(&Inputs::default(), true)?), [""; 0]);
        Ok(())
    }

    #[test]
    fn the_program_and_the_files_of_tests_are_inputs() -> Result<()> {
        let root = tempfile::tempdir()?;
        let program = tempfile::NamedTempFile::new()?;
        let mut seen = vec![Inputs::read(root.path(), program.path())?.common];
        for changed in [program.path(), &root.path().join("scenario.yaml")] {
            fs::write(changed, "changed")?;
            let common = Inputs::read(root.path(), program.path())?.common;
            assert!(!seen.contains(&common), "{}", changed.display());
            seen.push(common);
        }
        Ok(())
    }

    #[test]
    fn the_cause_of_a_failure_is_its_panic() {
        let output = "running 1 test\nthread 'a' panicked at a.rs:1:\nno leader\n\nfailures:\n";
        assert_eq!(cause(output), "\n    thread 'a' panicked at a.rs:1:\n    no leader");
    }
}
