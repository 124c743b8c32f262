//! A run as a child process, so that it inherits no global state from an earlier run, and no flags from the environment.

use std::io::{Seek as _, Write as _};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::logs;

/// The hidden verb of the child. Its argument is a [`Job::NAME`].
const VERB: &str = "sim-run";
/// With this variable, the child prints its processes' logs.
const LOG_VARIABLE: &str = "BALSA_SIM_LOG";

/// What a child does.
pub(crate) trait Job: Serialize + DeserializeOwned {
    const NAME: &str;
    type Outcome: Serialize + DeserializeOwned;

    /// In the child. It calls `balsa_simulator::run` once, and builds no runtime before that.
    fn run(self) -> Result<Self::Outcome>;
}

/// Runs a job in a child, and waits for it.
pub(crate) fn call<J: Job>(job: &J, prints_logs: bool) -> Result<J::Outcome> {
    let folder = balsa_cluster::support::files::temporary_folder(&std::env::temp_dir(), "balsa-sim-")
        .context("cannot create a temporary folder")?;
    let mut input = tempfile::tempfile_in(&folder)?;
    input.write_all(&serde_json::to_vec(job)?)?;
    input.rewind()?;
    // Still this build, also if its file is replaced during a long search.
    let mut child = Command::new("/proc/self/exe");
    child.args([VERB, J::NAME]).stdin(input).env_clear().env("TMPDIR", folder.path()).env("TZ", "UTC");
    // The allocator would return pages after a virtual delay, which is at once.
    child.env("MIMALLOC_PURGE_DELAY", "-1");
    // Huge pages for the C library's heap too.
    child.env("GLIBC_TUNABLES", "glibc.malloc.hugetlb=1:glibc.malloc.arena_max=1");
    if prints_logs {
        child.env(LOG_VARIABLE, "1").stderr(Stdio::inherit());
        child.envs(["RUST_LOG", "RUST_BACKTRACE"].into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
    }
    let output = child.output().context("cannot start the run's process")?;
    ensure!(output.status.success(), "the run ended with {}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim());
    let outcome: Result<J::Outcome, String> = serde_json::from_slice(&output.stdout).context("cannot read the run's result")?;
    outcome.map_err(anyhow::Error::msg)
}

/// The child's side of [`call`].
pub(crate) fn serve<J: Job>() -> Result<()> {
    if std::env::var_os(LOG_VARIABLE).is_some() {
        logs::print();
    }
    logs::record_panics();
    balsa_process::memory::Profile::Server.tune_allocators();
    let job: J = serde_json::from_reader(std::io::stdin().lock())?;
    let outcome = job.run().map_err(|error| format!("{error:#}"));
    Ok(std::io::stdout().write_all(&serde_json::to_vec(&outcome)?)?)
}
