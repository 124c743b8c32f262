//! Whether this node takes a pod: the last look, after the scheduler's.
//!
//! Pure. A pod that is refused ends as Failed and nothing of it is started.

use balsa_api::pod::{matches_node_affinity, running_containers, untolerated};
use balsa_engine::{Capability, Lacks};
use k8s_openapi::api::core::v1::{ContainerPort, Node, Pod};

use crate::env::resources;
use super::features::{self, Policy};
use crate::quantity;
use crate::verdict::{Admission, Verdict};
use crate::view;

/// Decides. `others` are the pods that the node has taken and that have not ended.
pub fn admit(pod: &Pod, node: &Node, others: &[&Pod], policy: &Policy) -> Admission {
    let shortage = room(pod, node, others);
    // A critical pod preempts others for room, so room has to be the last thing that it lacks.
    let refusal = features::refusal(pod, policy)
        .or_else(|| operating_system(pod))
        .or_else(|| groups(pod, node))
        .or_else(|| shortage.clone().filter(|_| !view::is_critical(pod)))
        .or_else(|| selector(pod, node))
        .or_else(|| node_name(pod, node))
        .or_else(|| ports(pod, others))
        .or_else(|| taint(pod, node))
        .or(shortage);
    match refusal {
        None => Admission::Accepted,
        Some((reason, message)) => {
            Admission::Rejected { reason, message: format!("Pod was rejected: {message}") }
        }
    }
}

/// Whether a resize may be given. The API server has refused one that exceeds the whole node.
pub fn resize(pod: &Pod, node: &Node, others: &[&Pod]) -> Verdict {
    // The number of pods stays as it is.
    fits(pod, node, others).map_or(Verdict::Fits, |(reason, message)| Verdict::Deferred { reason, message })
}

/// Whether the engine can set all limits of a pod that is to be resized.
pub fn can_resize(pod: &Pod, lacks: &Lacks) -> Result<(), String> {
    lacks.require(Capability::Cgroups, "a resize")?;
    let limits = balsa_api::pod::effective_limits(&view::spec(pod));
    for (resource, capability) in [("cpu", Capability::CpuLimits), ("memory", Capability::MemoryLimits)] {
        if limits.contains_key(resource) {
            lacks.require(capability, format_args!("a resize with a {resource} limit"))?;
        }
    }
    Ok(())
}

type Refusal = Option<(String, String)>;

fn refuse(reason: &str, message: impl Into<String>) -> Refusal {
    Some((reason.to_owned(), message.into()))
}

fn operating_system(pod: &Pod) -> Refusal {
    let label = pod.metadata.labels.as_ref().and_then(|labels| labels.get("kubernetes.io/os"));
    if label.is_some_and(|name| name != "linux") {
        let message = "Failed to admit pod as the `kubernetes.io/os` label doesn't match node label";
        return refuse("PodOSSelectorNodeLabelDoesNotMatch", message);
    }
    if view::spec(pod).os.as_ref().is_some_and(|os| os.name != "linux") {
        return refuse("PodOSNotSupported", "Failed to admit pod as the OS field doesn't match node OS");
    }
    None
}

/// A pod that wants no groups but those that it names cannot run where the engine adds others.
fn groups(pod: &Pod, node: &Node) -> Refusal {
    let policy = view::spec(pod).security_context.as_ref()?.supplemental_groups_policy.clone()?;
    let features = node.status.as_ref().and_then(|status| status.features.as_ref());
    let can = features.and_then(|features| features.supplemental_groups_policy).unwrap_or(false);
    if policy != "Strict" || can {
        return None;
    }
    refuse("SupplementalGroupsPolicyNotSupported", "SupplementalGroupsPolicy=Strict is not supported in this node")
}

fn node_name(pod: &Pod, node: &Node) -> Refusal {
    let wanted = view::spec(pod).node_name.clone()?;
    let ours = node.metadata.name.as_deref() == Some(wanted.as_str());
    if ours { None } else { refuse("NodeName", "Predicate NodeName failed: node(s) didn't match the requested node name") }
}

fn selector(pod: &Pod, node: &Node) -> Refusal {
    if matches_node_affinity(&view::spec(pod), node) {
        return None;
    }
    refuse("NodeAffinity", "Predicate NodeAffinity failed: node(s) didn't match Pod's node affinity/selector")
}

fn taint(pod: &Pod, node: &Node) -> Refusal {
    let spec = view::spec(pod);
    let tolerations = spec.tolerations.as_deref().unwrap_or_default();
    untolerated(node.spec.as_ref()?.taints.as_ref()?, tolerations, &["NoExecute"])?;
    refuse("TaintToleration", "Predicate TaintToleration failed: node(s) had taints that the pod didn't tolerate")
}

pub(super) fn host_ports(pod: &Pod) -> Vec<ContainerPort> {
    let host_network = view::host_network(pod);
    let spec = view::spec(pod);
    running_containers(&spec)
        .flat_map(|container| container.ports.clone().unwrap_or_default())
        .filter_map(|port| {
            let host_port = port.host_port.filter(|port| *port > 0).or(host_network.then_some(port.container_port))?;
            Some(ContainerPort { host_port: Some(host_port), ..port })
        })
        .collect()
}

fn ports(pod: &Pod, others: &[&Pod]) -> Refusal {
    let any = |ip: &Option<String>| ip.as_deref().is_none_or(|ip| ip.is_empty() || ip == "0.0.0.0" || ip == "::");
    let protocol = |port: &ContainerPort| port.protocol.clone().unwrap_or_else(|| "TCP".to_owned());
    let taken: Vec<_> = others.iter().flat_map(|other| host_ports(other)).collect();
    let clashes = host_ports(pod).iter().any(|own| {
        taken.iter().any(|other| {
            own.host_port == other.host_port
                && protocol(own) == protocol(other)
                && (own.host_ip == other.host_ip || any(&own.host_ip) || any(&other.host_ip))
        })
    });
    if clashes {
        return refuse("NodePorts", "Predicate NodePorts failed: node(s) didn't have free ports for the requested pod ports");
    }
    None
}

fn room(pod: &Pod, node: &Node, others: &[&Pod]) -> Refusal {
    let allocatable = node.status.as_ref().and_then(|status| status.allocatable.as_ref())?;
    let pods = quantity::whole_of(Some(allocatable), "pods").unwrap_or(i64::MAX);
    let running = i64::try_from(others.len()).unwrap_or(i64::MAX);
    if running >= pods {
        return refuse("OutOfpods", format!("Node didn't have enough resource: pods, requested: 1, used: {running}, capacity: {pods}"));
    }
    fits(pod, node, others)
}

/// Whether a resource is somebody's own: `example.com/dongle`.
fn is_extended(resource: &str) -> bool {
    resource.contains('/') && !resource.contains("kubernetes.io/")
}

fn fits(pod: &Pod, node: &Node, others: &[&Pod]) -> Refusal {
    let allocatable = node.status.as_ref().and_then(|status| status.allocatable.as_ref())?;
    let used: Vec<_> = others.iter().map(|other| resources::requests(other)).collect();
    let mut requests = Vec::from_iter(resources::requests(pod));
    // The first shortage gives the reason, and the kubelet looks at these first.
    requests.sort_by_key(|(name, _)| ["cpu", "memory", "ephemeral-storage"].iter().position(|first| *first == name.as_str()).unwrap_or(usize::MAX));
    for (resource, requested) in requests {
        // What is no node's own is the scheduler's matter alone.
        if is_extended(&resource) && !allocatable.contains_key(&resource) {
            continue;
        }
        let capacity = quantity::milli_of(Some(allocatable), &resource).unwrap_or(0);
        let used = used.iter().filter_map(|other| other.get(&resource).copied()).fold(0, i64::saturating_add);
        if requested.saturating_add(used) > capacity {
            // CPU is told in thousandths, everything else in whole units.
            let shown = |milli: i64| if resource == "cpu" { milli } else { milli / 1000 };
            let message = format!(
                "Node didn't have enough resource: {resource}, requested: {}, used: {}, capacity: {}",
                shown(requested),
                shown(used),
                shown(capacity)
            );
            return refuse(&format!("OutOf{resource}"), message);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, spec: serde_json::Value) -> Pod {
        serde_json::from_value(serde_json::json!({ "metadata": { "name": name }, "spec": spec })).unwrap()
    }

    fn verdict(spec: serde_json::Value, others: &[&Pod]) -> String {
        let node: Node = serde_json::from_value(serde_json::json!({
            "metadata": { "name": "n1", "labels": { "disk": "ssd", "gen": "7" } },
            "spec": { "taints": [{ "key": "broken", "value": "yes", "effect": "NoExecute" }] },
            "status": { "allocatable": { "cpu": "1", "memory": "1Gi", "pods": "2", "example.com/a": "1" } } }))
        .unwrap();
        let mut spec = spec;
        if spec.get("tolerations").is_none() {
            spec["tolerations"] = serde_json::json!([{ "operator": "Exists" }]);
        }
        match admit(&pod("p", spec), &node, others, &Policy::default()) {
            Admission::Rejected { reason, message } => format!("{reason}: {message}"),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn table() {
        let cpu = |amount: &str| serde_json::json!({ "containers": [{ "name": "c",
            "resources": { "requests": { "cpu": amount } }, "ports": [{ "containerPort": 80, "hostPort": 8080 }] }] });
        let other = pod("o", cpu("500m"));
        assert_eq!(verdict(cpu("500m"), &[]), "Accepted");
        assert_eq!(
            verdict(cpu("500m"), &[&other]),
            "NodePorts: Pod was rejected: Predicate NodePorts failed: node(s) didn't have free ports for the requested pod ports"
        );
        let portless = |amount: &str| serde_json::json!({ "containers": [{ "name": "c", "resources": { "requests": { "cpu": amount } } }] });
        assert_eq!(
            verdict(portless("600m"), &[&other]),
            "OutOfcpu: Pod was rejected: Node didn't have enough resource: cpu, requested: 600, used: 500, capacity: 1000"
        );
        assert!(verdict(portless("9223372036854775807"), &[&other]).starts_with("OutOfcpu: "));
        assert_eq!(
            verdict(portless("1m"), &[&other, &other]),
            "OutOfpods: Pod was rejected: Node didn't have enough resource: pods, requested: 1, used: 2, capacity: 2"
        );
        let with = |key: &str, value: serde_json::Value| {
            let mut spec = serde_json::json!({ "containers": [] });
            spec[key] = value;
            verdict(spec, &[])
        };
        assert!(with("nodeSelector", serde_json::json!({ "disk": "hdd" })).starts_with("NodeAffinity: "));
        assert_eq!(with("nodeSelector", serde_json::json!({ "disk": "ssd" })), "Accepted");
        assert!(with("tolerations", serde_json::json!([])).starts_with("TaintToleration: "));
        assert!(with("nodeName", serde_json::json!("n2")).starts_with("NodeName: "));
        let wants = |resource: &str| serde_json::json!([{ "name": "c", "resources": { "requests": { resource: "2" } } }]);
        assert_eq!(
            with("containers", wants("example.com/a")),
            "OutOfexample.com/a: Pod was rejected: Node didn't have enough resource: example.com/a, requested: 2, used: 0, capacity: 1"
        );
        assert_eq!(with("containers", wants("example.com/shared")), "Accepted", "not the node's own");
        let groups = |policy: &str| with("securityContext", serde_json::json!({ "supplementalGroupsPolicy": policy }));
        assert_eq!(groups("Merge"), "Accepted");
        assert_eq!(
            groups("Strict"),
            "SupplementalGroupsPolicyNotSupported: Pod was rejected: SupplementalGroupsPolicy=Strict is not supported in this node"
        );
        let sysctl = serde_json::json!({ "sysctls": [{ "name": "kernel.msgmax", "value": "1" }] });
        assert_eq!(
            with("securityContext", sysctl),
            "SysctlForbidden: Pod was rejected: forbidden sysctl: \"kernel.msgmax\" not allowlisted"
        );
        let terms = |operator: &str, value: &str| serde_json::json!({ "nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": [
                { "matchExpressions": [{ "key": "gen", "operator": operator, "values": [value] }] }] } } });
        assert_eq!(with("affinity", terms("Gt", "6")), "Accepted");
        assert!(with("affinity", terms("Lt", "7")).starts_with("NodeAffinity: "));
    }

    #[test]
    fn a_sidecar_holds_a_host_port_and_an_init_container_does_not() {
        let spec = |policy: Option<&str>| {
            let ports = serde_json::json!([{ "containerPort": 80, "hostPort": 8080 }]);
            serde_json::json!({ "initContainers": [{ "name": "i", "restartPolicy": policy, "ports": ports }], "containers": [] })
        };
        let holder = pod("o", spec(Some("Always")));
        assert_eq!(verdict(spec(None), &[&holder]), "Accepted");
        assert!(verdict(spec(Some("Always")), &[&holder]).starts_with("NodePorts: "));
    }

    #[test]
    fn the_reason_is_the_first_that_the_kubelet_finds() {
        let reason = |spec: serde_json::Value| verdict(spec, &[]).split(':').next().unwrap().to_owned();
        let large = serde_json::json!([{ "name": "c", "resources": { "requests": { "memory": "2Gi", "ephemeral-storage": "1Gi" } } }]);
        let mut spec = serde_json::json!({ "nodeSelector": { "disk": "hdd" }, "containers": large });
        assert_eq!(reason(spec.clone()), "OutOfmemory");
        spec["priority"] = serde_json::json!(2_000_000_000);
        assert_eq!(reason(spec), "NodeAffinity", "no pod is preempted for it");
        let mut labelled = pod("p", serde_json::json!({ "containers": [] }));
        labelled.metadata.labels = Some([("kubernetes.io/os".to_owned(), "windows".to_owned())].into());
        assert_eq!(operating_system(&labelled).unwrap().0, "PodOSSelectorNodeLabelDoesNotMatch");
    }
}
