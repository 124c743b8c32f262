//! `power-loss`: all victims are stopped, then killed, and only then do their disks drop what was not synced.
//!
//! In this order no victim sees an IO error or the death of another, and none answers after the cut.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use balsa_checks::counted;
use balsa_cluster::docker::freezer::Freezer;
use balsa_disk::Locked;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::failure::remount;
use super::files::{self, Sizes};
use super::users::{self, Finder};
use crate::cluster::{Process, Role};
use crate::inject::down::Holds;
use crate::inject::{Held, Injector, Proof, process, reply};
use crate::order::{PodContainer, Reply, Sides};
use crate::unsupported::Missing;

/// A cut waits until the stores have this age. The engine doubles its delay before each restart, until a container has run for 10 s;
/// on a busy machine it starts counting late.
const SETTLED: Duration = Duration::from_secs(15);

/// Returns whether the condition came true in time.
fn await_for(seconds: u64, condition: impl FnMut() -> bool) -> bool {
    balsa_host::wait::until(Duration::from_secs(seconds), Duration::from_millis(10), condition)
}

/// When it returns, no process of the victims runs another instruction. Returns those processes.
fn switch_off(victims: &[Process]) -> Vec<Pid> {
    let containers =
        |of_pods: bool| victims.iter().filter(move |victim| victim.is_pod() == of_pods).map(|victim| &*victim.container);
    // As for `pause`, so that `fault heal` continues them if this process is killed here.
    let freezers = Freezer::of_containers(&Vec::from_iter(containers(true)));
    let own = Vec::from_iter(containers(false).filter_map(process::main_pid));
    // These calls fail for a victim that has just exited.
    for pid in own {
        kill(pid, Signal::SIGSTOP).ok();
    }
    for (_, freezer) in &freezers {
        freezer.set(true).ok();
    }
    // A process that waits for the disk freezes late, but before it returns to its own code.
    await_for(1, || freezers.iter().all(|(_, freezer)| freezer.is_frozen() || !freezer.exists()));
    let pids = users::processes(|groups| victims.iter().any(|victim| users::is_in(groups, &victim.container)));
    for pid in &pids {
        kill(*pid, Signal::SIGKILL).ok();
    }
    for (_, freezer) in &freezers {
        freezer.set(false).ok();
    }
    pids
}

/// How many files are gone or shorter, and by how many bytes. Pure.
fn loss(before: &Sizes, after: &Sizes) -> (usize, u64) {
    let shorter = before.iter().filter(|(path, size)| after.get(*path).is_none_or(|now| now < size));
    let lost = Vec::from_iter(shorter.map(|(path, size)| size - after.get(path).unwrap_or(&0)));
    (lost.len(), lost.iter().sum())
}

fn cut_now(injector: &mut Injector, victims: &[Process], disks: &[Locked]) -> Result<String> {
    // While they are open here, the end of a victim's mounts does not sync them.
    let file_systems = disks.iter().map(Locked::open).collect::<Result<Vec<_>>>()?;
    injector.start()?;
    let pids = switch_off(victims);
    let mut before = Vec::new();
    for file_system in file_systems {
        before.push(files::sizes(&file_system.files()));
        file_system.shut_down()?;
    }
    let mut files = 0;
    let mut bytes = 0;
    for (locked, before) in disks.iter().zip(&before) {
        let file_system = remount(locked, victims)?;
        let (lost_files, lost_bytes) = loss(before, &files::sizes(&file_system.files()));
        files += lost_files;
        bytes += lost_bytes;
    }
    ensure!(!pids.is_empty(), Missing("it had exited already".to_owned()));
    ensure!(await_for(30, || !pids.iter().copied().any(process::is_alive)), "timed out waiting for the processes to exit");
    let killed = counted(pids.len(), "process");
    if disks.is_empty() {
        return Ok(format!("{killed} killed; no chaos disk is there"));
    }
    let lost = match files {
        0 => "no file is shorter".to_owned(),
        _ => format!("{} lost {}", counted(files, "file"), counted(bytes, "byte")),
    };
    Ok(format!("{killed} killed, {} cut and mounted again; {lost}", counted(disks.len(), "disk")))
}

/// The time after the cut, with `for`.
struct Outage {
    holds: Holds,
    proof: String,
}

impl Held for Outage {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        self.holds.add(sides)
    }

    fn proof(&self) -> Result<Proof> {
        Ok(Proof::Measured(format!("{}; restarts are held back", self.proof)))
    }
}

/// `pods` lose power besides the order's processes.
pub(super) fn cut(injector: &mut Injector, finder: &mut Finder, pods: &[PodContainer]) -> Result<()> {
    let mut order = injector.order.clone();
    finder.require(&order.sides.targets)?;
    let as_process = |container: &PodContainer| Process {
        name: container.pod.clone(),
        container: container.id.clone(),
        node: Some(String::new()),
        ..Process::default()
    };
    order.sides.targets.extend(pods.iter().map(as_process));
    let victims = &order.sides.targets;
    let mut stores_have_disks = true;
    let mut due = Instant::now();
    for store in victims.iter().filter(|victim| victim.role() == Some(Role::Store)) {
        stores_have_disks &= !finder.of(store)?.is_empty();
        if let Some(age) = process::main_pid(&store.container).and_then(process::age).filter(|age| *age < SETTLED) {
            due = due.max(Instant::now() + SETTLED - age);
        }
    }
    injector.wait_for("the stores to settle", || Instant::now().checked_duration_since(due))?;
    let mut disks = Vec::new();
    for disk in finder.of_all(victims)? {
        disks.extend(disk.lock_if_exists()?);
    }
    // An overlapping cut had the locks, and its victims are not back yet.
    for target in &injector.order.sides.targets {
        ensure!(process::main_pid(&target.container).is_some(), Missing(format!("{} does not run", target.name)));
    }
    let holds = if order.duration.is_zero() { None } else { Some(Holds::new(&order)?) };
    let mut proof = cut_now(injector, victims, &disks)?;
    drop(disks);
    if !stores_have_disks {
        proof += "; the stores have no chaos disks, and were only killed";
    }
    reply(&Reply::Victims(BTreeSet::from_iter(pods.iter().map(|container| container.pod.clone())).into_iter().collect()))?;
    match holds {
        Some(holds) => injector.hold(Outage { holds, proof }),
        None => injector.prove(proof),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_are_gone_or_shorter_count_as_loss() {
        let sizes = |files: &[(&str, u64)]| files.iter().map(|(name, size)| (name.into(), *size)).collect::<Sizes>();
        let before = sizes(&[("same", 5), ("shorter", 9), ("gone", 20), ("empty", 0), ("longer", 1)]);
        assert_eq!(loss(&before, &sizes(&[("same", 5), ("shorter", 6), ("longer", 4), ("back", 7)])), (3, 23));
    }
}
