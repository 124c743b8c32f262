//! What webhooks and policies need besides the request: its namespace, and its objects in the version that a rule matched.

use balsa_api::meta::GroupVersionKind;
use balsa_api::status::{ApiError, ApiResult};
use serde_json::Value;

use super::matching::{self, Hit, NamespaceLabels};
use super::request::Asked;
use crate::admission::context::Context;
use crate::request::{Review, Target};
use crate::storage::faces;

/// What is looked up once for a request.
pub struct Around {
    /// The labels of its namespace.
    pub labels: NamespaceLabels,
    /// The namespace.
    pub namespace: Option<Value>,
    /// Other names of its resource.
    pub equivalents: Vec<Hit>,
}

/// Looks up the namespace and the equivalent resources.
pub(super) async fn look_around(cx: &Context<'_>, review: &Review<'_>, asked: &Asked<'_>) -> ApiResult<Around> {
    let equivalents = matching::equivalents(review.target.kind, review.subresource, &cx.reader.kinds.all());
    if matching::labels_own_namespace(asked) {
        let labels = asked.object.as_ref().map(|object| Ok(matching::labels_of(object)));
        return Ok(Around { labels, namespace: None, equivalents });
    }
    if asked.namespace.is_empty() {
        return Ok(Around { labels: None, namespace: None, equivalents });
    }
    let Some(kind) = balsa_api::kinds::find("", "v1", "namespaces") else {
        return Ok(Around { labels: None, namespace: None, equivalents });
    };
    let target = Target { kind, namespace: "", name: &asked.namespace };
    let found = cx.reader.lookup(target).await?.map(|found| found.value);
    let labels = found.as_ref().map(matching::labels_of).ok_or_else(|| target.not_found());
    // A namespace has no namespace around it.
    let namespace = found.filter(|_| asked.resource.resource != "namespaces");
    Ok(Around { labels: Some(labels), namespace, equivalents })
}

/// The request with its objects as the rule that matched names them.
pub(super) async fn convert<'a>(cx: &Context<'_>, asked: &Asked<'a>, hit: &Hit) -> ApiResult<Asked<'a>> {
    let mut shown = asked.clone();
    if hit.kind != asked.kind {
        for object in shown.object.iter_mut().chain(&mut shown.old) {
            *object = converted(cx, object.take(), &asked.kind, &hit.kind).await?;
        }
    }
    Ok(shown)
}

/// A changed object in the request's own kind.
pub(super) async fn convert_back(cx: &Context<'_>, object: Value, shown: &Asked<'_>, asked: &Asked<'_>) -> ApiResult<Value> {
    let before = shown.object.as_ref().map_or("", |object| crate::value::text(object, "/apiVersion"));
    let (group, version) = before.rsplit_once('/').unwrap_or(("", before));
    let from = GroupVersionKind::new(group, version, &asked.kind.kind);
    if before.is_empty() || from == asked.kind {
        return Ok(object);
    }
    converted(cx, object, &from, &asked.kind).await
}

/// An object of one version as that of another.
async fn converted(cx: &Context<'_>, object: Value, from: &GroupVersionKind, to: &GroupVersionKind) -> ApiResult<Value> {
    let find = |of: &GroupVersionKind| {
        let found = cx.reader.kinds.find_kind(&of.group, &of.version, &of.kind);
        found.ok_or_else(|| ApiError::internal(format!("unable to convert to {}: unknown kind", of.api_version())))
    };
    let (source, target) = (find(from)?, find(to)?);
    if let Some(custom) = target.custom() {
        let all = cx.reader.converter.convert(custom, vec![object], &to.api_version()).await?;
        return all.into_iter().next().ok_or_else(|| ApiError::internal("conversion returned no object"));
    }
    let stored = faces::to_stored(&*source, &object).unwrap_or(object);
    let mut object = faces::from_stored(&*target, stored);
    crate::value::set_type(&mut object, &*target);
    Ok(object)
}

/// The refusal of a request for a reason of its own: `pods "x" is forbidden: DETAIL`.
pub(super) fn forbidden(asked: &Asked<'_>, detail: &str) -> ApiError {
    ApiError::forbidden(&asked.resource, &asked.shown_name(), detail)
}
