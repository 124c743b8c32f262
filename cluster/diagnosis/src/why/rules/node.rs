//! Nodes.

use balsa_proto::observer::{Step, Verb};

use crate::object::Object;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::{budgets, change, control_plane, pods};
use crate::words::{message, named};

const NODE: &[&str] = &["Node"];

pub const RULES: &[Rule] = &[
    rule("node-fault", NODE, "injected faults", One(fault)),
    rule("no-pod-network", NODE, "", One(no_pod_network)),
    rule("node-not-ready", NODE, "readiness", One(not_ready)),
    rule("node-pressure", NODE, "pressure conditions", Many(pressure)),
    rule("drain-blocked", &["Node", "PodDisruptionBudget"], "", Many(drain_blocked)),
    rule("cordoned", NODE, "taints", One(cordoned)),
];

fn fault(cx: &Context, node: &Object) -> Option<Finding> {
    control_plane::active_fault(cx, node, &cx.it(node))
}

pub(super) fn lacks_pod_network(node: &Object) -> bool {
    let ready = node.condition("Ready");
    ready.status == "False" && crate::upstream::lacks_cni_config(&ready.message)
}

fn no_pod_network(cx: &Context, node: &Object) -> Option<Finding> {
    lacks_pod_network(node).then(|| {
        problem!("{} has no CNI configuration, so it starts only pods with hostNetwork", cx.it(node))
            .remedy("install a pod network, or check the pods of its DaemonSet")
            .remedy("if the built-in one is off, `balsa up --no-pod-network=false` turns it on")
    })
}

fn not_ready(cx: &Context, node: &Object) -> Option<Finding> {
    if node.is_ready() {
        return None;
    }
    let ready = node.condition("Ready");
    let it = cx.it(node);
    let finding = if ready.status == "False" {
        problem!("{it} reports that it is not ready: {}", message(&ready.message))
    } else {
        let renewed = cx.get("Lease", "kube-node-lease", node.name()).and_then(|lease| time!(lease, Lease.spec.renew_time));
        let when = renewed.map_or_else(
            || "has never sent a heartbeat".to_owned(),
            |at| format!("stopped sending heartbeats {} ago", cx.age(at)),
        );
        let state = if cx.is_subject(node) {
            "its agent (the kubelet)".to_owned()
        } else {
            format!("{it} is NotReady, because its agent (the kubelet)")
        };
        problem!("{state} {when}")
    };
    Some(finding.remedy("`balsa status` shows which processes are down, and `balsa up` starts them"))
}

fn pressure(cx: &Context, node: &Object) -> Vec<Finding> {
    let present = ["MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable"]
        .into_iter()
        .filter(|kind| node.has_condition(kind));
    let finding = |kind: &str| {
        problem!("{} has the condition {kind}: {}", cx.it(node), message(&node.condition(kind).message))
            .remedy("free that resource; until then the node takes no new pods, and may evict some")
            .part(kind)
    };
    present.map(finding).collect()
}

/// The pods of a node, or of a budget, that are on a cordoned node and cannot be evicted.
fn drain_blocked(cx: &Context, object: &Object) -> Vec<Finding> {
    let is_cordoned = |node: &Object| is_true!(node, Node.spec.unschedulable);
    let mut candidates = match get!(object, PodDisruptionBudget.spec) {
        Some(budget) => pods::selected(cx, object.namespace(), budget.selector.as_ref()),
        None if is_cordoned(object) => cx.list("Pod", "").iter().filter(|pod| pod.node_name() == object.name()).collect(),
        None => return Vec::new(),
    };
    candidates.retain(|pod| pods::is_active(pod) && pod.controller().is_none_or(|owner| owner.kind != "DaemonSet"));
    let of_pod = |pod: &Object| {
        let node = cx.get("Node", "", pod.node_name()).filter(|node| is_cordoned(node))?;
        let refusal = budgets::overlap(cx, pod).or_else(|| budgets::exhausted(cx, budgets::covering(cx, pod).first()?))?;
        let cause = format!("{} is cordoned, and a drain cannot evict {pod}: {}", cx.it(node), refusal.cause);
        Some(Finding { cause, ..refusal }.lowered(is_only_cordoned(cx, node, pod), Severity::Note))
    };
    candidates.into_iter().filter_map(of_pod).collect()
}

/// Whether the history shows that no eviction of the pod was refused since the node was cordoned.
fn is_only_cordoned(cx: &Context, node: &Object, pod: &Object) -> bool {
    let cordoned = cx.history_of(node).and_then(|history| history.since(|old| is_true!(old, Node.spec.unschedulable)));
    let is_refusal = |step: &Step| step.failed && step.verb() == Verb::Delete && Some(step.began_us) >= cordoned;
    cx.history_of(pod).is_some_and(|history| !history.steps.iter().any(is_refusal))
}

fn cordoned(cx: &Context, node: &Object) -> Option<Finding> {
    if is_true!(node, Node.spec.unschedulable) {
        let finding = note!("{} is cordoned, so no new pods are scheduled there", cx.it(node));
        return Some(
            finding
                .since(change::named(cx, node, path!(Node.spec.unschedulable), "cordoned it"))
                .remedy(format!("`kubectl uncordon {}`", node.name())),
        );
    }
    let taints = list!(node, Node.spec.taints)
        .iter()
        .filter(|taint| taint.effect != "PreferNoSchedule" && !taint.key.starts_with("node.kubernetes.io/"));
    let taints =
        Vec::from_iter(taints.map(|taint| format!("{}={}:{}", taint.key, text!(taint.value), taint.effect).replace("=:", ":")));
    (!taints.is_empty()).then(|| note!("{} takes only pods that tolerate the {}", cx.it(node), named("taint", &taints)))
}
