//! A gRPC channel that connects once. tonic's own reconnects unnoticed, and the process behind an address may then be another.

use std::sync::Arc;

use balsa_process::cork::Corked;
use balsa_process::tls::{self, TlsIdentity};
use balsa_process::{net, task};
use futures::TryFutureExt as _;
use http::Uri;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use tower::BoxError;

use super::batch::Batcher;

/// Where a store member listens.
pub struct Address {
    /// As in `--store-endpoints`.
    pub url: String,
    endpoint: Endpoint,
}

/// See the module.
pub struct Connection {
    /// Once its connection is lost, every call fails without being sent.
    pub channel: Channel,
    /// Sends the transactions that write.
    pub batcher: Arc<Batcher>,
    closed: CancellationToken,
}

impl Address {
    /// Refuses what is no URL, or needs an identity that is not given.
    pub fn new(url: &str, identity: Option<&TlsIdentity>) -> anyhow::Result<Self> {
        let endpoint = tls::endpoint("--store-endpoints", url, identity)?.executor(task::Executor);
        Ok(Self {
            url: url.to_owned(),
            endpoint: endpoint.initial_stream_window_size(4 << 20).initial_connection_window_size(16 << 20),
        })
    }

    /// Connects at the first call.
    pub fn connection(&self) -> Connection {
        if let Some(path) = self.url.strip_prefix("unix:") {
            let path = path.strip_prefix("//").unwrap_or(path).to_owned();
            return self.connect_once(move |_| UnixStream::connect(path).err_into());
        }
        let limit = self.endpoint.get_connect_timeout();
        self.connect_once(move |uri| net::connect_url(uri, limit))
    }

    fn connect_once<S, F>(&self, connect: impl FnOnce(Uri) -> F + Send + 'static) -> Connection
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
        F: Future<Output = Result<S, BoxError>> + Send + 'static,
    {
        let (mut connect, closed) = (Some(connect), CancellationToken::new());
        let is_closed = closed.clone();
        let connector = tower::service_fn(move |uri| {
            let connecting = connect.take().map(|connect| connect(uri));
            if connecting.is_none() {
                is_closed.cancel();
            }
            async move { connecting.ok_or("the connection is closed")?.await.map(Corked::until_read).map(TokioIo::new) }
        });
        let channel = self.endpoint.connect_with_connector_lazy(connector);
        Connection { batcher: Arc::new(Batcher::new(channel.clone())), channel, closed }
    }
}

impl Connection {
    /// Whether a new one is needed.
    pub fn is_closed(&self) -> bool {
        self.closed.is_cancelled()
    }

    /// Marks it as not to be used again.
    pub fn close(&self) {
        self.closed.cancel();
    }

    /// Returns once it is closed.
    pub async fn closed(&self) {
        self.closed.cancelled().await;
    }
}
