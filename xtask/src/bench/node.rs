//! One node of a running cluster: many pods at once beside the engine's own best, and what its agent costs with many idle
//! pods and with none.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::docker::engine;
use balsa_cluster::support::runtime;
use balsa_host::run;
use balsa_process::tls::{TlsFiles, TlsIdentity};
use serde_json::{Value, json};

use super::api::client::Client;
use super::cluster::watch::Lines;
use super::figures::{cpu_micros, percentile, print_line};
use super::memory;

const IMAGE: &str = "balsa/busybox:1";
/// Starts at once where the engine is measured alone: more made it no faster.
const STARTS: usize = 4;
/// How long the agent is looked at while nothing happens.
const IDLE: Duration = Duration::from_secs(60);
const LIMIT: Duration = Duration::from_secs(600);

/// Measures and prints; everything that was made is taken away again.
pub fn measure(layout: &Layout, count: usize, rounds: u32) -> Result<()> {
    ensure!(count <= 100, "a node takes 110 pods; give --pods 100 or fewer");
    let pki = layout.state.join("pki");
    let admin = TlsFiles { ca: pki.join("ca.crt"), cert: pki.join("admin.crt"), key: pki.join("admin.key") };
    let identity = admin.load().with_context(|| format!("is a cluster up? `{} up`", balsa_cluster::command()))?;
    let node = layout.node_names().pop().context("no node")?;
    let id = run::output(&mut engine::docker(&["inspect", "--format", "{{.State.Pid}}", &layout.container(&node)]))?;
    let bench = Bench { identity, port: layout.api_port_of(0), node, agent: id.trim().parse()?, count };
    let runtime = runtime::new()?;
    idle(&bench, "agent-before", 0);
    for round in 0..rounds {
        docker(layout, count, round)?;
        runtime.block_on(bench.pods(round))?;
    }
    idle(&bench, "agent-afterwards", 0);
    Ok(())
}

/// `docker run` of as many containers, four at a time.
fn docker(layout: &Layout, count: usize, round: u32) -> Result<()> {
    let name = |number: usize| layout.container(&format!("bench-{number}"));
    let started = Instant::now();
    let next = std::sync::atomic::AtomicUsize::new(0);
    let made: Result<Vec<()>> = std::thread::scope(|scope| {
        let start = || loop {
            let number = next.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            if number >= count {
                return Ok(());
            }
            run::output(&mut engine::docker(&[
                "run",
                "--pull=never",
                "--detach",
                "--name",
                &name(number),
                IMAGE,
                "sleep",
                "100000",
            ]))?;
        };
        let starters: Vec<_> = (0..STARTS).map(|_| scope.spawn(start)).collect();
        starters.into_iter().map(|starter| starter.join().unwrap_or_else(|_| bail!("a starter panicked"))).collect()
    });
    let seconds = started.elapsed().as_secs_f64();
    let names: Vec<String> = (0..count).map(name).collect();
    let mut remove = vec!["rm", "--force", "--volumes"];
    remove.extend(names.iter().map(String::as_str));
    let removed = Instant::now();
    // Those that were never made are as good as removed.
    run::output(&mut engine::docker(&remove)).ok();
    made?;
    print_line(&json!({
        "bench": "node", "what": "docker-run", "round": round, "count": count, "at_once": STARTS, "seconds": seconds,
        "per_s": count as f64 / seconds, "removed_s": removed.elapsed().as_secs_f64(), "load_average": balsa_host::load_average(),
    }));
    Ok(())
}

/// What the agent uses while nothing happens.
fn idle(bench: &Bench, what: &str, pods: usize) {
    let (before, started) = (cpu_micros(bench.agent), Instant::now());
    std::thread::sleep(IDLE);
    let used = cpu_micros(bench.agent).saturating_sub(before) as f64 / 1e6;
    print_line(&json!({
        "bench": "node", "what": what, "pods": pods, "cpu_percent": 100.0 * used / started.elapsed().as_secs_f64(),
        "rss_mib": memory::resident(bench.agent) as f64 / f64::from(1 << 20),
    }));
}

struct Bench {
    identity: TlsIdentity,
    port: u16,
    node: String,
    /// Process of the node's agent.
    agent: u32,
    count: usize,
}

const PODS: &str = "/api/v1/namespaces/default/pods";

/// What has been seen of the pods.
#[derive(Default)]
struct Seen {
    running: BTreeMap<String, Instant>,
    ended: BTreeMap<String, Instant>,
    gone: BTreeMap<String, Instant>,
}

impl Seen {
    fn take(&mut self, event: &Value) {
        let (now, object) = (Instant::now(), &event["object"]);
        let Some(name) = object["metadata"]["name"].as_str() else { return };
        if event["type"] == "DELETED" {
            self.gone.entry(name.to_owned()).or_insert(now);
            return;
        }
        match object["status"]["phase"].as_str() {
            Some("Running") => drop(self.running.entry(name.to_owned()).or_insert(now)),
            Some(phase) if balsa_api::pod::is_terminal_phase(phase) => drop(self.ended.entry(name.to_owned()).or_insert(now)),
            _ => {}
        }
    }
}

/// Reads events until it is so.
async fn until(lines: &mut Lines, seen: &mut Seen, what: &str, mut so: impl FnMut(&Seen) -> bool) -> Result<()> {
    let deadline = Instant::now() + LIMIT;
    while !so(seen) {
        let left = deadline.saturating_duration_since(Instant::now());
        let line = tokio::time::timeout(left, lines.next()).await.with_context(|| format!("not within {LIMIT:?}: {what}"))??;
        seen.take(&serde_json::from_slice(line)?);
    }
    Ok(())
}

impl Bench {
    async fn pods(&self, round: u32) -> Result<()> {
        let client = Client::connect(&self.identity, self.port).await?;
        let watching = Client::connect(&self.identity, self.port).await?;
        let mut lines = Lines::from_now(watching, PODS, "labelSelector=bench%3Dnode").await?;
        let mut seen = Seen::default();
        let done = self.live(&client, &mut lines, &mut seen, round).await;
        // Also after a failure nothing is left.
        let started = Instant::now();
        let options = json!({"gracePeriodSeconds": 0}).to_string();
        client.done("DELETE", &format!("{PODS}?labelSelector=bench%3Dnode"), Some(options)).await?;
        done?;
        let count = self.count;
        until(&mut lines, &mut seen, "all pods are gone", |seen| seen.gone.len() >= count).await?;
        print_line(&json!({
            "bench": "node", "what": "pods-gone", "round": round, "count": count, "seconds": started.elapsed().as_secs_f64(),
        }));
        Ok(())
    }

    async fn live(&self, client: &Client, lines: &mut Lines, seen: &mut Seen, round: u32) -> Result<()> {
        let (before, started) = (cpu_micros(self.agent), Instant::now());
        let mut sent = BTreeMap::new();
        for number in 0..self.count {
            let name = format!("bench-{number:03}");
            let pod = json!({
                "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"bench": "node"}},
                "spec": {"nodeName": self.node, "restartPolicy": "Never", "terminationGracePeriodSeconds": 0,
                         "containers": [{"name": "c", "image": IMAGE, "command": ["sleep", "100000"]}]},
            });
            sent.insert(name, Instant::now());
            client.done("POST", PODS, Some(pod.to_string())).await?;
        }
        let count = self.count;
        until(lines, seen, "all pods are Running", |seen| seen.running.len() + seen.ended.len() >= count).await?;
        let took = |name: &String, at: &Instant| Some(at.saturating_duration_since(*sent.get(name)?).as_secs_f64() * 1e3);
        let mut each: Vec<f64> = seen.running.iter().filter_map(|(name, at)| took(name, at)).collect();
        each.sort_by(f64::total_cmp);
        let last = seen.running.values().max().copied().unwrap_or(started);
        let seconds = (last - started).as_secs_f64();
        let cpu = cpu_micros(self.agent).saturating_sub(before);
        print_line(&json!({
            "bench": "node", "what": "pods-at-once", "round": round, "count": count, "running": each.len(), "seconds": seconds,
            "per_s": each.len() as f64 / seconds, "p50_ms": percentile(&each, 50.0), "p99_ms": percentile(&each, 99.0),
            "agent_cpu_us_per_pod": cpu / count.max(1) as u64, "load_average": balsa_host::load_average(),
        }));
        tokio::task::block_in_place(|| idle(self, "agent-with-pods", count));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pods_way_is_read_from_its_events() {
        let mut seen = Seen::default();
        let event = |phase: &str| {
            json!({"type": "MODIFIED", "object": {"metadata": {"name": "a"}, "status": {
                "phase": phase, "containerStatuses": [{"containerID": "docker://abc"}]}}})
        };
        seen.take(&event("Pending"));
        assert!(seen.running.is_empty());
        seen.take(&event("Running"));
        let first = seen.running["a"];
        seen.take(&event("Running"));
        assert_eq!(seen.running["a"], first);
        seen.take(&event("Failed"));
        seen.take(&json!({"type": "DELETED", "object": {"metadata": {"name": "a"}}}));
        assert!(seen.ended.contains_key("a") && seen.gone.contains_key("a"));
    }
}
