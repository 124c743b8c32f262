//! A worker of the pool: it runs one test at a time, and keeps a cluster from one test of a suite to the next.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::state::select;

use super::catalog::{Cluster, Source, Suite};
use super::clusters::{self, TestCluster};
use super::engine::TestEngine;
use super::marks::Level;
use super::needs::Needs;
use super::process;
use super::results::{self, Outcome};
use super::selection::{Action, Test};
use crate::program;

/// What the tests of a run share.
pub struct Environment {
    pub engine: Option<TestEngine>,
    pub needs: Needs,
    pub go_flags: String,
}

pub struct Worker<'a> {
    environment: &'a Environment,
    pub slot: u16,
    /// The suite for which it has run the preparation, and has the cluster.
    pub suite: Option<&'static Suite>,
    cluster: Option<TestCluster>,
    /// A test has failed, and may have left the cluster broken.
    is_spoiled: bool,
}

/// Only against a test that hangs.
fn time_limit(level: Level) -> Duration {
    match level {
        Level::Quick | Level::Core | Level::Rotating => Duration::from_hours(1),
        Level::All => Duration::from_hours(2),
        Level::Slow => Duration::from_hours(12),
    }
}

/// README promises that its command tries a cluster with nothing but Docker and kubectl.
fn outcome_of_skip(test: &Test, reason: String) -> Outcome {
    if test.level == Level::Quick && test.cluster() != Cluster::None {
        return Outcome::Failed(format!("a test on README's cluster was skipped: {reason}"));
    }
    Outcome::Skipped(reason)
}

impl<'a> Worker<'a> {
    /// Workers that run at the same time and start clusters need different slots.
    pub fn new(environment: &'a Environment, slot: u16) -> Self {
        Self { environment, slot, suite: None, cluster: None, is_spoiled: false }
    }

    /// Writes all that the test prints to `output`.
    pub fn run(&mut self, test: &Test, output: &Path) -> Outcome {
        if test.cluster() == Cluster::Etcd && self.etcd(test).is_none() {
            return Outcome::Skipped("there is no static etcd".to_owned());
        }
        fs::remove_file(output).ok();
        let error = match self.prepare(test, output).and_then(|()| self.execute(test, output)) {
            Ok(skips) if skips.is_empty() => return Outcome::Passed,
            Ok(skips) => return outcome_of_skip(test, skips),
            Err(error) => error,
        };
        self.is_spoiled = true;
        if !process::is_interrupted() {
            self.save_logs(output).unwrap_or_else(|error| eprintln!("no logs are saved: {error:#}"));
        }
        Outcome::Failed(format!("{error:#}{}", results::cause(&read(output))))
    }

    fn etcd(&self, test: &Test) -> Option<&'a str> {
        self.environment.needs.variable(test.suite.group, "BALSA_TEST_ETCD")
    }

    fn prepare(&mut self, test: &Test, output: &Path) -> Result<()> {
        if self.is_spoiled || self.suite != Some(test.suite) {
            self.discard_cluster()?;
            self.is_spoiled = false;
        }
        if self.suite != Some(test.suite) {
            self.suite = None;
            for line in test.suite.preparation {
                let status = process::run(self.describe(test, &mut shell(line)?)?, output, time_limit(Level::Slow))?;
                ensure!(status.success(), "`{line}` failed ({status})");
            }
            self.suite = Some(test.suite);
        }
        if self.cluster.is_none() && test.cluster() != Cluster::None {
            let cluster = TestCluster::new(test.cluster(), self.slot, self.etcd(test))?;
            self.cluster.insert(cluster).start(self.slot)?;
        }
        Ok(())
    }

    /// Returns the reasons for which the test has skipped all or a part of itself.
    fn execute(&self, test: &Test, output: &Path) -> Result<String> {
        let skips = tempfile::NamedTempFile::new().context("cannot create a temporary file")?;
        let mut command = match test.action {
            Action::Listed(program, name) => program.test(name)?,
            Action::Script(line) => shell(line)?,
        };
        self.describe(test, &mut command)?.env(balsa_skip::LIST, skips.path());
        let limit = time_limit(if test.marks.repeats && !test.is_shortened { Level::Slow } else { test.level });
        let status = process::run(&mut command, output, limit * balsa_tests::patience())?;
        ensure!(status.success(), "{status}");
        let has_run = matches!(test.action, Action::Script(_)) || read(output).contains("test result: ok. 1 passed");
        ensure!(has_run, "its process exited with 0 before the test had ended");
        Ok(read(skips.path()).trim().to_owned())
    }

    fn describe<'c>(&self, test: &Test, command: &'c mut Command) -> Result<&'c mut Command> {
        let Environment { engine, needs, go_flags } = self.environment;
        let root = select::repository()?;
        needs.describe(test.suite.group, program::isolate(command));
        command.env("BALSA_TEST_PROGRAM", program::path()?).env("BALSA_TEST_BUILD", program::build_folder()?);
        command.envs(test.suite.paths.iter().map(|(name, path)| (name, root.join(path))));
        command.env("BALSA_TEST_PATIENCE", test.suite.patience.max(balsa_tests::patience()).to_string());
        if test.is_shortened {
            command.env(balsa_tests::ROUNDS, "1");
        }
        if matches!(test.suite.source, Source::Target(_)) {
            command.env("GOFLAGS", go_flags);
        }
        if let Some(engine) = engine {
            engine.describe(command);
        }
        if let Some(cluster) = self.cluster.as_ref().filter(|_| test.cluster() != Cluster::None) {
            cluster.describe(command);
        }
        Ok(command)
    }

    /// The archive has the name of the test's output.
    fn save_logs(&self, output: &Path) -> Result<()> {
        let Some(cluster) = &self.cluster else { return Ok(()) };
        let folder = clusters::first_folder()?.join("logs");
        fs::create_dir_all(&folder)?;
        cluster.save_logs(&folder.join(output.file_name().unwrap_or_default()).with_extension("tar.gz"))
    }

    pub fn discard_cluster(&mut self) -> Result<()> {
        self.cluster.take().map_or(Ok(()), |cluster| cluster.discard())
    }

    /// That of its cluster, if it has one.
    pub fn kubeconfig(&self) -> Option<PathBuf> {
        self.cluster.as_ref().map(TestCluster::kubeconfig)
    }
}

fn shell(line: &str) -> Result<Command> {
    let mut shell = Command::new("bash");
    shell.args(["-o", "pipefail", "-c", line]).current_dir(select::repository()?);
    Ok(shell)
}

/// Empty if there is no such file.
pub fn read(file: &Path) -> String {
    String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::super::catalog::SUITES;
    use super::super::harness::Program;
    use super::super::marks::Marks;
    use super::super::selection::tests_of;
    use super::*;

    fn outcome(action: Action) -> Outcome {
        let environment = Environment { engine: None, needs: Needs::default(), go_flags: String::new() };
        let test = Test {
            suite: &SUITES[0],
            name: String::new(),
            action,
            level: Level::Quick,
            marks: Marks::default(),
            is_shortened: false,
        };
        let folder = tempfile::tempdir().expect("a folder");
        Worker::new(&environment, 0).run(&test, &folder.path().join("output"))
    }

    fn failure(action: Action) -> String {
        match outcome(action) {
            Outcome::Failed(cause) => cause,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_skip_on_the_cluster_of_quick_is_a_failure() -> Result<()> {
        let programs = [Program::made_up("balsa-tests", "chaos", &["a::marked_quick", "b"])];
        let mut tests = tests_of(&programs)?;
        tests.retain(|test| test.suite.group == "chaos");
        assert!(matches!(outcome_of_skip(&tests[0], String::new()), Outcome::Failed(_)));
        assert!(matches!(outcome_of_skip(&tests[1], String::new()), Outcome::Skipped(_)));
        Ok(())
    }

    #[test]
    fn only_a_test_that_has_run_to_its_end_passes() {
        assert_eq!(outcome(Action::Script("true")), Outcome::Passed);
        assert_eq!(outcome(Action::Script("echo no Go >>$BALSA_TEST_SKIPS")), Outcome::Skipped("no Go".to_owned()));
        assert!(failure(Action::Script("kill -9 $$")).contains("SIGKILL"));
        assert_eq!(failure(Action::Script("echo no leader; false | true")), "exit status: 1\n    no leader");

        let mut silent = Program::made_up("balsa-store", "store", &[]);
        silent.path = "true".into();
        assert!(failure(Action::Listed(&silent, "a")).contains("before the test had ended"));
    }
}
