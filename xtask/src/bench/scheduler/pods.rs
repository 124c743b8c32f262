//! The pods of the workloads, as kube-scheduler's own performance suite has them: the same requests, labels and rules.

use serde_json::{Value, json};

use crate::bench::cluster::nodes::{HIGH_PRIORITY, NAMESPACES};

/// What a pod asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// 100m CPU and 500Mi.
    Basic,
    /// In the zone of other blue pods.
    Affinity,
    /// Never on a node with another green pod.
    AntiAffinity,
    /// Better in the zone of other red pods.
    PreferredAffinity,
    /// Better on a node without other yellow pods.
    PreferredAntiAffinity,
    /// In one of two zones.
    NodeAffinity,
    /// Blue pods differ by at most five between zones.
    Spreading,
    /// 900m CPU, may be preempted.
    Low,
    /// 3 CPUs, before others.
    High,
    /// More CPUs than any node has, before others.
    TooLarge,
}

/// Pod `number` of this shape; `node`: it has one already.
pub fn pod(shape: Shape, number: usize, node: Option<String>) -> String {
    let resources = |cpu: &str| json!({"requests": {"cpu": cpu, "memory": "500Mi"}, "limits": {"cpu": cpu, "memory": "500Mi"}});
    let cpu = match shape {
        Shape::Low => "900m",
        Shape::High => "3000m",
        Shape::TooLarge => "9",
        _ => "100m",
    };
    let mut spec = json!({
        "containers": [{
            "name": "pause", "image": "registry.k8s.io/pause:3.10.2", "ports": [{"containerPort": 80}], "resources": resources(cpu),
        }],
    });
    let mut labels = json!({"bench": number.to_string()});
    if let Some(color) = color(shape) {
        labels["color"] = color.into();
    }
    match shape {
        Shape::Basic => {}
        Shape::Affinity => spec["affinity"] = json!({"podAffinity": required("blue", ZONE)}),
        Shape::AntiAffinity => spec["affinity"] = json!({"podAntiAffinity": required("green", HOSTNAME)}),
        Shape::PreferredAffinity => spec["affinity"] = json!({"podAffinity": preferred("red")}),
        Shape::PreferredAntiAffinity => spec["affinity"] = json!({"podAntiAffinity": preferred("yellow")}),
        Shape::NodeAffinity => {
            let zones = json!({"key": ZONE, "operator": "In", "values": ["zone1", "zone2"]});
            spec["affinity"] = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
                "nodeSelectorTerms": [{"matchExpressions": [zones]}]}}});
        }
        Shape::Spreading => {
            spec["topologySpreadConstraints"] = json!([{
                "maxSkew": 5, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule",
                "labelSelector": {"matchLabels": {"color": "blue"}},
            }]);
        }
        Shape::Low => spec["terminationGracePeriodSeconds"] = 0.into(),
        Shape::High | Shape::TooLarge => spec["priorityClassName"] = HIGH_PRIORITY.into(),
    }
    if let Some(node) = node {
        spec["nodeName"] = node.into();
    }
    let metadata = json!({"name": format!("pod-{number}"), "labels": labels});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}).to_string()
}

const ZONE: &str = "topology.kubernetes.io/zone";
const HOSTNAME: &str = "kubernetes.io/hostname";

fn color(shape: Shape) -> Option<&'static str> {
    match shape {
        Shape::Affinity | Shape::Spreading => Some("blue"),
        Shape::AntiAffinity => Some("green"),
        Shape::PreferredAffinity => Some("red"),
        Shape::PreferredAntiAffinity => Some("yellow"),
        _ => None,
    }
}

fn term(color: &str, topology: &str) -> Value {
    json!({"labelSelector": {"matchLabels": {"color": color}}, "topologyKey": topology, "namespaces": NAMESPACES})
}

fn required(color: &str, topology: &str) -> Value {
    json!({"requiredDuringSchedulingIgnoredDuringExecution": [term(color, topology)]})
}

fn preferred(color: &str) -> Value {
    json!({"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": term(color, HOSTNAME)}]})
}
