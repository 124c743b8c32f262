//! Whether anything is configured to call a Service. A closed port that nothing calls is only a note.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::ServicePort;
use k8s_openapi::api::networking::v1::IngressServiceBackend;

use super::{addresses, pods};
use crate::facts::{Facts, has_labels};
use crate::object::Object;

/// Workloads that are searched.
const SEARCHED: usize = 200;

fn routes_to(ingress: &Object, service: &Object, port: Option<&ServicePort>) -> bool {
    let paths = list!(ingress, Ingress.spec.rules).iter().flat_map(|rule| list!(rule.http.paths));
    let is_port = |backend: &IngressServiceBackend, port: &ServicePort| match get!(backend.port.name) {
        Some(name) => port.name.as_ref() == Some(name),
        None => get!(backend.port.number) == Some(&port.port),
    };
    paths
        .filter_map(|path| get!(path.backend.service))
        .chain(get!(ingress, Ingress.spec.default_backend.service))
        .any(|backend| backend.name == service.name() && port.is_none_or(|port| is_port(backend, port)))
}

fn mentions(facts: &Facts, pod: &Object, service: &Object, port: Option<&ServicePort>) -> bool {
    pod.containers().any(|container| {
        let is_value = |host: &str| list!(container.env).iter().any(|variable| text!(variable.value) == host);
        addresses::in_spec(facts, pod, container).iter().any(|address| {
            (address.is_host || is_value(&address.host))
                && port.is_none_or(|port| address.port == Some(port.port.into()))
                && addresses::service(facts, &address.host, pod.namespace()) == Some((service.namespace(), service.name()))
        })
    })
}

/// One active pod of each owner in the cluster, those of this namespace first.
pub fn candidates<'f>(facts: &'f Facts, namespace: &str) -> Vec<&'f Object> {
    let mut owners = BTreeSet::new();
    let mut found = Vec::new();
    for pod in facts.list("Pod", namespace).iter().chain(facts.list("Pod", "")) {
        if found.len() == SEARCHED {
            break;
        }
        let owner = pod.owner_uids().next().unwrap_or_else(|| pod.uid());
        if !owners.contains(owner) && pods::is_active(pod) {
            owners.insert(owner);
            found.push(pod);
        }
    }
    found
}

/// An Ingress or a running workload that names the Service, and this port if one is given.
pub fn first<'f>(facts: &'f Facts, service: &Object, port: Option<&ServicePort>) -> Option<&'f Object> {
    let namespace = service.namespace();
    if let Some(ingress) = facts.list("Ingress", namespace).iter().find(|ingress| routes_to(ingress, service, port)) {
        return Some(ingress);
    }
    let is_own = |pod: &Object| pod.namespace() == namespace && has_labels(pod.labels(), map!(service, Service.spec.selector));
    let caller = candidates(facts, namespace).into_iter().find(|pod| !is_own(pod) && mentions(facts, pod, service, port))?;
    Some(facts.workload(caller))
}

/// One pod of each owner that names the Service in its settings.
pub fn all<'f>(facts: &'f Facts, service: &Object) -> Vec<&'f Object> {
    candidates(facts, service.namespace()).into_iter().filter(|pod| mentions(facts, pod, service, None)).collect()
}
