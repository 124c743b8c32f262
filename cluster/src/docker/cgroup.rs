//! The cgroups of a container, in version 1 or 2.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use balsa_engine::cgroups;
use nix::unistd::Pid;

/// The folder of the cgroup of a container's process. `None` where containers have none: it would be that of the user's session.
pub fn folder(pid: Pid, controller: &str) -> Option<PathBuf> {
    if cgroups::are_shared() {
        return None;
    }
    cgroups::folder(Path::new(&format!("/proc/{pid}")), controller)
}

/// Makes the CPU time of `newcomer`, and then its memory, count as those of the container of `pid`.
pub fn join(newcomer: u32, pid: Pid) -> Result<()> {
    let mut joined = None;
    for controller in ["cpu", "cpuacct", "memory"] {
        let folder = folder(pid, controller).with_context(|| format!("the container has no cgroup for {controller}"))?;
        // With cgroup v2 it is one folder.
        if joined.replace(folder.clone()).as_ref() == Some(&folder) {
            continue;
        }
        cgroups::attach(&folder, newcomer).with_context(|| format!("cannot join {}", folder.display()))?;
    }
    Ok(())
}
