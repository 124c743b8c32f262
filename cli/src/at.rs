//! `at`: runs kubectl or any other API client against a past state of the cluster.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use anyhow::{Context as _, Result};
use balsa_cluster::select::Flags;
use balsa_cluster::{pki, runtime};
use clap::Args;

use crate::past;

/// Flags of `at`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    #[command(flatten)]
    cluster: Flags,
    /// Time or revision: `-10m` (ago), `14:05`, `2026-12-23T14:05:30`, with or without an offset, or `rev:2207`.
    #[arg(allow_hyphen_values = true)]
    when: String,
    /// Command to run against that state; without one, the state is served until Ctrl-C.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// Runs a command, and ends it when this process is asked to end. Returns its exit code.
async fn run(program: &OsStr, arguments: &[OsString], kubeconfig: &Path) -> Result<i32> {
    let stop = balsa_process::shutdown::on_signal()?;
    let mut child = tokio::process::Command::new(program)
        .args(arguments)
        .env("KUBECONFIG", kubeconfig)
        .spawn()
        .with_context(|| format!("{}", program.display()))?;
    tokio::select! {
        status = child.wait() => return Ok(status?.code().unwrap_or(1)),
        () = stop.cancelled() => {}
    }
    if let Some(id) = child.id().and_then(|id| i32::try_from(id).ok()) {
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), nix::sys::signal::Signal::SIGTERM).ok();
    }
    Ok(child.wait().await?.code().unwrap_or(1))
}

/// Runs a command in the past, or serves it. Ends this process with the command's own code.
pub fn at(options: &Options) -> Result<()> {
    let layout = &options.cluster.find()?;
    let (admin, identity) = pki::admin(layout)?;
    let runtime = runtime::new()?;
    let past = past::open(layout, &identity, &runtime, &options.when)?;
    let folder = tempfile::Builder::new().prefix("balsa-past-").tempdir()?;
    let config = folder.path().join("kubeconfig");
    balsa_cluster::kubeconfig::write_to(&config, &past.layout, &admin)?;
    let ended = match options.command.split_first() {
        Some((program, arguments)) => runtime.block_on(run(program, arguments, &config)),
        None => {
            eprintln!("\n  export KUBECONFIG={}\n  kubectl get pods -A\n\nPress Ctrl-C to stop.", config.display());
            runtime.block_on(async {
                balsa_process::shutdown::on_signal()?.cancelled().await;
                Ok(0)
            })
        }
    };
    // `exit` runs no destructors, and the folder holds the administrator's key.
    drop(folder);
    drop(past);
    std::process::exit(ended?);
}
