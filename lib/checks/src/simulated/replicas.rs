//! How many pods and Jobs the controllers create, in which order, and how a Job counts its pods.

use std::collections::{BTreeMap, BTreeSet};

use balsa_api::conditions::{is_finished, job_end};

use super::faults::is_uncertain;
use super::replay::{Step, replay};
use super::state::{JOB_TRACKING, count};
use crate::record::{Change, Micros, Part, Record, SECOND};
use crate::{Checked, counted};

/// Pods of Jobs by the Job's UID. Those with one index count as one.
#[derive(Default)]
struct Tally<'a>(BTreeMap<&'a str, BTreeSet<&'a str>>);

impl<'a> Tally<'a> {
    fn add(&mut self, pod: &'a Change, identity: Option<&'a str>) {
        self.0.entry(pod.owner().unwrap_or_default()).or_default().insert(identity.unwrap_or_else(|| pod.uid()));
    }

    fn remove(&mut self, pod: &'a Change, identity: Option<&'a str>) {
        self.0.entry(pod.owner().unwrap_or_default()).or_default().remove(identity.unwrap_or_else(|| pod.uid()));
    }

    fn of(&self, job: &Change) -> usize {
        self.0.get(job.uid()).map_or(0, BTreeSet::len)
    }
}

/// The pod that this write stops tracking for a suspended Job. As in Kubernetes, it is not counted if it has only just ended.
fn dropped_by_suspension<'a>(step: &Step<'a, '_>) -> Option<&'a Change> {
    let pod = step.before.filter(|pod| pod.has_finalizer(JOB_TRACKING) && !step.after.has_finalizer(JOB_TRACKING))?;
    let job = step.state.owner_of(pod)?;
    step.recent_versions(job).iter().any(|version| version.is("spec.suspend")).then_some(pod)
}

/// Whether the controllers may have seen a pod with other labels than its owner selects.
fn was_relabelled(step: &Step<'_, '_>, pod: &Change) -> bool {
    step.recent_versions(pod).iter().any(|version| version.label("app") != pod.label("app"))
}

/// A controller knows the pods that it has created, unless a fault has cost it an answer.
pub fn no_surplus(record: &Record, cases: &mut usize) -> Checked {
    let mut succeeded = Tally::default();
    let mut dropped_uids = BTreeSet::new();
    // When each owner last got a pod of which its controller may not know.
    let mut gains: BTreeMap<&str, Micros> = BTreeMap::new();
    replay(record, &mut |step| {
        let pod = step.after;
        let new_owner = pod.owner().filter(|owner| pod.kind() == "Pod" && step.before.and_then(Change::owner) != Some(owner));
        let previous_gain = new_owner.and_then(|owner| gains.get(owner).copied());
        gains.extend(new_owner.filter(|_| is_uncertain(record, pod.at)).map(|owner| (owner, pod.at)));
        if pod.phase() == "Succeeded" && !pod.is_deleting() && !dropped_uids.contains(pod.uid()) {
            succeeded.add(pod, pod.index());
        }
        if let Some(dropped) = dropped_by_suspension(step) {
            succeeded.remove(dropped, dropped.index());
            dropped_uids.insert(dropped.uid());
        }
        let Some(owner) = step.creator_of("Pod") else { return Ok(()) };
        let oldest = step.oldest_view(Part::Controllers);
        if previous_gain.is_some_and(|at| at >= oldest) && step.is_disturbed(Part::Controllers) {
            return Ok(());
        }
        let most = |path| step.recent_versions(owner).iter().map(|version| version.number(path)).max().unwrap_or(0);
        let mut others = step.state.children(owner, "Pod");
        others.retain(|other| other.is_active() && !was_relabelled(step, other));
        let is_surplus = match owner.kind() {
            "ReplicaSet" => others.len() >= most("spec.replicas"),
            "StatefulSet" => pod.ordinal() >= most("spec.replicas"),
            "DaemonSet" => others.iter().any(|other| other.daemon_node() == pod.daemon_node()),
            "Job" => {
                others.len() >= most("spec.parallelism")
                    || others.len() + succeeded.of(owner) >= owner.number("spec.completions")
                    || others.iter().any(|other| other.is_twin_of(pod))
            }
            _ => return Ok(()),
        };
        *cases += 1;
        if is_surplus {
            let context = [step.state.children(owner, "Pod"), vec![owner]].concat();
            return step.violation(&format!("is created, although {} needs no further pod", owner.title()), &context);
        }
        Ok(())
    })
}

/// A pod that is deleted before it has finished may count as failed.
pub fn jobs_count(record: &Record, cases: &mut usize) -> Checked {
    let mut succeeded = Tally::default();
    let mut failed = Tally::default();
    let mut surely_failed = Tally::default();
    replay(record, &mut |step| {
        let object = step.after;
        if object.phase() == "Succeeded" {
            succeeded.add(object, object.index());
        }
        if object.phase() == "Failed" || object.is_deleting() {
            failed.add(object, None);
        }
        if object.phase() == "Failed" && !object.is_deleting() && object.has_finalizer(JOB_TRACKING) {
            surely_failed.add(object, None);
        }
        if let Some(dropped) = dropped_by_suspension(step) {
            surely_failed.remove(dropped, None);
        }
        let Some(before) = step.before.filter(|_| object.kind() == "Job") else { return Ok(()) };
        *cases += 1;
        let is_complete = job_end(object.body()) == Some("Complete") && !is_finished(before.body());
        let least_failed = surely_failed.of(object);
        let counters = [("succeeded", &succeeded, object.number("spec.completions")), ("failed", &failed, least_failed)];
        for (counter, tally, least_at_end) in counters {
            let path = format!("status.{counter}");
            let claimed = object.number(&path);
            let pods = || step.state.children(object, "Pod");
            // A Job that fails counts the pods that still run as failed.
            let is_failing = counter == "failed" && claimed > object.number("spec.backoffLimit");
            if (claimed > tally.of(object) && !is_failing) || claimed < before.number(&path) {
                return step.violation(
                    &format!("counts {} as {counter}, but {} did", counted(claimed, "pod"), tally.of(object)),
                    &pods(),
                );
            }
            if is_complete && claimed < least_at_end {
                return step
                    .violation(&format!("is complete with {claimed} of {least_at_end} pods counted as {counter}"), &pods());
            }
        }
        Ok(())
    })
}

/// Judges each step of a Deployment that is not being scaled. The workloads give their bounds as numbers.
pub fn rollouts_bounded(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let set = step.after;
        let old_size = step.before.map_or(0, |before| before.number("spec.replicas"));
        let size = set.number("spec.replicas");
        if set.kind() != "ReplicaSet" || size == old_size || step.is_disturbed(Part::Controllers) {
            return Ok(());
        }
        let Some(deployment) = step.state.owner_of(set) else { return Ok(()) };
        let wanted = deployment.number("spec.replicas");
        let mut others = step.state.children(deployment, "ReplicaSet");
        others.retain(|other| other.key != set.key);
        // As in Kubernetes, a paused Deployment scales its newest ReplicaSet if all are empty, whatever its strategy.
        let is_scaled = |old: &&Change| old.number("spec.replicas") != wanted || old.is("spec.paused");
        if others.is_empty() || step.recent_versions(deployment).iter().any(is_scaled) {
            return Ok(());
        }
        *cases += 1;
        let total = size + others.iter().map(|other| other.number("spec.replicas")).sum::<usize>();
        let bound = |name| deployment.number(&format!("spec.strategy.rollingUpdate.{name}"));
        let least = wanted.saturating_sub(bound("maxUnavailable"));
        let is_kept = if deployment.text("spec.strategy.type") == "Recreate" {
            size < old_size
                || step
                    .recently(&mut |state| others.iter().flat_map(|other| state.children(other, "Pod")).all(Change::is_finished))
        } else if size > old_size {
            total <= wanted + bound("maxSurge")
        } else {
            // Pods that are not yet available may always go.
            let ready_by = step.oldest_view(Part::Controllers).saturating_sub(set.number("spec.minReadySeconds") as u64 * SECOND);
            let mut available = step.state.children(set, "Pod");
            available
                .retain(|pod| !step.since(ready_by, &mut |state| !state.with_uid(pod.uid()).is_some_and(Change::is_serving)));
            available.len() <= size
                || step.recently(&mut |state| {
                    let serving = |set| count(&state.children(set, "Pod"), Change::is_serving);
                    serving(set) <= size || size + others.iter().map(|other| serving(other)).sum::<usize>() >= least
                })
        };
        if is_kept {
            return Ok(());
        }
        others.push(deployment);
        step.violation(&format!("is scaled from {old_size} to {size}, against the strategy of {}", deployment.title()), &others)
    })
}

pub fn started_in_order(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let Some(set) = step.creator_of("Pod").filter(|set| set.text("spec.podManagementPolicy") == "OrderedReady") else {
            return Ok(());
        };
        for ordinal in 0..step.after.ordinal() {
            *cases += 1;
            let name = format!("{}-{ordinal}", set.name());
            if !step.recently(&mut |state| state.get("Pod", set.namespace(), &name).is_some_and(Change::is_serving)) {
                return step.violation(&format!("is created before {name} is ready"), &step.state.children(set, "Pod"));
            }
        }
        Ok(())
    })
}

pub fn no_concurrent_jobs(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let Some(cron) = step.creator_of("Job").filter(|cron| cron.text("spec.concurrencyPolicy") != "Allow") else {
            return Ok(());
        };
        *cases += 1;
        let has_ended = |job: &&Change| job.is_deleting() || is_finished(job.body());
        if step.recently(&mut |state| state.children(cron, "Job").iter().all(has_ended)) {
            return Ok(());
        }
        step.violation("is created while an earlier Job of its CronJob runs", &step.state.children(cron, "Job"))
    })
}
