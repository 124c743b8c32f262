//! Takes the engine's monitors out of a pod's cgroup.
//!
//! Podman puts the monitor of each container and of each exec beside the container, and later cleans up from there while it holds the
//! container's lock. Under a pod's limits that would use up the pod's memory, or stall every list of containers.

use std::fs;
use std::path::Path;

use balsa_engine::cgroups;
use balsa_nodeagent_runtime::host::{machine_process, program_of};

/// Moves them to the agent's own monitor. `pod` is the pod's folder in the hierarchy of `controller`.
pub fn move_out(pod: &Path, controller: &str) {
    for group in fs::read_dir(pod).into_iter().flatten().flatten() {
        if !cgroups::is_of_monitors(&group.file_name().to_string_lossy()) {
            continue;
        }
        let Some(target) = cgroups::folder(machine_process(), controller) else { return };
        // When its exec ends, a monitor forks a child that stays for minutes. That can happen between the listing and the move.
        for _ in 0..2 {
            move_listed(&group.path(), &target);
        }
    }
}

fn move_listed(group: &Path, target: &Path) {
    let listed = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    for pid in listed.lines().filter(|pid| is_monitor(pid)).filter_map(|pid| pid.parse().ok()) {
        if let Err(error) = cgroups::attach(target, pid) {
            tracing::debug!(pid, %error, "cannot move a monitor out of its pod's cgroup");
        }
    }
}

/// Other processes there are on their way into the container, and must not be pulled back from it.
fn is_monitor(pid: &str) -> bool {
    program_of(&Path::new("/proc").join(pid)).is_some_and(|name| ["conmon", "podman"].contains(&name.as_str()))
}
