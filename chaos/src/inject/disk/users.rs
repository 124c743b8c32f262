//! Which disks a container has, and which processes have a disk. Their mounts tell.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use balsa_disk::Disk;
use balsa_host::machine::on_host;
use nix::sys::stat::{major, minor};
use nix::unistd::Pid;

use crate::cluster::{Process, Role};
use crate::inject::process::Pids;
use crate::order::Order;
use crate::unsupported::Missing;

/// As the kernel's files write it: `7:0`.
pub fn device_name(device: u64) -> String {
    format!("{}:{}", major(device), minor(device))
}

/// Copies of the machine's own mount, as in a pod with the hostPath `/`, do not count. Pure.
fn lists(mountinfo: &str, device: &str) -> bool {
    mountinfo.lines().any(|line| line.split(' ').nth(2) == Some(device) && !is_copy(line))
}

fn is_copy(line: &str) -> bool {
    let folder = balsa_disk::MOUNTS.rsplit('/').next().unwrap_or_default();
    line.split(' ').nth(4).is_some_and(|point| point.split('/').any(|part| part == folder))
}

pub fn has_mounted(pid: Pid, device: u64) -> bool {
    let table = fs::read(format!("/proc/{pid}/mountinfo")).unwrap_or_default();
    lists(&String::from_utf8_lossy(&table), &device_name(device))
}

/// The processes for which the text of `/proc/PID/cgroup` is wanted.
pub fn processes(is_wanted: impl Fn(&str) -> bool) -> Vec<Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Pid::from_raw));
    pids.filter(|pid| {
        fs::read_to_string(format!("/proc/{pid}/cgroup")).is_ok_and(|groups| !is_monitor(&groups) && is_wanted(&groups))
    })
    .collect()
}

/// The engine needs its monitors to restart the containers.
fn is_monitor(groups: &str) -> bool {
    groups.split(['/', '\n']).any(balsa_engine::cgroups::is_of_monitors)
}

pub fn is_in(groups: &str, container: &str) -> bool {
    !container.is_empty() && groups.contains(container)
}

/// The processes of pods, and of the stores among `containers`, that have the device mounted.
pub fn of_device(device: u64, containers: &[Process]) -> Vec<Pid> {
    let stores = Vec::from_iter(containers.iter().filter(|process| process.role() == Some(Role::Store)));
    let is_of_pod = |groups: &str| groups.contains("/balsa/") || groups.contains("/balsa.slice/");
    let mut all = processes(|groups| is_of_pod(groups) || stores.iter().any(|store| is_in(groups, &store.container)));
    all.retain(|pid| has_mounted(*pid, device));
    all
}

/// Finds the disks of containers, among those in the cluster's state.
pub struct Finder {
    state: PathBuf,
    pub pids: Pids,
    known: HashMap<Pid, Vec<Disk>>,
}

impl Finder {
    pub fn new(order: &Order) -> Self {
        Self { state: on_host(&order.folder), pids: Pids::default(), known: HashMap::new() }
    }

    /// Those of a store, of a node, or of a pod's container while it runs.
    pub fn of(&mut self, target: &Process) -> Result<Vec<Disk>> {
        if !target.is_pod() {
            let folders = ["data", "nodes"].map(|folder| self.state.join(folder).join(&target.name));
            let is_own = |disk: &Disk| disk.exists() && folders.iter().any(|folder| disk.home.starts_with(folder));
            return Ok(Disk::all(&self.state)?.into_iter().filter(is_own).collect());
        }
        let Some(pid) = self.pids.of(&target.container) else { return Ok(Vec::new()) };
        if let Some(known) = self.known.get(&pid) {
            return Ok(known.clone());
        }
        let mut disks = Disk::all(&self.state)?;
        disks.retain(|disk| disk.device().is_some_and(|device| has_mounted(pid, device)));
        self.known.insert(pid, disks.clone());
        Ok(disks)
    }

    /// In an order that is the same for all injectors, so that they can lock them without a deadlock.
    pub fn of_all(&mut self, targets: &[Process]) -> Result<BTreeSet<Disk>> {
        let each = targets.iter().map(|target| self.of(target)).collect::<Result<Vec<_>>>()?;
        Ok(each.into_iter().flatten().collect())
    }

    /// The same by the targets' names, if each pod has one.
    pub fn require(&mut self, targets: &[Process]) -> Result<BTreeMap<String, BTreeSet<Disk>>> {
        let mut disks = BTreeMap::<_, BTreeSet<_>>::new();
        for target in targets {
            disks.entry(target.name.clone()).or_default().extend(self.of(target)?);
        }
        for Process { name, .. } in targets.iter().filter(|target| target.is_pod()) {
            ensure!(!disks[name].is_empty(), Missing(format!("no container of {name} runs with a chaos volume")));
        }
        Ok(disks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_has_the_disks_of_its_volumes_and_not_those_below_a_host_path() {
        let table =
            "1 0 7:12 /files /data rw - ext4 /dev/loop12 rw\n2 0 7:3 / /host/run/balsa-disks/c/node1/v rw - ext4 /dev/loop3 rw";
        assert_eq!(["7:12", "7:1", "7:3"].map(|device| lists(table, device)), [true, false, false]);
    }
}
