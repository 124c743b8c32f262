//! Strays: containers that run although the engine does not know it.
//!
//! If Docker is killed after containerd begins a start but before recording it, it lists the container as never started. It
//! cannot start it again, and removing it leaks its processes (seen with 20.10).
//!
//! A slightly earlier kill leaks a shim without a container. So after a Docker outage, interrupted starts are cleaned up before
//! anything is started or removed.
//!
//! Each container has a *shim*, the process above its first one. When a shim ends, containerd kills what is left of its container,
//! unmounts it and removes its group. So that is all there is to do here.

use std::path::Path;
use std::sync::atomic::Ordering;

use balsa_nodeagent_runtime::{RuntimeError, RuntimeResult};
use bollard::models::ContainerSummary;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::Docker;

/// Process name of containerd's shims, for all versions.
const SHIM: &str = "containerd-shim";
/// Process name of containerd.
const CONTAINERD: &str = "containerd";

impl Docker {
    /// After a failed start, removes the container if it is a stray, so that the retry recreates it.
    pub(super) async fn unless_stray(&self, id: &str, error: RuntimeError) -> RuntimeError {
        let RuntimeError::Start { message, .. } = &error else { return error };
        if !is_of_stray(message) {
            return error;
        }
        end(&[id.to_owned()]);
        match self.remove(id).await {
            Ok(()) => RuntimeError::Unavailable(format!("Docker lost track of the container; it will be recreated: {message}")),
            Err(error) => error,
        }
    }

    /// Kills containers left by an interrupted start. Runs only at agent startup and after a Docker outage.
    pub(super) async fn end_half_started(&self) -> RuntimeResult<()> {
        let _one_looks_and_the_others_wait = self.inner.looking.lock().await;
        if !self.inner.was_away.swap(false, Ordering::Relaxed) {
            return Ok(());
        }
        let listed = self.list_labelled(None).await.inspect_err(|_| self.inner.was_away.store(true, Ordering::Relaxed))?;
        let idle = |found: &ContainerSummary| {
            found.state.is_some_and(|state| ["created", "exited", "dead"].contains(&state.to_string().as_str()))
        };
        let idle: Vec<String> = listed.into_iter().filter(idle).filter_map(|found| found.id).collect();
        if !idle.is_empty() {
            end_all(of_earlier_engines(Path::new("/proc"), &idle));
        }
        Ok(())
    }

    /// Ends everything in a pod's group: for a pod that has no container in the engine.
    pub(super) async fn end_strays(&self, cgroup_parent: &str) -> RuntimeResult<()> {
        end(&self.engine().await?.cgroups.containers(cgroup_parent));
        Ok(())
    }
}

/// Kills the shims of these containers. Docker must list them as not running, or have failed to kill them.
pub(super) fn end(ids: &[String]) {
    if !ids.is_empty() {
        end_all(shims(Path::new("/proc"), ids));
    }
}

fn end_all(shims: Vec<(i32, String)>) {
    for (pid, id) in shims {
        tracing::warn!(container = id, pid, "killed a container that Docker had lost track of");
        if let Err(error) = kill(Pid::from_raw(pid), Signal::SIGKILL) {
            tracing::warn!(container = id, pid, %error, "cannot kill container shim");
        }
    }
}

/// Matches Docker's and containerd's errors for an already existing task.
fn is_of_stray(message: &str) -> bool {
    message.ends_with("already exists") && message.contains("task ") || message.contains("id already in use")
}

fn processes(proc: &Path) -> impl Iterator<Item = i32> {
    let entries = std::fs::read_dir(proc).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// A live process's name and start time, in ticks since boot.
fn started(proc: &Path, pid: i32) -> Option<(String, u64)> {
    let text = std::fs::read_to_string(proc.join(pid.to_string()).join("stat")).ok()?;
    // The name stands in brackets and may have some itself; the time is the 22nd field, the 20th behind them.
    let (before, after) = text.rsplit_once(')')?;
    let (name, mut fields) = (before.split_once('(')?.1, after.split_whitespace());
    // A killed process remains as a zombie until it is reaped.
    let lives = fields.next()? != "Z";
    let started = fields.nth(18)?.parse().ok()?;
    lives.then(|| (name.to_owned(), started))
}

/// Shims of these containers that are older than every containerd of the machine; none where there is no containerd.
fn of_earlier_engines(proc: &Path, ids: &[String]) -> Vec<(i32, String)> {
    let engines = processes(proc).filter_map(|pid| started(proc, pid)).filter(|(name, _)| name == CONTAINERD);
    let Some(oldest) = engines.map(|(_, at)| at).min() else { return Vec::new() };
    let mut found = shims(proc, ids);
    found.retain(|(pid, _)| started(proc, *pid).is_some_and(|(_, at)| at < oldest));
    found
}

/// Process and container.
fn shims(proc: &Path, ids: &[String]) -> Vec<(i32, String)> {
    let found = processes(proc).filter_map(|pid| {
        let line = std::fs::read(proc.join(pid.to_string()).join("cmdline")).ok()?;
        let mut words = line.split(|byte| *byte == 0).map(String::from_utf8_lossy);
        let program = words.next()?;
        program.rsplit('/').next().filter(|name| name.starts_with(SHIM))?;
        let id = words.skip_while(|word| word != "-id").nth(1)?.into_owned();
        ids.contains(&id).then_some((pid, id))
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shim_is_known_by_its_program_and_its_container() {
        let proc = tempfile::tempdir().expect("a folder");
        let process = |pid: &str, words: &[&str]| {
            std::fs::create_dir(proc.path().join(pid)).expect("a folder");
            std::fs::write(proc.path().join(pid).join("cmdline"), words.join("\0") + "\0").expect("a file");
        };
        process("7", &["/usr/bin/containerd-shim-runc-v2", "-namespace", "moby", "-id", "one", "-address", "/run/x.sock"]);
        process("8", &["/usr/bin/containerd-shim-runc-v2", "-namespace", "moby", "-id", "two"]);
        process("9", &["/usr/bin/grep", "-id", "one"]);
        process("10", &["/usr/bin/containerd-shim-runc-v2", "-id"]);
        process("self", &["containerd-shim", "-id", "one"]);
        assert_eq!(shims(proc.path(), &["one".to_owned(), "three".to_owned()]), [(7, "one".to_owned())]);
    }

    #[test]
    fn what_an_earlier_engine_began_is_older_than_this_one() {
        let proc = tempfile::tempdir().expect("a folder");
        let process = |pid: u32, name: &str, id: &str, (state, started): (&str, u64)| {
            let folder = proc.path().join(pid.to_string());
            std::fs::create_dir(&folder).expect("a folder");
            std::fs::write(folder.join("cmdline"), format!("/usr/bin/{name}\0-id\0{id}\0")).expect("a file");
            let zeros = "0 ".repeat(18);
            std::fs::write(folder.join("stat"), format!("{pid} ({name}) {state} {zeros}{started} 0 0")).expect("a file");
        };
        let ids = ["one", "two", "three"].map(str::to_owned);
        process(5, "containerd-shim", "one", ("S", 100));
        assert!(of_earlier_engines(proc.path(), &ids).is_empty(), "nobody knows which engine that was");
        process(4, "containerd", "", ("Z", 50));
        process(6, "containerd", "", ("S", 200));
        process(7, "containerd-shim", "two", ("S", 300));
        process(8, "containerd-shim", "four", ("S", 100));
        assert_eq!(of_earlier_engines(proc.path(), &ids), [(5, "one".to_owned())]);
        process(9, "containerd", "", ("S", 50));
        assert!(of_earlier_engines(proc.path(), &ids).is_empty(), "it may be that one's");
    }

    #[test]
    fn a_stray_is_known_by_the_engines_words() {
        assert!(is_of_stray("task edc12d1add3f: already exists"));
        assert!(is_of_stray("id already in use"));
        assert!(!is_of_stray("failed to create endpoint: network already exists"));
        assert!(!is_of_stray("OCI runtime create failed: exec: \"nosuch\": executable file not found"));
    }
}
