//! Pods that run, and still may not do what was meant.

use k8s_openapi::api::core::v1;

use super::POD;
use crate::facts::event_time;
use crate::object::Object;
use crate::why::container::Container;
use crate::why::engine::{Check, Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::{change, pods, references};
use crate::words::message;

pub const RULES: &[Rule] = &[
    rule("sidecar-holds-job", POD, "", Check::One(sidecar_holds_job)),
    super::errors::CALLS,
    super::errors::REPEATED,
    super::responses::REJECTED,
    rule("stale-configuration", POD, "", Check::Container(stale_configuration)),
    rule("resize", POD, "", Check::One(resize)),
    rule("pod-starting", POD, "", Check::One(starting)),
    rule("limit-not-enforced", POD, "", Check::One(limit_not_enforced)),
];

/// Seconds for which a pod without any complaint counts as starting.
const USUAL: i64 = 60;

fn sidecar_holds_job(cx: &Context, pod: &Object) -> Option<Finding> {
    (text!(pod, Pod.spec.restart_policy) != "Always").then_some(())?;
    let statuses = list!(pod, Pod.status.container_statuses);
    let done = statuses.iter().find(|status| get!(status.state.terminated.exit_code) == Some(&0))?;
    let other = statuses.iter().find(|status| get!(status.state.running).is_some())?.name.as_str();
    let (name, finished) = (done.name.as_str(), time!(done.state.terminated.finished_at)?);
    let whole = if cx.is_subject(pod) { "the pod".to_owned() } else { pod.to_string() };
    let finding = problem!(
        "container {name} finished {} ago while container {other} keeps running, so {whole} cannot complete",
        cx.age(finished)
    )
    .remedy(format!("make {other} a sidecar: move it to initContainers, with restartPolicy: Always"));
    // It may be a second worker, unless it serves or has the name of a sidecar.
    let is_server = cx.sockets(pod).is_some_and(|sockets| !sockets.is_empty());
    pattern!(HELPER = r"sidecar|shipper|fluent|filebeat|envoy|istio|linkerd");
    let is_sidecar = is_server || HELPER.is_match(other);
    Some(finding.likely().lowered(!is_sidecar || cx.seconds_since(finished) < USUAL / 2, Severity::InProgress))
}

/// Variables, and files that are mounted with subPath, are read once. The time of a later change, that change, and why it has no effect.
pub fn outdated(container: &Container) -> Option<(i64, String, &'static str)> {
    let Container { cx, pod, spec, .. } = *container;
    let started = container.running_since()?;
    let is_single = |volume: &&v1::Volume| {
        list!(spec.volume_mounts).iter().any(|mount| mount.name == volume.name && mount.sub_path.is_some())
    };
    let files = list!(pod, Pod.spec.volumes).iter().filter(is_single).flat_map(references::of_volume);
    let variables = references::of_environment(spec)
        .into_iter()
        .map(|config| (config, "environment variables are read only when the container starts"));
    variables.chain(files.map(|config| (config, "files that are mounted with subPath are never updated"))).find_map(
        |(config, reason)| {
            let object = cx.get(config.kind, pod.namespace(), config.name)?;
            let (at_us, change) = change::of_data(cx, object, &config.keys).filter(|(at_us, _)| *at_us > started + 1_000_000)?;
            Some((at_us, change, reason))
        },
    )
}

fn stale_configuration(container: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    let (_, change, reason) = cx.is_thorough().then(|| outdated(container))??;
    let workload = cx.workload(pod);
    let restart = if workload.kind() == "Pod" {
        "recreate the pod".to_owned()
    } else {
        format!("`kubectl rollout restart {}`", workload.arguments())
    };
    Some(note!("{container} still has old values: {change}, and {reason}").remedy(restart))
}

fn resize(cx: &Context, pod: &Object) -> Option<Finding> {
    let pending = Some(pod.condition("PodResizePending")).filter(|condition| condition.status == "True")?;
    let finding = problem!("{} is {}: {}", cx.its(pod, "resize"), pending.reason.to_lowercase(), message(&pending.message));
    Some(finding.remedy(if pending.reason == "Infeasible" {
        "ask for less"
    } else {
        "ask for less, or free resources on the node"
    }))
}

fn limit_not_enforced(cx: &Context, pod: &Object) -> Option<Finding> {
    let event = cx.event(pod, "LimitNotEnforced")?;
    Some(
        note!("{} is not enforced: {}", cx.its(pod, "limit"), message(text!(event.message)))
            .remedy("test limits on another engine"),
    )
}

/// Between two steps of a start, or between an exit and the status that follows.
fn starting(cx: &Context, pod: &Object) -> Option<Finding> {
    (pods::is_active(pod) && !pod.is_ready()).then_some(())?;
    let times = pod
        .container_statuses()
        .flat_map(|status| [time!(status.state.running.started_at), time!(status.state.terminated.finished_at)]);
    let events = cx.events(pod);
    if let Some(pull) = events.first().filter(|event| text!(event.reason) == "Pulling") {
        return Some(in_progress!("{} has been pulling an image for {}", cx.its(pod, "node"), cx.age(event_time(pull))));
    }
    (cx.seconds_since(times.flatten().chain(pod.condition("PodScheduled").changed_us).chain([pod.created_us()]).max()?) < USUAL)
        .then(|| in_progress!("{} is being started", cx.it(pod)))
}
