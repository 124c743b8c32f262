//! The storage classes of a new cluster, and how their drivers want to be treated. Pure.
//!
//! `node-local`, the default, is a directory on the node of the first pod that uses the claim; `shared` one that all
//! nodes see; `chaos` is like the default, on a disk that faults can act on.

use balsa_api::builtin_storage::{CHAOS_CLASS, CHAOS_DISK, NODE_LOCAL, SHARED};
use serde_json::{Value, json};

pub const DEFAULT_CLASS: &str = "node-local";

/// Drivers that are part of the node agents: nothing is attached, and the pod's group always gets the volume.
pub fn drivers() -> Vec<Value> {
    let driver = |name: &str| {
        json!({"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": name},
            "spec": {"attachRequired": false, "podInfoOnMount": false, "fsGroupPolicy": "File", "volumeLifecycleModes": ["Persistent"]}})
    };
    vec![driver(NODE_LOCAL), driver(SHARED)]
}

fn class(name: &str, provisioner: &str, mode: &str, is_default: bool) -> Value {
    let mut class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name},
        "provisioner": provisioner, "reclaimPolicy": "Delete", "volumeBindingMode": mode, "allowVolumeExpansion": true});
    if is_default {
        class["metadata"]["annotations"] = json!({balsa_api::classes::DEFAULT_STORAGE[0]: "true"});
    }
    class
}

/// Classes for a cluster that has none.
pub fn classes(with_standard: bool) -> Vec<Value> {
    // It comes first: another API server that sees `node-local` alone would add it, but not as the default.
    let mut classes = Vec::from_iter(with_standard.then(|| standard_class(true)));
    classes.push(class(DEFAULT_CLASS, NODE_LOCAL, "WaitForFirstConsumer", !with_standard));
    classes.extend([class("shared", SHARED, "Immediate", false), chaos_class()]);
    classes
}

/// `node-local` under the name of kind's class.
pub fn standard_class(is_default: bool) -> Value {
    class("standard", NODE_LOCAL, "WaitForFirstConsumer", is_default)
}

/// Its disks cannot grow.
pub fn chaos_class() -> Value {
    json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": CHAOS_CLASS}, "provisioner": NODE_LOCAL,
        "parameters": {CHAOS_DISK: "true"}, "reclaimPolicy": "Delete", "volumeBindingMode": "WaitForFirstConsumer"})
}
