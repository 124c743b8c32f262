//! What is wrong with a scheduled pod as a whole: its node, an eviction, its volumes.

use k8s_openapi::api::core::v1;

use super::POD;
use crate::object::Object;
use crate::stage::is_being_created;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::{control_plane, pods, references};
use crate::words::{message, message_end};

pub const RULES: &[Rule] = &[
    rule("pod-node", POD, "node", Many(node)),
    rule("pod-fault", POD, "injected faults", One(fault)),
    rule("pod-stopped", POD, "", One(stopped)),
    rule("volume-source", POD, "volumes", Many(volume_source)),
    // Such a limit can keep even the sandbox from starting.
    super::specification::MEMORY_UNIT,
    rule("pod-setup", POD, "", One(setup)),
];

fn node(cx: &Context, pod: &Object) -> Vec<Finding> {
    let name = pod.node_name();
    match cx.get("Node", "", name) {
        _ if pod.is_finished() => Vec::new(),
        Some(node) if control_plane::has_network_fault(cx, node) => cx.obstacles(node),
        Some(node) if node.is_ready() => Vec::new(),
        Some(node) if super::node::lacks_pod_network(node) && is_true!(pod, Pod.spec.host_network) => Vec::new(),
        Some(node) => {
            let stale = format!("the status of {pod} may be out of date");
            cx.obstacles(node).into_iter().map(|finding| finding.evidence([stale.clone()])).collect()
        }
        None => {
            let missing = references::missing(cx, &format!("{} is assigned to", cx.it(pod)), "Node", "", name);
            Vec::from_iter(
                missing.map(|finding| Finding { remedies: vec!["recreate the pod without spec.nodeName".to_owned()], ..finding }),
            )
        }
    }
}

fn fault(cx: &Context, pod: &Object) -> Option<Finding> {
    if pods::is_active(pod) { control_plane::active_fault(cx, pod, &cx.it(pod)) } else { None }
}

/// The node has rejected, evicted or stopped the pod.
fn stopped(cx: &Context, pod: &Object) -> Option<Finding> {
    let (it, said) = (cx.it(pod), message(text!(pod, Pod.status.message)));
    Some(match text!(pod, Pod.status.reason) {
        "" => return None,
        "Evicted" => problem!("{it} was evicted by its node: {said}")
            .remedy("raise the limit or the request that the message names, or use less"),
        "DeadlineExceeded" => problem!(
            "{it} was stopped because it ran for more than {} s (activeDeadlineSeconds)",
            number!(pod, Pod.spec.active_deadline_seconds)
        )
        .remedy("raise or remove activeDeadlineSeconds"),
        reason @ ("Terminated" | "NodeShutdown" | "NodeLost" | "Preempting") => {
            problem!("{it} was stopped by its node ({reason}): {said}").external()
        }
        reason => problem!("{} rejected {it} ({reason}): {said}", pod.node_name())
            .remedy("fix the error above; without spec.nodeName, the scheduler chooses a node that fits"),
    })
}

/// Whether no container has been created yet, or none can be restarted.
fn is_preparing(pod: &Object) -> bool {
    !pod.is_finished() && !pod.is_ready() && pod.container_statuses().all(is_being_created)
}

fn volume_source(cx: &Context, pod: &Object) -> Vec<Finding> {
    let of_volume = |volume: &v1::Volume| {
        let user = format!("volume {}{}", volume.name, if cx.is_subject(pod) { String::new() } else { format!(" of {pod}") });
        let mut required = references::of_volume(volume).into_iter().filter(|config| !config.is_optional);
        required.find_map(|config| references::unresolved(cx, &user, pod.namespace(), &config))
    };
    let is_new = cx.seconds_since(pod.created_us()) < 5;
    let found = pod.mounted_volumes().into_iter().filter(|_| is_preparing(pod)).filter_map(of_volume);
    found.map(|finding| finding.lowered(is_new, Severity::InProgress)).collect()
}

/// The node's last complaint about volumes, the sandbox or its network.
fn setup(cx: &Context, pod: &Object) -> Option<Finding> {
    is_preparing(pod).then_some(())?;
    let (events, it) = (cx.events(pod), cx.it(pod));
    let scheduled = pod.condition("PodScheduled").changed_us.unwrap_or_else(|| pod.created_us());
    let newest = events.iter().find(|event| {
        !matches!(text!(event.reason), "FailedScheduling" | "Scheduled" | "SuccessfulAttachVolume" | "DNSConfigForming")
    })?;
    let reason = text!(newest.reason);
    let what = match reason {
        "FailedCreatePodSandBox" | "NetworkNotReady" => "set up the sandbox",
        "FailedMount" | "FailedAttachVolume" | "FailedMapVolume" => "mount a volume",
        _ => return None,
    };
    let finding = problem!("{} cannot {what} for {it} ({reason}): {}", pod.node_name(), message_end(text!(newest.message)));
    Some(finding.remedy("fix the error above; the node retries").lowered(cx.seconds_since(scheduled) < 5, Severity::InProgress))
}
