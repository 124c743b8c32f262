//! The parts of `status` that show API objects.

use std::collections::BTreeMap;

use balsa_api::quantity::Quantity;
use serde_json::Value;

use crate::content::Content;
use crate::terminal::table;
use crate::words::amount;

fn or(text: &str, otherwise: &str) -> String {
    if text.is_empty() { otherwise } else { text }.to_owned()
}

/// The items of an API server's list of this kind.
pub fn items(kind: &str, mut list: Value) -> Vec<Content> {
    let items = list.get_mut("items").and_then(Value::as_array_mut).into_iter().flatten();
    items.map(|item| Content::new(kind, item.take())).collect()
}

/// The process that holds a Lease as `scheduler1_<uuid>`.
pub fn holder(lease: &Content) -> &str {
    text!(lease, Lease.spec.holder_identity).split('_').next().unwrap_or_default()
}

/// A table of a list of Leases.
pub fn leaders(leases: &[Content]) -> String {
    let row = |lease: &Content| {
        let renewed = get!(lease, Lease.spec.renew_time).map(|time| format!("{:.6}", time.0)).unwrap_or_default();
        [text!(lease, metadata.name).to_owned(), or(holder(lease), "<none>"), or(&renewed, lease.error().unwrap_or("never"))]
    };
    let mut rows = vec![["LEASE", "HOLDER", "RENEWED"].map(str::to_owned)];
    rows.extend(leases.iter().map(row));
    table(&rows, 3)
}

/// A table of a list of nodes.
pub fn nodes(nodes: &[Content], pods: &[Content]) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    pods.iter().for_each(|pod| *counts.entry(pod.node_name()).or_default() += 1);
    let row = |node: &Content| {
        let name = text!(node, metadata.name);
        let address = list!(node, Node.status.addresses).iter().find(|address| address.type_ == "InternalIP");
        [
            name.to_owned(),
            if node.is_ready() { "yes" } else { "NO" }.to_owned(),
            address.map_or("-", |address| address.address.as_str()).to_owned(),
            or(text!(node, Node.spec.pod_cidr), "-"),
            counts.get(name).unwrap_or(&0).to_string(),
        ]
    };
    let mut rows = vec![["NODE", "READY", "ADDRESS", "POD CIDR", "PODS"].map(str::to_owned)];
    rows.extend(nodes.iter().map(row));
    table(&rows, 3)
}

/// The number of pods in each phase.
pub fn pods(pods: &[Content]) -> String {
    let mut phases: BTreeMap<String, usize> = BTreeMap::new();
    for pod in pods {
        let phase = if pod.is_terminating() { "Terminating" } else { pod.phase() };
        *phases.entry(or(phase, "Unknown")).or_default() += 1;
    }
    let shown: Vec<String> = phases.iter().map(|(phase, count)| format!("{count} {phase}")).collect();
    format!("pods: {}\n", or(&shown.join(", "), "none"))
}

/// The host that all nodes share. Memory is in bytes.
pub struct Machine {
    pub cpus: usize,
    pub memory: u64,
    /// Known where the command runs on that machine.
    pub free: Option<u64>,
}

/// Every node reports the whole machine as its capacity, so the sum of all requests is shown beside what there really is.
pub fn machine(pods: &[Content], machine: &Machine) -> String {
    let runs = |pod: &&Content| !pod.node_name().is_empty() && !pod.is_finished();
    let (mut cpu, mut memory) = (Quantity::ZERO, Quantity::ZERO);
    for container in pods.iter().filter(runs).flat_map(|pod| list!(pod, Pod.spec.containers)) {
        cpu = cpu.plus(&Quantity::lenient(amount(get!(container.resources.requests), "cpu")));
        memory = memory.plus(&Quantity::lenient(amount(get!(container.resources.requests), "memory")));
    }
    let gib = |bytes: f64| bytes / f64::from(1 << 30);
    format!(
        "machine: {} CPUs and {:.1} GiB for all nodes together{}; pods request {:.1} CPUs and {:.1} GiB\n",
        machine.cpus,
        gib(machine.memory as f64),
        machine.free.map(|free| format!(", {:.1} GiB free", gib(free as f64))).unwrap_or_default(),
        cpu.as_f64(),
        gib(memory.as_f64())
    )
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
        let host = Machine { cpus: 2, memory: 8 << 30, free: Some(5 << 30) };
        let out = machine(&items("Pod", serde_json::json!({"items": [pod("Running"), pod("Pending"), pod("Succeeded")]})), &host);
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
        let out = super::pods(&items("Pod", pods));
        assert_eq!(out.trim(), "pods: 2 Running, 1 Terminating");
    }
}
