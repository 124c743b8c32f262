//! Nodes as objects, and the few other objects that pods need before any controller runs.

use anyhow::Result;
use serde_json::{Value, json};

use super::load::{AT_ONCE, Load};

/// Namespaces that the workloads use.
pub const NAMESPACES: [&str; 2] = ["bench-0", "bench-1"];
/// The class of pods that may preempt others.
pub const HIGH_PRIORITY: &str = "bench-high";

/// A node as in kube-scheduler's own performance suite, Ready, in one of `zones`.
pub fn node(number: usize, zones: &[&str]) -> Value {
    let name = name(number);
    let size = json!({"pods": "110", "cpu": "4", "memory": "32Gi"});
    let address = format!("172.{}.{}.{}", 16 + (number >> 16), (number >> 8) & 255, number & 255);
    let zone = zones.get(number % zones.len().max(1)).copied().unwrap_or("zone1");
    json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}},
        "status": {
            "capacity": size, "allocatable": size,
            "addresses": [{"type": "InternalIP", "address": address}],
            "conditions": [{"type": "Ready", "status": "True", "reason": "KubeletReady", "message": "simulated"}],
        },
    })
}

/// Name of a node.
pub fn name(number: usize) -> String {
    format!("node-{number:05}")
}

/// Creates `count` nodes.
pub async fn create(load: &Load, count: usize, zones: &'static [&'static str]) -> Result<()> {
    let create = move |number: usize| ("POST", "/api/v1/nodes".to_owned(), Some(node(number, zones).to_string()));
    load.all(AT_ONCE, count, create).await?;
    Ok(())
}

/// Removes the not-ready taint of new nodes; for clusters without the controller that does it.
pub async fn untaint(load: &Load, count: usize) -> Result<()> {
    let untaint =
        |number: usize| ("PATCH", format!("/api/v1/nodes/{}", name(number)), Some(json!({"spec": {"taints": null}}).to_string()));
    load.all(AT_ONCE, count, untaint).await?;
    Ok(())
}

/// Creates namespaces with their service accounts, and the priority class.
pub async fn prepare(load: &Load) -> Result<()> {
    for namespace in NAMESPACES {
        let body = json!({"metadata": {"name": namespace}}).to_string();
        load.done(("POST", "/api/v1/namespaces".to_owned(), Some(body))).await?;
        let account = json!({"metadata": {"name": "default"}}).to_string();
        load.done(("POST", format!("/api/v1/namespaces/{namespace}/serviceaccounts"), Some(account))).await?;
    }
    let class =
        json!({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": HIGH_PRIORITY}, "value": 10});
    load.done(("POST", "/apis/scheduling.k8s.io/v1/priorityclasses".to_owned(), Some(class.to_string()))).await?;
    Ok(())
}
