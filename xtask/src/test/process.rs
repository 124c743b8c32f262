//! Runs the process of one test to its end, to its time limit, or to an interruption of the run.

use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use balsa_cluster::support::runtime;
use balsa_host::duration;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::signal::unix::{SignalKind, signal};

/// For the traps of scripts, between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(10);

static INTERRUPTED: AtomicBool = AtomicBool::new(false);

pub fn is_interrupted() -> bool {
    INTERRUPTED.load(Ordering::Relaxed)
}

/// From now on SIGINT, SIGTERM and SIGHUP end the tests and let the run clean up. A second signal ends it at once.
pub fn catch_signals() -> Result<()> {
    let runtime = runtime::new()?;
    let catch = |kind| runtime.block_on(async { signal(kind) });
    let mut interrupt = catch(SignalKind::interrupt())?;
    let mut terminate = catch(SignalKind::terminate())?;
    let mut hangup = catch(SignalKind::hangup())?;
    std::thread::spawn(move || {
        loop {
            runtime.block_on(async {
                tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {}, _ = hangup.recv() => {} }
            });
            if INTERRUPTED.swap(true, Ordering::Relaxed) {
                std::process::exit(130);
            }
        }
    });
    Ok(())
}

/// Appends all that it prints to `output`. An error means that it did not start, or was killed with all its children.
pub fn run(command: &mut Command, output: &Path, limit: Duration) -> Result<ExitStatus> {
    // Not a pipe, which a process that a test has left behind would keep open.
    let file = File::options().create(true).append(true).open(output).with_context(|| format!("{}", output.display()))?;
    command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).process_group(0);
    let mut child = command.spawn().context("cannot start it")?;
    let group = Pid::from_child(&child);
    let (sender, exit) = mpsc::channel();
    std::thread::spawn(move || sender.send(child.wait()));
    let deadline = Instant::now() + limit;
    while !is_interrupted() && Instant::now() < deadline {
        if let Ok(status) = exit.recv_timeout(Duration::from_millis(200)) {
            return Ok(status?);
        }
    }
    kill_process_group(group, Signal::TERM).ok();
    exit.recv_timeout(GRACE).ok();
    kill_process_group(group, Signal::KILL).ok();
    bail!("it did not end within {}", duration(limit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_that_hangs_is_killed_with_its_children_and_keeps_its_output() -> Result<()> {
        let output = tempfile::NamedTempFile::new()?;
        let mut hanging = Command::new("sh");
        hanging.args(["-c", "sleep 600 & echo $!; wait"]);
        let error = run(&mut hanging, output.path(), Duration::from_secs(2)).expect_err("it hangs");
        assert!(error.to_string().starts_with("it did not end within"), "{error}");
        let child: u32 = std::fs::read_to_string(output.path())?.trim().parse()?;
        balsa_tests::wait_for("the child's end", Duration::from_secs(30), || {
            // A zombie has no command line.
            let line = std::fs::read_to_string(format!("/proc/{child}/cmdline")).unwrap_or_default();
            if line.is_empty() { Ok(()) } else { Err(line) }
        });
        Ok(())
    }
}
