//! The Docker Engine of a test run, and the programs that every suite needs.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_cluster::docker::engine;
use balsa_host::needs::{Need, Packages, check, ensure};
use balsa_host::run;

use super::clusters;

/// To talk to a cluster; any kubectl on PATH is preferred to the distribution's.
const KUBECTL: Need = Need {
    what: "kubectl",
    packages: Packages {
        apt: &["kubectl", "kubernetes-client"],
        dnf: &["kubernetes-client"],
        zypper: &["kubernetes-client"],
        pacman: &["kubectl"],
    },
    present: || run::exists("kubectl"),
};

/// The docker program, which some tests run.
const CLIENT: Need = Need {
    what: "the docker program",
    packages: Packages {
        apt: &["docker-cli", "docker.io"],
        dnf: &["docker-cli", "moby-engine"],
        zypper: &["docker"],
        pacman: &["docker"],
    },
    present: || run::exists("docker"),
};

/// Names a file with the process id of an engine that the chaos tests may kill; they update it.
const ENGINE: &str = "BALSA_TEST_ENGINE";

/// The Docker Engine of a run. If the run started it, dropping this stops it.
pub struct TestEngine {
    /// Holds its process id, if the chaos tests may kill it.
    pid_file: Option<PathBuf>,
    stops: bool,
}

impl TestEngine {
    pub fn ensure(may_install: bool, keep: bool) -> Result<Self> {
        let say = |text: &str| eprintln!("  … {text}");
        if may_install {
            ensure(&[&KUBECTL, &CLIENT], &say)?;
        } else {
            check(&[&KUBECTL, &CLIENT])?;
            // The next step would install one.
            if !run::exists("dockerd") {
                run::output(Command::new("docker").arg("version")).context("the tests need a Docker Engine")?;
            }
        }
        let state = clusters::first_folder()?;
        let Some(process) = engine::ensure(&state, &say)?.1 else {
            return Ok(Self { pid_file: std::env::var_os(ENGINE).map(PathBuf::from).filter(|file| file.exists()), stops: false });
        };
        // Beside the state folder, which is deleted with each cluster.
        let file = state.with_file_name("test-engine.pid");
        std::fs::write(&file, process.to_string()).with_context(|| format!("{}", file.display()))?;
        Ok(Self { pid_file: Some(file), stops: !keep })
    }

    /// Tells tests whether they may kill it.
    pub fn describe(&self, tests: &mut Command) {
        tests.env_remove(ENGINE).envs(self.pid_file.iter().map(|file| (ENGINE, file)));
    }
}

impl Drop for TestEngine {
    fn drop(&mut self) {
        if let Some(file) = self.pid_file.as_ref().filter(|_| self.stops) {
            let process = std::fs::read_to_string(file).unwrap_or_default();
            if run::output(Command::new("kill").arg(process.trim())).is_ok() {
                wait_for_exit(process.trim());
            }
            std::fs::remove_file(file).ok();
        }
    }
}

/// The engine of the next run refuses to start while this one is shutting down.
fn wait_for_exit(process: &str) {
    balsa_host::wait::until(Duration::from_secs(30), Duration::from_millis(100), || !Path::new("/proc").join(process).exists());
}
