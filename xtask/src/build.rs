//! Building the services.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};
use balsa_cluster::state::select;

/// The five services, as packages and as binaries.
pub const SERVICES: [&str; 5] = ["balsa-store", "balsa-apiserver", "balsa-scheduler", "balsa-controllers", "balsa-nodeagent"];

/// Which optimisation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Profile {
    /// Fast to build, with hot paths optimised. Used by the tests.
    Dev,
    /// Fully optimised, for benchmarks.
    Release,
    /// Like release, but smaller; for packages.
    Dist,
}

impl Profile {
    fn name(self) -> &'static str {
        match self {
            Self::Dev => "dev",
            Self::Release => "release",
            Self::Dist => "dist",
        }
    }
}

/// Builds the program, and returns its path.
pub fn program(profile: Profile) -> Result<PathBuf> {
    let mut built = executables(cargo().args(["build", "--package", "balsa", "--profile", profile.name()]))?;
    built.remove("balsa").context("cargo built no binary named balsa")
}

/// Builds `balsa` and returns links to it under the names of some services, in the order given: they are measured as they ship.
pub fn binaries(services: &[&str], profile: Profile) -> Result<Vec<PathBuf>> {
    let folder = program(profile)?.with_file_name("services");
    std::fs::create_dir_all(&folder).with_context(|| format!("{}", folder.display()))?;
    let link = |service: &&str| {
        let link = folder.join(service);
        if !link.is_symlink() {
            std::os::unix::fs::symlink("../balsa", &link).with_context(|| format!("{}", link.display()))?;
        }
        Ok(link)
    };
    services.iter().map(link).collect()
}

/// Runs a cargo command that compiles, and returns its JSON messages.
pub fn messages(cargo: &mut Command) -> Result<String> {
    cargo.args(["--message-format", "json-render-diagnostics"]);
    let printed = cargo.stderr(std::process::Stdio::inherit()).output().context("cannot run cargo")?;
    if !printed.status.success() {
        anyhow::bail!("cargo build failed");
    }
    Ok(String::from_utf8_lossy(&printed.stdout).into_owned())
}

/// Runs a cargo command and returns the executables that it built, by target name.
pub fn executables(cargo: &mut Command) -> Result<BTreeMap<String, PathBuf>> {
    let executable = |line: &str| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        Some((message["target"]["name"].as_str()?.to_owned(), message["executable"].as_str()?.into()))
    };
    Ok(messages(cargo)?.lines().filter_map(executable).collect())
}

/// cargo, at the repository's root.
pub fn cargo() -> Command {
    balsa_start::cargo(&select::repository().unwrap_or_default())
}
