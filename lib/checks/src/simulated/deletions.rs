//! Why objects are deleted, and what their removal has to wait for.

use balsa_api::conditions::{Conditions as _, is_finished};
use balsa_api::cursor::list;

use super::faults::{oldest_view, skew};
use super::replay::{Step, replay};
use super::state::{JOB_TRACKING, count};
use super::wanted::placement::wants_daemon;
use crate::Checked;
use crate::record::{Change, Part, Record, SECOND};

/// Judges the first write of each deletion.
pub fn have_causes(record: &Record, cases: &mut usize) -> Checked {
    let Some(run) = &record.simulated else { return Ok(()) };
    replay(record, &mut |step| {
        let begins = |object: &&Change| !object.is_deleting() && (step.removes() || step.after.is_deleting());
        let Some(object) = step.before.filter(begins) else { return Ok(()) };
        *cases += 1;
        let needs_grace =
            object.node_name().is_some() && !object.is_finished() && object.spec().termination_grace_period_seconds > Some(0);
        if needs_grace && step.after.metadata().deletion_grace_period_seconds <= Some(0) && !run.forced.contains(object.uid()) {
            return step.violation("is deleted without its grace period", &[object]);
        }
        let was_asked = run.deleted.iter().any(|(at, uid)| *at <= step.after.at && uid == object.uid());
        if was_asked || is_garbage(step, object) || has_cause(step, object) {
            return Ok(());
        }
        let context =
            Vec::from_iter([Some(object), step.state.owner_of(object), step.state.node_of(object)].into_iter().flatten());
        step.violation("is deleted, and no request, owner, taint or preemption explains it", &context)
    })
}

fn is_garbage(step: &Step<'_, '_>, object: &Change) -> bool {
    let is_gone = |uid| step.state.with_uid(uid).is_none_or(|owner| owner.is_deleting() && !owner.has_finalizer("orphan"));
    object.owner().is_some_and(is_gone) || step.recently(&mut |state| state.is_namespace_ending(object))
}

fn has_cause(step: &Step<'_, '_>, object: &Change) -> bool {
    match object.kind() {
        // In this order: to rule out its controller takes every recent version of it in every recent state.
        "Pod" => is_disrupted(step, object) || is_unwanted(step, object),
        "ReplicaSet" => step.recent_versions(object).iter().any(|set| set.number("spec.replicas") == 0),
        "Job" => {
            let is_replaced = step.state.owner_of(object).is_some_and(|cron| cron.text("spec.concurrencyPolicy") == "Replace");
            let expires = object.owner().is_some() || object.number("spec.ttlSecondsAfterFinished") > 0;
            is_replaced || (expires && is_finished(object.body()))
        }
        "PersistentVolume" => step.state.with_uid(object.text("spec.claimRef.uid")).is_none(),
        // Their controllers may replace them at any time.
        "EndpointSlice" | "Endpoints" => true,
        _ => false,
    }
}

/// Two components may mark one pod, so each reason that it has had counts.
fn is_disrupted(step: &Step<'_, '_>, pod: &Change) -> bool {
    let versions = step.versions(pod);
    let was_marked = |reason| versions.iter().chain([&step.after]).any(|version| version.disruption() == Some(reason));
    let outranks = |other: &Change| other.node_name().is_none() && other.spec().priority > pod.spec().priority;
    let had_preemptor = || step.since(step.oldest_view(Part::Scheduler), &mut |state| !state.select(&outranks).is_empty());
    was_marked("EvictionByEvictionAPI")
        || (was_marked("DeletionByTaintManager") && has_outstayed_taint(step, pod))
        || (was_marked("PreemptionByScheduler") && had_preemptor())
}

fn has_outstayed_taint(step: &Step<'_, '_>, pod: &Change) -> bool {
    let Some(node) = step.state.node_of(pod) else { return false };
    let versions = step.versions(node);
    for (age, seen) in step.recent_versions(node).iter().enumerate() {
        for taint in seen.taints() {
            let Some(seconds) = pod.tolerates_for(taint) else { continue };
            let tainted = versions[age..].iter().take_while(|version| version.taints().contains(taint)).last().unwrap_or(seen);
            // A taint has the time at which its write was decided.
            let added = oldest_view(step.record, Part::Controllers, tainted.at);
            if added + seconds * SECOND <= step.after.at + skew(step.record) {
                return true;
            }
        }
    }
    false
}

/// Whether a controller that has recently owned the pod had a reason to delete it.
fn is_unwanted(step: &Step<'_, '_>, pod: &Change) -> bool {
    let mut owners = Vec::from_iter(step.recent_versions(pod).into_iter().filter_map(Change::owner));
    owners.dedup();
    owners.into_iter().any(|uid| {
        let mut owner = None;
        step.recently(&mut |state| {
            owner = state.with_uid(uid);
            owner.is_some()
        });
        owner.is_some_and(|owner| step.recent_versions(owner).iter().any(|owner| is_unwanted_by(step, pod, owner)))
    })
}

fn is_unwanted_by(step: &Step<'_, '_>, pod: &Change, owner: &Change) -> bool {
    let exceeded = |most| step.recently(&mut |state| count(&state.children(owner, "Pod"), Change::is_active) > most);
    let is_outdated = pod.is_finished() || pod.version() != owner.version();
    match owner.kind() {
        "ReplicaSet" => exceeded(owner.number("spec.replicas")),
        "StatefulSet" => is_outdated || pod.ordinal() >= owner.number("spec.replicas"),
        "DaemonSet" => {
            is_outdated
                || step.recently(&mut |state| {
                    let Some(node) = state.get("Node", "", pod.daemon_node()) else { return true };
                    let neighbours = state.children(owner, "Pod").into_iter().filter(|other| other.daemon_node() == node.name());
                    !wants_daemon(owner, node) || neighbours.count() > 1
                })
        }
        "Job" => {
            let is_ending =
                ["FailureTarget", "SuccessCriteriaMet"].iter().any(|kind| owner.body().statuses(kind).next().is_some());
            let pods = step.state.children(owner, "Pod");
            let succeeded = count(&pods, |pod| pod.phase() == "Succeeded").max(owner.number("status.succeeded"));
            let needed = owner.number("spec.completions").saturating_sub(succeeded);
            is_ending
                || step.recently(&mut |state| has_failed_too_often(owner, &state.children(owner, "Pod")))
                || owner.is("spec.suspend")
                || exceeded(needed.min(owner.number("spec.parallelism")))
                || step.recently(&mut |state| state.children(owner, "Pod").iter().any(|other| other.is_twin_of(pod)))
        }
        _ => false,
    }
}

/// Then a Job deletes its pods, before it writes the condition.
fn has_failed_too_often(job: &Change, pods: &[&Change]) -> bool {
    let limit = job.number("spec.backoffLimit");
    let listed = list(job.body(), "status.uncountedTerminatedPods.failed");
    let tracked = pods.iter().filter(|pod| pod.has_finalizer(JOB_TRACKING) && (pod.phase() == "Failed" || pod.is_deleting()));
    let unlisted = tracked.filter(|pod| listed.iter().all(|uid| uid != pod.uid())).count();
    job.number("status.failed") + listed.len() + unlisted > limit
        || pods.iter().map(|pod| pod.restarts()).sum::<usize>() >= limit.max(1)
}

/// A claim outlasts its pods, a namespace its content, and an owner its dependents if it is deleted in the foreground. One that
/// orphans them first lets them go.
pub fn wait_for_dependents(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let Some(object) = step.before.filter(|_| step.removes()) else { return Ok(()) };
        let mut dependents = match object.kind() {
            "PersistentVolumeClaim" => Vec::from_iter(step.state.users_of(object).into_iter().filter(|pod| pod.is_serving())),
            "Namespace" => step.state.select(&|other| other.namespace() == object.name()),
            _ if object.has_finalizer("foregroundDeletion") || object.has_finalizer("orphan") => {
                step.state.select(&|other| other.owner() == Some(object.uid()))
            }
            _ => return Ok(()),
        };
        *cases += 1;
        // The controller may not have seen one that is new.
        dependents.retain(|other| {
            !step.recently(&mut |state| state.with_uid(other.uid()).is_none_or(|old| old.owner() != other.owner()))
        });
        dependents.first().map_or(Ok(()), |first| step.violation(&format!("is gone before {}", first.title()), &dependents))
    })
}
