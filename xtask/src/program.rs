//! The `balsa` program that tests and benchmarks start their clusters with. A cluster runs from the program that made it.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::state::select::Flags;
use clap::Args as _;

/// The program of `test --program`.
static CHOSEN: OnceLock<PathBuf> = OnceLock::new();

/// The words that delete a cluster without waiting for its pods.
pub const DISCARD: [&str; 3] = ["down", "--wipe", "--grace=0"];

/// The folder in which `cargo balsa` has built the programs of this checkout.
pub fn build_folder() -> Result<PathBuf> {
    let mut path = std::env::current_exe().context("cannot locate this program")?;
    path.pop();
    Ok(path)
}

/// The chosen program, or else that of this checkout.
pub fn path() -> Result<PathBuf> {
    match CHOSEN.get() {
        Some(chosen) => Ok(chosen.clone()),
        None => Ok(build_folder()?.join("balsa")),
    }
}

/// Makes [`path`] this program for the rest of the run.
pub fn choose(program: &Path) -> Result<()> {
    let path = program.canonicalize().with_context(|| format!("--program {}", program.display()))?;
    // With this variable, it would call itself `cargo balsa`.
    let version =
        balsa_host::run::output(Command::new(&path).arg("--version").env_remove("BALSA_COMMAND")).context("--program")?;
    ensure!(version.starts_with("balsa "), "--program {}: this is not Balsa's program", program.display());
    CHOSEN.get_or_init(|| path);
    Ok(())
}

/// The words that bring a cluster up without touching the user's kubeconfig.
pub fn up_words() -> [String; 3] {
    ["up".to_owned(), "--no-merge".to_owned(), format!("--wait={}", 300 * balsa_tests::patience())]
}

pub fn up(settings: &Settings) -> Result<()> {
    with_settings(&up_words().each_ref().map(String::as_str), settings, run)
}

pub fn discard(layout: &Layout) -> Result<()> {
    with_settings(&DISCARD, &selecting(layout), run)
}

/// A folder that is named would be taken for the place of the state.
pub fn selecting(layout: &Layout) -> Settings {
    Settings { state: (!layout.in_volume).then(|| layout.state.clone()), ..layout.settings() }
}

/// Lets `run` run `balsa WORDS --config FILE`, where the file has these settings.
pub fn with_settings(words: &[&str], settings: &Settings, run: impl FnOnce(&mut Command) -> Result<()>) -> Result<()> {
    let mut file = tempfile::NamedTempFile::new().context("cannot create a temporary file")?;
    file.write_all(settings.to_yaml()?.as_bytes())?;
    let mut balsa = Command::new(path()?);
    if settings.cluster.is_some() && settings.state.is_none() {
        // In a checkout it would take the folder of the default cluster.
        balsa.current_dir("/");
    }
    run(isolate(&mut balsa).args(words).arg("--config").arg(file.path()))
        .with_context(|| format!("`balsa {}` failed", words.join(" ")))
}

/// Hands the output on. The error repeats its last lines, because a CI log may be cut in the middle.
fn run(command: &mut Command) -> Result<()> {
    let mut child = command.stderr(Stdio::piped()).spawn()?;
    let output = BufReader::new(child.stderr.take().context("it has no standard error")?);
    let lines: Vec<String> = output.lines().map_while(Result::ok).inspect(|line| eprintln!("{line}")).collect();
    let status = child.wait()?;
    ensure!(status.success(), "{status}\n{}", lines[lines.len().saturating_sub(6)..].join("\n"));
    Ok(())
}

/// Removes the variables of the cluster flags. They override a config file, and would point `down --wipe` at the user's cluster.
pub fn isolate(command: &mut Command) -> &mut Command {
    for variable in Flags::augment_args(clap::Command::new("")).get_arguments().filter_map(clap::Arg::get_env) {
        command.env_remove(variable);
    }
    command
}

/// A command for one cluster that runs in `folder`, so that neither the checkout nor the user's kubeconfig gets the cluster.
pub fn in_folder(program: &Path, folder: &Path, cluster: &str) -> Command {
    let mut command = Command::new(program);
    isolate(&mut command).current_dir(folder).env("KUBECONFIG", folder.join("kubeconfig")).env("BALSA_CLUSTER", cluster);
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_repeats_its_cause() {
        let error = run(Command::new("sh").args(["-c", "echo 'port 1 is in use' >&2; exit 1"])).expect_err("it exits with 1");
        assert_eq!(error.to_string(), "exit status: 1\nport 1 is in use");
    }

    #[test]
    fn the_users_environment_does_not_select_the_cluster() {
        let mut command = Command::new("balsa");
        let removed: Vec<_> =
            isolate(&mut command).get_envs().filter(|(_, value)| value.is_none()).map(|(name, _)| name).collect();
        assert!(["BALSA_CLUSTER", "BALSA_STATE_DIR", "BALSA_ETCD"].iter().all(|name| removed.contains(&name.as_ref())));
    }
}
