//! Readiness and terminal phases. The `_json` forms spare the API server a decoding of the whole pod.

use k8s_openapi::api::core::v1::{Node, Pod, PodCondition};
use serde_json::Value;

use crate::cursor::{list, text};

/// The first condition of a type.
pub fn condition<'a>(pod: &'a Pod, kind: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.as_ref()?.iter().find(|condition| condition.type_ == kind)
}

/// Whether the pod's `Ready` condition is true.
pub fn is_ready(pod: &Pod) -> bool {
    condition(pod, "Ready").is_some_and(|condition| condition.status == "True")
}

/// Whether the node's `Ready` condition is true.
pub fn is_node_ready(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.find(|condition| condition.type_ == "Ready").is_some_and(|condition| condition.status == "True")
}

/// [`is_ready`] for a pod, a node or any other object with a `Ready` condition, as JSON.
pub fn is_ready_json(object: &Value) -> bool {
    let ready = list(object, "status.conditions").iter().find(|condition| condition["type"] == "Ready");
    ready.is_some_and(|condition| condition["status"] == "True")
}

/// Whether a pod in this phase will never run again.
pub fn is_terminal_phase(phase: &str) -> bool {
    matches!(phase, "Succeeded" | "Failed")
}

/// Whether the pod will never run again.
pub fn is_terminal(pod: &Pod) -> bool {
    pod.status.as_ref().and_then(|status| status.phase.as_deref()).is_some_and(is_terminal_phase)
}

/// [`is_terminal`] for a pod as JSON.
pub fn is_terminal_json(pod: &Value) -> bool {
    is_terminal_phase(text(pod, "status.phase"))
}
