//! A user's command in pods, for `where` and the fault `exec`.
//!
//! Before `exec` runs, its `undo` is written to the cluster's folder, so that `fault heal` can run it after the tool was killed.

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_cluster::support::files;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::cluster::{Cluster, Process, retry};
use crate::exec::Exec;
use crate::pods::{By, Name, Part, Pods};
use crate::values::Words;

/// How long `command` and `undo` may take, and how long `undo` waits for a container that restarts.
const LIMIT: Duration = Duration::from_secs(60);
const EXTENSION: &str = "undo";
/// The exit code after SIGKILL.
const KILLED: i64 = 137;

struct Exit {
    code: i64,
    output: String,
}

impl Exit {
    fn require_success(&self, container: &Process) -> Result<()> {
        let last_line = self.output.lines().last().map(|line| format!(": {line:.200}")).unwrap_or_default();
        ensure!(self.code == 0, "in {} it exited with {}{last_line}", container.short_name(), self.code);
        Ok(())
    }
}

async fn exit_of(cluster: &Cluster, container: &Process, command: &Words, limit: Duration) -> Result<Exit> {
    let exited = async {
        let mut exec = Exec::start(cluster, &container.container, &command.0, false).await?;
        anyhow::Ok(Exit { code: exec.wait(cluster).await?, output: exec.tail() })
    };
    let pod = container.short_name();
    let exit = timeout(limit, exited).await.map_err(|_| anyhow!("in {pod} it did not exit within {limit:?}"))?;
    exit.with_context(|| format!("in {pod} it cannot be run"))
}

/// Fails unless the command exits with 0.
pub async fn run(cluster: &Cluster, container: &Process, command: &Words, limit: Duration) -> Result<()> {
    exit_of(cluster, container, command, limit).await?.require_success(container)
}

/// Runs the command of `exec` in all containers at once. One that shuts its container down is killed with it, which is no failure.
pub async fn run_as_fault(cluster: &Cluster, containers: &[Process], command: &Words) -> Result<()> {
    let run = async |container: &Process| {
        let exit = exit_of(cluster, container, command, LIMIT).await?;
        let has_stopped = async || {
            let state = cluster.docker.inspect_container(&container.container, None).await.ok().and_then(|found| found.state);
            ensure!(state.is_none_or(|state| state.running != Some(true)), "it runs");
            Ok(())
        };
        if exit.code == KILLED && retry(Duration::from_secs(10), has_stopped).await.is_ok() {
            return Ok(());
        }
        exit.require_success(container)
    };
    join_all(containers.iter().map(run)).await.into_iter().collect()
}

#[derive(Serialize, Deserialize)]
pub struct Undo {
    /// `namespace/name`
    pub pods: Vec<String>,
    pub container: Option<String>,
    pub command: Words,
}

/// An [`Undo`] that has yet to run. Its file is locked for as long as a tool is going to run it.
pub struct PendingUndo {
    undo: Undo,
    path: PathBuf,
    _lock: File,
}

impl Undo {
    pub fn save(self, cluster: &Cluster, id: &str) -> Result<PendingUndo> {
        let draft = cluster.folder().join(id);
        let path = draft.with_extension(EXTENSION);
        let file = files::create_folder(&cluster.folder()).and_then(|()| File::create(&draft));
        let file = file.with_context(|| format!("cannot create {}", draft.display()))?;
        file.lock()?;
        serde_json::to_writer(&file, &self)?;
        files::own_like_folder(&draft);
        fs::rename(draft, &path)?;
        Ok(PendingUndo { undo: self, path, _lock: file })
    }

    async fn run_in(&self, cluster: &Cluster, pod: &str) -> Result<()> {
        let (namespace, name) = pod.split_once('/').context("the pod has no namespace")?;
        let pods = Pods { container: self.container.clone().map(Name), ..Pods::all(By::Name(Name(name.to_owned()))) };
        let find = async || match pods.find(cluster, namespace, Part::Containers).await {
            // A pod that was deleted has nothing to undo.
            Err(_) if pods.select(cluster, namespace).await?.is_empty() => Ok(Vec::new()),
            found => found,
        };
        for container in retry(LIMIT, find).await? {
            run(cluster, &container, &self.command, LIMIT).await?;
        }
        Ok(())
    }
}

impl PendingUndo {
    /// Runs it once in each pod, also if it fails.
    pub async fn run(self, cluster: &Cluster) -> Result<()> {
        let results = join_all(self.undo.pods.iter().map(|pod| self.undo.run_in(cluster, pod))).await;
        fs::remove_file(&self.path).with_context(|| format!("cannot remove {}", self.path.display()))?;
        results.into_iter().collect::<Result<()>>().context("`undo` failed")
    }
}

async fn run_saved(cluster: &Cluster, path: PathBuf, patience: Duration) -> Result<bool> {
    let Ok(file) = File::open(&path) else { return Ok(false) };
    if retry(patience, async || Ok(file.try_lock()?)).await.is_err() || !path.exists() {
        return Ok(false);
    }
    let undo = serde_json::from_reader(&file).with_context(|| format!("cannot read {}: delete it", path.display()))?;
    PendingUndo { undo, path, _lock: file }.run(cluster).await?;
    Ok(true)
}

/// Runs each `undo` that an interrupted tool has left, and returns their number. A tool that is alive gets `patience` for its own.
pub async fn undo_left(cluster: &Cluster, patience: Duration) -> Result<usize> {
    let paths = fs::read_dir(cluster.folder()).into_iter().flatten().flatten().map(|entry| entry.path());
    let paths = paths.filter(|path| path.extension().is_some_and(|extension| extension == EXTENSION));
    join_all(paths.map(|path| run_saved(cluster, path, patience))).await.into_iter().map(|ran| ran.map(usize::from)).sum()
}
