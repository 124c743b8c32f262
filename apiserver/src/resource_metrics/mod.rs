//! `metrics.k8s.io/v1beta1`: what nodes and pods use now, as `kubectl top` and autoscalers ask for it.
//!
//! Nothing of it is stored: each answer comes from the node agents, asked at that moment. An APIService that leads the
//! version to a server in the cluster (a metrics server) takes it over. [`document`] says what the objects look like.
//!
//! Limits: CPU is what was used since the last question, at most a minute ago, else during one second. A node whose agent
//! does not answer is left out of lists, with its pods.

pub mod document;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use balsa_api::status::{ApiError, ApiResult};
use futures::StreamExt as _;
use http::{Response, StatusCode};
use serde_json::Value;

use crate::authz::rbac::Attributes;
use crate::pipeline::read::Version;
use crate::request::Target;
use crate::rest::answer::Answer;
use crate::rest::route::ResourcePath;
use crate::rest::{Exchange, Rest, resource};
use crate::watch_cache::object::Object;
use crate::watch_cache::selection::Selection;

/// Nodes that are asked at the same time.
const PARALLEL: usize = 32;
/// How long one node may take.
const PATIENCE: Duration = Duration::from_secs(10);

/// Whether a path is in this group.
pub fn is_ours(group: &str, version: &str) -> bool {
    (group, version) == (document::GROUP, document::VERSION)
}

impl Rest {
    /// Answers a request for objects of the group.
    pub(crate) async fn resource_metrics(
        &self,
        exchange: &Exchange,
        path: &ResourcePath,
        asked: &Attributes,
    ) -> ApiResult<Response<Body>> {
        self.api.authorize(&exchange.call.caller, asked).await?;
        let known = matches!((path.resource.as_str(), path.namespace.is_empty()), ("nodes", true) | ("pods", _));
        if !known || !path.subresource.is_empty() {
            return Err(ApiError::no_such_path());
        }
        let answered = match asked.verb.as_str() {
            "get" => self.one(path).await?,
            "list" => self.all(exchange, path).await?,
            _ => return Err(ApiError::method_not_allowed(&resource::gvr(path))),
        };
        Ok(Answer::value(StatusCode::OK, answered).into_response(exchange.accepted))
    }

    async fn one(&self, path: &ResourcePath) -> ApiResult<Value> {
        let kind = balsa_api::kinds::find("", "v1", &path.resource).ok_or_else(ApiError::no_such_path)?;
        let target = Target { kind, namespace: &path.namespace, name: &path.name };
        let object = self.api.get(target, Version::Newest).await?.value;
        let is_node = path.resource == "nodes";
        let node = if is_node { path.name.as_str() } else { balsa_api::cursor::text(&object, "spec.nodeName") };
        let summary = self.summary(node).await.unwrap_or_default();
        let now = balsa_process::clock::now();
        let metrics = if is_node { document::of_node(&object, &summary, now) } else { document::of_pod(&object, &summary, now) };
        metrics.ok_or_else(|| ApiError::not_found(&resource::gvr(path), &path.name))
    }

    async fn all(&self, exchange: &Exchange, path: &ResourcePath) -> ApiResult<Value> {
        let kind = balsa_api::kinds::find("", "v1", &path.resource).ok_or_else(ApiError::no_such_path)?;
        let (labels, fields) = (exchange.query.get("labelSelector"), exchange.query.get("fieldSelector"));
        let selection = Selection::parse(kind, &path.namespace, labels, fields)?;
        let objects: Vec<Arc<Object>> =
            self.api.cache(kind)?.list(&path.namespace).into_iter().filter(|object| selection.matches(object)).collect();
        let is_node = path.resource == "nodes";
        let node_of = |object: &Object| if is_node { object.name.to_string() } else { object.field(kind, "spec.nodeName").to_owned() };
        let nodes: BTreeSet<String> = objects.iter().map(|object| node_of(object)).filter(|node| !node.is_empty()).collect();
        let ask = |node: String| async move { (node.clone(), self.summary(&node).await.unwrap_or_default()) };
        let summaries: BTreeMap<String, Value> =
            futures::stream::iter(nodes).map(ask).buffer_unordered(PARALLEL).collect().await;
        let now = balsa_process::clock::now();
        let items = objects.iter().filter_map(|object| {
            let (summary, value) = (summaries.get(&node_of(object))?, object.value());
            if is_node { document::of_node(&value, summary, now) } else { document::of_pod(&value, summary, now) }
        });
        Ok(document::list(if is_node { "NodeMetrics" } else { "PodMetrics" }, items.collect()))
    }

    /// What a node's agent says of what is used there; `None` where it says nothing.
    async fn summary(&self, node: &str) -> Option<Value> {
        let asked = tokio::time::timeout(PATIENCE, self.ask_node(node, "stats/summary")).await;
        match asked {
            Ok(Ok(answer)) if answer.status == 200 => serde_json::from_slice(&answer.body).ok(),
            Ok(Ok(answer)) => {
                tracing::debug!(node, status = answer.status, "cannot fetch node metrics");
                None
            }
            Ok(Err(error)) => {
                tracing::debug!(node, error = error.message, "cannot fetch node metrics");
                None
            }
            Err(_) => None,
        }
    }
}
