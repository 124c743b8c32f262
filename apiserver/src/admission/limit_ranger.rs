//! LimitRanges: what containers get that ask for nothing, and how much containers, pods and claims may ask for.

use balsa_api::pod::{Amounts, effective_limits, effective_requests};
use balsa_api::quantity::Quantity;
use balsa_api::status::{ApiError, ApiResult, aggregate};
use k8s_openapi::api::core::v1::PodSpec;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::context::Context;
use crate::request::Review;
use crate::value;

/// Limits of a namespace: the `spec.limits` of all its LimitRanges.
fn limits(cx: &Context<'_>, namespace: &str) -> ApiResult<Vec<Value>> {
    let Some(kind) = balsa_api::kinds::find("", "v1", "limitranges") else { return Ok(Vec::new()) };
    let ranges = cx.reader.cache(kind)?.list(namespace);
    Ok(ranges
        .iter()
        .flat_map(|range| range.value().pointer("/spec/limits").and_then(Value::as_array).cloned().unwrap_or_default())
        .collect())
}

/// Fills in what is missing.
pub fn default(cx: &Context<'_>, review: &Review<'_>, pod: &mut Value) -> ApiResult<()> {
    fill(pod, &limits(cx, review.target.namespace)?);
    Ok(())
}

/// Refuses a pod or claim that is out of range.
pub fn check(cx: &Context<'_>, review: &Review<'_>, object: &Value) -> ApiResult<()> {
    let limits = limits(cx, review.target.namespace)?;
    let findings = if review.is("persistentvolumeclaims") { claim_violations(object, &limits) } else { violations(object, &limits) };
    match aggregate(findings) {
        None => Ok(()),
        Some(detail) => Err(ApiError::forbidden(&review.target.kind.gvr(), review.target.name, &detail)),
    }
}

/// Pure.
fn fill(pod: &mut Value, limits: &[Value]) {
    let mut notes = Vec::new();
    for limit in limits.iter().filter(|limit| limit["type"] == "Container") {
        for list in ["containers", "initContainers"] {
            let containers = pod.pointer_mut(&format!("/spec/{list}")).and_then(Value::as_array_mut);
            for container in containers.into_iter().flatten() {
                let name = value::text(container, "/name").to_owned();
                let what = if list == "containers" { "container" } else { "init container" };
                for (part, from, word) in [("requests", "defaultRequest", "request"), ("limits", "default", "limit")] {
                    let mut set = Vec::new();
                    for (resource, amount) in limit.get(from).and_then(Value::as_object).into_iter().flatten() {
                        let resources = value::member(container, "resources");
                        let slot = resources.entry(part).or_insert_with(|| json!({}));
                        if let Some(slot) = slot.as_object_mut()
                            && !slot.contains_key(resource)
                        {
                            slot.insert(resource.clone(), amount.clone());
                            set.push(resource.as_str());
                        }
                    }
                    if !set.is_empty() {
                        notes.push(format!("{} {word} for {what} {name}", set.join(", ")));
                    }
                }
            }
        }
    }
    if !notes.is_empty() {
        let annotations = value::metadata(pod).entry("annotations").or_insert_with(|| json!({}));
        annotations["kubernetes.io/limit-ranger"] = json!(format!("LimitRanger plugin set: {}", notes.join("; ")));
    }
}

fn amounts(container: &Value, part: &str) -> Amounts {
    let map = container.pointer(&format!("/resources/{part}")).and_then(Value::as_object);
    map.into_iter().flatten().map(|(key, amount)| (key.clone(), quantity(amount))).collect()
}

fn quantity(amount: &Value) -> Quantity {
    match amount {
        Value::String(text) => Quantity::lenient(text),
        other => Quantity::lenient(&other.to_string()),
    }
}

/// Everything that is out of range. Pure.
fn violations(pod: &Value, limits: &[Value]) -> Vec<String> {
    let mut findings = Vec::new();
    for limit in limits {
        match value::text(limit, "/type") {
            "Container" => {
                for list in ["containers", "initContainers"] {
                    let containers = pod.pointer(&format!("/spec/{list}")).and_then(Value::as_array);
                    for container in containers.into_iter().flatten() {
                        let (requests, tops) = (amounts(container, "requests"), amounts(container, "limits"));
                        check_one(limit, "Container", &requests, &tops, &mut findings);
                    }
                }
            }
            "Pod" => {
                // Overhead does not count against a LimitRange.
                let spec = PodSpec { overhead: None, ..PodSpec::deserialize(&pod["spec"]).unwrap_or_default() };
                check_one(limit, "Pod", &effective_requests(&spec), &effective_limits(&spec), &mut findings);
            }
            _ => {}
        }
    }
    findings
}

/// Everything that a claim asks for out of range. Its own limits say nothing. Pure.
fn claim_violations(claim: &Value, limits: &[Value]) -> Vec<String> {
    const WHAT: &str = "PersistentVolumeClaim";
    let requests = amounts(claim.get("spec").unwrap_or(&Value::Null), "requests");
    let mut findings = Vec::new();
    for limit in limits.iter().filter(|limit| value::text(limit, "/type") == WHAT) {
        check_least(limit, WHAT, &requests, &Amounts::new(), &mut findings);
        for (resource, bound) in bounds(limit, "max") {
            let bounded = format!("maximum {resource} usage per {WHAT} is {}", shown(bound));
            match requests.get(resource) {
                None => findings.push(format!("{bounded}.  No request is specified")),
                Some(request) if request.nanos() > quantity(bound).nanos() => findings.push(format!("{bounded}, but request is {request}")),
                Some(_) => {}
            }
        }
    }
    findings
}

fn bounds<'a>(limit: &'a Value, key: &str) -> impl Iterator<Item = (&'a String, &'a Value)> {
    limit.get(key).and_then(Value::as_object).into_iter().flatten()
}

fn shown(amount: &Value) -> String {
    amount.as_str().map_or_else(|| amount.to_string(), str::to_owned)
}

fn check_least(limit: &Value, what: &str, requests: &Amounts, tops: &Amounts, findings: &mut Vec<String>) {
    for (resource, bound) in bounds(limit, "min") {
        let least = quantity(bound);
        match requests.get(resource) {
            None => findings.push(format!("minimum {resource} usage per {what} is {}.  No request is specified", shown(bound))),
            Some(request) if request.nanos() < least.nanos() => findings.push(format!(
                "minimum {resource} usage per {what} is {}, but request is {request}", shown(bound)
            )),
            Some(_) => {
                let below = tops.get(resource).filter(|top| top.nanos() < least.nanos());
                findings.extend(below.map(|top| format!("minimum {resource} usage per {what} is {}, but limit is {top}", shown(bound))));
            }
        }
    }
}

fn check_one(limit: &Value, what: &str, requests: &Amounts, tops: &Amounts, findings: &mut Vec<String>) {
    check_least(limit, what, requests, tops, findings);
    for (resource, bound) in bounds(limit, "max") {
        let most = quantity(bound);
        match tops.get(resource) {
            None => findings.push(format!("maximum {resource} usage per {what} is {}.  No limit is specified", shown(bound))),
            Some(top) if top.nanos() > most.nanos() => findings.push(format!(
                "maximum {resource} usage per {what} is {}, but limit is {top}", shown(bound)
            )),
            Some(_) => {
                let above = requests.get(resource).filter(|request| request.nanos() > most.nanos());
                findings.extend(above.map(|request| format!("maximum {resource} usage per {what} is {}, but request is {request}", shown(bound))));
            }
        }
    }
    for (resource, bound) in bounds(limit, "maxLimitRequestRatio") {
        let bounded = format!("{resource} max limit to request ratio per {what} is {}", shown(bound));
        let above_zero = |amounts: &Amounts| amounts.get(resource).filter(|amount| !amount.is_zero()).map(millis);
        match (above_zero(requests), above_zero(tops)) {
            (None, _) => findings.push(format!("{bounded}, but no request is specified or request is 0")),
            (_, None) => findings.push(format!("{bounded}, but no limit is specified or limit is 0")),
            // Kubernetes' steps, so that a ratio right at the bound is rounded the same way.
            (Some(request), Some(top)) if top / request * 1000.0 > millis(&quantity(bound)) => {
                findings.push(format!("{bounded}, but provided ratio is {:.6}", top / request));
            }
            _ => {}
        }
    }
}

/// A whole number, unlike the float of 350m.
fn millis(amount: &Quantity) -> f64 {
    (amount.in_millis().nanos() / 1_000_000) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fills_in_and_refuses() {
        let limits = [json!({"type": "Container", "default": {"cpu": "200m"}, "defaultRequest": {"cpu": "100m"},
            "max": {"cpu": "500m"}})];
        let mut pod = json!({"metadata": {}, "spec": {"containers": [{"name": "c"}]}});
        fill(&mut pod, &limits);
        assert_eq!(
            pod["spec"]["containers"][0]["resources"],
            json!({"limits": {"cpu": "200m"}, "requests": {"cpu": "100m"}})
        );
        assert_eq!(
            pod["metadata"]["annotations"]["kubernetes.io/limit-ranger"],
            "LimitRanger plugin set: cpu request for container c; cpu limit for container c"
        );
        assert!(violations(&pod, &limits).is_empty());
        pod["spec"]["containers"][0]["resources"] = json!({"limits": {"cpu": "600m"}});
        assert_eq!(violations(&pod, &limits), ["maximum cpu usage per Container is 500m, but limit is 600m"]);
    }

    #[test]
    fn a_pod_limit_counts_init_containers_sidecars_and_pod_level_resources() {
        let limits = [json!({"type": "Pod", "max": {"cpu": "1"}})];
        let cpu = |amount: &str| json!({"limits": {"cpu": amount}});
        let with = |field: &str, value: Value| violations(&json!({"spec": {"containers": [{"resources": cpu("1")}], field: value}}), &limits);
        let refused = ["maximum cpu usage per Pod is 1, but limit is 2"];
        assert_eq!(with("initContainers", json!([{"resources": cpu("2")}])), refused);
        assert_eq!(with("initContainers", json!([{"restartPolicy": "Always", "resources": cpu("1")}])), refused);
        assert_eq!(with("resources", cpu("2")), refused);
        assert!(with("overhead", json!({"cpu": "1"})).is_empty());
    }

    #[test]
    fn claims_are_held_to_their_limits() {
        let limits = [json!({"type": "Pod", "max": {"cpu": "1"}}),
            json!({"type": "PersistentVolumeClaim", "min": {"storage": "1Gi"}, "max": {"storage": "2Gi"}})];
        for (size, expected) in [
            ("1Gi", &[][..]),
            ("2Gi", &[]),
            ("1Mi", &["minimum storage usage per PersistentVolumeClaim is 1Gi, but request is 1Mi"]),
            ("5Gi", &["maximum storage usage per PersistentVolumeClaim is 2Gi, but request is 5Gi"]),
        ] {
            let claim = json!({"spec": {"resources": {"requests": {"storage": size}, "limits": {"storage": "9Gi"}}}});
            assert_eq!(claim_violations(&claim, &limits), expected, "{size}");
        }
        let nothing = claim_violations(&json!({"spec": {}}), &limits);
        assert_eq!(nothing[1], "maximum storage usage per PersistentVolumeClaim is 2Gi.  No request is specified");
    }

    #[test]
    fn a_bound_is_reported_once() {
        let amounts = json!({"cpu": "1m", "memory": "2Gi"});
        let pod = json!({"spec": {"containers": [{"resources": {"requests": amounts, "limits": amounts}}]}});
        assert_eq!(violations(&pod, &[json!({"type": "Container", "min": {"cpu": "1"}, "max": {"memory": "1Gi"}})]), [
            "minimum cpu usage per Container is 1, but request is 1m",
            "maximum memory usage per Container is 1Gi, but limit is 2Gi",
        ]);
    }
}
