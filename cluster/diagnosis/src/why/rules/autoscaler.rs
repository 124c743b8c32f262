//! HorizontalPodAutoscalers.

use balsa_api::pod::running_containers;
use k8s_openapi::api::core::v1;

use crate::object::Object;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::{pods, references, repair};
use crate::words::{counted, listed, message_end};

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
/// The API server serves this group itself, unless an APIService routes it elsewhere.
const BUILT_IN: &str = "metrics.k8s.io";

/// The controller finds a target by its kind and its group, so a wrong group is a cause too.
fn target<'c>(cx: &'c Context, scaler: &Object) -> Option<&'c Object> {
    let reference = get!(scaler, HorizontalPodAutoscaler.spec.scale_target_ref)?;
    cx.get(&cx.catalog.of(text!(reference.api_version), &reference.kind)?.id, scaler.namespace(), &reference.name)
}

fn missing_target(cx: &Context, scaler: &Object) -> Option<Finding> {
    let reference = get!(scaler, HorizontalPodAutoscaler.spec.scale_target_ref)?;
    let its = cx.its(scaler, "scaleTargetRef");
    let (kind, name) = (&reference.kind, &reference.name);
    let version = text!(reference.api_version);
    let Some(resource) = cx.catalog.of(version, kind) else {
        let finding = problem!("{its} has the kind {kind} with the apiVersion \"{version}\", which the cluster does not serve");
        return (scaler.condition("AbleToScale").status == "False")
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
    let pod = pods::of(cx, target).into_iter().find(|pod| pods::is_active(pod));
    let spec = pod.and_then(|pod| get!(pod, Pod.spec)).or_else(|| target.template()?.spec.as_ref())?;
    let (resource, without) = list!(scaler, HorizontalPodAutoscaler.spec.metrics).iter().find_map(|metric| {
        let resource = get!(metric.resource.name).or_else(|| get!(metric.container_resource.name))?;
        let is_relative =
            [text!(metric.resource.target.type_), text!(metric.container_resource.target.type_)].contains(&"Utilization");
        let is_measured = |name| is_relative && get!(metric.container_resource.container).is_none_or(|only| only == name);
        let has_request =
            |one: &v1::ResourceRequirements| map!(one.requests).contains_key(resource) || map!(one.limits).contains_key(resource);
        let mut measured = running_containers(spec).filter(|one| is_measured(&one.name));
        Some((resource, &measured.find(|one| !one.resources.iter().chain(&spec.resources).any(has_request))?.name))
    })?;
    let shown = if resource == "cpu" { "CPU" } else { resource };
    let finding = problem!(
        "container {without} of {target} has no {shown} request, and the utilization target of autoscaler {} is a percentage of that request",
        scaler.name()
    );
    Some(
        finding
            .remedy(format!("set resources.requests.{resource} on every container"))
            .remedy("use a target of type AverageValue")
            .command(repair::set_requests(cx, target, resource)),
    )
}

fn disabled(cx: &Context, scaler: &Object) -> Option<Finding> {
    let target = target(cx, scaler).filter(|target| target.replicas() == Some(0))?;
    if scaler.has_condition("ScaledToZero") {
        return Some(note!("{} has scaled {target} to zero, until a metric rises", cx.it(scaler)).explaining());
    }
    let finding = note!("{target} is scaled to zero, which disables autoscaling").explaining();
    Some(finding.remedy(format!("scale {target} up")).command(repair::undo::scale_up(cx, target)))
}

fn inactive(cx: &Context, scaler: &Object) -> Vec<Finding> {
    let conditions = ["AbleToScale", "ScalingActive"].map(|kind| scaler.condition(kind));
    let failed = conditions.into_iter().find(|one| one.status == "False" && one.reason != "ScalingDisabled");
    let mut found = target(cx, scaler).map(|target| cx.obstacles(target)).unwrap_or_default();
    let Some(failed) = failed else {
        found.retain(|finding| finding.severity == Severity::Problem);
        return found;
    };
    let of_adapter = adapter(cx, scaler, &failed.reason);
    if !of_adapter.is_empty() {
        return of_adapter;
    }
    let is_new = cx.seconds_since(failed.changed_us.unwrap_or(0)) < USUAL;
    let own = problem!("{} reports {}: {}", cx.it(scaler), failed.reason, message_end(&failed.message));
    found.extend(found.is_empty().then(|| own.lowered(is_new, Severity::InProgress)));
    found
}

/// What is wrong with the API that serves the failed metric. `reason` is that of the condition.
fn adapter(cx: &Context, scaler: &Object, reason: &str) -> Vec<Finding> {
    let failed = list!(scaler, HorizontalPodAutoscaler.spec.metrics).iter().find_map(|metric| match reason {
        "FailedGetPodsMetric" => Some((get!(metric.pods.metric.name)?, "custom.metrics.k8s.io")),
        "FailedGetObjectMetric" => Some((get!(metric.object.metric.name)?, "custom.metrics.k8s.io")),
        "FailedGetExternalMetric" => Some((get!(metric.external.metric.name)?, "external.metrics.k8s.io")),
        "FailedGetResourceMetric" => Some((get!(metric.resource.name)?, BUILT_IN)),
        "FailedGetContainerResourceMetric" => Some((get!(metric.container_resource.name)?, BUILT_IN)),
        _ => None,
    });
    let Some((metric, group)) = failed else { return Vec::new() };
    let its = cx.its(scaler, &format!("metric {metric}"));
    let apis: Vec<&Object> = cx.list("APIService", "").iter().filter(|api| text!(api, APIService.spec.group) == group).collect();
    match apis.first() {
        None if group != BUILT_IN => {
            let finding = problem!("{its} is unavailable, because no adapter serves the API {group}");
            vec![finding.remedy("install a metrics adapter, such as prometheus-adapter or KEDA")]
        }
        Some(api) if !apis.iter().any(|api| api.has_condition("Available")) => {
            let evidence = format!("{its} comes from {api}, which is not Available");
            cx.obstacles(api).into_iter().map(|finding| finding.evidence([evidence.clone()])).collect()
        }
        _ => Vec::new(),
    }
}

fn limited(cx: &Context, scaler: &Object) -> Option<Finding> {
    let (limit, it) = (Some(scaler.condition("ScalingLimited")).filter(|one| one.status == "True"), cx.it(scaler));
    let own = get!(scaler, HorizontalPodAutoscaler)?;
    let maximum = i64::from(own.spec.max_replicas);
    if maximum == number!(own.spec.min_replicas) {
        return Some(
            note!("{it} cannot scale, because minReplicas and maxReplicas are both {maximum}").remedy("raise maxReplicas"),
        );
    }
    if limit.is_some_and(|limit| limit.reason == "TooManyReplicas") {
        return Some(note!("{it} is capped at its maxReplicas of {maximum}").remedy("raise maxReplicas"));
    }
    let is_held = scaler.condition("AbleToScale").reason == "ScaleDownStabilized"
        && number!(own.status.current_replicas) > number!(own.spec.min_replicas);
    let window = get!(own.spec.behavior.scale_down.stabilization_window_seconds).copied().unwrap_or(300);
    is_held.then(|| note!("{it} scales down only after its stabilization window of {}", counted(window, "second")))
}
