//! ResourceQuotas: how much of what a namespace may hold. Counting what there is is the quota controller's work; here a
//! write is checked against, and added to, the last count.

use std::sync::Arc;
use std::time::Duration;

use balsa_api::pod::is_pod_level_resource;
use balsa_api::quantity::Quantity;
use balsa_api::quota::{self, Amounts};
use balsa_api::status::{ApiError, ApiResult};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::context::Context;
use super::quota_charges::{self, add};
use super::switches::PlugIn;
use crate::request::{Charge, Operation, Review};
use crate::value;

/// Namespaces younger than this are new.
const NEW: SignedDuration = SignedDuration::from_secs(3);

/// How far the cache may lag when a write to a new namespace is admitted. [`wait_until_in_force`] makes up for it, so the rare
/// creation of a quota pays in place of a store read for every other write.
const MAX_LAG: Duration = Duration::from_millis(50);

/// Delays the response for a new namespace's quota or LimitRange, until [`wait_for_first_quotas`] finds it on every API server. That
/// waits only while the namespace has no quota, so a later limit takes effect as the caches receive it, as in Kubernetes.
pub async fn wait_until_in_force(cx: &Context<'_>, review: &Review<'_>) {
    let is_limit = review.creates("resourcequotas") || review.creates("limitranges");
    if is_limit && is_new(cx, review.target.namespace, review.call.now).unwrap_or(true) {
        tokio::time::sleep(MAX_LAG).await;
    }
}

/// In a new namespace without quotas, waits for those that the cache may lack. A create does so before admission, while its
/// object is still small.
pub async fn wait_for_first_quotas(cx: &Context<'_>, review: &Review<'_>) -> ApiResult<()> {
    let Some(kind) = balsa_api::kinds::find("", "v1", "resourcequotas") else { return Ok(()) };
    let (target, is_enabled) = (review.target, cx.has(PlugIn::ResourceQuota));
    let has_none = is_enabled && target.kind.namespaced() && cx.reader.cache(kind)?.list(target.namespace).is_empty();
    if has_none && is_new(cx, target.namespace, review.call.now)? { cx.reader.catch_up_within(MAX_LAG).await } else { Ok(()) }
}

/// An object that is written, and what it costs.
struct Request<'a> {
    plural: &'a str,
    object: &'a Value,
    usage: Amounts,
    /// For an update: the object before it, and what that cost.
    before: Option<(&'a Value, Amounts)>,
}

impl Request<'_> {
    /// What it adds to a quota; `None` if the quota does not cover it. Pure.
    fn addition(&self, quota: &Value) -> Option<Amounts> {
        let covers = |object| !quota::is_scoped(quota) || (quota::scoped_resource(quota) == self.plural && quota::in_scope(quota, object));
        if !covers(self.object) {
            return None;
        }
        match &self.before {
            Some((old, usage)) if covers(old) => Some(growth(&self.usage, usage)),
            _ => Some(self.usage.clone()),
        }
    }
}

/// Whether a write can make an object cost more, or move it into the scope of a quota. Pure.
fn can_add_usage(review: &Review<'_>, object: &Value) -> bool {
    let has_deadline = |pod: &Value| !pod["spec"]["activeDeadlineSeconds"].is_null();
    match (review.operation, review.old) {
        (Operation::Create, _) => review.subresource.is_empty(),
        (Operation::Update, Some(old)) if review.is("pods") => has_deadline(old) != has_deadline(object),
        (Operation::Update, Some(old)) if review.is("services") || review.is("persistentvolumeclaims") => old["spec"] != object["spec"],
        _ => super::pod_resize::is_resize(review),
    }
}

/// Charges every quota of the namespace that covers the object, or none if one of them refuses it.
pub async fn admit(cx: &Context<'_>, review: &Review<'_>, object: &Value) -> ApiResult<()> {
    let target = review.target;
    if !target.kind.namespaced() || !can_add_usage(review, object) {
        return Ok(());
    }
    let Some(kind) = balsa_api::kinds::find("", "v1", "resourcequotas") else { return Ok(()) };
    if review.operation != Operation::Create {
        wait_for_first_quotas(cx, review).await?;
    }
    let cache = cx.reader.cache(kind)?;
    let read_quotas = || cache.list(target.namespace).iter().map(|quota| quota.shared_value()).collect::<Vec<_>>();
    let mut quotas = read_quotas();
    if quotas.iter().any(|quota| quota.pointer("/status/hard").is_none()) {
        // Another apiserver may have heard of its first count, and its client of that.
        cx.reader.catch_up().await?;
        quotas = read_quotas();
    }
    if quotas.is_empty() {
        return Ok(());
    }
    let names = target.kind.names();
    let usage = |object| quota::usage(names.group, names.plural, object, review.call.now);
    let plural = if names.group.is_empty() { names.plural } else { "" };
    let request = Request { plural, object, usage: usage(object), before: review.old.map(|old| (old, usage(old))) };
    let refuse = |detail: String| ApiError::forbidden(&target.kind.gvr(), target.name, &detail);
    let due = charges(&quotas, &request, &target.key(), &review.call.charges.lock()).map_err(refuse)?;
    if review.call.dry_run || due.is_empty() {
        return Ok(());
    }
    quota_charges::pay(cx, review.call, kind, target.namespace, &due).await?.map_err(refuse)?;
    review.call.charges.lock().extend(due);
    Ok(())
}

/// What has to be added to which quota, or the first refusal. `paid` was added by an earlier try of this request. Pure.
fn charges(quotas: &[Arc<Value>], request: &Request<'_>, key: &str, paid: &[Charge]) -> Result<Vec<Charge>, String> {
    let mut due = Vec::new();
    for quota in quotas {
        let Some(usage) = request.addition(quota) else { continue };
        let this = Charge { quota: value::name(quota).to_owned(), key: key.to_owned(), usage };
        if !paid.contains(&this) && charge(quota, request, &this.usage)?.is_some() {
            due.push(this);
        }
    }
    Ok(due)
}

/// Whether a namespace was made a moment ago: quotas come with it.
fn is_new(cx: &Context<'_>, namespace: &str, now: Timestamp) -> ApiResult<bool> {
    let Some(kind) = balsa_api::kinds::find("", "v1", "namespaces") else { return Ok(false) };
    let Some(found) = cx.reader.cache(kind)?.get("", namespace) else { return Ok(true) };
    let created = value::text(&found.shared_value(), "/metadata/creationTimestamp").parse::<Timestamp>();
    Ok(created.is_ok_and(|created| now.duration_since(created) < NEW))
}

/// What an object costs more than before; what it gives back is counted later. Pure.
fn growth(new: &Amounts, old: &Amounts) -> Amounts {
    let mut grown = Amounts::new();
    for (key, amount) in new {
        let more = amount.minus(old.get(key).unwrap_or(&Quantity::ZERO));
        if !more.is_negative() && !more.is_zero() {
            grown.insert(key.clone(), more);
        }
    }
    grown
}

fn amounts(container: &Value, part: &str) -> Amounts {
    let map = container.pointer(&format!("/resources/{part}")).and_then(Value::as_object);
    let text = |amount: &Value| amount.as_str().map_or_else(|| amount.to_string(), str::to_owned);
    map.into_iter().flatten().map(|(key, amount)| (key.clone(), Quantity::lenient(&text(amount)))).collect()
}

/// The quota with `usage` added; `None`: it limits none of that. Pure.
fn charge(quota: &Value, request: &Request<'_>, usage: &Amounts) -> Result<Option<Value>, String> {
    let name = value::name(quota);
    // Until the quota's controller has looked at it, a quota limits nothing.
    let Some(hard) = quota.pointer("/status/hard").and_then(Value::as_object) else { return Ok(None) };
    if request.plural == "pods" {
        require(name, hard, request.object)?;
    }
    add(quota, usage)
}

/// A quota on compute makes every container say what it needs, unless the pod says it as a whole.
fn require(name: &str, hard: &serde_json::Map<String, Value>, object: &Value) -> Result<(), String> {
    let mut of_pod = ["requests", "limits"].into_iter().flat_map(|part| amounts(&object["spec"], part).into_keys());
    if of_pod.any(|resource| is_pod_level_resource(&resource)) {
        return Ok(());
    }
    let mut missing = Vec::new();
    for key in hard.keys() {
        let (part, resource) = match key.as_str() {
            "cpu" | "memory" => ("requests", key.as_str()),
            other => match other.split_once('.') {
                Some((part @ ("requests" | "limits"), resource @ ("cpu" | "memory"))) => (part, resource),
                _ => continue,
            },
        };
        let containers = ["/spec/containers", "/spec/initContainers"].map(|path| object.pointer(path).and_then(Value::as_array));
        let mut without: Vec<String> = containers
            .into_iter()
            .flatten()
            .flatten()
            .filter(|container| !amounts(container, part).contains_key(resource))
            .map(|container| value::text(container, "/name").to_owned())
            .collect();
        without.sort();
        if !without.is_empty() {
            missing.push(format!("{key} for: {}", without.join(",")));
        }
    }
    if missing.is_empty() { Ok(()) } else { Err(format!("failed quota: {name}: must specify {}", missing.join("; "))) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn quota(hard: Value, used: Value) -> Value {
        json!({"metadata": {"name": "q1"}, "spec": {"hard": hard}, "status": {"hard": hard, "used": used}})
    }

    fn charge(quota: &Value, object: &Value, usage: &Amounts) -> Result<Option<Value>, String> {
        let request = Request { plural: "pods", object, usage: usage.clone(), before: None };
        super::charge(quota, &request, usage)
    }

    #[test]
    fn a_full_quota_refuses_with_numbers() {
        let usage = Amounts::from([("pods".to_owned(), Quantity::lenient("1"))]);
        let pod = json!({"spec": {"containers": []}});
        let charged = charge(&quota(json!({"pods": "5"}), json!({"pods": "4"})), &pod, &usage).unwrap().unwrap();
        assert_eq!(charged["status"]["used"]["pods"], "5");
        assert_eq!(
            charge(&charged, &pod, &usage).unwrap_err(),
            "exceeded quota: q1, requested: pods=1, used: pods=5, limited: pods=5"
        );
    }

    #[test]
    fn a_quota_that_nobody_has_counted_for_limits_nothing() {
        let usage = Amounts::from([("secrets".to_owned(), Quantity::lenient("1"))]);
        let (new, secret) = (json!({"metadata": {"name": "q1"}, "spec": {"hard": {"secrets": "0"}}}), json!({}));
        assert_eq!(charge(&new, &secret, &usage), Ok(None));
        let error = charge(&quota(json!({"secrets": "1"}), json!({})), &secret, &usage).unwrap_err();
        assert_eq!(error, "status unknown for quota: q1, resources: secrets");
    }

    #[test]
    fn a_quota_on_compute_wants_requests() {
        let usage = Amounts::from([("pods".to_owned(), Quantity::lenient("1"))]);
        let pod = json!({"spec": {"containers": [{"name": "c"}]}});
        assert_eq!(
            charge(&quota(json!({"requests.cpu": "1"}), json!({})), &pod, &usage).unwrap_err(),
            "failed quota: q1: must specify requests.cpu for: c"
        );
        let container = json!({"name": "c", "resources": {"requests": {"cpu": "1m"}}});
        let pod = json!({"spec": {"containers": [container], "initContainers": [{"name": "setup"}]}});
        let error = charge(&quota(json!({"requests.cpu": "1"}), json!({})), &pod, &usage).unwrap_err();
        assert_eq!(error, "failed quota: q1: must specify requests.cpu for: setup");
        let pod = json!({"spec": {"containers": [{"name": "web"}, {"name": "log"}], "initContainers": [{"name": "setup"}]}});
        let error = charge(&quota(json!({"requests.cpu": "1"}), json!({})), &pod, &usage).unwrap_err();
        assert_eq!(error, "failed quota: q1: must specify requests.cpu for: log,setup,web");
    }
}
