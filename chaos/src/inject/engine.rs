//! Restarting the Docker Engine: through systemd, or by hand if `balsa up` has started it.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_host::machine::machine_process;
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{SigSet, Signal, kill};

use super::{output, process};
use crate::machine::{OWN_PID, own_engine_pid};

/// Runs to its end whatever happens to the tool: half a restart would leave the engine down.
pub(super) fn restart(state: &Path) -> Result<String> {
    let Some(old) = own_engine_pid(state) else {
        let machine = File::open(machine_process().join("ns/mnt"))?;
        // A thread that shares its root with others may not change its mount namespace.
        unshare(CloneFlags::CLONE_FS)
            .and_then(|()| setns(machine, CloneFlags::CLONE_NEWNS))
            .context("cannot enter the machine's file system")?;
        output("systemctl", &["restart", "--no-block", "docker"])?;
        return Ok("systemd restarts the engine".to_owned());
    };
    let command_line = fs::read_to_string(format!("/proc/{old}/cmdline"))?;
    let log = File::options().append(true).create(true).open(state.join("dockerd.log"))?;
    kill(old, Signal::SIGTERM)?;
    while process::is_alive(old) {
        std::thread::sleep(Duration::from_millis(50));
    }
    // A child inherits the signal mask.
    SigSet::empty().thread_set_mask()?;
    let mut start = Command::new("setsid");
    let new =
        start.args(command_line.split_terminator('\0')).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?.id();
    fs::write(state.join(OWN_PID), new.to_string())?;
    Ok(format!("process {old} exited"))
}
