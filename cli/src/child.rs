//! A program that a verb runs for the user.

use anyhow::{Context as _, Result};
use tokio::process::Command;

/// Runs it, and ends it when this process is asked to end. Returns its exit code.
pub async fn run(command: &mut Command) -> Result<i32> {
    let stop = balsa_process::shutdown::on_signal()?;
    let mut child = command.spawn().with_context(|| command.as_std().get_program().display().to_string())?;
    tokio::select! {
        status = child.wait() => return Ok(status?.code().unwrap_or(1)),
        () = stop.cancelled() => {}
    }
    if let Some(id) = child.id().and_then(|id| i32::try_from(id).ok()) {
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), nix::sys::signal::Signal::SIGTERM).ok();
    }
    Ok(child.wait().await?.code().unwrap_or(1))
}
