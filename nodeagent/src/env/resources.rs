//! Requests and limits as the kernel counts them: shares, quota, bytes, the OOM killer's score.
//!
//! Pure.

use std::collections::BTreeMap;

use balsa_api::pod::{effective_limits, effective_requests};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, ResourceRequirements};

use crate::quantity::{milli_of, whole_of};
use crate::runtime::PodResources;
use crate::view::{self, Qos, Role};

/// Of one container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// cgroup CPU shares, 2 to 262144.
    pub cpu_shares: u64,
    /// Thousandths of a CPU.
    pub cpu_limit_milli: Option<u64>,
    /// Bytes.
    pub memory_limit: Option<u64>,
}

/// Shares for thousandths of a CPU.
pub fn shares(milli: i64) -> u64 {
    u64::try_from(milli.saturating_mul(1024) / 1000).unwrap_or(0).clamp(2, 262_144)
}

fn positive(amount: Option<i64>) -> Option<u64> {
    amount.and_then(|amount| u64::try_from(amount).ok()).filter(|amount| *amount > 0)
}

/// What a container asks for and may use. Without a request its limit counts as one. Without a limit it gets the pod-level one:
/// runtimes such as the JVM size themselves by their own cgroup.
pub fn of_container(pod: &Pod, container: &Container) -> Limits {
    let (_, of_pod) = lists(pod.spec.as_ref().and_then(|spec| spec.resources.as_ref()));
    let (requests, limits) = lists(container.resources.as_ref());
    let limit = milli_of(limits, "cpu");
    Limits {
        cpu_shares: shares(milli_of(requests, "cpu").or(limit).unwrap_or(0)),
        cpu_limit_milli: positive(limit).or_else(|| positive(milli_of(of_pod, "cpu"))),
        memory_limit: positive(whole_of(limits, "memory")).or_else(|| positive(whole_of(of_pod, "memory"))),
    }
}

type List = BTreeMap<String, k8s_openapi::apimachinery::pkg::api::resource::Quantity>;

fn lists(resources: Option<&ResourceRequirements>) -> (Option<&List>, Option<&List>) {
    (resources.and_then(|r| r.requests.as_ref()), resources.and_then(|r| r.limits.as_ref()))
}

/// The pod's effective requests that are not zero, in thousandths.
pub fn requests(pod: &Pod) -> BTreeMap<String, i64> {
    let amounts = effective_requests(&view::spec(pod)).into_iter();
    amounts.map(|(name, amount)| (name, amount.millis())).filter(|(_, milli)| *milli > 0).collect()
}

/// Huge pages that the pod may use, bytes by page size in bytes. They cannot be overcommitted: limits are requests.
pub fn huge_pages(pod: &Pod) -> BTreeMap<u64, u64> {
    let pages = requests(pod).into_iter().filter_map(|(resource, milli)| {
        let size = crate::quantity::whole(resource.strip_prefix("hugepages-")?)?;
        Some((u64::try_from(size).ok()?, u64::try_from(milli).ok()?.div_ceil(1000)))
    });
    pages.collect()
}

/// Limits of the pod's cgroup: set only where every container has one.
pub fn of_pod(pod: &Pod) -> PodResources {
    let spec = view::spec(pod);
    let requests = requests(pod);
    let limits = effective_limits(&spec);
    let sum = |resource: &str| -> Option<u64> {
        let is_limited = |resources: &Option<ResourceRequirements>| positive(milli_of(lists(resources.as_ref()).1, resource)).is_some();
        let mut containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
        let declared = is_limited(&spec.resources) || containers.all(|container| is_limited(&container.resources));
        positive(limits.get(resource).filter(|_| declared).map(|limit| limit.millis()))
    };
    PodResources {
        cpu_shares: shares(requests.get("cpu").copied().unwrap_or(0)),
        memory_limit: sum("memory").map(|milli| milli.div_ceil(1000)),
        cpu_limit_milli: sum("cpu"),
    }
}

/// Each container's equal part of the bytes that the pod requests beyond its containers.
fn memory_share(pod: &Pod) -> i64 {
    let spec = view::spec(pod);
    let Some(of_pod) = whole_of(lists(spec.resources.as_ref()).0, "memory") else { return 0 };
    let containers_alone = PodSpec { resources: None, overhead: None, ..spec.into_owned() };
    let of_containers = effective_requests(&containers_alone).get("memory").map_or(0, |amount| amount.units());
    let count = containers_alone.containers.len() + containers_alone.init_containers.iter().flatten().count();
    of_pod.saturating_sub(of_containers).max(0) / i64::try_from(count.max(1)).unwrap_or(i64::MAX)
}

/// The OOM killer's score. `node_memory` is the node's capacity in bytes.
pub fn oom_score_adj(pod: &Pod, container: &Container, role: Role, node_memory: i64) -> i64 {
    if view::is_critical(pod) && view::spec(pod).priority_class_name.as_deref() == Some("system-node-critical") {
        return -997;
    }
    let share = i128::from(memory_share(pod));
    let of = |container: &Container| {
        let (requests, limits) = lists(container.resources.as_ref());
        let request = whole_of(requests, "memory").or_else(|| whole_of(limits, "memory")).unwrap_or(0);
        (1000 - (i128::from(request) + share) * 1000 / i128::from(node_memory.max(1))).clamp(3, 999)
    };
    let score = match view::qos(pod) {
        Qos::Guaranteed => return -997,
        Qos::BestEffort => return 1000,
        Qos::Burstable if role == Role::Sidecar => {
            // A sidecar must not die before the containers that it serves.
            let apps = view::spec(pod).containers.iter().map(of).max().unwrap_or(999);
            of(container).min(apps)
        }
        Qos::Burstable => of(container),
    };
    i64::try_from(score).unwrap_or(999)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(spec: serde_json::Value) -> Pod {
        let mut pod = serde_json::json!({ "metadata": { "name": "p" }, "spec": spec });
        balsa_api::kinds::pod::defaults::pod(&mut pod);
        serde_json::from_value(pod).unwrap()
    }

    #[test]
    fn the_largest_step_counts() {
        let cpu = |amount: &str| serde_json::json!({ "requests": { "cpu": amount } });
        let pod = pod(serde_json::json!({ "overhead": { "cpu": "10m" },
            "initContainers": [{ "name": "s", "restartPolicy": "Always", "resources": cpu("100m") },
                               { "name": "i", "resources": cpu("1") }],
            "containers": [{ "name": "a", "resources": cpu("200m") }, { "name": "b", "resources": cpu("300m") }] }));
        assert_eq!(requests(&pod), [("cpu".to_owned(), 1110)].into());
        assert_eq!(of_pod(&pod).cpu_limit_milli, None);
        assert_eq!(view::qos(&pod), Qos::Burstable);
    }

    #[test]
    fn the_pod_cgroup_has_room_for_overhead() {
        let pod = pod(serde_json::json!({ "overhead": { "cpu": "10m", "memory": "1Mi" },
            "containers": [{ "name": "c", "resources": { "limits": { "memory": "8Mi" } } }] }));
        assert_eq!((of_pod(&pod).memory_limit, of_pod(&pod).cpu_limit_milli), (Some(9 << 20), None));
    }

    #[test]
    fn scores() {
        let burstable = pod(serde_json::json!({ "containers": [
            { "name": "c", "resources": { "requests": { "memory": "500Mi" } } }] }));
        let container = |pod: &Pod| pod.spec.as_ref().map(|spec| spec.containers[0].clone()).unwrap();
        assert_eq!(oom_score_adj(&burstable, &container(&burstable), Role::App, 1000 << 20), 500);
        let best = pod(serde_json::json!({ "containers": [{ "name": "c" }] }));
        assert_eq!(oom_score_adj(&best, &container(&best), Role::App, 1), 1000);
        let guaranteed = pod(serde_json::json!({ "containers": [
            { "name": "c", "resources": { "limits": { "memory": "1Gi", "cpu": "1" } } }] }));
        assert_eq!(view::qos(&guaranteed), Qos::Guaranteed);
        assert_eq!(oom_score_adj(&guaranteed, &container(&guaranteed), Role::App, 1), -997);
        assert_eq!(of_pod(&guaranteed), PodResources { cpu_shares: 1024, memory_limit: Some(1 << 30), cpu_limit_milli: Some(1000) });
        assert_eq!((shares(0), shares(1000), shares(i64::MAX)), (2, 1024, 262_144));
        let huge = pod(serde_json::json!({ "containers": [
            { "name": "c", "resources": { "limits": { "hugepages-2Mi": "4Mi", "cpu": "1" } } }] }));
        assert_eq!(huge_pages(&huge), [(2 << 20, 4 << 20)].into());
    }

    #[test]
    fn scores_of_critical_pods_sidecars_and_pod_level_requests() {
        let score = |spec: serde_json::Value| {
            let pod = pod(spec);
            let units = view::units(&pod);
            oom_score_adj(&pod, &units[0].container, units[0].role, 1000 << 20)
        };
        let critical = |class: &str| serde_json::json!({ "priority": 2_000_000_000, "priorityClassName": class, "containers": [{ "name": "c" }] });
        assert_eq!((score(critical("system-node-critical")), score(critical("system-cluster-critical"))), (-997, 1000));
        let asks = |name: &str, memory: &str| serde_json::json!({ "name": name, "resources": { "requests": { "memory": memory } } });
        let apps = [asks("a", "100Mi"), asks("b", "300Mi")];
        let sidecar = serde_json::json!({ "name": "s", "restartPolicy": "Always" });
        assert_eq!(score(serde_json::json!({ "initContainers": [sidecar], "containers": apps })), 900);
        assert_eq!(score(serde_json::json!({ "resources": { "requests": { "memory": "600Mi" } }, "containers": apps })), 800);
    }
}
