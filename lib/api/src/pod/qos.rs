//! A pod's quality-of-service class.

use k8s_openapi::api::core::v1::{PodSpec, ResourceRequirements};
use serde_json::Value;

use super::ResourceList;
use crate::cursor::list;
use crate::quantity::Quantity;

/// Only these count.
const RESOURCES: [&str; 2] = ["cpu", "memory"];

/// The quality-of-service class.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Qos {
    /// CPU and memory are limited everywhere, and requests equal limits.
    Guaranteed,
    /// Some CPU or memory is requested or limited.
    Burstable,
    /// None is.
    BestEffort,
}

impl Qos {
    /// As in `status.qosClass`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Guaranteed => "Guaranteed",
            Self::Burstable => "Burstable",
            Self::BestEffort => "BestEffort",
        }
    }
}

/// The class by the pod-level resources if there are any, else by all containers. Zero counts as not set.
pub fn qos_class(spec: &PodSpec) -> Qos {
    let amount = |list: Option<&ResourceList>, name: &str| positive(&list?.get(name)?.0);
    let pairs = |resources: Option<&ResourceRequirements>| {
        let (requests, limits) = resources.map_or((None, None), |own| (own.requests.as_ref(), own.limits.as_ref()));
        RESOURCES.map(|name| (amount(requests, name), amount(limits, name)))
    };
    if spec.resources.as_ref().is_some_and(|own| own.requests.is_some() || own.limits.is_some()) {
        return classify(pairs(spec.resources.as_ref()));
    }
    let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    classify(containers.flat_map(|container| pairs(container.resources.as_ref())))
}

/// [`qos_class`] for a whole pod as JSON.
pub fn qos_class_json(pod: &Value) -> Qos {
    let amount = |list: &Value, name: &str| positive(list[name].as_str()?);
    let pairs =
        |resources: &Value| RESOURCES.map(|name| (amount(&resources["requests"], name), amount(&resources["limits"], name)));
    let own = &pod["spec"]["resources"];
    if own["requests"].is_object() || own["limits"].is_object() {
        return classify(pairs(own));
    }
    let containers = list(pod, "spec.containers").iter().chain(list(pod, "spec.initContainers"));
    classify(containers.flat_map(|container| pairs(&container["resources"])))
}

fn positive(text: &str) -> Option<Quantity> {
    text.parse().ok().filter(|amount| *amount > Quantity::ZERO)
}

/// From pairs of request and limit. Kubernetes compares their sums, which is the same because no request exceeds its limit.
fn classify(pairs: impl IntoIterator<Item = (Option<Quantity>, Option<Quantity>)>) -> Qos {
    let (mut any, mut guaranteed) = (false, true);
    for (request, limit) in pairs {
        any |= request.is_some() || limit.is_some();
        guaranteed &= limit.is_some() && request == limit;
    }
    match (any, guaranteed) {
        (false, _) => Qos::BestEffort,
        (true, true) => Qos::Guaranteed,
        (true, false) => Qos::Burstable,
    }
}
