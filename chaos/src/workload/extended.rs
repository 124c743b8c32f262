//! `workload.extended`: claims, a DaemonSet and a CronJob, and pods that leave a lost node soon.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_api::builtin_storage::{CHAOS_DISK, NODE_LOCAL};
use balsa_checks::record::{CRON, VolumeReading};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use serde_json::{Value, json};

use super::Workload;
use super::pods::{object, rollout, template};
use crate::cluster::{Cluster, is_running, is_sandbox, label, retry};

/// The StatefulSet with claims.
const DISK: &str = "disk";
const DISKS: usize = 2;
const DAEMON: &str = "daemon";
const INTERVAL: Duration = Duration::from_secs(8);
/// Appends a mark that no other container has, and keeps logging the whole file as one line.
const MARK: &str = "echo $(hostname):$(head -c 8 /proc/sys/kernel/random/uuid) >>/data/marks; \
    while :; do echo $(cat /data/marks); sleep 1; done";
/// In place of the usual 300 s, so that a round of a search can outlast it.
const TOLERATION_SECONDS: u32 = 5;

/// The `spec` of a small claim on one node. The default class may be the user's own.
pub async fn claim(cluster: &Cluster) -> Result<Value> {
    let is_plain = |class: &StorageClass| {
        class.provisioner == NODE_LOCAL
            && class.reclaim_policy.as_deref() == Some("Delete")
            && class.volume_binding_mode.as_deref() == Some("WaitForFirstConsumer")
            && class.parameters.iter().all(|parameters| !parameters.contains_key(CHAOS_DISK))
    };
    let class = cluster.list("").await?.into_iter().find(is_plain).context("the built-in storage class is gone")?;
    Ok(
        json!({"storageClassName": class.metadata.name, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}),
    )
}

fn tolerations(seconds: Option<u32>) -> Value {
    let toleration = |key| json!({"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds});
    json!(["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"].map(toleration))
}

/// Adds its objects to the usual ones.
pub fn extend(objects: &mut Vec<Value>, claim: &Value) {
    let mut writer = template(DISK, MARK);
    writer["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
    let spec = json!({"replicas": DISKS, "podManagementPolicy": "Parallel", "selector": {"matchLabels": {"app": DISK}},
        "template": writer, "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}]});
    objects.push(object("apps/v1", "StatefulSet", DISK, spec));
    for object in objects.iter_mut() {
        if let Some(pod) = object.pointer_mut("/spec/template/spec") {
            pod["tolerations"] = tolerations(Some(TOLERATION_SECONDS));
        } else if object["kind"] == "Pod" {
            // Nothing would replace it.
            object["spec"]["tolerations"] = tolerations(None);
        }
    }

    let spec = json!({"selector": {"matchLabels": {"app": DAEMON}}, "template": template(DAEMON, "exec sleep 86400")});
    objects.push(object("apps/v1", "DaemonSet", DAEMON, spec));
    let mut task = template(CRON, "true");
    task["spec"]["restartPolicy"] = json!("Never");
    // While a Job exists, its name alone prevents a second one.
    let spec = json!({"schedule": "* * * * *", "successfulJobsHistoryLimit": 1, "jobTemplate": {"spec": {"template": task}}});
    objects.push(object("batch/v1", "CronJob", CRON, spec));
}

/// Records what a pod of the StatefulSet finds in its claim.
async fn read_claim(workload: &Workload<'_>, ordinal: usize) -> Result<()> {
    let pod = format!("{DISK}-{ordinal}");
    let at = workload.clock.now();
    let log = workload.log(&pod).await?;
    let line = log.lines().next_back().with_context(|| format!("pod {pod} has not read its claim yet"))?;
    let marks = line.split_whitespace().map(str::to_owned).collect();
    workload.record.lock().extended.get_or_insert_default().readings.push(VolumeReading { at, pod, marks });
    Ok(())
}

/// Reads every claim, so that later readings have something to keep.
pub async fn first_changes(workload: &Workload<'_>) -> Result<()> {
    for ordinal in 0..DISKS {
        retry(Duration::from_secs(30), async || read_claim(workload, ordinal).await).await?;
    }
    change(workload, 0).await
}

/// Keeps making changes until it is dropped. Requests fail during faults; the next turn goes on.
pub async fn churn(workload: &Workload<'_>) -> Infallible {
    let mut turn = 0;
    loop {
        tokio::time::sleep(INTERVAL).await;
        turn += 1;
        change(workload, turn).await.ok();
    }
}

/// Replaces each pod with a claim in turn, and then those of the DaemonSet.
async fn change(workload: &Workload<'_>, turn: usize) -> Result<()> {
    let Workload { cluster, namespace, .. } = workload;
    let ordinal = turn % (DISKS + 1);
    if ordinal == DISKS {
        return Ok(cluster.writer().patch::<DaemonSet>(namespace, DAEMON, &rollout(turn)).await?);
    }
    read_claim(workload, ordinal).await?;
    Ok(cluster.writer().delete::<Pod>(namespace, &format!("{DISK}-{ordinal}"), None).await?)
}

/// Whether a CronJob for every minute has started the Job of the last minute that began before `healed`.
fn has_caught_up(cron: &CronJob, healed: Timestamp) -> bool {
    let scheduled = cron.status.as_ref().and_then(|status| status.last_schedule_time.as_ref());
    let latest = scheduled.or(cron.metadata.creation_timestamp.as_ref());
    latest.is_some_and(|latest| latest.0.as_second() / 60 >= healed.as_second() / 60)
}

/// What has not reached its specification.
pub async fn problems(workload: &Workload<'_>, healed: Timestamp) -> Result<Vec<String>> {
    let Workload { cluster, namespace, .. } = workload;
    let mut problems = Vec::new();
    let DaemonSet { metadata, status, .. } = cluster.api.get(namespace, DAEMON).await?;
    let status = status.unwrap_or_default();
    let counts = [status.number_ready, status.updated_number_scheduled.unwrap_or(0)];
    if status.observed_generation != metadata.generation || counts != [status.desired_number_scheduled; 2] {
        problems.push(format!("DaemonSet {DAEMON} has not finished its rollout"));
    }
    if !has_caught_up(&cluster.api.get(namespace, CRON).await?, healed) {
        problems.push(format!("CronJob {CRON} has not started the Job that was due"));
    }
    let volumes = cluster.list::<PersistentVolume>("").await?;
    let claims = cluster.list::<PersistentVolumeClaim>(namespace).await?;
    for PersistentVolume { metadata, spec, .. } in volumes {
        let is_own = spec.and_then(|spec| spec.claim_ref?.namespace).as_deref() == Some(namespace);
        let is_claimed = claims.iter().flat_map(|claim| &claim.spec).any(|claim| claim.volume_name == metadata.name);
        if is_own && !is_claimed {
            problems.push(format!("PersistentVolume {} has no claim", metadata.name.unwrap_or_default()));
        }
    }
    Ok(problems)
}

/// Records the claims' data and the DaemonSet's containers of a cluster that has settled.
pub async fn final_reads(workload: &Workload<'_>) -> Result<()> {
    let Workload { cluster, namespace, .. } = workload;
    for ordinal in 0..DISKS {
        read_claim(workload, ordinal).await?;
    }
    let mut containers = cluster.containers(&cluster.pod_labels(namespace)).await?;
    containers.retain(|found| is_running(found) && !is_sandbox(found) && label(found, "balsa.pod.name").starts_with(DAEMON));
    let mut nodes = cluster.list::<Node>("").await?;
    nodes.retain(|node| node.spec.iter().all(|spec| spec.taints.is_none()));
    let open = cluster.processes.iter().filter(|own| nodes.iter().any(|node| node.metadata.name.as_ref() == Some(&own.name)));
    let count = |node: &str| containers.iter().filter(|found| label(found, "balsa.node") == node).count();
    workload.record.lock().extended.get_or_insert_default().daemons =
        open.map(|node| (node.name.clone(), count(&node.name))).collect();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cron_job_has_to_start_the_job_of_the_minute_in_which_the_faults_ended() {
        let after = |status: Value| {
            let spec = json!({"schedule": "", "jobTemplate": {}});
            let cron = json!({"metadata": {"creationTimestamp": "2026-01-01T00:00:30Z"}, "spec": spec, "status": status});
            has_caught_up(&serde_json::from_value(cron).unwrap(), "2026-01-01T00:02:10Z".parse().unwrap())
        };
        assert!(after(json!({"lastScheduleTime": "2026-01-01T00:02:00Z"})));
        assert!(!after(json!({"lastScheduleTime": "2026-01-01T00:01:00Z"})));
        assert!(!after(json!({})));
    }
}
