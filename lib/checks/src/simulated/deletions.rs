//! Why objects are deleted, and what their removal has to wait for.

use super::endpoints::service_of;
use super::faults::{oldest_view, run_of, skew};
use super::kinds::Kind;
use super::object::{JOB_TRACKING, number};
use super::replay::{Step, replay};
use super::state::count;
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
        Some(Kind::Pod) => is_disrupted(step, object) || is_unwanted(step, object),
        Some(Kind::ReplicaSet) => step.recent_versions(object).iter().any(|set| set.replicas() == 0),
        Some(Kind::Job) => has_expired(step, object) || is_removed_by_cron_job(step, object),
        Some(Kind::PersistentVolume) => object.claim_uid().and_then(|uid| step.state.with_uid(uid)).is_none(),
        Some(Kind::Endpoints) => step.recently(&mut |state| service_of(state, object).is_none_or(Change::is_deleting)),
        // It may be replaced by others. `endpoints::stay` judges what it led to.
        Some(Kind::EndpointSlice) => true,
        _ => false,
    }
}

/// By the clocks of the controllers and of the API server, which write whole seconds.
fn has_expired(step: &Step<'_, '_>, job: &Change) -> bool {
    let Some(ttl) = job.job_spec().ttl_seconds_after_finished else { return false };
    let end = job.job_status().conditions.iter().flatten().find(|condition| Some(condition.type_.as_str()) == job.job_end());
    let Some(ended) = end.and_then(|condition| condition.last_transition_time.as_ref()) else { return false };
    let Some(deleted) = &step.after.metadata().deletion_timestamp else { return false };
    let tolerance = skew(step.record).div_ceil(SECOND).cast_signed();
    deleted.0.as_second() + tolerance >= ended.0.as_second() + i64::from(ttl)
}

fn is_removed_by_cron_job(step: &Step<'_, '_>, job: &Change) -> bool {
    let Some(owner) = step.state.owner_of(job) else { return false };
    let Some(cron) = owner.cron_job() else { return false };
    let limit = if job.job_end() == Some("Complete") {
        cron.spec.successful_jobs_history_limit
    } else {
        cron.spec.failed_jobs_history_limit
    };
    let exceeds_history = job.job_end().is_some()
        && step.recently(&mut |state| {
            state.children(owner, Kind::Job).iter().filter(|other| other.job_end() == job.job_end()).count() > number(limit)
        });
    let was_running = step.recent_versions(job).iter().any(|version| version.job_end().is_none());
    exceeds_history || (owner.concurrency_policy() == Some("Replace") && was_running)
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
            // A taint has the time at which its write was decided, in whole seconds.
            let added = oldest_view(step.record, Part::Controllers, tainted.at).saturating_sub(SECOND);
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

/// The most active pods that an owner's controller may count: the active ones, and those that its cache may still show as active.
/// It knows of its own deletions if they were answered; Kubernetes lowers its expectations after an error too
/// (`manageReplicas`).
fn most_counted(step: &Step<'_, '_>, owner: &Change) -> usize {
    let counts = |pod: &Change| pod.is(Kind::Pod) && pod.is_active() && pod.owner() == Some(owner.uid());
    let is_own_deletion = |write: &Change, pod: &Change| {
        let was_asked = run_of(step.record).deleted.iter().any(|(_, uid)| uid == pod.uid());
        let deletes = write.is_deleting() || write.kind().is_none();
        // A deletion that had timed out was decided before the later ones.
        deletes && step.is_answered(write) && step.is_answered(step.after) && !was_asked && pod.disruption().is_none()
    };
    let unnoticed = step
        .recent_writes()
        .filter(|(write, replaced)| replaced.is_some_and(|pod| counts(pod) && !counts(write) && !is_own_deletion(write, pod)));
    step.state.select(&counts).len() + unnoticed.count()
}

fn is_unwanted_by(step: &Step<'_, '_>, pod: &Change, owner: &Change) -> bool {
    let exceeded = |most| {
        most_counted(step, owner) > most
            && step.recently(&mut |state| count(&state.children(owner, Kind::Pod), Change::is_active) > most)
    };
    let is_outdated = pod.is_finished() || pod.version() != owner.version();
    match owner.kind() {
        Some(Kind::ReplicaSet) => exceeded(owner.replicas()),
        Some(Kind::StatefulSet) => is_outdated || pod.ordinal() >= owner.replicas(),
        Some(Kind::DaemonSet) => {
            is_outdated
                || step.recently(&mut |state| {
                    let Some(node) = state.get(Kind::Node, "", pod.daemon_node()) else { return true };
                    let neighbours =
                        state.children(owner, Kind::Pod).into_iter().filter(|other| other.daemon_node() == node.name());
                    !wants_daemon(owner, node) || neighbours.count() > 1
                })
        }
        Some(Kind::Job) => {
            let is_ending = owner.has_job_condition("FailureTarget") || owner.has_job_condition("SuccessCriteriaMet");
            let pods = step.state.children(owner, Kind::Pod);
            let succeeded = count(&pods, |pod| pod.phase() == "Succeeded").max(number(owner.job_status().succeeded));
            let needed = number(owner.job_spec().completions).saturating_sub(succeeded);
            is_ending
                || step.recently(&mut |state| has_failed_too_often(owner, &state.children(owner, Kind::Pod)))
                || owner.is_held()
                || exceeded(needed.min(number(owner.job_spec().parallelism)))
                || step.recently(&mut |state| state.children(owner, Kind::Pod).iter().any(|other| other.is_twin_of(pod)))
        }
        _ => false,
    }
}

/// Then a Job deletes its pods, before it writes the condition.
fn has_failed_too_often(job: &Change, pods: &[&Change]) -> bool {
    let limit = number(job.job_spec().backoff_limit);
    let listed = job.job_status().uncounted_terminated_pods.as_ref().and_then(|pods| pods.failed.as_deref()).unwrap_or_default();
    let tracked = pods.iter().filter(|pod| pod.has_finalizer(JOB_TRACKING) && (pod.phase() == "Failed" || pod.is_deleting()));
    let unlisted = tracked.filter(|pod| listed.iter().all(|uid| uid != pod.uid())).count();
    number(job.job_status().failed) + listed.len() + unlisted > limit
        || pods.iter().map(|pod| pod.restarts()).sum::<usize>() >= limit.max(1)
}

/// A claim outlasts its pods, a namespace its content, and an owner its dependents if it is deleted in the foreground. One that
/// orphans them first lets them go.
pub fn wait_for_dependents(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let Some(object) = step.before.filter(|_| step.removes()) else { return Ok(()) };
        let mut dependents = match object.kind() {
            Some(Kind::PersistentVolumeClaim) => {
                Vec::from_iter(step.state.users_of(object).into_iter().filter(|pod| pod.is_serving()))
            }
            Some(Kind::Namespace) => step.state.select(&|other| other.namespace() == object.name()),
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
