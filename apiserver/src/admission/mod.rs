//! Admission: what the cluster, not the type, has to say about a write. One plug-in per file; order as in Kubernetes.
//!
//! A plug-in's decision is a pure function over the object and what was looked up for it; the looking-up is here.

pub mod certificates;
pub mod classes;
pub mod claim_status;
pub mod context;
pub mod device_admin;
pub mod hooks;
pub mod limit_ranger;
pub mod namespace_lifecycle;
pub mod node_restriction;
mod pod_certificates;
pub mod pod_node_selector;
pub mod pod_resize;
pub mod pod_security;
pub mod priority;
pub mod quota_charges;
pub mod resource_quota;
pub mod runtime_class;
pub mod service_account;
pub mod stamps;
pub mod storage_protection;
pub mod switches;
pub mod tolerations;
pub mod topology;

use balsa_api::status::ApiResult;
use futures::future::BoxFuture;
use serde_json::{Value, json};

use crate::request::{Operation, Review, Target};
use crate::value;
use context::Context;
use hooks::Hooks;
use switches::PlugIn;

/// Fills in what the cluster decides: its own plug-ins, then what its users configured. What the latter change is put to
/// all of them once more.
pub fn mutate<'a>(
    cx: &'a Context<'_>,
    hooks: &'a Hooks,
    review: &'a Review<'_>,
    object: &'a mut Value,
) -> BoxFuture<'a, ApiResult<()>> {
    Box::pin(async move {
        let name = shown_name(review.target.name, object).to_owned();
        let named = Review { target: Target { name: &name, ..review.target }, ..*review };
        let mut rounds = hooks::rounds::Rounds::default();
        loop {
            plug_ins(cx, &named, object).await?;
            hooks::mutate(cx, hooks, review, object, &mut rounds).await?;
            if rounds.second || !rounds.wanted {
                return Ok(());
            }
            rounds.second = true;
        }
    })
}

/// Admits a binding, an eviction or a token request, and returns it as webhooks and policies leave it.
pub async fn post(cx: &Context<'_>, hooks: &Hooks, review: &Review<'_>, object: Value) -> ApiResult<Value> {
    if cx.has(PlugIn::NamespaceLifecycle) {
        namespace_lifecycle::admit(cx, review).await?;
    }
    hooks::post(cx, hooks, review, object).await
}

/// The name in messages: what is yet to be named goes by the prefix of its name. Pure.
fn shown_name<'a>(name: &'a str, object: &'a Value) -> &'a str {
    [name, value::text(object, "/metadata/generateName")].into_iter().find(|name| !name.is_empty()).unwrap_or("Unknown")
}

async fn plug_ins(cx: &Context<'_>, review: &Review<'_>, object: &mut Value) -> ApiResult<()> {
    if cx.has(PlugIn::NamespaceLifecycle) {
        namespace_lifecycle::admit(cx, review).await?;
    }
    // What is new is stamped when its kind has prepared it.
    if review.operation != Operation::Create {
        stamps::stamp(review, object);
    }
    if review.creates("nodes") && cx.has(PlugIn::TaintNodesByCondition) {
        taint_new_node(object);
    }
    if (review.creates("pods") || pod_resize::is_resize(review)) && cx.has(PlugIn::LimitRanger) {
        limit_ranger::default(cx, review, object)?;
    }
    if review.creates("pods") {
        if cx.has(PlugIn::ServiceAccount) {
            service_account::admit(cx, review, object).await?;
        }
        pod_node_selector::admit(cx, review, object).await?;
        if cx.has(PlugIn::Priority) {
            priority::admit(cx, review, object)?;
        }
    }
    if let Some(old) = review.old.filter(|_| review.is("pods") && cx.has(PlugIn::Priority)) {
        priority::keep(object, old);
    }
    if review.is("pods") && cx.has(PlugIn::DefaultTolerationSeconds) {
        tolerations::add_defaults(object);
    }
    classes::fill_in(cx, review, object);
    if cx.has(PlugIn::StorageObjectInUseProtection) {
        storage_protection::admit(review, object);
    }
    if review.creates("pods") {
        if cx.has(PlugIn::RuntimeClass) {
            runtime_class::admit(cx, review, object).await?;
        }
        let node = value::text(object, "/spec/nodeName").to_owned();
        topology::label(cx, &node, object);
    }
    Ok(())
}

/// Refuses what the cluster does not allow.
pub fn validate<'a>(
    cx: &'a Context<'_>,
    hooks: &'a Hooks,
    review: &'a Review<'_>,
    object: &'a Value,
) -> BoxFuture<'a, ApiResult<()>> {
    Box::pin(async move {
        if cx.has(PlugIn::NamespaceLifecycle) {
            namespace_lifecycle::protect(review)?;
        }
        if cx.has(PlugIn::NodeRestriction) {
            node_restriction::admit(cx, review, object).await?;
        }
        if review.operation != Operation::Delete {
            let resizes = pod_resize::is_resize(review);
            let claims = review.is("persistentvolumeclaims") && !review.old.is_some_and(value::is_deleting);
            if (review.creates("pods") || resizes || claims) && cx.has(PlugIn::LimitRanger) {
                limit_ranger::check(cx, review, object)?;
            }
            if cx.has(PlugIn::ServiceAccount) {
                service_account::check_secrets(cx, review, object).await?;
            }
            if cx.has(PlugIn::Priority) {
                priority::check_default(cx, review, object).await?;
            }
            if resizes {
                pod_resize::admit(cx, review, object).await?;
            }
            if cx.has(PlugIn::PodSecurity) {
                pod_security::admit(cx, review, object).await?;
            }
            certificates::admit(cx, review, object)?;
            claim_status::admit(cx, review, object)?;
            device_admin::admit(cx, review, object).await?;
            classes::check_growth(cx, review, object)?;
            if review.creates("pods") && cx.has(PlugIn::RuntimeClass) {
                runtime_class::check(cx, review, object).await?;
            }
        }
        if review.operation != Operation::Delete {
            hooks::validate(cx, hooks, review, object).await?;
        }
        if cx.has(PlugIn::ResourceQuota) {
            resource_quota::admit(cx, review, object).await?;
        }
        Ok(())
    })
}

/// A node that nobody has looked at yet gets no pods. Pure.
fn taint_new_node(node: &mut Value) {
    let taint = json!({"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"});
    let spec = value::member(node, "spec");
    let Some(taints) = value::list(spec, "taints") else { return };
    let there = taints.iter().any(|own| own["key"] == taint["key"] && own["effect"] == taint["effect"]);
    if !there {
        taints.push(taint);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_node_is_tainted_once() {
        let mut node = json!({"metadata": {"name": "n"}});
        taint_new_node(&mut node);
        taint_new_node(&mut node);
        assert_eq!(node["spec"]["taints"], json!([{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]));
    }
}
