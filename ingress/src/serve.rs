//! Connections from clients and to backends.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use balsa_process::hop_by_hop;
use bytes::Bytes;
use http::header::{HOST, HeaderValue};
use http::{HeaderMap, Request, Response, StatusCode, Uri, Version};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use parking_lot::RwLock;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::route::Routes;

/// How long a backend may take to accept a connection.
const CONNECT: Duration = Duration::from_secs(5);
/// How long a client may take for its TLS handshake.
const HANDSHAKE: Duration = Duration::from_secs(10);

type Body = BoxBody<Bytes, hyper::Error>;

/// The routes and the pool of backend connections.
pub struct Proxy {
    pub routes: RwLock<Arc<Routes>>,
    client: Client<HttpConnector, Incoming>,
}

fn said(status: StatusCode, text: &str) -> Response<Body> {
    let body = Full::new(Bytes::from(format!("{text}\n"))).map_err(|never: Infallible| match never {}).boxed();
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert("content-type", HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

/// Adds a client to what proxies before us have said.
fn note_client(headers: &mut HeaderMap, host: &str, client: SocketAddr, scheme: &'static str) {
    let before = headers.get("x-forwarded-for").and_then(|value| value.to_str().ok());
    let chain = before.map_or_else(|| client.ip().to_string(), |before| format!("{before}, {}", client.ip()));
    for (name, value) in [("x-forwarded-for", chain.as_str()), ("x-forwarded-host", host), ("x-forwarded-proto", scheme)] {
        if let Ok(value) = HeaderValue::from_str(value) {
            headers.insert(name, value);
        }
    }
}

impl Proxy {
    /// A proxy without routes.
    pub fn new() -> Self {
        let mut connector = HttpConnector::new();
        connector.set_connect_timeout(Some(CONNECT));
        connector.set_nodelay(true);
        let client = Client::builder(TokioExecutor::new()).build(connector);
        Self { routes: RwLock::default(), client }
    }

    async fn answer(&self, mut request: Request<Incoming>, client: SocketAddr, scheme: &'static str) -> Response<Body> {
        let named = request.headers().get(HOST).and_then(|host| host.to_str().ok());
        let host = named.or_else(|| request.uri().authority().map(|authority| authority.as_str())).unwrap_or_default().to_owned();
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str()).to_owned();
        let routes = self.routes.read().clone();
        let Some(backend) = routes.find(&host, request.uri().path()) else {
            return said(StatusCode::NOT_FOUND, &format!("no Ingress has a rule for {host}{}", request.uri().path()));
        };
        let Ok(uri) = format!("http://{backend}{path}").parse::<Uri>() else {
            return said(StatusCode::BAD_REQUEST, "the path cannot be passed on");
        };
        let ours = hop_by_hop::upgrade(request.headers()).map(|_| hyper::upgrade::on(&mut request));
        hop_by_hop::strip(request.headers_mut());
        note_client(request.headers_mut(), &host, client, scheme);
        if let Ok(host) = HeaderValue::from_str(&host) {
            request.headers_mut().insert(HOST, host);
        }
        *request.uri_mut() = uri;
        *request.version_mut() = Version::HTTP_11;
        let mut response = match self.client.request(request).await {
            Ok(response) => response,
            Err(error) => {
                tracing::info!(host, backend, %error, "backend request failed");
                return said(StatusCode::BAD_GATEWAY, &format!("{backend} does not answer: {error}"));
            }
        };
        if let Some(ours) = ours.filter(|_| response.status() == StatusCode::SWITCHING_PROTOCOLS) {
            let theirs = hyper::upgrade::on(&mut response);
            tokio::spawn(async move {
                let Ok((ours, theirs)) = tokio::try_join!(ours, theirs) else { return };
                let _ = tokio::io::copy_bidirectional(&mut TokioIo::new(ours), &mut TokioIo::new(theirs)).await;
            });
        }
        hop_by_hop::strip(response.headers_mut());
        response.map(|body| body.boxed())
    }

    async fn serve(
        self: Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        client: SocketAddr,
        scheme: &'static str,
    ) {
        let service = service_fn(move |request| {
            let proxy = self.clone();
            async move { Ok::<_, Infallible>(proxy.answer(request, client, scheme).await) }
        });
        let server = auto::Builder::new(TokioExecutor::new());
        if let Err(error) = server.serve_connection_with_upgrades(TokioIo::new(stream), service).await {
            tracing::debug!(%client, %error, "connection closed with an error");
        }
    }
}

async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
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
pub async fn listen(proxy: Arc<Proxy>, listener: TcpListener, acceptor: Option<TlsAcceptor>, stop: CancellationToken) {
    while let Some((stream, client)) = stop.run_until_cancelled(accept(&listener)).await {
        let (proxy, acceptor) = (proxy.clone(), acceptor.clone());
        tokio::spawn(async move {
            let Some(acceptor) = acceptor else { return proxy.serve(stream, client, "http").await };
            if let Ok(Ok(stream)) = tokio::time::timeout(HANDSHAKE, acceptor.accept(stream)).await {
                proxy.serve(stream, client, "https").await;
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::table::{Route, Table};
    use crate::{Config, run};

    /// Answers one request with what it was asked; a request for an upgrade with an echo.
    async fn backend(listener: TcpListener) {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    let Ok(byte) = stream.read_u8().await else { return };
                    head.push(byte);
                }
                let head = String::from_utf8_lossy(&head).to_lowercase();
                if head.contains("upgrade: echo") {
                    let _ = stream
                        .write_all(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
                        .await;
                    let (mut reader, mut writer) = stream.split();
                    let _ = tokio::io::copy(&mut reader, &mut writer).await;
                    return;
                }
                let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{head}", head.len());
                let _ = stream.write_all(answer.as_bytes()).await;
            });
        }
    }

    async fn listener() -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        (listener, address)
    }

    async fn asked(address: SocketAddr, request: &str) -> String {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn requests_reach_their_backends() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("table.json");
        let (listening, behind) = listener().await;
        tokio::spawn(backend(listening));
        let route = Route { host: "shop.io".into(), path: "/".into(), backend: behind.to_string(), ..Route::default() };
        let table = Table { routes: vec![route], ..Table::default() };
        let (free, address) = listener().await;
        drop(free);
        let config = Config { table: file.clone(), http: address, https: "127.0.0.1:0".parse().unwrap() };
        let stop = CancellationToken::new();
        let served = tokio::spawn(run(config, stop.clone()));
        let request =
            |host: &str| format!("GET /x?y=1 HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nX-Forwarded-For: 9.9.9.9\r\n\r\n");
        tokio::time::timeout(Duration::from_secs(10), async {
            while TcpStream::connect(address).await.is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
        .await
        .unwrap();
        let answer = asked(address, &request("shop.io")).await;
        assert!(answer.starts_with("HTTP/1.1 404") && answer.contains("no Ingress has a rule for shop.io/x"), "{answer}");
        std::fs::write(&file, serde_json::to_vec(&table).unwrap()).unwrap();
        let mut answer = String::new();
        for _ in 0..200 {
            answer = asked(address, &request("shop.io")).await;
            if answer.starts_with("HTTP/1.1 200") {
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        for part in ["get /x?y=1 http/1.1", "host: shop.io", "x-forwarded-for: 9.9.9.9, 127.0.0.1", "x-forwarded-proto: http"] {
            assert!(answer.contains(part), "{part}: {answer}");
        }
        // A changed protocol goes through both ways.
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\nHost: shop.io\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n").await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        assert!(head.starts_with(b"HTTP/1.1 101"));
        stream.write_all(b"hello").await.unwrap();
        let mut back = [0; 5];
        stream.read_exact(&mut back).await.unwrap();
        assert_eq!(&back, b"hello");
        stop.cancel();
        served.await.unwrap().unwrap();
    }
}
