//! The processes of containers and pods, from their cgroups.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use balsa_cluster::docker::cgroup;
use balsa_engine::cgroups::is_of_monitors;
use nix::unistd::Pid;

use crate::cluster::Process;

#[derive(Default)]
pub struct Members {
    containers: BTreeSet<String>,
    /// Cgroups; each with those below it that are left out.
    groups: BTreeMap<PathBuf, Vec<PathBuf>>,
}

impl Members {
    /// Adds the container of a process. With `whole_pod` also the later containers of its pod, before their programs run.
    pub fn add(&mut self, target: &Process, pid: Pid, whole_pod: bool) {
        if self.contains(target) {
            return;
        }
        let Some(folder) = cgroup::folder(pid, "freezer") else { return };
        // A container may have made cgroups below its own.
        let Some(own) = folder.ancestors().filter(|above| is_of(above, &target.container)).last() else { return };
        self.containers.insert(target.container.clone());
        self.groups.insert(own.to_owned(), Vec::new());
        if let Some(pod) = own.parent().filter(|_| whole_pod) {
            // The present ones are the sandbox, and containers that are added by themselves.
            self.groups.entry(pod.to_owned()).or_insert_with(|| children(pod).collect());
        }
    }

    pub fn contains(&self, target: &Process) -> bool {
        self.containers.contains(&target.container)
    }

    pub fn processes(&self) -> BTreeSet<Pid> {
        let mut found = BTreeSet::new();
        for (group, left_out) in &self.groups {
            let mut folders = vec![group.clone()];
            while let Some(folder) = folders.pop() {
                let listed = fs::read_to_string(folder.join("cgroup.procs")).unwrap_or_default();
                found.extend(listed.lines().filter_map(|line| line.parse().ok()).map(Pid::from_raw));
                folders.extend(children(&folder).filter(|child| !left_out.contains(child)));
            }
        }
        found
    }
}

fn is_of(group: &Path, container: &str) -> bool {
    !container.is_empty() && group.file_name().is_some_and(|name| name.to_string_lossy().contains(container))
}

fn children(group: &Path) -> impl Iterator<Item = PathBuf> {
    // A folder has two links, and one more for each child. That is cheaper to ask than to list a cgroup's many files.
    let has_children = group.metadata().is_ok_and(|folder| folder.nlink() > 2);
    let entries = if has_children { fs::read_dir(group).ok() } else { None };
    let entries = entries.into_iter().flatten().flatten();
    let entries = entries.filter(|entry| !is_of_monitors(&entry.file_name().to_string_lossy()));
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path())
}
