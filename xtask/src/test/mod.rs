//! `test`: the tests, all or by group. README's test command and CI are this.

mod arm64;
mod builds;
mod lint;
mod suites;
mod summary;

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::Result;
use balsa_cluster::select;
use balsa_host::run;
use clap::builder::BoolishValueParser;
use clap::{Args, ValueEnum};

use crate::peers;
use suites::{Selection, TestEngine};
use summary::{Summary, run_tests};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Group {
    /// clippy and rustfmt; ruff, mypy and go vet for the examples and the labs' project; the front end's types, style, bundle and unit tests.
    Lint,
    /// Tests that need no cluster.
    Unit,
    /// kubectl, other clients and Balsa's own commands on a cluster.
    E2e,
    /// Fault injection; in a full run, without five long tests.
    Chaos,
    /// The web page, in a headless Chromium; in a full run, without the tests that take ten minutes.
    Page,
    /// Eviction on a node with little memory.
    Pressure,
    /// IPv6 beside IPv4.
    DualStack,
    /// e2e on real etcd members; in a full run, without the tests of kubectl's commands and of nodes.
    Etcd,
    /// Data written by released versions.
    Released,
    /// up and down with changing flags, beside a user's own things.
    Lifecycle,
    /// up, the verbs and Compose on an engine that shares nothing with the command; a cluster of three such engines, but not in a full run.
    Elsewhere,
    /// `balsa chaos` on the examples of docs/chaos; redis-server and etcd have to be on PATH. Not in a full run.
    Applications,
    /// `why` and `story` on broken and on healthy applications. Not in a full run.
    Situations,
    /// The recipes for Tilt and ko, which have to be on PATH. Not in a full run.
    Recipes,
    /// 30 random sequences of up, down and Compose, with kills. Not in a full run.
    Sequences,
    /// The packages on emulated machines; takes hours. Not in a full run.
    Machine,
    /// A build for arm64, and `balsa dev` under emulation. Not in a full run.
    Arm64,
}

/// Flags of `test`.
#[derive(Args, Debug, Clone)]
#[command(after_help = "Tests of one crate, without building anything else: cargo balsa test -p nodeagent [NAME]")]
pub struct Options {
    /// Test groups [default: a full run].
    #[arg(value_enum, value_name = "GROUP")]
    groups: Vec<Group>,
    /// Keep the last test cluster running.
    #[arg(long)]
    keep: bool,
    /// Run only the tests with this text in their name.
    #[arg(long, value_name = "WORD")]
    only: Option<String>,
    /// Fail if a test is skipped because this machine lacks something, such as Go or root.
    #[arg(long, env = "BALSA_TEST_NO_SKIPS", value_parser = BoolishValueParser::new())]
    no_skips: bool,
}

impl Options {
    fn wants(&self, group: Group) -> bool {
        use Group::{Applications, Arm64, Machine, Recipes, Sequences, Situations};
        let is_on_request = matches!(group, Applications | Situations | Recipes | Sequences | Machine | Arm64);
        self.groups.contains(&group) || self.groups.is_empty() && !is_on_request
    }
}

/// A part that fails does not stop the others.
pub fn test(options: &Options) -> Result<()> {
    let summary = Summary::start()?;
    let name = |group: &Group| group.to_possible_value().map(|value| value.get_name().to_owned());
    let groups: Vec<String> = Group::value_variants().iter().filter(|group| options.wants(**group)).filter_map(name).collect();
    let selection = Selection { groups, is_full: options.groups.is_empty(), only: options.only.clone(), keep: options.keep };
    let suites = suites::selected(&selection)?;
    // It outlives the unit tests, some of which use it.
    let engine = (!suites.is_empty()).then(|| TestEngine::ensure(options.keep)).transpose()?;
    let programs = if suites.is_empty() { BTreeMap::new() } else { builds::suites(suites.iter().map(|suite| suite.target))? };
    std::thread::scope(|scope| {
        scope.spawn(|| compile_and_lint(options, &summary));
        engine.iter().for_each(|engine| suites::run(&suites, &programs, &selection, engine, &summary));
    });
    if options.wants(Group::Unit) {
        summary.part("unit", || {
            let mut unit = builds::unit_tests();
            // Without these, the tests that need them are skipped.
            unit.envs(builds::pinned_etcd().map(|etcd| ("BALSA_TEST_ETCD", etcd)));
            unit.envs(peers::api_test_data().map(|folder| ("BALSA_TESTDATA", folder)));
            run_tests(summary.collect_skips(unit.args(&options.only)))
        });
    }
    drop(engine);
    if options.wants(Group::Machine) {
        summary.part("machine", || Ok(run::inherit(Command::new("bash").arg(select::repository()?.join("tests/machines/run")))?));
    }
    if options.wants(Group::Arm64) {
        summary.part("arm64", arm64::test);
    }
    summary.finish(options.no_skips)
}

/// The work that needs only the CPU.
fn compile_and_lint(options: &Options, summary: &Summary) {
    builds::yield_to_others();
    if options.wants(Group::Chaos) && options.wants(Group::E2e) && options.only.is_none() {
        summary.part("compiling third-party clients", builds::clients);
    }
    if options.wants(Group::Lint) {
        summary.part("lint", lint::lint);
    }
    if options.wants(Group::Unit) {
        summary.part("compiling the unit tests", || {
            builds::pinned_etcd();
            Ok(run::inherit(builds::unit_tests().arg("--no-run"))?)
        });
    }
}
