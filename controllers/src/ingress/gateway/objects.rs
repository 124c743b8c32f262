//! The GatewayClass `balsa`, and each Gateway's Service and EndpointSlice.

use std::collections::BTreeMap;

use balsa_api::classes::GATEWAY_CONTROLLER;
use k8s_openapi::api::discovery::v1::Endpoint;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use super::api::{GROUP, Object, Parent};
use crate::common::{Key, hash};

pub const CLASS: &str = "balsa";
/// The label by which all controllers mark the objects that they make for a Gateway.
pub const GATEWAY_NAME: &str = "gateway.networking.k8s.io/gateway-name";
/// An annotation with the hash of what Balsa last wrote to the object.
pub const HASH: &str = "balsa.dev/gateway-hash";
/// The limit of a Service's name and of a label's value.
const MAX_NAME: usize = 63;

pub fn class(version: &str) -> Value {
    json!({"apiVersion": format!("{GROUP}/{version}"), "kind": "GatewayClass", "metadata": {"name": CLASS}, "spec": {"controllerName": GATEWAY_CONTROLLER}})
}

/// `None` for an object that Balsa has not made for a Gateway, also if it is a copy of one.
pub fn hash_of(meta: &ObjectMeta) -> Option<&str> {
    let owner = balsa_api::owners::controller_of(meta)?;
    let is_own = meta.name == Some(service_key(&Key::new("", &owner.name)).name);
    meta.annotations.as_ref()?.get(HASH).map(String::as_str).filter(|_| is_own)
}

pub fn service_key(gateway: &Key) -> Key {
    let mut name = format!("balsa-gateway-{}", gateway.name);
    if name.len() > MAX_NAME || name.contains('.') {
        name = format!("{:.50}-{}", name.replace('.', "-"), hash::of(&name, None));
    }
    Key::new(&gateway.namespace, &name)
}

/// `ports` has the proxy's port for each of the Gateway's. The Service has no selector, since the proxy is in another namespace.
pub fn of_gateway(gateway: &Object<Parent>, ports: &BTreeMap<u16, u16>, proxy: &[Endpoint]) -> [Value; 2] {
    let key = service_key(&gateway.key);
    let own = &gateway.spec.infrastructure;
    let owner = json!({
        "apiVersion": gateway.whole.value["apiVersion"], "kind": gateway.kind, "name": gateway.key.name,
        "uid": gateway.whole.metadata.uid, "controller": true,
    });
    let mut metadata = json!({
        "namespace": key.namespace, "name": key.name, "labels": own.labels, "annotations": own.annotations, "ownerReferences": [owner],
    });
    if gateway.key.name.len() <= MAX_NAME {
        metadata["labels"][GATEWAY_NAME] = json!(gateway.key.name);
    }
    let outer = ports
        .iter()
        .map(|(port, target)| json!({"name": format!("port-{port}"), "protocol": "TCP", "port": port, "targetPort": target}));
    let mut service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": metadata,
        // Node ports would cost a container that publishes them.
        "spec": {"type": "LoadBalancer", "externalTrafficPolicy": "Local", "allocateLoadBalancerNodePorts": false, "ports": Value::from_iter(outer)},
    });
    if let Some(address) = gateway.spec.addresses.iter().find(|address| !address.value.is_empty()) {
        service["spec"]["loadBalancerIP"] = json!(address.value);
    }
    metadata["labels"]["kubernetes.io/service-name"] = json!(key.name);
    metadata["labels"]["endpointslice.kubernetes.io/managed-by"] = json!("gateway.balsa.dev");
    let inner = ports.iter().map(|(port, target)| json!({"name": format!("port-{port}"), "port": target}));
    let slice = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
        "addressType": "IPv4", "ports": Value::from_iter(inner), "endpoints": proxy,
    });
    [service, slice].map(|mut object| {
        object["metadata"]["annotations"][HASH] = json!(hash::of(&object, None));
        object
    })
}
