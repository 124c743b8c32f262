//! The transport: one HTTP/2 connection to one API server, opened by the first request and again after a failure.

use std::sync::Arc;
use std::time::Duration;

use balsa_process::errors::error_chain;
use balsa_process::net;
use balsa_process::task;
use balsa_process::tls::{self, TlsIdentity};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::Response;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioIo, TokioTimer};
use rustls::ClientConfig;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::message::{Answer, Error, Request, Result};
use crate::watch::Watch;

/// Every API server's certificate has this name, so it also holds behind a published port or a tunnel.
const NAME: &str = "localhost";
/// A server that is silent for this long is pinged, and its connection is closed after as long again.
const SILENCE: Duration = Duration::from_secs(5);
/// Bytes in flight, so that a list of ten thousand pods rarely waits for a window update.
const WINDOW: u32 = 8 << 20;

#[derive(Clone)]
pub enum Credential {
    Certificate(TlsIdentity),
    /// A bearer token, and the CAs to trust, DER.
    Token(String, Vec<Vec<u8>>),
}

/// One API server. Clones share the connection, which runs on the runtime of the request that opened it.
#[derive(Clone)]
pub struct Server {
    credential: Credential,
    host: String,
    port: u16,
    /// The name that its certificate must have.
    pub name: String,
    /// False for a server that is overloaded on purpose, and may answer a ping late.
    pub is_pinged: bool,
    sender: Arc<Mutex<Option<SendRequest<Full<Bytes>>>>>,
}

async fn connect_tls(host: &str, port: u16, name: &str, config: Arc<ClientConfig>) -> anyhow::Result<TlsStream<net::Stream>> {
    let stream = net::connect(host, port).await?;
    Ok(TlsConnector::from(config).connect(name.to_owned().try_into()?, stream).await?)
}

/// The certificates that a server shows, DER, not verified. Nothing is sent after the handshake.
pub async fn shown_certificates(host: &str, port: u16) -> anyhow::Result<Vec<Vec<u8>>> {
    let stream = connect_tls(host, port, NAME, tls::trusting_client()?).await?;
    Ok(stream.get_ref().1.peer_certificates().into_iter().flatten().map(|one| one.to_vec()).collect())
}

impl Server {
    pub fn new(credential: Credential, host: &str, port: u16) -> Self {
        Self { credential, host: host.to_owned(), port, name: NAME.to_owned(), is_pinged: true, sender: Arc::default() }
    }

    /// On 127.0.0.1.
    pub fn local(identity: &TlsIdentity, port: u16) -> Self {
        Self::new(Credential::Certificate(identity.clone()), "127.0.0.1", port)
    }

    /// Opens the connection ahead of the first request. It has no time limit.
    pub async fn connect(&self) -> anyhow::Result<()> {
        self.sender().await.map(drop)
    }

    async fn sender(&self) -> anyhow::Result<SendRequest<Full<Bytes>>> {
        // Held during the handshake, so that concurrent requests open one connection.
        let mut current = self.sender.lock().await;
        if let Some(sender) = current.as_ref().filter(|sender| !sender.is_closed()) {
            return Ok(sender.clone());
        }
        let mut config = match &self.credential {
            Credential::Certificate(identity) => identity.rustls_client()?,
            Credential::Token(_, authorities) => tls::client_of(authorities)?,
        };
        Arc::make_mut(&mut config).alpn_protocols = vec![b"h2".to_vec()];
        let stream = connect_tls(&self.host, self.port, &self.name, config).await?;
        let mut builder = Builder::new(task::Executor);
        builder.initial_stream_window_size(WINDOW).initial_connection_window_size(WINDOW);
        if self.is_pinged {
            builder.timer(TokioTimer::new()).keep_alive_interval(SILENCE).keep_alive_timeout(SILENCE).keep_alive_while_idle(true);
        }
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
        task::spawn(connection);
        Ok(current.insert(sender).clone())
    }

    /// Sends a request once.
    pub fn send<'a>(&'a self, request: &'a Request, limit: Duration) -> BoxFuture<'a, Result<Answer>> {
        Box::pin(async move {
            let call = Call::start(self, request, limit);
            call.read(call.open().await?).await
        })
    }

    /// Starts a watch; `path` has the whole query. The limit is for the start only.
    pub async fn watch(&self, path: &str, limit: Duration) -> Result<Watch> {
        let request = Request::get(path);
        let call = Call::start(self, &request, limit);
        let response = call.open().await?;
        if !response.status().is_success() {
            return Err(call.read(response).await?.into_error());
        }
        Ok(Watch::new(response.into_body()))
    }
}

/// One request with its deadline.
struct Call<'a> {
    server: &'a Server,
    request: &'a Request,
    started: Instant,
    limit: Duration,
}

impl<'a> Call<'a> {
    fn start(server: &'a Server, request: &'a Request, limit: Duration) -> Self {
        Self { server, request, started: Instant::now(), limit }
    }

    /// Runs one step before the deadline. `failed` says what a failure of this step means for the request.
    async fn step<T>(&self, failed: fn(String) -> Error, work: impl Future<Output = anyhow::Result<T>>) -> Result<T> {
        let Server { host, port, sender, .. } = self.server;
        let message = match timeout_at(self.started + self.limit, work).await {
            Ok(Ok(done)) => return Ok(done),
            Ok(Err(error)) => format!("{host}:{port}: {}", error_chain(&*error)),
            Err(_) => format!("{host}:{port} did not answer {} within {:.0?}", self.request.path, self.limit),
        };
        // The connection may be dead without being closed, so the next request opens another. Running requests keep theirs.
        if let Ok(mut sender) = sender.try_lock() {
            *sender = None;
        }
        Err(failed(message))
    }

    async fn open(&self) -> Result<Response<Incoming>> {
        let Request { method, path, content_type, body } = self.request;
        let mut head = http::Request::builder().method(method).uri(format!("https://{NAME}{path}"));
        head = head.header("content-type", *content_type).header("accept", "application/json");
        if let Credential::Token(token, _) = &self.server.credential {
            head = head.header("authorization", format!("Bearer {token}"));
        }
        let request = head.body(Full::new(body.clone())).map_err(|error| Error::NotSent(format!("{path}: {error}")))?;
        let mut sender = self.step(Error::NotSent, self.server.sender()).await?;
        self.step(Error::OutcomeUnknown, async { Ok(sender.send_request(request).await?) }).await
    }

    async fn read(&self, response: Response<Incoming>) -> Result<Answer> {
        let (head, body) = response.into_parts();
        let body = self.step(Error::OutcomeUnknown, async { Ok(body.collect().await?) }).await?;
        Ok(Answer { code: head.status.as_u16(), headers: head.headers, body: body.to_bytes() })
    }
}
