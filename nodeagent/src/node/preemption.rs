//! Who gives way to a critical pod that the node has no room for. Pure.
//!
//! As the kubelet chooses (`pkg/kubelet/preemption/preemption.go`): as few as possible of the more demanding classes of
//! service; within a class those first whose requests come nearest to what is missing.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Node, Pod};

use crate::env::resources;
use crate::eviction::usage::priority;
use crate::quantity;
use crate::view::{self, Qos};

/// `status.reason` of a pod that gave way, and of the event.
pub const REASON: &str = "Preempting";
/// `status.message` of it.
pub const MESSAGE: &str = "Preempted in order to admit critical pod";
/// What its condition DisruptionTarget says.
pub const CONDITION: &str = "Pod was preempted by Kubelet to accommodate a critical pod.";

/// Thousandths that are missing, by resource.
type Missing = BTreeMap<String, i64>;

/// What a pod takes of a resource, in thousandths.
fn takes(pod: &Pod, resource: &str) -> i64 {
    if resource == "pods" { 1000 } else { resources::requests(pod).get(resource).copied().unwrap_or(0) }
}

/// What the node lacks for `pod` beside `others`.
pub fn missing(pod: &Pod, node: &Node, others: &[&Pod]) -> BTreeMap<String, i64> {
    let allocatable = node.status.as_ref().and_then(|status| status.allocatable.as_ref());
    let asked = resources::requests(pod).into_keys().chain(["pods".to_owned()]);
    let lacks = asked.filter_map(|resource| {
        let there = quantity::milli_of(allocatable, &resource).unwrap_or(if resource == "pods" { i64::MAX } else { 0 });
        let used = others.iter().map(|other| takes(other, &resource)).fold(0, i64::saturating_add);
        let lack = takes(pod, &resource).saturating_add(used).saturating_sub(there);
        (lack > 0).then_some((resource, lack))
    });
    lacks.collect()
}

fn less(missing: &Missing, pods: &[&Pod]) -> Missing {
    let left = missing.iter().map(|(resource, lack)| {
        let given = pods.iter().map(|pod| takes(pod, resource)).fold(0, i64::saturating_add);
        (resource.clone(), lack - given)
    });
    left.filter(|(_, lack)| *lack > 0).collect()
}

/// How far a pod's requests are from what is missing: each resource counts by the part of it that stays missing.
#[expect(clippy::cast_precision_loss, reason = "parts of one")]
fn distance(missing: &Missing, pod: &Pod) -> f64 {
    let parts = missing.iter().map(|(resource, lack)| ((lack - takes(pod, resource)).max(0) as f64 / *lack as f64).powi(2));
    parts.sum()
}

/// Those that come nearest, one by one, until nothing is missing; `None` where all of them are not enough.
fn nearest<'a>(pods: &[&'a Pod], mut missing: Missing) -> Option<Vec<&'a Pod>> {
    let (mut left, mut chosen) = (pods.to_vec(), Vec::new());
    while !missing.is_empty() {
        let size = |pod: &Pod| (takes(pod, "memory"), takes(pod, "cpu"));
        let order = |a: &&Pod, b: &&Pod| distance(&missing, a).total_cmp(&distance(&missing, b)).then_with(|| size(a).cmp(&size(b)));
        let best = (0..left.len()).min_by(|a, b| order(&left[*a], &left[*b]))?;
        let pod = left.swap_remove(best);
        missing = less(&missing, &[pod]);
        chosen.push(pod);
    }
    Some(chosen)
}

/// Pods that have to end so that `pod` fits; `None` where it may not ask for that, or where it would not help.
pub fn victims<'a>(pod: &Pod, node: &Node, others: &[&'a Pod]) -> Option<Vec<&'a Pod>> {
    if !view::is_critical(pod) {
        return None;
    }
    let missing = missing(pod, node, others);
    let gives_way = |other: &Pod| !view::is_critical(other) || priority(pod) > priority(other) && !view::is_static(other);
    let of = |qos: Qos| -> Vec<&'a Pod> {
        others.iter().copied().filter(|other| gives_way(other) && view::qos(other) == qos).collect()
    };
    let (best_effort, burstable, guaranteed) = (of(Qos::BestEffort), of(Qos::Burstable), of(Qos::Guaranteed));
    let lower = [best_effort.as_slice(), burstable.as_slice()].concat();
    let guaranteed = nearest(&guaranteed, less(&missing, &lower))?;
    let others_known = [best_effort.as_slice(), guaranteed.as_slice()].concat();
    let burstable = nearest(&burstable, less(&missing, &others_known))?;
    let best_effort = nearest(&best_effort, less(&missing, &[burstable.as_slice(), guaranteed.as_slice()].concat()))?;
    Some([best_effort, burstable, guaranteed].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, cpu: &str, limited: bool, priority: i32) -> Pod {
        let mut resources = serde_json::json!({});
        if !cpu.is_empty() {
            resources = serde_json::json!({ "requests": { "cpu": cpu, "memory": "1Mi" } });
        }
        if limited {
            resources["limits"] = resources["requests"].clone();
        }
        let spec = serde_json::json!({ "priority": priority, "containers": [{ "name": "c", "resources": resources }] });
        serde_json::from_value(serde_json::json!({ "metadata": { "name": name }, "spec": spec })).unwrap()
    }

    fn chosen(cpu: &str, priority: i32, others: &[Pod]) -> Option<Vec<String>> {
        let node = serde_json::json!({ "status": { "allocatable": { "cpu": "2", "memory": "1Gi", "pods": "6" } } });
        let node: Node = serde_json::from_value(node).unwrap();
        let others: Vec<&Pod> = others.iter().collect();
        let found = victims(&pod("new", cpu, false, priority), &node, &others)?;
        Some(found.into_iter().map(|pod| view::name(pod).to_owned()).collect())
    }

    #[test]
    fn as_few_as_possible_and_the_least_demanding() {
        const CRITICAL: i32 = 2_000_000_000;
        let others =
            [pod("small", "300m", false, 0), pod("large", "900m", false, 0), pod("fixed", "700m", true, 0), pod("best", "", false, 0)];
        assert_eq!(chosen("500m", 0, &others), None, "an ordinary pod takes what is left");
        assert_eq!(chosen("100m", CRITICAL, &others), Some(vec![]), "there is room");
        assert_eq!(chosen("300m", CRITICAL, &others), Some(vec!["small".to_owned()]));
        assert_eq!(chosen("800m", CRITICAL, &others), Some(vec!["large".to_owned()]));
        assert_eq!(chosen("1900m", CRITICAL, &others), Some(["large", "small", "fixed"].map(str::to_owned).to_vec()));
        assert_eq!(chosen("3", CRITICAL, &others), None, "the node is too small");
        let critical = [pod("first", "1900m", false, CRITICAL)];
        assert_eq!(chosen("500m", CRITICAL, &critical), None);
        assert_eq!(chosen("500m", CRITICAL + 1000, &critical), Some(vec!["first".to_owned()]));
        let many = [1, 2, 3, 4, 5, 6].map(|number| pod(&format!("p{number}"), "", false, 0));
        assert_eq!(chosen("1m", CRITICAL, &many).map(|list| list.len()), Some(1), "a place is a resource too");
    }
}
