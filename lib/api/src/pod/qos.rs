//! A pod's quality-of-service class.

use std::iter::once;

use k8s_openapi::api::core::v1::PodSpec;
use serde_json::{Map, Value};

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

/// A pod's spec, typed or as JSON. The API server needs the class of every new pod, and does not decode the pod for it.
pub trait Spec {
    /// Amounts by resource name.
    type List;
    /// The pod-level requests and limits, then those of each container and init container.
    fn resources(&self) -> impl Iterator<Item = [Option<&Self::List>; 2]>;
    fn amount<'a>(list: &'a Self::List, name: &str) -> Option<&'a str>;
}

impl Spec for PodSpec {
    type List = ResourceList;

    fn resources(&self) -> impl Iterator<Item = [Option<&ResourceList>; 2]> {
        let containers = self.containers.iter().chain(self.init_containers.iter().flatten());
        let all = once(&self.resources).chain(containers.map(|container| &container.resources));
        all.map(|one| one.as_ref().map_or([None; 2], |one| [one.requests.as_ref(), one.limits.as_ref()]))
    }

    fn amount<'a>(list: &'a ResourceList, name: &str) -> Option<&'a str> {
        Some(&list.get(name)?.0)
    }
}

impl Spec for Value {
    type List = Map<String, Value>;

    fn resources(&self) -> impl Iterator<Item = [Option<&Self::List>; 2]> {
        let all = once(self).chain(list(self, "containers")).chain(list(self, "initContainers"));
        all.map(|one| ["requests", "limits"].map(|side| one["resources"][side].as_object()))
    }

    fn amount<'a>(list: &'a Self::List, name: &str) -> Option<&'a str> {
        list.get(name)?.as_str()
    }
}

/// The class by the pod-level resources if there are any, else by all containers. Zero counts as not set.
pub fn qos_class<S: Spec>(spec: &S) -> Qos {
    let mut resources = spec.resources();
    let pod_level = resources.next().filter(|lists| lists.iter().any(Option::is_some));
    let mut any = false;
    let mut guaranteed = true;
    for lists in pod_level.into_iter().chain(resources.take_while(|_| pod_level.is_none())) {
        for name in RESOURCES {
            let positive = |list| S::amount(list, name)?.parse().ok().filter(|amount: &Quantity| *amount > Quantity::ZERO);
            let [request, limit] = lists.map(|list| list.and_then(positive));
            any |= request.is_some() || limit.is_some();
            // Kubernetes compares the sums, which is the same because no request exceeds its limit.
            guaranteed &= limit.is_some() && request == limit;
        }
    }
    match (any, guaranteed) {
        (false, _) => Qos::BestEffort,
        (true, true) => Qos::Guaranteed,
        (true, false) => Qos::Burstable,
    }
}
