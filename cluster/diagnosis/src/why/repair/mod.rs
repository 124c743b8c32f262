//! Chooses the command for a finding: the undoing of the recorded change that caused it, or else the value that is evidently right.
//!
//! People run a command without reading it. So there is none if it would delete data or the last working pod, grant more than the
//! one refused access, or need a value that only the user knows. Fields are read through their types, and written as JSON.

mod admission;
mod containers;
mod names;
pub mod network;
mod placement;
mod services;
mod storage;
pub mod supply;
pub mod undo;

use serde_json::json;

use super::container::Container;
use super::engine::Context;
use super::finding::{Finding, Severity};
use super::{change, command, pods};
use crate::object::Object;
pub use admission::{of_refusal, set_requests};
pub use services::{called_port, rewrite};
pub use storage::release;

/// Bytes of the longest command. A longer one is not offered.
const LONGEST: usize = 16_384;

/// The item, if there is exactly one.
fn only<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Option<T> {
    let mut items = items.into_iter();
    items.next().filter(|first| items.all(|other| other == *first))
}

/// Adds the command to the finding of a rule about an object, unless the rule has given one.
pub fn added(cx: &Context, object: &Object, mut finding: Finding) -> Finding {
    let own = finding.command.take();
    let command = match finding.severity {
        _ if cx.is_past => None,
        Severity::InProgress => None,
        // What a policy forbids is intended, until a pod fails because of it.
        _ if object.kind() == "NetworkPolicy" => None,
        _ if object.is_terminating() => own,
        _ if object.kind() == "Pod" => of_pod(cx, object, &mut finding, own),
        _ => own.or_else(|| names::repair(cx, object, &mut finding)).or_else(|| of_object(cx, object, &mut finding)),
    };
    Finding { command: command.filter(|command| command.len() <= LONGEST), ..finding }
}

fn of_pod(cx: &Context, pod: &Object, finding: &mut Finding, own: Option<String>) -> Option<String> {
    if finding.rule == "stale-configuration" {
        return stale_configuration(cx, pod, finding);
    }
    if own.is_some() && finding.is_external || finding.severity == Severity::Note {
        return own;
    }
    if let Some(command) = undo::deletion(cx, &finding.object) {
        return Some(command);
    }
    if finding.rule == "unschedulable" {
        return placement::repair(cx, pod, finding);
    }
    let culprit = finding.change.as_ref().filter(|_| !finding.is_external).and_then(|_| change::culprit(cx, pod));
    if let Some(culprit) = culprit {
        if culprit.object.kind() == "Secret" {
            let remedy = format!("restore the earlier content of {}; the history has no values of Secrets", culprit.object);
            finding.remedies.insert(0, remedy);
        } else if let Some(command) = undo::culprit(cx, pod, &culprit) {
            finding.remedies.insert(0, format!("undo the change of {}", culprit.object));
            return Some(command);
        }
    }
    let set = |fields| command::set_in_pods(cx, pod, &fields);
    match finding.rule {
        _ if own.is_some() => own,
        "pod-node" => set(json!({"nodeName": null})),
        "no-scheduler" if text!(pod, Pod.spec.scheduler_name) != "default-scheduler" => set(json!({"schedulerName": null})),
        "service-links" => set(json!({"enableServiceLinks": false})),
        "no-token" => set(json!({"automountServiceAccountToken": true})),
        "path-dns" if finding.object == pod.reference() => set(
            json!({"dnsPolicy": if is_true!(pod, Pod.spec.host_network) { "ClusterFirstWithHostNet" } else { "ClusterFirst" }}),
        ),
        "peers-not-published" => {
            command::set(cx.get("Service", pod.namespace(), &finding.object.name)?, &json!({"publishNotReadyAddresses": true}))
        }
        _ => names::repair(cx, pod, finding).or_else(|| {
            let container = Container::all(cx, pod).into_iter().find(|one| one.name() == finding.part)?;
            containers::repair(&container, finding)
        }),
    }
}

/// While other pods fail with the new values, a restart would aim at those that still work.
fn stale_configuration(cx: &Context, pod: &Object, finding: &mut Finding) -> Option<String> {
    let fails = |other: &&Object| {
        let has_restarted = other.container_statuses().any(|status| status.restart_count > 0);
        other.uid() != pod.uid() && pods::is_active(other) && (!other.is_ready() || has_restarted)
    };
    if let Some(other) = pods::of(cx, cx.workload(pod)).into_iter().find(fails) {
        finding.remedies = vec![format!("keep this pod running until {other} works")];
        return None;
    }
    // Only a rolling update with readiness probes keeps the old pods until the new values have proved to work.
    let unavailable = crate::words::scalar(get!(cx.workload(pod), Deployment.spec.strategy.rolling_update.max_unavailable));
    let has_probes = list!(pod, Pod.spec.containers).iter().all(|container| container.readiness_probe.is_some());
    let is_rolling = has_probes && matches!(unavailable.as_str(), "0" | "25%");
    let has_one_revision = only(pods::of(cx, cx.workload(pod)).into_iter().map(|one| one.controller())).is_some();
    command::restart(cx, pod).filter(|_| is_rolling && has_one_revision)
}

fn of_object(cx: &Context, object: &Object, finding: &mut Finding) -> Option<String> {
    let set = |spec| command::set(object, &spec);
    match finding.rule {
        "paused" => Some(command::kubectl("rollout resume", object, &[])),
        "suspended" => set(json!({"suspend": false})),
        "no-parallelism" => set(json!({"parallelism": 1})),
        "run-missed" => set(json!({"startingDeadlineSeconds": null})),
        "runs-replaced" => set(json!({"concurrencyPolicy": "Forbid"})),
        "schedule-never-due" => {
            let schedule = text!(object, CronJob.spec.schedule);
            undo::field(cx, object, "spec", |old| text!(old, CronJob.spec.schedule) != schedule)
        }
        "job-failed" if finding.evidence.is_empty() && object.condition("Failed").reason == "DeadlineExceeded" => {
            match cx.workload(object) {
                cron if cron.kind() == "CronJob" => {
                    command::edit(cron, |json| command::remove(json, "/spec/jobTemplate/spec", "activeDeadlineSeconds"))
                }
                job => command::replace(cx, job, |json| command::remove(json, "/spec", "activeDeadlineSeconds")),
            }
        }
        // A lower partition is that of a canary.
        "update-held"
            if Some(number!(object, StatefulSet.spec.update_strategy.rolling_update.partition))
                >= object.replicas().or(Some(1)) =>
        {
            set(json!({"updateStrategy": {"rollingUpdate": {"partition": 0}}}))
        }
        "scaled-to-zero" => undo::scale_up(cx, object),
        "nodes-left-out" => placement::of_daemon_set(cx, object, finding),
        "autoscaler-target" => names::scale_target(cx, object),
        _ => match object.kind() {
            "Service" => services::of_service(cx, object, finding),
            "Ingress" => services::of_ingress(cx, object, finding),
            "PersistentVolumeClaim" => storage::of_claim(cx, object, finding),
            _ => None,
        },
    }
}
