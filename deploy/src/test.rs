//! `test`: the tests, all or by name. README's test command and CI are this.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};
use clap::Args;

use balsa_start::needs::{Need, Packages, ensure};

use crate::build::{self, Profile};
use crate::layout::{self, Layout};
use crate::steps::{Steps, duration};
use crate::{down, engine, lint, peers, run, up};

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

/// The version whose data later ones have to open: all formats are still its own.
const RELEASED: &str = "40bd97f";

/// Flags of `test`.
#[derive(Args, Debug, Clone)]
#[command(after_help = "Tests of one crate, without building anything else: cargo balsa test -p nodeagent [NAME]")]
pub struct Options {
    /// lint: clippy and rustfmt on new files. unit: everything that needs no Docker. e2e: a real cluster, the real kubectl. chaos: the same, and processes
    /// are killed. pressure: a small cluster with a node that runs low. etcd: e2e once more, on a cluster whose stores
    /// are real etcds. released: data that a released version wrote, opened by this one. machine: the packages on emulated machines with systemd, cgroup v2 and AppArmor; takes hours. Without a
    /// word: all but the last.
    #[arg(value_parser = ["lint", "unit", "e2e", "chaos", "pressure", "etcd", "released", "machine"])]
    what: Vec<String>,
    /// Leave the test cluster up afterwards, to look at.
    #[arg(long)]
    keep: bool,
    /// Only the tests whose names have this word in them.
    #[arg(long, value_name = "WORD")]
    only: Option<String>,
}

/// Runs them. The first failing group ends the run, after its cluster has been taken down.
pub fn test(options: &Options) -> Result<()> {
    let steps = Steps::new();
    let wants = |what: &str| options.what.is_empty() || options.what.iter().any(|word| word == what);
    if wants("lint") {
        lint::lint()?;
    }
    if wants("unit") {
        // The suites that need a cluster are switched off in tests/Cargo.toml unless they are named.
        run::inherit(build::cargo().args(["test", "--workspace"]).args(&options.only))?;
    }
    if options.what.iter().any(|word| word == "machine") {
        run::inherit(Command::new("bash").arg(layout::repository()?.join("tests/machines/run")))?;
    }
    let mut clusters = Vec::new();
    let suites: Vec<&str> = ["e2e", "chaos"].into_iter().filter(|suite| wants(suite)).collect();
    if !suites.is_empty() {
        clusters.push((test_layout(None)?, suites));
    }
    if wants("pressure") {
        // Two nodes, of which the second has little memory.
        let small =
            Layout { nodes: 2, stores: 1, apiservers: 1, node_memory: vec!["node2=512Mi".to_owned()], ..test_layout(None)? };
        clusters.push((small, vec!["pressure"]));
    }
    if wants("etcd") {
        clusters.push((test_layout(Some(peers::etcd()?))?, vec!["e2e"]));
    }
    if wants("released") {
        clusters.push((Layout { nodes: 1, stores: 1, apiservers: 1, ..test_layout(None)? }, vec!["released"]));
    }
    if !clusters.is_empty() {
        on_clusters(&clusters, options)?;
    }
    eprintln!("\nAll done in {}", duration(steps.total()));
    Ok(())
}

/// A cluster of its own, beside any that runs already.
fn test_layout(etcd: Option<PathBuf>) -> Result<Layout> {
    Ok(Layout {
        cluster: "balsa-test".to_owned(),
        state: Some(layout::repository()?.join(".balsa/test")),
        nodes: 3,
        stores: 3,
        apiservers: 2,
        api_port: 6553,
        store_port: 2389,
        node_memory: Vec::new(),
        no_load_balancer: false,
        no_ingress: false,
        cni_conf: None,
        no_observer: false,
        otlp_endpoint: None,
        etcd,
    })
}

/// One after the other, on one engine. What is to be kept is the last cluster.
fn on_clusters(clusters: &[(Layout, Vec<&str>)], options: &Options) -> Result<()> {
    ensure(&[&KUBECTL, &CLIENT], &|text| eprintln!("  … {text}"))?;
    let state = test_layout(None)?.state_dir()?;
    let (_, engine_started) = engine::ensure(&state, &|_| {})?;
    // Beside the folder of the state, which goes with each cluster.
    let engine_file = state.with_file_name("test-engine.pid");
    if let Some(process) = engine_started {
        std::fs::write(&engine_file, process.to_string()).with_context(|| format!("{}", engine_file.display()))?;
    }
    let engine_file = engine_started.map(|_| engine_file);
    let given = std::env::var_os(ENGINE).map(PathBuf::from).filter(|file| file.exists());
    let last = clusters.len().saturating_sub(1);
    let result = clusters.iter().enumerate().try_for_each(|(number, (layout, suites))| {
        let options = Options { keep: options.keep && number == last, ..options.clone() };
        on_cluster(layout, suites, &options, engine_file.as_ref().or(given.as_ref()).map(PathBuf::as_path))
    });
    if let Some(file) = engine_file.filter(|_| !options.keep) {
        // Only the engine that this run started, or that its chaos tests started after it.
        let process = std::fs::read_to_string(&file).unwrap_or_default();
        run::output(Command::new("kill").arg(process.trim())).ok();
        std::fs::remove_file(&file).ok();
    }
    result
}

/// `engine_file` has the process id of the engine where it is ours.
fn on_cluster(layout: &Layout, suites: &[&str], options: &Options, engine_file: Option<&Path>) -> Result<()> {
    let wipe = down::Options { layout: layout.clone(), wipe: true };
    // What an interrupted run left behind.
    down::down(&wipe)?;
    if suites.contains(&"released") {
        unpack_released(&layout.state_dir()?)?;
    }
    let up_options = up::Options { layout: layout.clone(), profile: Profile::Dev, no_merge: true, wait: 300 };
    let result = up::up(&up_options).and_then(|()| run_suites(layout, suites, options.only.as_deref(), engine_file));
    if result.is_err() {
        save_logs(layout);
    }
    if options.keep {
        eprintln!("kept: KUBECONFIG={}", layout.kubeconfig()?.display());
        return result;
    }
    result.and(down::down(&wipe))
}

fn run_suites(layout: &Layout, suites: &[&str], only: Option<&str>, engine_file: Option<&Path>) -> Result<()> {
    let mut failed = Vec::new();
    let etcdctl = peers::etcdctl()?;
    for suite in suites {
        let mut cargo = build::cargo();
        cargo.args(["test", "--package", "balsa-tests", "--test", suite, "--", "--test-threads=2"]).args(only);
        if layout.etcd.is_some() {
            // These bring their own stores along: once is enough.
            cargo.args(["--skip", "store_alone", "--skip", "etcdctl::commands", "--skip", "go_client"]);
        }
        cargo.env("BALSA_TEST_STATE", layout.state_dir()?);
        cargo.env("BALSA_TEST_CLUSTER", &layout.cluster);
        cargo.env("BALSA_TEST_STORE_PORT", layout.store_port.to_string());
        cargo.env("BALSA_TEST_API_PORT", layout.api_port.to_string());
        cargo.env("BALSA_TEST_PROGRAM", std::env::current_exe()?);
        cargo.env("BALSA_TEST_ETCDCTL", &etcdctl);
        cargo.env("KUBECONFIG", layout.kubeconfig()?);
        cargo.env("BALSA_TEST_RELEASED", RELEASED);
        if let Some(file) = engine_file {
            cargo.env(ENGINE, file);
        }
        if run::inherit(&mut cargo).is_err() {
            failed.push(*suite);
        }
    }
    if !failed.is_empty() {
        bail!("failed: {}", failed.join(", "));
    }
    Ok(())
}

/// Fills a cluster's folder with what the released version has left.
fn unpack_released(state: &Path) -> Result<()> {
    let path = layout::repository()?.join("tests/released").join(RELEASED).join("state.tar.gz");
    let file = std::fs::File::open(&path).with_context(|| format!("{}", path.display()))?;
    tar::Archive::new(flate2::read::GzDecoder::new(file)).unpack(state).with_context(|| format!("{}", state.display()))
}

/// What the processes said, for whoever looks into a failure.
fn save_logs(layout: &Layout) {
    let Ok(folder) = layout.state_dir().map(|state| state.join("logs")) else { return };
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
