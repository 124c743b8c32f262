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

macro_rules! built_in {
    ($($name:literal),* $(,)?) => { [$(($name, include_str!(concat!("../experiments/", $name, ".yaml")))),*] };
}

const BUILT_IN: [(&str, &str); 20] = built_in![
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
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Workload {
    /// Run Deployments, a StatefulSet, Jobs, a Service and evictions besides the key-value clients.
    pub pods: bool,
    /// The pause between two operations of a store client.
    pub interval: Span,
}

impl Default for Workload {
    fn default() -> Self {
        Self { pods: true, interval: Span(Duration::from_millis(30)) }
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
        ensure!((1..=1000).contains(&self.workload.interval.0.as_millis()), "workload.interval: must be from 1ms to 1s");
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
        assert_eq!(std::fs::read_dir("experiments").unwrap().count(), BUILT_IN.len());
        for (name, text) in BUILT_IN {
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            assert_eq!(Experiment::load(name).unwrap(), [Experiment::parse(name, windows.as_bytes()).unwrap()]);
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
