//! TCP of the machine or of a [`simulation`].
//!
//! Every stream has TCP_NODELAY. Without it, the second packet of an answer waits up to 40 ms for the first one's acknowledgement.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tonic::transport::server::{Connected, TcpConnectInfo};
use tonic::transport::{Channel, Endpoint};
use tower::util::BoxService;
use tower::{BoxError, ServiceExt as _};

use crate::simulation::{self, Socket};
use crate::task::Executor;

/// The pause after a failed accept, such as for lack of file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// Stands for no timeout.
const NEVER: Duration = Duration::from_hours(24 * 365);

pub enum Listener {
    Real(TcpListener),
    Simulated(SocketAddr, mpsc::UnboundedReceiver<Box<dyn Socket>>),
}

pub enum Stream {
    Real(TcpStream),
    Simulated(Box<dyn Socket>),
}

/// Opens a port.
pub async fn listen(address: SocketAddr) -> anyhow::Result<Listener> {
    let listener = match simulation::current() {
        Some(process) => process.listen(address.port()).map(|incoming| Listener::Simulated(address, incoming)),
        None => TcpListener::bind(address).await.map(Listener::Real),
    };
    listener.map_err(|error| anyhow::anyhow!("cannot listen on {address}: {error}"))
}

impl Listener {
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Real(listener) => listener.local_addr(),
            Self::Simulated(address, _) => Ok(*address),
        }
    }

    /// The next connection, and its peer. Failures are logged and retried.
    pub async fn accept(&mut self) -> (Stream, SocketAddr) {
        loop {
            match self.try_accept().await {
                Ok(accepted) => return accepted,
                Err(error) => tracing::warn!(%error, "cannot accept a connection"),
            }
            tokio::time::sleep(ACCEPT_RETRY).await;
        }
    }

    async fn try_accept(&mut self) -> io::Result<(Stream, SocketAddr)> {
        match self {
            Self::Real(listener) => listener.accept().await.map(|(stream, peer)| (Stream::real(stream), peer)),
            Self::Simulated(_, incoming) => {
                let socket = incoming.recv().await.ok_or(io::ErrorKind::NotConnected)?;
                let peer = socket.peer();
                Ok((Stream::Simulated(socket), peer))
            }
        }
    }
}

/// Connects to a name or an address.
pub async fn connect(host: &str, port: u16) -> io::Result<Stream> {
    match simulation::current() {
        Some(process) => process.connect(host, port).await.map(Stream::Simulated),
        None => TcpStream::connect((host, port)).await.map(Stream::real),
    }
}

/// Connects to a URL's host. The limit is shared among the addresses of a name, so a silent one leaves time for the next.
pub fn connect_url(url: Uri, limit: Option<Duration>) -> BoxFuture<'static, Result<Stream, BoxError>> {
    Box::pin(async move {
        if let Some(process) = simulation::current() {
            let (host, port) = url.host().zip(url.port_u16()).ok_or("the URL lacks a host or a port")?;
            let socket = tokio::time::timeout(limit.unwrap_or(NEVER), process.connect(host, port)).await;
            return Ok(Stream::Simulated(socket.map_err(io::Error::from)??));
        }
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_connect_timeout(limit);
        Ok(Stream::real(tcp.oneshot(url).await?.into_inner()))
    })
}

/// A gRPC channel that connects at its first call, and again after a failure.
pub fn channel(endpoint: &Endpoint) -> Channel {
    match simulated(endpoint) {
        Some((endpoint, connector)) => endpoint.connect_with_connector_lazy(connector),
        None => endpoint.connect_lazy(),
    }
}

/// A [`channel`] that has made its first connection.
pub fn connected_channel(endpoint: &Endpoint) -> BoxFuture<'_, Result<Channel, tonic::transport::Error>> {
    match simulated(endpoint) {
        Some((endpoint, connector)) => Box::pin(async move { endpoint.connect_with_connector(connector).await }),
        None => Box::pin(endpoint.connect()),
    }
}

type Connector = BoxService<Uri, TokioIo<Stream>, BoxError>;

fn simulated(endpoint: &Endpoint) -> Option<(Endpoint, Connector)> {
    simulation::current()?;
    let limit = endpoint.get_connect_timeout();
    let connector = tower::service_fn(move |url| connect_url(url, limit)).map_response(TokioIo::new);
    // With another connector than its own, tonic would extend the limit to the TLS handshake.
    Some((endpoint.clone().connect_timeout(NEVER).executor(Executor), BoxService::new(connector)))
}

impl Stream {
    fn real(stream: TcpStream) -> Self {
        // The connection works without it.
        stream.set_nodelay(true).ok();
        Self::Real(stream)
    }

    fn writer(self: Pin<&mut Self>) -> Pin<&mut (dyn AsyncWrite + Unpin)> {
        match self.get_mut() {
            Self::Real(stream) => Pin::new(stream),
            Self::Simulated(socket) => Pin::new(socket),
        }
    }
}

impl Connected for Stream {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> TcpConnectInfo {
        match self {
            Self::Real(stream) => stream.connect_info(),
            Self::Simulated(socket) => TcpConnectInfo { local_addr: None, remote_addr: Some(socket.peer()) },
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Real(stream) => Pin::new(stream).poll_read(context, buffer),
            Self::Simulated(socket) => Pin::new(socket).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.writer().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.writer().poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer().poll_shutdown(context)
    }
}
