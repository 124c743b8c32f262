//! The results of a search so far. They are saved after each run, so that a later command can go on.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use balsa_checks::Operation;
use balsa_cluster::support::files;
use serde::{Deserialize, Serialize};

use super::oracle::Check;
use crate::report::operator::Run;

/// The name of the report's folder.
pub const NAME: &str = "operator";
const FILE: &str = "search.json";
const VERSION: u32 = 1;

/// A failure that has been repeated.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Failure {
    pub run: String,
    pub check: Check,
    /// The fault, the write and the first differences.
    pub reason: String,
    pub operations: Vec<Operation>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Progress {
    version: u32,
    /// Of the operator, the steps and the flags.
    fingerprint: String,
    pub runs: Vec<Run>,
    pub failures: Vec<Failure>,
}

impl Progress {
    pub fn new(fingerprint: String) -> Self {
        Self { version: VERSION, fingerprint, ..Self::default() }
    }

    /// `folder` is that of a report, or the one above it. Runs without a result are made again.
    pub fn resume(folder: &Path, fingerprint: &str) -> Result<Self> {
        let path = [folder.join(FILE), folder.join(NAME).join(FILE)].into_iter().find(|path| path.is_file());
        let path =
            path.with_context(|| format!("{} has no {FILE}: --resume takes the report folder of a search", folder.display()))?;
        let read = || anyhow::Ok(serde_json::from_slice::<Self>(&std::fs::read(&path)?)?);
        let mut saved = read().with_context(|| format!("cannot read {}", path.display()))?;
        ensure!(saved.version == VERSION, "{} is of another version of Balsa", path.display());
        ensure!(
            saved.fingerprint == fingerprint,
            "the operator, the steps or their flags have changed since the search in {}: leave out --resume",
            folder.display()
        );
        saved.runs.retain(|run| run.verdict.is_some_and(|verdict| verdict != balsa_checks::Verdict::Unknown));
        Ok(saved)
    }

    pub fn save(&self, folder: &Path) -> Result<()> {
        files::replace(&folder.join(FILE), &serde_json::to_string_pretty(self)?, 0o600)
    }

    pub fn has(&self, name: &str) -> bool {
        self.runs.iter().any(|run| run.name == name)
    }
}
