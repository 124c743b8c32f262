//! `pause`: SIGSTOP to a process of the cluster, and the freezer for a pod's container, which may have many processes.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context as _, Result, ensure};
use balsa_checks::counted;
use balsa_cluster::docker::freezer::Freezer;
use balsa_engine::processes;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::process::{self, Pids};
use super::{Held, Proof};
use crate::cluster::Process;
use crate::order::Sides;
use crate::unsupported::Missing;

/// The main process of a container, and the way to stop it.
struct Brake {
    pid: Pid,
    freezer: Option<Freezer>,
}

impl Brake {
    fn of(target: &Process, pid: Pid) -> Option<Self> {
        Some(Self { pid, freezer: if target.is_pod() { Some(Freezer::of(&target.container, pid)?) } else { None } })
    }

    fn is_on(&self) -> bool {
        self.freezer.as_ref().map_or_else(|| process::is_stopped(self.pid), Freezer::is_frozen)
    }

    fn set(&self, on: bool) -> Result<()> {
        match &self.freezer {
            Some(freezer) => freezer.set(on).context("cannot freeze or thaw the container"),
            None => Ok(kill(self.pid, if on { Signal::SIGSTOP } else { Signal::SIGCONT })?),
        }
    }

    /// In cgroup v1 a frozen process does not exit before it is thawed.
    fn has_sigkill_pending(&self) -> bool {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid)).unwrap_or_default();
        let mut masks = status.lines().filter_map(|line| u64::from_str_radix(line.strip_prefix("ShdPnd:")?.trim(), 16).ok());
        masks.any(|mask| mask >> (Signal::SIGKILL as u32 - 1) & 1 == 1)
    }
}

#[derive(Default)]
pub struct Pause {
    pids: Pids,
    brakes: BTreeMap<Pid, Brake>,
    /// What was stopped when all targets first were.
    stopped: Option<String>,
    /// Processes that started after that.
    later: usize,
}

impl Held for Pause {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        self.brakes.retain(|pid, _| process::is_alive(*pid));
        ensure!(!sides.targets.is_empty() || self.stopped.is_some(), Missing("its pods do not keep running".to_owned()));
        for target in &sides.targets {
            let pid = self.pids.of(&target.container);
            ensure!(pid.is_some() || self.stopped.is_some(), Missing(format!("{} does not keep running", target.name)));
            let pid = pid.filter(|pid| !self.brakes.contains_key(pid));
            if let Some(brake) = pid.and_then(|pid| Brake::of(target, pid)) {
                self.later += usize::from(self.stopped.is_some());
                self.brakes.insert(brake.pid, brake);
            }
        }
        for brake in self.brakes.values() {
            // Another pause may have ended.
            let on = !brake.has_sigkill_pending();
            if on != brake.is_on() {
                brake.set(on).or_else(|error| if process::is_alive(brake.pid) { Err(error) } else { Ok(()) })?;
            }
        }
        if self.stopped.is_none() && self.brakes.len() >= sides.targets.len() && self.brakes.values().all(Brake::is_on) {
            let of_pods = sides.targets.iter().filter(|target| target.is_pod());
            let frozen: usize = of_pods.map(|target| processes::of(&target.container).len()).sum();
            self.stopped = Some(match frozen {
                0 => format!("{} stopped", process::describe(&self.brakes.keys().copied().collect::<Vec<_>>())),
                _ => format!("{} frozen in {}", counted(frozen, "process"), counted(self.brakes.len(), "container")),
            });
        }
        Ok(())
    }

    fn is_in_place(&self) -> bool {
        self.stopped.is_some()
    }

    fn proof(&self) -> Result<Proof> {
        Ok(match (&self.stopped, self.later) {
            (None, _) => Proof::Pending("the processes did not stop".to_owned()),
            (Some(stopped), 0) => Proof::Measured(stopped.clone()),
            (Some(stopped), later) => Proof::Measured(format!("{stopped}, and again after {}", counted(later, "restart"))),
        })
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        self.brakes.values().for_each(|brake| drop(brake.set(false)));
    }
}

/// Continues a process or container; returns whether it was stopped.
pub fn resume(target: &Process) -> bool {
    let brake = process::main_pid(&target.container).and_then(|pid| Brake::of(target, pid));
    brake.is_some_and(|brake| brake.is_on() && brake.set(false).is_ok())
}
