//! What the observer costs. Two clusters of its own take turns, one of them without an observer.

use std::collections::BTreeSet;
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
const EVENT_TIMEOUT: Duration = Duration::from_secs(120);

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
    for (side, bursts) in [("on", with), ("off", without)] {
        print_line(&json!({
            "bench": "observer", "what": "pods-at-once", "observer": side, "pods": pods, "rounds": bursts.len(),
            "per_s": spread(bursts.iter().map(rate)), "p99_ms": spread(bursts.iter().map(p99)),
        }));
    }
    Ok(())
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

struct Cluster {
    client: Client,
    watch: Lines,
}

impl Cluster {
    async fn connect(layout: &Layout) -> Result<Self> {
        let (identity, port) = (pki::admin(layout)?.1, layout.api_port_of(0));
        let watch = Lines::from_now(Client::connect(&identity, port).await?, PODS, "labelSelector=").await?;
        Ok(Self { client: Client::connect(&identity, port).await?, watch })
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
