//! Kubernetes objects as JSON, and their translation into the records of labs 6 and 7. Pure.

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::solutions::controller::App;
use crate::solutions::scheduler::{Node, Phase, Pod};

/// Marks a ConfigMap as an app; on a pod, its value is the app's name.
pub const APP_LABEL: &str = "lab.balsa.dev/app";
pub const FINALIZER: &str = "lab.balsa.dev/pods";
pub const IDLE: &str = "while true; do sleep 3600; done";
const MIB: f64 = 1024.0 * 1024.0;

pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

pub fn name(object: &Value) -> &str {
    text(object, "/metadata/name")
}

pub fn deleting(object: &Value) -> bool {
    !text(object, "/metadata/deletionTimestamp").is_empty()
}

pub fn ready(object: &Value) -> bool {
    items(&object["status"]["conditions"]).iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// A pod with one container per shell script.
pub fn shell_pod(name: &str, image: &str, scripts: &[&str]) -> Value {
    let container = |(at, script)| json!({"name": format!("c{at}"), "image": image, "command": ["sh", "-c", script]});
    let containers: Vec<Value> = scripts.iter().enumerate().map(container).collect();
    let spec = json!({"containers": containers, "terminationGracePeriodSeconds": 1, "automountServiceAccountToken": false});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
}

/// A quantity as an API server prints it; 0 if it is absent. (The exact parser is in balsa-api, which takes minutes to build.)
fn quantity(value: &Value) -> f64 {
    let text = value.as_str().unwrap_or_default();
    let binary = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].into_iter().zip((1..).map(|power| 1024_f64.powi(power)));
    let decimal = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"].into_iter().zip((-3..).map(|power| 1000_f64.powi(power)));
    binary
        .chain(decimal)
        .find_map(|(suffix, factor)| Some(text.strip_suffix(suffix)?.parse::<f64>().ok()? * factor))
        .unwrap_or(0.0)
}

/// The lab knows no taints: a node that is tainted or not ready counts as cordoned.
pub fn node(object: &Value) -> Node {
    let allocatable = &object["status"]["allocatable"];
    let tainted = items(&object["spec"]["taints"]).iter().any(|taint| taint["effect"] != "PreferNoSchedule");
    Node {
        name: name(object).into(),
        cpu: (quantity(&allocatable["cpu"]) * 1000.0).round() as usize,
        memory: (quantity(&allocatable["memory"]) / MIB) as usize,
        cordoned: object["spec"]["unschedulable"] == true || tainted || !ready(object),
    }
}

pub fn pod(object: &Value) -> Pod {
    let requested = |resource: &str| -> f64 {
        items(&object["spec"]["containers"]).iter().map(|container| quantity(&container["resources"]["requests"][resource])).sum()
    };
    let phase = match text(object, "/status/phase") {
        "Succeeded" | "Failed" => Phase::Finished,
        _ if deleting(object) => Phase::Terminating,
        "Running" => Phase::Running,
        _ => Phase::Pending,
    };
    let (cpu, memory) = ((requested("cpu") * 1000.0).round() as usize, (requested("memory") / MIB).ceil() as usize);
    Pod { name: name(object).into(), cpu, memory, node: text(object, "/spec/nodeName").into(), phase }
}

pub fn app(map: &Value, pods: &[Value]) -> Result<App> {
    let own = pods.iter().filter(|pod| pod["metadata"]["labels"][APP_LABEL] == name(map) && !deleting(pod));
    let mut pods: Vec<String> = own.map(|pod| name(pod).into()).collect();
    pods.sort();
    // An app with a bad number can still be deleted.
    let replicas =
        text(map, "/data/replicas").trim().parse().ok().filter(|count| *count <= 20).or_else(|| deleting(map).then_some(0));
    Ok(App {
        name: name(map).into(),
        replicas: replicas.context("data.replicas must be a number from 0 to 20")?,
        status: text(map, "/data/status").parse().unwrap_or(0),
        finalizer: items(&map["metadata"]["finalizers"]).iter().any(|finalizer| finalizer == FINALIZER),
        deleting: deleting(map),
        pods,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_summed_in_the_units_of_the_lab() {
        let container = |cpu, memory| json!({"resources": {"requests": {"cpu": cpu, "memory": memory}}});
        let pod = pod(&json!({"spec": {"containers": [container("250m", "1Gi"), container("2", "1e6"), {}]}}));
        assert_eq!((pod.cpu, pod.memory), (2250, 1025));
    }

    #[test]
    fn an_app_has_only_its_own_live_pods() {
        let pod = |name, app, gone: Option<&str>| {
            let metadata = json!({"name": name, "labels": {APP_LABEL: app}, "deletionTimestamp": gone});
            json!({"metadata": metadata})
        };
        let pods = [pod("a", "web", None), pod("b", "db", None), pod("c", "web", Some("2026-01-01T00:00:00Z"))];
        let map = |replicas| json!({"metadata": {"name": "web"}, "data": {"replicas": replicas}});
        assert_eq!(app(&map("2"), &pods).unwrap().pods, ["a"]);
        assert!(app(&map("many"), &pods).is_err());
    }
}
