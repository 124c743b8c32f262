//! The cgroups of a container, in version 1 or 2.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use balsa_host::machine::on_host;
use nix::unistd::Pid;

/// The hierarchy and the path in it from `/proc/PID/cgroup`: that of the controller, else the unified one.
fn place<'a>(table: &'a str, controller: &'a str) -> Option<(&'a str, &'a str)> {
    let lines = || table.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let own = lines().find(|(controllers, _)| controllers.split(',').any(|name| name == controller));
    own.map(|(_, path)| (controller, path)).or_else(|| lines().find(|(controllers, _)| controllers.is_empty()))
}

/// The folder of a process's cgroup.
pub fn folder(pid: Pid, controller: &str) -> Option<PathBuf> {
    let table = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    let (hierarchy, path) = place(&table, controller)?;
    let root = on_host(&Path::new("/sys/fs/cgroup").join(hierarchy));
    // An engine in a container may have only its own part of the hierarchy mounted.
    let tails = path.match_indices('/').map(|(at, _)| &path[at + 1..]).filter(|tail| !tail.is_empty() && !tail.contains(".."));
    tails.map(|tail| root.join(tail)).find(|folder| folder.is_dir())
}

/// Makes this process's CPU time and memory count as those of another one's container.
pub fn join(pid: Pid) -> Result<()> {
    for controller in ["cpu", "cpuacct", "memory"] {
        let folder = folder(pid, controller).with_context(|| format!("the container has no cgroup for {controller}"))?;
        fs::write(folder.join("cgroup.procs"), "0").with_context(|| format!("cannot join {}", folder.display()))?;
    }
    Ok(())
}

/// Stops and continues all processes of a container, without a signal that they could notice.
pub struct Freezer(PathBuf);

impl Freezer {
    pub fn of(pid: Pid) -> Option<Self> {
        folder(pid, "freezer").map(Self)
    }

    /// Those of the containers with these ids that have processes, in the same order.
    pub fn of_containers<'c>(containers: &[&'c str]) -> Vec<(&'c str, Self)> {
        let mut found = std::collections::BTreeMap::new();
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        for pid in entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()) {
            let table = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
            let Some((_, path)) = place(&table, "freezer") else { continue };
            let Some(index) = containers.iter().position(|id| path.contains(id)) else { continue };
            let Some(folder) = folder(Pid::from_raw(pid), "freezer") else { continue };
            // A container may have made cgroups below its own.
            let own = folder.ancestors().filter(|above| above.to_string_lossy().contains(containers[index])).last();
            found.extend(own.map(|own| (index, Self(own.to_owned()))));
        }
        found.into_iter().map(|(index, freezer)| (containers[index], freezer)).collect()
    }

    pub fn set(&self, frozen: bool) -> std::io::Result<()> {
        let (unified, states) = (self.0.join("cgroup.freeze"), ["THAWED", "FROZEN"]);
        if unified.exists() {
            fs::write(unified, u8::from(frozen).to_string())
        } else {
            fs::write(self.0.join("freezer.state"), states[usize::from(frozen)])
        }
    }

    /// Whether the kernel has stopped every process.
    pub fn is_frozen(&self) -> bool {
        let has = |file: &str, line: &str| {
            fs::read_to_string(self.0.join(file)).is_ok_and(|text| text.lines().any(|found| found == line))
        };
        has("cgroup.events", "frozen 1") || has("freezer.state", "FROZEN")
    }

    pub fn exists(&self) -> bool {
        self.0.exists()
    }

    pub fn processes(&self) -> usize {
        fs::read_to_string(self.0.join("cgroup.procs")).map_or(0, |pids| pids.lines().count())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_of_version_1_comes_before_the_unified_hierarchy() {
        let table = "0::/unified\n3:cpu,cpuacct:/balsa/a:b\n";
        assert_eq!([place(table, "cpuacct"), place(table, "freezer")], [Some(("cpuacct", "/balsa/a:b")), Some(("", "/unified"))]);
    }
}
