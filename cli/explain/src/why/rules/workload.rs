//! Deployments, ReplicaSets, StatefulSets and DaemonSets, and what Jobs share with them.

use balsa_api::pod::{is_ready_json, is_terminal_json, matches_node_affinity, untolerated};
use serde::Deserialize;
use serde_json::Value;

use crate::facts::{WORKLOADS, event_time, template};
use crate::object::{Fields as _, Object};
use crate::upstream;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::state::{Replicas, has_converged, is_observed};
use crate::why::{change, control_plane, pods, references};
use crate::words::{counted, labels, listed, message};

const WITH_PODS: &[&str] = &["Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController", "Job"];

pub const RULES: &[Rule] = &[
    rule("controllers-down", &WORKLOADS, "", One(controllers_down)),
    rule("paused", &["Deployment"], "", One(paused)),
    rule("creation-refused", &WORKLOADS, "creation of pods", Many(creation_refused)),
    rule("stuck-on-old-revision", &["StatefulSet"], "", One(stuck_on_old_revision)),
    rule("workload-pods", WITH_PODS, "its pods", Many(workload_pods)),
    rule("update-held", &["StatefulSet", "DaemonSet"], "update strategy", One(update_held)),
    rule("governing-service", &["StatefulSet"], "its Service", One(governing_service)),
    rule("nodes-left-out", &["DaemonSet"], "eligible nodes", One(nodes_left_out)),
    rule("scaled-to-zero", &["Deployment", "StatefulSet"], "", One(scaled_to_zero)),
    rule("replicas-overridden", &["Deployment", "StatefulSet"], "", One(replicas_overridden)),
    rule("deadline-exceeded", &["Deployment"], "", One(deadline_exceeded)),
    rule("converging", WITH_PODS, "rollout", One(converging)),
];

/// Seconds that a controller may take for its next step.
const USUAL: i64 = 60;
/// Seconds for which a pod that has failed and was replaced is a problem.
const RECENT: i64 = 300;

/// Whether the controller still has pods to create.
fn lacks_pods(workload: &Object) -> bool {
    match workload.kind() {
        "Job" => {
            workload.number("status.active") == 0 && !workload.has_condition("Complete") && !workload.has_condition("Failed")
        }
        "CronJob" => true,
        kind => !has_converged(kind, workload),
    }
}

fn controllers_down(cx: &Context, workload: &Object) -> Option<Finding> {
    lacks_pods(workload).then(|| control_plane::leaderless(cx, "kube-controller-manager", "controller manager"))?
}

fn paused(cx: &Context, deployment: &Object) -> Option<Finding> {
    let Replicas { wanted, updated, .. } =
        (deployment.at("spec.paused") == true).then(|| Replicas::of("Deployment", deployment))?;
    let waiting = if updated < wanted { ", so the current template is not rolled out" } else { "" };
    let finding = note!("{} is paused{waiting}", cx.its(deployment, "rollout"))
        .since(change::named(cx, deployment, "spec.paused", "paused it"))
        .remedy(format!("`kubectl rollout resume {}`", deployment.arguments()));
    Some(if deployment.number("status.replicas") == 0 { finding.explaining() } else { finding })
}

/// The last refusal to create a pod or a Job, unless one was created after it.
fn refusal<'c>(cx: &'c Context, workload: &'c Object) -> Option<&'c str> {
    lacks_pods(workload).then_some(())?;
    if matches!(workload.kind(), "Deployment" | "ReplicaSet" | "ReplicationController") {
        return workload.has_condition("ReplicaFailure").then(|| workload.condition("ReplicaFailure").text("message"));
    }
    let event =
        cx.events(workload).into_iter().find(|event| matches!(event.text("reason"), "FailedCreate" | "SuccessfulCreate"))?;
    let children = cx.owned(workload, if workload.kind() == "CronJob" { "Job" } else { "Pod" });
    (event["reason"] == "FailedCreate" && children.iter().all(|child| child.created_us() <= event_time(event)))
        .then(|| event.text("message"))
}

fn creation_refused(cx: &Context, workload: &Object) -> Vec<Finding> {
    let Some(said) = refusal(cx, workload) else { return Vec::new() };
    let (namespace, spec, reason) = (workload.namespace(), &template(workload)["spec"], message(upstream::refusal(said)));
    let cannot = format!("{} cannot create {}", cx.it(workload), if workload.kind() == "CronJob" { "jobs" } else { "pods" });
    let change = || change::of_template(cx, workload).map(|(_, change)| change);
    let names =
        [("ServiceAccount", "serviceAccountName"), ("PriorityClass", "priorityClassName"), ("RuntimeClass", "runtimeClassName")];
    let user = format!("{cannot}, because the template names");
    if let Some(missing) =
        names.iter().find_map(|(kind, field)| references::missing(cx, &user, kind, namespace, spec[field].as_str()?))
    {
        return vec![missing.since(change())];
    }
    if let Some(name) = upstream::failed_webhook(said) {
        let all =
            ["ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"].into_iter().flat_map(|kind| cx.list(kind, ""));
        let owners = all.filter(|one| one.list("webhooks").iter().any(|webhook| webhook["name"] == name));
        let effect = format!("{cannot}: calls to the admission webhook {name} fail");
        let deeper: Vec<Finding> =
            owners.flat_map(|one| cx.obstacles(one)).map(|one| Finding { effect: Some(effect.clone()), ..one }).collect();
        if !deeper.is_empty() {
            return deeper;
        }
    }
    let quota = upstream::refusing_quota(said)
        .and_then(|(name, detail)| Some((cx.get("ResourceQuota", namespace, name)?, message(detail))));
    let finding = match quota {
        Some((quota, detail)) => problem!("{cannot}, because {quota} refuses them ({detail})")
            .remedy("make the pods fit the quota; a rolling update also needs room for its surge pods")
            .remedy(format!("`kubectl edit {}`", quota.arguments()))
            .part(quota.name()),
        None => {
            let ranges = cx.list("LimitRange", namespace).iter().filter(|_| upstream::is_about_limits(said));
            let ranges = listed(ranges.map(ToString::to_string));
            let set_by =
                if ranges.is_empty() { ranges } else { format!("; {ranges} sets limits and defaults in this namespace") };
            problem!("{cannot}: {reason}{set_by}").remedy("change the pod template accordingly")
        }
    };
    vec![finding.since(change())]
}

/// With ordered pods, the controller does not replace a broken pod even after the template has been corrected.
fn stuck_on_old_revision(cx: &Context, set: &Object) -> Option<Finding> {
    let is_ordered =
        set.text("spec.podManagementPolicy") != "Parallel" && set.text("spec.updateStrategy.type") == "RollingUpdate";
    let is_old = |pod: &&Object| pod["metadata"]["labels"]["controller-revision-hash"] != *set.at("status.updateRevision");
    let owned =
        if is_ordered && is_observed(set) && !crate::why::state::holds_update(set) { cx.owned(set, "Pod") } else { Vec::new() };
    let broken = |pod: &'_ Object| cx.findings(pod).into_iter().find(|finding| finding.severity == Severity::Problem);
    // An updated pod with a problem shows that the template is still wrong.
    owned.iter().all(|pod| is_old(pod) || broken(pod).is_none()).then_some(())?;
    let (pod, cause) = owned
        .into_iter()
        .filter(is_old)
        .filter(|pod| !is_ready_json(pod) && pods::is_active(pod))
        .find_map(|pod| Some((pod, broken(pod)?)))?;
    let finding = problem!(
        "{pod} still has an old revision and is not ready, and a StatefulSet with OrderedReady does not replace a pod until it is ready; delete the pod to update it"
    );
    Some(finding.evidence([cause.statement()]).remedy(format!("`kubectl delete {}`", pod.arguments())))
}

fn workload_pods(cx: &Context, workload: &Object) -> Vec<Finding> {
    if workload.has_condition("Complete") {
        return Vec::new();
    }
    let (ended, active): (Vec<&Object>, Vec<&Object>) = pods::of(cx, workload).into_iter().partition(|pod| is_terminal_json(pod));
    let mut found = pods::findings(cx, &active);
    let last_change = |pod: &&Object| pod.condition("Ready").time("lastTransitionTime").unwrap_or_else(|| pod.created_us());
    let failed: Vec<&Object> =
        ended.into_iter().filter(|pod| pod.text("status.phase") == "Failed" && !pod.is_terminating()).collect();
    // They have been replaced. One failure may be chance.
    let recent = failed.iter().map(last_change).filter(|at| cx.seconds_since(*at) < RECENT).count();
    let severity = if workload.kind() == "Job" { Severity::InProgress } else { Severity::Note };
    found.extend(pods::findings(cx, &failed).into_iter().map(|finding| finding.lowered(recent < 2, severity)));
    found
}

fn update_held(cx: &Context, workload: &Object) -> Option<Finding> {
    let Replicas { outdated, .. } = Replicas::of(workload.kind(), workload);
    (outdated > 0).then_some(())?;
    let (its, old) = (cx.its(workload, "updateStrategy"), counted(outdated, "pod"));
    match workload.number("spec.updateStrategy.rollingUpdate.partition") {
        _ if workload.text("spec.updateStrategy.type") == "OnDelete" => Some(
            note!("{its} is OnDelete, which leaves {old} on the old template")
                .remedy("delete the old pods, or use RollingUpdate"),
        ),
        0 => None,
        partition => Some(
            note!("{its} has partition {partition}, which leaves {old} on the old template").remedy("lower the partition to 0"),
        ),
    }
}

fn governing_service(cx: &Context, set: &Object) -> Option<Finding> {
    let name = set.at("spec.serviceName").as_str().filter(|name| !name.is_empty())?;
    let without = format!("{} have no DNS names, because serviceName names", cx.its(set, "pods"));
    let finding = match cx.get("Service", set.namespace(), name) {
        None => references::missing(cx, &without, "Service", set.namespace(), name)?,
        Some(service) if service.text("spec.clusterIP") == "None" => return None,
        Some(service) => {
            problem!("{without} {service}, which is not headless").remedy("recreate the Service with clusterIP: None")
        }
    };
    Some(finding.severity(Severity::Note))
}

fn nodes_left_out(cx: &Context, set: &Object) -> Option<Finding> {
    let (spec, wanted) = (&template(set)["spec"], set.number("status.desiredNumberScheduled"));
    is_observed(set).then_some(())?;
    let tolerations: Vec<_> = Deserialize::deserialize(&spec["tolerations"]).unwrap_or_default();
    let selected = cx.labelled("Node", "", &spec["nodeSelector"]);
    let pod_spec = Deserialize::deserialize(spec).unwrap_or_default();
    let has_affinity =
        |node: &&&Object| Deserialize::deserialize(node.json()).is_ok_and(|node| matches_node_affinity(&pod_spec, &node));
    let tainted = selected.iter().filter(has_affinity).find_map(|node| {
        let taints: Vec<_> = Deserialize::deserialize(node.at("spec.taints")).unwrap_or_default();
        // The controller adds tolerations for the taints of a node's conditions.
        let taint = untolerated(&taints, &tolerations, &["NoSchedule", "NoExecute"])
            .filter(|taint| !taint.key.starts_with("node.kubernetes.io/"))?;
        let name = node.name();
        let value = taint.value.as_ref().map(|value| format!("={value}")).unwrap_or_default();
        Some(note!(
            "{} has no pod on {name}, because it does not tolerate the taint {}{value}:{}",
            cx.it(set),
            taint.key,
            taint.effect
        ))
    });
    let finding = match tainted {
        _ if selected.is_empty() => {
            note!("no node matches {}", cx.its(set, &format!("nodeSelector {}", labels(&spec["nodeSelector"]))))
                .remedy("correct the selector, or label the nodes")
        }
        Some(finding) => finding.remedy("add a toleration to the pod template"),
        None if wanted == 0 && spec.at("affinity.nodeAffinity").is_object() => {
            note!("no node matches {}", cx.its(set, "required node affinity")).remedy("correct the affinity, or label the nodes")
        }
        None => return None,
    };
    Some(if wanted == 0 { finding.explaining() } else { finding })
}

fn scaled_to_zero(cx: &Context, workload: &Object) -> Option<Finding> {
    (workload.at("spec.replicas") == 0 && cx.is_subject(workload)).then_some(())?;
    let change = change::of_field(cx, workload, "spec.replicas", |_: &Value| true)?;
    Some(note!("{change}").explaining().remedy(format!("`kubectl scale {} --replicas=1`", workload.arguments())))
}

/// A user has scaled the workload, and its autoscaler has scaled it back.
fn replicas_overridden(cx: &Context, workload: &Object) -> Option<Finding> {
    let is_own = |one: &&Object| {
        one.text("spec.scaleTargetRef.name") == workload.name() && one.text("spec.scaleTargetRef.kind") == workload.kind()
    };
    let scaler =
        cx.is_subject(workload).then(|| cx.list("HorizontalPodAutoscaler", workload.namespace()).iter().find(is_own))??;
    let changes = cx
        .history_of(workload)?
        .versions
        .windows(2)
        .filter(|pair| pair[0].object.at("spec.replicas") != pair[1].object.at("spec.replicas"));
    let asked =
        changes.rev().map(|pair| &pair[1]).find(|version| !version.user.is_empty() && !version.user.starts_with("system:"))?;
    let (wanted, now) = (asked.object.number("spec.replicas"), workload.number("spec.replicas"));
    (wanted != now && cx.seconds_since(asked.at_us) < 4 * RECENT).then(|| {
        let range =
            format!("minReplicas {}, maxReplicas {}", scaler.number("spec.minReplicas"), scaler.number("spec.maxReplicas"));
        note!("{scaler} ({range}) has set its replicas to {now}, after {} set them to {wanted}", asked.user)
            .remedy("change the autoscaler instead, and leave replicas out of the manifest")
    })
}

fn deadline_exceeded(cx: &Context, deployment: &Object) -> Option<Finding> {
    (deployment.condition("Progressing")["reason"] == "ProgressDeadlineExceeded" && lacks_pods(deployment)).then(|| {
        let (it, limit) = (cx.it(deployment), deployment.number("spec.progressDeadlineSeconds"));
        problem!("{it} has made no progress for more than {limit} s (ProgressDeadlineExceeded), and no pod shows why")
            .remedy(format!("`kubectl describe {}` shows its events", deployment.arguments()))
    })
}

/// No pod has a problem, and the controller is between two steps.
fn converging(cx: &Context, workload: &Object) -> Option<Finding> {
    (workload.kind() != "Job" && lacks_pods(workload)).then_some(())?;
    let pods = pods::of(cx, workload);
    let of_pods = pods.iter().filter_map(|pod| pod.condition("Ready").time("lastTransitionTime"));
    let writes = workload.list("metadata.managedFields").iter().filter_map(|entry| entry.time("time"));
    let (last, wait) = (of_pods.chain(writes).chain([workload.created_us()]).max()?, workload.number("spec.minReadySeconds"));
    (cx.seconds_since(last) < USUAL + wait).then(|| match wait {
        0 => in_progress!("{} has not finished yet", cx.its(workload, "controller")),
        _ => in_progress!(
            "{} waits until each new pod has been ready for {wait} s (minReadySeconds)",
            cx.its(workload, "controller")
        ),
    })
}
