//! The pods of workloads and selectors, and their findings.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_api::owners::controller;
use balsa_api::pod::{is_ready_json, is_terminal_json, selector_matches};
use serde::Deserialize as _;
use serde_json::Value;

use super::engine::Context;
use super::finding::Finding;
use crate::facts::Facts;
use crate::name::Resource;
use crate::object::{Fields as _, Object};
use crate::timeline::Timeline;
use crate::words::{labels, listed, similar};

/// Up to so many pods are examined one by one when the user asks about one object; of more, one of each group that looks alike.
const EACH: usize = 12;

/// Whether a pod runs or is going to.
pub fn is_active(pod: &Object) -> bool {
    !is_terminal_json(pod) && !pod.is_terminating()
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

/// The active pods that a Service selects.
pub fn behind<'f>(facts: &'f Facts, service: &Object) -> Vec<&'f Object> {
    let selector = service.at("spec.selector");
    if selector.as_object().is_none_or(serde_json::Map::is_empty) {
        return Vec::new();
    }
    facts.labelled("Pod", service.namespace(), selector).into_iter().filter(|pod| is_active(pod)).collect()
}

/// The names of the claims that a pod mounts, those of ephemeral volumes too.
pub fn claims(pod: &Object) -> impl Iterator<Item = String> {
    pod.list("spec.volumes").iter().filter_map(|volume| match volume.at("persistentVolumeClaim.claimName").as_str() {
        None => volume["ephemeral"].is_object().then(|| format!("{}-{}", pod.name(), volume.text("name"))),
        name => name.map(str::to_owned),
    })
}

pub fn using<'f>(facts: &'f Facts, claim: &Object) -> impl Iterator<Item = &'f Object> {
    facts.list("Pod", claim.namespace()).iter().filter(|pod| claims(pod).any(|name| name == claim.name()))
}

/// Whether labels satisfy a selector with `matchLabels` and `matchExpressions`.
pub fn matches(selector: &Value, labels: &Value) -> bool {
    let selector = Option::deserialize(selector).unwrap_or_default();
    selector_matches(selector.as_ref(), Option::deserialize(labels).unwrap_or_default().as_ref())
}

/// The active pods of a namespace that such a selector matches.
pub fn selected<'f>(facts: &'f Facts, namespace: &str, selector: &Value) -> Vec<&'f Object> {
    let is_simple = selector.is_object() && selector.list("matchExpressions").is_empty();
    let candidates = facts.labelled("Pod", namespace, &selector["matchLabels"]).into_iter();
    candidates.filter(|pod| is_active(pod) && (is_simple || matches(selector, pod.at("metadata.labels")))).collect()
}

/// What pods have in common if they have the same findings.
fn symptoms(facts: &Facts, pod: &Object) -> String {
    let owner = controller(pod).map_or_else(|| pod.uid(), |owner| owner.text("uid"));
    let node = pod.text("spec.nodeName");
    let bad_node = if node.is_empty() || facts.get("Node", "", node).is_some_and(|node| is_ready_json(node)) { "" } else { node };
    let container = |status: &Value| {
        let exits = ["state.terminated.exitCode", "lastState.terminated.exitCode"].map(|path| status.scalar(path));
        format!("{} {} {}", status.text("state.waiting.reason"), status["ready"], exits.join("/"))
    };
    let containers: Vec<String> = pod.container_statuses().map(container).collect();
    let (phase, revision) = (pod.text("status.phase"), &pod["metadata"]["labels"]["controller-revision-hash"]);
    format!(
        "{owner} {revision} {phase} {} {} {bad_node} {} {containers:?}",
        is_ready_json(pod),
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
        group.sort_by_cached_key(|pod| if is_terminal_json(pod) { -pod.created_us() } else { pod.created_us() });
    }
    groups.sort_by_cached_key(|group| Reverse(group[0].created_us()));
    groups
}

/// The findings of these pods.
pub fn findings(cx: &Context, pods: &[&Object]) -> Vec<Finding> {
    let each = if cx.is_thorough() && pods.len() <= EACH { EACH } else { 1 };
    let of_group = |group: Vec<&Object>| {
        let is_alike = group.len() > 1 && !is_ready_json(group[0]);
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
    Some(Object::deleted(resource.clone(), version.object.clone()))
}

/// The pod with labels that come closest to a selector.
pub fn nearest<'c>(cx: &'c Facts, namespace: &str, selector: &Value) -> Option<&'c Object> {
    let score = |pod: &&Object| {
        let own = pod.at("metadata.labels").as_object()?;
        let of_label = |(key, value): (&String, &Value)| match own.get(key) {
            Some(found) if found == value => 4,
            Some(found) if similar(value.as_str().unwrap_or_default(), found.as_str()).is_some() => 3,
            _ if own.values().any(|found| found == value) => 2,
            found => i32::from(found.is_some()),
        };
        Some(selector.as_object()?.iter().map(of_label).sum::<i32>()).filter(|score| *score > 1)
    };
    /// Pods that are compared.
    const COMPARED: usize = 500;
    let active = cx.list("Pod", namespace).iter().filter(|pod| is_active(pod)).take(COMPARED);
    active.filter_map(|pod| Some((score(&pod)?, pod))).max_by_key(|(score, _)| *score).map(|(_, pod)| pod)
}

/// A pod's labels without those that controllers add.
pub fn own_labels(pod: &Object) -> String {
    let mut own = pod.at("metadata.labels").as_object().cloned().unwrap_or_default();
    own.retain(|key, _| !key.ends_with("-hash") && !key.starts_with("batch.kubernetes.io/") && key != "controller-uid");
    labels(&own.into())
}
