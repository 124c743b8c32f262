//! The calls between workloads, as the page draws them.

use std::collections::BTreeMap;

use serde::Serialize;

use super::traffic::calls::{self, Call};
use super::traffic::series::Series;
use super::traffic::{Weight, caller, cause, proxies};
use crate::facts::Facts;
use crate::object::{Object, Reference};
use crate::why::container::Container;
use crate::why::engine::Context;
use crate::why::rules::{RULES, requests};
use crate::why::{callers, pods};
use crate::words::{capitalized, counted};

/// Destinations of one pod that are drawn.
const DRAWN: usize = 20;

/// The most serious last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallState {
    Working,
    /// It has failed, and `why` takes that for a note.
    Stray,
    Failing,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct WorkloadCall {
    /// A workload, a pod without one, an Ingress or a route.
    pub from: Reference,
    /// The workload behind the destination.
    pub to: Option<Reference>,
    pub destination: String,
    pub succeeded: u64,
    pub failed: u64,
    pub state: CallState,
    pub sentence: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Traffic {
    pub calls: Vec<WorkloadCall>,
    pub not_checked: Vec<String>,
}

fn workload_behind(cx: &Context, target: &Object) -> Option<Reference> {
    let pod = if target.kind() == "Service" { *pods::behind(cx, target).first()? } else { target };
    Some(cx.workload(pod).reference())
}

/// Retries at a start are not worth a mark for long.
fn has_recovered(facts: &Facts, series: &Series) -> bool {
    !series.has_failed_last() && facts.seconds_since(series.failed.last_us()) > 30
}

fn of_call(cx: &Context, pod: &Object, call: &Call) -> Option<WorkloadCall> {
    let succeeded = call.series.succeeded.count();
    let failed = call.series.failed.count();
    // A name that resolves shows as the connection that follows.
    if call.address().is_none() && !call.series.has_failed_last() || call.is_dns() && failed == 0 {
        return None;
    }
    let workload = cx.workload(pod);
    let containers = Container::all(cx, pod);
    let caller = caller(&containers, call).filter(|_| call.keeps_failing(cx));
    let cause = caller.and_then(|container| cause(container, call));
    let is_failing = |weight| weight == Weight::Own || weight == Weight::Unclear && !cx.obstacles(pod).is_empty();
    let (state, sentence) = match &cause {
        Some(cause) if is_failing(cause.weight) => {
            (CallState::Failing, format!("{}, because {}", call.failures(cx, &workload.to_string()), cause.finding.cause))
        }
        _ if failed > 0 && !has_recovered(cx, &call.series) => (CallState::Stray, call.failures(cx, &workload.to_string())),
        _ => (CallState::Working, format!("{} accepted {} from {workload}", call.target(cx), counted(succeeded, "connection"))),
    };
    let target = call.address().and_then(|to| calls::service_at(cx, to.ip()).or_else(|| calls::pod_at(cx, to.ip())));
    let meant = cause.and_then(|cause| cause.finding.called).and_then(|one| cx.get("Service", &one.namespace, &one.name));
    let destination = match (call.address(), target) {
        (Some(to), Some(target)) => format!("{}:{}", target.name(), to.port()),
        _ => call.target(cx),
    };
    let to = target.or(meant).and_then(|target| workload_behind(cx, target));
    Some(WorkloadCall {
        from: workload.reference(),
        to,
        destination,
        succeeded,
        failed,
        state,
        sentence: capitalized(&sentence) + ".",
    })
}

/// The calls of one pod of each workload in a namespace, and of its Ingresses and routes; with an empty one, in the cluster.
pub fn traffic(facts: &Facts, namespace: &str) -> Traffic {
    let cx = Context::new(facts, RULES, None);
    let proxies = proxies(&cx);
    let is_wanted = |pod: &&Object| {
        (namespace.is_empty() || pod.namespace() == namespace) && proxies.iter().all(|proxy| proxy.uid() != pod.uid())
    };
    let mut all = Vec::new();
    for pod in callers::candidates(facts, namespace).into_iter().filter(is_wanted) {
        all.extend(calls::of(facts, pod).iter().filter_map(|call| of_call(&cx, pod, call)).take(DRAWN));
    }
    for object in requests::objects(facts, namespace) {
        for route in requests::routes(&cx, object) {
            let succeeded = route.all.succeeded.count();
            let failed = route.all.failed.count();
            let state = match route.keeps_failing(facts) {
                true => CallState::Failing,
                false if failed > 0 && !has_recovered(facts, &route.all) => CallState::Stray,
                false => CallState::Working,
            };
            let destination = format!("{}{}", route.service.name(), route.path);
            let sentence = capitalized(&route.summary(&object.to_string())) + ".";
            let to = workload_behind(&cx, route.service);
            all.push(WorkloadCall { from: object.reference(), to, destination, succeeded, failed, state, sentence });
        }
    }
    // The old and the new pods of a rollout make the same calls.
    all.sort_by_key(|call| call.state);
    let calls = BTreeMap::from_iter(all.into_iter().map(|call| ((call.from.clone(), call.destination.clone()), call)));

    Traffic { calls: calls.into_values().collect(), not_checked: facts.traffic_gaps() }
}
