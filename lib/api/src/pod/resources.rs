//! A pod's effective requests and limits: containers, init containers, sidecars, pod-level resources and overhead.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource;

use crate::quantity::Quantity;

/// Resources by name, as objects carry them.
pub type ResourceList = BTreeMap<String, resource::Quantity>;

/// Resources by name, parsed.
pub type Amounts = BTreeMap<String, Quantity>;

/// A set of resources to calculate with: [`Amounts`], or a faster form such as the scheduler's integers.
pub trait Amount: Default {
    /// Adds `other`, resource by resource.
    fn add(&mut self, other: &Self);
    /// Raises each resource to at least its amount in `other`.
    fn raise(&mut self, other: &Self);
}

impl Amount for Amounts {
    fn add(&mut self, other: &Self) {
        for (name, amount) in other {
            self.entry(name.clone()).and_modify(|own| *own = own.plus(amount)).or_insert(*amount);
        }
    }

    fn raise(&mut self, other: &Self) {
        for (name, amount) in other {
            self.entry(name.clone()).and_modify(|own| *own = (*own).max(*amount)).or_insert(*amount);
        }
    }
}

/// Whether an init container keeps running beside the app containers.
#[inline]
pub fn is_sidecar(init_container: &Container) -> bool {
    init_container.restart_policy.as_deref().is_some_and(is_sidecar_policy)
}

/// Whether this `restartPolicy` makes an init container a sidecar.
#[inline]
pub fn is_sidecar_policy(restart_policy: &str) -> bool {
    restart_policy == "Always"
}

/// The containers of an initialized pod: app containers, then sidecars.
pub fn running_containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    spec.containers.iter().chain(spec.init_containers.iter().flatten().filter(|container| is_sidecar(container)))
}

/// Whether `spec.resources` can set this resource for the pod as a whole.
pub fn is_pod_level_resource(name: &str) -> bool {
    matches!(name, "cpu" | "memory") || name.starts_with("hugepages-")
}

/// The most that a pod's containers need at one time: all app containers and sidecars, or one init container with the
/// sidecars started before it.
pub fn effective_amount<A: Amount>(spec: &PodSpec, amount_of: impl Fn(&Container) -> A) -> A {
    let (mut total, mut sidecars, mut init_peak) = (A::default(), A::default(), A::default());
    for container in &spec.containers {
        total.add(&amount_of(container));
    }
    for container in spec.init_containers.iter().flatten() {
        if is_sidecar(container) {
            sidecars.add(&amount_of(container));
        } else {
            let mut step = amount_of(container);
            step.add(&sidecars);
            init_peak.raise(&step);
        }
    }
    total.add(&sidecars);
    total.raise(&init_peak);
    total
}

/// What a pod needs from its node: [`effective_amount`] of the requests, replaced by pod-level requests, plus overhead.
pub fn effective_requests(spec: &PodSpec) -> Amounts {
    let mut total = without_overhead(spec, |resources| resources.requests.as_ref());
    total.add(&parsed(spec.overhead.as_ref()));
    total
}

/// The same for limits. Overhead raises only limits that are set and not zero.
pub fn effective_limits(spec: &PodSpec) -> Amounts {
    let mut total = without_overhead(spec, |resources| resources.limits.as_ref());
    for (name, overhead) in parsed(spec.overhead.as_ref()) {
        if let Some(limit) = total.get_mut(&name).filter(|limit| !limit.is_zero()) {
            *limit = limit.plus(&overhead);
        }
    }
    total
}

fn without_overhead(spec: &PodSpec, side: fn(&ResourceRequirements) -> Option<&ResourceList>) -> Amounts {
    let mut total = effective_amount(spec, |container| parsed(container.resources.as_ref().and_then(side)));
    total.extend(parsed(spec.resources.as_ref().and_then(side)).into_iter().filter(|(name, _)| is_pod_level_resource(name)));
    total
}

fn parsed(list: Option<&ResourceList>) -> Amounts {
    list.into_iter().flatten().map(|(name, text)| (name.clone(), Quantity::lenient(&text.0))).collect()
}
