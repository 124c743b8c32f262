//! The `balsa` program that tests and benchmarks start their clusters with. A cluster runs from the program that made it.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};
use balsa_cluster::layout::Layout;
use balsa_cluster::settings::Settings;
use balsa_host::run;

/// `cargo balsa` has built it beside this one.
pub fn path() -> Result<PathBuf> {
    Ok(std::env::current_exe().context("cannot locate this program")?.with_file_name("balsa"))
}

/// Brings a cluster up without touching the user's kubeconfig.
pub fn up(settings: &Settings) -> Result<()> {
    with_settings(&["up", "--no-merge", "--wait=300"], settings)
}

/// Deletes a cluster without waiting for its pods.
pub fn discard(layout: &Layout) -> Result<()> {
    with_settings(&["down", "--wipe", "--grace=0"], &layout.settings())
}

fn with_settings(words: &[&str], settings: &Settings) -> Result<()> {
    let mut file = tempfile::NamedTempFile::new().context("cannot create a temporary file")?;
    file.write_all(settings.to_yaml()?.as_bytes())?;
    Ok(run::inherit(Command::new(path()?).args(words).arg("--config").arg(file.path()))?)
}
