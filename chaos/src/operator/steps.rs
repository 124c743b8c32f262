//! Runs the user's steps and check on this machine, with the clone's kubeconfig.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_cluster::support::files;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::{Child, Command};

/// Kills its process group when its input is closed, which also happens if the tool is killed. A stopped group that loses its
/// parent gets SIGHUP and is continued.
const WATCHDOG: &str = "trap '' HUP; read _; kill -s KILL 0";
/// How much of the output is kept, and how much of its last line a message has.
const TAIL_BYTES: u64 = 64 << 10;
const QUOTED_CHARACTERS: usize = 200;

/// The process group of one run's commands. Dropping it kills them, and all that they have started.
pub struct Commands {
    group: Pid,
    _watchdog: Child,
    cluster: String,
    log: PathBuf,
}

impl Commands {
    pub fn start(cluster: &str, log: &Path) -> Result<Self> {
        let mut watchdog = Command::new("sh");
        watchdog.args(["-c", WATCHDOG]).process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let watchdog = watchdog.spawn().context("cannot start sh")?;
        let group = Pid::from_raw(watchdog.id().context("sh has exited")?.cast_signed());
        files::write_private(log, "").with_context(|| format!("cannot write {}", log.display()))?;
        Ok(Self { group, _watchdog: watchdog, cluster: cluster.to_owned(), log: log.to_owned() })
    }

    /// Returns how the command has failed, such as `exited with 1: no such pod`.
    pub async fn run(&self, words: &[String], kubeconfig: &Path, limit: Duration) -> Result<Option<String>> {
        let log = File::options().append(true).open(&self.log)?;
        let start = log.metadata()?.len();
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).env("KUBECONFIG", kubeconfig).env("BALSA_CLUSTER", &self.cluster).env_remove("BALSA_STATE_DIR");
        command.process_group(self.group.as_raw()).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        let mut child = command.spawn().with_context(|| format!("cannot start {}", words[0]))?;
        let outcome = match tokio::time::timeout(limit, child.wait()).await.ok().transpose()? {
            Some(status) if status.success() => return Ok(None),
            Some(status) => status.code().map_or_else(|| format!("ended by {status}"), |code| format!("exited with {code}")),
            None => {
                // Its children would go on changing the cluster.
                self.pause();
                format!("did not end within {} s", limit.as_secs())
            }
        };
        let output = self.output_from(start)?;
        Ok(Some(match output.lines().map(str::trim).rfind(|line| !line.is_empty()) {
            Some(line) => format!("{outcome} ({line:.QUOTED_CHARACTERS$})"),
            None => outcome,
        }))
    }

    /// The end of what the commands have printed after this offset.
    pub fn output_from(&self, start: u64) -> Result<String> {
        let mut file = File::open(&self.log)?;
        file.seek(SeekFrom::Start(start.max(file.metadata()?.len().saturating_sub(TAIL_BYTES))))?;
        let mut bytes = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    pub fn pause(&self) {
        self.signal(Signal::SIGSTOP);
    }

    pub fn resume(&self) {
        self.signal(Signal::SIGCONT);
    }

    fn signal(&self, signal: Signal) {
        // The watchdog is not reaped before the drop, so the group's number is still ours.
        killpg(self.group, signal).ok();
    }
}

impl Drop for Commands {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::retry;

    #[tokio::test]
    async fn a_failure_quotes_the_last_line_and_nothing_outlives_the_run() {
        let folder = tempfile::tempdir().unwrap();
        let commands = Commands::start("clone", &folder.path().join("log")).unwrap();
        let run = async |script: &str, seconds| {
            let words = ["sh", "-c", script].map(str::to_owned);
            commands.run(&words, Path::new("/config"), Duration::from_secs(seconds)).await.unwrap()
        };
        assert_eq!(
            run("echo one; echo $KUBECONFIG $BALSA_CLUSTER >&2; exit 3", 60).await.unwrap(),
            "exited with 3 (/config clone)"
        );
        assert_eq!(run("exit 4", 60).await.unwrap(), "exited with 4");
        assert_eq!(run("sleep 600 & echo $!", 60).await, None);
        let child = commands.output_from(0).unwrap().lines().last().unwrap().to_owned();
        assert_eq!(run("sleep 600", 1).await.unwrap(), "did not end within 1 s");
        drop(commands);
        let is_gone = async || {
            let state = std::fs::read_to_string(format!("/proc/{child}/stat")).unwrap_or_default();
            (state.is_empty() || state.contains(") Z ")).then_some(()).context("it runs")
        };
        retry(Duration::from_secs(30), is_gone).await.unwrap();
    }
}
