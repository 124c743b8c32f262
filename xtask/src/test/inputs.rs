//! What the result of a test depends on: the program, the checkout's files, and the variables that steer tests.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File};
use std::num::NonZero;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use balsa_tests::tidy;
use sha2::{Digest as _, Sha256};

use super::selection::{Action, Test};

/// With it, tests rewrite their expected output and pass.
const UPDATE: &str = "UPDATE_GOLDENFILES";

/// The variables that say how much a test does, or how long it may take.
const COUNTS: [&str; 9] = [
    balsa_tests::ROUNDS,
    "BALSA_TEST_PATIENCE",
    "BALSA_TEST_SIM_SEEDS",
    "BALSA_CHAOS_PODS",
    "BALSA_CHAOS_ROUNDS",
    "BALSA_CHAOS_SECONDS",
    "BALSA_SEEDS",
    "BALSA_SIM_SEEDS",
    "PROPTEST_CASES",
];

/// The variables of this process that steer tests.
pub fn variables() -> BTreeMap<String, String> {
    let all =
        std::env::vars_os().map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned()));
    all.filter(|(name, _)| ["BALSA_", "PROPTEST_", UPDATE].iter().any(|start| name.starts_with(start))).collect()
}

/// Refuses the values with which a test would pass without checking anything. A strict run is one that allows no skip.
pub fn check_variables(variables: &BTreeMap<String, String>, is_strict: bool) -> Result<()> {
    for (name, value) in variables {
        let is_count = COUNTS.contains(&name.as_str());
        ensure!(!is_count || value.parse::<NonZero<u32>>().is_ok(), "{name} has to be a number above 0, not {value:?}");
    }
    ensure!(!is_strict || !variables.contains_key(UPDATE), "{UPDATE} is set, so tests would rewrite what they expect: unset it");
    Ok(())
}

#[derive(Clone, Debug, Default)]
pub struct Inputs {
    /// A hash of the program under test, the variables, and the files of the checkout but for the workspace's Rust.
    common: String,
    /// A hash of those Rust files. They stand for the executables of the unit tests, and lint and the tidy tests read them.
    sources: String,
    files: Vec<InputFile>,
}

/// A file as it was at the start of the run.
#[derive(Clone, Debug)]
struct InputFile {
    path: PathBuf,
    stamp: Option<Stamp>,
    hash: String,
}

/// A file with the same stamp need not be read again.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Stamp {
    size: u64,
    changed: (i64, i64),
}

impl Stamp {
    fn of(path: &Path) -> Option<Self> {
        let file = fs::metadata(path).ok()?;
        Some(Self { size: file.len(), changed: (file.ctime(), file.ctime_nsec()) })
    }
}

impl InputFile {
    fn read(path: PathBuf) -> Result<Self> {
        Ok(Self { stamp: Stamp::of(&path), hash: hash_of(&path)?, path })
    }

    fn has_changed(&mut self) -> bool {
        let stamp = Stamp::of(&self.path);
        if stamp != self.stamp && !hash_of(&self.path).is_ok_and(|hash| hash == self.hash) {
            return true;
        }
        // A file that was only touched is read once, not after every test.
        self.stamp = stamp;
        false
    }
}

impl Inputs {
    pub fn read(root: &Path, program: &Path) -> Result<Self> {
        let program = InputFile::read(program.to_owned())?;
        let mut common = Sha256::new_with_prefix(format!("{} {:?}", program.hash, variables()));
        let mut sources = Sha256::new();
        let mut files = vec![program];
        for path in checkout_files(root) {
            let file = InputFile::read(root.join(&path))?;
            // A test of e2e compiles the Rust client itself.
            let is_source = path.extension().is_some_and(|end| end == "rs") && !path.starts_with("tests/kubernetes-client-rust");
            let hash = if is_source { &mut sources } else { &mut common };
            hash.update(format!("{path:?} {}\n", file.hash));
            files.push(file);
        }
        Ok(Self { common: hex::encode(common.finalize()), sources: hex::encode(sources.finalize()), files })
    }

    /// Returns a file that differs from what [`Self::read`] saw.
    pub fn changed_file(&mut self) -> Option<PathBuf> {
        self.files.iter_mut().find_map(|file| file.has_changed().then(|| file.path.clone()))
    }

    /// Returns the key of each test, by title. Only content counts, so that a rebuild of the same sources keeps the results.
    pub fn keys(&self, tests: &[Test]) -> Result<BTreeMap<String, String>> {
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
            keys.insert(test.title(), hex::encode(Sha256::digest(inputs)));
        }
        Ok(keys)
    }
}

/// Relative to the root.
fn checkout_files(root: &Path) -> Vec<PathBuf> {
    let mut paths = tidy::files(root);
    for hidden in [".ci", ".github"] {
        paths.extend(tidy::files(&root.join(hidden)).iter().map(|path| Path::new(hidden).join(path)));
    }
    // Python writes its caches beside the files that tests run.
    paths.retain(|path| path.iter().all(|part| part != "__pycache__"));
    paths
}

/// Hashes a file's content, and whether it is executable.
fn hash_of(path: &Path) -> Result<String> {
    let mut file = File::open(path).with_context(|| format!("{}", path.display()))?;
    let is_executable = file.metadata()?.mode() & 0o100 != 0;
    let mut hash = digest_io::IoWrapper(Sha256::new_with_prefix([u8::from(is_executable)]));
    std::io::copy(&mut file, &mut hash)?;
    Ok(hex::encode(hash.0.finalize()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn the_program_and_the_files_of_tests_are_inputs() -> Result<()> {
        let root = tempfile::tempdir()?;
        let program = tempfile::NamedTempFile::new()?;
        let common = || Inputs::read(root.path(), program.path()).map(|inputs| inputs.common);
        let mut seen = vec![common()?];
        let files = ["run", ".github/all.yml", "tests/kubernetes-client-rust/main.rs"].map(|name| root.path().join(name));
        for changed in files.iter().map(PathBuf::as_path).chain([program.path()]) {
            fs::create_dir_all(changed.parent().expect("a folder"))?;
            fs::write(changed, "changed")?;
            assert!(!seen.contains(&common()?), "{}", changed.display());
            seen.push(common()?);
        }
        fs::set_permissions(&files[0], fs::Permissions::from_mode(0o755))?;
        assert!(!seen.contains(&common()?));
        Ok(())
    }

    #[test]
    fn only_a_new_content_is_a_change() -> Result<()> {
        let root = tempfile::tempdir()?;
        let program = root.path().join("balsa");
        fs::write(&program, "first")?;
        let mut inputs = Inputs::read(root.path(), &program)?;
        fs::write(&program, "first")?;
        assert_eq!(inputs.changed_file(), None);
        fs::write(&program, "second")?;
        assert_eq!(inputs.changed_file(), Some(program));
        Ok(())
    }

    #[test]
    fn variables_that_would_empty_a_test_are_refused() {
        let allows =
            |name: &str, value: &str, is_strict| check_variables(&[(name.into(), value.into())].into(), is_strict).is_ok();
        for name in ["BALSA_CHAOS_ROUNDS", "BALSA_SEEDS", "PROPTEST_CASES", "BALSA_TEST_PATIENCE"] {
            assert_eq!(["2", "0", "x"].map(|value| allows(name, value, true)), [true, false, false], "{name}");
        }
        assert!(allows(UPDATE, "1", false));
        assert!(!allows(UPDATE, "0", true));
    }
}
