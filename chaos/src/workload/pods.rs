//! The workload's pods, and the changes that keep controllers, scheduler and node agents busy.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_api::quantity::Quantity;
use balsa_checks::simulated::object::VERSION;
use balsa_rest::{Client, Tolerate as _};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Node, Pod};
use serde_json::{Value, json};

use super::{Workload, create, extended};
use crate::cluster::{TIMEOUT, retry};

/// The app behind the Service.
pub const WEB: &str = "web";
/// The app of the StatefulSet; its pods log 1, 2, 3, ….
pub const DB: &str = "db";
/// The app with a disruption budget.
const GUARDED: &str = "guarded";
/// The pod that calls the Service and logs each answer.
pub const CALLER: &str = "caller";
/// A pod behind the Service that would answer, but is never ready.
pub const UNREADY: &str = "unready";

const SERVE: &str = "hostname >/www/index.html; exec httpd -f -p 8080 -h /www";
const INTERVAL: Duration = Duration::from_secs(3);
const FIRST_EVICTION: Duration = Duration::from_secs(20);

/// The label `app` of a pod.
pub fn app(pod: &Pod) -> &str {
    pod.metadata.labels.as_ref().and_then(|labels| labels.get("app")).map_or("", String::as_str)
}

pub(super) fn template(app: &str, script: &str) -> Value {
    let container = json!({"name": "c", "image": "balsa/busybox:1", "imagePullPolicy": "Never", "command": ["sh", "-c", script],
        "resources": {"requests": {"cpu": "5m"}}, "volumeMounts": [{"name": "www", "mountPath": "/www"}]});
    json!({"metadata": {"labels": {"app": app}}, "spec": {"terminationGracePeriodSeconds": 1, "automountServiceAccountToken": false,
        "containers": [container], "volumes": [{"name": "www", "emptyDir": {}}]}})
}

pub(super) fn object(api_version: &str, kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec})
}

/// The patch that replaces all pods of a workload.
pub fn rollout(turn: usize) -> Value {
    json!({"spec": {"template": {"metadata": {"annotations": {VERSION: turn.to_string()}}}}})
}

/// What exists from the start.
pub fn objects() -> Vec<Value> {
    let replicated = |kind, app, script| {
        object(
            "apps/v1",
            kind,
            app,
            json!({"replicas": 2, "selector": {"matchLabels": {"app": app}}, "template": template(app, script)}),
        )
    };
    let pod = |name, script| object("v1", "Pod", name, template(name, script)["spec"].take());
    let mut unready = pod(UNREADY, SERVE);
    unready["metadata"]["labels"] = json!({"app": WEB});
    unready["spec"]["readinessGates"] = json!([{"conditionType": "balsa.dev/never"}]);
    let mut db = replicated("StatefulSet", DB, "i=0; while :; do echo $((i += 1)); sleep 0.5; done");
    db["spec"]["podManagementPolicy"] = json!("Parallel");
    vec![
        object("v1", "Service", WEB, json!({"selector": {"app": WEB}, "ports": [{"port": 80, "targetPort": 8080}]})),
        object(
            "policy/v1",
            "PodDisruptionBudget",
            GUARDED,
            json!({"minAvailable": 1, "selector": {"matchLabels": {"app": GUARDED}}}),
        ),
        replicated("Deployment", WEB, SERVE),
        replicated("Deployment", GUARDED, "exec sleep 86400"),
        db,
        unready,
        pod(CALLER, "while :; do timeout 2 wget -qO- http://web 2>/dev/null || echo no response; sleep 0.2; done"),
    ]
}

/// Makes each kind of change once, so that the first fault meets all of them in progress.
pub async fn first_changes(workload: &Workload<'_>) -> Result<()> {
    if workload.settings.is_extended() {
        extended::first_changes(workload).await?;
    }
    // The budget's status lags behind its pods, and a long fault may forbid every later eviction. Without any, the check is undecided.
    retry(FIRST_EVICTION, async || evict_all(workload).await).await.ok();
    futures::future::try_join_all((1..4).map(|turn| change(workload, turn))).await.map(drop)
}

/// Keeps making changes until it is dropped. Requests fail during faults; the next turn goes on.
pub async fn churn(workload: &Workload<'_>) -> std::convert::Infallible {
    let mut turn = 4;
    loop {
        tokio::time::sleep(INTERVAL).await;
        change(workload, turn).await.ok();
        turn += 1;
    }
}

async fn change(workload: &Workload<'_>, turn: usize) -> Result<()> {
    let Workload { cluster, namespace, .. } = workload;
    match turn % 4 {
        0 => evict_all(workload).await,
        1 => Ok(cluster.writer().delete::<Pod>(namespace, &format!("{DB}-{}", 1 - turn / 4 % 2), None).await?),
        2 => Ok(cluster.writer().patch::<Deployment>(namespace, WEB, &rollout(turn)).await?),
        _ => replace_job(workload, turn).await,
    }
}

/// Evicts all guarded pods at once, through different apiservers. The budget allows one.
async fn evict_all(workload: &Workload<'_>) -> Result<()> {
    let Workload { cluster, namespace, .. } = workload;
    let pods = cluster.list::<Pod>(namespace).await?.into_iter().filter(|pod| app(pod) == GUARDED);
    let clients = cluster.apiservers.iter().map(|(_, server)| Client::new([server.clone()]).with_limit(TIMEOUT));
    let evictions = pods.zip(clients.cycle()).map(|(pod, api)| async move { api.evict(&pod).await });
    let results = futures::future::join_all(evictions).await;
    ensure!(results.iter().any(Result::is_ok), "no eviction was allowed");
    Ok(())
}

/// Whether a Job is complete with exactly the requested successes.
pub fn is_complete(job: &Job) -> bool {
    let both = job.spec.as_ref().zip(job.status.as_ref());
    both.is_some_and(|(spec, status)| status.completion_time.is_some() && status.succeeded == spec.completions)
}

/// Starts the next Job once the last is complete. Its pods compete for one node, which has room for one at a time.
async fn replace_job(workload: &Workload<'_>, turn: usize) -> Result<()> {
    let Workload { cluster, namespace, .. } = workload;
    // Those with an owner are the CronJob's.
    for job in cluster.list::<Job>(namespace).await?.into_iter().filter(|job| job.metadata.owner_references.is_none()) {
        if !is_complete(&job) {
            return Ok(());
        }
        cluster.writer().delete::<Job>(namespace, &job.metadata.name.unwrap_or_default(), None).await.tolerate(&[404])?;
    }
    let open = cluster.list::<Node>("").await?.into_iter().filter(|node| node.spec.iter().all(|spec| spec.taints.is_none()));
    let storage = |node: Node| Some((node.metadata.name?, node.status?.allocatable?.remove("ephemeral-storage")?));
    let (node, storage) = open.filter_map(storage).cycle().nth(turn / 4).context("every node is tainted or cordoned")?;
    let mut template = template("job", "sleep 0.5");
    template["spec"]["restartPolicy"] = json!("Never");
    template["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": node});
    let share = Quantity::lenient(&storage.0).units() / 100 * 51;
    template["spec"]["containers"][0]["resources"]["requests"]["ephemeral-storage"] = json!(share.to_string());
    if workload.settings.is_extended() {
        // So volumes are provisioned and deleted during the faults.
        let ephemeral = json!({"volumeClaimTemplate": {"spec": extended::claim(cluster).await?}});
        template["spec"]["volumes"] = json!([{"name": "www", "ephemeral": ephemeral}]);
    }
    let spec = json!({"completions": 2, "parallelism": 2, "template": template});
    create(&cluster.writer(), namespace, &object("batch/v1", "Job", &format!("job-{turn}"), spec)).await
}
