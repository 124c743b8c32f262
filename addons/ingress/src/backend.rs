//! Connections to backends, and requests that can be sent again.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use balsa_process::errors::error_chain;
use bytes::Bytes;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Request, Response, Uri, Version};
use hyper::body::{Body as HttpBody, Incoming, SizeHint};
use hyper::client::conn::http2;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::{Mutex, RwLock};
use tokio::net::TcpStream;

use crate::body::{Body, Polled};

/// How long a backend may take to accept a connection.
const CONNECT: Duration = Duration::from_secs(5);
/// How often an HTTP/2 connection is checked, and how long the answer may take.
const PING: Duration = Duration::from_secs(60);
/// The most idle HTTP/1 connections that are kept to one backend.
const MAX_IDLE: usize = 512;

/// A client's body. It stays available for another attempt until a backend has read from it.
#[derive(Clone)]
pub struct Unread {
    body: Arc<Mutex<Option<Body>>>,
    size: SizeHint,
    is_empty: bool,
}

impl Unread {
    pub fn new(body: Body) -> Self {
        Self { size: body.size_hint(), is_empty: body.is_end_stream(), body: Arc::new(Mutex::new(Some(body))) }
    }

    /// The body for one attempt; `None` once an earlier one has read from it.
    pub fn attempt(&self) -> Option<Outgoing> {
        // The connection of a failed attempt may still hold its share.
        let body = self.body.lock().take()?;
        Some(Outgoing { unread: Self { body: Arc::new(Mutex::new(Some(body))), ..self.clone() }, reading: None })
    }
}

/// The body of one attempt.
pub struct Outgoing {
    pub unread: Unread,
    reading: Option<Body>,
}

impl HttpBody for Outgoing {
    type Data = Bytes;
    type Error = std::io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        if self.reading.is_none() && !self.unread.is_empty {
            let body = self.unread.body.lock().take();
            self.reading = body;
        }
        self.reading.as_mut().map_or(Poll::Ready(None), |body| Pin::new(body).poll_frame(context).map_err(std::io::Error::other))
    }

    fn is_end_stream(&self) -> bool {
        self.reading.as_ref().map_or(self.unread.is_empty, HttpBody::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.reading.as_ref().map_or_else(|| self.unread.size, HttpBody::size_hint)
    }
}

/// An attempt that got no response.
pub struct Failure {
    pub cause: String,
    /// The backend may have received the request.
    pub was_sent: bool,
    /// A connection has ended, so a new one may work.
    pub was_connected: bool,
}

fn unsent(error: impl std::error::Error) -> Failure {
    Failure { cause: error_chain(&error), was_sent: false, was_connected: false }
}

/// Pools of connections, by the backend's address.
pub struct Backends {
    http1: RwLock<Client<HttpConnector, Outgoing>>,
    http2: Mutex<HashMap<Authority, http2::SendRequest<Outgoing>>>,
}

fn http1_pool() -> Client<HttpConnector, Outgoing> {
    let mut connector = HttpConnector::new();
    connector.set_connect_timeout(Some(CONNECT));
    connector.set_nodelay(true);
    // Without a timer, idle connections to pods that are gone would stay for ever.
    Client::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).pool_max_idle_per_host(MAX_IDLE).build(connector)
}

impl Default for Backends {
    fn default() -> Self {
        Self { http1: RwLock::new(http1_pool()), http2: Mutex::default() }
    }
}

impl Backends {
    /// Each connection ends with its last request.
    pub fn close_idle(&self) {
        *self.http1.write() = http1_pool();
        self.http2.lock().clear();
    }

    /// Sends a request to `HOST:PORT`. With `h2c_host` it goes by HTTP/2, for that host.
    pub async fn send(
        &self,
        address: &str,
        h2c_host: Option<&str>,
        mut request: Request<Outgoing>,
    ) -> Result<Response<Incoming>, Failure> {
        let address: Authority = address.parse().map_err(unsent)?;
        let path = request.uri().path_and_query().cloned().unwrap_or_else(|| PathAndQuery::from_static("/"));
        let authority = h2c_host.and_then(|host| host.parse().ok()).unwrap_or_else(|| address.clone());
        *request.uri_mut() =
            Uri::builder().scheme(Scheme::HTTP).authority(authority).path_and_query(path).build().map_err(unsent)?;
        if h2c_host.is_none() {
            *request.version_mut() = Version::HTTP_11;
            let sent = self.http1.read().request(request);
            return sent.await.map_err(|error| {
                let was_connected = !error.is_connect();
                Failure { was_sent: was_connected, was_connected, ..unsent(error) }
            });
        }
        *request.version_mut() = Version::HTTP_2;
        let sent = self.connection(address).await?.try_send_request(request).await;
        sent.map_err(|error| Failure { was_sent: error.message().is_none(), was_connected: true, ..unsent(error.into_error()) })
    }

    async fn connection(&self, address: Authority) -> Result<http2::SendRequest<Outgoing>, Failure> {
        if let Some(open) = self.http2.lock().get(&address).filter(|sender| !sender.is_closed()) {
            return Ok(open.clone());
        }
        let stream =
            tokio::time::timeout(CONNECT, TcpStream::connect(address.as_str())).await.map_err(unsent)?.map_err(unsent)?;
        stream.set_nodelay(true).map_err(unsent)?;
        let mut builder = http2::Builder::new(TokioExecutor::new());
        // gRPC servers end connections that ping more often than every five minutes.
        builder.timer(TokioTimer::new()).keep_alive_interval(6 * PING).keep_alive_timeout(PING).keep_alive_while_idle(true);
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await.map_err(unsent)?;
        tokio::spawn(connection);
        let mut all = self.http2.lock();
        all.retain(|_, sender| !sender.is_closed());
        all.insert(address, sender.clone());
        Ok(sender)
    }
}
