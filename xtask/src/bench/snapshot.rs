//! `bench snapshot`: how long a save freezes pods, a restore and a wipe beside a baseline's, and how time and memory grow with the data.
//!
//! It has a cluster of the default shape to itself. The engine has to be on this machine, for the memory of the helper.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::connect::access::Access;
use balsa_cluster::connect::health;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::docker::engine;
use balsa_cluster::state::select::Flags;
use balsa_cluster::support::runtime;
use balsa_host::run;
use balsa_tests::snapshot::{claim, deployment, pod_with_claim};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::figures::{joined, percentile, print_line};
use super::{is_wanted, memory};
use crate::program;

/// Of the cluster, and of its snapshot.
const NAME: &str = "balsa-bench-snapshot";
const PODS: usize = 10;
const WRITING_PODS: usize = 3;
/// Both ignore SIGTERM, as a container's first process does by default.
const IDLE: &str = "sleep 100000";
const WRITE: &str = "while sleep 0.1; do head -c 1000 /dev/urandom >>/v/log; done";
const POLL: Duration = Duration::from_millis(50);

/// The data of all pods together.
#[derive(Clone, Copy)]
struct Size {
    megabytes: usize,
    files: usize,
}

const USUAL: Size = Size { megabytes: 100, files: 1000 };
const GROWING: [Size; 2] = [Size { megabytes: 100, files: 10_000 }, Size { megabytes: 1000, files: 100_000 }];

/// The measured program. Its cluster and snapshot are deleted when this is dropped.
struct Balsa {
    program: PathBuf,
    folder: TempDir,
}

impl Balsa {
    fn command(&self, words: &[&str]) -> Command {
        let mut command = program::in_folder(&self.program, self.folder.path(), NAME);
        command.args(words);
        command
    }

    fn run(&self, words: &[&str]) -> Result<String> {
        Ok(run::output(&mut self.command(words))?)
    }

    /// Runs `snapshot WORDS`. Returns its time and its peaks of memory, which are sampled.
    fn watch(&self, words: &[&str]) -> Result<Value> {
        let log = self.folder.path().join("log");
        let output = File::create(&log)?;
        let started = Instant::now();
        let mut child = self.command(&["snapshot"]).args(words).stdout(output.try_clone()?).stderr(output).spawn()?;
        let mut command_peak = None;
        let mut helper_peak = None;
        while child.try_wait()?.is_none() {
            command_peak = command_peak.max(peak_mib(child.id()));
            helper_peak = helper_peak.max(helpers().filter_map(peak_mib).max());
            thread::sleep(POLL);
        }
        ensure!(child.wait()?.success(), "snapshot {words:?} failed: {}", fs::read_to_string(log)?);
        Ok(json!({
            "verb": words.first(), "seconds": started.elapsed().as_secs_f64(),
            "command_peak_rss_mib": command_peak, "helper_peak_rss_mib": helper_peak,
        }))
    }

    fn frozen_seconds(&self) -> Result<f64> {
        let listed: Vec<Value> = serde_json::from_str(&self.run(&["snapshot", "list", "-o", "json"])?)?;
        let snapshot = listed.iter().find(|snapshot| snapshot["name"] == NAME).context("the snapshot is not listed")?;
        snapshot["frozenSeconds"].as_f64().context("the snapshot has no frozenSeconds")
    }

    fn clean(&self) {
        self.run(&["down", "--wipe", "--grace=0"]).ok();
        self.run(&["snapshot", "delete", NAME]).ok();
    }
}

impl Drop for Balsa {
    fn drop(&mut self) {
        self.clean();
    }
}

fn peak_mib(process: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    Some(memory::kibibytes(&status, "VmHWM:")? / 1024)
}

fn helpers() -> impl Iterator<Item = u32> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes
        .filter(|entry| fs::read(entry.path().join("cmdline")).is_ok_and(|line| line.starts_with(b"/balsa\0snapshot-worker")))
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// The ids of the pods' containers that run now.
fn running_containers() -> Result<BTreeSet<String>> {
    let cluster = format!("--filter=label=balsa.cluster={NAME}");
    let words = ["ps", "--quiet", "--no-trunc", &cluster, "--filter=label=balsa.container=c"];
    Ok(run::output(&mut engine::docker(&words))?.lines().map(str::to_owned).collect())
}

/// Waits until each pod is Ready in a container that runs. Right after a start, the status still names the old containers.
fn wait_until_ready(layout: &Layout) -> Result<()> {
    let runtime = runtime::new()?;
    let api = Access::direct(layout)?.client(layout);
    let deadline = Instant::now() + Duration::from_secs(300);
    let id = |status: ContainerStatus| Some(status.container_id?.rsplit('/').next()?.to_owned());
    let mut last = BTreeSet::new();
    loop {
        let pods = runtime.block_on(api.list::<Pod>("default"))?;
        let statuses = pods.into_iter().filter_map(|pod| pod.status?.container_statuses?.pop());
        let ready: BTreeSet<String> = statuses.filter(|status| status.ready).filter_map(id).collect();
        // Asking the engine each time would slow down the pods' start.
        if ready.len() == PODS && ready != last && ready == running_containers()? {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "the pods are not Ready in running containers");
        last = ready;
        thread::sleep(POLL);
    }
}

fn start(balsa: &Balsa) -> Result<Layout> {
    balsa.clean();
    balsa.run(&["up"])?;
    let layout = Flags::from(Settings { cluster: Some(NAME.to_owned()), ..Settings::default() }).find()?;
    let runtime = runtime::new()?;
    let api = Access::direct(&layout)?.client(&layout);
    for number in 0..PODS {
        let name = format!("data{number}");
        let script = if number < WRITING_PODS { WRITE } else { IDLE };
        for object in [claim(&name), deployment(&name, &pod_with_claim(script, &name))] {
            runtime.block_on(api.create("default", &object))?;
        }
    }
    wait_until_ready(&layout)?;
    Ok(layout)
}

/// Replaces the pods' data by random bytes, which cannot be compressed.
fn fill(size: Size) -> Result<()> {
    let bytes = size.megabytes * 1_000_000 / size.files;
    let files = size.files / PODS;
    // Not by `split`: a program outside its checkout may use the distribution's busybox, which lacks it.
    let write = format!("for file in $(seq {files}); do head -c {bytes} /dev/urandom >$file; done; test -s {files}");
    let script = format!("rm -rf /v/files; mkdir /v/files; cd /v/files; {write}; sync -f .");
    for container in running_containers()? {
        run::output(&mut engine::docker(&["exec", &container, "sh", "-ec", &script]))?;
    }
    Ok(())
}

/// Seconds from the start of these commands until the pods are Ready in new containers.
fn seconds_to_ready(balsa: &Balsa, layout: &Layout, commands: &[&[&str]]) -> Result<f64> {
    let old = running_containers()?;
    let started = Instant::now();
    for words in commands {
        balsa.run(words)?;
    }
    wait_until_ready(layout)?;
    let seconds = started.elapsed().as_secs_f64();
    ensure!(old.is_disjoint(&running_containers()?), "a pod has kept its container across {commands:?}");
    Ok(seconds)
}

/// Times a save, a restore, a restart and a wipe of a new cluster, and prints them. Returns the restore's ratio to the restart.
fn one_round(balsa: &Balsa, about: &Value) -> Result<f64> {
    let layout = start(balsa)?;
    fill(USUAL)?;
    let save = balsa.watch(&["save", NAME])?;
    let restore = seconds_to_ready(balsa, &layout, &[&["snapshot", "restore", NAME]])?;
    let restart = seconds_to_ready(balsa, &layout, &[&["down", "--grace=0"], &["up"]])?;
    let started = Instant::now();
    balsa.run(&["down", "--wipe"])?;
    let figures = json!({
        "wipe_seconds": started.elapsed().as_secs_f64(), "restore_seconds": restore, "down_and_up_seconds": restart,
        "save_seconds": save["seconds"], "frozen_seconds": balsa.frozen_seconds()?,
    });
    print_line(&joined(about, figures));
    Ok(restore / restart)
}

/// What an election would change: each store's Raft term, and the holders of the leaders' Leases.
async fn leadership(layout: &Layout) -> Result<Value> {
    let access = Access::direct(layout)?;
    let replies = health::stores(layout, &access, 1..=layout.stores).await;
    let terms = replies.into_iter().map(|reply| Ok(reply.status?.raft_term)).collect::<Result<Vec<_>>>()?;
    let mut leases = BTreeMap::new();
    for lease in access.client(layout).list::<Lease>("kube-system").await? {
        let spec = lease.spec.unwrap_or_default();
        let holder = json!({"holder": spec.holder_identity, "since": spec.acquire_time, "transitions": spec.lease_transitions});
        leases.insert(lease.metadata.name.unwrap_or_default(), holder);
    }
    ensure!(!leases.is_empty(), "kube-system has no Lease");
    Ok(json!({"raft_terms": terms, "leases": leases}))
}

fn each_verb(balsa: &Balsa, layout: &Layout, size: Size) -> Result<()> {
    // A Lease from before the last start, or one that was lost in the save, changes hands within this time.
    let leadership = || {
        thread::sleep(Duration::from_secs(20));
        runtime::new()?.block_on(leadership(layout))
    };
    let about = json!({"bench": "snapshot-growth", "megabytes": size.megabytes, "files": size.files});
    let print = |figures| print_line(&joined(&about, figures));
    fill(size)?;
    let before = leadership()?;
    print(joined(&balsa.watch(&["save", NAME])?, json!({"frozen_seconds": balsa.frozen_seconds()?})));
    let after = leadership()?;
    print(json!({"had_election": before != after, "before_save": before, "after_save": after}));

    print(balsa.watch(&["restore", NAME])?);
    wait_until_ready(layout)?;
    let file = balsa.folder.path().join("file");
    print(joined(&balsa.watch(&["export", NAME, "file"])?, json!({"file_bytes": fs::metadata(&file)?.len()})));
    balsa.run(&["snapshot", "delete", NAME])?;
    print(balsa.watch(&["import", "file"])?);
    balsa.run(&["snapshot", "delete", NAME])?;
    Ok(fs::remove_file(file)?)
}

/// Measures and prints. The workloads are `restore` and `growth`.
pub fn measure(program: &Path, baseline: Option<&Path>, rounds: u32, only: &[String]) -> Result<()> {
    let open = |program| anyhow::Ok(Balsa { program: std::path::absolute(program)?, folder: tempfile::tempdir()? });
    if is_wanted(only, "restore") {
        let about = json!({"bench": "snapshot-restore", "pods": PODS, "megabytes": USUAL.megabytes, "files": USUAL.files});
        let mut ratios = Vec::new();
        for round in 0..rounds {
            ratios.push(one_round(&open(program)?, &joined(&about, json!({"system": "balsa", "round": round})))?);
            if let Some(baseline) = baseline {
                one_round(&open(baseline)?, &joined(&about, json!({"system": "baseline", "round": round})))?;
            }
        }
        ratios.sort_by(f64::total_cmp);
        print_line(&joined(&about, json!({"median_ratio": percentile(&ratios, 50.0)})));
    }
    if is_wanted(only, "growth") {
        let balsa = open(program)?;
        let layout = start(&balsa)?;
        for size in GROWING {
            each_verb(&balsa, &layout, size)?;
        }
    }
    Ok(())
}
