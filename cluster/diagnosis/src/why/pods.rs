//! The pods of workloads and selectors, and their findings.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_api::pod::selector_matches;
use k8s_openapi::api::core::v1;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use super::engine::Context;
use super::finding::Finding;
use crate::facts::{Facts, WORKLOADS};
use crate::name::Resource;
use crate::object::{Labels, Object};
use crate::timeline::Timeline;
use crate::words::{labels, listed, similar};

/// Up to so many pods are examined one by one in a thorough examination; of more, one of each group that looks alike.
const EACH: usize = 12;

/// Whether a pod runs or is going to.
pub fn is_active(pod: &Object) -> bool {
    !pod.is_finished() && !pod.is_terminating()
}

/// The pods of a workload; of a pod, itself.
pub fn of<'f>(facts: &'f Facts, workload: &'f Object) -> Vec<&'f Object> {
    let through = |kind| facts.owned(workload, kind).into_iter().flat_map(|owner| facts.owned(owner, "Pod")).collect();
    match workload.kind() {
        "Pod" => vec![workload],
        "Deployment" => through("ReplicaSet"),
        "CronJob" => through("Job"),
        _ => facts.owned(workload, "Pod"),
    }
}

/// The first active pod of a workload with this name, or the pod with this name if it has no workload.
pub fn of_name<'f>(facts: &'f Facts, namespace: &str, name: &str) -> Option<&'f Object> {
    let kinds = WORKLOADS.into_iter().chain(["Pod"]);
    let pods = kinds.filter_map(|kind| facts.get(kind, namespace, name)).flat_map(|workload| of(facts, workload));
    pods.filter(|pod| is_active(pod) && facts.workload(pod).name() == name).min_by_key(|pod| pod.name())
}

/// The active pods that a Service selects.
pub fn behind<'f>(facts: &'f Facts, service: &Object) -> Vec<&'f Object> {
    behind_selector(facts, service.namespace(), map!(service, Service.spec.selector))
}

/// The active pods that a Service with this selector would select.
pub fn behind_selector<'f>(facts: &'f Facts, namespace: &str, selector: &Labels) -> Vec<&'f Object> {
    if selector.is_empty() {
        return Vec::new();
    }
    facts.labelled("Pod", namespace, selector).into_iter().filter(|pod| is_active(pod)).collect()
}

/// The names of the claims that a pod mounts, those of ephemeral volumes too.
pub fn claims(pod: &Object) -> impl Iterator<Item = String> {
    list!(pod, Pod.spec.volumes).iter().filter_map(|volume| match &volume.persistent_volume_claim {
        None => volume.ephemeral.is_some().then(|| format!("{}-{}", pod.name(), volume.name)),
        Some(source) => Some(source.claim_name.clone()),
    })
}

pub fn using<'f>(facts: &'f Facts, claim: &Object) -> impl Iterator<Item = &'f Object> {
    facts.list("Pod", claim.namespace()).iter().filter(|pod| claims(pod).any(|name| name == claim.name()))
}

/// The active pods of a namespace that a selector matches.
pub fn selected<'f>(facts: &'f Facts, namespace: &str, selector: Option<&LabelSelector>) -> Vec<&'f Object> {
    let candidates = facts.labelled("Pod", namespace, map!(selector.match_labels)).into_iter();
    candidates.filter(|pod| selector_matches(selector, Some(pod.labels())) && is_active(pod)).collect()
}

/// What pods have in common if they have the same findings.
fn symptoms(facts: &Facts, pod: &Object) -> String {
    let owner = pod.controller().map_or_else(|| pod.uid(), |owner| owner.uid.as_str());
    let node = pod.node_name();
    let bad_node = if node.is_empty() || facts.get("Node", "", node).is_some_and(|node| node.is_ready()) { "" } else { node };
    let container = |status: &v1::ContainerStatus| {
        let exits = [get!(status.state.terminated.exit_code), get!(status.last_state.terminated.exit_code)];
        format!("{} {} {exits:?}", text!(status.state.waiting.reason), status.ready)
    };
    let containers: Vec<String> = pod.container_statuses().map(container).collect();
    let revision = pod.labels().get("controller-revision-hash");
    let phase = pod.phase();
    let has_fault = facts.faults.iter().any(|fault| fault.is_active && fault.hits(&pod.reference()));
    format!(
        "{owner} {revision:?} {phase} {} {} {bad_node} {has_fault} {} {containers:?}",
        pod.is_ready(),
        node.is_empty(),
        pod.is_terminating()
    )
}

/// Groups of pods with the same symptoms, the newest group first. In a group the oldest pod comes first, or the last one that ended.
pub fn groups<'f>(cx: &Context, pods: &[&'f Object]) -> Vec<Vec<&'f Object>> {
    let mut groups: BTreeMap<String, Vec<&Object>> = BTreeMap::new();
    for pod in pods {
        groups.entry(symptoms(cx, pod)).or_default().push(pod);
    }
    let mut groups: Vec<Vec<&Object>> = groups.into_values().collect();
    for group in &mut groups {
        group.sort_by_cached_key(|pod| if pod.is_finished() { -pod.created_us() } else { pod.created_us() });
    }
    groups.sort_by_cached_key(|group| Reverse(group[0].created_us()));
    groups
}

/// The findings of these pods.
pub fn findings(cx: &Context, pods: &[&Object]) -> Vec<Finding> {
    let each = if cx.is_thorough() && pods.len() <= EACH { EACH } else { 1 };
    let of_group = |group: Vec<&Object>| {
        let is_alike = group.len() > 1 && !group[0].is_ready();
        let alike = is_alike
            .then(|| format!("{} pods are in the same state: {}", group.len(), listed(group.iter().map(|pod| pod.name()))));
        let found: Vec<Finding> = group.iter().take(each).flat_map(|pod| cx.findings(pod)).collect();
        found.into_iter().map(move |finding| finding.evidence(alike.clone()))
    };
    groups(cx, pods).into_iter().flat_map(of_group).collect()
}

/// A deleted object as it was before its deletion began.
pub fn last_state(resource: &Arc<Resource>, timeline: &Timeline) -> Option<Object> {
    let version =
        timeline.versions.iter().rfind(|version| !version.object.is_terminating()).or_else(|| timeline.versions.first())?;
    Some(Object::deleted(resource.clone(), &version.object))
}

/// The pod with labels that come closest to a selector.
pub fn nearest<'c>(cx: &'c Facts, namespace: &str, selector: &Labels) -> Option<&'c Object> {
    let score = |pod: &&Object| {
        let own = pod.labels();
        let of_label = |(key, value): (&String, &String)| match own.get(key) {
            Some(found) if found == value => 4,
            Some(found) if similar(value, [found.as_str()]).is_some() => 3,
            _ if own.values().any(|found| found == value) => 2,
            found => i32::from(found.is_some()),
        };
        Some(selector.iter().map(of_label).sum::<i32>()).filter(|score| *score > 1)
    };
    /// Pods that are compared.
    const COMPARED: usize = 500;
    let active = cx.list("Pod", namespace).iter().filter(|pod| is_active(pod)).take(COMPARED);
    active.filter_map(|pod| Some((score(&pod)?, pod))).max_by_key(|(score, _)| *score).map(|(_, pod)| pod)
}

/// A pod's labels without those that controllers add.
pub fn own_labels(pod: &Object) -> String {
    let mut own = pod.labels().clone();
    own.retain(|key, _| !key.ends_with("-hash") && !key.starts_with("batch.kubernetes.io/") && key != "controller-uid");
    labels(&own)
}

/// The labels that a pod shares with its replicas and their successors.
pub fn lasting_labels(facts: &Facts, pod: &Object) -> Labels {
    let workload = facts.workload(pod);
    let selector = map!(workload, [Deployment, StatefulSet, DaemonSet, ReplicaSet].spec.selector.match_labels);
    let all = [selector, crate::facts::template_labels(workload)];
    let mut labels = all.into_iter().find(|labels| !labels.is_empty()).unwrap_or_else(|| pod.labels()).clone();
    labels.retain(|key, _| !key.ends_with("controller-uid"));
    labels
}
