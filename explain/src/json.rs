//! Conditions, container statuses and deletion of objects in JSON. A missing field reads as empty.

use balsa_api::cursor::{list, text};
use serde_json::Value;

pub fn conditions(object: &Value) -> &[Value] {
    list(object, "status.conditions")
}

/// The condition of this type; null if there is none.
pub fn condition<'v>(object: &'v Value, kind: &str) -> &'v Value {
    conditions(object).iter().find(|one| one["type"] == kind).unwrap_or(&Value::Null)
}

pub fn is_terminating(object: &Value) -> bool {
    !text(object, "metadata.deletionTimestamp").is_empty()
}

/// The statuses of a pod's init containers, then those of its containers.
pub fn container_statuses(pod: &Value) -> impl Iterator<Item = &Value> {
    list(pod, "status.initContainerStatuses").iter().chain(list(pod, "status.containerStatuses"))
}
