//! Fake kubelets: one loop that reports every scheduled pod as Running, deletes terminating pods, and keeps
//! the nodes' leases alive. The same for both sides.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, JoinSet};

use super::load::Load;
use super::nodes;
use super::watch::Lines;
use crate::bench::api::system::System;

/// A pod with this annotation exits at once, with that code.
pub const EXIT_CODE: &str = "balsa.dev/bench-exit-code";
/// Requests of the loop at once.
const AT_ONCE: usize = 50;
/// Between two renewals of a node's lease.
const LEASE_PERIOD: Duration = Duration::from_secs(10);
/// An arbitrary time; it is never read.
const NOW: &str = "2026-01-01T00:00:00Z";

#[derive(Deserialize)]
struct Event {
    #[serde(rename = "type")]
    what: String,
    object: Pod,
}

#[derive(Deserialize)]
struct Pod {
    metadata: Metadata,
    #[serde(default)]
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    name: Option<String>,
    #[serde(default)]
    namespace: String,
    deletion_timestamp: Option<String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

#[derive(Deserialize, Default)]
struct Status {
    #[serde(default)]
    phase: String,
}

/// What a kubelet would do about a pod now.
#[derive(Debug, PartialEq, Eq)]
enum Need {
    Nothing,
    Start,
    Exit(u8),
    End,
}

fn need(event: &Event) -> Need {
    match (event.what.as_str(), &event.object.metadata.deletion_timestamp) {
        ("ADDED" | "MODIFIED", Some(_)) => Need::End,
        ("ADDED" | "MODIFIED", None) if event.object.status.phase == "Pending" => {
            event.object.metadata.annotations.get(EXIT_CODE).and_then(|code| code.parse().ok()).map_or(Need::Start, Need::Exit)
        }
        _ => Need::Nothing,
    }
}

/// Pods that have a node, as seen by a watch, and who looks after them.
pub struct Kubelets {
    pods: Arc<AtomicUsize>,
    ended: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<()>>,
}

impl Drop for Kubelets {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl Kubelets {
    /// Only counts pods: hollow nodes run them.
    pub async fn counting(system: &System) -> Result<Self> {
        Self::start(system, None).await
    }

    /// Looks after all pods of nodes 0 to `count`, which it makes.
    pub async fn of(system: &System, load: &Load, count: usize) -> Result<Self> {
        nodes::create(load, count, &["zone-0", "zone-1", "zone-2"]).await?;
        let lease = |number: usize| {
            let spec = json!({"holderIdentity": nodes::name(number), "leaseDurationSeconds": 40, "renewTime": micro_now()});
            let body = json!({"metadata": {"name": nodes::name(number)}, "spec": spec}).to_string();
            ("POST", LEASES.to_owned(), Some(body))
        };
        load.all(AT_ONCE, count, lease).await?;
        let mut kubelets = Self::start(system, Some(load.clone())).await?;
        kubelets.tasks.push(tokio::spawn(keep_leases(load.clone(), count)));
        Ok(kubelets)
    }

    async fn start(system: &System, load: Option<Load>) -> Result<Self> {
        let client = system.connect().await?;
        let lines = Lines::from_now(client, "/api/v1/pods", "fieldSelector=spec.nodeName!%3D").await?;
        let (pods, ended): (Arc<AtomicUsize>, Arc<AtomicBool>) = Default::default();
        let (count, end) = (pods.clone(), ended.clone());
        let watching = tokio::spawn(async move {
            if let Err(error) = follow(lines, load, &count).await {
                eprintln!("the kubelets' watch ended: {error:#}");
            }
            end.store(true, Ordering::Relaxed);
        });
        Ok(Self { pods, ended, tasks: vec![watching] })
    }

    /// How many pods have a node now.
    pub fn pods(&self) -> Result<usize> {
        ensure!(!self.ended.load(Ordering::Relaxed), "the watch of the pods has ended");
        Ok(self.pods.load(Ordering::Relaxed))
    }
}

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";

async fn follow(mut lines: Lines, load: Option<Load>, pods: &AtomicUsize) -> Result<()> {
    let places = Arc::new(Semaphore::new(AT_ONCE));
    let mut working = JoinSet::new();
    loop {
        let event: Event = serde_json::from_slice(lines.next().await?).context("an event of a watch")?;
        match event.what.as_str() {
            "ADDED" => drop(pods.fetch_add(1, Ordering::Relaxed)),
            "DELETED" => drop(pods.fetch_sub(1, Ordering::Relaxed)),
            _ => {}
        }
        let Some(load) = &load else { continue };
        let Some(name) = &event.object.metadata.name else { continue };
        let path = format!("/api/v1/namespaces/{}/pods/{name}", event.object.metadata.namespace);
        let request = match need(&event) {
            Need::Nothing => continue,
            Need::Start => ("PATCH", format!("{path}/status"), Some(running().to_string())),
            Need::Exit(code) => ("PATCH", format!("{path}/status"), Some(exited(code).to_string())),
            Need::End => ("DELETE", format!("{path}?gracePeriodSeconds=0"), None),
        };
        let (place, load) = (places.clone().acquire_owned().await, load.clone());
        working.spawn(async move {
            // A pod that is gone meanwhile is as it should be.
            load.done(request).await.ok();
            drop(place);
        });
        while working.try_join_next().is_some() {}
    }
}

/// The status of a pod whose one container runs.
fn running() -> serde_json::Value {
    let condition = |kind: &str| json!({"type": kind, "status": "True", "lastTransitionTime": NOW});
    let conditions = ["PodScheduled", "PodReadyToStartContainers", "Initialized", "ContainersReady", "Ready"].map(condition);
    json!({"status": {
        "phase": "Running", "startTime": NOW, "podIP": "10.1.2.3", "podIPs": [{"ip": "10.1.2.3"}], "hostIP": "172.16.0.1",
        "conditions": conditions,
        "containerStatuses": [{
            "name": "c", "ready": true, "started": true, "restartCount": 0, "image": "i", "imageID": "i",
            "containerID": "fake://0", "state": {"running": {"startedAt": NOW}},
        }],
    }})
}

/// The status of a pod after its one container has exited.
fn exited(code: u8) -> serde_json::Value {
    json!({"status": {
        "phase": if code == 0 { "Succeeded" } else { "Failed" }, "startTime": NOW,
        "containerStatuses": [{
            "name": "c", "ready": false, "restartCount": 0, "image": "i", "imageID": "i",
            "state": {"terminated": {"exitCode": code, "startedAt": NOW, "finishedAt": NOW}},
        }],
    }})
}

async fn keep_leases(load: Load, count: usize) {
    let mut pace = tokio::time::interval(LEASE_PERIOD / u32::try_from(count.max(1)).unwrap_or(u32::MAX));
    for number in (0..count).cycle() {
        pace.tick().await;
        let load = load.clone();
        tokio::spawn(async move {
            let body = json!({"spec": {"renewTime": micro_now()}}).to_string();
            // One that failed is tried again in its next round; a lease holds for four.
            load.done(("PATCH", format!("{LEASES}/{}", nodes::name(number)), Some(body))).await.ok();
        });
    }
}

/// Now, as leases have it.
fn micro_now() -> String {
    format!("{:.6}", jiff::Timestamp::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kubelet_starts_what_is_pending_and_ends_what_is_to_go() {
        let of = |text: &str| need(&serde_json::from_str(text).unwrap());
        let pending = r#"{"type":"ADDED","object":{"metadata":{"name":"a","namespace":"n"},"status":{"phase":"Pending"}}}"#;
        assert_eq!(of(pending), Need::Start);
        assert_eq!(of(&pending.replace("\"name\"", &format!(r#""annotations":{{"{EXIT_CODE}":"3"}},"name""#))), Need::Exit(3));
        assert_eq!(of(&pending.replace("Pending", "Running")), Need::Nothing);
        assert_eq!(of(&pending.replace("\"name\"", "\"deletionTimestamp\":\"x\",\"name\"")), Need::End);
        assert_eq!(of(&pending.replace("ADDED", "DELETED")), Need::Nothing);
        assert_eq!(of(r#"{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"7"}}}"#), Need::Nothing);
    }
}
