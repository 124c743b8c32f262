//! Reading objects as JSON. A missing field reads as empty.

use serde_json::Value;

/// The string at a JSON pointer.
pub fn text<'v>(value: &'v Value, pointer: &str) -> &'v str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// The array at a JSON pointer.
pub fn items<'v>(value: &'v Value, pointer: &str) -> &'v [Value] {
    value.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

pub fn conditions(object: &Value) -> &[Value] {
    items(object, "/status/conditions")
}

/// The condition of this type; null if there is none.
pub fn condition<'v>(object: &'v Value, kind: &str) -> &'v Value {
    conditions(object).iter().find(|one| one["type"] == kind).unwrap_or(&Value::Null)
}

pub fn is_terminating(object: &Value) -> bool {
    !text(object, "/metadata/deletionTimestamp").is_empty()
}

/// The statuses of a pod's init containers, then those of its containers.
pub fn container_statuses(pod: &Value) -> impl Iterator<Item = &Value> {
    items(pod, "/status/initContainerStatuses").iter().chain(items(pod, "/status/containerStatuses"))
}
