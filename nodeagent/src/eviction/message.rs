//! What is said of an eviction: the pod's status message and the event's annotations, to the kubelet's word. Pure.

use std::collections::BTreeMap;

use balsa_api::quantity::{Format, Quantity};
use k8s_openapi::api::core::v1::{Container, Pod};

use super::plan::{Observations, Starved};
use super::signal::Resource;
use super::usage::{ContainerUse, PodUse};
use crate::quantity;
use crate::view;

/// `status.reason` of a pod that was evicted, and of the event.
pub const REASON: &str = "Evicted";

/// Message and annotations for a pod that goes because a resource runs low.
pub fn starved(
    pod: &Pod,
    usage: Option<&PodUse>,
    starved: &Starved,
    seen: &Observations,
) -> (String, BTreeMap<String, String>) {
    let resource = starved.resource();
    let mut message = format!("The node was low on resource: {resource}. ");
    if let Some(observed) = seen.get(&starved.threshold.signal) {
        let threshold = starved.threshold.value.of(observed.capacity);
        let available = amount(resource, observed.available);
        message.push_str(&format!("Threshold quantity: {threshold}, available: {available}. "));
    }
    let mut annotations = BTreeMap::new();
    let Some(usage) = usage else { return (message, annotations) };
    if let Some(request) = pod_request(pod).filter(|_| resource == Resource::Memory) {
        let used = amount(resource, usage.memory);
        let name = view::name(pod);
        message.push_str(&format!("Pod {name} was using {used}, request is {request}, has larger consumption of {resource}. "));
        annotations.insert("offending_pod".to_owned(), name.to_owned());
        annotations.insert("offending_pod_usage".to_owned(), used.to_string());
    }
    let (mut names, mut amounts) = (Vec::new(), Vec::new());
    let containers = view::spec(pod);
    for (name, container) in &usage.containers {
        let found = containers.containers.iter().chain(containers.init_containers.iter().flatten());
        let Some(spec) = found.into_iter().find(|spec| spec.name == *name) else { continue };
        let Some(used) = used(resource, container) else { continue };
        let request = request(spec, resource);
        if used > request {
            message.push_str(&format!(
                "Container {name} was using {used}, request is {request}, has larger consumption of {resource}. "
            ));
            names.push(name.clone());
            amounts.push(used.to_string());
        }
    }
    annotations.insert("offending_containers".to_owned(), names.join(","));
    annotations.insert("offending_containers_usage".to_owned(), amounts.join(","));
    annotations.insert("starved_resource".to_owned(), resource.to_string());
    (message, annotations)
}

/// An amount as Kubernetes prints it: bytes in powers of two, everything else plain.
fn amount(resource: Resource, value: i64) -> Quantity {
    match resource {
        Resource::Memory | Resource::Storage => Quantity::from_units(value, Format::BinarySi),
        Resource::Inodes | Resource::Pids | Resource::Cpu => Quantity::from_units(value, Format::DecimalSi),
    }
}

fn used(resource: Resource, container: &ContainerUse) -> Option<Quantity> {
    let bytes = match resource {
        Resource::Memory => container.memory,
        Resource::Storage => container.root.bytes.saturating_add(container.log.bytes),
        Resource::Inodes | Resource::Pids | Resource::Cpu => return None,
    };
    Some(Quantity::from_units(bytes, Format::BinarySi))
}

fn request(container: &Container, resource: Resource) -> Quantity {
    let requests = container.resources.as_ref().and_then(|resources| resources.requests.as_ref());
    let text = requests.and_then(|requests| requests.get(resource.as_str()));
    text.map_or(Quantity::ZERO, |text| Quantity::lenient(&text.0))
}

fn pod_request(pod: &Pod) -> Option<Quantity> {
    let resources = view::spec(pod).resources.clone()?;
    let text = resources.requests?.get("memory")?.0.clone();
    quantity::whole(&text).map(|_| Quantity::lenient(&text))
}

/// An emptyDir grew past its limit.
pub fn empty_dir(volume: &str, limit: &Quantity) -> String {
    format!("Usage of EmptyDir volume {volume:?} exceeds the limit \"{limit}\". ")
}

/// A pod's disk use grew past the sum of its containers' limits.
pub fn pod_storage(limit: &Quantity) -> String {
    format!("Pod ephemeral local storage usage exceeds the total limit of containers {limit}. ")
}

/// A container's disk use grew past its limit.
pub fn container_storage(container: &str, limit: &Quantity) -> String {
    format!("Container {container} exceeded its local ephemeral storage limit \"{limit}\". ")
}
