//! What in a workload's specification explains the requests that failed, and the command that changes it. Pure.

use balsa_checks::application::availability::{Sample, summary};
use balsa_checks::counted;
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::seconds;
use k8s_openapi::api::core::v1::{Container, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::Serialize;
use serde_json::{Value, json};

use super::workloads::Workload;
use crate::fault::Kind;
use crate::nemesis::Injection;
use crate::pods::By;
use crate::target::Target;
use crate::values::{shell_word, word};

/// Failures this long after a fault still count as its effect, unless another has begun.
const AFTERMATH: Micros = 15 * SECOND;
/// Failures this soon after a deletion can come from the old pod, which is still an endpoint.
const ENDPOINT_LAG: Micros = 2 * SECOND;
/// A readiness probe that needs longer to notice a hung pod is slow, in seconds.
const SLOW_PROBE: i32 = 5;

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Advice {
    pub workload: String,
    pub finding: String,
    pub remedy: String,
}

/// What a check asks for.
#[derive(Clone)]
pub struct Route {
    pub namespace: String,
    pub service: String,
    pub target_port: IntOrString,
    /// Of an HTTP check. Advice gets it only if a probe would accept its answers.
    pub path: Option<String>,
}

pub fn target_port(port: &ServicePort) -> IntOrString {
    port.target_port.clone().unwrap_or(IntOrString::Int(port.port))
}

/// The container that declares a port, else the first.
pub fn serving<'a>(workload: &'a Workload, port: &IntOrString) -> Option<&'a Container> {
    let containers = workload.containers();
    containers
        .iter()
        .find(|container| number(container, port).is_some_and(|number| declares(container, number)))
        .or_else(|| containers.first())
}

fn declares(container: &Container, number: i32) -> bool {
    container.ports.iter().flatten().any(|port| port.container_port == number)
}

/// A port's number in a container.
pub fn number(container: &Container, port: &IntOrString) -> Option<i32> {
    match port {
        IntOrString::Int(number) => Some(*number),
        IntOrString::String(name) => {
            container.ports.iter().flatten().find(|port| port.name.as_ref() == Some(name)).map(|port| port.container_port)
        }
    }
}

fn is_about(injection: &Injection, workload: &Workload, route: &Route) -> bool {
    let pods =
        injection.target.as_ref().and_then(Target::pods).filter(|pods| pods.namespace(&route.namespace) == route.namespace);
    pods.is_some_and(|pods| match &pods.by {
        By::Owner(owner) => *owner == workload.owner,
        By::Labels(labels) => labels.matches(workload.labels()),
        By::Service(name) => name.0 == route.service,
        By::Name(name) => {
            name.0.strip_prefix(&format!("{}-", workload.owner.name)).is_some_and(|rest| rest.parse::<u32>().is_ok())
        }
        By::ServiceAccount(_) => false,
    })
}

/// The requests from a fault's start to that of the next one. Those in flight at its start belong to it.
pub fn during<'a, 'b>(
    samples: &'a [Sample],
    injection: &Injection,
    all: impl IntoIterator<Item = &'b Injection>,
) -> &'a [Sample] {
    let onset = |fault: &Injection| fault.from.saturating_sub(SECOND / 10);
    let next = all.into_iter().filter(|other| other.from > injection.to).map(onset).min().unwrap_or(Micros::MAX);
    let [from, to] =
        [onset(injection), next.min(injection.to + AFTERMATH)].map(|at| samples.partition_point(|sample| sample.at < at));
    &samples[from..to.max(from)]
}

pub fn of(workload: &Workload, route: &Route, samples: &[Sample], injections: &[Injection]) -> Vec<Advice> {
    let Some(container) = serving(workload, &route.target_port) else { return Vec::new() };
    let own = || injections.iter().filter(|injection| injection.is_measured() && is_about(injection, workload, route));
    let failures = |kinds: &'static [Kind]| {
        let hits = own().filter(|injection| kinds.contains(&injection.kind));
        hits.flat_map(|hit| {
            during(samples, hit, injections)
                .iter()
                .filter(|sample| sample.error.is_some())
                .map(|sample| sample.at.saturating_sub(hit.from))
        })
    };
    let kubectl = |verb: &str, rest: &str| format!("kubectl -n {} {verb} {} {rest}", route.namespace, workload.owner);
    let patch = |field: &str, value: Value| {
        let patch = json!({"spec": {"template": {"spec": {"containers": [{"name": container.name, field: value}]}}}});
        kubectl("patch", &format!("-p {}", shell_word(&patch.to_string())))
    };
    let mut advice = Vec::new();
    let mut add = |finding: String, remedy: String| advice.push(Advice { workload: workload.owner.to_string(), finding, remedy });

    let outages = [Kind::Delete, Kind::Kill, Kind::Pause].into_iter().filter_map(|kind| {
        let outages = own().filter(|hit| hit.kind == kind).map(|hit| summary(during(samples, hit, injections)).longest_outage);
        Some(format!("{} per {}", seconds(outages.max().filter(|outage| *outage > 0)?), word(&kind)))
    });
    let outages: Vec<String> = outages.collect();
    if workload.replicas == Some(1) && !outages.is_empty() {
        add(format!("one replica: an outage of up to {}", outages.join(", ")), kubectl("scale", "--replicas=3"));
    }

    let (replaced, hung) = (failures(&[Kind::Delete, Kind::Kill]).count(), failures(&[Kind::Pause]).count());
    let quick = json!({"periodSeconds": 1, "failureThreshold": 2});
    match &container.readiness_probe {
        None if replaced + hung > 0 => {
            let mut probe = quick;
            match &route.path {
                Some(path) => probe["httpGet"] = json!({"path": path, "port": route.target_port}),
                None => probe["tcpSocket"] = json!({"port": route.target_port}),
            }
            let parts =
                [(replaced, "pods were replaced or restarted"), (hung, "a pod hung")].into_iter().filter(|(count, _)| *count > 0);
            let parts: Vec<String> =
                parts.map(|(count, when)| format!("{} failed while {when}", counted(count, "request"))).collect();
            let finding = format!("no readiness probe: {}", parts.join(", and "));
            add(finding, patch("readinessProbe", probe));
        }
        Some(probe) if hung > 0 => {
            let time = probe.period_seconds.unwrap_or(10).saturating_mul(probe.failure_threshold.unwrap_or(3));
            if time > SLOW_PROBE {
                add(
                    format!("the readiness probe needs {time} s to notice a hung pod: {} failed", counted(hung, "request")),
                    patch("readinessProbe", quick),
                );
            }
        }
        _ => {}
    }

    let early = failures(&[Kind::Delete]).filter(|after| *after < ENDPOINT_LAG).count();
    if early > 0 && container.lifecycle.as_ref().is_none_or(|hooks| hooks.pre_stop.is_none()) {
        let finding =
            format!("no preStop hook: {} failed within {} of a deletion", counted(early, "request"), seconds(ENDPOINT_LAG));
        add(finding, patch("lifecycle", json!({"preStop": {"sleep": {"seconds": 3}}})));
    }
    advice
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::Fault;
    use crate::order::Effect;

    /// A deletion at 1 s and a pause from 5 to 8 s; each mark is the request of one second.
    fn findings(replicas: u64, container: Value, target: &str, marks: &str) -> Vec<String> {
        let template = serde_json::from_value(json!({"spec": {"containers": [container]}})).unwrap();
        let workload = Workload { owner: "deployment/web".parse().unwrap(), replicas: Some(replicas), template };
        let route = Route { namespace: "a".into(), service: "web".into(), target_port: IntOrString::Int(80), path: None };
        let sample = |(at, mark): (u64, char)| Sample { at: at * SECOND, took: 1, error: (mark == 'x').then(String::new) };
        let injections = [(Kind::Delete, 1, 1), (Kind::Pause, 5, 8)].map(|(kind, from, to)| {
            let fault = Fault { kind, target: target.parse().ok(), ..Fault::default() };
            Injection { to: to * SECOND, effect: Effect::Measured(String::new()), ..Injection::new(&fault, from * SECOND) }
        });
        let advice = of(&workload, &route, &(0..).zip(marks.chars()).map(sample).collect::<Vec<_>>(), &injections);
        advice.into_iter().map(|advice| advice.finding).collect()
    }

    #[test]
    fn advice_needs_both_a_gap_in_the_specification_and_failures_that_fit_it() {
        let (bare, probed) = (json!({"name": "a"}), json!({"name": "a", "readinessProbe": {}}));
        let all = [
            "one replica: an outage of up to 2.0 s per delete, 3.0 s per pause",
            "no readiness probe: 2 requests failed while pods were replaced or restarted, and 3 requests failed while a pod hung",
            "no preStop hook: 2 requests failed within 2.0 s of a deletion",
        ];
        assert_eq!(findings(1, bare.clone(), "deployment/web", ".xx..xxx.."), all);
        assert_eq!(
            findings(3, probed, "service/web", ".....x.x.."),
            ["the readiness probe needs 30 s to notice a hung pod: 2 requests failed"]
        );
        assert!(findings(1, bare.clone(), "deployment/web", "..........").is_empty());
        assert!(findings(1, bare, "deployment/other", ".xx..xxx..").is_empty());
    }
}
