//! Experiments: the YAML format, its validation, and the ready-made ones.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde::Deserialize;

use crate::fault::{Fault, Span};

const MAX_BYTES: usize = 64 << 10;
const MAX_FAULTS: usize = 300;
const MAX_LOAD_KIB: u64 = 64 << 10;

macro_rules! built_in {
    ($($name:literal),* $(,)?) => { [$(($name, include_str!(concat!("../experiments/", $name, ".yaml")))),*] };
}

const BUILT_IN: [(&str, &str); 21] = built_in![
    "leader-hunted",
    "leader-isolated",
    "leader-paused",
    "leader-deaf",
    "bridge",
    "quorum-lost",
    "slow-follower",
    "lost-responses",
    "disk-full",
    "bad-network",
    "apiserver-isolated",
    "apiservers-restart",
    "late-answers",
    "scheduler-killed",
    "scheduler-split-brain",
    "controllers-killed",
    "agents-killed",
    "node-sleeps",
    "clocks-disagree",
    "everything-killed",
    "engine-restart",
];

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Experiment {
    /// The name of its file.
    #[serde(skip)]
    pub name: String,
    #[serde(default)]
    pub description: String,
    /// How long the workload runs before the cluster is left to settle.
    #[serde(rename = "for")]
    pub duration: Span,
    #[serde(default)]
    pub steady_state: SteadyState,
    #[serde(default)]
    pub workload: Workload,
    pub faults: Vec<Fault>,
    /// Default: all that the workload allows.
    pub promises: Option<BTreeSet<u8>>,
    #[serde(default)]
    pub thresholds: Thresholds,
}

/// The least numbers of processes. All that the cluster has must be healthy before and after the faults.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SteadyState {
    pub stores: usize,
    pub apiservers: usize,
    pub nodes: usize,
    /// The store that is made the leader first, so that faults can name stores.
    pub leader: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Workload {
    /// Run Deployments, a StatefulSet, Jobs, a Service and evictions besides the key-value clients.
    pub pods: bool,
    /// Create, patch, apply and delete objects at all apiservers. Default: as `pods`.
    pub api_writes: Option<bool>,
    /// The pause between two operations of a store client.
    pub interval: Span,
    /// Store watchers and lease holders stay at one store each, and leases are renewed without end.
    pub pinned: bool,
    /// Also check the stores' leaders, hashes and restarts.
    pub audit: bool,
    /// Add a store member that never starts, and keep changing its address.
    pub absent_member: bool,
    /// The period of compactions of the whole store.
    pub compact_every: Option<Span>,
    pub load: Vec<Load>,
}

/// Unrecorded writes of one key at one store, spread evenly over a time.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Load {
    #[serde(default)]
    pub at: Span,
    #[serde(rename = "for")]
    pub duration: Span,
    pub store: String,
    pub writes: u16,
    /// The size of each value.
    pub kib: u16,
    /// The writes have a condition that fails: they fill the Raft log, but not the state.
    #[serde(default)]
    pub log_only: bool,
}

impl Workload {
    pub fn has_api_writes(&self) -> bool {
        self.api_writes.unwrap_or(self.pods)
    }
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            pods: true,
            api_writes: None,
            interval: Span(Duration::from_millis(30)),
            pinned: false,
            audit: false,
            absent_member: false,
            compact_every: None,
            load: Vec::new(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Thresholds {
    /// The time for promise 10.
    pub converge: Span,
    /// The longest time without any acknowledged write.
    pub write_outage: Option<Span>,
}

impl Default for Thresholds {
    fn default() -> Self {
        Self { converge: Span(Duration::from_secs(60)), write_outage: None }
    }
}

impl Experiment {
    /// A ready-made experiment, a file, or with `all` every ready-made one.
    pub fn load(name: &str) -> Result<Vec<Self>> {
        let mut ready = BUILT_IN.iter().filter(|(known, _)| name == "all" || name == *known).peekable();
        if ready.peek().is_some() {
            return ready.map(|(name, text)| Self::parse(name, text.as_bytes())).collect();
        }
        let (path, mut bytes) = (Path::new(name), Vec::new());
        std::fs::File::open(path)
            .and_then(|file| file.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes))
            .with_context(|| format!("{name:?} is neither an experiment of `chaos list` nor a readable file"))?;
        Ok(vec![Self::parse(&path.file_stem().unwrap_or_default().to_string_lossy(), &bytes).with_context(|| name.to_owned())?])
    }

    fn parse(name: &str, bytes: &[u8]) -> Result<Self> {
        ensure!(bytes.len() <= MAX_BYTES, "the file is larger than the limit of 64 KiB");
        let Some(text) = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0')) else {
            bail!("the file is not UTF-8 text: save it with that encoding")
        };
        let experiment = Self { name: name.to_owned(), ..serde_yaml_ng::from_str(text.trim_start_matches('\u{feff}'))? };
        experiment.validate()?;
        Ok(experiment)
    }

    fn validate(&self) -> Result<()> {
        ensure!(self.faults.len() <= MAX_FAULTS, "faults: more than the limit of {MAX_FAULTS}");
        ensure!(self.duration.0.as_secs() >= 5, "for: must be at least 5s");
        self.validate_workload()?;
        for (index, fault) in self.faults.iter().enumerate() {
            fault.validate().with_context(|| format!("faults[{index}]"))?;
            let end = fault.at.0 + fault.duration();
            ensure!(
                end <= self.duration.0,
                "faults[{index}]: it ends at {end:?}, after the experiment (for: {:?})",
                self.duration.0
            );
        }
        let (wanted, possible) = (self.promises(), balsa_checks::promises(self.workload.pods));
        ensure!(!wanted.is_empty() && wanted.is_subset(&possible), "promises: this workload can check some of {possible:?}");
        Ok(())
    }

    fn validate_workload(&self) -> Result<()> {
        let Workload { interval, absent_member, compact_every, load, .. } = &self.workload;
        ensure!((1..=1000).contains(&interval.0.as_millis()), "workload.interval: must be from 1ms to 1s");
        ensure!(compact_every.is_none_or(|period| period.0.as_secs() >= 1), "workload.compactEvery: must be at least 1s");
        // A real etcd counts the new member at once; a single store would lose its quorum for good.
        ensure!(!absent_member || self.steady_state.stores >= 3, "workload.absentMember: needs steadyState.stores of at least 3");
        for (index, Load { at, duration, writes, kib, .. }) in load.iter().enumerate() {
            ensure!((1..=1024).contains(kib), "workload.load[{index}].kib: must be from 1 to 1024");
            ensure!(
                (1..=duration.0.as_millis()).contains(&u128::from(*writes)),
                "workload.load[{index}].writes: must be at least 1, and at most 1000 per second"
            );
            ensure!(at.0 + duration.0 <= self.duration.0, "workload.load[{index}]: it ends after the experiment");
        }
        let total: u64 = load.iter().map(|load| u64::from(load.writes) * u64::from(load.kib)).sum();
        ensure!(total <= MAX_LOAD_KIB, "workload.load: more than the limit of {} MiB in total", MAX_LOAD_KIB >> 10);
        Ok(())
    }

    pub fn promises(&self) -> BTreeSet<u8> {
        self.promises.clone().unwrap_or_else(|| balsa_checks::promises(self.workload.pods))
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn ready_experiments_are_valid_however_they_are_saved() {
        assert_eq!(
            std::fs::read_dir("experiments").unwrap().flatten().filter(|entry| entry.path().is_file()).count(),
            BUILT_IN.len()
        );
        for (name, text) in BUILT_IN {
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            assert_eq!(Experiment::load(name).unwrap(), [Experiment::parse(name, windows.as_bytes()).unwrap()]);
        }
    }

    #[test]
    fn experiments_for_planted_bugs_are_valid_and_documented() {
        let manual = std::fs::read_to_string("../docs/CHAOS.md").unwrap();
        for entry in std::fs::read_dir("experiments/planted").unwrap() {
            let name = Experiment::load(entry.unwrap().path().to_str().unwrap()).unwrap().remove(0).name;
            assert!(manual.contains(&format!("| `planted/{name}` |")), "{name}");
        }
        for bug in balsa_process::failpoint::PLANTED_BUGS {
            assert!(manual.contains(&format!("`{bug}`")), "{bug}");
        }
    }

    #[test]
    fn errors_name_the_field() {
        let cases = [
            ("faults: [{fault: kil}]", "faults[0].fault: unknown variant `kil`"),
            ("faults: [{fault: kill, traget: store1}]", "unknown field `traget`"),
            ("faults: [{fault: disk-full, target: node1}]", "faults[0]: disk-full cannot target node1"),
            ("faults: [{fault: pause, at: 15s}]", "it ends at 25s"),
            ("faults: [{fault: pause, for: 2h}]", "limit of 30m"),
            ("faults: [{fault: pause, percent: 5}]", "`percent` does not apply"),
            ("faults: [{fault: delay, by: -1s}]", "from 1ms to 5s"),
            ("faults: []\npromises: [3]\nworkload: {pods: false}", "some of {1, 2, 6, 10}"),
            ("faults: []\nworkload: {compactEvery: 0s}", "compactEvery: must be"),
            ("faults: []\nworkload: {absentMember: true}", "needs steadyState.stores"),
            ("faults: []\nworkload: {load: [{for: 1s, store: store1, writes: 0, kib: 1}]}", "load[0].writes"),
            ("faults: []\nworkload: {load: [{for: 1s, store: store1, writes: 1, kib: 2000}]}", "load[0].kib"),
            ("faults: []\nworkload: {load: [{for: 21s, store: store1, writes: 1, kib: 1}]}", "load[0]: it ends after"),
            ("faults: []\nworkload: {load: [{for: 1s, store: store1, writes: 65, kib: 1024}]}", "64 MiB"),
            ("f\0a\0", "not UTF-8"),
            (&"#".repeat(MAX_BYTES), "64 KiB"),
        ];
        for (text, expected) in cases {
            let error = format!("{:#}", Experiment::parse("x", format!("for: 20s\n{text}").as_bytes()).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn damaged_files_are_refused_or_valid() {
        let mut rng = rand::rngs::StdRng::seed_from_u64(1);
        let is_refused = |(name, text): &&(&str, &str)| {
            let mut bytes = text.as_bytes().to_vec();
            bytes[rng.random_range(0..text.len())] = b"-09:{[*&\n h\xff"[rng.random_range(0..12)];
            Experiment::parse(name, &bytes).is_err()
        };
        assert!((1..2000).contains(&BUILT_IN.iter().cycle().take(2000).filter(is_refused).count()));
    }
}
