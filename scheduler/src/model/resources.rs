//! Amounts of resources, and what a pod asks for in total.

use std::collections::BTreeMap;

use balsa_api::pod::{Amount, condition, effective_amount, is_pod_level_resource};
use balsa_api::quantity::Quantity;
use k8s_openapi::api::core::v1::{Container, ContainerStatus, Pod, PodSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Text;

/// What the scheduler assumes for scoring where a container asks for no CPU: thousandths.
const DEFAULT_MILLI_CPU: i64 = 100;
/// And where it asks for no memory: bytes.
const DEFAULT_MEMORY: i64 = 200 * 1024 * 1024;

type List = BTreeMap<String, Text>;

/// Amounts of resources.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Resources {
    /// Thousandths of a CPU.
    pub milli_cpu: i64,
    /// Bytes.
    pub memory: i64,
    /// Bytes of local storage.
    pub ephemeral_storage: i64,
    /// How many pods; only of nodes.
    pub pods: i64,
    /// Extended resources and huge pages.
    pub other: BTreeMap<String, i64>,
}

/// CPU and memory alone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Compute {
    /// Thousandths of a CPU.
    pub milli_cpu: i64,
    /// Bytes.
    pub memory: i64,
}

impl Compute {
    /// Whether an amount has reached the largest number.
    pub fn is_saturated(self) -> bool {
        self.milli_cpu == i64::MAX || self.memory == i64::MAX
    }

    /// Adds, saturating.
    pub fn add(&mut self, more: Self) {
        self.milli_cpu = self.milli_cpu.saturating_add(more.milli_cpu);
        self.memory = self.memory.saturating_add(more.memory);
    }

    /// Takes away again what was added.
    pub fn sub(&mut self, less: Self) {
        self.milli_cpu = self.milli_cpu.saturating_sub(less.milli_cpu);
        self.memory = self.memory.saturating_sub(less.memory);
    }
}

impl Resources {
    /// Its CPU and memory.
    pub fn compute(&self) -> Compute {
        Compute { milli_cpu: self.milli_cpu, memory: self.memory }
    }

    /// Reads a resource list; what cannot be parsed counts as nothing (the apiserver lets no such thing pass).
    pub fn from_list(list: Option<&List>) -> Self {
        let mut resources = Self::default();
        for (name, text) in list.into_iter().flatten() {
            let quantity = Quantity::lenient(&text.0);
            resources.set(name, if name == "cpu" { quantity.millis() } else { quantity.units() });
        }
        resources
    }

    fn slot(&mut self, name: &str) -> Option<&mut i64> {
        match name {
            "cpu" => Some(&mut self.milli_cpu),
            "memory" => Some(&mut self.memory),
            "ephemeral-storage" => Some(&mut self.ephemeral_storage),
            "pods" => Some(&mut self.pods),
            _ => None,
        }
    }

    fn set(&mut self, name: &str, amount: i64) {
        match self.slot(name) {
            Some(slot) => *slot = amount,
            None => {
                self.other.insert(name.to_owned(), amount);
            }
        }
    }

    /// How much there is of a resource.
    pub fn get(&self, name: &str) -> i64 {
        match name {
            "cpu" => self.milli_cpu,
            "memory" => self.memory,
            "ephemeral-storage" => self.ephemeral_storage,
            "pods" => self.pods,
            name => self.other.get(name).copied().unwrap_or(0),
        }
    }

    /// Whether a requested amount has reached the largest number.
    pub fn is_saturated(&self) -> bool {
        self.compute().is_saturated() || self.ephemeral_storage == i64::MAX || self.other.values().any(|amount| *amount == i64::MAX)
    }

    /// Adds, saturating.
    pub fn add(&mut self, more: &Self) {
        self.combine(more, i64::saturating_add);
    }

    /// Takes away again what was added.
    pub fn sub(&mut self, less: &Self) {
        self.combine(less, i64::saturating_sub);
        self.other.retain(|_, amount| *amount != 0);
    }

    /// The larger of both, resource by resource.
    pub fn max(&mut self, other: &Self) {
        self.combine(other, i64::max);
    }

    fn combine(&mut self, with: &Self, combine: impl Fn(i64, i64) -> i64) {
        self.milli_cpu = combine(self.milli_cpu, with.milli_cpu);
        self.memory = combine(self.memory, with.memory);
        self.ephemeral_storage = combine(self.ephemeral_storage, with.ephemeral_storage);
        self.pods = combine(self.pods, with.pods);
        for (name, amount) in &with.other {
            let slot = self.other.entry(name.clone()).or_insert(0);
            *slot = combine(*slot, *amount);
        }
    }

    /// Whether some amount that `wanted` has is larger here than in `than`.
    pub fn grew_for(&self, than: &Self, wanted: &Self) -> bool {
        (wanted.milli_cpu > 0 && self.milli_cpu > than.milli_cpu)
            || (wanted.memory > 0 && self.memory > than.memory)
            || (wanted.ephemeral_storage > 0 && self.ephemeral_storage > than.ephemeral_storage)
            || self.pods > than.pods
            || wanted.other.iter().any(|(name, amount)| {
                *amount > 0 && self.other.get(name).unwrap_or(&0) > than.other.get(name).unwrap_or(&0)
            })
    }
}

impl Amount for Resources {
    fn add(&mut self, other: &Self) {
        Resources::add(self, other);
    }

    fn raise(&mut self, other: &Self) {
        self.max(other);
    }
}

/// Whether the node has said that it cannot give what the pod asks for since it was changed: then that does not count.
fn resize_is_infeasible(pod: &Pod) -> bool {
    condition(pod, "PodResizePending").is_some_and(|condition| condition.reason.as_deref() == Some("Infeasible"))
}

/// What counts of a request that may be changed while the pod runs: the largest of what is wanted, what is granted and
/// what is so.
fn effective(pod: &Pod, wanted: &Resources, actual: Option<&List>, granted: Option<&List>) -> Resources {
    let mut effective = Resources::from_list(actual);
    effective.max(&Resources::from_list(granted));
    if !resize_is_infeasible(pod) {
        effective.max(wanted);
    }
    effective
}

/// What a container requests at one stage of a resize.
type Stage = for<'p> fn(&'p Pod, &'p Container) -> Option<&'p List>;

fn container_status<'p>(pod: &'p Pod, container: &Container) -> Option<&'p ContainerStatus> {
    let status = pod.status.as_ref()?;
    status.container_statuses.iter().chain(&status.init_container_statuses).flatten().find(|own| own.name == container.name)
}

fn in_spec<'p>(_: &'p Pod, container: &'p Container) -> Option<&'p List> {
    container.resources.as_ref()?.requests.as_ref()
}

fn allocated<'p>(pod: &'p Pod, container: &'p Container) -> Option<&'p List> {
    container_status(pod, container).and_then(|status| status.allocated_resources.as_ref()).or_else(|| in_spec(pod, container))
}

fn applied<'p>(pod: &'p Pod, container: &'p Container) -> Option<&'p List> {
    let status = container_status(pod, container);
    status.and_then(|status| status.resources.as_ref()?.requests.as_ref()).or_else(|| allocated(pod, container))
}

/// The largest of the stages' sums: what one container gives up for another is not held twice.
fn requests_of_containers(pod: &Pod, spec: &PodSpec, missing: Compute) -> Resources {
    let sum = |stage: Stage| effective_amount(spec, |container| container_requests(stage(pod, container), missing));
    if pod.status.as_ref().is_none_or(|status| status.container_statuses.is_none()) {
        return sum(in_spec);
    }
    let mut total = sum(applied);
    total.max(&sum(allocated));
    if !resize_is_infeasible(pod) {
        total.max(&sum(in_spec));
    }
    total
}

fn container_requests(list: Option<&List>, missing: Compute) -> Resources {
    let mut requests = Resources::from_list(list);
    let asks = |name: &str| list.is_some_and(|list| list.contains_key(name));
    if requests.milli_cpu == 0 && !asks("cpu") {
        requests.milli_cpu = missing.milli_cpu;
    }
    if requests.memory == 0 && !asks("memory") {
        requests.memory = missing.memory;
    }
    requests
}

/// [`balsa_api::pod::effective_requests`] in integers, counting what a resize in progress still holds.
///
/// With `non_zero`, containers that ask for no CPU or memory count as 100m and 200Mi: only for scores.
pub(super) fn pod_requests(pod: &Pod, non_zero: bool) -> Resources {
    let Some(spec) = &pod.spec else { return Resources::default() };
    let whole = spec.resources.as_ref().and_then(|resources| resources.requests.as_ref());
    let whole: Vec<&String> = whole.into_iter().flatten().map(|(name, _)| name).filter(|name| is_pod_level_resource(name)).collect();
    let missing = match non_zero {
        false => Compute::default(),
        true => {
            // A request of the pod as a whole is enough.
            let asked = |name: &str| !whole.is_empty() && asks(spec, name);
            Compute {
                milli_cpu: if asked("cpu") { 0 } else { DEFAULT_MILLI_CPU },
                memory: if asked("memory") { 0 } else { DEFAULT_MEMORY },
            }
        }
    };
    let mut total = requests_of_containers(pod, spec, missing);
    if !whole.is_empty() {
        let requests = whole_requests(pod, spec);
        for name in whole {
            total.set(name, requests.get(name));
        }
    }
    total.add(&Resources::from_list(spec.overhead.as_ref()));
    total
}

/// Whether the pod, a container or the overhead names a resource.
fn asks(spec: &PodSpec, name: &str) -> bool {
    let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let lists = containers.filter_map(|container| container.resources.as_ref()).chain(&spec.resources);
    let lists = lists.filter_map(|resources| resources.requests.as_ref()).chain(&spec.overhead);
    lists.into_iter().any(|list| list.contains_key(name))
}

/// What the pod asks for as a whole.
fn whole_requests(pod: &Pod, spec: &PodSpec) -> Resources {
    let wanted = Resources::from_list(spec.resources.as_ref().and_then(|resources| resources.requests.as_ref()));
    let status = pod.status.as_ref();
    match status.and_then(|status| status.resources.as_ref()) {
        Some(actual) => {
            let granted = status.and_then(|status| status.allocated_resources.as_ref());
            effective(pod, &wanted, actual.requests.as_ref(), granted)
        }
        None => wanted,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(spec: serde_json::Value) -> Pod {
        serde_json::from_value(json!({"metadata": {"name": "p"}, "spec": spec})).expect("a pod")
    }

    fn container(cpu: &str) -> serde_json::Value {
        json!({"name": format!("c{cpu}"), "resources": {"requests": {"cpu": cpu}}})
    }

    #[test]
    fn the_peak_of_a_pods_life_counts() {
        let sidecar = |cpu: &str| {
            let mut sidecar = container(cpu);
            sidecar["restartPolicy"] = json!("Always");
            sidecar
        };
        let cases = [
            (json!({"containers": [container("100m"), container("200m")]}), 300),
            (json!({"containers": [container("100m")], "initContainers": [container("500m"), container("1")]}), 1000),
            (json!({"containers": [container("100m")], "initContainers": [sidecar("50m"), container("300m")]}), 350),
            (json!({"containers": [container("100m")], "initContainers": [container("120m"), sidecar("50m")]}), 150),
            (json!({"containers": [container("100m")], "overhead": {"cpu": "10m"}}), 110),
            (json!({"containers": [container("100m")], "resources": {"requests": {"cpu": "2"}}}), 2000),
        ];
        for (spec, expected) in cases {
            assert_eq!(pod_requests(&pod(spec.clone()), false).milli_cpu, expected, "{spec}");
            let shared = balsa_api::pod::effective_requests(&pod(spec).spec.unwrap_or_default());
            assert_eq!(shared["cpu"].millis(), expected);
        }
    }

    // Found by comparing with kube-scheduler: a resize that the node had refused kept its room for good.
    #[test]
    fn while_a_pod_is_resized_the_larger_amount_counts_unless_the_node_has_refused_it() {
        let resized = |reason: &str, granted: &str| {
            let mut pod = pod(json!({"containers": [container("2")]}));
            let status = json!({
                "conditions": [{"type": "PodResizePending", "status": "True", "reason": reason}],
                "containerStatuses": [{"name": "c2", "image": "", "imageID": "", "ready": true, "restartCount": 0,
                    "allocatedResources": {"cpu": granted}, "resources": {"requests": {"cpu": "1"}}}],
            });
            pod.status = Some(serde_json::from_value(status).expect("a status"));
            pod_requests(&pod, false).milli_cpu
        };
        assert_eq!(resized("Deferred", "1"), 2000);
        assert_eq!(resized("Infeasible", "1"), 1000);
        assert_eq!(resized("Infeasible", "1500m"), 1500);
    }

    #[test]
    fn what_a_resize_moves_between_containers_counts_once() {
        let had = |name: &str, cpu: &str| {
            json!({"name": name, "image": "", "imageID": "", "ready": true, "restartCount": 0,
                "allocatedResources": {"cpu": cpu}, "resources": {"requests": {"cpu": cpu}}})
        };
        let mut swapped = pod(json!({"containers": [container("1"), container("2")]}));
        let status = json!({"containerStatuses": [had("c1", "2"), had("c2", "1")]});
        swapped.status = Some(serde_json::from_value(status).expect("a status"));
        assert_eq!(pod_requests(&swapped, false).milli_cpu, 3000);
    }

    #[test]
    fn a_request_of_the_whole_pod_is_enough_for_scores() {
        let whole = |requests: serde_json::Value| {
            let pod = pod(json!({"containers": [{"name": "a"}, {"name": "b"}], "resources": {"requests": requests}}));
            let assumed = pod_requests(&pod, true);
            (assumed.milli_cpu, assumed.memory)
        };
        assert_eq!(whole(json!({"cpu": "1"})), (1000, 2 * DEFAULT_MEMORY));
        assert_eq!(whole(json!({"memory": "1Mi"})), (200, 1 << 20));
    }

    #[test]
    fn scores_assume_something_for_containers_that_ask_for_nothing() {
        let pod = pod(json!({"containers": [{"name": "a"}, {"name": "b", "resources": {"requests": {"cpu": "0"}}}]}));
        let requests = pod_requests(&pod, true);
        assert_eq!((requests.milli_cpu, requests.memory), (100, 2 * DEFAULT_MEMORY));
        assert_eq!(pod_requests(&pod, false), Resources::default());
    }
}
