//! Pods without a node.

use super::POD;
use crate::object::Object;
use crate::upstream;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::{change, control_plane, pods, references, verdicts};
use crate::words::{counted, labels, message, named};

pub const RULES: &[Rule] = &[
    rule("scheduling-gates", POD, "", One(gates)),
    rule("pod-claims", POD, "", Many(claims)),
    rule("preemption", POD, "", One(preemption)),
    rule("unschedulable", POD, "scheduling", One(unschedulable)),
    rule("no-scheduler", POD, "", One(no_scheduler)),
];

/// Seconds within which a scheduler looks at a new pod.
const USUAL: i64 = 5;

fn is_waiting(pod: &Object) -> bool {
    pod.node_name().is_empty()
}

fn gates(cx: &Context, pod: &Object) -> Option<Finding> {
    let gates: Vec<&str> = list!(pod, Pod.spec.scheduling_gates).iter().map(|gate| gate.name.as_str()).collect();
    gates.first()?;
    let finding = problem!("{} is held back from scheduling by the {}", cx.it(pod), named("scheduling gate", gates));
    let finding = finding.remedy("check the controller that owns the gate, or remove it from spec.schedulingGates");
    Some(finding.lowered(cx.seconds_since(pod.created_us()) < 12 * USUAL, Severity::InProgress))
}

/// A claim that is missing, terminating or cannot be bound.
fn claims(cx: &Context, pod: &Object) -> Vec<Finding> {
    let of_claim = |name: String| match cx.get("PersistentVolumeClaim", pod.namespace(), &name) {
        None => {
            let missing =
                references::missing(cx, &format!("{} mounts", cx.it(pod)), "PersistentVolumeClaim", pod.namespace(), &name);
            Vec::from_iter(
                missing.map(|finding| finding.lowered(cx.seconds_since(pod.created_us()) < USUAL, Severity::InProgress)),
            )
        }
        Some(claim) if claim.is_terminating() => {
            let finding = problem!("{} mounts {claim}, which is being deleted", cx.it(pod));
            vec![finding.remedy("delete the pods that still use the claim, then create it again")]
        }
        Some(claim) => cx.findings(claim).into_iter().filter(|finding| finding.severity == Severity::Problem).collect(),
    };
    if is_waiting(pod) { pods::claims(pod).flat_map(of_claim).collect() } else { Vec::new() }
}

fn preemption(cx: &Context, pod: &Object) -> Option<Finding> {
    let node = get!(pod, Pod.status.nominated_node_name).filter(|_| is_waiting(pod))?;
    let victim = cx.list("Pod", "").iter().find(|other| other.node_name() == node && other.is_terminating())?;
    let waiting = format!("{} is waiting for the preempted {victim} to terminate on {node}", cx.it(pod));
    let stuck = cx.findings(victim).into_iter().find(|finding| finding.severity == Severity::Problem);
    Some(stuck.map_or_else(|| in_progress!("{waiting}"), |finding| Finding { effect: Some(waiting.clone()), ..finding }))
}

/// The pod that preempted the one which this pod replaces.
fn preemptor<'c>(cx: &'c Context, pod: &Object) -> Option<&'c Object> {
    let prefix = get!(pod, metadata.generate_name)?;
    let events = cx.list("Event", pod.namespace()).iter().filter_map(|event| get!(event, Event));
    let mut own =
        events.filter(|event| text!(event.reason) == "Preempted" && text!(event.involved_object.name).starts_with(prefix));
    own.find_map(|event| {
        let uid = upstream::preemptor(text!(event.message))?;
        cx.list("Pod", "").iter().find(|other| other.uid() == uid && pods::is_active(other))
    })
}

fn unschedulable(cx: &Context, pod: &Object) -> Option<Finding> {
    let condition = pod.condition("PodScheduled");
    (is_waiting(pod) && condition.status == "False").then_some(())?;
    let said = message(upstream::unschedulable(&condition.message));
    let answer = cx.verdicts(pod).filter(|answer| answer.node.is_empty());
    let summary = answer.map(verdicts::summary).filter(|summary| !summary.is_empty());
    let mut finding = problem!("{} cannot be scheduled: {}", cx.it(pod), summary.as_ref().unwrap_or(&said));
    if let Some(answer) = answer {
        let attempts = counted(answer.attempts.max(1), "attempt");
        finding.evidence =
            vec![format!("the scheduler says \"{said}\" ({attempts}, {} ago)", cx.age(answer.attempted_at_ms * 1000))];
        (finding.nodes, finding.remedies) = (verdicts::rejections(answer), answer.fixes.clone());
    }
    if let Some(preemptor) = preemptor(cx, pod) {
        let rival = cx.workload(preemptor).reference();
        finding.cause = format!("{rival}, which has a higher priority, preempted the previous pod, and {}", finding.cause);
        finding.remedies =
            vec![format!("lower the requests of this pod or of {rival}, so that both fit"), format!("scale {rival} down")];
    }
    // A node that would fit, were it not cordoned or tainted.
    let is_closed =
        |one: &balsa_proto::scheduler::Rejection| matches!(one.plugin.as_str(), "TaintToleration" | "NodeUnschedulable");
    let closed = answer.iter().flat_map(|answer| &answer.nodes).filter(|node| node.rejections.iter().all(is_closed));
    let change = closed.take(3).filter_map(|verdict| cx.get("Node", "", &verdict.node)).find_map(|node| {
        if is_true!(node, Node.spec.unschedulable) {
            return change::named(cx, node, path!(Node.spec.unschedulable), &format!("cordoned {}", node.name()));
        }
        change::named(cx, node, path!(Node.spec.taints), &format!("tainted {}", node.name()))
    });
    finding.evidence.extend(get!(pod, Pod.spec.node_selector).map(|own| format!("its nodeSelector is {}", labels(own))));
    // In a rollout, the old pod may have to make room first.
    let siblings = pod.controller().map(|_| pods::of(cx, cx.workload(pod))).unwrap_or_default();
    let is_replacing = siblings.iter().any(|sibling| sibling.is_terminating()) && cx.seconds_since(pod.created_us()) < 24 * USUAL;
    Some(finding.since(change).lowered(is_replacing || cx.seconds_since(pod.created_us()) < USUAL, Severity::InProgress))
}

fn no_scheduler(cx: &Context, pod: &Object) -> Option<Finding> {
    is_waiting(pod).then_some(())?;
    let (name, it) = (text!(pod, Pod.spec.scheduler_name), cx.it(pod));
    if cx.seconds_since(pod.created_us()) < USUAL {
        return Some(in_progress!("{it} is waiting for the scheduler"));
    }
    if !matches!(name, "" | "default-scheduler") {
        let finding =
            problem!("{it} asks for the scheduler {name} (spec.schedulerName), and no scheduler of that name has looked at it");
        return Some(finding.remedy("start that scheduler").remedy("recreate the pod without spec.schedulerName"));
    }
    let is_usual = cx.seconds_since(pod.created_us()) < 12 * USUAL;
    let waiting = problem!("the scheduler has not finished with {it} yet").lowered(is_usual, Severity::InProgress);
    Some(control_plane::leaderless(cx, "kube-scheduler", "scheduler").unwrap_or(waiting))
}
