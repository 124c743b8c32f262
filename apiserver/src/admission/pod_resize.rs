//! A resize must fit the pod's node as a whole; whether it fits beside the node's other pods is the node agent's word.

use balsa_api::pod::effective_requests;
use balsa_api::quantity::Quantity;
use balsa_api::status::{ApiError, ApiResult};
use k8s_openapi::api::core::v1::PodSpec;
use serde::Deserialize as _;
use serde_json::Value;

use super::context::Context;
use crate::request::{Operation, Review, Target};
use crate::value;

/// Whether a write goes through `pods/resize`.
pub fn is_resize(review: &Review<'_>) -> bool {
    let names = review.target.kind.names();
    review.operation == Operation::Update && names.group.is_empty() && names.plural == "pods" && review.subresource == "resize"
}

/// Refuses what the node could not give even if it were empty.
pub async fn admit(cx: &Context<'_>, review: &Review<'_>, pod: &Value) -> ApiResult<()> {
    let generation = |pod: &Value| pod.pointer("/metadata/generation").and_then(Value::as_i64);
    let node_name = value::text(pod, "/spec/nodeName");
    if node_name.is_empty() || review.old.is_some_and(|old| generation(old) == generation(pod)) {
        return Ok(());
    }
    let kind = balsa_api::kinds::find("", "v1", "nodes").ok_or_else(ApiError::no_such_path)?;
    let forbidden = |detail: &str| ApiError::forbidden(&review.target.kind.gvr(), review.target.name, detail);
    let node = cx.reader.lookup(Target { kind, namespace: "", name: node_name }).await?;
    let node = node.ok_or_else(|| forbidden(&format!("node {node_name:?} not found")))?.value;
    let complaints = complaints(pod, &node);
    if complaints.is_empty() {
        return Ok(());
    }
    let detail = format!("node didn't have enough allocatable resources: {}", complaints.join("; "));
    Err(forbidden(&detail).with_cause("NodeCapacity", "", ""))
}

/// Pure.
fn complaints(pod: &Value, node: &Value) -> Vec<String> {
    let allocatable = |name: &str| {
        let text = node.pointer(&format!("/status/allocatable/{name}")).and_then(Value::as_str);
        Quantity::lenient(text.unwrap_or("0"))
    };
    let requests = effective_requests(&PodSpec::deserialize(&pod["spec"]).unwrap_or_default());
    let mut complaints = Vec::new();
    for name in ["cpu", "memory"] {
        let (wanted, there) = (requests.get(name).copied().unwrap_or(Quantity::ZERO), allocatable(name));
        if wanted.nanos() > there.nanos() {
            let shown = |quantity: &Quantity| if name == "cpu" { quantity.millis() } else { quantity.units() };
            complaints.push(format!("{name}, requested: {}, allocatable: {}", shown(&wanted), shown(&there)));
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_whole_node_is_the_limit() {
        let node = json!({"status": {"allocatable": {"cpu": "2", "memory": "1Gi"}}});
        let pod = |cpu: &str, memory: &str| json!({"spec": {
            "initContainers": [{"name": "s", "restartPolicy": "Always", "resources": {"requests": {"cpu": "500m"}}}],
            "containers": [{"name": "c", "resources": {"requests": {"cpu": cpu, "memory": memory}}}]}});
        assert!(complaints(&pod("1500m", "1Gi"), &node).is_empty());
        assert_eq!(
            complaints(&pod("1501m", "2Gi"), &node),
            ["cpu, requested: 2001, allocatable: 2000", "memory, requested: 2147483648, allocatable: 1073741824"]
        );
    }
}
