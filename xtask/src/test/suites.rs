//! The suites of `tests/`, and the clusters and the engine that they run on.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};
use balsa_cluster::layout::Layout;
use balsa_cluster::settings::Settings;
use balsa_cluster::{engine, select};
use balsa_host::needs::{Need, Packages, ensure};
use balsa_host::run;

use super::builds;
use super::summary::{Summary, run_tests};
use crate::{front_end, peers, program};

/// To talk to a cluster; any kubectl on PATH is preferred to the distribution's.
pub const KUBECTL: Need = Need {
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

/// The versions whose data later ones have to open.
const RELEASED: [&str; 2] = ["40bd97f", "561612f"];

/// Modules of e2e that a full run does not repeat on etcd: they test kubectl's commands and the nodes.
const NOT_ABOUT_THE_STORE: [&str; 7] =
    ["commands::", "ingress::", "policies::", "streams::", "tour::", "troubles::", "volumes::"];

/// Tests that a full run leaves to `test GROUP`, for its time limit.
fn long_tests(group: &str) -> &'static [&'static str] {
    match group {
        "chaos" => &["three_more_ready", "every_process_is_killed", "the_pods_of_a_dead_node", "past::", "a_kill_waits_for"],
        "elsewhere" => &["machines::"],
        "page" => &["long_in_a_browser"],
        _ => &[],
    }
}

/// Tests of elsewhere that run only when `--only` begins with this.
const LONG_ON_MACHINES: &str = "machines::long";

/// What the command line asks for.
pub struct Selection {
    pub groups: Vec<String>,
    /// No group was named.
    pub is_full: bool,
    pub only: Option<String>,
    /// Leave the last cluster running.
    pub keep: bool,
}

/// A suite of `tests/` and the cluster that it runs on.
pub struct Suite {
    group: &'static str,
    pub target: &'static str,
    /// `None` for a suite that starts what it needs itself.
    layout: Option<Layout>,
    /// The version whose data the cluster starts with.
    released: Option<&'static str>,
}

/// e2e comes late, when its clients have been compiled.
pub fn selected(selection: &Selection) -> Result<Vec<Suite>> {
    let wants = |group: &str| selection.groups.iter().any(|wanted| wanted == group);
    let usual = test_layout(None)?;
    let small = Layout { nodes: 1, stores: 1, apiservers: 1, ..usual.clone() };
    // A separate cluster: Docker sometimes fails to remove the usual one's network, which has no IPv6.
    let dual = Layout {
        cluster: format!("{}-dual", usual.cluster),
        state: usual.state.with_file_name("test-dual"),
        api_port: usual.api_port + 10,
        store_port: usual.store_port + 10,
        nodes: 2,
        dual_stack: true,
        ..small.clone()
    };
    let on = |group, target, layout| Suite { group, target, layout, released: None };
    let all = [
        on("chaos", "chaos", Some(usual.clone())),
        on("pressure", "pressure", Some(Layout { nodes: 2, node_memory: vec!["node2=512Mi".to_owned()], ..small.clone() })),
        on("dual-stack", "dual_stack", Some(dual)),
        Suite { released: Some(RELEASED[0]), ..on("released", "released", Some(small.clone())) },
        Suite { released: Some(RELEASED[1]), ..on("released", "released", Some(usual.clone())) },
        on("released", "released_history", None),
        on("lifecycle", "lifecycle", None),
        on("elsewhere", "elsewhere", None),
        on("applications", "applications", Some(usual.clone())),
        on("situations", "situations", Some(usual.clone())),
        on("recipes", "recipes", Some(small)),
        on("sequences", "sequences", None),
        on("page", "page", Some(usual.clone())),
        on("e2e", "e2e", Some(usual)),
        on("etcd", "e2e", Some(test_layout(wants("etcd").then(peers::etcd).transpose()?)?)),
    ];
    Ok(all.into_iter().filter(|suite| wants(suite.group)).collect())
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

/// The Docker Engine of a run. If the run started it, dropping this stops it.
pub struct TestEngine {
    /// Holds its process id, if the chaos tests may kill it.
    pid_file: Option<PathBuf>,
    stops: bool,
}

impl TestEngine {
    pub fn ensure(keep: bool) -> Result<Self> {
        ensure(&[&KUBECTL, &CLIENT], &|text| eprintln!("  … {text}"))?;
        let state = test_layout(None)?.state;
        let Some(process) = engine::ensure(&state, &|_| {})?.1 else {
            return Ok(Self { pid_file: std::env::var_os(ENGINE).map(PathBuf::from).filter(|file| file.exists()), stops: false });
        };
        // Beside the state folder, which is deleted with each cluster.
        let file = state.with_file_name("test-engine.pid");
        std::fs::write(&file, process.to_string()).with_context(|| format!("{}", file.display()))?;
        Ok(Self { pid_file: Some(file), stops: !keep })
    }
}

impl Drop for TestEngine {
    fn drop(&mut self) {
        if let Some(file) = self.pid_file.as_ref().filter(|_| self.stops) {
            let process = std::fs::read_to_string(file).unwrap_or_default();
            run::output(Command::new("kill").arg(process.trim())).ok();
            std::fs::remove_file(file).ok();
        }
    }
}

/// Runs the suites one after the other. `programs` are their executables by target name.
pub fn run(
    suites: &[Suite],
    programs: &BTreeMap<String, PathBuf>,
    selection: &Selection,
    engine: &TestEngine,
    summary: &Summary,
) {
    for (number, suite) in (1..).zip(suites) {
        let name = match suite.released {
            Some(version) => format!("{} {version}", suite.group),
            None if suite.group == "released" => suite.target.replace('_', " "),
            None => suite.group.to_owned(),
        };
        summary.part(&name, || {
            let mut tests =
                Command::new(programs.get(suite.target).with_context(|| format!("cargo built no test {}", suite.target))?);
            tests.current_dir(select::repository()?.join("tests")).arg("--test-threads=2").args(&selection.only);
            tests.env("BALSA_TEST_PROGRAM", program::path()?);
            tests.env_remove(ENGINE).envs(engine.pid_file.iter().map(|file| (ENGINE, file)));
            let compose = ["elsewhere", "sequences"].contains(&suite.group).then(peers::compose).flatten();
            tests.envs(compose.map(|program| ("BALSA_TEST_COMPOSE", program)));
            summary.collect_skips(program::isolate(&mut tests));
            if suite.group == "page" || std::env::var_os("BALSA_TEST_BROWSER").is_some() {
                front_end::with_browser("test")?;
            }
            if selection.is_full {
                tests.args(long_tests(suite.group).iter().flat_map(|name| ["--skip", name]));
            }
            if !selection.only.as_ref().is_some_and(|only| only.starts_with(LONG_ON_MACHINES)) {
                tests.args(["--skip", LONG_ON_MACHINES]);
            }
            let Some(layout) = &suite.layout else { return run_tests(&mut tests) };
            if selection.is_full && suite.group == "chaos" {
                tests.envs([("BALSA_CHAOS_PODS", "16"), ("BALSA_CHAOS_SECONDS", "30")]);
            }
            configure(&mut tests, layout, selection.is_full)?;
            on_cluster(suite, layout, tests, selection.keep && number == suites.len())
        });
    }
}

/// Tells the tests where their cluster is.
fn configure(tests: &mut Command, layout: &Layout, is_full: bool) -> Result<()> {
    if layout.etcd.is_some() {
        // These start their own stores: once is enough.
        tests.args([
            "--skip",
            "store_alone",
            "--skip",
            "etcdctl::commands",
            "--skip",
            "go_client",
            "--skip",
            "dev::",
            "--skip",
            "envtest::",
        ]);
        tests.args(NOT_ABOUT_THE_STORE.iter().filter(|_| is_full).flat_map(|module| ["--skip", module]));
    }
    tests.env("GOFLAGS", builds::go_flags());
    tests.env("BALSA_TEST_STATE", &layout.state);
    tests.env("BALSA_TEST_CLUSTER", &layout.cluster);
    tests.env("BALSA_TEST_STORE_PORT", layout.store_port.to_string());
    tests.env("BALSA_TEST_API_PORT", layout.api_port.to_string());
    tests.env("BALSA_TEST_ETCDCTL", peers::etcdctl()?);
    tests.env("KUBECONFIG", layout.kubeconfig());
    Ok(())
}

fn on_cluster(suite: &Suite, layout: &Layout, mut tests: Command, keep: bool) -> Result<()> {
    // What an interrupted run left behind.
    program::discard(layout)?;
    let mut settings = layout.settings();
    if let Some(version) = suite.released {
        balsa_tests::unpack_released(version, &layout.state).with_context(|| format!("the sample of {version}"))?;
        tests.env("BALSA_TEST_RELEASED", version);
        if !select::repository()?.join("tests/released").join(version).join("saved.json").exists() {
            tests.args(["--skip", "specifications_are_unchanged"]);
        }
        // `up` has to find that in the data.
        settings = Settings { stores: None, ..settings };
    }
    let result = program::up(&settings).and_then(|()| run_tests(&mut tests));
    if result.is_err() {
        save_logs(layout, suite.group).unwrap_or_else(|error| eprintln!("no logs are saved: {error:#}"));
    }
    if keep {
        eprintln!("kept: KUBECONFIG={}", layout.kubeconfig().display());
        return result;
    }
    let discarded = program::discard(layout);
    result.and(discarded)
}

fn save_logs(layout: &Layout, group: &str) -> Result<()> {
    let folder = test_layout(None)?.state.join("logs");
    let archive = folder.join(format!("{group}.tar.gz"));
    std::fs::create_dir_all(folder)?;
    // That of an earlier run.
    std::fs::remove_file(&archive).ok();
    program::logs(layout, &archive)
}
