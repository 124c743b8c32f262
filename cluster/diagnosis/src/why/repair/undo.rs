//! Commands that undo a recorded change.

use crate::content::Content;
use crate::facts::Facts;
use crate::object::{Object, Reference};
use crate::why::change::{self, Culprit};
use crate::why::state::{Replicas, has_converged};
use crate::why::{command, pods};

/// Kinds that are whole again once their object exists. A Secret's values are not recorded, and a claim's data is gone.
const RESTORABLE: [&str; 11] = [
    "ClusterRole",
    "ConfigMap",
    "DaemonSet",
    "Deployment",
    "IngressClass",
    "PriorityClass",
    "Role",
    "Service",
    "ServiceAccount",
    "StatefulSet",
    "StorageClass",
];

/// The newest recorded version that passes a test.
pub fn version<'f>(facts: &'f Facts, object: &Object, test: impl Fn(&Content) -> bool) -> Option<&'f Content> {
    facts.history_of(object)?.versions.iter().map(|version| &version.object).rfind(|old| test(old))
}

/// Restores a top-level field from the newest version that worked.
pub fn field(facts: &Facts, object: &Object, field: &str, worked: impl Fn(&Content) -> bool) -> Option<String> {
    command::restore(object, version(facts, object, worked)?, field)
}

/// The last state of an object that was deleted.
pub fn deleted(facts: &Facts, kind: &str, namespace: &str, name: &str) -> Option<Object> {
    if facts.get(kind, namespace, name).is_some() {
        return None;
    }
    // An earlier namespace of the same name held another application.
    let since_us = facts.get("Namespace", "", namespace).map_or(0, Object::created_us);
    let timeline = facts.history(kind, namespace, name).filter(|timeline| timeline.deleted_us > Some(since_us))?;
    pods::last_state(facts.catalog.by_id(kind)?, timeline)
}

pub fn deletion(facts: &Facts, missing: &Reference) -> Option<String> {
    let kind = RESTORABLE.iter().find(|kind| kind.eq_ignore_ascii_case(&missing.kind))?;
    let last = deleted(facts, kind, &missing.namespace, &missing.name).filter(|last| last.controller().is_none())?;
    Some(command::create_from(&last, &missing.namespace))
}

/// The workload with the last template that worked. An attempt to repair it may lie in between.
pub fn working_template<'f>(facts: &'f Facts, workload: &Object) -> Option<&'f Content> {
    let pointer = command::pod_spec_pointer(workload);
    let differ = |one: &Content, other: &Content| one.json().pointer(pointer) != other.json().pointer(pointer);
    let pairs = facts.history_of(workload)?.versions.windows(2).filter(|pair| differ(&pair[0].object, &pair[1].object));
    let mut replaced = pairs.map(|pair| &pair[0].object).filter(|old| differ(old, workload));
    replaced.rfind(|old| match workload.kind() {
        "Pod" => old.is_ready(),
        "CronJob" => time!(old, CronJob.status.last_successful_time).is_some(),
        _ => has_converged(old) && Replicas::of(old).ready > 0,
    })
}

/// Goes back to [`working_template`].
pub fn template(facts: &Facts, workload: &Object) -> Option<String> {
    let old = working_template(facts, workload)?;
    let pointer = command::pod_spec_pointer(workload);
    let spec = old.json().pointer(pointer)?;
    if workload.kind() == "Deployment" && workload.controller().is_none() && !is_true!(workload, Deployment.spec.paused) {
        let sets = facts.owned(workload, "ReplicaSet").into_iter().filter(|set| set.json().pointer(pointer) == Some(spec));
        let revision =
            |set: &Object| map!(set, metadata.annotations).get("deployment.kubernetes.io/revision")?.parse::<u64>().ok();
        if let Some(revision) = sets.filter_map(revision).max() {
            return Some(command::kubectl("rollout undo", workload, &[&format!("--to-revision={revision}")]));
        }
    }
    command::edit_pods(facts, workload, |own| own.clone_from(spec))
}

/// The same, if the workload has not worked since its template was changed.
pub fn failed_rollout(facts: &Facts, workload: &Object) -> Option<String> {
    change::of_template(facts, workload).and_then(|_| template(facts, workload))
}

/// Undoes the change after which a pod began to fail.
pub fn culprit(facts: &Facts, pod: &Object, culprit: &Culprit) -> Option<String> {
    if culprit.object.kind() != "ConfigMap" {
        return template(facts, culprit.object);
    }
    let before = facts.history_of(culprit.object)?.versions.iter().rfind(|version| version.at_us < culprit.at_us)?;
    let restore = command::restore(culprit.object, &before.object, "data")?;
    // If the template has not worked since it was changed either, the record does not show which change is at fault.
    Some(command::chain(restore, failed_rollout(facts, facts.workload(pod)).or_else(|| command::restart(facts, pod))))
}

fn scale(workload: &Object, replicas: i64) -> String {
    command::kubectl("scale", workload, &[&format!("--replicas={replicas}")])
}

/// From no replicas to as many as it had, or else to one.
pub fn scale_up(facts: &Facts, workload: &Object) -> Option<String> {
    workload.replicas().filter(|replicas| *replicas == 0)?;
    let before = version(facts, workload, |old| old.replicas() > Some(0));
    Some(scale(workload, before.and_then(Content::replicas).unwrap_or(1)))
}

/// Back to fewer replicas, if all of those were ready. Never to none, and not for a StatefulSet, in which members hold data.
pub fn scale_down(facts: &Facts, workload: &Object) -> Option<String> {
    let now = workload.replicas().filter(|_| workload.kind() == "Deployment")?;
    let before = version(facts, workload, has_converged)?.replicas()?;
    let is_own = |one: &Object| text!(one, HorizontalPodAutoscaler.spec.scale_target_ref.name) == workload.name();
    let is_automatic = facts.list("HorizontalPodAutoscaler", workload.namespace()).iter().any(is_own);
    ((1..now).contains(&before) && !is_automatic).then(|| scale(workload, before))
}
