//! The wanted state of what follows a set of pods: endpoints, disruption budgets and quotas.

use balsa_api::cursor::{list, text};
use balsa_api::pod::budget_selects;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use super::placement::selects;
use super::{Compared, require};
use crate::record::{Change, Difference, Object};
use crate::simulated::state::{State, count};

/// An eviction that was counted and not carried out holds its place for this long.
const DISRUPTION_SECONDS: u64 = 120;
/// The period in which a quota is counted anew. Until then it includes pods that were admitted and never stored.
const RECOUNT_SECONDS: u64 = 300;

pub fn service(state: &State<'_>, service: &Change) -> Compared {
    if service.body()["spec"]["selector"].is_null() {
        return Ok(());
    }
    let mut pods = state.pods_in(service.namespace());
    pods.retain(|pod| selects(service, "spec.selector", pod) && pod.is_serving());
    let sliced = state.children(service, "EndpointSlice").into_iter().flat_map(|slice| list(slice.body(), "endpoints"));
    let ready = sliced.filter(|endpoint| endpoint["conditions"]["ready"] == true);
    compare(service, "EndpointSlices", &pods, &Vec::from_iter(ready.map(|endpoint| (endpoint, &endpoint["addresses"][0]))))?;
    let subsets = state.get("Endpoints", service.namespace(), service.name()).map(|found| list(found.body(), "subsets"));
    let ready = subsets.unwrap_or_default().iter().flat_map(|subset| list(subset, "addresses"));
    compare(service, "Endpoints", &pods, &Vec::from_iter(ready.map(|endpoint| (endpoint, &endpoint["ip"]))))
}

/// Each endpoint comes with its address.
fn compare(service: &Change, kind: &str, pods: &[&Change], endpoints: &[(&Value, &Value)]) -> Compared {
    let leads_to = |(endpoint, address): &(&Value, &Value), pod: &Change| {
        text(endpoint, "targetRef.uid") == pod.uid() && address.as_str() == pod.status().pod_ip.as_deref()
    };
    if let Some((stale, _)) = endpoints.iter().find(|endpoint| !pods.iter().any(|pod| leads_to(endpoint, pod))) {
        return Err(Difference::new(
            service,
            &format!("has a stale endpoint for {} in its {kind}", text(stale, "targetRef.name")),
        ));
    }
    match pods.iter().find(|pod| !endpoints.iter().any(|endpoint| leads_to(endpoint, pod))) {
        Some(pod) => Err(Difference::new(service, &format!("lacks {} in its {kind}", pod.name()))),
        None => Ok(()),
    }
}

pub fn budget(state: &State<'_>, object: &Change) -> Compared {
    let Object::Budget(budget) = &object.object else { return Ok(()) };
    let Some(IntOrString::Int(least)) = budget.spec.as_ref().and_then(|spec| spec.min_available.as_ref()) else { return Ok(()) };
    let status = budget.status.clone().unwrap_or_default();
    if status.disrupted_pods.is_some_and(|pods| !pods.is_empty()) {
        return Err(Difference::new(object, "still counts an eviction").after_seconds(DISRUPTION_SECONDS));
    }
    let mut pods = state.pods_in(object.namespace());
    pods.retain(|pod| budget_selects(budget, pod.metadata().labels.as_ref()));
    let spare = (count(&pods, Change::is_serving) as i32 - least).max(0);
    require(status.disruptions_allowed.unwrap_or(0) == spare, object, "does not allow as many evictions as it has spare pods")
}

pub fn quota(state: &State<'_>, quota: &Change) -> Compared {
    let pods = state.pods_in(quota.namespace());
    // A pod stops counting at some time during its deletion.
    let counts = count(&pods, Change::is_active)..=pods.len();
    let is_right = quota.text("status.used.pods").parse().is_ok_and(|used| counts.contains(&used));
    require(is_right, quota, "miscounts its pods").map_err(|difference| difference.after_seconds(RECOUNT_SECONDS))
}
