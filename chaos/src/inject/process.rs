//! Signals to the main processes of containers. `docker kill` would count as a manual stop and prevent the restart.

use std::fs;

use anyhow::Result;
use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;

use super::Injector;
use crate::cluster::Process;

/// The fields of `/proc/PID/stat` that are needed.
struct Stat {
    command: String,
    state: char,
    started: u64,
}

/// `None` for a process that has exited.
fn stat(pid: Pid) -> Option<Stat> {
    let line = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (command, rest) = line.split_once('(')?.1.rsplit_once(") ")?;
    let stat = Stat { command: command.to_owned(), state: rest.chars().next()?, started: rest.split(' ').nth(19)?.parse().ok()? };
    (stat.state != 'Z').then_some(stat)
}

pub fn is_alive(pid: Pid) -> bool {
    stat(pid).is_some()
}

fn is_stopped(pid: Pid) -> bool {
    stat(pid).is_some_and(|stat| stat.state == 'T')
}

/// The oldest process in a container's cgroup. Found without the engine, and again after a restart.
pub fn main_pid(container: &str) -> Option<Pid> {
    let pids =
        fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Pid::from_raw));
    let members =
        pids.filter(|pid| fs::read_to_string(format!("/proc/{pid}/cgroup")).is_ok_and(|groups| groups.contains(container)));
    let started =
        members.filter_map(|pid| stat(pid).filter(|stat| !stat.command.starts_with("runc")).map(|stat| (stat.started, pid)));
    Some(started.min()?.1)
}

pub(super) fn await_pid(injector: &Injector, process: &Process) -> Result<Pid> {
    injector.wait_for(&format!("{} to run", process.name), || main_pid(&process.container))
}

fn target_pids(injector: &Injector) -> Result<Vec<Pid>> {
    injector.order.targets.iter().map(|target| await_pid(injector, target)).collect()
}

fn describe(pids: &[Pid]) -> String {
    if let [pid] = pids { format!("process {pid}") } else { format!("{} processes", pids.len()) }
}

pub(super) fn kill(injector: &Injector) -> Result<String> {
    let pids = target_pids(injector)?;
    pids.iter().try_for_each(|pid| signal::kill(*pid, Signal::SIGKILL))?;
    injector.wait_for("the processes to exit", || (!pids.iter().copied().any(is_alive)).then_some(()))?;
    Ok(format!("{} exited", describe(&pids)))
}

/// Stopped processes.
pub struct Paused(Vec<Pid>);

impl Drop for Paused {
    fn drop(&mut self) {
        for pid in &self.0 {
            signal::kill(*pid, Signal::SIGCONT).ok();
        }
    }
}

pub(super) fn pause(injector: &Injector) -> Result<(Paused, String)> {
    let paused = Paused(target_pids(injector)?);
    paused.0.iter().try_for_each(|pid| signal::kill(*pid, Signal::SIGSTOP))?;
    injector.wait_for("the processes to stop", || paused.0.iter().copied().all(is_stopped).then_some(()))?;
    let measurement = format!("{} stopped", describe(&paused.0));
    Ok((paused, measurement))
}

/// Continues a process; returns whether it was stopped.
pub fn resume(process: &Process) -> bool {
    main_pid(&process.container).is_some_and(|pid| is_stopped(pid) && signal::kill(pid, Signal::SIGCONT).is_ok())
}
