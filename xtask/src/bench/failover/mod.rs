//! From the fault of a store's leader to the next acknowledged write, beside etcd: three members with default settings.
//!
//! A client begins a write at a fixed interval without waiting for the last, so no timeout of its own is measured.

mod cut;
pub mod scheduler;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::state::select;
use balsa_cluster::support::runtime;
use balsa_process::identity::names;
use balsa_proto::etcd::etcdserverpb::PutRequest;
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::api::system::{self, System};
use super::figures::{joined, percentile, print_line};
use super::load;
use super::members::{self, Members};

const LIMIT: Duration = Duration::from_secs(30);
const PUT_INTERVAL: Duration = Duration::from_millis(5);
/// Longer than a start of kubectl takes.
const KUBECTL_INTERVAL: Duration = Duration::from_millis(100);
/// Each with its signal; without one, the leader's packets are dropped.
const FAULTS: [(&str, Option<Signal>); 3] = [("killed", Some(Signal::KILL)), ("paused", Some(Signal::STOP)), ("cut-off", None)];

/// Measures each fault `rounds` times, each time on a new cluster, and prints. `only` has prefixes of names such as `kubectl-paused`.
pub fn measure(store: &members::Store, apiserver: Option<PathBuf>, rounds: u32, only: &[String]) -> Result<()> {
    let (runtime, folder) = (runtime::new()?, select::repository()?.join("target/bench"));
    for (leader, signal) in FAULTS {
        let wants = |client| super::is_wanted(only, &format!("{client}-{leader}"));
        if signal.is_none()
            && (wants("put") || wants("kubectl"))
            && let Err(error) = cut_off(0)
        {
            eprintln!("{leader} is not measured: {error:#}");
            continue;
        }
        let fault = |round| Fault { signal, round };
        let row =
            |client| Row { about: json!({"bench": "failover", "client": client, "leader": leader}), folder: &folder, rounds };
        if wants("put") {
            row("put").measure(
                &members::systems(store)?,
                |side| side.0.name(),
                |(system, program), round| {
                    runtime.block_on(by_put(&Members::start(*system, program, &folder, 3, 21_700)?, fault(round)))
                },
            )?;
        }
        if wants("kubectl") {
            let Some(kubectl) = super::cluster::peer("kubectl")? else {
                eprintln!("kubectl-{leader} is not measured: no kubectl in target/peers or on PATH");
                continue;
            };
            row("kubectl").measure(
                &system::programs(store, apiserver.clone())?,
                |side| side.name,
                |programs, round| {
                    let system = runtime.block_on(System::start(programs, &folder, 3))?;
                    runtime.block_on(by_kubectl(&system, &kubectl, fault(round)))
                },
            )?;
        }
    }
    std::fs::remove_dir_all(&folder).ok();
    Ok(())
}

/// One fault and one client, on sides that take turns.
struct Row<'a> {
    about: Value,
    folder: &'a Path,
    rounds: u32,
}

impl Row<'_> {
    fn measure<S>(&self, sides: &[S], name: fn(&S) -> &str, outage: impl Fn(&S, u32) -> Result<Duration>) -> Result<()> {
        let mut times = vec![Vec::new(); sides.len()];
        for round in 0..self.rounds {
            for (side, times) in sides.iter().zip(&mut times) {
                std::fs::remove_dir_all(self.folder).ok();
                times.push(outage(side, round).with_context(|| format!("{}, round {round}", name(side)))?);
            }
        }
        for (side, times) in sides.iter().zip(times) {
            print_times(&joined(&self.about, json!({"system": name(side)})), times);
        }
        Ok(())
    }
}

fn print_times(about: &Value, mut times: Vec<Duration>) {
    times.sort();
    let times: Vec<f64> = times.iter().map(|time| time.as_secs_f64() * 1e3).collect();
    let [best, median, worst] = [0.0, 50.0, 100.0].map(|percent| percentile(&times, percent).round());
    print_line(&joined(about, json!({"rounds": times.len(), "best_ms": best, "median_ms": median, "worst_ms": worst})));
}

async fn leader(members: &Members) -> Result<usize> {
    let leader = load::leader(&members.endpoints).await?;
    members.endpoints.iter().position(|endpoint| *endpoint == leader).context("the leader is no member")
}

fn send(signal: Signal, process: Option<(String, u32)>) -> Result<()> {
    let process =
        process.and_then(|(_, id)| Pid::from_raw(id.try_into().ok()?)).context("the leader has no process on this machine")?;
    kill_process(process, signal).context("cannot signal the leader")
}

fn cut_off(member: usize) -> Result<cut::Cut> {
    cut::Cut::new(members::group(member).context("dropping packets needs root")?)
}

/// Puts go to a follower.
async fn by_put(members: &Members, fault: Fault) -> Result<Duration> {
    let follower = &members.endpoints[(leader(members).await? + 1 + fault.round as usize % 2) % 3];
    let client = KvClient::new(load::connect(follower).await?);
    let put = || {
        let mut client = client.clone();
        async move { Ok(client.put(PutRequest { key: "k".into(), value: "v".into(), ..PutRequest::default() }).await.map(drop)?) }
    };
    fault.outage(members, PUT_INTERVAL, put).await
}

/// The API server knows all three members.
async fn by_kubectl(system: &System, kubectl: &Path, fault: Fault) -> Result<Duration> {
    let kubeconfig = system.kubeconfig("kubectl", &system.identity("kubectl", "kubectl", &[names::MASTERS])?)?;
    let number = std::cell::Cell::new(0);
    let create = || {
        let mut command = tokio::process::Command::new(kubectl);
        command.args(["create", "namespace", &format!("n{}", number.replace(number.get() + 1))]);
        command.env("KUBECONFIG", &kubeconfig).env("KUBECACHEDIR", system.folder().join("cache")).kill_on_drop(true);
        async move {
            let output = command.output().await?;
            ensure!(output.status.success(), "kubectl: {}", String::from_utf8_lossy(&output.stderr));
            Ok(())
        }
    };
    fault.outage(&system.stores, KUBECTL_INTERVAL, create).await
}

struct Fault {
    signal: Option<Signal>,
    round: u32,
}

impl Fault {
    async fn outage<F>(&self, members: &Members, interval: Duration, write: impl Fn() -> F) -> Result<Duration>
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        // Each round meets the members' timers at another point.
        let warm = Instant::now() + Duration::from_millis(300 + u64::from(self.round) * 37 % 200);
        while Instant::now() < warm {
            write().await.context("a write before the fault")?;
        }
        let leader = leader(members).await?;
        if let Some(signal) = self.signal {
            send(signal, members.processes().nth(leader))?;
            return first_success(interval, write).await;
        }
        let _cut = cut_off(leader)?;
        first_success(interval, write).await
    }
}

async fn first_success<F>(interval: Duration, write: impl Fn() -> F) -> Result<Duration>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let (began, mut writes) = (Instant::now(), JoinSet::new());
    // A signal has taken effect before the first write.
    let mut ticks = tokio::time::interval_at((began + PUT_INTERVAL).into(), interval);
    while began.elapsed() < LIMIT {
        tokio::select! {
            _ = ticks.tick() => drop(writes.spawn(write())),
            Some(answer) = writes.join_next() => if matches!(answer, Ok(Ok(()))) { return Ok(began.elapsed()) },
        }
    }
    anyhow::bail!("no write was acknowledged within {LIMIT:?} of the fault")
}
