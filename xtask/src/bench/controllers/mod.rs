//! The controllers end to end: many Deployments until all their pods are ready and until all are gone again, beside a real
//! kube-controller-manager with kube-scheduler, kube-apiserver and etcd, taking turns.
//!
//! The kubelets are the same loop of this benchmark's on both sides (`cluster/kubelet.rs`); Balsa is measured once more
//! with its own hollow nodes, whose pods live through the real agent's code.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use balsa_cluster::support::runtime;
use balsa_host::load_average;
use serde::Deserialize;
use serde_json::{Value, json};

use super::cluster::kubelet::Kubelets;
use super::cluster::load::Load;
use super::cluster::watch::Lines;
use super::cluster::{self, Cluster, Side, Usage};
use super::figures::{joined, print_line};

const LIMIT: Duration = Duration::from_secs(1800);
const NAMESPACE: &str = "bench";
/// Clients that create and delete.
const CLIENTS: usize = 20;

/// How much of everything.
#[derive(Debug, Clone, Copy)]
pub struct Amounts {
    /// Nodes.
    pub nodes: usize,
    /// Deployments.
    pub deployments: usize,
    /// Replicas of each.
    pub replicas: usize,
    /// Replicas of the store.
    pub members: u16,
    /// How often everything is measured.
    pub rounds: u32,
}

/// Measures and prints.
pub fn measure(sides: &[Side], amounts: Amounts) -> Result<()> {
    let runtime = runtime::new()?;
    let mut failed = false;
    for round in 0..amounts.rounds {
        for side in sides {
            for hollow in [false, true] {
                if hollow && side.is_kubernetes() {
                    continue;
                }
                let about = json!({
                    "bench": "controllers", "system": side.programs.name, "kubelets": if hollow { "hollow" } else { "fake" },
                    "round": round, "nodes": amounts.nodes, "deployments": amounts.deployments, "replicas": amounts.replicas,
                    "members": amounts.members, "load_average": load_average(),
                });
                let print = |figures: Value| print_line(&joined(&about, figures));
                if let Err(error) = runtime.block_on(one(side, hollow, amounts, &print)) {
                    failed = true;
                    print(json!({"failed": format!("{error:#}")}));
                }
            }
        }
    }
    cluster::finish(failed);
    Ok(())
}

/// A moment: what was used and sent until then.
struct Moment {
    at: Instant,
    usage: Usage,
    controllers: Option<u64>,
    scheduler: Option<u64>,
    client: u64,
}

impl Moment {
    async fn now(cluster: &Cluster<'_>, load: &Load) -> Self {
        Self {
            controllers: cluster.calls_of("controllers").await,
            scheduler: cluster.calls_of("scheduler").await,
            client: load.sent(),
            usage: cluster.usage(),
            at: Instant::now(),
        }
    }

    /// What lies between.
    fn figures(&self, before: &Self, what: &str, seconds: f64, pods: usize) -> Value {
        let per_pod = |now: Option<u64>, then: Option<u64>| Some(now?.saturating_sub(then?) as f64 / pods.max(1) as f64);
        json!({
            "what": what, "pods": pods, "seconds": seconds, "pods_per_s": (pods as f64 / seconds.max(1e-9)).round(),
            "controllers_calls_per_pod": per_pod(self.controllers, before.controllers),
            "scheduler_calls_per_pod": per_pod(self.scheduler, before.scheduler),
            "client_calls_per_pod": per_pod(Some(self.client), Some(before.client)),
            "cpu_us_per_pod": self.usage.cpu_per(&before.usage, pods), "rss_mib": self.usage.resident(),
        })
    }
}

async fn one(side: &Side, hollow: bool, amounts: Amounts, print: &dyn Fn(Value)) -> Result<()> {
    let mut cluster = Cluster::start(side, amounts.members).await?;
    cluster.start_scheduler()?;
    cluster.start_controllers()?;
    let load = Load::connect(&cluster.system).await?;
    let namespace = json!({"metadata": {"name": NAMESPACE}}).to_string();
    load.done(("POST", "/api/v1/namespaces".to_owned(), Some(namespace))).await?;
    let account = format!("/api/v1/namespaces/{NAMESPACE}/serviceaccounts/default");
    until("the namespace has its service account", || is_there(&load, &account)).await?;
    let started = Instant::now();
    let kubelets = if hollow {
        cluster.start_hollow(amounts.nodes)?;
        Kubelets::counting(&cluster.system).await?
    } else {
        until("leases have their namespace", || is_there(&load, "/api/v1/namespaces/kube-node-lease")).await?;
        Kubelets::of(&cluster.system, &load, amounts.nodes).await?
    };
    until("all nodes take pods", || all_nodes(&load, amounts.nodes, takes_pods)).await?;
    let before = Moment::now(&cluster, &load).await;
    print(json!({"what": "nodes", "seconds": started.elapsed().as_secs_f64(), "rss_mib": before.usage.resident()}));

    let mut lines = Lines::from_now(cluster.system.connect().await?, &deployments(), "").await?;
    let begun = Instant::now();
    let create = move |number: usize| ("POST", deployments(), Some(deployment(number, amounts.replicas)));
    let creating = load.all(CLIENTS, amounts.deployments, create);
    let ready = all_ready(&mut lines, amounts);
    let (_, ready) = tokio::time::timeout(LIMIT, async { tokio::try_join!(creating, ready) }).await.map_err(|_| {
        anyhow::anyhow!("not all ready within {LIMIT:?}; {} pods have a node", kubelets.pods().unwrap_or_default())
    })??;
    cluster.check()?;
    let pods = amounts.deployments * amounts.replicas;
    let full = Moment::now(&cluster, &load).await;
    print(full.figures(&before, "all-ready", (ready - begun).as_secs_f64(), pods));

    let delete = |number: usize| ("DELETE", format!("{}/{}", deployments(), name(number)), None);
    let begun = Instant::now();
    load.all(CLIENTS, amounts.deployments, delete).await?;
    let gone = until("all pods are gone", || async { kubelets.pods().is_ok_and(|pods| pods == 0) }).await?;
    let after = Moment::now(&cluster, &load).await;
    print(after.figures(&full, "all-gone", (gone - begun).as_secs_f64(), pods));
    // What everything costs while nothing happens, heartbeats included.
    let has_range = |node: &Value| node["spec"]["podCIDR"].is_string();
    until("all nodes have a pod range", || all_nodes(&load, amounts.nodes, has_range)).await?;
    let settled = Moment::now(&cluster, &load).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    let idle = Moment::now(&cluster, &load).await;
    cluster.check()?;
    print(idle.figures(&settled, "idle", (idle.at - settled.at).as_secs_f64(), 1));
    Ok(())
}

/// Polls until the condition holds, and returns when it did.
async fn until<Ask, Answer>(what: &str, mut ask: Ask) -> Result<Instant>
where
    Ask: FnMut() -> Answer,
    Answer: Future<Output = bool>,
{
    let deadline = Instant::now() + LIMIT;
    loop {
        if ask().await {
            return Ok(Instant::now());
        }
        ensure!(Instant::now() < deadline, "not so within {LIMIT:?}: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn is_there(load: &Load, path: &str) -> bool {
    load.client().call("GET", path, None).await.is_ok_and(|answer| answer.code == 200)
}

fn takes_pods(node: &Value) -> bool {
    balsa_api::pod::is_ready(node) && node["spec"]["taints"].as_array().is_none_or(Vec::is_empty)
}

/// Whether `count` nodes meet the condition.
async fn all_nodes(load: &Load, count: usize, condition: fn(&Value) -> bool) -> bool {
    let list = load.client().done("GET", "/api/v1/nodes?resourceVersion=0", None).await.unwrap_or_default();
    let list: Value = serde_json::from_slice(&list).unwrap_or_default();
    // A list of thousands of nodes is no light thing to ask for: not twenty times a second.
    tokio::time::sleep(Duration::from_millis(200)).await;
    list["items"].as_array().into_iter().flatten().filter(|node| condition(node)).count() >= count
}

fn deployments() -> String {
    format!("/apis/apps/v1/namespaces/{NAMESPACE}/deployments")
}

fn name(number: usize) -> String {
    format!("web-{number:05}")
}

fn deployment(number: usize, replicas: usize) -> String {
    let labels = json!({"app": name(number)});
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name(number), "labels": labels},
        "spec": {
            "replicas": replicas, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {
                "automountServiceAccountToken": false,
                "terminationGracePeriodSeconds": 1,
                "containers": [{"name": "c", "image": "registry.example/app:1.2.3", "imagePullPolicy": "IfNotPresent",
                                "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}}}],
            }},
        },
    })
    .to_string()
}

#[derive(Deserialize)]
struct Event {
    object: Deployment,
}

#[derive(Deserialize)]
struct Deployment {
    metadata: Metadata,
    #[serde(default)]
    status: Status,
}

#[derive(Deserialize)]
struct Metadata {
    name: Option<String>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase")]
struct Status {
    #[serde(default)]
    ready_replicas: usize,
}

/// Reads events until every Deployment reports that all of its replicas are ready.
async fn all_ready(lines: &mut Lines, amounts: Amounts) -> Result<Instant> {
    let mut ready: BTreeMap<String, usize> = BTreeMap::new();
    let mut done = 0;
    while done < amounts.deployments {
        let event: Event = serde_json::from_slice(lines.next().await?)?;
        let Some(name) = event.object.metadata.name else { continue };
        let now = event.object.status.ready_replicas;
        let before = ready.insert(name, now).unwrap_or(0);
        done += usize::from(now >= amounts.replicas);
        done -= usize::from(before >= amounts.replicas);
    }
    Ok(Instant::now())
}
