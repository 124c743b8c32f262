//! `test`: runs the groups of `balsa_tests::catalog`. README's test command, CI and the scheduled run are this.

mod arm64;
mod builds;
mod clusters;
mod engine;
mod harness;
mod lint;
mod suites;
mod summary;
mod units;

use std::path::PathBuf;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_tests::catalog::{self, ALL, EXTENDED, GROUPS, QUICK, Selection, Suite};
use clap::Args;
use clap::builder::{BoolishValueParser, PossibleValue, PossibleValuesParser};

use crate::{build, peers};
use engine::TestEngine;
use harness::Program;
use summary::{Summary, run_tests};
use units::Kind;

/// Flags of `test`.
#[derive(Args, Debug, Clone)]
#[command(after_help = "Tests of one crate, without building anything else: cargo balsa test -p nodeagent [NAME]")]
pub struct Options {
    /// Test groups [default: quick; with --only, extended too].
    #[arg(value_name = "GROUP", value_parser = PossibleValuesParser::new(GROUPS.iter().map(|(name, help)| PossibleValue::new(name).help(help))))]
    groups: Vec<String>,
    /// Keep the last test cluster running.
    #[arg(long)]
    keep: bool,
    /// Run only the tests with this text in their name.
    #[arg(long, value_name = "WORD")]
    only: Option<String>,
    /// Fail if a test is skipped because this machine lacks something, such as Go or root.
    #[arg(long, env = "BALSA_TEST_NO_SKIPS", value_parser = BoolishValueParser::new())]
    no_skips: bool,
    /// With `all`: run only this group of it, to spread the run over several machines.
    #[arg(long, value_name = "GROUP", hide_possible_values = true, value_parser = PossibleValuesParser::new(catalog::parts_of_all()))]
    part: Option<String>,
    /// Compile the tests of `quick`, write cargo's list of the programs to this file, and run nothing.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["groups", "built"])]
    build_only: Option<PathBuf>,
    /// Run the programs that --build-only has listed in this file, instead of compiling them.
    #[arg(long, value_name = "FILE")]
    built: Option<PathBuf>,
}

/// A part that fails does not stop the others.
pub fn test(options: &Options) -> Result<()> {
    let is_all = options.groups.iter().any(|group| group == ALL);
    ensure!(is_all || options.part.is_none(), "--part is for `all`");
    let groups = if options.part.is_some() { options.part.as_slice() } else { &options.groups };
    let selection = Selection::new(groups, options.only.clone());
    let suites = selection.suites();
    if let Some(file) = &options.build_only {
        return std::fs::write(file, builds::tests(&selection, &suites)?).with_context(|| format!("{}", file.display()));
    }
    let summary = Summary::start()?;
    // It outlives the unit tests, some of which use it.
    let engine = (!suites.is_empty()).then(|| TestEngine::ensure(!selection.is_only_quick(), options.keep)).transpose()?;
    let programs = Program::all_in(&match &options.built {
        Some(file) => std::fs::read_to_string(file).with_context(|| format!("{}", file.display()))?,
        None => builds::tests(&selection, &suites)?,
    });
    if selection.has(QUICK) {
        let wants = |package: &str, name: &str| catalog::is_quick_unit_test(package, name) && selection.allows(name);
        summary.part("unit tests of quick", || units::run(&programs, &Kind::Usual, wants, &[], &summary));
    }
    std::thread::scope(|scope| {
        scope.spawn(|| compile_and_lint(&selection, &suites, &summary));
        if let Some(engine) = &engine {
            suites::Run { selection: &selection, programs: &programs, engine, summary: &summary }.all(&suites, options.keep);
        }
    });
    after_the_suites(&selection, &summary);
    drop(engine);
    if let Some(only) = &selection.only {
        // cargo chooses the doctests.
        if !summary.has_tests() && !selection.has("doc") {
            summary.part("--only", || bail!("no test of these groups has `{only}` in its name"));
        }
    }
    summary.finish(options.no_skips || is_all)
}

fn has_late_unit_tests(selection: &Selection) -> bool {
    selection.has("unit") || selection.has(EXTENDED)
}

/// The work that needs only the CPU. Suites on a cluster mostly wait, so it runs beside them, at low priority.
fn compile_and_lint(selection: &Selection, suites: &[&Suite], summary: &Summary) {
    builds::yield_to_others();
    let has = |group: &str| suites.iter().any(|suite| suite.group == group);
    if has("chaos") && has("e2e") && selection.only.is_none() {
        summary.part("compiling third-party clients", || builds::clients(selection.has("e2e")));
    }
    if selection.has("lint") {
        summary.part("lint", || lint::lint(summary));
    }
    if has_late_unit_tests(selection) {
        summary.part("compiling the unit tests", || {
            builds::pinned_etcd();
            builds::unit_tests().map(drop)
        });
    }
}

fn after_the_suites(selection: &Selection, summary: &Summary) {
    if has_late_unit_tests(selection) {
        summary.part("unit", || {
            // Without these, the tests that need them are skipped.
            let peers = [("BALSA_TEST_ETCD", builds::pinned_etcd()), ("BALSA_TESTDATA", peers::api_test_data())];
            let wants = |package: &str, name: &str| selection.has_late_unit_test(package, name);
            units::run(&builds::unit_tests()?, &Kind::Usual, wants, &peers, summary)
        });
    }
    if selection.has("doc") {
        summary.part("doc", || {
            run_tests(build::cargo().args(["test", "--workspace", "--doc", "--no-fail-fast"]).args(&selection.only))
        });
    }
    if selection.has("ignored") {
        summary.part("ignored", || {
            units::run(&builds::unit_tests()?, &Kind::Ignored, |_, name| selection.allows(name), &[], summary)
        });
    }
    if selection.has("arm64") {
        summary.part("arm64", arm64::test);
    }
}
