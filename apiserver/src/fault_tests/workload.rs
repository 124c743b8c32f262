//! The objects and requests of the seeded test: every verb and subresource, on few names. Pure but for the random numbers.

use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use super::client::{Request, Verb};

/// Where a request writes its number into an object.
const NUMBER: &str = "/metadata/annotations/request";
/// The list that [`append`] lengthens.
pub const ARGUMENTS: &str = "/spec/template/spec/containers/0/args";

/// What a request leaves in the store's history if it takes effect.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// A field gets a value that no other request writes.
    Sets(&'static str, Value),
    /// The object's [`ARGUMENTS`] get longer.
    Appends,
    /// The object is gone.
    Deletes,
    /// The object is gone or marked as deleted, unless it was marked before.
    DeletesOrMarks,
    /// The object's finalizer is gone.
    Finalizes,
    /// The ConfigMaps with generated names are gone.
    DeletesCollection,
    /// The pod is gone, and the budget allows one disruption less.
    Evicts,
}

fn pod(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": "web"}},
        "spec": {"containers": [{"name": "c", "image": "i"}]}})
}

/// Idempotent requests that make a namespace with a ReplicaSet, a quota, a budget and pods.
pub fn setup(namespace: &str) -> Vec<Request> {
    let apply = |path: &str, api_version: &str, kind: &str, spec: Value| {
        let mut object = json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": path.split('/').nth(1)}});
        if !spec.is_null() {
            object["spec"] = spec;
        }
        Request::new(Verb::Apply, if kind == "Namespace" { "" } else { namespace }, path, object)
    };
    let status = |path: &str, status: Value| {
        Request::new(Verb::MergePatch, namespace, &format!("{path}/status"), json!({"status": status}))
    };
    let (selector, hard) = (json!({"matchLabels": {"app": "web"}}), json!({"secrets": "1000"}));
    let template =
        json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "c", "image": "i", "args": ["x"]}]}});
    let mut requests = vec![
        apply(&format!("namespaces/{namespace}"), "v1", "Namespace", Value::Null),
        apply("serviceaccounts/default", "v1", "ServiceAccount", Value::Null),
        apply("replicasets.apps/web", "apps/v1", "ReplicaSet", json!({"selector": selector, "template": template})),
        apply("resourcequotas/quota", "v1", "ResourceQuota", json!({"hard": hard})),
        status("resourcequotas/quota", json!({"hard": hard, "used": {"secrets": "0"}})),
        apply("poddisruptionbudgets.policy/budget", "policy/v1", "PodDisruptionBudget", json!({"selector": selector})),
        status("poddisruptionbudgets.policy/budget", json!({"observedGeneration": 1, "disruptionsAllowed": 1000})),
        Request::new(Verb::Apply, namespace, "pods/pending", pod("pending")),
    ];
    for name in ["ready-a", "ready-b"] {
        let path = format!("pods/{name}");
        requests.push(Request::new(Verb::Apply, namespace, &path, pod(name)));
        requests.push(status(&path, json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]})));
    }
    requests
}

/// A patch that is not idempotent. Two of them on one version of the object, within a second, give equal objects.
pub fn append(namespace: &str) -> Request {
    let patch = json!([{"op": "add", "path": format!("{ARGUMENTS}/-"), "value": "x"}]);
    Request::new(Verb::JsonPatch, namespace, "replicasets.apps/web", patch)
}

pub fn eviction(namespace: &str, pod: &str) -> Request {
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
    Request::new(Verb::Create, namespace, &format!("pods/{pod}/eviction"), eviction)
}

pub fn node_port_service(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"type": "NodePort", "ports": [{"port": 80}]}})
}

/// A random write. `number` is above 1 and unique in the namespace.
pub fn draw(random: &mut StdRng, namespace: &str, number: u32) -> (Request, Effect) {
    let name = if random.random_bool(0.7) { "a" } else { "b" };
    let request = |verb, path: &str, body| Request::new(verb, namespace, path, body);
    let numbered = |verb, path: &str, mut object: Value| {
        object["metadata"]["annotations"]["request"] = number.to_string().into();
        (request(verb, path, object), Effect::Sets(NUMBER, number.to_string().into()))
    };
    let object = |kind: &str, metadata: Value| json!({"apiVersion": "v1", "kind": kind, "metadata": metadata});
    let (map, map_path) = (object("ConfigMap", json!({"name": name})), format!("configmaps/{name}"));
    let service_path = format!("services/{name}");
    match random.random_range(0..30) {
        0..3 => numbered(Verb::Create, "configmaps", map),
        3 => numbered(Verb::Update, &map_path, map),
        4..6 => numbered(Verb::MergePatch, &map_path, json!({})),
        6..8 => numbered(Verb::Apply, &map_path, map),
        8..11 => (request(Verb::Delete, &map_path, Value::Null), Effect::Deletes),
        11..13 => numbered(
            Verb::Create,
            "configmaps",
            object("ConfigMap", json!({"generateName": "g-", "labels": {"generated": "yes"}})),
        ),
        13 => (request(Verb::Delete, "configmaps", Value::Null), Effect::DeletesCollection),
        14..17 => (append(namespace), Effect::Appends),
        17 => {
            let scale = request(Verb::MergePatch, "replicasets.apps/web/scale", json!({"spec": {"replicas": number}}));
            (scale, Effect::Sets("/spec/replicas", number.into()))
        }
        18 => {
            let status = request(Verb::MergePatch, "replicasets.apps/web/status", json!({"status": {"replicas": number}}));
            (status, Effect::Sets("/status/replicas", number.into()))
        }
        19 => numbered(Verb::Create, "services", node_port_service(name)),
        20 => numbered(Verb::Apply, &service_path, node_port_service(name)),
        21 => (request(Verb::Delete, &service_path, Value::Null), Effect::Deletes),
        22 => numbered(Verb::Create, "secrets", object("Secret", json!({"generateName": "s-"}))),
        23 => numbered(Verb::Update, "limitranges/limits", object("LimitRange", json!({"name": "limits"}))),
        24 => {
            numbered(Verb::Create, "configmaps", object("ConfigMap", json!({"name": "held", "finalizers": ["example.com/hold"]})))
        }
        25 => (request(Verb::Delete, "configmaps/held", Value::Null), Effect::DeletesOrMarks),
        26 => (
            request(Verb::JsonPatch, "configmaps/held", json!([{"op": "remove", "path": "/metadata/finalizers"}])),
            Effect::Finalizes,
        ),
        27 => {
            let node = format!("node-{number}");
            let binding =
                json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "pending"}, "target": {"name": node}});
            (request(Verb::Create, "pods/pending/binding", binding), Effect::Sets("/spec/nodeName", node.into()))
        }
        _ => (eviction(namespace, &format!("ready-{name}")), Effect::Evicts),
    }
}
