//! Reaches a cluster's published ports through the engine's API, where they are not on this machine's loopback: with an engine
//! over ssh or TCP, and from inside a container.
//!
//! One container on the cluster's network serves HTTP/2 on its standard streams. Each connection is a CONNECT request to it.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::AsFd as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bollard::models::HostConfig;
use bollard::query_parameters::ListContainersOptions;
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::unix::pipe;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

use crate::containers::summary::{POD_CLUSTER, label};
use crate::definition::owner::{self, SERVICE};
use crate::docker::endpoint::Endpoint;
use crate::docker::session::{Session, helper};

/// The flow-control window of all connections together, so that one that is not read does not stall the others.
const WINDOW: u32 = 1 << 30;
/// How long a container may take to accept a connection.
const CONNECT: Duration = Duration::from_secs(5);

#[derive(Default)]
struct Link {
    sender: Option<SendRequest<Empty<Bytes>>>,
    /// `CONTAINER:PORT` by published port.
    targets: BTreeMap<u16, String>,
}

struct Dialer {
    endpoint: Endpoint,
    cluster: String,
    link: tokio::sync::Mutex<Link>,
}

impl Dialer {
    /// Asks the engine only if the port is new or the container has to be started.
    async fn route(&self, published: u16) -> Result<(SendRequest<Empty<Bytes>>, String)> {
        let mut link = self.link.lock().await;
        link.sender.take_if(|sender| sender.is_closed());
        if link.sender.is_none() || !link.targets.contains_key(&published) {
            let api = self.endpoint.connect().await?;
            let mut all = api.list_containers(None::<ListContainersOptions>).await?;
            all.retain(|found| [owner::CLUSTER, POD_CLUSTER].iter().any(|name| label(found, name) == self.cluster));
            for found in &all {
                let name = found.names.iter().flatten().next().map_or("", |name| name.trim_start_matches('/'));
                let ports = found
                    .ports
                    .iter()
                    .flatten()
                    .filter(|port| port.typ.is_none_or(|protocol| protocol.as_ref() == "tcp"))
                    .filter_map(|port| Some((port.public_port?, format!("{name}:{}", port.private_port))));
                link.targets.extend(ports);
            }
            if link.sender.is_none() {
                // Any but a store, which may be etcd.
                let is_ours = |found: &&_| ["apiserver", "scheduler"].iter().any(|role| label(found, SERVICE).starts_with(role));
                let process = all.iter().find(is_ours).context("the cluster is not running")?;
                // Podman's list has no network mode. The user may have connected further networks.
                let networks = process.network_settings.clone().and_then(|settings| settings.networks).unwrap_or_default();
                let host = HostConfig {
                    network_mode: networks.into_keys().max_by_key(|name| name.starts_with(&self.cluster)),
                    ..HostConfig::default()
                };
                let body =
                    helper(process.image_id.as_deref().unwrap_or_default(), &["tunnel"], &[(POD_CLUSTER, &self.cluster)], host);
                let Session { input, output, .. } = Session::start(&api, None, body).await?;
                let mut builder = http2::Builder::new(TokioExecutor::new());
                let (sender, connection) = builder
                    .initial_connection_window_size(WINDOW)
                    .handshake(TokioIo::new(tokio::io::join(output, input)))
                    .await?;
                tokio::spawn(connection);
                link.sender = Some(sender);
            }
        }
        link.sender.clone().zip(link.targets.get(&published).cloned()).context("no running container publishes this port")
    }

    async fn carry(&self, mut client: TcpStream, published: u16) -> Result<()> {
        let (mut sender, target) = self.route(published).await?;
        let response = sender.send_request(Request::connect(&target).body(Empty::new())?).await?;
        if !response.status().is_success() {
            // Another container may have the port by now.
            self.link.lock().await.targets.remove(&published);
        }
        ensure!(response.status().is_success(), "{target} does not answer");
        client.set_nodelay(true)?;
        tokio::io::copy_bidirectional(&mut client, &mut TokioIo::new(hyper::upgrade::on(response).await?)).await?;
        Ok(())
    }
}

/// Ports on loopback that lead to a cluster's published ports, until this is dropped.
pub struct Tunnel {
    dialer: Arc<Dialer>,
    runtime: Option<Runtime>,
    /// Local ports by published port.
    ports: Mutex<BTreeMap<u16, u16>>,
}

impl Tunnel {
    /// Its container starts with the first connection.
    pub fn new(endpoint: Endpoint, cluster: &str) -> Result<Self> {
        let dialer = Arc::new(Dialer { endpoint, cluster: cluster.to_owned(), link: tokio::sync::Mutex::default() });
        Ok(Self { dialer, runtime: Some(crate::support::runtime::new()?), ports: Mutex::default() })
    }

    /// The local port for a published one. The first call for it listens on `wanted`, or with 0 on any.
    pub fn listen(&self, published: u16, wanted: u16) -> io::Result<u16> {
        let mut ports = self.ports.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(local) = ports.get(&published) {
            return Ok(*local);
        }
        let _context = self.runtime.as_ref().map(Runtime::enter);
        let listener = std::net::TcpListener::bind(("127.0.0.1", wanted))?;
        listener.set_nonblocking(true)?;
        let (local, listener, dialer) = (listener.local_addr()?.port(), TcpListener::from_std(listener)?, self.dialer.clone());
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let dialer = dialer.clone();
                // The client sees its connection closed, as behind a published port.
                tokio::spawn(async move { dialer.carry(client, published).await });
            }
        });
        ports.insert(published, local);
        Ok(local)
    }

    /// Starts the container now, so that the first connection is quick and a failure has a message. Not for async callers.
    pub fn open(&self, published: u16) -> Result<()> {
        let opened = self.runtime.iter().try_for_each(|runtime| runtime.block_on(self.dialer.route(published)).map(drop));
        opened.context("cannot reach the cluster's ports through the engine")
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

async fn answer(request: Request<Incoming>) -> http::Result<Response<Empty<Bytes>>> {
    let target = request.uri().authority().map(ToString::to_string).unwrap_or_default();
    let Ok(Ok(mut stream)) = tokio::time::timeout(CONNECT, TcpStream::connect(target)).await else {
        return Response::builder().status(StatusCode::BAD_GATEWAY).body(Empty::new());
    };
    tokio::spawn(async move {
        stream.set_nodelay(true)?;
        anyhow::Ok(tokio::io::copy_bidirectional(&mut TokioIo::new(hyper::upgrade::on(request).await?), &mut stream).await?)
    });
    Ok(Response::new(Empty::new()))
}

/// The verb `tunnel`: the container's end.
pub fn serve() -> Result<()> {
    let runtime = crate::support::runtime::new()?;
    let served = runtime.block_on(async {
        let input = pipe::Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)?;
        let output = pipe::Sender::from_owned_fd(io::stdout().as_fd().try_clone_to_owned()?)?;
        let mut server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        server.initial_connection_window_size(WINDOW).max_concurrent_streams(None);
        Ok(server.serve_connection(TokioIo::new(tokio::io::join(input, output)), hyper::service::service_fn(answer)).await?)
    });
    // A name lookup may still be waiting.
    runtime.shutdown_background();
    served
}
