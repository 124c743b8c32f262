//! Objects live only in namespaces that exist and are not on their way out; some namespaces never go.

use std::sync::Arc;

use balsa_api::kind::Kind;
use balsa_api::meta::GroupVersionResource;
use balsa_api::status::{ApiError, ApiResult};
use serde_json::Value;

use super::context::Context;
use crate::request::{Operation, Review, Target};
use crate::value;

/// Namespaces that may not be deleted.
const IMMORTAL: [&str; 3] = ["default", "kube-system", "kube-public"];

fn namespaces() -> GroupVersionResource {
    GroupVersionResource::new("", "v1", "namespaces")
}

/// Creating needs a living namespace.
pub async fn admit(cx: &Context<'_>, review: &Review<'_>) -> ApiResult<()> {
    if review.operation != Operation::Create || !review.target.kind.namespaced() {
        return Ok(());
    }
    // A review is a question, not an object in the namespace.
    if review.target.kind.names().plural == "localsubjectaccessreviews" {
        return Ok(());
    }
    check_living(cx, review.target.kind, review.target.namespace, review.target.name).await
}

/// 404 for a missing namespace, 403 for one that is terminating.
pub async fn check_living(cx: &Context<'_>, kind: &dyn Kind, namespace: &str, name: &str) -> ApiResult<()> {
    let Some(namespace_kind) = balsa_api::kinds::find("", "v1", "namespaces") else { return Ok(()) };
    if !is_terminating(&*find(cx, namespace).await?) {
        return Ok(());
    }
    let target = Target { kind: namespace_kind, namespace: "", name: namespace };
    // The cache may be behind a namespace of the same name that was made anew.
    let found = cx.reader.fetch(target).await?.ok_or_else(|| ApiError::not_found(&namespaces(), namespace))?;
    if is_terminating(&found.value) { Err(terminating(kind, namespace, name)) } else { Ok(()) }
}

/// The namespace, as the cache has it; 404 where there is none.
pub async fn find(cx: &Context<'_>, namespace: &str) -> ApiResult<Arc<Value>> {
    let kind = balsa_api::kinds::find("", "v1", "namespaces").ok_or_else(ApiError::no_such_path)?;
    let found = cx.reader.lookup_shared(Target { kind, namespace: "", name: namespace }).await?;
    found.ok_or_else(|| ApiError::not_found(&namespaces(), namespace))
}

fn is_terminating(namespace: &Value) -> bool {
    value::is_deleting(namespace) || value::text(namespace, "/status/phase") == "Terminating"
}

fn terminating(kind: &dyn Kind, namespace: &str, name: &str) -> ApiError {
    let detail = format!("unable to create new content in namespace {namespace} because it is being terminated");
    ApiError::forbidden(&kind.gvr(), name, &detail).with_cause(
        "NamespaceTerminating",
        format!("namespace {namespace} is being terminated"),
        "metadata.namespace",
    )
}

/// Some namespaces may not be deleted. Pure.
pub fn protect(review: &Review<'_>) -> ApiResult<()> {
    if review.operation == Operation::Delete && review.is("namespaces") && IMMORTAL.contains(&review.target.name) {
        let detail = "this namespace may not be deleted";
        return Err(ApiError::forbidden(&namespaces(), review.target.name, detail));
    }
    Ok(())
}
