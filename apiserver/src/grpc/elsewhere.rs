//! What is not kept here: `metrics.k8s.io`, and what other servers in the cluster serve. They are asked for as a
//! REST client asks, with everything that belongs to it: who may, whose turn it is, the audit log.

use std::sync::Arc;

use axum::body::Body;
use balsa_api::cursor::{list, text};
use balsa_api::status::ApiError;
use balsa_proto::api::{DeleteRequest, DeleteResponse, ListRequest, ListResponse, Object, Resource};
use http::Method;
use http_body_util::{BodyExt as _, Limited};
use serde_json::{Value, json};

use crate::authn::Caller;
use crate::rest::{Peer, Rest};

/// Longer answers are refused.
const MOST: usize = 64 << 20;

/// Text as a URL's query holds it.
fn encoded(text: &str) -> String {
    balsa_process::query::percent_encoded(text, b"-_.~")
}

/// The URL of a list. A custom metric is a path such as `pods/*/requests`, and has a selector of series in place of one of fields.
fn path(resource: &Resource, request: &ListRequest) -> String {
    let within = if request.namespace.is_empty() { String::new() } else { format!("namespaces/{}/", encoded(&request.namespace)) };
    let [group, version] = [&resource.group, &resource.version].map(|part| encoded(part));
    let is_custom_metric = group == "custom.metrics.k8s.io";
    let plural = if is_custom_metric { resource.resource.split('/').map(encoded).collect::<Vec<_>>().join("/") } else { encoded(&resource.resource) };
    let given = [
        ("labelSelector", request.label_selector.clone()),
        (if is_custom_metric { "metricLabelSelector" } else { "fieldSelector" }, request.field_selector.clone()),
        ("limit", if request.limit == 0 { String::new() } else { request.limit.to_string() }),
        ("continue", request.continue_token.clone()),
        ("resourceVersion", request.resource_version.clone()),
    ];
    let given = given.iter().filter(|(_, value)| !value.is_empty());
    let query: Vec<String> = given.map(|(key, value)| format!("{key}={}", encoded(value))).collect();
    format!("/apis/{group}/{version}/{within}{plural}?{}", query.join("&"))
}

fn object(resource: &Resource, kind: &str, item: &Value) -> Object {
    // Clients expect metadata, which the values of metrics lack.
    let mut body = item.clone();
    if let Some(fields) = body.as_object_mut() {
        fields.entry("metadata").or_insert_with(|| json!({}));
    }
    Object {
        group: resource.group.clone(),
        version: resource.version.clone(),
        kind: kind.to_owned(),
        namespace: text(item, "metadata.namespace").to_owned(),
        name: text(item, "metadata.name").to_owned(),
        revision: text(item, "metadata.resourceVersion").parse().unwrap_or(0),
        body: body.to_string().into(),
    }
}

/// What another server serves in one version of its group, each named after its resource.
fn resources(resource: &Resource, found: &Value) -> ListResponse {
    let one = |item: &Value| {
        let mut item = item.clone();
        item["metadata"] = json!({"name": text(&item, "name")});
        object(resource, text(&item, "kind"), &item)
    };
    ListResponse { items: list(found, "resources").iter().map(one).collect(), ..ListResponse::default() }
}

/// Asks other servers on behalf of a caller.
pub struct Elsewhere<'a> {
    /// Knows the way.
    pub rest: &'a Arc<Rest>,
    /// The caller.
    pub caller: Caller,
    /// Plaintext on loopback: the caller is administrator.
    pub plaintext: bool,
}

impl Elsewhere<'_> {
    async fn ask(self, method: Method, path: &str) -> Result<Value, ApiError> {
        let peer = if self.plaintext { Peer::Loopback } else { Peer::Certified(self.caller) };
        let asked = http::Request::builder().method(method).uri(path).header(http::header::ACCEPT, "application/json").body(Body::empty());
        let asked = asked.map_err(|error| ApiError::bad_request(error.to_string()))?;
        let answer = self.rest.clone().handle(peer, asked).await;
        let code = answer.status();
        let body = Limited::new(answer.into_body(), MOST).collect().await;
        let body = body.map_err(|error| ApiError::unavailable(&format!("invalid response from the aggregated API server: {error}")))?.to_bytes();
        if !code.is_success() {
            // A path that is not served at all is answered in plain text.
            let bare = || match code.as_u16() {
                404 => ApiError::no_such_path(),
                _ => ApiError::unavailable(format!("the aggregated API answered {code}: {:.300}", String::from_utf8_lossy(&body).trim())),
            };
            return Err(ApiError::from_json(&body).unwrap_or_else(bare));
        }
        serde_json::from_slice(&body).map_err(|error| ApiError::unavailable(&error.to_string()))
    }

    /// Lists objects; without a resource's name, the resources themselves.
    pub async fn list(self, request: &ListRequest) -> Result<ListResponse, ApiError> {
        let resource = request.resource.clone().unwrap_or_default();
        if resource.resource.is_empty() {
            let path = format!("/apis/{}/{}", encoded(&resource.group), encoded(&resource.version));
            return Ok(resources(&resource, &self.ask(Method::GET, &path).await?));
        }
        let found = self.ask(Method::GET, &path(&resource, request)).await.map_err(|error| match error.code {
            // A client would take 503 for a failure of this API server, and try the others until its deadline.
            503 if resource.group.ends_with("metrics.k8s.io") => ApiError { code: 502, ..error },
            _ => error,
        })?;
        let kind = text(&found, "kind").trim_end_matches("List").to_owned();
        Ok(ListResponse {
            items: list(&found, "items").iter().map(|item| object(&resource, &kind, item)).collect(),
            revision: text(&found, "metadata.resourceVersion").parse().unwrap_or(0),
            continue_token: text(&found, "metadata.continue").to_owned(),
        })
    }

    /// Deletes an object. Whether it is gone the next list tells.
    pub async fn delete(self, request: &DeleteRequest) -> Result<DeleteResponse, ApiError> {
        let resource = request.resource.clone().unwrap_or_default();
        let list = ListRequest { namespace: request.namespace.clone(), ..ListRequest::default() };
        let path = format!("{}/{}", path(&resource, &list).trim_end_matches('?'), encoded(&request.name));
        self.ask(Method::DELETE, &path).await?;
        Ok(DeleteResponse::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_of_a_list() {
        let resource = Resource { group: "metrics.k8s.io".into(), version: "v1beta1".into(), resource: "pods".into() };
        let request = ListRequest { namespace: "a".into(), label_selector: "app=web,x in (1)".into(), ..ListRequest::default() };
        let wanted = "/apis/metrics.k8s.io/v1beta1/namespaces/a/pods?labelSelector=app%3Dweb%2Cx%20in%20%281%29";
        assert_eq!(path(&resource, &request), wanted);
        let found = json!({"resources": [{"name": "pods", "kind": "PodMetrics", "namespaced": true, "verbs": ["get"]}]});
        let listed = resources(&resource, &found);
        assert_eq!((listed.items[0].name.as_str(), listed.items[0].kind.as_str()), ("pods", "PodMetrics"));
    }
}
