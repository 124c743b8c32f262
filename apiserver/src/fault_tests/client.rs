//! One request, sent once over REST or gRPC.

use std::net::SocketAddr;

use balsa_api::status::ApiError;
use balsa_proto::api::api_client::ApiClient;
use balsa_proto::api::{self as pb, patch_request};
use bytes::Bytes;
use http::{Method, Response, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::client::legacy::{self, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use serde_json::Value;
use tonic::transport::Channel;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Get,
    Create,
    Update,
    JsonPatch,
    MergePatch,
    /// Forced.
    Apply,
    Delete,
}

#[derive(Debug, Clone)]
pub struct Request {
    pub verb: Verb,
    pub namespace: String,
    /// `configmaps`, `pods/web`, `replicasets.apps/web/scale`
    pub path: String,
    pub body: Value,
    pub manager: String,
    /// Only over gRPC.
    pub term: Option<pb::Term>,
}

impl Request {
    pub fn new(verb: Verb, namespace: &str, path: &str, body: Value) -> Self {
        Self { verb, namespace: namespace.to_owned(), path: path.to_owned(), body, manager: "test".to_owned(), term: None }
    }

    /// Resource, name and subresource; empty where the path has none.
    pub fn parts(&self) -> [&str; 3] {
        let mut parts = self.path.split('/');
        std::array::from_fn(|_| parts.next().unwrap_or_default())
    }

    fn resource(&self) -> pb::Resource {
        let [resource, ..] = self.parts();
        let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
        pb::Resource { group: group.to_owned(), version: "v1".to_owned(), resource: plural.to_owned() }
    }

    fn uri(&self) -> String {
        let (pb::Resource { group, resource, .. }, [_, name, subresource]) = (self.resource(), self.parts());
        let root = if group.is_empty() { "api".to_owned() } else { format!("apis/{group}") };
        let scope = if self.namespace.is_empty() { String::new() } else { format!("namespaces/{}/", self.namespace) };
        let path = format!("/{root}/v1/{scope}{resource}/{name}/{subresource}");
        let force = if self.verb == Verb::Apply { "&force=true" } else { "" };
        format!("{}?fieldManager={}{force}", path.trim_end_matches('/'), self.manager)
    }

    fn bytes(&self) -> Bytes {
        if self.body.is_null() { Bytes::new() } else { self.body.to_string().into() }
    }
}

#[derive(Debug, Clone)]
pub struct Answer {
    pub code: u16,
    pub body: Value,
    /// client-go repeats every request that is answered with 429 or 5xx and `Retry-After`.
    pub has_retry_after: bool,
}

impl Answer {
    pub fn is_ok(&self) -> bool {
        (200..300).contains(&self.code)
    }

    /// Every other failure promises that the request had no effect.
    pub fn is_unknown(&self) -> bool {
        self.code == 504 && !self.has_retry_after
    }

    pub fn revision(&self) -> Option<i64> {
        self.body["metadata"]["resourceVersion"].as_str()?.parse().ok()
    }
}

#[derive(Clone)]
pub struct Client {
    rest: SocketAddr,
    http: legacy::Client<HttpConnector, Full<Bytes>>,
    grpc: ApiClient<Channel>,
}

impl Client {
    pub fn new(rest: SocketAddr, grpc: SocketAddr) -> Self {
        let http = legacy::Client::builder(TokioExecutor::new()).build_http();
        Self { rest, http, grpc: ApiClient::new(super::cluster::channel(&format!("http://{grpc}"))) }
    }

    async fn http(
        &self,
        method: Method,
        uri: &str,
        content_type: &str,
        body: Bytes,
    ) -> Result<Response<Incoming>, legacy::Error> {
        let request = http::Request::builder().method(method).uri(format!("http://{}{uri}", self.rest));
        self.http.request(request.header(header::CONTENT_TYPE, content_type).body(Full::new(body)).expect("a request")).await
    }

    /// Empty while the server does not listen.
    pub async fn readyz(&self) -> String {
        let Ok(response) = self.http(Method::GET, "/readyz", "", Bytes::new()).await else { return String::new() };
        String::from_utf8_lossy(&response.into_body().collect().await.expect("a body").to_bytes()).into_owned()
    }

    /// Starts a watch of ConfigMaps; the future gives its first event.
    pub async fn watch(&self, revision: i64) -> impl Future<Output = Value> + use<> {
        let uri = format!("/api/v1/namespaces/default/configmaps?watch=1&resourceVersion={revision}");
        let mut body = self.http(Method::GET, &uri, "", Bytes::new()).await.expect("a watch").into_body();
        async move {
            let frame = tokio::time::timeout(super::cluster::PATIENCE, body.frame()).await.expect("an event of the watch");
            let data = frame.and_then(|frame| frame.ok()?.into_data().ok()).unwrap_or_default();
            serde_json::from_slice(&data).unwrap_or_default()
        }
    }

    pub async fn rest(&self, request: &Request) -> Answer {
        self.rest_with(request, "").await
    }

    /// `query`: further parameters, each after `&`.
    pub async fn rest_with(&self, request: &Request, query: &str) -> Answer {
        let (method, content_type) = match request.verb {
            Verb::Get => (Method::GET, "application/json"),
            Verb::Create => (Method::POST, "application/json"),
            Verb::Update => (Method::PUT, "application/json"),
            Verb::JsonPatch => (Method::PATCH, "application/json-patch+json"),
            Verb::MergePatch => (Method::PATCH, "application/merge-patch+json"),
            Verb::Apply => (Method::PATCH, "application/apply-patch+yaml"),
            Verb::Delete => (Method::DELETE, "application/json"),
        };
        let response = self.http(method, &(request.uri() + query), content_type, request.bytes()).await.expect("an answer");
        let (code, has_retry_after) = (response.status().as_u16(), response.headers().contains_key(header::RETRY_AFTER));
        let body = response.into_body().collect().await.expect("a body").to_bytes();
        Answer { code, body: serde_json::from_slice(&body).unwrap_or_default(), has_retry_after }
    }

    pub async fn grpc(&self, request: &Request) -> Answer {
        let (mut client, [_, name, subresource]) = (self.grpc.clone(), request.parts().map(str::to_owned));
        let (resource, namespace) = (Some(request.resource()), request.namespace.clone());
        let (body, field_manager) = (request.bytes(), request.manager.clone());
        let term = request.term.clone();
        let answered = match request.verb {
            Verb::Get => client.get(pb::GetRequest { resource, namespace, name, subresource, ..Default::default() }).await,
            Verb::Create => {
                client
                    .create(pb::CreateRequest {
                        resource,
                        namespace,
                        name,
                        subresource,
                        body,
                        field_manager,
                        term,
                        ..Default::default()
                    })
                    .await
            }
            Verb::Update => {
                client
                    .update(pb::UpdateRequest {
                        resource,
                        namespace,
                        name,
                        subresource,
                        body,
                        field_manager,
                        term,
                        ..Default::default()
                    })
                    .await
            }
            Verb::JsonPatch | Verb::MergePatch | Verb::Apply => {
                let force = request.verb == Verb::Apply;
                let mut patch = pb::PatchRequest {
                    resource,
                    namespace,
                    name,
                    subresource,
                    patch: body,
                    field_manager,
                    term,
                    force,
                    ..Default::default()
                };
                patch.set_type(match request.verb {
                    Verb::JsonPatch => patch_request::Type::Json,
                    Verb::MergePatch => patch_request::Type::Merge,
                    _ => patch_request::Type::Apply,
                });
                client.patch(patch).await
            }
            Verb::Delete => {
                let deleted = client.delete(pb::DeleteRequest { resource, namespace, name, term, ..Default::default() }).await;
                deleted.map(|response| response.map(|deleted| deleted.object.unwrap_or_default()))
            }
        };
        match answered {
            Ok(object) => Answer {
                code: 200,
                body: serde_json::from_slice(&object.get_ref().body).unwrap_or_default(),
                has_retry_after: false,
            },
            Err(status) => {
                let json = status.metadata().get_bin(balsa_proto::status::METADATA).and_then(|json| json.to_bytes().ok());
                let error = json.and_then(|json| ApiError::from_json(&json)).unwrap_or_else(|| panic!("no Status in {status}"));
                Answer { code: error.code, body: error.to_value(), has_retry_after: error.details.retry_after_seconds > 0 }
            }
        }
    }

    pub async fn bind(&self, request: pb::BindRequest) -> Result<(), String> {
        self.grpc.clone().bind(request).await.map(drop).map_err(|status| status.message().to_owned())
    }

    /// Sends a request that must succeed.
    pub async fn must(&self, request: &Request) -> Answer {
        let answer = self.rest(request).await;
        assert!(answer.is_ok(), "{request:?}: {answer:?}");
        answer
    }
}
