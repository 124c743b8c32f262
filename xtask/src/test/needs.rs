//! Lets `tests/needs` provide the programs that the selected groups need, and keeps the variables that lead to them.

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};
use balsa_cluster::state::select;

use crate::front_end;

#[derive(Default)]
pub struct Needs {
    /// By group and name.
    variables: BTreeMap<&'static str, BTreeMap<String, String>>,
    /// The groups that lack something. Their tests run, and those that need it skip or fail.
    pub unmet: BTreeSet<&'static str>,
}

impl Needs {
    pub fn provide(groups: &BTreeSet<&'static str>) -> Result<Self> {
        let script = select::repository()?.join("tests/needs");
        let mut needs = Self::default();
        for &group in groups {
            let output = Command::new(&script).arg(group).stderr(Stdio::inherit()).output().context("cannot run tests/needs")?;
            let printed = String::from_utf8_lossy(&output.stdout);
            let variables = printed.lines().filter_map(|line| line.split_once('='));
            needs.variables.insert(group, variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
            if !output.status.success() {
                needs.unmet.insert(group);
            }
            let uses_browser = group == "page" || group == "elsewhere" && std::env::var_os("BALSA_TEST_BROWSER").is_some();
            if uses_browser && let Err(error) = front_end::with_browser("test") {
                eprintln!("{group}: {error:#}");
                needs.unmet.insert(group);
            }
        }
        Ok(needs)
    }

    pub fn variable(&self, group: &str, name: &str) -> Option<&str> {
        Some(self.variables.get(group)?.get(name)?)
    }

    /// Tells a test of this group where the programs are.
    pub fn describe(&self, group: &str, test: &mut Command) {
        test.envs(self.variables.get(group).into_iter().flatten());
    }
}
