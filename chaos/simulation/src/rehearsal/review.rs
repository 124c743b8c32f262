//! Mistakes that no scenario can show, because simulated containers start at once and never fail. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use balsa_api::cursor::{find, list, text};
use balsa_api::network_policy::plan::denial;
use balsa_api::network_policy::{DNS_PORT, Inputs, PolicyPod, Protocol};
use balsa_api::pod::{budget_selects, controller_of, running_containers, selector_matches, tolerates};
use balsa_controllers::node_lifecycle::plan::UNREACHABLE;
use k8s_openapi::api::core::v1::{Container, ContainerPort, Pod, PodSpec, Probe, Taint};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use super::findings::{Finding, Risk};
use super::outage::{backends, slices};
use super::state::{Id, State, node_of};

/// These labels change with each release.
const RELEASE_LABELS: [&str; 3] = ["app.kubernetes.io/version", "chart", "helm.sh/chart"];

pub fn service(state: &State, id: &Id) -> Vec<Finding> {
    let pods = backends(state, id);
    let mut found = Vec::new();
    if can_all_be_evicted(state, &pods) {
        let message = "has no budget that keeps one of its pods, so drains may evict all before a replacement has started";
        found.push(Finding::new(Risk::NoBudget, id, message));
    }
    let workloads = BTreeSet::from_iter(pods.iter().map(|pod| state.workload_of(pod)));
    if workloads.len() > 1 {
        let names = Vec::from_iter(workloads.iter().map(ToString::to_string)).join(", ");
        found.push(Finding::new(Risk::Routing, id, format!("selects the pods of several workloads: {names}")));
    }
    let ports = pods.iter().filter_map(|pod| pod.spec.as_ref()).flat_map(declared_ports);
    let declared = BTreeSet::from_iter(ports.map(|port| i64::from(port.container_port)));
    for port in list(state.get(id), "spec.ports").iter().filter_map(|port| port["targetPort"].as_i64()) {
        if !declared.is_empty() && !declared.contains(&port) {
            found.push(Finding::new(
                Risk::Routing,
                id,
                format!("leads to the port {port}, which none of its containers declares"),
            ));
        }
    }
    let bare = Vec::from_iter(
        state.all("Node").map(|(node, _)| node.name.as_str()).filter(|node| pods.iter().all(|pod| node_of(pod) != *node)),
    );
    for field in ["internalTrafficPolicy", "externalTrafficPolicy"] {
        if !bare.is_empty() && state.get(id)["spec"][field] == "Local" {
            found.push(Finding::new(
                Risk::Routing,
                id,
                format!("has {field} Local, so connections through {} are dropped", bare.join(", ")),
            ));
        }
    }
    let mut selected = find(state.get(id), "spec.selector").as_object().into_iter().flat_map(|labels| labels.keys());
    if let Some(label) = selected.find(|label| RELEASE_LABELS.contains(&label.as_str())) {
        found.push(Finding::new(Risk::Routing, id, format!("selects by {label}, so a release drops all old pods at once")));
    }
    found
        .extend(pods.first().and_then(|pod| closed_port(state, id, pod)).map(|message| Finding::new(Risk::Routing, id, message)));
    // The clients of a headless Service choose a pod themselves.
    if text(state.get(id), "spec.clusterIP") != "None" {
        found.extend(pods.iter().flat_map(|pod| backend(&state.workload_of(pod), pod)));
    }
    found
}

fn can_all_be_evicted(state: &State, pods: &[&Pod]) -> bool {
    let is_daemon = |pod: &&Pod| controller_of(&pod.metadata).is_some_and(|owner| owner.kind == "DaemonSet");
    let keeps_one = state.budgets.iter().any(|(id, budget)| {
        let guards = |pod: &&&Pod| {
            pod.metadata.namespace.as_ref() == Some(&id.namespace) && budget_selects(budget, pod.metadata.labels.as_ref())
        };
        let allowed = budget.status.as_ref().and_then(|status| status.disruptions_allowed).unwrap_or(0);
        pods.iter().filter(guards).count() > allowed.unsigned_abs() as usize
    });
    !keeps_one && !pods.iter().any(is_daemon)
}

/// Of a pod behind a Service.
fn backend(workload: &Id, pod: &Pod) -> Vec<Finding> {
    let containers = || pod.spec.iter().flat_map(|spec| &spec.containers);
    let mut found = Vec::new();
    if containers().all(|container| container.readiness_probe.is_none() && container.startup_probe.is_none()) {
        let message = "has no readinessProbe, so a new pod gets requests, and lets a rollout go on, before it can answer";
        found.push(Finding::new(Risk::Probe, workload, message));
    }
    if containers().all(|container| container.lifecycle.as_ref().is_none_or(|hooks| hooks.pre_stop.is_none())) {
        let message = "has no preStop hook, so a pod is told to stop while proxies still send it requests";
        found.push(Finding::new(Risk::Shutdown, workload, message));
    }
    found
}

/// `pod` is one of its pods.
pub fn workload(state: &State, id: &Id, pod: &Pod) -> Vec<Finding> {
    let mut found = Vec::new();
    let Some(spec) = &pod.spec else { return found };
    for container in &spec.containers {
        found.extend(probed_port(spec, container).map(|message| Finding::new(Risk::Probe, id, message)));
        found.extend(liveness(container).map(|message| Finding::new(Risk::Probe, id, message)));
        found.extend(shutdown(spec, container).map(|message| Finding::new(Risk::Shutdown, id, message)));
    }
    if pod.status.as_ref().and_then(|status| status.qos_class.as_deref()) == Some("BestEffort") {
        let message = "requests no CPU or memory, so its pods are put on full nodes and are the first to be evicted";
        found.push(Finding::new(Risk::Requests, id, message));
    }
    found.extend(blocked_dns(state, pod).map(|message| Finding::new(Risk::Routing, id, message)));
    if !["DaemonSet", "Pod"].contains(&id.kind.as_str()) {
        found.extend(toleration(spec).map(|message| Finding::new(Risk::Toleration, id, message)));
    }
    if id.kind == "Deployment" {
        found.extend(single_node_claim(state, id, spec).map(|message| Finding::new(Risk::Volume, id, message)));
    }
    found
}

fn declared_ports(spec: &PodSpec) -> impl Iterator<Item = &ContainerPort> {
    running_containers(spec).flat_map(|container| container.ports.iter().flatten())
}

fn probed_port(spec: &PodSpec, container: &Container) -> Option<String> {
    let probes = [&container.startup_probe, &container.readiness_probe, &container.liveness_probe].into_iter().flatten();
    let mut ports = probes.filter_map(|probe| {
        probe.http_get.as_ref().map(|get| &get.port).or_else(|| probe.tcp_socket.as_ref().map(|tcp| &tcp.port))
    });
    declared_ports(spec).next()?;
    ports.find_map(|port| match port {
        IntOrString::Int(number) if declared_ports(spec).all(|declared| declared.container_port != *number) => {
            Some(format!("has a probe on the port {number}, which none of its containers declares"))
        }
        _ => None,
    })
}

/// The cluster's policies, and its DNS server as this pod sees it.
fn network(state: &State, pod: &Pod) -> Option<(Inputs, PolicyPod)> {
    let policies = state.all("NetworkPolicy").filter_map(|(_, policy)| serde_json::from_value(policy.clone()).ok());
    let labels = |namespace: &Value| serde_json::from_value(find(namespace, "metadata.labels").clone()).unwrap_or_default();
    let namespaces = state.all("Namespace").map(|(id, namespace)| (id.name.clone(), labels(namespace))).collect();
    let inputs = Inputs { policies: policies.map(Arc::new).collect(), namespaces, pods: Vec::new() };
    let range = text(state.get(&Id::new("Node", "", node_of(pod))), "spec.podCIDR").parse().ok()?;
    Some((inputs, PolicyPod::cluster_dns(range)))
}

/// A port of a Service at which its pod admits no client at all.
fn closed_port(state: &State, service: &Id, pod: &Pod) -> Option<String> {
    let (mut inputs, client) = network(state, pod)?;
    // Without their peers, the rules treat all clients alike.
    for spec in inputs.policies.iter_mut().filter_map(|policy| Arc::make_mut(policy).spec.as_mut()) {
        spec.ingress.iter_mut().flatten().for_each(|rule| rule.from = None);
    }
    slices(state, service).flat_map(|slice| list(slice, "ports")).find_map(|port| {
        let number = u16::try_from(port["port"].as_u64()?).ok()?;
        let denial = denial(&inputs, &client, &PolicyPod::of(pod), Protocol::parse(port["protocol"].as_str())?, number)?;
        (denial.direction == "Ingress").then(|| format!("leads to the port {number}, which no NetworkPolicy of its pods allows"))
    })
}

fn blocked_dns(state: &State, pod: &Pod) -> Option<String> {
    let (inputs, server) = network(state, pod)?;
    let denial = denial(&inputs, &PolicyPod::of(pod), &server, Protocol::Udp, DNS_PORT)?;
    let names = Vec::from_iter(denial.policies.iter().filter_map(|policy| policy.metadata.name.as_deref())).join(", ");
    Some(format!("cannot look up names: its NetworkPolicies ({names}) allow no DNS queries"))
}

fn toleration(spec: &PodSpec) -> Option<&'static str> {
    let tolerates_for_ever = |key: &str, effect: &str| {
        let taint = Taint { key: key.to_owned(), effect: effect.to_owned(), ..Taint::default() };
        spec.tolerations
            .iter()
            .flatten()
            .any(|toleration| tolerates(toleration, &taint) && toleration.toleration_seconds.is_none())
    };
    if tolerates_for_ever("node.kubernetes.io/unschedulable", "NoSchedule") {
        return Some("has a toleration for a cordoned node, so an evicted pod can return to the node that is being drained");
    }
    tolerates_for_ever(UNREACHABLE, "NoExecute")
        .then_some("has a toleration for a lost node without a limit, so a pod there is never replaced")
}

/// Here such a volume ties its pods to one node. A cloud's disk does not, and then cannot be attached.
fn single_node_claim(state: &State, deployment: &Id, spec: &PodSpec) -> Option<String> {
    let object = state.get(deployment);
    let runs_one_pod = object["spec"]["replicas"] == 1 && text(object, "spec.strategy.type") == "Recreate";
    let mut claims = spec.volumes.iter().flatten().filter_map(|volume| volume.persistent_volume_claim.as_ref());
    let claim = claims.find(|source| {
        let modes =
            list(state.get(&Id::new("PersistentVolumeClaim", &deployment.namespace, &source.claim_name)), "spec.accessModes");
        !runs_one_pod && modes.iter().all(|mode| mode == "ReadWriteOnce" || mode == "ReadWriteOncePod")
    })?;
    Some(format!(
        "shares the ReadWriteOnce claim {} between pods, so a new pod on another node cannot attach it",
        claim.claim_name
    ))
}

/// `target` is the workload that it scales, as in the manifests.
pub fn autoscaler(autoscaler: &Value, target: &Value) -> Vec<Finding> {
    let mut messages = Vec::new();
    if !find(target, "spec.replicas").is_null() {
        messages.push("sets `replicas` beside its autoscaler, so each apply undoes the scaling, also under load".to_owned());
    }
    let utilizations =
        list(autoscaler, "spec.metrics").iter().filter(|metric| text(metric, "resource.target.type") == "Utilization");
    for resource in utilizations.map(|metric| text(metric, "resource.name")) {
        let lacks =
            |container: &Value| ["requests", "limits"].iter().all(|part| container["resources"][part][resource].is_null());
        if list(target, "spec.template.spec.containers").iter().any(lacks) {
            messages.push(format!(
                "has a container without a request for {resource}, so its autoscaler cannot compute a utilization"
            ));
        }
    }
    messages.into_iter().map(|message| Finding::new(Risk::Autoscaler, &Id::of(target), message)).collect()
}

fn liveness(container: &Container) -> Option<&'static str> {
    let liveness = container.liveness_probe.as_ref()?;
    let readiness = container.readiness_probe.as_ref()?;
    let seconds = |field: Option<i32>| i64::from(field.unwrap_or(0));
    let tolerated = |probe: &Probe| seconds(probe.period_seconds) * seconds(probe.failure_threshold);
    let deadline = seconds(liveness.initial_delay_seconds) + tolerated(liveness);
    if container.startup_probe.is_none() && deadline <= seconds(readiness.initial_delay_seconds) {
        return Some("has a livenessProbe that restarts a container before its readinessProbe expects it to have started");
    }
    let asks_the_same =
        liveness.http_get == readiness.http_get && liveness.exec == readiness.exec && liveness.grpc == readiness.grpc;
    let restarts_busy = asks_the_same && liveness.tcp_socket.is_none() && tolerated(liveness) <= tolerated(readiness);
    restarts_busy.then_some("has its readinessProbe as livenessProbe too, so overload or a lost dependency restarts all its pods")
}

fn shutdown(spec: &PodSpec, container: &Container) -> Option<&'static str> {
    let hook = container.lifecycle.as_ref()?.pre_stop.as_ref()?;
    let command = hook.exec.as_ref().and_then(|exec| exec.command.clone()).unwrap_or_default().join(" ");
    let in_command =
        command.split([' ', ';']).skip_while(|word| !word.ends_with("sleep")).nth(1).and_then(|word| word.parse().ok());
    let sleeps = hook.sleep.as_ref().map(|sleep| sleep.seconds).or(in_command)?;
    let is_too_long = sleeps >= spec.termination_grace_period_seconds?;
    is_too_long
        .then_some("has a preStop hook that takes all of terminationGracePeriodSeconds, so it is killed without time to stop")
}

/// Of a Job or CronJob. Its pods do not run during the scenarios. `others` are the objects of its namespace.
pub fn batch(object: &Value, others: &[&Value]) -> Vec<Finding> {
    let id = Id::of(object);
    let job = if id.kind == "CronJob" { find(object, "spec.jobTemplate.spec") } else { &object["spec"] };
    let mut found = Vec::new();
    if id.kind == "CronJob" && job["activeDeadlineSeconds"].is_null() {
        let message = match text(object, "spec.concurrencyPolicy") {
            "Replace" => None,
            "Forbid" => Some("has no activeDeadlineSeconds, so one Job that hangs blocks all later ones"),
            _ => Some("allows concurrent Jobs without activeDeadlineSeconds, so Jobs that hang pile up"),
        };
        found.extend(message.map(|message| Finding::new(Risk::CronJob, &id, message)));
    }
    let labels = serde_json::from_value(find(job, "template.metadata.labels").clone()).unwrap_or_default();
    for other in others {
        let selector = find(other, "spec.selector");
        let (selector, risk, harm) = match text(other, "kind") {
            "PodDisruptionBudget" => (selector.clone(), Risk::WideBudget, "miscounts or blocks drains"),
            "Service" if selector.is_object() => (json!({"matchLabels": selector}), Risk::Routing, "sends them connections"),
            _ => continue,
        };
        if selector_matches(serde_json::from_value(selector).ok().as_ref(), Some(&labels)) {
            found.push(Finding::new(risk, &Id::of(other), format!("also selects the pods of {id}, and {harm} while they run")));
        }
    }
    found
}
