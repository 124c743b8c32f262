//! The parts of `status` that show API objects.

use std::collections::BTreeMap;

use balsa_api::quantity::Quantity;
use serde::Serialize;
use serde_json::Value;

use crate::content::Content;
use crate::words::amount;

fn set(text: &str) -> Option<String> {
    Some(text.to_owned()).filter(|text| !text.is_empty())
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

#[derive(Serialize)]
pub struct Leader {
    pub lease: String,
    pub holder: Option<String>,
    pub renewed: Option<jiff::Timestamp>,
    /// Why the Lease cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

pub fn leaders(leases: &[Content]) -> Vec<Leader> {
    let row = |lease: &Content| Leader {
        lease: text!(lease, metadata.name).to_owned(),
        holder: set(holder(lease)),
        renewed: get!(lease, Lease.spec.renew_time).map(|time| time.0),
        error: lease.error().map(str::to_owned),
    };
    leases.iter().map(row).collect()
}

#[derive(Serialize)]
pub struct NodeSummary {
    pub name: String,
    pub ready: bool,
    pub address: Option<String>,
    pub pod_cidr: Option<String>,
    pub pods: usize,
}

pub fn nodes(nodes: &[Content], pods: &[Content]) -> Vec<NodeSummary> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    pods.iter().for_each(|pod| *counts.entry(pod.node_name()).or_default() += 1);
    let row = |node: &Content| {
        let name = text!(node, metadata.name);
        let address = list!(node, Node.status.addresses).iter().find(|address| address.type_ == "InternalIP");
        NodeSummary {
            name: name.to_owned(),
            ready: node.is_ready(),
            address: address.map(|address| address.address.clone()),
            pod_cidr: set(text!(node, Node.spec.pod_cidr)),
            pods: counts.get(name).copied().unwrap_or(0),
        }
    };
    nodes.iter().map(row).collect()
}

/// The number of pods in each phase.
pub fn pods(pods: &[Content]) -> BTreeMap<String, usize> {
    let mut phases: BTreeMap<String, usize> = BTreeMap::new();
    for pod in pods {
        let phase = if pod.is_terminating() { "Terminating" } else { pod.phase() };
        *phases.entry(if phase.is_empty() { "Unknown" } else { phase }.to_owned()).or_default() += 1;
    }
    phases
}

/// The host that all nodes share. Memory is in bytes.
#[derive(Clone, Copy, Serialize)]
pub struct Machine {
    pub cpus: usize,
    pub memory: u64,
    /// Known where the command runs on that machine.
    pub free: Option<u64>,
}

#[derive(Serialize)]
pub struct Usage {
    #[serde(flatten)]
    pub machine: Machine,
    pub requested_cpus: f64,
    pub requested_memory: u64,
}

/// Every node reports the whole machine as its capacity, so the sum of all requests is shown beside what there really is.
pub fn machine(pods: &[Content], machine: &Machine) -> Usage {
    let runs = |pod: &&Content| !pod.node_name().is_empty() && !pod.is_finished();
    let (mut cpu, mut memory) = (Quantity::ZERO, Quantity::ZERO);
    for container in pods.iter().filter(runs).flat_map(|pod| list!(pod, Pod.spec.containers)) {
        cpu = cpu.plus(&Quantity::lenient(amount(get!(container.resources.requests), "cpu")));
        memory = memory.plus(&Quantity::lenient(amount(get!(container.resources.requests), "memory")));
    }
    Usage { machine: *machine, requested_cpus: cpu.as_f64(), requested_memory: memory.as_f64() as u64 }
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
        assert_eq!((out.machine.cpus, out.requested_cpus, out.requested_memory), (2, 0.5, 2 << 30));
    }

    #[test]
    fn a_pod_that_is_being_deleted_is_no_longer_counted_as_running() {
        let pods = serde_json::json!({"items": [
            {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "status": {"phase": "Running"}},
            {"metadata": {}, "status": {"phase": "Running"}},
            {"metadata": {}, "status": {"phase": "Running"}},
        ]});
        let out = super::pods(&items("Pod", pods));
        assert_eq!(serde_json::json!(out), serde_json::json!({"Running": 2, "Terminating": 1}));
    }
}
