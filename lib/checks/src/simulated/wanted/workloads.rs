//! The wanted state of the objects that own pods.

use balsa_api::conditions::{is_finished, job_end};
use balsa_api::cursor::list;
use k8s_openapi::jiff::Timestamp;

use super::placement::{selects, wants_daemon};
use super::{Compared, Look, require, require_number};
use crate::record::{Change, Difference};
use crate::simulated::state::{State, count};

/// The longest pause of a controller between two attempts, such as to create a pod that a quota has refused.
const RETRY_SECONDS: u64 = 60;

fn observed(object: &Change) -> Compared {
    require_number(object, "status.observedGeneration", object.metadata().generation.unwrap_or(0) as usize)
}

pub fn replica_set(state: &State<'_>, set: &Change) -> Compared {
    let mut pods = state.children(set, "Pod");
    pods.retain(|pod| pod.is_active());
    let is_adoptable = |pod: &Change| pod.is_active() && selects(set, "spec.selector.matchLabels", pod);
    require(pods.iter().all(|pod| is_adoptable(pod)), set, "keeps a pod that it does not select")?;
    require(
        !state.pods_in(set.namespace()).iter().any(|pod| pod.owner().is_none() && is_adoptable(pod)),
        set,
        "does not adopt a pod",
    )?;
    let wanted = set.number("spec.replicas");
    require(pods.len() <= wanted, set, "has too many pods")?;
    if pods.len() < wanted {
        match state.all("ResourceQuota").into_iter().find(|quota| quota.namespace() == set.namespace()) {
            Some(quota) if quota.text("status.used.pods").parse::<usize>().ok() >= quota.text("spec.hard.pods").parse().ok() => {}
            Some(quota) => {
                return Err(Difference::new(quota, "has room for a pod that is not created").after_seconds(RETRY_SECONDS));
            }
            None => return Err(Difference::new(set, "lacks a pod")),
        }
    }
    observed(set)?;
    let ready = count(&pods, Change::is_ready);
    require_number(set, "status.replicas", pods.len())?;
    require_number(set, "status.readyReplicas", ready)?;
    let available = require_number(set, "status.availableReplicas", ready);
    available.map_err(|difference| difference.after_seconds(set.number("spec.minReadySeconds") as u64))
}

pub fn deployment(state: &State<'_>, deployment: &Change) -> Compared {
    observed(deployment)?;
    let sets = state.children(deployment, "ReplicaSet");
    let sum = |path| sets.iter().map(|set| set.number(path)).sum::<usize>();
    for path in ["status.replicas", "status.readyReplicas", "status.availableReplicas"] {
        require_number(deployment, path, sum(path))?;
    }
    let is_waiting = |set: &&Change| {
        set.is_deleting()
            || set.number("status.availableReplicas") != set.number("spec.replicas")
            || (deployment.text("spec.strategy.type") == "Recreate"
                && state.children(set, "Pod").iter().any(|pod| pod.is_deleting()))
    };
    if deployment.is("spec.paused") || sets.iter().any(is_waiting) {
        return Ok(());
    }
    let wanted = deployment.number("spec.replicas");
    let is_complete = |set: &&Change| set.version() == deployment.version() && set.number("spec.replicas") == wanted;
    require(sets.iter().any(is_complete) && sum("spec.replicas") == wanted, deployment, "has not finished its rollout")?;
    require_number(deployment, "status.updatedReplicas", wanted)
}

pub fn stateful_set(state: &State<'_>, set: &Change) -> Compared {
    observed(set)?;
    let pods = state.children(set, "Pod");
    let wanted = set.number("spec.replicas");
    for ordinal in 0..wanted {
        // One of an earlier StatefulSet may still have the name.
        let pod = state.get("Pod", set.namespace(), &format!("{}-{ordinal}", set.name()));
        let Some(pod) = pod.filter(|pod| pod.is_deleting() || !pod.is_finished()) else {
            return Err(Difference::new(set, "lacks a pod"));
        };
        require(pod.is_deleting() || pod.owner() == Some(set.uid()), set, "does not adopt a pod")?;
        if !pod.is_serving() && (set.text("spec.podManagementPolicy") == "OrderedReady" || pod.owner() != Some(set.uid())) {
            return Ok(());
        }
    }
    require_number(set, "status.replicas", pods.len())?;
    if pods.iter().all(|pod| pod.is_serving()) {
        require(pods.len() == wanted, set, "has too many pods")?;
        require(pods.iter().all(|pod| pod.version() == set.version()), set, "has not finished its rollout")?;
        require_number(set, "status.readyReplicas", wanted)?;
        require_number(set, "status.updatedReplicas", wanted)?;
    }
    Ok(())
}

pub fn daemon_set(state: &State<'_>, set: &Change) -> Compared {
    let pods = state.children(set, "Pod");
    let nodes = state.all("Node");
    for node in &nodes {
        let own = Vec::from_iter(pods.iter().copied().filter(|pod| pod.daemon_node() == node.name()));
        let is_wanted = wants_daemon(set, node);
        require(count(&own, Change::is_active) <= usize::from(is_wanted), set, "has too many pods on a node")?;
        require(!is_wanted || !node.taints().is_empty() || !own.iter().all(|pod| pod.is_finished()), set, "lacks a pod")?;
    }
    observed(set)?;
    if pods.iter().all(|pod| pod.is_serving()) && nodes.iter().all(|node| node.taints().is_empty()) {
        require(pods.iter().all(|pod| pod.version() == set.version()), set, "has not finished its rollout")?;
        for path in ["status.desiredNumberScheduled", "status.numberReady", "status.updatedNumberScheduled"] {
            require_number(set, path, pods.len())?;
        }
    }
    Ok(())
}

pub fn job(state: &State<'_>, job: &Change) -> Compared {
    let pods = state.children(job, "Pod");
    let active = count(&pods, Change::is_active);
    let failed = job.number("status.failed");
    if let Some(end) = job_end(job.body()) {
        // Restarts count too, and the pods that had them are gone.
        let may_fail = failed > job.number("spec.backoffLimit") || job.text("spec.template.spec.restartPolicy") == "OnFailure";
        require(end == "Complete" || may_fail, job, "has failed within its backoffLimit")?;
        let ttl = job.number("spec.ttlSecondsAfterFinished") as u64;
        return require(ttl == 0, job, "outlives its TTL").map_err(|difference| difference.after_seconds(ttl));
    }
    require_number(job, "status.active", active)?;
    if job.is("spec.suspend") {
        return require(active == 0, job, "is suspended and has a pod");
    }
    let needed = job.number("spec.completions").saturating_sub(job.number("status.succeeded"));
    let is_working = active > 0 && active == needed.min(job.number("spec.parallelism"));
    // 10 s, doubled with each further failure. Pods that it has deleted itself may count too.
    let backoff = (10 << failed.min(6)).min(600);
    let goes_on =
        require(is_working || pods.iter().any(|pod| pod.is_deleting()), job, "neither ends nor runs the pods that it needs");
    goes_on.map_err(|difference| difference.after_seconds(backoff))
}

/// The workloads' CronJob is due every minute.
pub fn cron_job(look: &Look<'_>, cron: &Change) -> Compared {
    let jobs = look.state.children(cron, "Job");
    let running = count(&jobs, |job| !is_finished(job.body()));
    require(list(cron.body(), "status.active").len() <= running, cron, "lists a Job as active that has ended")?;
    let complete = count(&jobs, |job| job_end(job.body()) == Some("Complete") && !job.is_deleting());
    require(complete <= cron.number("spec.successfulJobsHistoryLimit"), cron, "keeps too many Jobs")?;
    if cron.is("spec.suspend") || (running > 0 && cron.text("spec.concurrencyPolicy") == "Forbid") {
        return Ok(());
    }
    let created = cron.metadata().creation_timestamp.as_ref().map(|time| time.0);
    let last = cron.text("status.lastScheduleTime").parse::<Timestamp>().ok().or(created).unwrap_or_default();
    let has_started = require(last.as_second() / 60 >= look.unix_seconds / 60, cron, "has not started the Job that is due");
    has_started.map_err(|difference| difference.after_seconds(1))
}
