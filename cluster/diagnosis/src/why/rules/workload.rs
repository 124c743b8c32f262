//! Deployments, ReplicaSets, StatefulSets and DaemonSets, and what Jobs share with them.

use balsa_api::pod::{matches_node_affinity, untolerated};

use crate::facts::{WORKLOADS, event_time};
use crate::object::Object;
use crate::upstream;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::state::{Replicas, has_converged, is_observed};
use crate::why::{change, command, control_plane, pods, references, repair};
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
        "Job" => number!(workload, Job.status.active) == 0 && !workload.is_finished(),
        "CronJob" => true,
        _ => !has_converged(workload),
    }
}

fn controllers_down(cx: &Context, workload: &Object) -> Option<Finding> {
    lacks_pods(workload).then(|| control_plane::leaderless(cx, "kube-controller-manager", "controller manager"))?
}

fn paused(cx: &Context, deployment: &Object) -> Option<Finding> {
    let Replicas { wanted, updated, .. } = (is_true!(deployment, Deployment.spec.paused)).then(|| Replicas::of(deployment))?;
    let waiting = if updated < wanted { ", so the current template is not rolled out" } else { "" };
    let finding = note!("{} is paused{waiting}", cx.its(deployment, "rollout"))
        .since(change::named(cx, deployment, path!(Deployment.spec.paused), "paused it"))
        .remedy("resume the rollout");
    Some(if number!(deployment, Deployment.status.replicas) == 0 { finding.explaining() } else { finding })
}

/// The last refusal to create a pod or a Job, unless one was created after it.
fn refusal<'c>(cx: &'c Context, workload: &'c Object) -> Option<&'c str> {
    lacks_pods(workload).then_some(())?;
    if matches!(workload.kind(), "Deployment" | "ReplicaSet" | "ReplicationController") {
        return workload.has_condition("ReplicaFailure").then(|| workload.condition("ReplicaFailure").message.as_str());
    }
    let event =
        cx.events(workload).into_iter().find(|event| matches!(text!(event.reason), "FailedCreate" | "SuccessfulCreate"))?;
    let children = cx.owned(workload, if workload.kind() == "CronJob" { "Job" } else { "Pod" });
    (text!(event.reason) == "FailedCreate" && children.iter().all(|child| child.created_us() <= event_time(event)))
        .then(|| text!(event.message))
}

fn creation_refused(cx: &Context, workload: &Object) -> Vec<Finding> {
    let Some(said) = refusal(cx, workload) else { return Vec::new() };
    let namespace = workload.namespace();
    let template = workload.template();
    let reason = message(upstream::refusal(said));
    let cannot = format!("{} cannot create {}", cx.it(workload), if workload.kind() == "CronJob" { "jobs" } else { "pods" });
    let change = || change::of_template(cx, workload).map(|(_, change)| change);
    let names = [
        ("ServiceAccount", get!(template.spec.service_account_name)),
        ("PriorityClass", get!(template.spec.priority_class_name)),
        ("RuntimeClass", get!(template.spec.runtime_class_name)),
    ];
    let user = format!("{cannot}, because the template names");
    if let Some(missing) = names.into_iter().find_map(|(kind, name)| references::missing(cx, &user, kind, namespace, name?)) {
        return vec![missing.since(change())];
    }
    if let Some(name) = upstream::failed_webhook(said) {
        let all =
            ["ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"].into_iter().flat_map(|kind| cx.list(kind, ""));
        let owners = all.filter(|one| super::generic::webhooks(one).any(|(own, ..)| own == name));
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
        Some((quota, detail)) if !upstream::unspecified(&detail).is_empty() => {
            let field = |key: &str| format!("resources.{}{key}", if key.contains('.') { "" } else { "requests." });
            problem!("{cannot}, because {quota} requires amounts that the template does not set ({detail})")
                .remedy(format!("set {} on every container", listed(upstream::unspecified(&detail).into_iter().map(field))))
                .part(quota.name())
        }
        Some((quota, detail)) => problem!("{cannot}, because they would exceed {quota} ({detail})")
            .remedy(if Replicas::of(workload).outdated > 0 {
                "make the pods fit the quota; a rolling update also needs room for its surge pods, unless maxSurge is 0"
            } else {
                "run fewer pods, or lower their resources"
            })
            .remedy("raise the quota")
            .part(quota.name()),
        None => {
            let ranges = cx.list("LimitRange", namespace).iter().filter(|_| upstream::is_about_limits(said));
            let ranges = listed(ranges.map(ToString::to_string));
            let set_by =
                if ranges.is_empty() { ranges } else { format!("; {ranges} sets limits and defaults in this namespace") };
            problem!("{cannot}: {reason}{set_by}").remedy("change the pod template accordingly")
        }
    };
    vec![finding.since(change()).command(repair::of_refusal(cx, workload, said))]
}

/// With ordered pods, the controller does not replace a broken pod even after the template has been corrected.
fn stuck_on_old_revision(cx: &Context, set: &Object) -> Option<Finding> {
    let own = get!(set, StatefulSet)?;
    let is_ordered =
        text!(own.spec.pod_management_policy) != "Parallel" && text!(own.spec.update_strategy.type_) == "RollingUpdate";
    let is_old = |pod: &&Object| pod.labels().get("controller-revision-hash") != get!(own.status.update_revision);
    let owned =
        if is_ordered && is_observed(set) && !crate::why::state::holds_update(set) { cx.owned(set, "Pod") } else { Vec::new() };
    let broken = |pod: &'_ Object| cx.findings(pod).into_iter().find(|finding| finding.severity == Severity::Problem);
    // An updated pod with a problem shows that the template is still wrong.
    owned.iter().all(|pod| is_old(pod) || broken(pod).is_none()).then_some(())?;
    let (pod, cause) = owned
        .into_iter()
        .filter(is_old)
        .filter(|pod| !pod.is_ready() && pods::is_active(pod))
        .find_map(|pod| Some((pod, broken(pod)?)))?;
    let finding = problem!(
        "{pod} still has an old revision and is not ready, and a StatefulSet with OrderedReady does not replace a pod until it is ready; delete the pod to update it"
    );
    Some(finding.evidence([cause.statement()]).remedy("delete the pod").command(command::kubectl("delete", pod, &[])))
}

fn workload_pods(cx: &Context, workload: &Object) -> Vec<Finding> {
    if workload.has_condition("Complete") {
        return Vec::new();
    }
    let (ended, active): (Vec<&Object>, Vec<&Object>) = pods::of(cx, workload).into_iter().partition(|pod| pod.is_finished());
    let mut found = pods::findings(cx, &active);
    let last_change = |pod: &&Object| pod.condition("Ready").changed_us.unwrap_or_else(|| pod.created_us());
    let failed: Vec<&Object> = ended.into_iter().filter(|pod| pod.phase() == "Failed" && !pod.is_terminating()).collect();
    // They have been replaced. One failure may be chance.
    let recent = failed.iter().map(last_change).filter(|at| cx.seconds_since(*at) < RECENT).count();
    let severity = if workload.kind() == "Job" { Severity::InProgress } else { Severity::Note };
    found.extend(pods::findings(cx, &failed).into_iter().map(|finding| finding.lowered(recent < 2, severity)));
    found
}

fn update_held(cx: &Context, workload: &Object) -> Option<Finding> {
    let Replicas { outdated, .. } = Replicas::of(workload);
    (outdated > 0).then_some(())?;
    let (its, old) = (cx.its(workload, "updateStrategy"), counted(outdated, "pod"));
    match number!(workload, StatefulSet.spec.update_strategy.rolling_update.partition) {
        _ if text!(workload, [StatefulSet, DaemonSet].spec.update_strategy.type_) == "OnDelete" => Some(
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
    let name = get!(set, StatefulSet.spec.service_name).filter(|name| !name.is_empty())?;
    let without = format!("{} have no DNS names, because serviceName names", cx.its(set, "pods"));
    let finding = match cx.get("Service", set.namespace(), name) {
        None => references::missing(cx, &without, "Service", set.namespace(), name)?,
        Some(service) if service.is_headless() => return None,
        Some(service) => {
            problem!("{without} {service}, which is not headless").remedy("recreate the Service with clusterIP: None")
        }
    };
    Some(finding.severity(Severity::Note))
}

fn nodes_left_out(cx: &Context, set: &Object) -> Option<Finding> {
    let own = get!(set, DaemonSet).filter(|_| is_observed(set))?;
    let spec = get!(own.spec.template.spec);
    let wanted = Replicas::of(set).wanted;
    let selected = cx.labelled("Node", "", map!(spec.node_selector));
    let has_affinity = |node: &&&Object| spec.zip(get!(node, Node)).is_none_or(|(spec, node)| matches_node_affinity(spec, node));
    let tainted = selected.iter().filter(has_affinity).find_map(|node| {
        // The controller adds tolerations for the taints of a node's conditions.
        let taint = untolerated(list!(node, Node.spec.taints), list!(spec.tolerations), &["NoSchedule", "NoExecute"])
            .filter(|taint| !taint.key.starts_with("node.kubernetes.io/"))?;
        let name = node.name();
        let value = taint.value.as_ref().map(|value| format!("={value}")).unwrap_or_default();
        let taint = format!("{}{value}:{}", taint.key, taint.effect);
        Some(note!("{} has no pod on {name}, because it does not tolerate the taint {taint}", cx.it(set)))
    });
    let finding = match tainted {
        _ if selected.is_empty() => {
            note!("no node matches {}", cx.its(set, &format!("nodeSelector {}", labels(map!(spec.node_selector)))))
                .remedy("correct the selector, or label the nodes")
        }
        Some(finding) => finding.remedy("add a toleration to the pod template"),
        None if wanted == 0 && get!(spec.affinity.node_affinity).is_some() => {
            note!("no node matches {}", cx.its(set, "required node affinity")).remedy("correct the affinity, or label the nodes")
        }
        None => return None,
    };
    Some(if wanted == 0 { finding.explaining() } else { finding })
}

fn scaled_to_zero(cx: &Context, workload: &Object) -> Option<Finding> {
    (workload.replicas() == Some(0) && cx.is_subject(workload)).then_some(())?;
    let change = change::of_field(cx, workload, path!(Deployment.spec.replicas), |_| true)?;
    Some(note!("{change}").explaining().remedy("scale it up again"))
}

/// A user has scaled the workload, and its autoscaler has scaled it back.
fn replicas_overridden(cx: &Context, workload: &Object) -> Option<Finding> {
    let is_own = |one: &&Object| {
        let target = get!(one, HorizontalPodAutoscaler.spec.scale_target_ref);
        target.is_some_and(|target| target.name == workload.name() && target.kind == workload.kind())
    };
    let scaler =
        cx.is_subject(workload).then(|| cx.list("HorizontalPodAutoscaler", workload.namespace()).iter().find(is_own))??;
    let changes =
        cx.history_of(workload)?.versions.windows(2).filter(|pair| pair[0].object.replicas() != pair[1].object.replicas());
    let asked =
        changes.rev().map(|pair| &pair[1]).find(|version| !version.user.is_empty() && !version.user.starts_with("system:"))?;
    let (wanted, now) = (asked.object.replicas()?, workload.replicas()?);
    let limits = get!(scaler, HorizontalPodAutoscaler.spec)?;
    (wanted != now && cx.seconds_since(asked.at_us) < 4 * RECENT).then(|| {
        let range = format!("minReplicas {}, maxReplicas {}", number!(limits.min_replicas), limits.max_replicas);
        note!("{scaler} ({range}) has set its replicas to {now}, after {} set them to {wanted}", asked.user)
            .remedy("change the autoscaler instead, and leave replicas out of the manifest")
    })
}

fn deadline_exceeded(cx: &Context, deployment: &Object) -> Option<Finding> {
    (deployment.condition("Progressing").reason == "ProgressDeadlineExceeded" && lacks_pods(deployment)).then(|| {
        let (it, limit) = (cx.it(deployment), number!(deployment, Deployment.spec.progress_deadline_seconds));
        problem!("{it} has made no progress for more than {limit} s (ProgressDeadlineExceeded), and no pod shows why")
            .remedy(format!("`kubectl describe {}` shows its events", deployment.arguments()))
    })
}

/// No pod has a problem, and the controller is between two steps.
fn converging(cx: &Context, workload: &Object) -> Option<Finding> {
    (workload.kind() != "Job" && lacks_pods(workload)).then_some(())?;
    let pods = pods::of(cx, workload);
    let of_pods = pods.iter().filter_map(|pod| pod.condition("Ready").changed_us);
    let writes = list!(workload, metadata.managed_fields).iter().filter_map(|entry| time!(entry.time));
    let last = of_pods.chain(writes).chain([workload.created_us()]).max()?;
    let wait = number!(workload, [Deployment, StatefulSet, DaemonSet, ReplicaSet, ReplicationController].spec.min_ready_seconds);
    (cx.seconds_since(last) < USUAL + wait).then(|| match wait {
        0 => in_progress!("{} has not finished yet", cx.its(workload, "controller")),
        _ => in_progress!(
            "{} waits until each new pod has been ready for {wait} s (minReadySeconds)",
            cx.its(workload, "controller")
        ),
    })
}
