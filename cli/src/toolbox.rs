//! `docker compose run --rm balsa VERB`: runs a verb in a container, as the owner of the clone and in that folder.
//!
//! This process stays root, and lends the verb a socket of the engine.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use balsa_cluster::compose::in_container::owner_of_clone;
use balsa_cluster::definition::layout::{MOUNT, VOLUME};
use balsa_cluster::disk::folder::FILES;
use balsa_cluster::support::runtime;
use balsa_host::machine::engine_socket;
use balsa_terminal::say;
use clap::Args;
use tokio::net::{UnixListener, UnixStream};
use tokio::process::Command;

use crate::child;

const SOCKET: &str = "/tmp/docker.sock";

/// Flags of `toolbox`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// What is mounted as the cluster's state: a folder, or Compose's name of the volume.
    #[arg(long)]
    source: String,
    /// The verb and its arguments.
    #[arg(last = true)]
    pub words: Vec<OsString>,
}

async fn relay(listener: UnixListener, engine: PathBuf) {
    while let Ok((mut client, _)) = listener.accept().await {
        let engine = engine.clone();
        tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut UnixStream::connect(engine).await?).await });
    }
}

/// Ends this process with the verb's exit code.
pub fn toolbox(Options { source, words }: &Options) -> Result<()> {
    let verb = words.first().and_then(|word| word.to_str()).unwrap_or_default();
    ensure!(verb != "down", "this cluster is Compose's: run `docker compose down`");
    ensure!(
        verb != "up",
        "this cluster is Compose's: run `docker compose up`. To repair its stores, run `balsa up` of an installed Balsa, or \
         `cargo balsa up`, with the same flags. Without either, `{} snapshot restore NAME` replaces all stores",
        balsa_cluster::COMPOSE
    );
    let engine = engine_socket(false, Duration::ZERO).map_err(anyhow::Error::msg)?;
    let mut command = Command::new(std::env::current_exe()?);
    command.args(words).env("DOCKER_HOST", format!("unix://{SOCKET}")).env("HOME", "/tmp");
    command.env("BALSA_COMMAND", balsa_cluster::COMPOSE);
    let is_folder = source != VOLUME && verb != "lab";
    if is_folder {
        // Only root can read its keys.
        command.env("BALSA_STATE_DIR", MOUNT);
    }
    if balsa_host::repository().is_none() {
        // Beside a release's Compose file, reports would otherwise stay in this container.
        command.env("XDG_DATA_HOME", Path::new(balsa_cluster::compose::CLONE).join(".balsa/data"));
    }
    match owner_of_clone() {
        Some(_) if is_folder => {}
        Some((user, group)) => _ = command.uid(user).gid(group),
        None => {
            let files = Path::new(MOUNT).join(FILES);
            balsa_cluster::support::files::create_folder(&files)?;
            command.current_dir(&files).env("XDG_DATA_HOME", &files);
            if ["chaos", "lab", "logs", "store"].contains(&verb) {
                say!(
                    "The engine does not see the clone: `docker compose cp store1:{} .` fetches what this writes.",
                    files.display()
                );
            }
        }
    }
    let code = runtime::new()?.block_on(async {
        tokio::spawn(relay(UnixListener::bind(SOCKET)?, engine));
        fs::set_permissions(SOCKET, fs::Permissions::from_mode(0o666))?;
        child::run(&mut command).await
    })?;
    std::process::exit(code);
}
