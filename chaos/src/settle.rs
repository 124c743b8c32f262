//! The steady state: what is not as specified in the cluster and the workload, and the final reads.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use balsa_api::pod::{is_ready, is_terminal};
use balsa_checks::record::{End, Micros, PODS, Record};
use balsa_rest::{Request, Server};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::coordination::v1::LeaseSpec;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use tonic::transport::Channel;

use crate::cluster::{Cluster, Role, TIMEOUT, is_running};
use crate::target::leader_lease;
use crate::values::micros;
use crate::workload::pods::{CALLER, DB, UNREADY, WEB, app, is_complete};
use crate::workload::{self, Workload, extended};

/// How many of the last calls of the Service must have reached a ready pod.
const CALLS: usize = 6;

/// A leader renews its Lease every 4 s; a renewal may take a while.
const RENEWAL_DUE: SignedDuration = SignedDuration::from_secs(6);

/// What a Lease says about its leader since a moment.
#[derive(Debug, PartialEq, Eq)]
enum Leader {
    /// It has renewed since; it began to lead at this time.
    Confirmed(Option<Timestamp>),
    /// Its next renewal will tell.
    NotDue,
    Absent,
}

fn leader(lease: &LeaseSpec, since: Timestamp, now: Timestamp) -> Leader {
    let recent = since..now + SignedDuration::from_secs(1);
    match lease.renew_time.as_ref().map(|time| time.0) {
        Some(renewed) if recent.contains(&renewed) => {
            Leader::Confirmed(lease.acquire_time.as_ref().map(|time| time.0).filter(|acquired| recent.contains(acquired)))
        }
        Some(renewed) if (now - RENEWAL_DUE..since).contains(&renewed) => Leader::NotDue,
        _ => Leader::Absent,
    }
}

/// The state of the cluster's processes.
#[derive(Default)]
pub struct Health {
    pub problems: Vec<String>,
    /// A leader has not renewed its Lease yet, and did not have to.
    pub is_unconfirmed: bool,
    /// When the newest leader began, if that was after `since`.
    elected: Option<Timestamp>,
}

fn name(metadata: &ObjectMeta) -> &str {
    metadata.name.as_deref().unwrap_or_default()
}

/// The stores and apiservers that do not serve.
pub async fn not_serving(stores: &[(String, Channel)], apiservers: &[(String, Server)]) -> Vec<String> {
    let mut problems = Vec::new();
    for (name, store) in stores {
        problems.extend(workload::revision(store).await.err().map(|error| format!("{name} does not serve reads: {error}")));
    }
    for (name, api) in apiservers {
        let is_ready = api.send(&Request::get("/readyz"), TIMEOUT).await.is_ok_and(|answer| answer.code == 200);
        problems.extend((!is_ready).then(|| format!("{name} is not ready")));
    }
    problems
}

/// Leaders are confirmed by renewing their Leases after `since`.
pub async fn health(cluster: &Cluster, since: Timestamp) -> Result<Health> {
    let containers = cluster.process_containers().await?;
    let runs = |id: &String| containers.iter().any(|found| found.id.as_ref() == Some(id) && is_running(found));
    let stopped = cluster.processes.iter().filter(|process| !runs(&process.container));
    let mut problems: Vec<String> = stopped.map(|process| format!("{} is not running", process.name)).collect();
    problems.extend(not_serving(&cluster.stores, &cluster.apiservers).await);
    let mut health = Health::default();
    if !problems.is_empty() {
        return Ok(Health { problems, ..health });
    }
    for lease in [Role::Scheduler, Role::Controllers].into_iter().filter_map(Role::lease) {
        match leader(&leader_lease(cluster, lease).await?.spec.unwrap_or_default(), since, Timestamp::now()) {
            Leader::Confirmed(elected) => health.elected = health.elected.max(elected),
            Leader::NotDue => health.is_unconfirmed = true,
            Leader::Absent => problems.push(format!("{lease} has no leader")),
        }
    }
    let nodes = cluster.list::<Node>("").await?;
    for process in cluster.with_role(Role::Node) {
        let is_ready = nodes.iter().any(|node| name(&node.metadata) == process.name && balsa_api::pod::is_node_ready(node));
        problems.extend((!is_ready).then(|| format!("{} is not Ready", process.name)));
    }
    Ok(Health { problems, ..health })
}

/// What is wrong with one of the workload's pods.
fn pod_problem(pod: &Pod) -> Option<String> {
    let name = name(&pod.metadata);
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref()).unwrap_or_default();
    if pod.metadata.deletion_timestamp.is_some() {
        return Some(format!("pod {name} is terminating"));
    }
    let is_settled = is_ready(pod) || is_terminal(pod) || (name == UNREADY && phase == "Running");
    (!is_settled).then(|| format!("pod {name} is {phase} and not ready"))
}

/// The workload's pods, and what has not reached its specification.
pub async fn pod_problems(cluster: &Cluster, namespace: &str) -> Result<(Vec<Pod>, Vec<String>)> {
    let pods = cluster.list::<Pod>(namespace).await?;
    let mut problems: Vec<String> = pods.iter().filter_map(pod_problem).collect();
    if !problems.is_empty() {
        return Ok((pods, problems));
    }
    let ready =
        |owner: &ObjectMeta| i32::try_from(pods.iter().filter(|pod| app(pod) == name(owner) && is_ready(pod)).count()).ok();
    for Deployment { metadata, spec, status } in cluster.list(namespace).await? {
        let (wanted, status) = (spec.replicas, status.unwrap_or_default());
        if status.observed_generation != metadata.generation
            || [ready(&metadata), status.replicas, status.updated_replicas] != [wanted; 3]
        {
            problems.push(format!("Deployment {} has not finished its rollout", name(&metadata)));
        }
    }
    for StatefulSet { metadata, spec, .. } in cluster.list(namespace).await? {
        problems.extend((ready(&metadata) != spec.replicas).then(|| format!("StatefulSet {} lacks a pod", name(&metadata))));
    }
    for job in cluster.list::<Job>(namespace).await?.iter().filter(|job| !is_complete(job)) {
        problems.push(format!("Job {} has not completed with exactly its completions", name(&job.metadata)));
    }
    for PodDisruptionBudget { metadata, status, .. } in cluster.list(namespace).await? {
        // An eviction that failed after it was counted holds its place for two minutes, as in Kubernetes.
        let is_open = status.is_some_and(|status| status.disruptions_allowed > Some(0) || status.disrupted_pods.is_some());
        problems.extend((!is_open).then(|| format!("PodDisruptionBudget {} allows no eviction", name(&metadata))));
    }
    Ok((pods, problems))
}

/// Watchers that have not reached the revision that is due for their prefix.
pub fn lagging_watchers(record: &Record, due: &dyn Fn(&str) -> i64) -> Vec<String> {
    let current: BTreeMap<_, _> = record.watches.iter().map(|watch| (&watch.watcher, watch)).collect();
    let lagging = current.into_values().filter_map(|watch| {
        let reached = watch.events.last().map_or(watch.after, |event| event.revision);
        let due = due(&watch.prefix);
        (reached < due).then(|| format!("{} is at revision {reached} of {due}", watch.watcher))
    });
    lagging.filter(|_| record.history.len() < workload::MAX_OPERATIONS).collect()
}

/// One look at what has to converge. `healthy` keeps the revision at which the processes were first found healthy.
async fn look(workload: &Workload<'_>, since: Timestamp, healthy: &mut Option<i64>) -> Result<(Health, Vec<Pod>)> {
    let Workload { cluster, namespace, .. } = workload;
    let found = health(cluster, since).await?;
    if !found.problems.is_empty() {
        return Ok((found, Vec::new()));
    }
    let healthy = *healthy.get_or_insert(workload::revision(&cluster.stores[0].1).await?);
    let (pods, mut problems) = pod_problems(cluster, namespace).await?;
    if workload.settings.is_extended() && problems.is_empty() {
        problems = extended::problems(workload, since).await?;
    }
    let newest_pod = pods.iter().filter_map(|pod| pod.metadata.resource_version.as_ref()?.parse().ok()).max().unwrap_or(0);
    let due = |prefix: &str| if prefix.starts_with(PODS) { newest_pod } else { healthy };
    let problems = [problems, lagging_watchers(&workload.record.lock(), &due)].concat();
    Ok((Health { problems, ..found }, pods))
}

/// What the checks need of a cluster that has settled.
async fn final_reads(workload: &Workload<'_>, pods: &[Pod]) -> Result<End> {
    let (namespace, mut end) = (workload.namespace, End::default());
    if !workload.settings.pods {
        return Ok(end);
    }
    let names =
        |wanted| pods.iter().filter(move |pod| app(pod) == wanted && is_ready(pod)).map(|pod| name(&pod.metadata).to_owned());
    end.ready_backends = names(WEB).collect();
    let calls = workload.log(CALLER).await?;
    let answers = calls.lines().rev().take(CALLS).chain(calls.lines().find(|answer| *answer == UNREADY));
    end.service_answers = answers.map(str::to_owned).collect();
    for pod in names(DB) {
        end.logs.insert(format!("{namespace}/{pod}"), workload.log(&pod).await?);
    }
    if workload.settings.is_extended() {
        extended::final_reads(workload).await?;
    }
    end.leftovers = crate::leftovers::find(workload, pods).await?;
    Ok(end)
}

/// Waits until the cluster has settled, and returns the final reads; or returns the first look that began more than `limit` after
/// the faults were healed and found something wrong.
pub async fn settle(workload: &Workload<'_>, healed: Micros, limit: Duration) -> End {
    let (clock, limit) = (workload.clock, micros(limit));
    let (since, mut healthy) = (clock.wall + Duration::from_micros(healed), None);
    // The beginning of the last look that found a problem, and the end of the first one since then.
    let (mut earliest, mut latest) = (healed, None);
    loop {
        let began = clock.now();
        let failed = |error: anyhow::Error| vec![format!("{error:#}")];
        let (found, pods) = look(workload, since, &mut healthy)
            .await
            .unwrap_or_else(|error| (Health { problems: failed(error), ..Health::default() }, Vec::new()));
        let end = if found.problems.is_empty() {
            let elected = found.elected.map(|elected| clock.of_wall(elected.as_millisecond()));
            latest = latest.or_else(|| Some(clock.now())).max(elected);
            let reads = if found.is_unconfirmed { None } else { Some(final_reads(workload, &pods).await) };
            reads.map(|reads| reads.unwrap_or_else(|error| End { unsettled: failed(error), ..End::default() }))
        } else {
            (earliest, latest) = (began, None);
            let unsettled = pods.iter().filter(|pod| pod_problem(pod).is_some());
            let unsettled_pods = unsettled.map(|pod| name(&pod.metadata).to_owned()).collect();
            Some(End { unsettled: found.problems, unsettled_pods, ..End::default() })
        };
        if let Some(end) = end {
            let is_served = end.service_answers.iter().all(|answer| end.ready_backends.contains(answer));
            if (end.unsettled.is_empty() && end.leftovers.is_empty() && is_served) || began > healed + limit {
                return End { healed, limit, settled: [earliest, latest.unwrap_or(began)], at: clock.now(), ..end };
            }
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;

    use super::*;

    #[test]
    fn a_leader_is_not_missed_before_its_renewal_is_due() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let found = |renewed, now| {
            let lease = LeaseSpec {
                renew_time: Some(MicroTime(at(renewed))),
                acquire_time: Some(MicroTime(at(0))),
                ..LeaseSpec::default()
            };
            leader(&lease, at(100), at(now))
        };
        assert_eq!([found(99, 103), found(99, 106), found(103, 104)], [Leader::NotDue, Leader::Absent, Leader::Confirmed(None)]);
    }
}
