//! The pods that a search may hit, grouped by their controllers.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use balsa_api::builtin_storage::CHAOS_CLASS;
use balsa_api::pod::{controller_of, is_ready, is_terminal};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};

use crate::application::storage::Sharing;
use crate::application::workloads::{self, Workload};
use crate::cluster::Cluster;
use crate::experiment::check::When;
use crate::experiment::{Experiment, NotTried};
use crate::fault::Kind;
use crate::pods::{Owner, Pods, service_selects};
use crate::target::Target;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Group {
    /// Set if `pods` are all pods of this workload.
    pub owner: Option<Owner>,
    pub pods: Vec<String>,
    /// The faults that are possible and safe for them.
    pub kinds: Vec<Kind>,
    pub has_claims: bool,
    pub is_ready: bool,
    /// It has several replicas, and no check depends on a particular one.
    pub can_spare_one: bool,
    pub not_tried: Option<NotTried>,
}

impl Group {
    /// Whether a replaced pod gets a new name.
    pub fn has_generated_names(&self) -> bool {
        self.owner.as_ref().is_some_and(|owner| owner.kind != "statefulset")
    }

    pub fn name(&self) -> String {
        self.owner.as_ref().map_or_else(|| self.pods.join(", "), Owner::to_string)
    }
}

/// The names of the pods that the checks run in.
#[derive(Default)]
struct Hosts {
    all: BTreeSet<String>,
    /// Without one of these, a check measures an outage of its own client.
    needed: BTreeSet<String>,
    /// A history is read from their logs, so they must keep running.
    logging: BTreeSet<String>,
}

impl Hosts {
    async fn of(cluster: &Cluster, experiment: &Experiment) -> Result<Self> {
        let namespace = experiment.namespace().unwrap_or_default();
        let names = async |pods: Option<Pods>| match pods {
            Some(pods) => pods.names(cluster, namespace).await,
            None => Ok(BTreeSet::new()),
        };
        let mut hosts = Self::default();
        for check in &experiment.checks {
            let senders = names(check.requests().and_then(|requests| requests.from.as_ref()?.pods().cloned())).await?;
            let runners = names(check.exec.as_ref().and_then(|exec| exec.pods().ok())).await?;
            let clients = names(check.history.as_ref().and_then(|history| history.pods().ok())).await?;
            hosts.all.extend(senders.iter().chain(&runners).chain(&clients).cloned());
            hosts.needed.extend(senders);
            if check.when == Some(When::During) {
                hosts.needed.extend(runners);
            }
            if check.history.as_ref().is_some_and(|history| history.command.is_empty()) {
                hosts.logging.extend(clients);
            } else if clients.len() == 1 {
                hosts.needed.extend(clients);
            }
        }
        Ok(hosts)
    }
}

fn name(pod: &Pod) -> &str {
    pod.metadata.name.as_deref().unwrap_or_default()
}

fn claim_names(pod: &Pod) -> impl Iterator<Item = &String> {
    let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    volumes.filter_map(|volume| Some(&volume.persistent_volume_claim.as_ref()?.claim_name))
}

fn is_server(pod: &Pod, services: &[Service]) -> bool {
    claim_names(pod).next().is_some()
        || controller_of(&pod.metadata).is_some_and(|owner| owner.kind == "StatefulSet")
        || services.iter().any(|service| service_selects(service, pod.metadata.labels.as_ref()))
}

fn group(pods: &[Pod], claims: &[PersistentVolumeClaim]) -> Group {
    let specs = || pods.iter().flat_map(|pod| &pod.spec);
    let can_lose_power = |name: &String| {
        let mut specs = claims.iter().filter(|claim| claim.metadata.name.as_ref() == Some(name)).flat_map(|claim| &claim.spec);
        specs.any(|spec| spec.storage_class_name.as_deref() == Some(CHAOS_CLASS))
    };
    let mut kinds = vec![Kind::Pause];
    if specs().all(|spec| spec.host_network != Some(true)) {
        kinds.extend([Kind::Partition, Kind::PartitionOneWay, Kind::Delay, Kind::Loss]);
    }
    if specs().all(|spec| spec.restart_policy.as_deref() != Some("Never")) {
        kinds.push(Kind::Kill);
        if pods.iter().all(|pod| claim_names(pod).next().is_some() && claim_names(pod).all(can_lose_power)) {
            kinds.push(Kind::PowerLoss);
        }
    }
    Group {
        pods: pods.iter().map(|pod| name(pod).to_owned()).collect(),
        kinds,
        has_claims: pods.iter().flat_map(claim_names).next().is_some(),
        is_ready: pods.iter().all(is_ready),
        ..Group::default()
    }
}

/// Why a search does not delete a workload's pods.
fn against_deletion(workload: &Workload, allows_two_writers: bool) -> Option<NotTried> {
    // Several rounds would delete every copy.
    let temporary = workload.storage.labels(&[Sharing::Temporary]).filter(|_| workload.kept_data().is_none());
    let loss = temporary.map(|data| NotTried {
        fault: Kind::Delete,
        workload: workload.owner.to_string(),
        reason: format!("drawn rounds leave it out, since the data in {data} goes with a deleted pod"),
    });
    workload.unsafe_deletion().filter(|_| !allows_two_writers).or(loss)
}

/// The pods of `targets`. Without any: those of the namespace, but the ones that are only the checks' clients.
async fn victims(cluster: &Cluster, namespace: &str, all: &[Pod], hosts: &Hosts, targets: &[Target]) -> Result<Vec<Pod>> {
    let mut named = BTreeSet::new();
    for target in targets {
        let pods = target.pods().filter(|pods| pods.namespace(namespace) == namespace);
        let pods = pods.with_context(|| format!("--target {target}: this search hits only pods of namespace {namespace}"))?;
        let selected = pods.select(cluster, namespace).await?;
        ensure!(!selected.is_empty(), "namespace {namespace} has no running {target}");
        named.extend(selected.into_iter().filter_map(|pod| pod.metadata.name));
    }
    let mut pods = all.to_vec();
    if !targets.is_empty() {
        pods.retain(|pod| named.contains(name(pod)));
        return Ok(pods);
    }
    pods.retain(|pod| !hosts.logging.contains(name(pod)) && controller_of(&pod.metadata).is_none_or(|owner| owner.kind != "Job"));
    let services = cluster.list(namespace).await?;
    let is_tested = |pod: &Pod| !hosts.all.contains(name(pod)) || is_server(pod, &services);
    if pods.iter().any(is_tested) {
        pods.retain(is_tested);
    }
    Ok(pods)
}

/// Only reads.
pub async fn find(
    cluster: &Cluster,
    experiment: &Experiment,
    targets: &[Target],
    allows_two_writers: bool,
) -> Result<Vec<Group>> {
    let namespace = experiment.namespace().unwrap_or_default();
    let hosts = Hosts::of(cluster, experiment).await?;
    let claims = cluster.list(namespace).await?;
    let mut all = cluster.list::<Pod>(namespace).await?;
    all.retain(|pod| pod.metadata.deletion_timestamp.is_none() && !is_terminal(pod));
    let mut rest = victims(cluster, namespace, &all, &hosts, targets).await?;
    ensure!(!rest.is_empty(), "namespace {namespace} has no pod that a search can hit; choose another with -n");

    let mut groups = Vec::new();
    for workload in workloads::list(cluster, namespace).await? {
        let own = workload.owner.pods_among(cluster, namespace, &all).await?;
        if own.is_empty() || !own.iter().all(|pod| rest.contains(pod)) {
            continue;
        }
        rest.retain(|pod| !own.contains(pod));
        let mut group = group(&own, &claims);
        group.not_tried = against_deletion(&workload, allows_two_writers);
        group.owner = Some(workload.owner);
        let is_needed = group.pods.iter().any(|pod| hosts.needed.contains(pod));
        group.can_spare_one = own.len() > 1 && !is_needed;
        // A check may know its pod by name.
        if group.not_tried.is_none() && !(is_needed && group.has_generated_names()) {
            group.kinds.push(Kind::Delete);
        }
        groups.push(group);
    }
    let mut by_controller: BTreeMap<Option<String>, Vec<Pod>> = BTreeMap::new();
    for pod in rest {
        by_controller.entry(controller_of(&pod.metadata).map(|owner| owner.name.clone())).or_default().push(pod);
    }
    groups.extend(by_controller.values().map(|pods| group(pods, &claims)));
    Ok(groups)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::application::workloads::samples::{claim, with_volume};

    #[test]
    fn no_deletion_adds_a_writer_without_consent_or_takes_the_only_volume() {
        let is_deleted = |kind, volume, consent| against_deletion(&with_volume(kind, volume, json!({})), consent).is_none();
        assert!(!is_deleted("deployment", claim("ReadWriteOnce"), false));
        assert!(is_deleted("deployment", claim("ReadWriteOnce"), true));
        assert!(is_deleted("statefulset", claim("ReadWriteOnce"), false));
        assert!(!is_deleted("statefulset", json!({"emptyDir": {}}), true));
    }
}
