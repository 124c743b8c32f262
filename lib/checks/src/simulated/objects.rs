//! Rules for single writes: of bindings, pods' statuses, quotas, and what is given out once.

use std::collections::HashMap;

use super::faults::{LAG, oldest_view, oldest_view_under};
use super::replay::replay;
use super::state::{State, count};
use super::wanted::placement::{admits, has_claims, repels};
use crate::containers::{operation, sightings};
use crate::record::{Change, Part, Record};
use crate::{Checked, Problem};

pub fn bound_suitably(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let pod = step.after;
        let was_unbound = step.before.is_some_and(|before| before.node_name().is_none());
        let Some(node) = step.state.node_of(pod).filter(|_| was_unbound) else { return Ok(()) };
        *cases += 1;
        // A binding is sent when the pod's volumes are ready, which can be long after the choice of its node.
        let chosen = if pod.claims().is_empty() { pod } else { step.versions(pod).last().copied().unwrap_or(pod) };
        let oldest = oldest_view(record, Part::Scheduler, chosen.at);
        if !step.since(oldest, &mut |state| state.node_of(pod).is_some_and(|node| admits(node, pod))) {
            return step.violation(&format!("is bound to {}, against its taints or labels", node.name()), &[node]);
        }
        if !step.since(oldest, &mut |state| has_claims(state, node, pod)) {
            return step.violation(&format!("is bound to {}, but its volume is elsewhere", node.name()), &[]);
        }
        for name in pod.claims() {
            let had_volume = step.since(oldest_view(record, Part::Scheduler, pod.at), &mut |state| {
                let claim = state.get("PersistentVolumeClaim", pod.namespace(), &name);
                claim.is_some_and(|claim| !claim.text("spec.volumeName").is_empty())
            });
            if !had_volume {
                return step.violation(&format!("is bound before its claim {name} has a volume"), &[]);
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
        // As with the kubelet, a status that has timed out can be stored after the next one, until the agent corrects it.
        let was_unready = &mut |state: &State<'_>| state.with_uid(pod.uid()).is_some_and(|old| !old.is_ready());
        let oldest = oldest_view_under(record, pod.at, &|fault| pod.node_name() == Some(&fault.process));
        if oldest + LAG < pod.at && step.since(oldest, was_unready) {
            return Ok(());
        }
        step.violation("is no longer ready, although its containers and its node are healthy", &[before])
    })
}

pub fn within_quota(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let pod = step.after;
        // As in Kubernetes, a recount misses a pod that is admitted and not yet in its cache. So a pod is not judged after a
        // fault, or just after the count was lowered.
        if step.before.is_some() || pod.kind() != "Pod" || step.is_disturbed(Part::Controllers) {
            return Ok(());
        }
        for quota in step.state.all("ResourceQuota").into_iter().filter(|quota| quota.namespace() == pod.namespace()) {
            let Ok(most) = quota.text("status.hard.pods").parse::<usize>() else { continue };
            let used = |version: &Change| version.text("status.used.pods").parse::<usize>().ok();
            let versions = step.recent_versions(quota);
            if versions.windows(2).any(|pair| used(pair[0]) < used(pair[1])) {
                continue;
            }
            *cases += 1;
            let pods = step.state.pods_in(pod.namespace());
            if count(&pods, Change::is_active) >= most && !step.recently(&mut |state| state.with_uid(quota.uid()).is_none()) {
                return step.violation(&format!("is created beyond the quota of {most}"), &pods);
            }
        }
        Ok(())
    })
}

/// What no other object of its kind may have.
fn property(object: &Change) -> &str {
    match object.kind() {
        "Service" => object.text("spec.clusterIP"),
        "PersistentVolumeClaim" => object.text("spec.volumeName"),
        "PersistentVolume" => object.text("spec.claimRef.uid"),
        _ => object.node().and_then(|node| node.spec.as_ref()?.pod_cidr.as_deref()).unwrap_or_default(),
    }
}

pub fn given_once(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let given = property(step.after);
        if ["", "None", step.before.map_or("", property)].contains(&given) {
            return Ok(());
        }
        *cases += 1;
        match step.state.all(step.after.kind()).into_iter().find(|other| property(other) == given) {
            Some(other) => step.violation(&format!("gets {given}, which {} has", other.title()), &[other]),
            None => Ok(()),
        }
    })
}
