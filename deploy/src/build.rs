//! Building the services.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::layout;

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

/// Builds the programs of some services by themselves, to be measured, and returns where they are, in the order given.
pub fn binaries(packages: &[&str], profile: Profile) -> Result<Vec<PathBuf>> {
    let mut cargo = cargo();
    cargo.args(["build", "--bins", "--profile", profile.name()]);
    cargo.args(packages.iter().flat_map(|package| ["--package", package]));
    let built = executables(&mut cargo)?;
    packages.iter().map(|package| built.get(*package).cloned().with_context(|| format!("cargo built no binary named {package}"))).collect()
}

/// Runs a cargo command and returns the executables that it built, by target name.
pub fn executables(cargo: &mut Command) -> Result<BTreeMap<String, PathBuf>> {
    cargo.args(["--message-format", "json-render-diagnostics"]);
    let printed = cargo.stderr(std::process::Stdio::inherit()).output().context("cannot run cargo")?;
    if !printed.status.success() {
        anyhow::bail!("cargo build failed");
    }
    let executable = |line: &str| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        Some((message["target"]["name"].as_str()?.to_owned(), message["executable"].as_str()?.into()))
    };
    Ok(String::from_utf8_lossy(&printed.stdout).lines().filter_map(executable).collect())
}

/// cargo, at the repository's root.
pub fn cargo() -> Command {
    balsa_start::cargo(&layout::repository().unwrap_or_default())
}
