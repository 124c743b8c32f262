//! Runs `balsa chaos` and reads its result.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::TempDir;

use crate::{Cluster, Said};

/// A run of one experiment.
pub struct Run {
    pub said: Said,
    /// `result.json`; null if the run was refused.
    pub result: Value,
    /// The folder of its report.
    pub folder: PathBuf,
    _reports: TempDir,
}

impl Run {
    /// `balsa chaos WORDS`. Reports are kept if `BALSA_CHAOS_REPORTS` names a folder.
    pub fn of(cluster: &Cluster, words: &[&str]) -> Self {
        let kept = std::env::var_os("BALSA_CHAOS_REPORTS");
        let mut reports = kept.as_ref().map_or_else(tempfile::tempdir, tempfile::tempdir_in).expect("a folder");
        reports.disable_cleanup(kept.is_some());
        let said = cluster.balsa("chaos", &[words, &["--report", &reports.path().to_string_lossy()]].concat());
        eprintln!("{}{}", said.err, said.out);
        let entries = reports.path().read_dir().expect("the reports").flatten().map(|entry| entry.path());
        let folder = entries.into_iter().find(|path| path.is_dir()).unwrap_or_default();
        let result = std::fs::read(folder.join("result.json")).map(|text| serde_json::from_slice(&text).expect("JSON"));
        Self { said, result: result.unwrap_or_default(), folder, _reports: reports }
    }

    pub fn of_file(cluster: &Cluster, file: &Path, flags: &[&str]) -> Self {
        Self::of(cluster, &[&["run", &file.to_string_lossy()], flags].concat())
    }

    pub fn of_text(cluster: &Cluster, experiment: &str, flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        std::fs::write(folder.path().join("own.yaml"), experiment).expect("the experiment");
        Self::of_file(cluster, &folder.path().join("own.yaml"), flags)
    }

    /// Expects an exit code, and these texts in the output.
    #[track_caller]
    pub fn expect(&self, code: i32, texts: &[&str]) -> &Self {
        let output = format!("{}{}", self.said.err, self.said.out);
        let missing: Vec<&&str> = texts.iter().filter(|text| !output.contains(**text)).collect();
        assert!(self.said.code == code && missing.is_empty(), "exit code {} for {code}; missing {missing:?}", self.said.code);
        self
    }
}
