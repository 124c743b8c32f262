//! Runs `balsa chaos` and reads its result.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::TempDir;

use crate::{Cluster, Namespace, Said, repository};

/// A file of `docs/chaos`.
pub fn example(path: &str) -> PathBuf {
    repository().join("docs/chaos").join(path)
}

/// A namespace for one test.
pub struct Bench {
    pub cluster: Cluster,
    pub namespace: Namespace,
}

impl Bench {
    pub fn new(name: &str) -> Self {
        let cluster = Cluster::under_test();
        Self { namespace: cluster.namespace(name), cluster }
    }

    /// Runs kubectl in the namespace, with words that are separated by spaces.
    pub fn kubectl(&self, words: &str) -> String {
        self.cluster.kubectl_ok(&[vec!["-n", &self.namespace.name], words.split(' ').collect()].concat())
    }

    /// Runs a shell line in a pod.
    pub fn shell(&self, pod: &str, line: &str) -> String {
        self.cluster.kubectl_ok(&["-n", &self.namespace.name, "exec", pod, "--", "sh", "-c", line])
    }

    pub fn apply(&self, manifest: &str) {
        self.cluster.apply_in(&self.namespace.name, manifest);
    }

    /// Applies a manifest and waits for a workload of it, such as `deployment/web`.
    pub fn deploy(&self, manifest: &str, workload: &str) {
        self.apply(manifest);
        self.kubectl(&format!("rollout status {workload} --timeout=180s"));
    }

    /// Deploys an [`example`].
    pub fn install(&self, file: &str, workload: &str) {
        self.deploy(&std::fs::read_to_string(example(file)).expect("the example"), workload);
    }

    /// `balsa chaos WORDS` in the namespace.
    pub fn chaos(&self, words: &[&str]) -> Run {
        Run::of(&self.cluster, &[words, &["-n", &self.namespace.name]].concat())
    }

    /// Runs an [`example`].
    pub fn run(&self, file: &str) -> Run {
        Run::of_file(&self.cluster, &example(file), &["-n", &self.namespace.name])
    }

    pub fn run_text(&self, experiment: &str) -> Run {
        Run::of_text(&self.cluster, experiment, &["-n", &self.namespace.name])
    }
}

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
        let said = cluster.balsa("chaos", &[&["--report", &reports.path().to_string_lossy()], words].concat());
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

    /// A file of the report.
    #[track_caller]
    pub fn file(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.join(name)).unwrap_or_else(|error| panic!("the report's {name}: {error}"))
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
