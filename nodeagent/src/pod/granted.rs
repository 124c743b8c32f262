//! What a pod as a whole was given and what it has, as the API writes it.
//!
//! Pure. Containers' own resources are in [`super::status`], the way from one amount to another in [`super::resize`].

use std::collections::BTreeMap;

use balsa_api::quantity::{Format, Quantity as Amount};
use k8s_openapi::api::core::v1::{Pod, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::observed::Observed;
use crate::env::resources;
use crate::quantity::milli;
use crate::view;

type List = BTreeMap<String, Quantity>;

/// CPU and fractions in thousandths, everything else in whole units.
fn text(resource: &str, thousandths: i64) -> Quantity {
    let amount = match resource {
        "cpu" => Amount::from_millis(thousandths),
        _ if thousandths % 1000 != 0 && thousandths != i64::MAX => Amount::from_millis(thousandths),
        _ => Amount::from_units(thousandths / 1000, Format::BinarySi),
    };
    // Read and written once more it is what it stays: an API server may do the same.
    let text = amount.to_string();
    Quantity(text.parse().map_or(text, |again: Amount| again.to_string()))
}

/// Writes an amount, and leaves one alone that means the same.
fn put(list: &mut List, resource: &str, thousandths: i64) {
    let same = list.get(resource).and_then(|old| milli(&old.0)) == Some(thousandths);
    if !same {
        list.insert(resource.to_owned(), text(resource, thousandths));
    }
}

fn some(list: List) -> Option<List> {
    (!list.is_empty()).then_some(list)
}

/// `status.allocatedResources` of a pod that was given what its spec says.
pub fn requests(pod: &Pod) -> Option<List> {
    some(resources::requests(pod).into_iter().map(|(name, amount)| (name.clone(), text(&name, amount))).collect())
}

impl Observed {
    /// `status.resources`: what the pod's group has, which follows what it was given.
    pub(super) fn pod_resources(&self, allocated: &Pod) -> ResourceRequirements {
        let own = view::spec(allocated).resources.clone().unwrap_or_default();
        let (mut wanted, mut limits) = (own.requests.unwrap_or_default(), own.limits.unwrap_or_default());
        let target = resources::of_pod(allocated);
        let group = self.memory.resize.kept.cgroup.clone().unwrap_or_else(|| target.clone());
        let given = resources::requests(allocated);
        for name in ["cpu", "memory"] {
            if let Some(amount) = given.get(name) {
                put(&mut wanted, name, *amount);
            }
        }
        if group.cpu_shares != target.cpu_shares {
            let thousandths = i64::try_from((group.cpu_shares * 1000).div_ceil(1024)).unwrap_or(i64::MAX);
            put(&mut wanted, "cpu", thousandths);
        }
        if let Some(limit) = group.cpu_limit_milli {
            put(&mut limits, "cpu", i64::try_from(limit).unwrap_or(i64::MAX));
        }
        if let Some(limit) = group.memory_limit {
            put(&mut limits, "memory", i64::try_from(limit).unwrap_or(i64::MAX).saturating_mul(1000));
        }
        ResourceRequirements { claims: None, requests: some(wanted), limits: some(limits) }
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;
    use crate::pod::observed::{Memory, NodeFacts};

    fn said(spec: Value, group: Option<(u64, u64)>) -> Value {
        let pod: Pod = serde_json::from_value(json!({ "spec": spec })).unwrap();
        let mut memory = Memory::new(Timestamp::UNIX_EPOCH);
        memory.resize.kept.cgroup = group.map(|(cpu_shares, cpu_limit)| crate::runtime::PodResources {
            cpu_shares,
            cpu_limit_milli: Some(cpu_limit),
            ..resources::of_pod(&pod)
        });
        let seen = Observed { sandboxes: Vec::new(), containers: Vec::new(), node: NodeFacts::default(), memory };
        json!([requests(&pod), seen.pod_resources(&pod)])
    }

    #[test]
    fn a_pod_has_what_its_containers_have_together() {
        let own = json!({ "requests": { "cpu": "150m", "memory": "32Mi" }, "limits": { "cpu": "1", "memory": "64Mi" } });
        let both = json!({ "containers": [{ "name": "a", "resources": own }, { "name": "b", "resources": own }] });
        let requests = json!({ "cpu": "300m", "memory": "64Mi" });
        let limits = json!({ "cpu": "2", "memory": "128Mi" });
        assert_eq!(said(both.clone(), None), json!([requests, { "requests": requests, "limits": limits }]));
        // On the way to another size the group's word counts.
        let limits = json!({ "cpu": "1500m", "memory": "128Mi" });
        let was = json!({ "cpu": "200m", "memory": "64Mi" });
        assert_eq!(said(both, Some((204, 1500))), json!([requests, { "requests": was, "limits": limits }]));
        assert_eq!(said(json!({ "containers": [{ "name": "a" }] }), None), json!([null, {}]));
        let odd = json!({ "containers": [{ "name": "a", "resources": { "requests": { "memory": "100M" } } }] });
        assert_eq!(said(odd, None)[0], json!({ "memory": "100M" }));
    }

    #[test]
    fn a_pods_own_amounts_are_left_as_they_are_written() {
        let own = json!({ "requests": { "cpu": "0.5" }, "limits": { "cpu": "1000m", "memory": "0.5Gi" } });
        let said = said(json!({ "resources": own, "containers": [{ "name": "a" }] }), None);
        assert_eq!(said[1], json!({ "requests": { "cpu": "0.5" }, "limits": { "cpu": "1000m", "memory": "0.5Gi" } }));
    }

    #[test]
    fn fractions_of_a_byte_are_reported_as_requested() {
        assert_eq!([10, 1_024_000].map(|amount| text("memory", amount).0), ["10m", "1Ki"]);
    }
}
