//! What the command and an injector read of their own machine. Where that is not the engine's, they may find nothing.

use std::fs;
use std::path::Path;

use nix::unistd::Pid;

/// In the cluster's folder: the process id of an engine that `up` has started.
pub const OWN_PID: &str = "dockerd.pid";

fn read_pid(file: &Path) -> Option<Pid> {
    fs::read_to_string(file).ok()?.trim().parse().ok().map(Pid::from_raw)
}

/// The process of the machine's engine.
pub fn engine_pid() -> Option<Pid> {
    read_pid(Path::new("/var/run/docker.pid"))
}

/// The engine's process, if `up` has started it for the cluster with this folder.
pub fn own_engine_pid(state: &Path) -> Option<Pid> {
    engine_pid().filter(|pid| read_pid(&state.join(OWN_PID)) == Some(*pid))
}
