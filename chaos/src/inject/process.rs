//! The main processes of containers, and SIGKILL to them. `docker kill` would count as a manual stop and prevent the restart.

use std::collections::HashMap;
use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use balsa_engine::processes::{self, is_in};
use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;

use super::{Injector, TICK};
use crate::cluster::Process;
use crate::unsupported::Missing;

/// The fields of `/proc/PID/stat` that are needed.
pub struct Stat {
    command: String,
    state: char,
    started: u64,
    /// CPU time in hundredths of a second.
    pub ticks: u64,
}

/// `None` for a process that has exited.
pub fn stat(pid: Pid) -> Option<Stat> {
    let line = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (command, rest) = line.split_once('(')?.1.rsplit_once(") ")?;
    let number = |index| rest.split(' ').nth(index)?.parse::<u64>().ok();
    let (state, ticks) = (rest.chars().next()?, number(11)? + number(12)?);
    (state != 'Z').then_some(Stat { command: command.to_owned(), state, started: number(19)?, ticks })
}

/// The time since its start.
pub fn age(pid: Pid) -> Option<Duration> {
    let uptime = Duration::from_secs_f64(fs::read_to_string("/proc/uptime").ok()?.split(' ').next()?.parse().ok()?);
    Some(uptime.saturating_sub(Duration::from_millis(10 * stat(pid)?.started)))
}

pub fn is_alive(pid: Pid) -> bool {
    stat(pid).is_some()
}

pub fn is_stopped(pid: Pid) -> bool {
    stat(pid).is_some_and(|stat| stat.state == 'T')
}

/// Kills a command that the engine has started in a container, and its children: it leads their process group.
pub fn kill_group(container: &str, pid: i64) {
    if let Some(pid) = i32::try_from(pid).ok().map(Pid::from_raw).filter(|pid| is_in(container, pid.as_raw())) {
        signal::killpg(pid, Signal::SIGKILL).or_else(|_| signal::kill(pid, Signal::SIGKILL)).ok();
    }
}

/// The oldest process in a container. Found without the engine, and again after a restart.
pub fn main_pid(container: &str) -> Option<Pid> {
    let members = processes::of(container).into_iter().map(Pid::from_raw);
    let is_runtime = |stat: &Stat| stat.command.starts_with("runc") || stat.command == "crun";
    let started = members.filter_map(|pid| stat(pid).filter(|stat| !is_runtime(stat)).map(|stat| (stat.started, pid)));
    Some(started.min()?.1)
}

pub(super) fn await_pid(injector: &Injector, process: &Process) -> Result<Pid> {
    injector.wait_for(&format!("{} to run", process.name), || main_pid(&process.container))
}

/// [`main_pid`] without a search for as long as the process lives.
#[derive(Default)]
pub struct Pids(HashMap<String, Result<Pid, Instant>>);

impl Pids {
    /// The pause between two searches for a container that does not run.
    const RETRY: Duration = Duration::from_millis(150);

    pub fn of(&mut self, container: &str) -> Option<Pid> {
        match self.0.get(container) {
            Some(Ok(pid)) if is_alive(*pid) => return Some(*pid),
            Some(Err(searched)) if searched.elapsed() < Self::RETRY => return None,
            _ => {}
        }
        let found = main_pid(container);
        self.0.insert(container.to_owned(), found.ok_or_else(Instant::now));
        found
    }
}

/// `process 7`, `3 processes`
pub fn describe(pids: &[Pid]) -> String {
    if let [pid] = pids { format!("process {pid}") } else { format!("{} processes", pids.len()) }
}

pub fn kill(targets: &[Process]) -> Result<String> {
    let mut pids: Vec<Pid> = targets.iter().filter_map(|target| main_pid(&target.container)).collect();
    pids.retain(|pid| signal::kill(*pid, Signal::SIGKILL).is_ok());
    ensure!(!pids.is_empty(), Missing("it had exited already".to_owned()));
    let have_exited = balsa_host::wait::until(Duration::from_secs(30), TICK, || !pids.iter().copied().any(is_alive));
    ensure!(have_exited, "timed out waiting for the processes to exit");
    Ok(format!("{} exited", describe(&pids)))
}
