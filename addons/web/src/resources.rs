//! Workloads, Services and their endpoints as the page shows them. Pure.

use balsa_api::cursor::{find, list, text};
use balsa_api::owners::controller_of;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;

/// The kind, group and plural of each.
pub const KINDS: [(&str, &str, &str); 7] = [
    ("Deployment", "apps", "deployments"),
    ("ReplicaSet", "apps", "replicasets"),
    ("StatefulSet", "apps", "statefulsets"),
    ("DaemonSet", "apps", "daemonsets"),
    ("Job", "batch", "jobs"),
    ("Service", "", "services"),
    ("EndpointSlice", "discovery.k8s.io", "endpointslices"),
];

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Resource {
    kind: &'static str,
    namespace: String,
    name: String,
    owner: String,
    ready: i64,
    wanted: i64,
    detail: String,
    endpoints: Vec<String>,
}

/// An object's controller as `KIND/NAMESPACE/NAME`; empty if it has none.
pub fn owner(object: &Value) -> String {
    let owner_references = Vec::deserialize(&object["metadata"]["ownerReferences"]).ok();
    let meta = ObjectMeta { owner_references, ..ObjectMeta::default() };
    let namespace = text(object, "metadata.namespace");
    controller_of(&meta).map(|owner| format!("{}/{namespace}/{}", owner.kind, owner.name)).unwrap_or_default()
}

/// The pods, or else the addresses, that get traffic. An endpoint without the condition counts as ready.
fn ready_endpoints(slice: &Value) -> Vec<String> {
    let ready = list(slice, "endpoints").iter().filter(|endpoint| endpoint["conditions"]["ready"] != false);
    let names = ready.filter_map(|endpoint| endpoint["targetRef"]["name"].as_str().or_else(|| endpoint["addresses"][0].as_str()));
    names.map(str::to_owned).collect()
}

impl Resource {
    pub fn of(kind: &'static str, object: &Value) -> Self {
        let namespace = text(object, "metadata.namespace").to_owned();
        let metadata = |map: &str, key: &str| object["metadata"][map][key].as_str().unwrap_or_default();
        let (ready, wanted) = match kind {
            "DaemonSet" => ("status.numberReady", "status.desiredNumberScheduled"),
            "Job" => ("status.succeeded", "spec.completions"),
            _ => ("status.readyReplicas", "spec.replicas"),
        };
        let has_failed = |condition: &Value| condition["type"] == "Failed" && condition["status"] == "True";
        let detail = match kind {
            "ReplicaSet" => metadata("annotations", "deployment.kubernetes.io/revision"),
            "Job" if list(object, "status.conditions").iter().any(has_failed) => "failed",
            _ => text(object, "spec.externalName"),
        };
        let owner = match kind {
            "EndpointSlice" => format!("Service/{namespace}/{}", metadata("labels", "kubernetes.io/service-name")),
            _ => owner(object),
        };
        Self {
            kind,
            namespace,
            name: text(object, "metadata.name").to_owned(),
            owner,
            ready: find(object, ready).as_i64().unwrap_or(0),
            // A Job without `completions` is complete after one success.
            wanted: find(object, wanted).as_i64().unwrap_or_else(|| i64::from(kind == "Job")),
            detail: detail.to_owned(),
            endpoints: ready_endpoints(object),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_slice_names_its_service_and_its_ready_endpoints() {
        let slice = json!({
            "metadata": {"namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}},
            "endpoints": [
                {"targetRef": {"name": "a"}, "conditions": {"ready": true}},
                {"targetRef": {"name": "b"}, "conditions": {"ready": false}},
                {"addresses": ["192.0.2.1"]},
            ],
        });
        let shown = Resource::of("EndpointSlice", &slice);
        assert_eq!(shown.owner, "Service/shop/web");
        assert_eq!(shown.endpoints, ["a", "192.0.2.1"]);
    }

    #[test]
    fn each_kind_has_its_own_counts() {
        for (kind, object, expected) in [
            ("Deployment", json!({"spec": {"replicas": 3}}), [0, 3]),
            ("DaemonSet", json!({"status": {"numberReady": 1, "desiredNumberScheduled": 2}}), [1, 2]),
            ("Job", json!({"status": {"succeeded": 1}}), [1, 1]),
        ] {
            let shown = Resource::of(kind, &object);
            assert_eq!([shown.ready, shown.wanted], expected, "{kind}");
        }
    }
}
