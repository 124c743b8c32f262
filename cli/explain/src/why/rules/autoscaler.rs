//! HorizontalPodAutoscalers.

use serde_json::Value;

use crate::facts::template;
use crate::object::{Fields as _, Object};
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::references;
use crate::words::{counted, listed, message};

const AUTOSCALER: &[&str] = &["HorizontalPodAutoscaler"];

pub const RULES: &[Rule] = &[
    rule("autoscaler-target", AUTOSCALER, "target", One(missing_target)),
    rule("autoscaler-rival", AUTOSCALER, "", One(rival)),
    rule("autoscaler-requests", AUTOSCALER, "resource requests", One(requests)),
    rule("autoscaler-disabled", AUTOSCALER, "", One(disabled)),
    rule("autoscaler-inactive", AUTOSCALER, "metrics", Many(inactive)),
    rule("autoscaler-limited", AUTOSCALER, "limits", One(limited)),
];

/// Seconds within which new pods have metrics.
const USUAL: i64 = 90;

/// The controller finds a target by its kind and its group, so a wrong group is a cause too.
fn target<'c>(cx: &'c Context, scaler: &Object) -> Option<&'c Object> {
    let reference = scaler.at("spec.scaleTargetRef");
    cx.get(&cx.catalog.of(reference)?.id, scaler.namespace(), reference.text("name"))
}

fn missing_target(cx: &Context, scaler: &Object) -> Option<Finding> {
    let (reference, its) = (scaler.at("spec.scaleTargetRef"), cx.its(scaler, "scaleTargetRef"));
    let (kind, name) = (reference.text("kind"), reference.text("name"));
    let Some(resource) = cx.catalog.of(reference) else {
        let finding = problem!(
            "{its} has the kind {kind} with the apiVersion \"{}\", which the cluster does not serve",
            reference.text("apiVersion")
        );
        return (scaler.condition("AbleToScale")["status"] == "False")
            .then(|| finding.remedy("for a Deployment, write apiVersion: apps/v1 and kind: Deployment"));
    };
    if kind == "DaemonSet" {
        return Some(
            problem!("{its} is daemonset {name}, which cannot be scaled: it has one pod on each node").remedy("use a Deployment"),
        );
    }
    let missing = references::missing(cx, &format!("{its} is"), &resource.id, scaler.namespace(), name)?;
    let other = ["Deployment", "StatefulSet"].iter().find_map(|kind| cx.get(kind, scaler.namespace(), name));
    Some(Finding {
        cause: other.map_or_else(|| missing.cause.clone(), |other| format!("{}; there is a {other}", missing.cause)),
        ..missing
    })
}

fn rival(cx: &Context, scaler: &Object) -> Option<Finding> {
    let target = target(cx, scaler)?;
    let is_rival = |other: &&Object| self::target(cx, other).is_some_and(|one| one.uid() == target.uid());
    let all: Vec<&str> = cx.list(scaler.kind(), scaler.namespace()).iter().filter(is_rival).map(Object::name).collect();
    (all.len() > 1).then(|| {
        problem!("more than one autoscaler controls {target} ({}), so none of them acts", listed(all))
            .remedy("keep one autoscaler, with several metrics")
            .about(target.reference())
    })
}

fn requests(cx: &Context, scaler: &Object) -> Option<Finding> {
    let target = target(cx, scaler)?;
    // Running pods have the defaults of LimitRanges too.
    let pods = crate::why::pods::of(cx, target);
    let pod: &Value = pods.iter().find(|pod| crate::why::pods::is_active(pod)).map_or_else(|| template(target), |pod| pod.json());
    scaler.list("spec.metrics").iter().flat_map(|metric| [&metric["resource"], &metric["containerResource"]]).find_map(|metric| {
        let resource = metric["name"].as_str().filter(|_| metric.text("target.type") == "Utilization")?;
        let is_measured = |one: &&Value| metric["container"].is_null() || metric["container"] == one["name"];
        let running = pod
            .list("spec.containers")
            .iter()
            .chain(pod.list("spec.initContainers").iter().filter(|one| one["restartPolicy"] == "Always"));
        let has_request = |one: &Value| ["requests", "limits"].iter().any(|part| !one["resources"][part][resource].is_null());
        let without = running.filter(is_measured).find(|one| !has_request(one) && !has_request(&pod["spec"]))?;
        let shown = if resource == "cpu" { "CPU" } else { resource };
        let finding = problem!(
            "container {} of {target} has no {shown} request, and the utilization target of autoscaler {} is a percentage of that request", without.text("name"), scaler.name()
        );
        Some(
            finding
                .remedy(format!("set resources.requests.{resource} on every container"))
                .remedy("use a target of type AverageValue"),
        )
    })
}

fn disabled(cx: &Context, scaler: &Object) -> Option<Finding> {
    let target = target(cx, scaler).filter(|target| target.at("spec.replicas") == 0)?;
    let finding = note!("{target} is scaled to zero, which disables autoscaling").explaining();
    Some(finding.remedy(format!("`kubectl scale {} --replicas=1`", target.arguments())))
}

fn inactive(cx: &Context, scaler: &Object) -> Vec<Finding> {
    let conditions = ["AbleToScale", "ScalingActive"].map(|kind| scaler.condition(kind));
    let failed = conditions.into_iter().find(|one| one["status"] == "False" && one["reason"] != "ScalingDisabled");
    let mut found = target(cx, scaler).map(|target| cx.obstacles(target)).unwrap_or_default();
    let Some(failed) = failed else {
        found.retain(|finding| finding.severity == Severity::Problem);
        return found;
    };
    let api = scaler.list("spec.metrics").iter().find_map(|metric| {
        let (field, group) = match metric.text("type") {
            "Pods" => ("pods", "custom.metrics.k8s.io"),
            "Object" => ("object", "custom.metrics.k8s.io"),
            "External" => ("external", "external.metrics.k8s.io"),
            _ => return None,
        };
        cx.list("APIService", "")
            .iter()
            .all(|api| api.text("spec.group") != group)
            .then(|| (metric[field].text("metric.name"), group))
    });
    if let Some((metric, group)) = api {
        let finding =
            problem!("{} is unavailable, because no adapter serves the API {group}", cx.its(scaler, &format!("metric {metric}")));
        return vec![finding.remedy("install a metrics adapter, such as prometheus-adapter or KEDA")];
    }
    let is_new = cx.seconds_since(failed.time("lastTransitionTime").unwrap_or(0)) < USUAL;
    let own = problem!("{} reports {}: {}", cx.it(scaler), failed.text("reason"), message(failed.text("message")));
    found.extend(found.is_empty().then(|| own.lowered(is_new, Severity::InProgress)));
    found
}

fn limited(cx: &Context, scaler: &Object) -> Option<Finding> {
    let (limit, it) = (Some(scaler.condition("ScalingLimited")).filter(|one| one["status"] == "True"), cx.it(scaler));
    let maximum = scaler.number("spec.maxReplicas");
    if maximum == scaler.number("spec.minReplicas") {
        return Some(
            note!("{it} cannot scale, because minReplicas and maxReplicas are both {maximum}").remedy("raise maxReplicas"),
        );
    }
    if limit.is_some_and(|limit| limit["reason"] == "TooManyReplicas") {
        return Some(note!("{it} is capped at its maxReplicas of {maximum}").remedy("raise maxReplicas"));
    }
    let is_held = scaler.condition("AbleToScale")["reason"] == "ScaleDownStabilized"
        && scaler.number("status.currentReplicas") > scaler.number("spec.minReplicas");
    let window = scaler.at("spec.behavior.scaleDown.stabilizationWindowSeconds").as_i64().unwrap_or(300);
    is_held.then(|| note!("{it} scales down only after its stabilization window of {}", counted(window, "second")))
}
