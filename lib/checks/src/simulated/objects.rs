//! Rules for single writes: of bindings, pods' statuses, quotas, and what is given out once.

use std::collections::HashMap;

use super::faults::{LAG, oldest_admission, oldest_report, oldest_view};
use super::kinds::Kind;
use super::leaders::term_at;
use super::object::pods_in;
use super::replay::{Moment, replay};
use super::state::count;
use super::wanted::placement::{admits, has_claims, repels};
use crate::containers::{operation, sightings};
use crate::record::{Change, Micros, Part, Record, SECOND};
use crate::{Checked, Problem, seconds};

/// So many pods of one owner are a burst, if nodes reject them within [`BURST_WITHIN`].
const BURST: usize = 5;
const BURST_WITHIN: Micros = 60 * SECOND;

pub fn bound_suitably(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let pod = step.after;
        let was_unbound = step.before.is_some_and(|before| before.node_name().is_none());
        let Some(node) = step.state.node_of(pod).filter(|_| was_unbound) else { return Ok(()) };
        *cases += 1;
        // A binding is sent when the pod's volumes are ready, which can be long after the choice of its node.
        let chosen = if pod.claims().is_empty() { pod } else { step.versions(pod).last().copied().unwrap_or(pod) };
        let term_began = term_at(record, Part::Scheduler, pod.at).map_or(0, |term| term.from);
        let oldest = oldest_view(record, Part::Scheduler, chosen.at).max(term_began);
        if !step.since(oldest, &mut |state| state.node_of(pod).is_some_and(|node| admits(node, pod))) {
            return step.violation(&format!("is bound to {}, against its taints or labels", node.name()), &[node]);
        }
        if !step.since(oldest, &mut |state| has_claims(state, node, pod)) {
            return step.violation(&format!("is bound to {}, but its volume is elsewhere", node.name()), &[]);
        }
        for name in pod.claims() {
            let claim = step.state.get(Kind::PersistentVolumeClaim, pod.namespace(), &name);
            let Some(claim) = claim.filter(|claim| !claim.is_deleting()) else {
                return step.violation(&format!("is bound after its claim {name} was deleted"), &[]);
            };
            if claim.volume_name().is_none() {
                return step.violation(&format!("is bound before its claim {name} has a volume"), &[claim]);
            }
        }
        match step.state.pods_on(node).into_iter().find(|other| repels(pod, other)) {
            Some(other) => {
                step.violation(&format!("is bound to {}, which it cannot share with {}", node.name(), other.name()), &[other])
            }
            None => Ok(()),
        }
    })
}

/// It keeps its phase, and none of its containers runs again.
pub fn stays_finished(record: &Record, cases: &mut usize) -> Checked {
    let mut finished = HashMap::new();
    replay(record, &mut |step| {
        let pod = step.after;
        if pod.is_finished() {
            finished.entry(pod.uid()).or_insert(pod);
            *cases = finished.len();
        }
        if pod.spec().restart_policy.as_deref() == Some("Never") && pod.restarts() > 0 {
            return step.violation("is restarted, against its restartPolicy", &[]);
        }
        match finished.get(pod.uid()).filter(|first| first.phase() != pod.phase()) {
            Some(first) => step.violation(&format!("is {} after it was {}", pod.phase(), first.phase()), &[first]),
            None => Ok(()),
        }
    })?;
    for (at, container) in sightings(record).filter(|(_, container)| container.is_running) {
        if let Some(pod) = finished.get(container.uid.as_str()).filter(|pod| pod.at + LAG < at) {
            let operations = [pod.operation(format_args!("{} is {}", pod.title(), pod.phase())), operation((at, container))];
            return Err(
                Problem::violated(format!("{} runs after it has finished", pod.title()), operations).about(&container.pod)
            );
        }
    }
    Ok(())
}

/// The workloads' probes never fail. A case is a pod that becomes ready.
pub fn stays_ready(record: &Record, cases: &mut usize) -> Checked {
    let Some(run) = &record.simulated else { return Ok(()) };
    replay(record, &mut |step| {
        let pod = step.after;
        let is_healthy =
            pod.spec().restart_policy.as_deref() == Some("Always") && !pod.is_deleting() && !run.interrupted.contains(pod.uid());
        let Some(before) = step.before.filter(|before| is_healthy && before.is_ready() != pod.is_ready()) else { return Ok(()) };
        *cases += usize::from(pod.is_ready());
        if pod.is_ready() || step.recently(&mut |state| state.node_of(pod).is_none_or(|node| !node.is_ready())) {
            return Ok(());
        }
        step.violation("is no longer ready, although its containers and its node are healthy", &[before])
    })
}

/// One rejection can be right, as when a pod that was deleted by force still runs.
pub fn few_rejections(record: &Record, cases: &mut usize) -> Checked {
    let mut rejected: Vec<&Change> = Vec::new();
    replay(record, &mut |step| {
        let pod = step.after;
        let leaves_pending =
            step.before.is_some_and(|before| before.phase() == "Pending") && !["Pending", ""].contains(&pod.phase());
        if !leaves_pending || pod.owner().is_none() {
            return Ok(());
        }
        *cases += 1;
        let Some(reason) = pod.status().reason.as_ref().filter(|_| pod.status().container_statuses.is_none()) else {
            return Ok(());
        };
        rejected.retain(|earlier| earlier.at + BURST_WITHIN > pod.at);
        let mut burst = Vec::from_iter(rejected.iter().copied().filter(|earlier| earlier.owner() == pod.owner()));
        if burst.len() + 1 < BURST {
            rejected.push(pod);
            return Ok(());
        }
        burst.extend(step.state.owner_of(pod));
        step.violation(&format!("is rejected with {reason}, as one of {BURST} within {}", seconds(BURST_WITHIN)), &burst)
    })
}

/// Whether admission may count fewer pods than a quota covers.
fn may_undercount(moment: &Moment<'_, '_>, quota: &Change) -> bool {
    let record = moment.record;
    // The API server's cache may lack it, as in Kubernetes' `GetQuotas` (staging/src/k8s.io/apiserver/pkg/admission/plugin/resourcequota).
    let versions = moment.versions(quota);
    let counted = versions.iter().rfind(|version| version.used_pods().is_some());
    if counted.is_none_or(|first| first.at >= oldest_admission(record, moment.at)) {
        return true;
    }
    // A recount misses a pod that is charged and not yet in the controller's cache (kubernetes#123434).
    let changes = || versions.windows(2).map(|pair| (pair[0].at, pair[0].used_pods().cmp(&pair[1].used_pods())));
    let pods = moment.state.pods_in(quota.namespace());
    let is_short = quota.used_pods() < Some(count(&pods, Change::is_active));
    let oldest = oldest_report(record, Part::Controllers, moment.at);
    changes().filter(|(at, change)| *at >= oldest && change.is_lt()).any(|(lowered, _)| {
        let unseen = oldest_view(record, Part::Controllers, lowered)..=lowered;
        let Some((charged, _)) = changes().find(|(at, change)| change.is_gt() && unseen.contains(at)) else { return false };
        let charges = changes().filter(|(at, change)| change.is_gt() && *at >= charged).count();
        let is_on_its_way = charges
            > moment.creations_since(charged).filter(|pod| pod.is(Kind::Pod) && pod.namespace() == quota.namespace()).count();
        is_short || is_on_its_way
    })
}

pub fn excuses_quota(moment: &Moment<'_, '_>) -> bool {
    moment.state.all(Kind::ResourceQuota).into_iter().any(|quota| may_undercount(moment, quota))
}

pub fn within_quota(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let pod = step.after;
        if step.before.is_some() || !pod.is(Kind::Pod) {
            return Ok(());
        }
        for quota in step.state.all(Kind::ResourceQuota).into_iter().filter(|quota| quota.namespace() == pod.namespace()) {
            let Some(most) = pods_in(quota.quota().and_then(|quota| quota.status.as_ref()?.hard.as_ref())) else { continue };
            *cases += 1;
            let pods = step.state.pods_in(pod.namespace());
            if count(&pods, Change::is_active) >= most && !may_undercount(step, quota) {
                return step.violation(&format!("is created beyond the quota of {most}"), &pods);
            }
        }
        Ok(())
    })
}

/// What no other object of its kind may have.
fn property(object: &Change) -> Option<&str> {
    match object.kind()? {
        Kind::Service => object.service()?.spec.as_ref()?.cluster_ip.as_deref().filter(|address| *address != "None"),
        Kind::PersistentVolumeClaim => object.volume_name(),
        Kind::PersistentVolume => object.claim_uid(),
        _ => object.node()?.spec.as_ref()?.pod_cidr.as_deref(),
    }
}

pub fn given_once(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let Some(given) = property(step.after).filter(|given| step.before.and_then(property) != Some(given)) else {
            return Ok(());
        };
        *cases += 1;
        match step.state.select(&|other| other.kind() == step.after.kind() && property(other) == Some(given)).first() {
            Some(other) => step.violation(&format!("gets {given}, which {} has", other.title()), &[other]),
            None => Ok(()),
        }
    })
}
