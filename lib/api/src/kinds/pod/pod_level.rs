//! Defaults of a pod's own `spec.resources`, from its containers. Admission has given those their defaults by then.

use k8s_openapi::api::core::v1::PodSpec;
use serde_json::Value;

use super::resources::is_huge;
use crate::cursor::{make_object, set_default};
use crate::pod::{effective_limits, effective_requests, is_pod_level_resource};
use crate::quantity::Quantity;

/// The spec without what it says of the pod as a whole.
pub fn containers_alone(spec: &Value) -> Option<PodSpec> {
    let spec: PodSpec = serde::Deserialize::deserialize(spec).ok()?;
    Some(PodSpec { resources: None, overhead: None, ..spec })
}

/// Fills in the requests and limits of a pod that sets any.
pub fn default(pod: &mut Value) {
    let side = |own: &Value, side: &str| own[side].as_object().cloned().unwrap_or_default();
    let given = &pod["spec"]["resources"];
    if side(given, "requests").is_empty() && side(given, "limits").is_empty() {
        return;
    }
    let Some(spec) = containers_alone(&pod["spec"]) else { return };
    let (requests, limits) = (effective_requests(&spec), effective_limits(&spec));
    let own = &mut pod["spec"]["resources"];
    let set = |own: &mut Value, side: &str, name: &str, amount: Value| {
        if is_pod_level_resource(name) {
            set_default(make_object(own, side), name, amount);
        }
    };
    for (name, sum) in limits.iter().filter(|(name, _)| is_huge(name)) {
        if own["requests"].get(name).is_none() {
            set(own, "limits", name, sum.to_string().into());
        }
    }
    for (name, sum) in requests.iter().filter(|(name, _)| !is_huge(name)) {
        set(own, "requests", name, sum.to_string().into());
    }
    for (name, limit) in side(own, "limits") {
        set(own, "requests", &name, limit);
    }
    // One container without a limit leaves the pod without one.
    let containers = || spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let all_limit =
        |name: &str| containers().all(|one| one.resources.iter().flat_map(|own| &own.limits).any(|own| own.contains_key(name)));
    for (name, request) in side(own, "requests") {
        if let Some(sum) = limits.get(&name).filter(|_| all_limit(&name)) {
            let request = Quantity::lenient(request.as_str().unwrap_or_default());
            set(own, "limits", &name, request.max(*sum).to_string().into());
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn defaulted(own: &Value, containers: &[Value]) -> Value {
        let containers: Value = containers.iter().map(|resources| json!({"name": "c", "resources": resources})).collect();
        let mut pod = json!({"spec": {"resources": own, "containers": containers}});
        default(&mut pod);
        pod["spec"]["resources"].take()
    }

    #[test]
    fn requests_come_from_the_containers_and_else_from_the_limits() {
        let container = json!({"requests": {"cpu": "100m", "ephemeral-storage": "1Gi"}});
        let found = defaulted(&json!({"limits": {"cpu": "1", "memory": "1Gi"}}), &[container.clone(), container]);
        assert_eq!(found["requests"], json!({"cpu": "200m", "memory": "1Gi"}));
    }

    #[test]
    fn limits_come_from_the_containers_if_all_have_one() {
        let (both, one) = (json!({"limits": {"cpu": "1", "memory": "1Gi"}}), json!({"limits": {"cpu": "1"}}));
        let limits = |cpu: &str| {
            defaulted(&json!({"requests": {"cpu": cpu, "memory": "1Gi"}}), &[both.clone(), one.clone()])["limits"].take()
        };
        assert_eq!([limits("1"), limits("3")], [json!({"cpu": "2"}), json!({"cpu": "3"})]);
        assert_eq!(defaulted(&json!({}), &[both]), json!({}));
    }
}
