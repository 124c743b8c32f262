//! `pods/proxy`, `services/proxy` and `nodes/proxy`: HTTP through the API server to what runs in the cluster.
//!
//! The connection takes the pod network (`network`). Where there is none, the pod's node agent opens it inside the pod, as for
//! port-forward. The API server speaks HTTP/1.1 over that; bodies are streamed both ways with bounded buffers, an upgraded
//! connection is joined to the client's. What is sent back leads through the proxy again (`rewrite`).
//!
//! Limits: the agent's tunnel ends at the pod's own loopback address, so what listens on the pod's address alone is not
//! reached. Node agents speak no HTTP: what the kubelet answers to a GET we ask of them over their own wire.

mod body;
pub(crate) mod connect;
pub(crate) mod dial;
pub(crate) mod headers;
mod network;
mod rewrite;
mod target;

#[cfg(test)]
mod tests;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use axum::body::Body;
use balsa_api::kind::Kind;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::errors::error_chain;
use balsa_process::hop_by_hop;
use balsa_process::task;
use balsa_proto::node::{PortForwardStart, ReadResponse};
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use crate::dial::Stream;
use crate::pipeline::read::Version;
use crate::request::Target;
use crate::rest::route::ResourcePath;
use crate::rest::{Exchange, Rest};
use crate::streaming::node::Address;
use crate::value;
use rewrite::Links;
use target::{Cut, Id};

/// From the first byte of the request until the answer's head.
const HANDSHAKE: Duration = Duration::from_secs(30);

/// Where a client connects from; in the extensions of its requests.
#[derive(Debug, Clone, Copy)]
pub struct Client(pub SocketAddr);

/// A pod and port that a request goes to.
struct Backend {
    pod: Value,
    address: IpAddr,
    port: u16,
    tls: bool,
}

impl Rest {
    /// Answers a request to a `proxy` subresource. The caller has authorized it.
    pub(crate) async fn proxy(&self, exchange: &Exchange, path: &ResourcePath, request: Request<Body>) -> ApiResult<Response<Body>> {
        let found = crate::rest::resource::kind_of(&self.api, path).await?;
        let kind = &*found;
        let cut = target::cut(&exchange.path, kind.namespaced());
        self.admit_connection(exchange, kind, path, cut.rest).await?;
        let wants_upgrade = hop_by_hop::upgrade(request.headers()).is_some();
        let backend = match path.resource.as_str() {
            "pods" => self.pod_backend(kind, &path.namespace, &Id::parse(&path.name, "pod")?).await?,
            "services" => {
                let id = Id::parse(&path.name, "service")?;
                let asked = if id.port.is_empty() { id.name.to_owned() } else { format!("{}:{}", id.name, id.port) };
                self.service_backend(kind, &path.namespace, &id).await?.ok_or_else(|| no_endpoints(&asked))?
            }
            "nodes" => return self.node(exchange, kind, &path.name, &cut).await,
            _ => return Err(ApiError::no_such_path()),
        };
        let reads = matches!(exchange.method, Method::GET | Method::HEAD);
        if cut.rest.is_empty() && reads && !wants_upgrade {
            return redirect(&cut, &exchange.raw_query);
        }
        self.forward(exchange, &cut, &backend, request).await
    }

    async fn pod_backend(&self, kind: &dyn Kind, namespace: &str, id: &Id<'_>) -> ApiResult<Backend> {
        let pod = self.api.get(Target { kind, namespace, name: id.name }, Version::Newest).await?.value;
        let address = target::pod_address(&pod)?;
        let port = target::pod_port(&pod, id)?;
        Ok(Backend { pod, address, port, tls: id.tls })
    }

    /// `None` if the Service has no ready pod.
    async fn service_backend(&self, kind: &dyn Kind, namespace: &str, id: &Id<'_>) -> ApiResult<Option<Backend>> {
        let service = self.api.get(Target { kind, namespace, name: id.name }, Version::Newest).await?.value;
        let port = target::service_port(&service, id)?;
        let mut all = self.endpoints(namespace, id.name, port).await?;
        let start = usize::try_from(balsa_chance::random::<u32>()).unwrap_or_default() % all.len().max(1);
        all.rotate_left(start);
        let pods = balsa_api::kinds::find("", "v1", "pods").ok_or_else(ApiError::no_such_path)?;
        for endpoint in all {
            let found = self.api.lookup(Target { kind: pods, namespace, name: &endpoint.pod }).await?;
            let Some(pod) = found.map(|found| found.value).filter(|pod| target::has_address(pod, &endpoint.address)) else { continue };
            if let Ok(primary) = target::pod_address(&pod) {
                // The Service may be of the pod's second family.
                let address = endpoint.address.parse().unwrap_or(primary);
                return Ok(Some(Backend { pod, address, port: endpoint.port, tls: id.tls }));
            }
        }
        Ok(None)
    }

    async fn endpoints(&self, namespace: &str, name: &str, port: &str) -> ApiResult<Vec<target::Endpoint>> {
        let kind = balsa_api::kinds::find("", "v1", "endpoints").ok_or_else(ApiError::no_such_path)?;
        if let Some(found) = self.api.lookup(Target { kind, namespace, name }).await? {
            let all = target::of_endpoints(&found.value, namespace, port);
            if !all.is_empty() {
                return Ok(all);
            }
        }
        let kind = balsa_api::kinds::find("discovery.k8s.io", "v1", "endpointslices").ok_or_else(ApiError::no_such_path)?;
        let slices: Vec<Value> = self.api.cache(kind)?.list(namespace).iter()
            .filter(|slice| slice.labels.get("kubernetes.io/service-name").is_some_and(|own| own == name))
            .map(|slice| slice.value())
            .collect();
        Ok(target::of_slices(slices.iter(), namespace, port))
    }

    /// Sends the request on and the answer back.
    async fn forward(&self, exchange: &Exchange, cut: &Cut<'_>, backend: &Backend, request: Request<Body>) -> ApiResult<Response<Body>> {
        let connection = self.connect(backend, Instant::now() + HANDSHAKE).await.map_err(unreachable_service)?;
        let answered = tokio::time::timeout(HANDSHAKE, async {
            if backend.tls {
                let stream = connect::tls(connection, backend.address).await?;
                http1::handshake(TokioIo::new(Box::new(stream) as Box<dyn Stream>)).await.map_err(|error| error_chain(&error))
            } else {
                http1::handshake(TokioIo::new(connection)).await.map_err(|error| error_chain(&error))
            }
        });
        let late = || "net/http: TLS handshake timeout".to_owned();
        let (mut sender, driver) = answered.await.unwrap_or_else(|_| Err(late())).map_err(unreachable_service)?;
        task::spawn(async move {
            if let Err(error) = driver.with_upgrades().await {
                tracing::debug!(%error, "a proxied connection ended");
            }
        });
        let (request, ours) = outgoing(exchange, cut, request)?;
        let links = Links {
            prefix: cut.prefix.to_owned(),
            hosts: vec![authority(backend), host_of(&request).to_owned()],
        };
        let response = sender.send_request(request).await.map_err(|error| unreachable_service(error_chain(&error)))?;
        match ours {
            Some(ours) => self.join(ours, response),
            None => Ok(answer(response, links)),
        }
    }

    async fn connect(&self, backend: &Backend, deadline: Instant) -> Result<Box<dyn Stream>, String> {
        let connected = if self.is_routed(&backend.pod) {
            self.connect_by_route(backend, deadline).await.map(|stream| Box::new(stream) as Box<dyn Stream>)
        } else {
            timeout_at(deadline, self.connect_by_tunnel(backend)).await.unwrap_or_else(|_| Err("i/o timeout".to_owned()))
        };
        connected.map_err(|cause| format!("dial tcp {}: {cause}", authority(backend)))
    }

    async fn connect_by_tunnel(&self, backend: &Backend) -> Result<Box<dyn Stream>, String> {
        let node = value::text(&backend.pod, "/spec/nodeName");
        let address = Address { node: node.to_owned(), endpoint: self.node_address(node).await.map_err(|error| error.message)? };
        let start = PortForwardStart {
            namespace: value::namespace(&backend.pod).to_owned(),
            pod: value::name(&backend.pod).to_owned(),
            pod_uid: value::uid(&backend.pod).to_owned(),
            port: backend.port.into(),
        };
        let connection = self.streaming.nodes().connect(&address, start).await.map_err(|status| status.message().to_owned())?;
        Ok(Box::new(connect::stream(connection)))
    }

    /// The answer to a request for an upgrade.
    pub(crate) fn join(&self, ours: hyper::upgrade::OnUpgrade, mut response: Response<hyper::body::Incoming>) -> ApiResult<Response<Body>> {
        let status = response.status();
        if status != StatusCode::SWITCHING_PROTOCOLS {
            if status.as_u16() < 400 {
                return Err(ApiError::internal(format!("invalid upgrade response: status code {}", status.as_u16())));
            }
            hop_by_hop::strip(response.headers_mut());
            return Ok(response.map(Body::new));
        }
        let theirs = hyper::upgrade::on(&mut response);
        self.streaming.spawn(async move {
            let both = async { tokio::try_join!(ours, theirs) };
            // The client gets its 101 only after this function returned.
            let Ok(Ok((ours, theirs))) = tokio::time::timeout(HANDSHAKE, both).await else { return };
            let (mut ours, mut theirs) = (TokioIo::new(ours), TokioIo::new(theirs));
            if let Err(error) = tokio::io::copy_bidirectional(&mut ours, &mut theirs).await {
                tracing::debug!(%error, "an upgraded proxied connection ended");
            }
        });
        hop_by_hop::strip(response.headers_mut());
        let (parts, _) = response.into_parts();
        Ok(Response::from_parts(parts, Body::empty()))
    }

    /// What a node can be asked: it speaks gRPC to us, so we answer in its place.
    async fn node(&self, exchange: &Exchange, kind: &dyn Kind, id: &str, cut: &Cut<'_>) -> ApiResult<Response<Body>> {
        let id = Id::parse(id, "node")?;
        let node = self.api.get(Target { kind, namespace: "", name: id.name }, Version::Newest).await?.value;
        let own = node.pointer("/status/daemonEndpoints/kubeletEndpoint/Port").and_then(Value::as_u64).unwrap_or(10250);
        if !id.port.is_empty() && id.port != own.to_string() {
            let text = format!("only the agent's port {own} of a node is proxied to, not {:?}", id.port);
            return Err(ApiError::new(501, "NotImplemented", text));
        }
        if !matches!(exchange.method, Method::GET | Method::HEAD) {
            return Err(ApiError::new(501, "NotImplemented", "the node proxy is read-only"));
        }
        if cut.rest.is_empty() {
            return redirect(cut, &exchange.raw_query);
        }
        let answer = match (cut.rest.trim_matches('/'), exchange.raw_query.as_str()) {
            (path @ ("logs" | "sockets"), query) if !query.is_empty() => self.ask_node(id.name, &format!("{path}?{query}")).await?,
            (path, _) => self.ask_node(id.name, path).await?,
        };
        let status = u16::try_from(answer.status).ok().and_then(|status| StatusCode::from_u16(status).ok());
        let mut response = Response::new(Body::from(answer.body));
        *response.status_mut() = status.unwrap_or(StatusCode::BAD_GATEWAY);
        if let Ok(kind) = HeaderValue::from_str(&answer.content_type) {
            response.headers_mut().insert(header::CONTENT_TYPE, kind);
        }
        Ok(response)
    }

    /// What a node's agent answers to a GET of a path.
    pub(crate) async fn ask_node(&self, node: &str, path: &str) -> ApiResult<ReadResponse> {
        let address = Address { node: node.to_owned(), endpoint: self.node_address(node).await? };
        let answer = self.streaming.nodes().read(&address, path).await;
        answer.map_err(|status| unreachable_service(status.message().to_owned()))
    }
}

fn no_endpoints(service: &str) -> ApiError {
    ApiError::unavailable(format!("no endpoints available for service {service:?}"))
}

/// Relative links need a path that ends in a slash.
fn redirect(cut: &Cut<'_>, query: &str) -> ApiResult<Response<Body>> {
    let location = if query.is_empty() { format!("{}/", cut.prefix) } else { format!("{}/?{query}", cut.prefix) };
    let location = HeaderValue::from_str(&location).map_err(|error| ApiError::bad_request(error.to_string()))?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::MOVED_PERMANENTLY;
    response.headers_mut().insert(header::LOCATION, location);
    Ok(response)
}

fn authority(backend: &Backend) -> String {
    SocketAddr::new(backend.address, backend.port).to_string()
}

fn unreachable_service(text: String) -> ApiError {
    ApiError::unavailable(format!("error trying to reach service: {text}"))
}

/// What the client called us: `Host`, or the authority of HTTP/2.
fn host_of<B>(request: &Request<B>) -> &str {
    let named = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    named.or_else(|| request.uri().authority().map(http::uri::Authority::as_str)).unwrap_or_default()
}

/// The request as the pod gets it; where it asks for an upgrade, our end of it.
fn outgoing(exchange: &Exchange, cut: &Cut<'_>, mut request: Request<Body>) -> ApiResult<(Request<Body>, Option<hyper::upgrade::OnUpgrade>)> {
    let ours = hop_by_hop::upgrade(request.headers()).map(|_| hyper::upgrade::on(&mut request));
    let host = host_of(&request).to_owned();
    let client = request.extensions().get::<Client>().map(|client| client.0.ip().to_string());
    let (mut parts, body) = request.into_parts();
    let path = if cut.rest.is_empty() { "/" } else { cut.rest };
    headers::forward(&mut parts.headers, &host, client.as_deref(), &format!("{}{}", cut.prefix, cut.rest));
    let target = if exchange.raw_query.is_empty() { path.to_owned() } else { format!("{path}?{}", exchange.raw_query) };
    parts.uri = target.parse::<Uri>().map_err(|error| ApiError::bad_request(format!("the path {target:?}: {error}")))?;
    parts.version = http::Version::HTTP_11;
    parts.extensions = http::Extensions::new();
    Ok((Request::from_parts(parts, body), ours))
}

/// The pod's answer as the client gets it.
fn answer(response: Response<hyper::body::Incoming>, links: Links) -> Response<Body> {
    let (mut parts, body) = response.into_parts();
    hop_by_hop::strip(&mut parts.headers);
    parts.extensions = http::Extensions::new();
    parts.version = http::Version::HTTP_11;
    let body = Body::new(body);
    let location = parts.headers.get(header::LOCATION).and_then(|link| link.to_str().ok()).map(|link| links.rewrite(link));
    if let Some(location) = location {
        if let Ok(location) = HeaderValue::from_str(&location) {
            parts.headers.insert(header::LOCATION, location);
        }
        return Response::from_parts(parts, body);
    }
    if body::is_html(&parts.headers) {
        let body = body::rewritten(&mut parts.headers, body, links);
        return Response::from_parts(parts, body);
    }
    Response::from_parts(parts, body)
}
