//! What the observer costs and how exact its stories are. Two clusters of its own take turns, one of them without an observer.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::disk::pki;
use balsa_cluster::docker::engine;
use balsa_cluster::state::select;
use balsa_cluster::support::runtime;
use balsa_host::run;
use serde_json::{Value, json};

use super::api::client::Client;
use super::cluster::watch::Lines;
use super::figures::{cpu_micros, percentile, print_line};
use super::memory;
use crate::program;

const PODS: &str = "/api/v1/namespaces/default/pods";
const REPLICA_SETS: &str = "/apis/apps/v1/namespaces/default/replicasets";
const EVENT_TIMEOUT: Duration = Duration::from_secs(120);
/// Pods whose story is compared with a client's clock.
const STORIES: usize = 15;
/// One round with a paused observer for this many with a running one.
const PAUSED_SHARE: u32 = 8;
const RESTARTS: u64 = 100;
const PAST_PODS: usize = 1000;

/// Measures and prints; both clusters are removed again.
pub fn measure(settings: &Settings, pods: usize, rounds: u32) -> Result<()> {
    ensure!(pods > 0 && rounds > 0, "--pods and --rounds must be at least 1");
    let (base, (_, state)) = (Layout::new(settings.clone()), select::select(settings, &[], false)?);
    let layouts = [("on", 200), ("off", 300)].map(|(name, offset)| Layout {
        cluster: format!("{}-observer-{name}", base.cluster),
        state: state.join(format!("observer-{name}")),
        api_port: base.api_port.saturating_add(offset),
        store_port: base.store_port.saturating_add(offset),
        no_observer: name == "off",
        no_ingress: true,
        no_load_balancer: true,
        ..base.clone()
    });
    let wipe = || layouts.iter().try_for_each(program::discard);
    wipe()?;
    let start = |layout: &Layout| program::up(&layout.settings());
    let result = layouts.iter().try_for_each(start).and_then(|()| runtime::new()?.block_on(compare(&layouts, pods, rounds)));
    let wiped = wipe();
    result.and(wiped)
}

async fn compare([on, off]: &[Layout; 2], pods: usize, rounds: u32) -> Result<()> {
    let container = on.container("observer");
    let process: u32 =
        run::output(&mut engine::docker(&["inspect", "--format", "{{.State.Pid}}", &container]))?.trim().parse()?;
    let mut clusters = [Cluster::connect(on).await?, Cluster::connect(off).await?];
    for cluster in &mut clusters {
        cluster.burst("warm-up", 6).await?;
    }
    clusters[0].stories().await?;
    clusters[0].stories_of_replicas().await?;
    let services = [memory::processes(on)?, memory::processes(off)?];
    let services_cpu = || services.each_ref().map(|side| side.iter().map(|(_, pid)| cpu_micros(*pid)).sum::<u64>());
    let (observer_before, services_before, machine_before) = (cpu_micros(process), services_cpu(), machine_cpu_micros());
    let mut bursts = [Vec::new(), Vec::new()];
    for round in 0..rounds as usize {
        // Each side comes first equally often.
        for side in [round % 2, 1 - round % 2] {
            bursts[side].push(clusters[side].turn(&format!("round-{round}"), pods).await?);
        }
    }
    let per_pod = |micros: u64| micros / (pods as u64 * u64::from(rounds));
    let [with, without] = services_cpu();
    print_line(&json!({
        "bench": "observer", "what": "cpu-us-per-pod", "observer": per_pod(cpu_micros(process) - observer_before),
        "services_on": per_pod(with - services_before[0]), "services_off": per_pod(without - services_before[1]),
        "machine": per_pod(machine_cpu_micros() - machine_before) / 2, "observer_rss_mib": memory::resident(process) >> 20,
    }));
    let rate = |burst: &Vec<f64>| pods as f64 * 1e3 / percentile(burst, 100.0);
    let p99 = |burst: &Vec<f64>| percentile(burst, 99.0);
    let [with, without] = &bursts;
    print_line(&json!({
        "bench": "observer", "what": "on-against-off", "rounds": rounds,
        "per_s_percent": difference(with.iter().map(rate).zip(without.iter().map(rate))),
        "p99_percent": difference(with.iter().map(p99).zip(without.iter().map(p99))),
    }));
    let docker = |verb| run::output(&mut engine::docker(&[verb, &container]));
    docker("pause")?;
    let mut paused = Vec::new();
    for round in 0..rounds.div_ceil(PAUSED_SHARE) {
        paused.push(clusters[0].turn(&format!("paused-{round}"), pods).await);
    }
    docker("unpause")?;
    let paused = paused.into_iter().collect::<Result<Vec<_>>>()?;
    for (side, bursts) in [("on", with), ("off", without), ("paused", &paused)] {
        print_line(&json!({
            "bench": "observer", "what": "pods-at-once", "observer": side, "pods": pods, "rounds": bursts.len(),
            "per_s": spread(bursts.iter().map(rate)), "p99_ms": spread(bursts.iter().map(p99)),
        }));
    }
    clusters[0].many_restarts().await?;
    clusters[0].many_pods().await
}

/// CPU time of the whole machine so far: most of a pod's cost is in short-lived processes and the kernel.
fn machine_cpu_micros() -> u64 {
    let stat = std::fs::read_to_string("/proc/stat").unwrap_or_default();
    let ticks: Vec<u64> = stat.split_whitespace().skip(1).map_while(|field| field.parse().ok()).collect();
    // user, nice, system, irq and softirq of proc(5), in ticks of 10 ms.
    [0, 1, 2, 5, 6].iter().filter_map(|field| ticks.get(*field)).sum::<u64>() * 10_000
}

/// By how many percent the first figure of each pair exceeds the second: the geometric mean, and two standard errors to each side.
fn difference(pairs: impl Iterator<Item = (f64, f64)>) -> Value {
    let logs: Vec<f64> = pairs.map(|(first, second)| (first / second).ln()).collect();
    let count = logs.len() as f64;
    let mean = logs.iter().sum::<f64>() / count;
    let error = (logs.iter().map(|log| (log - mean).powi(2)).sum::<f64>() / (count - 1.0) / count).sqrt();
    let percent = |log: f64| (log.exp_m1() * 1e3).round() / 10.0;
    json!({"mean": percent(mean), "low": percent(mean - 2.0 * error), "high": percent(mean + 2.0 * error)})
}

fn spread(sample: impl Iterator<Item = f64>) -> Value {
    let mut sample: Vec<f64> = sample.map(|value| (value * 100.0).round() / 100.0).collect();
    sample.sort_by(f64::total_cmp);
    json!({"min": sample.first(), "median": percentile(&sample, 50.0), "max": sample.last()})
}

fn pod(name: &str) -> Value {
    let container =
        json!({"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", "trap exit TERM; sleep 1000 & wait"]});
    json!({"metadata": {"name": name}, "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]}})
}

fn is_ready(event: &Value) -> bool {
    event["object"]["status"]["containerStatuses"][0]["ready"] == true
}

fn millis(since: Instant) -> f64 {
    since.elapsed().as_secs_f64() * 1e3
}

struct Cluster<'a> {
    layout: &'a Layout,
    client: Client,
    watch: Lines,
}

impl<'a> Cluster<'a> {
    async fn connect(layout: &'a Layout) -> Result<Self> {
        let (identity, port) = (pki::admin(layout)?.1, layout.api_port_of(0));
        let watch = Lines::from_now(Client::connect(&identity, port).await?, PODS, "labelSelector=").await?;
        Ok(Self { layout, client: Client::connect(&identity, port).await?, watch })
    }

    /// Milliseconds from `since` to the first matching watch event of each of `count` pods, ascending.
    async fn await_pods(&mut self, count: usize, since: Instant, matches: impl Fn(&Value) -> bool) -> Result<Vec<f64>> {
        let (mut names, mut times) = (BTreeSet::new(), Vec::new());
        while times.len() < count {
            let line = tokio::time::timeout(EVENT_TIMEOUT, self.watch.next()).await.context("the pods make no progress")??;
            let received = millis(since);
            let event: Value = serde_json::from_slice(line)?;
            if matches(&event) && names.insert(event["object"]["metadata"]["name"].to_string()) {
                times.push(received);
            }
        }
        Ok(times)
    }

    async fn start_pods(&mut self, prefix: &str, count: usize) -> Result<Vec<f64>> {
        let bodies: Vec<String> = (0..count).map(|number| pod(&format!("{prefix}-{number}")).to_string()).collect();
        let started = Instant::now();
        for body in bodies {
            self.client.done("POST", PODS, Some(body)).await?;
        }
        self.await_pods(count, started, is_ready).await
    }

    async fn delete_pods(&mut self, count: usize) -> Result<()> {
        self.client.done("DELETE", PODS, None).await?;
        self.await_pods(count, Instant::now(), |event| event["type"] == "DELETED").await.map(drop)
    }

    async fn burst(&mut self, prefix: &str, count: usize) -> Result<Vec<f64>> {
        let latencies = self.start_pods(prefix, count).await?;
        self.delete_pods(count).await.map(|()| latencies)
    }

    /// A burst, and a pause in which the observer and the engine finish its work.
    async fn turn(&mut self, prefix: &str, count: usize) -> Result<Vec<f64>> {
        let latencies = self.burst(prefix, count).await?;
        tokio::time::sleep(Duration::from_millis(500)).await;
        Ok(latencies)
    }

    /// Runs a `balsa` command once the observer has caught up; returns its output and its milliseconds.
    async fn balsa(&self, verb: &str, arguments: &[&str]) -> Result<(String, f64)> {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let mut command = Command::new(program::path()?);
        command.args([verb, "--cluster", &self.layout.cluster, "--api-port", &self.layout.api_port.to_string(), "--state"]);
        let started = Instant::now();
        let output = run::output(command.arg(&self.layout.state).args(arguments))?;
        Ok((output, millis(started)))
    }

    /// Of a pod's story: its milliseconds, the percentage in named steps, and how many processes those belong to.
    async fn story(&self, pod: &str) -> Result<[f64; 3]> {
        let story: Value = serde_json::from_str(&self.balsa("story", &[pod, "-o", "json"]).await?.0)?;
        let mut by_process: BTreeMap<&str, f64> = BTreeMap::new();
        for segment in story["segments"].as_array().into_iter().flatten() {
            let took_ms = segment["took_us"].as_f64().unwrap_or_default() / 1e3;
            *by_process.entry(segment["process"].as_str().unwrap_or_default()).or_default() += took_ms;
        }
        let total: f64 = by_process.values().sum();
        let unnamed = by_process.remove("").unwrap_or_default();
        Ok([total, 100.0 - 100.0 * unnamed / total, by_process.len() as f64])
    }

    /// Stories of pods that a controller creates, one at a time.
    async fn stories_of_replicas(&mut self) -> Result<()> {
        let labels = json!({"app": "story"});
        let template = json!({"metadata": {"labels": labels}, "spec": pod("")["spec"]});
        let spec = json!({"replicas": 0, "selector": {"matchLabels": labels}, "template": template});
        self.client.done("POST", REPLICA_SETS, Some(json!({"metadata": {"name": "story"}, "spec": spec}).to_string())).await?;
        let (set, mut figures) = (format!("{REPLICA_SETS}/story"), Vec::new());
        for replicas in 1..=STORIES {
            self.client.done("PATCH", &set, Some(json!({"spec": {"replicas": replicas}}).to_string())).await?;
            self.await_pods(1, Instant::now(), is_ready).await?;
        }
        let list: Value = serde_json::from_slice(&self.client.done("GET", PODS, None).await?)?;
        for pod in list["items"].as_array().into_iter().flatten() {
            figures.push(self.story(balsa_api::cursor::text(pod, "metadata.name")).await?);
        }
        let column = |index: usize| spread(figures.iter().map(|row| row[index]));
        print_line(&json!({
            "bench": "observer", "what": "story-of-a-replica", "pods": STORIES, "in_named_steps_percent": column(1), "processes": column(2),
        }));
        self.client.done("DELETE", &set, None).await?;
        self.await_pods(STORIES, Instant::now(), |event| event["type"] == "DELETED").await.map(drop)
    }

    /// The story of a pod's start beside what the client that created it measured.
    async fn stories(&mut self) -> Result<()> {
        let mut figures = Vec::new();
        for number in 0..STORIES {
            let client_ms: f64 = self.start_pods(&format!("story-{number}"), 1).await?.iter().sum();
            let [total, named, processes] = self.story(&format!("story-{number}-0")).await?;
            let error = 100.0 * (client_ms - total).abs() / client_ms;
            figures.push([client_ms, error, named, processes]);
        }
        let column = |index: usize| spread(figures.iter().map(|row| row[index]));
        print_line(&json!({
            "bench": "observer", "what": "story-of-a-start", "pods": STORIES, "client_ms": column(0),
            "difference_percent": column(1), "in_named_steps_percent": column(2), "processes": column(3),
        }));
        self.delete_pods(STORIES).await
    }

    async fn many_restarts(&mut self) -> Result<()> {
        let mut crashing = pod("restarts");
        let container = &mut crashing["spec"]["containers"][0];
        container["command"] = json!(["false"]);
        // This action restarts without back-off.
        container["restartPolicy"] = json!("Never");
        container["restartPolicyRules"] =
            json!([{"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [1]}}]);
        self.client.done("POST", PODS, Some(crashing.to_string())).await?;
        let restarts = |event: &Value| event["object"]["status"]["containerStatuses"][0]["restartCount"].as_u64();
        self.await_pods(1, Instant::now(), |event| restarts(event) >= Some(RESTARTS)).await?;
        self.delete_pods(1).await?;
        let (_, took) = self.balsa("story", &["restarts"]).await?;
        print_line(&json!({"bench": "observer", "what": "story-of-restarts", "restarts": RESTARTS, "ms": took}));
        Ok(())
    }

    async fn many_pods(&mut self) -> Result<()> {
        let mut last = Value::Null;
        for number in 0..PAST_PODS {
            let mut pending = pod(&format!("past-{number}"));
            pending["spec"]["schedulerName"] = json!("none");
            last = serde_json::from_slice(&self.client.done("POST", PODS, Some(pending.to_string())).await?)?;
        }
        self.delete_pods(PAST_PODS).await?;
        let revision = format!("rev:{}", last["metadata"]["resourceVersion"].as_str().unwrap_or_default());
        let (table, took) = self.balsa("at", &[&revision, "--", "kubectl", "get", "pods", "--no-headers"]).await?;
        print_line(&json!({"bench": "observer", "what": "kubectl-in-the-past", "pods": table.lines().count(), "ms": took}));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_ignores_drift_that_both_sides_share() {
        assert_eq!(difference([(1.1, 1.0), (5.5, 5.0)].into_iter()), json!({"mean": 10.0, "low": 10.0, "high": 10.0}));
        assert_eq!(difference([(2.0, 1.0), (1.0, 2.0)].into_iter()), json!({"mean": 0.0, "low": -75.0, "high": 300.0}));
    }
}
