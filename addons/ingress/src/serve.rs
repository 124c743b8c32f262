//! Connections from clients, and the way of a request.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use balsa_process::hop_by_hop;
use http::header::{CONTENT_TYPE, HOST, HeaderValue};
use http::{Request, Response, StatusCode};
use http_body_util::Either;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use parking_lot::RwLock;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::backend::{Backends, Failure, Unread};
use crate::body::{self, Body};
use crate::endpoints::Endpoints;
use crate::escape::Escaped;
use crate::headers::{self, Client, MAX_PASSES};
use crate::load::{Connection, InFlight, Load};
use crate::outcomes::{Asked, Responses};
use balsa_routes::gateway::matching::Router;
use balsa_routes::route::Routes;
use balsa_routes::sites::{self, Sites, Target};
use balsa_routes::table::Route;

/// How long a client may take for its TLS handshake.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// How many endpoints a request is sent to at most.
const ATTEMPTS: usize = 3;
/// The limit of a request's headers in HTTP/2, bytes: about hyper's for HTTP/1.1.
const MAX_HEADERS: u32 = 400 << 10;

/// Which rules apply to the requests of a connection.
#[derive(Debug, Clone, Copy)]
pub enum Entrance {
    Ingresses,
    /// Those of the Gateway that has this port of the proxy.
    Gateway(u16),
    /// In the door: requests go on to the proxy of their site.
    Sites,
}

/// The routes, the endpoints and the connections to them.
#[derive(Default)]
pub struct Proxy {
    pub(crate) routes: RwLock<Arc<Routes>>,
    pub(crate) gateways: RwLock<Arc<Router>>,
    pub sites: RwLock<Sites>,
    /// `None` until the EndpointSlices have been listed.
    pub endpoints: RwLock<Option<Endpoints>>,
    pub(crate) load: Arc<Load>,
    pub(crate) responses: Responses,
    backends: Backends,
}

/// A response of the proxy's own.
pub fn text(status: StatusCode, text: &str) -> Response<Body> {
    let mut response = Response::new(body::full(format!("{text}\n")));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

impl Proxy {
    /// Keeps the memory of this process bounded, by closing the proxy's connections. Never ends.
    pub async fn limit_memory(self: Arc<Self>) {
        self.load.limit_memory(|| self.backends.close_idle()).await;
    }

    /// Counts a connection that is copied unread, as an idle one, and ends it if the limits say so.
    pub async fn within_limits(&self, copy: impl Future<Output = ()>) {
        self.load.connect().run(copy).await;
    }

    /// Sends a request to the route's next endpoint. If that fails and a repeat is safe, others are tried, then the same again.
    pub(crate) async fn forward(
        &self,
        route: &Route,
        host: &str,
        request: Request<Body>,
    ) -> Result<Response<Incoming>, (StatusCode, String)> {
        let (mut head, body) = request.into_parts();
        if let Some(in_flight) = head.extensions.remove::<Arc<InFlight>>() {
            in_flight.charge(route.namespace());
        }
        let name = route.service.as_ref().map_or(&route.backend, |service| &service.name);
        let (mut unread, mut failed, mut last) = (Unread::new(body), Vec::new(), None);
        // Servers end a connection after some number of requests, with those that are under way.
        let mut disconnected = None;
        for _ in 0..ATTEMPTS {
            let Some(body) = unread.attempt() else { break };
            unread = body.unread.clone();
            let chosen = route.service.as_ref().zip(self.endpoints.read().as_ref()).map(|(port, all)| all.next(port, &failed));
            let address = match chosen {
                Some(endpoint) => endpoint.map(|endpoint| endpoint.to_string()),
                None => last.is_none().then(|| route.backend.clone()),
            };
            let Some(address) = address.or_else(|| disconnected.take()) else { break };
            let request = Request::from_parts(head.clone(), body);
            let sent = self.backends.send(&address, route.h2c.then_some(host), request).await;
            let Failure { cause, was_sent, was_connected } = match sent {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };
            tracing::info!(host, backend = name, address, cause, "backend request failed");
            last = Some((StatusCode::BAD_GATEWAY, format!("{name} does not answer at {address}: {cause}")));
            if was_sent && !head.method.is_idempotent() {
                break;
            }
            failed.extend(chosen.flatten());
            if was_connected {
                disconnected = Some(address);
            }
        }
        Err(last.unwrap_or_else(|| (StatusCode::SERVICE_UNAVAILABLE, format!("the Service {name} has no ready endpoints"))))
    }

    async fn answer(
        self: &Arc<Self>,
        request: Request<Incoming>,
        client: Client,
        entrance: Entrance,
        server_name: Option<&str>,
    ) -> Response<Body> {
        let mut request = request.map(Either::Left);
        let named = request.headers().get(HOST).and_then(|host| host.to_str().ok());
        let host = named.or_else(|| request.uri().authority().map(|authority| authority.as_str())).unwrap_or_default().to_owned();
        let passes = headers::passes(request.headers());
        if passes >= MAX_PASSES {
            let cause = format!("the request for {host} has passed the proxy {MAX_PASSES} times: a backend leads back to it");
            return text(StatusCode::LOOP_DETECTED, &cause);
        }
        // Boxed, so that the future of an Ingress's request stays small.
        match entrance {
            Entrance::Gateway(port) => return Box::pin(self.answer_gateway(port, server_name, &host, request, client)).await,
            Entrance::Sites => return Box::pin(self.answer_site(&host, request)).await,
            Entrance::Ingresses => {}
        }
        let routes = self.routes.read().clone();
        let Some(route) = routes.find(&host, request.uri().path()) else {
            return Box::pin(self.answer_any_gateway(&host, request, client)).await;
        };
        let target = request.uri().clone();
        let response = match &route.problem {
            Some(problem) => text(StatusCode::SERVICE_UNAVAILABLE, problem),
            None => {
                headers::rewrite(request.headers_mut(), &host, client, route.h2c);
                headers::set_passes(request.headers_mut(), passes + 1);
                self.pass(route, &host, request).await
            }
        };
        self.responses.routed(Asked { host: &host, path: target.path() }, &route.path, Some(route), &response);
        response
    }

    async fn answer_site(&self, host: &str, mut request: Request<Body>) -> Response<Body> {
        let h2c = request.version() == http::Version::HTTP_2;
        let route = match sites::find(&self.sites.read().http, host, Some(request.uri().path())) {
            Some(Target::Endpoints(port)) => Route { service: Some(port.clone()), h2c, ..Route::default() },
            Some(Target::Address(address)) => Route { backend: address.to_string(), h2c, ..Route::default() },
            None => return text(StatusCode::SERVICE_UNAVAILABLE, "the cluster has no Ingress or Gateway with an address"),
        };
        // No headers are added: a backend sees the same as when the door copies the connection. gRPC needs its `te`.
        if !h2c {
            hop_by_hop::strip(request.headers_mut());
        }
        self.pass(&route, host, request).await
    }

    /// Passes a request to a backend and returns the response. After an upgrade it joins the two connections.
    pub(crate) async fn pass(&self, route: &Route, host: &str, mut request: Request<Body>) -> Response<Body> {
        let ours = hop_by_hop::upgrade(request.headers()).map(|_| hyper::upgrade::on(&mut request));
        let in_flight = request.extensions().get::<Arc<InFlight>>().cloned();
        let mut response = match self.forward(route, host, request).await {
            Ok(response) => response,
            Err((status, cause)) => return text(status, &cause),
        };
        if let Some((ours, in_flight)) = ours.zip(in_flight).filter(|_| response.status() == StatusCode::SWITCHING_PROTOCOLS) {
            let theirs = hyper::upgrade::on(&mut response);
            let copy = async move {
                let Ok((ours, theirs)) = tokio::try_join!(ours, theirs) else { return };
                let _ = tokio::io::copy_bidirectional(&mut TokioIo::new(ours), &mut TokioIo::new(theirs)).await;
            };
            tokio::spawn(async move { in_flight.connection.run(copy).await });
        }
        hop_by_hop::strip(response.headers_mut());
        // A backend's HTTP/1.0 would end the client's connection.
        *response.version_mut() = http::Version::HTTP_11;
        response.map(Either::Left)
    }

    /// Serves a connection without TLS by [`Self::sites`].
    pub async fn serve_sites(self: Arc<Self>, stream: TcpStream) {
        let Ok(peer) = stream.peer_addr() else { return };
        let connection = self.load.connect();
        let client = Client { address: peer.ip(), is_secure: false };
        connection.run(self.serve(stream, &connection, client, Entrance::Sites, None)).await;
    }

    async fn serve(
        self: Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        connection: &Arc<Connection>,
        client: Client,
        entrance: Entrance,
        server_name: Option<Arc<str>>,
    ) {
        let service = service_fn(move |mut request: Request<Incoming>| {
            let proxy = self.clone();
            let server_name = server_name.clone();
            let in_flight = connection.begin();
            request.extensions_mut().insert(in_flight.clone());
            async move {
                let response = proxy.answer(request, client, entrance, server_name.as_deref()).await;
                Ok::<_, Infallible>(response.map(|body| body::holding(body, in_flight)))
            }
        });
        let mut server = auto::Builder::new(TokioExecutor::new());
        server.http2().max_header_list_size(MAX_HEADERS);
        if let Err(error) = server.serve_connection_with_upgrades(TokioIo::new(Escaped::new(stream)), service).await {
            tracing::debug!(client = %client.address, %error, "connection closed with an error");
        }
    }
}

pub(crate) async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            // Too many open files, for one: not for ever.
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Serves the connections of one port, with TLS if there is an `acceptor`, until `stop`.
pub async fn listen(
    proxy: Arc<Proxy>,
    listener: TcpListener,
    acceptor: Option<TlsAcceptor>,
    entrance: Entrance,
    stop: CancellationToken,
) {
    while let Some((stream, peer)) = stop.run_until_cancelled(accept(&listener)).await {
        let (proxy, acceptor) = (proxy.clone(), acceptor.clone());
        let client = Client { address: peer.ip(), is_secure: acceptor.is_some() };
        stream.set_nodelay(true).ok();
        let connection = proxy.load.connect();
        tokio::spawn(async move {
            let serve = async {
                let Some(acceptor) = acceptor else { return proxy.serve(stream, &connection, client, entrance, None).await };
                if let Ok(Ok(stream)) = tokio::time::timeout(HANDSHAKE, acceptor.accept(stream)).await {
                    let server_name = stream.get_ref().1.server_name().map(Arc::from);
                    proxy.serve(stream, &connection, client, entrance, server_name).await;
                }
            };
            connection.run(serve).await;
        });
    }
}
