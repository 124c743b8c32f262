//! `test`: the tests, all or by name. README's test command and CI are this.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, Result, bail};
use balsa_cluster::layout::Layout;
use balsa_cluster::progress::Progress;
use balsa_cluster::settings::Settings;
use balsa_cluster::{engine, select};
use balsa_host::needs::{Need, Packages, ensure};
use balsa_host::{duration, run};
use clap::Args;

use crate::{lint, peers, program, test_builds};

/// To talk to a cluster; any kubectl on PATH is preferred to the distribution's.
const KUBECTL: Need = Need {
    what: "kubectl",
    packages: Packages { apt: &["kubectl", "kubernetes-client"], dnf: &["kubernetes-client"], zypper: &["kubernetes-client"] },
    present: || run::exists("kubectl"),
};

/// The docker program, which some tests type as a person would.
const CLIENT: Need = Need {
    what: "the docker program",
    packages: Packages { apt: &["docker-cli", "docker.io"], dnf: &["docker-cli", "moby-engine"], zypper: &["docker"] },
    present: || run::exists("docker"),
};

/// Names a file with the process id of an engine that the chaos tests may kill; the file follows the engine.
const ENGINE: &str = "BALSA_TEST_ENGINE";

/// The versions whose data later ones have to open.
const RELEASED: [&str; 2] = ["40bd97f", "561612f"];

/// Modules of e2e that a full run does not repeat on etcd: they test kubectl's commands and the nodes.
const NOT_ABOUT_THE_STORE: [&str; 5] = ["commands::", "policies::", "streams::", "troubles::", "volumes::"];

/// Flags of `test`.
#[derive(Args, Debug, Clone)]
#[command(after_help = "Tests of one crate, without building anything else: cargo balsa test -p nodeagent [NAME]")]
pub struct Options {
    /// Test groups; default: all but `sequences` and `machine`. lint: clippy and rustfmt on new files. unit: tests without a cluster. e2e: kubectl
    /// and other clients on a cluster. chaos: fault injection. pressure: eviction on a node with little memory. dual-stack: IPv6 beside IPv4. etcd: e2e on real
    /// etcd members; unless it is named, without the tests of kubectl's commands and of nodes. released: data written by a released version. lifecycle: up and down with changing flags, beside a user's own things. sequences: 30 random sequences of up, down and Compose, with kills. machine: the packages on emulated machines; takes hours.
    #[arg(value_parser = ["lint", "unit", "e2e", "chaos", "pressure", "dual-stack", "etcd", "released", "lifecycle", "sequences", "machine"])]
    what: Vec<String>,
    /// Keep the last test cluster running.
    #[arg(long)]
    keep: bool,
    /// Run only the tests with this text in their name.
    #[arg(long, value_name = "WORD")]
    only: Option<String>,
}

impl Options {
    fn wants(&self, group: &str) -> bool {
        (self.what.is_empty() && group != "sequences") || self.what.iter().any(|word| word == group)
    }
}

/// A suite of `tests/` and the cluster that it runs on.
struct Suite {
    group: &'static str,
    target: &'static str,
    /// `None` for a suite that starts its own clusters.
    layout: Option<Layout>,
    /// The version whose data the cluster starts with.
    released: Option<&'static str>,
}

/// Runs them. A part that fails does not stop the others.
pub fn test(options: &Options) -> Result<()> {
    let steps = Progress::start();
    let suites = suites(options)?;
    let programs = if suites.is_empty() {
        BTreeMap::new()
    } else {
        timed("compiling the suites", || test_builds::suites(suites.iter().map(|suite| suite.target)))?
    };
    let mut result = std::thread::scope(|scope| {
        let compiling = scope.spawn(|| compile_and_lint(options));
        let tested = if suites.is_empty() { Ok(()) } else { on_clusters(&suites, &programs, options) };
        tested.and(compiling.join().unwrap_or_else(|_| bail!("the compiling thread panicked")))
    });
    if options.wants("unit") {
        let unit = timed("unit", || Ok(run::inherit(test_builds::unit_tests().args(&options.only))?));
        result = result.and(unit);
    }
    result?;
    if options.what.iter().any(|word| word == "machine") {
        run::inherit(Command::new("bash").arg(select::repository()?.join("tests/machines/run")))?;
    }
    eprintln!("\nAll done in {}", duration(steps.total()));
    Ok(())
}

/// Reports how one part of the run ended, and after what time.
fn timed<T>(part: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    let result = work();
    match &result {
        Ok(_) => eprintln!("== {part}: done in {}", duration(started.elapsed())),
        Err(error) => eprintln!("== {part}: FAILED after {}: {error:#}", duration(started.elapsed())),
    }
    result
}

/// The work that needs only the CPU.
fn compile_and_lint(options: &Options) -> Result<()> {
    test_builds::yield_to_others();
    if options.wants("chaos") && options.wants("e2e") && options.only.is_none() {
        timed("compiling third-party clients", test_builds::clients)?;
    }
    let linted = if options.wants("lint") { timed("lint", lint::lint) } else { Ok(()) };
    if options.wants("unit") {
        timed("compiling the unit tests", || Ok(run::inherit(test_builds::unit_tests().arg("--no-run"))?))?;
    }
    linted
}

/// e2e comes late, when its clients have been compiled.
fn suites(options: &Options) -> Result<Vec<Suite>> {
    let usual = test_layout(None)?;
    let small = Layout { nodes: 1, stores: 1, apiservers: 1, ..usual.clone() };
    let on = |group, target, layout| Suite { group, target, layout, released: None };
    let all = [
        on("chaos", "chaos", Some(usual.clone())),
        on("pressure", "pressure", Some(Layout { nodes: 2, node_memory: vec!["node2=512Mi".to_owned()], ..small.clone() })),
        on("dual-stack", "dual_stack", Some(Layout { nodes: 2, dual_stack: true, ..small.clone() })),
        Suite { released: Some(RELEASED[0]), ..on("released", "released", Some(small)) },
        Suite { released: Some(RELEASED[1]), ..on("released", "released", Some(usual.clone())) },
        on("lifecycle", "lifecycle", None),
        on("sequences", "sequences", None),
        on("e2e", "e2e", Some(usual)),
        on("etcd", "e2e", Some(test_layout(options.wants("etcd").then(peers::etcd).transpose()?)?)),
    ];
    Ok(all.into_iter().filter(|suite| options.wants(suite.group)).collect())
}

/// A cluster of its own, beside any that runs already.
fn test_layout(etcd: Option<PathBuf>) -> Result<Layout> {
    Ok(Layout {
        cluster: "balsa-test".to_owned(),
        state: balsa_cluster::files::resolve(&select::repository()?.join(".balsa/test")),
        api_port: 6553,
        store_port: 2389,
        etcd,
        ..Layout::default()
    })
}

/// One after the other, on one engine. What is to be kept is the last cluster.
fn on_clusters(suites: &[Suite], programs: &BTreeMap<String, PathBuf>, options: &Options) -> Result<()> {
    ensure(&[&KUBECTL, &CLIENT], &|text| eprintln!("  … {text}"))?;
    let state = test_layout(None)?.state;
    let (_, engine_started) = engine::ensure(&state, &|_| {})?;
    // Beside the folder of the state, which goes with each cluster.
    let engine_file = state.with_file_name("test-engine.pid");
    if let Some(process) = engine_started {
        std::fs::write(&engine_file, process.to_string()).with_context(|| format!("{}", engine_file.display()))?;
    }
    let engine_file = engine_started.map(|_| engine_file);
    let given = std::env::var_os(ENGINE).map(PathBuf::from).filter(|file| file.exists());
    let last = suites.len().saturating_sub(1);
    let results = suites.iter().enumerate().map(|(number, suite)| {
        let options = Options { keep: options.keep && number == last, ..options.clone() };
        let program = programs.get(suite.target).with_context(|| format!("cargo built no test named {}", suite.target))?;
        timed(suite.group, || on_cluster(suite, program, &options, engine_file.as_deref().or(given.as_deref())))
    });
    let results: Vec<Result<()>> = results.collect();
    if let Some(file) = engine_file.filter(|_| !options.keep) {
        // Only the engine that this run started, or that its chaos tests started after it.
        let process = std::fs::read_to_string(&file).unwrap_or_default();
        run::output(Command::new("kill").arg(process.trim())).ok();
        std::fs::remove_file(&file).ok();
    }
    results.into_iter().collect()
}

/// `engine_file` has the process id of the engine where it is ours.
fn on_cluster(suite: &Suite, program: &Path, options: &Options, engine_file: Option<&Path>) -> Result<()> {
    let mut command = Command::new(program);
    command.current_dir(select::repository()?.join("tests")).arg("--test-threads=2").args(&options.only);
    command.env("BALSA_TEST_PROGRAM", program::path()?);
    let Some(layout) = &suite.layout else { return Ok(run::inherit(&mut command)?) };
    // What an interrupted run left behind.
    program::discard(layout)?;
    let mut settings = layout.settings();
    if let Some(version) = suite.released {
        unpack_released(version, &layout.state)?;
        command.env("BALSA_TEST_RELEASED", version);
        if !select::repository()?.join("tests/released").join(version).join("saved.json").exists() {
            command.args(["--skip", "specifications_are_unchanged"]);
        }
        // `up` has to find that in the data.
        settings = Settings { stores: None, ..settings };
    }
    let result = program::up(&settings).and_then(|()| run_suite(layout, command, options, engine_file));
    if result.is_err() {
        save_logs(layout, suite.group);
    }
    if options.keep {
        eprintln!("kept: KUBECONFIG={}", layout.kubeconfig().display());
        return result;
    }
    result.and(program::discard(layout))
}

fn run_suite(layout: &Layout, mut suite: Command, options: &Options, engine_file: Option<&Path>) -> Result<()> {
    if layout.etcd.is_some() {
        // These bring their own stores along: once is enough.
        suite.args(["--skip", "store_alone", "--skip", "etcdctl::commands", "--skip", "go_client"]);
        if options.what.is_empty() {
            suite.args(NOT_ABOUT_THE_STORE.iter().flat_map(|module| ["--skip", module]));
        }
    }
    suite.env("GOFLAGS", test_builds::go_flags());
    suite.env("BALSA_TEST_STATE", &layout.state);
    suite.env("BALSA_TEST_CLUSTER", &layout.cluster);
    suite.env("BALSA_TEST_STORE_PORT", layout.store_port.to_string());
    suite.env("BALSA_TEST_API_PORT", layout.api_port.to_string());
    suite.env("BALSA_TEST_ETCDCTL", peers::etcdctl()?);
    suite.env("KUBECONFIG", layout.kubeconfig());
    if let Some(file) = engine_file {
        suite.env(ENGINE, file);
    }
    Ok(run::inherit(&mut suite)?)
}

/// Fills a cluster's folder with what the released version has left.
fn unpack_released(version: &str, state: &Path) -> Result<()> {
    let path = select::repository()?.join("tests/released").join(version).join("state.tar.gz");
    let file = std::fs::File::open(&path).with_context(|| format!("{}", path.display()))?;
    tar::Archive::new(flate2::read::GzDecoder::new(file)).unpack(state).with_context(|| format!("{}", state.display()))
}

/// What the processes said, for whoever looks into a failure.
fn save_logs(layout: &Layout, group: &str) {
    let folder = layout.state.join("logs").join(group);
    std::fs::create_dir_all(&folder).ok();
    let processes = layout
        .store_names()
        .into_iter()
        .chain(layout.apiserver_names())
        .chain(layout.node_names())
        .chain(["scheduler1", "scheduler2", "controllers1", "controllers2"].map(str::to_owned));
    for process in processes {
        let said = engine::docker(&["logs", "--tail", "2000", &layout.container(&process)]).output();
        if let Ok(said) = said {
            std::fs::write(folder.join(format!("{process}.log")), [said.stdout, said.stderr].concat()).ok();
        }
    }
    eprintln!("logs of every process: {}", folder.display());
}
