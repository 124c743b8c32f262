//! Test programs: what cargo has built, the tests in them, and the command that runs one. They run without cargo and its lock.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::state::select;
use balsa_host::run;
use serde_json::Value;

use super::catalog::{SUITES, Source};

/// An executable of Rust's test harness.
#[derive(Debug, PartialEq, Eq)]
pub struct Program {
    pub package: String,
    pub target: String,
    pub path: PathBuf,
    /// The name of each test, and whether it is marked `#[ignore]`.
    pub tests: Vec<(String, bool)>,
    /// The package's.
    folder: PathBuf,
}

impl Program {
    /// The test programs among cargo's JSON messages, in the same order on every machine.
    pub fn load(messages: &str) -> Result<Vec<Self>> {
        let is_whole = messages.lines().next_back().is_none_or(|last| last == r#"{"reason":"build-finished","success":true}"#);
        ensure!(is_whole, "cargo's list of the test programs is cut off");
        let mut programs = Self::all_in(messages);
        programs.sort_by_key(|program| (program.package.clone(), program.target.clone()));
        for program in &mut programs {
            let ignored = program.list(&["--ignored"])?;
            program.tests = program.list(&[])?.into_iter().map(|name| (name.clone(), ignored.contains(&name))).collect();
        }
        Ok(programs)
    }

    fn all_in(messages: &str) -> Vec<Self> {
        messages.lines().filter_map(|line| Self::of_message(&serde_json::from_str(line).ok()?)).collect()
    }

    fn of_message(message: &Value) -> Option<Self> {
        if message["profile"]["test"] != true {
            return None;
        }
        let folder = Path::new(message["manifest_path"].as_str()?).parent()?;
        // `path+file:///FOLDER#NAME@VERSION`, without the name if it is the folder's.
        let package = match message["package_id"].as_str()?.rsplit_once('#')?.1.split_once('@') {
            Some((name, _)) => name,
            None => folder.file_name()?.to_str()?,
        };
        Some(Self {
            package: package.to_owned(),
            target: message["target"]["name"].as_str()?.to_owned(),
            folder: folder.to_owned(),
            path: message["executable"].as_str()?.into(),
            tests: Vec::new(),
        })
    }

    /// Whether it is a suite of the catalog, and no unit test.
    pub fn is_suite(&self) -> bool {
        let is_named = SUITES.iter().any(|suite| matches!(suite.source, Source::Target(target) if target == self.target));
        self.package == "balsa-tests" && is_named
    }

    /// In the folder and with the variables that `cargo test` gives it.
    fn command(&self) -> Result<Command> {
        let mut command = Command::new(&self.path);
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder);
        // insta would ask cargo.
        command.env("INSTA_WORKSPACE_ROOT", select::repository()?);
        command.env("PROPTEST_RNG_SEED", std::env::var_os("PROPTEST_RNG_SEED").unwrap_or_else(|| "1".into()));
        Ok(command)
    }

    fn list(&self, flags: &[&str]) -> Result<Vec<String>> {
        let listed = run::output(self.command()?.args(["--list", "--format=terse"]).args(flags));
        let listed = listed.with_context(|| format!("cannot list the tests of {}", self.target))?;
        Ok(listed.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
    }

    /// Runs one test, ignored or not. What it prints is written at once, so that it is there if the test has to be killed.
    pub fn test(&self, name: &str) -> Result<Command> {
        let mut command = self.command()?;
        command.args(["--include-ignored", "--nocapture", "--exact", name]);
        Ok(command)
    }

    #[cfg(test)]
    pub fn made_up(package: &str, target: &str, tests: &[&str]) -> Self {
        let tests = tests.iter().map(|name| ((*name).to_owned(), false)).collect();
        Self { package: package.to_owned(), target: target.to_owned(), path: PathBuf::new(), tests, folder: ".".into() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_test_programs_are_taken_from_cargos_messages() {
        let message = |id: &str, is_test: bool| {
            json!({"package_id": id, "manifest_path": "/r/store/Cargo.toml", "target": {"name": "t"},
                "profile": {"test": is_test}, "executable": "/t/t-1"})
        };
        let named = "path+file:///r/store#balsa-store@0.1.0";
        let text =
            format!("{}\n{}\n{}\n", message(named, true), message(named, false), message("path+file:///r/store#0.1.0", true));
        let packages: Vec<String> = Program::all_in(&text).into_iter().map(|program| program.package).collect();
        assert_eq!(packages, ["balsa-store", "store"]);
        assert!(Program::load(&text).is_err_and(|error| error.to_string().contains("cut off")));
    }
}
