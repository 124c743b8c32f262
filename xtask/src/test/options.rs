//! The command line of `test`.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::state::select;
use balsa_host::run;
use clap::builder::{BoolishValueParser, PossibleValue, PossibleValuesParser};
use clap::{Args, value_parser};

use super::catalog::{self, ALL, EXTENDED, GROUPS, QUICK, ROTATION, SLOW};
use super::clusters::SLOTS;
use super::pool::Size;
use super::selection::{Selection, Share, Test};

/// Flags of `test`.
#[derive(Args, Debug, Clone)]
#[command(after_help = "Tests of one crate, without building anything else: cargo balsa test -p nodeagent [NAME]")]
pub struct Options {
    /// Levels and groups [default: quick; with --only, extended with its whole rotation too].
    #[arg(value_name = "GROUP", value_parser = PossibleValuesParser::new(GROUPS.iter().map(|(name, help)| PossibleValue::new(name).help(help))))]
    groups: Vec<String>,
    /// Keep the last test cluster running. There is only one at a time then.
    #[arg(long)]
    pub keep: bool,
    /// Run only the tests with this text in their name.
    #[arg(long, value_name = "WORD")]
    only: Option<String>,
    /// Print the selected tests with their levels, and run nothing.
    #[arg(long)]
    pub list: bool,
    /// Test this program, such as a package's, in place of the checkout's. Unit tests and lint stay those of the checkout.
    #[arg(long, value_name = "FILE")]
    pub program: Option<PathBuf>,
    /// With `all` or `slow`: also run the tests that have passed in earlier calls.
    #[arg(long)]
    pub fresh: bool,
    /// Fail if a test is skipped because this machine lacks something, such as Go or root.
    #[arg(long, env = "BALSA_TEST_NO_SKIPS", value_parser = BoolishValueParser::new())]
    pub no_skips: bool,
    /// With `all` or `slow`: run only this group of it, to spread the run over several machines.
    #[arg(long, value_name = "GROUP", hide_possible_values = true, value_parser = PossibleValuesParser::new(catalog::parts()))]
    part: Option<String>,
    /// Run only every Nth of the selected tests, from the Kth on.
    #[arg(long, value_name = "K/N", value_parser = parse_shard)]
    shard: Option<Share>,
    /// The part of the rotation that `extended` runs [default: by the commit's hash].
    #[arg(long, value_name = "NUMBER", env = "BALSA_TEST_ROTATION", value_parser = value_parser!(u8).range(1..=ROTATION as i64))]
    rotation: Option<u8>,
    /// How many tests on clusters run at once, at most [default: twice the CPUs; for `quick`, 1].
    #[arg(long, value_name = "NUMBER", conflicts_with = "keep", value_parser = value_parser!(u16).range(1..=i64::from(SLOTS)))]
    jobs: Option<u16>,
    /// Compile the tests of `quick`, write cargo's list of the programs to this file, and run nothing.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["groups", "built"])]
    pub build_only: Option<PathBuf>,
    /// Run the programs that --build-only has listed in this file, instead of compiling them.
    #[arg(long, value_name = "FILE")]
    pub built: Option<PathBuf>,
}

fn parse_shard(text: &str) -> Result<Share> {
    let numbers = text.split_once('/').and_then(|(number, count)| Some((number.parse().ok()?, count.parse().ok()?)));
    let (number, count): (usize, usize) = numbers.context("write two numbers, as in 1/4")?;
    ensure!((1..=count).contains(&number), "the first number goes from 1 to the second");
    Ok(Share { index: number - 1, count })
}

/// The part of the rotation for the checkout's commit, from 0.
fn rotation_of_commit() -> Result<usize> {
    let hash = run::output(Command::new("git").args(["rev-parse", "HEAD"]).current_dir(select::repository()?));
    let hash = hash.context("the commit decides which part of the rotation runs: choose one with --rotation")?;
    Ok(usize::from_str_radix(hash.get(..7).unwrap_or_default(), 16)? % ROTATION)
}

impl Options {
    pub fn selection(&self) -> Result<Selection> {
        let names = match (&self.groups[..], &self.only) {
            ([], None) => vec![QUICK.to_owned()],
            ([], Some(_)) => vec![QUICK.to_owned(), EXTENDED.to_owned()],
            _ => self.groups.clone(),
        };
        let mut selection =
            Selection { names, part: self.part.clone(), only: self.only.clone(), rotation: None, shard: self.shard };
        ensure!(self.part.is_none() || selection.has(ALL) || selection.has(SLOW), "--part is for `all` and `slow`");
        selection.rotation = match self.rotation {
            Some(number) => Some(usize::from(number) - 1),
            None if selection.has(EXTENDED) && self.only.is_none() => Some(rotation_of_commit()?),
            None => None,
        };
        Ok(selection)
    }

    pub fn pool_size(&self, selection: &Selection) -> Size {
        let cpus = std::thread::available_parallelism().map_or(1, |cpus| cpus.get().min(64) as u16);
        // On a slow machine, one test would make the nodes of another miss their heartbeats.
        let waiting = if balsa_tests::patience() > 1 {
            0
        } else if self.keep || selection.is_only_quick() {
            1
        } else {
            SLOTS.min(2 * cpus)
        };
        let waiting = self.jobs.unwrap_or(waiting);
        // Many unit tests wait for timers. Several clusters fill those gaps.
        let computing = if waiting > 1 { cpus } else { 2 * cpus };
        Size { waiting, computing, cpus }
    }

    /// The command that runs this test in the same way.
    pub fn command_for(&self, test: &Test) -> String {
        let seed = std::env::var("PROPTEST_RNG_SEED").map(|seed| format!("PROPTEST_RNG_SEED={seed} ")).unwrap_or_default();
        let rounds = if test.is_shortened { format!("{}=1 ", balsa_tests::ROUNDS) } else { String::new() };
        let program = self
            .program
            .as_ref()
            .map(|program| format!(" --program {}", balsa_cluster::shell_word(&program.to_string_lossy())))
            .unwrap_or_default();
        format!("{seed}{rounds}cargo balsa test {} --only {}{program}", test.suite.group, test.name)
    }
}
