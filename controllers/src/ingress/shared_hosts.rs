//! Warns the Ingresses and routes that have a host in common with another namespace. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_api::ingress::{Claim, hosts, shared_hosts};
use balsa_client::object_reference;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::networking::v1::Ingress;

use super::gateway::api::Observed;
use crate::common::Note;

fn shown(object: &ObjectReference) -> String {
    let [kind, namespace, name] = [&object.kind, &object.namespace, &object.name].map(|part| part.as_deref().unwrap_or_default());
    format!("the {kind} {namespace}/{name}")
}

/// One warning for each object, about the first of its hosts that is shared.
pub fn warnings(ingresses: &[Arc<Ingress>], observed: &Observed) -> Vec<(ObjectReference, Note)> {
    let mut objects: Vec<(ObjectReference, Vec<&str>)> = Vec::new();
    objects.extend(ingresses.iter().map(|ingress| (object_reference(&**ingress), hosts(ingress).collect())));
    for route in &observed.routes {
        objects.push((route.reference(), route.spec.hostnames.iter().map(String::as_str).collect()));
    }
    let mut claims = Vec::new();
    for (owner, (object, hosts)) in objects.iter().enumerate() {
        let namespace = object.namespace.as_deref().unwrap_or_default();
        claims.extend(hosts.iter().map(|host| Claim { owner, namespace, host, is_route: owner >= ingresses.len() }));
    }
    let mut warnings = BTreeMap::new();
    for (own, other) in shared_hosts(&claims) {
        warnings.entry(own.owner).or_insert_with(|| {
            let rival = shown(&objects[other.owner].0);
            let text = format!("the host {} is shared with {rival}: a request goes to the more specific rule", own.host);
            (objects[own.owner].0.clone(), Note::warning("SharedHost", text))
        });
    }
    warnings.into_values().collect()
}
