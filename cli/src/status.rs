//! `status`: one screen of what a person asks first.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use anyhow::{Result, bail, ensure};
use balsa_api::quantity::Quantity;
use balsa_cluster::engine::Engine;
use balsa_cluster::health::{self, Reply};
use balsa_cluster::layout::Layout;
use balsa_cluster::select::{self, Flags};
use balsa_cluster::{runtime, pki};
use balsa_process::https::Api;
use balsa_process::tls::TlsIdentity;
use clap::Args;
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use crate::at;

/// Flags of `status`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Show the state at this time or revision: `-10m`, `14:05`, `rev:2207`.
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    pub at: Option<String>,
    #[command(flatten)]
    pub cluster: Flags,
}

/// Prints the screen. Parts that do not answer are shown as such, and make it fail.
pub fn status(options: &Options) -> Result<()> {
    let layout = &options.cluster.find()?;
    let (admin, identity) = pki::admin(layout)?;
    let runtime = runtime::new()?;
    if let Some(when) = &options.at {
        let past = at::open(layout, &identity, &runtime, when)?;
        let mut out = String::new();
        runtime.block_on(write_objects(&mut out, &Api::new(identity, past.layout.api_port)));
        print!("{}", out.trim_start());
        return Ok(());
    }
    let (text, mut problems) = runtime.block_on(screen(layout, &identity));
    print!("{text}");
    if std::fs::read(admin.cert).is_ok_and(|pem| balsa_process::pki::is_due_for_renewal(&pem, Timestamp::now())) {
        println!("the certificates expire within a year: `{}` renews them", select::hint(layout, "up"));
    }
    let up = select::hint(layout, "up");
    match Engine::connect().and_then(|engine| balsa_cluster::containers::present::processes(&engine, layout)) {
        Err(_) if problems.is_empty() => {}
        Err(error) => bail!("the cluster is not sound: {error:#}, then `{up}`"),
        Ok(containers) if containers.is_empty() => bail!("the cluster's containers are not running: `{up}` starts them"),
        Ok(containers) => {
            // Stores and API servers have been asked.
            let others = layout.services().into_iter().filter(|name| !name.starts_with("store") && !name.starts_with("apiserver"));
            let stopped = others.filter(|name| !containers.iter().any(|container| container.runs && container.service() == name));
            problems.extend(stopped.map(|name| format!("{name} is not running")));
        }
    }
    ensure!(problems.is_empty(), "the cluster is not sound: {}", problems.join("; "));
    Ok(())
}

/// What is wrong with the stores.
async fn store_problems(layout: &Layout, identity: &TlsIdentity, replies: &[Reply]) -> Vec<String> {
    if let Some(split) = health::split(layout, replies) {
        return vec![split];
    }
    let problem = |Reply { number, status }: &Reply| match status {
        Err(_) => Some(format!("store{number} is down")),
        Ok(status) if !status.errors.is_empty() => Some(format!("store{number} reports {}", status.errors.join(", "))),
        Ok(status) => (status.leader == 0).then(|| format!("store{number} has no leader")),
    };
    let voters = async {
        let leader = health::leader(replies)?;
        let listed = async { health::members(&health::connect(layout, identity, leader).await?).await };
        let members = listed.await.map_err(|error| format!("store{leader} claims to lead, but does not list the members: {error:#}"))?;
        let is_whole = members.keys().copied().eq(1..=layout.stores) && members.values().all(|member| !member.is_learner);
        let hint = select::hint(layout, "up");
        if is_whole { Ok(()) } else { Err(format!("the voters are not the record's {} stores: `{hint}` changes them", layout.stores)) }
    };
    replies.iter().filter_map(problem).chain(voters.await.err()).collect()
}

/// The screen, and what is not sound.
async fn screen(layout: &Layout, identity: &TlsIdentity) -> (String, Vec<String>) {
    let stores = health::stores(layout, identity, 1..=layout.stores).await;
    let mut problems = store_problems(layout, identity, &stores).await;
    let mut out = format!("cluster {}\n\n", layout.cluster);
    write_stores(&mut out, &stores);
    let mut answering = None;
    writeln!(out, "\n{:<14}{:<10}", "APISERVER", "READY").ok();
    for (index, name) in layout.apiserver_names().into_iter().enumerate() {
        let api = Api::new(identity.clone(), layout.api_port_of(index));
        match health::apiserver(&api).await {
            Ok(()) => {
                writeln!(out, "{name:<14}yes").ok();
                answering.get_or_insert(api);
            }
            Err(cause) => {
                writeln!(out, "{name:<14}no: {cause}").ok();
                problems.push(format!("{name} is not ready"));
            }
        }
    }
    let Some(api) = answering else {
        writeln!(out, "\nno API server is ready: leaders, nodes and pods are unknown").ok();
        return (out, problems);
    };
    match write_objects(&mut out, &api).await {
        Some((nodes, pods)) => {
            write_machine(&mut out, &pods, &Machine::read());
            problems.extend(health::unready_nodes(&nodes, layout.nodes).iter().map(|node| format!("{node} is not Ready")));
        }
        None => problems.push("the API does not list nodes and pods".to_owned()),
    }
    if !layout.no_observer {
        let since = at::since(layout, identity).await.unwrap_or_else(|error| format!("{error:#}"));
        writeln!(out, "recorded since: {since}").ok();
    }
    (out, problems)
}

/// What the API says: leaders, nodes, pods. Returns the nodes and the pods.
async fn write_objects(out: &mut String, api: &Api) -> Option<(Value, Value)> {
    match api.get("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases").await {
        Ok(leases) => write_leaders(out, &leases),
        Err(error) => drop(writeln!(out, "\nleaders: {error:#}")),
    }
    match (api.get("/api/v1/nodes").await, api.get("/api/v1/pods").await) {
        (Ok(nodes), Ok(pods)) => {
            write_nodes(out, &nodes, &pods);
            write_pods(out, &pods);
            Some((nodes, pods))
        }
        (Err(error), _) | (_, Err(error)) => {
            writeln!(out, "\nnodes and pods: {error:#}").ok();
            None
        }
    }
}

fn write_stores(out: &mut String, stores: &[Reply]) {
    let newest = stores.iter().filter_map(|reply| reply.status.as_ref().ok()).map(|status| status.raft_index).max();
    writeln!(out, "{:<14}{:<10}{:>6}{:>10}{:>10}{:>6}{:>12}", "STORE", "ROLE", "TERM", "INDEX", "APPLIED", "LAG", "DB").ok();
    for Reply { number, status } in stores {
        let name = format!("store{number}");
        match status {
            Err(error) => writeln!(out, "{name:<14}down: {error:#}").ok(),
            Ok(status) => {
                let own = status.header.as_ref().map_or(0, |header| header.member_id);
                let role = if status.leader == 0 {
                    "no leader"
                } else if status.leader == own {
                    "leader"
                } else if status.is_learner {
                    "learner"
                } else {
                    "follower"
                };
                let lag = newest.unwrap_or(0).saturating_sub(status.raft_applied_index);
                let size = format!("{:.1} MB", status.db_size as f64 / 1e6);
                writeln!(
                    out,
                    "{name:<14}{role:<10}{:>6}{:>10}{:>10}{lag:>6}{size:>12}",
                    status.raft_term, status.raft_index, status.raft_applied_index
                )
                .ok()
            }
        };
    }
}

fn items(list: &Value) -> &[Value] {
    list["items"].as_array().map_or(&[], Vec::as_slice)
}

fn text<'a>(value: &'a Value, otherwise: &'a str) -> &'a str {
    value.as_str().unwrap_or(otherwise)
}

fn write_leaders(out: &mut String, leases: &Value) {
    writeln!(out, "\n{:<28}{:<28}{}", "LEASE", "HOLDER", "RENEWED").ok();
    for lease in items(leases) {
        // `scheduler1_<uuid>`: the process, and which of its lives.
        let holder = text(&lease["spec"]["holderIdentity"], "").split('_').next().unwrap_or_default();
        writeln!(
            out,
            "{:<28}{:<28}{}",
            text(&lease["metadata"]["name"], "?"),
            if holder.is_empty() { "<none>" } else { holder },
            text(&lease["spec"]["renewTime"], "never")
        )
        .ok();
    }
}

fn write_nodes(out: &mut String, nodes: &Value, pods: &Value) {
    writeln!(out, "\n{:<14}{:<12}{:<18}{:<18}{:>5}", "NODE", "READY", "ADDRESS", "POD CIDR", "PODS").ok();
    for node in items(nodes) {
        let name = text(&node["metadata"]["name"], "?");
        let address = node["status"]["addresses"]
            .as_array()
            .and_then(|addresses| addresses.iter().find(|address| address["type"] == "InternalIP"))
            .map_or("-", |address| text(&address["address"], "-"));
        let own = items(pods).iter().filter(|pod| pod["spec"]["nodeName"] == *name).count();
        let ready = if balsa_api::pod::is_ready_json(node) { "yes" } else { "NO" };
        let cidr = text(&node["spec"]["podCIDR"], "-");
        writeln!(out, "{name:<14}{ready:<12}{address:<18}{cidr:<18}{own:>5}").ok();
    }
}

fn write_pods(out: &mut String, pods: &Value) {
    let mut phases: BTreeMap<&str, usize> = BTreeMap::new();
    for pod in items(pods) {
        let phase = if pod["metadata"]["deletionTimestamp"].is_string() {
            "Terminating"
        } else {
            text(&pod["status"]["phase"], "Unknown")
        };
        *phases.entry(phase).or_default() += 1;
    }
    let shown: Vec<String> = phases.iter().map(|(phase, count)| format!("{count} {phase}")).collect();
    writeln!(out, "\npods: {}", if shown.is_empty() { "none".to_owned() } else { shown.join(", ") }).ok();
}

/// What all nodes share.
struct Machine {
    cpus: usize,
    /// Bytes.
    memory: u64,
    /// Bytes of it that are free.
    free: u64,
}

impl Machine {
    fn read() -> Self {
        let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
        let row = |name: &str| {
            let row = text.lines().find_map(|line| line.strip_prefix(name)?.strip_suffix("kB"));
            row.and_then(|amount| amount.trim().parse::<u64>().ok()).unwrap_or(0) * 1024
        };
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        Self { cpus, memory: row("MemTotal:"), free: row("MemAvailable:") }
    }
}

/// Each node promises the whole machine: here is what there really is, and what pods have asked for together.
fn write_machine(out: &mut String, pods: &Value, machine: &Machine) {
    let runs = |pod: &&Value| {
        pod["spec"]["nodeName"].is_string() && !balsa_api::pod::is_terminal_json(pod)
    };
    let containers = items(pods).iter().filter(runs).flat_map(|pod| pod["spec"]["containers"].as_array().into_iter().flatten());
    let (mut cpu, mut memory) = (Quantity::ZERO, Quantity::ZERO);
    for requests in containers.map(|container| &container["resources"]["requests"]) {
        cpu = cpu.plus(&Quantity::lenient(text(&requests["cpu"], "")));
        memory = memory.plus(&Quantity::lenient(text(&requests["memory"], "")));
    }
    let gib = |bytes: f64| bytes / f64::from(1 << 30);
    writeln!(
        out,
        "machine: {} CPUs and {:.1} GiB for all nodes together, {:.1} GiB free; pods request {:.1} CPUs and {:.1} GiB",
        machine.cpus,
        gib(machine.memory as f64),
        gib(machine.free as f64),
        cpu.as_f64(),
        gib(memory.as_f64())
    )
    .ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_pods_request_stands_beside_what_there_is() {
        let pod = |phase: &str| {
            serde_json::json!({"status": {"phase": phase}, "spec": {"nodeName": "n", "containers": [
                {"resources": {"requests": {"cpu": "250m", "memory": "1Gi"}}}, {"resources": {}}]}})
        };
        let mut out = String::new();
        let machine = Machine { cpus: 2, memory: 8 << 30, free: 5 << 30 };
        write_machine(&mut out, &serde_json::json!({"items": [pod("Running"), pod("Pending"), pod("Succeeded")]}), &machine);
        let expected = "machine: 2 CPUs and 8.0 GiB for all nodes together, 5.0 GiB free; pods request 0.5 CPUs and 2.0 GiB";
        assert_eq!(out.trim(), expected);
    }

    #[test]
    fn a_pod_that_is_being_deleted_is_no_longer_counted_as_running() {
        let pods = serde_json::json!({"items": [
            {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "status": {"phase": "Running"}},
            {"metadata": {}, "status": {"phase": "Running"}},
            {"metadata": {}, "status": {"phase": "Running"}},
        ]});
        let mut out = String::new();
        write_pods(&mut out, &pods);
        assert_eq!(out.trim(), "pods: 2 Running, 1 Terminating");
    }
}
