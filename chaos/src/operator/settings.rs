//! The flags of `chaos operator`, and what follows from them.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use balsa_checks::record::Micros;
use clap::Args;

use super::ignore::{Ignored, Rule};
use super::plan::{FAULTS, Trial};
use crate::fault::Kind;
use crate::naming::Placed;
use crate::pods::Owner;
use crate::values::{Span, micros, shell_word, word};

const BUDGET: Duration = Duration::from_secs(600);
/// Longer than the minute after which kopf retries a handler.
const WITHIN: Duration = Duration::from_secs(75);
const SETTLE: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(180);

/// Flags of `chaos operator`.
#[derive(Args, Debug, Clone)]
pub struct OperatorOptions {
    /// The operator: deployment/NAME or statefulset/NAME.
    #[arg(value_name = "OPERATOR", value_parser = scalable_workload)]
    pub owner: Placed<Owner>,
    /// Apply these manifests as the steps. With several, the operator comes to rest after each.
    #[arg(short, long, value_name = "FILE", conflicts_with = "steps")]
    filename: Vec<PathBuf>,
    /// A shell command that has to succeed at the end of each run.
    #[arg(long, value_name = "COMMAND")]
    check: Option<String>,
    /// Neither compare this nor count its writes: status.lastSeen, widgets:status.lastSeen or widgets:*.
    #[arg(long, value_name = "FIELD", value_delimiter = ',')]
    ignore: Vec<Rule>,
    /// How long the operator may take to reach the end state after a fault [default: 75s].
    #[arg(long, value_name = "DURATION")]
    within: Option<Span>,
    /// A clean run is over after this long without a write [default: 10s].
    #[arg(long, value_name = "DURATION")]
    settle: Option<Span>,
    /// How long the steps of a clean run may take [default: 3m].
    #[arg(long, value_name = "DURATION")]
    timeout: Option<Span>,
    /// After the clean runs, make only this run. A FAIL prints its name.
    #[arg(long, value_name = "RUN", conflicts_with = "resume")]
    pub replay: Option<Trial>,
    /// Leave out the runs that the search with this report folder has decided.
    #[arg(long, value_name = "DIR")]
    pub resume: Option<PathBuf>,
    /// The command that creates and changes the custom resources. It gets the clone's KUBECONFIG.
    #[arg(last = true, value_name = "STEPS")]
    steps: Vec<String>,
}

/// The operator is scaled to 0 between runs.
fn scalable_workload(text: &str) -> Result<Placed<Owner>, String> {
    let owner = text.parse().ok().filter(|owner: &Placed<Owner>| ["deployment", "statefulset"].contains(&owner.object.kind));
    owner.ok_or_else(|| format!("{text:?} is not deployment/NAME or statefulset/NAME"))
}

pub struct Step {
    pub words: Vec<String>,
    /// Whether it applies a file of `-f`.
    is_apply: bool,
}

/// The files of a clone's runs.
pub struct Files {
    pub kubeconfig: PathBuf,
    /// The same with the operator's namespace as the default.
    pub kubeconfig_of_manifests: PathBuf,
    pub log: PathBuf,
}

impl Files {
    pub fn within(folder: &Path) -> Self {
        Self {
            kubeconfig: folder.join("kubeconfig"),
            kubeconfig_of_manifests: folder.join("kubeconfig-of-manifests"),
            log: folder.join("steps.log"),
        }
    }

    pub fn kubeconfig_of(&self, step: &Step) -> &Path {
        if step.is_apply { &self.kubeconfig_of_manifests } else { &self.kubeconfig }
    }
}

pub struct Settings {
    pub options: OperatorOptions,
    pub steps: Vec<Step>,
    pub check: Option<Vec<String>>,
    pub ignored: Ignored,
    pub faults: Vec<Kind>,
    pub budget: Duration,
    pub within: Micros,
    pub settle: Micros,
    pub timeout: Micros,
    pub allows_shared_volumes: bool,
}

fn can_start(program: &str) -> bool {
    if program.contains('/') {
        nix::unistd::access(program, nix::unistd::AccessFlags::X_OK).is_ok()
    } else {
        balsa_host::run::exists(program)
    }
}

/// Adds the contents of a file, or of the files in a folder.
fn hash_files(path: &Path, hasher: &mut DefaultHasher) {
    let mut paths = Vec::from_iter(path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()));
    paths.push(path.to_owned());
    paths.sort();
    paths.iter().filter(|path| path.is_file()).for_each(|path| std::fs::read(path).ok().hash(hasher));
}

impl Settings {
    /// Refuses steps that cannot start.
    pub fn new(options: &OperatorOptions, only: &[Kind], budget: Option<Span>, allows_shared_volumes: bool) -> Result<Self> {
        let names = FAULTS.map(|fault| word(&fault)).join(", ");
        ensure!(only.iter().all(|fault| FAULTS.contains(fault)), "for an operator, --only takes {names}");
        ensure!(options.check.as_ref().is_none_or(|check| !check.trim().is_empty()), "--check is empty");
        ensure!(!options.filename.is_empty() || !options.steps.is_empty(), "name the steps after `--`, or manifests with -f");
        let mut steps = Vec::new();
        for file in &options.filename {
            ensure!(file.exists() || file == Path::new("-"), "{} does not exist", file.display());
            ensure!(file.is_file() || file.is_dir(), "{} cannot be read once for each run: save it as a file", file.display());
            let words = vec!["kubectl".to_owned(), "apply".to_owned(), format!("--filename={}", file.display())];
            steps.push(Step { words, is_apply: true });
        }
        if steps.is_empty() {
            steps.push(Step { words: options.steps.clone(), is_apply: false });
        }
        let program = &steps[0].words[0];
        ensure!(can_start(program), "cannot start the steps: {program:?} is not found, or not executable");
        let limit = |given: Option<Span>, default| micros(given.map_or(default, |span| span.0));
        let durations = [options.within, options.settle, options.timeout, budget];
        ensure!(
            durations.iter().flatten().all(|span| span.0.as_secs() >= 1),
            "--within, --settle, --timeout and --for need at least 1s"
        );
        let within = limit(options.within, WITHIN);
        let settle = limit(options.settle, SETTLE.min(Duration::from_micros(within)));
        ensure!(settle <= within, "--settle is longer than --within");
        Ok(Self {
            options: options.clone(),
            steps,
            check: options.check.as_ref().map(|line| ["sh", "-c", line].map(str::to_owned).into()),
            ignored: Ignored::new(&options.ignore),
            faults: if only.is_empty() { FAULTS.into() } else { only.to_vec() },
            budget: budget.map_or(BUDGET, |span| span.0),
            within,
            settle,
            timeout: limit(options.timeout, TIMEOUT),
            allows_shared_volumes,
        })
    }

    /// The flags that decide a run's result, and last the steps, as words for a shell.
    pub fn words(&self) -> Vec<String> {
        let OperatorOptions { filename, check, ignore, within, settle, timeout, steps, .. } = &self.options;
        let mut words = Vec::new();
        let mut add = |flag: &str, value: String| words.extend([flag.to_owned(), value]);
        filename.iter().for_each(|file| add("-f", file.display().to_string()));
        check.iter().for_each(|check| add("--check", check.clone()));
        ignore.iter().for_each(|rule| add("--ignore", rule.to_string()));
        for (flag, span) in [("--within", within), ("--settle", settle), ("--timeout", timeout)] {
            span.iter().for_each(|span| add(flag, span.to_string()));
        }
        words.extend(self.allows_shared_volumes.then(|| "--allow-shared-volumes".to_owned()));
        words.extend((!steps.is_empty()).then(|| "--".to_owned()));
        words.iter().chain(steps).map(|word| shell_word(word)).collect()
    }

    /// The fields of `--ignore`.
    pub fn ignored_by_user(&self) -> Vec<String> {
        self.options.ignore.iter().map(Rule::to_string).collect()
    }

    /// Changes with the operator's `version`, with [`Self::words`], and with the files that the steps name.
    pub fn fingerprint(&self, version: &str) -> String {
        let mut hasher = DefaultHasher::new();
        (version, self.words()).hash(&mut hasher);
        self.options.filename.iter().for_each(|path| hash_files(path, &mut hasher));
        self.options.steps.iter().map(Path::new).filter(|path| path.is_file()).for_each(|path| hash_files(path, &mut hasher));
        format!("{:016x}", hasher.finish())
    }
}
