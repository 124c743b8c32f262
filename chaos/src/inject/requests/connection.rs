//! A connection to a user's server, and one request on it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use http::header::{CONNECTION, HOST, HeaderName, USER_AGENT};
use http_body_util::{BodyExt as _, Empty};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_util::either::Either;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::request::{Answer, Protocol, Request};

/// How much of a body is examined.
const MAX_BODY: usize = 1 << 20;

pub enum Connection {
    Tcp,
    Http(http1::SendRequest<Empty<Bytes>>),
    Grpc(http2::SendRequest<tonic::body::Body>),
}

async fn handshake(stream: TcpStream, request: &Request) -> Result<TlsStream<TcpStream>> {
    let mut config = Arc::unwrap_or_clone(balsa_process::tls::trusting_client()?);
    config.alpn_protocols = match request.protocol {
        Protocol::Tcp => Vec::new(),
        Protocol::Http { .. } => vec![b"http/1.1".to_vec()],
        Protocol::Grpc { .. } => vec![b"h2".to_vec()],
    };
    Ok(TlsConnector::from(Arc::new(config)).connect(ServerName::try_from(request.host.clone())?, stream).await?)
}

impl Connection {
    pub async fn open(address: SocketAddr, request: &Request) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let stream =
            if request.tls { Either::Left(handshake(stream, request).await.context("TLS")?) } else { Either::Right(stream) };
        // Each task ends when its sender is dropped.
        Ok(match request.protocol {
            Protocol::Tcp => Self::Tcp,
            Protocol::Http { .. } => {
                let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
                tokio::spawn(connection);
                Self::Http(sender)
            }
            Protocol::Grpc { .. } => {
                let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
                tokio::spawn(connection);
                Self::Grpc(sender)
            }
        })
    }

    pub fn is_closed(&self) -> bool {
        match self {
            Self::Tcp => true,
            Self::Http(sender) => sender.is_closed(),
            Self::Grpc(sender) => sender.is_closed(),
        }
    }

    /// Sends the request that it was opened for.
    pub async fn ask(&mut self, request: &Request, keep_alive: bool) -> Result<Answer> {
        let began = Instant::now();
        let mut answer = Answer::default();
        match (self, &request.protocol) {
            (Self::Http(sender), Protocol::Http { path, headers }) => {
                let mut message = http::Request::get(path)
                    .header(HOST, &request.host)
                    .header(USER_AGENT, "balsa-chaos")
                    .header(CONNECTION, if keep_alive { "keep-alive" } else { "close" })
                    .body(Empty::new())?;
                for (name, value) in headers {
                    message.headers_mut().insert(name.parse::<HeaderName>()?, value.parse()?);
                }
                sender.ready().await?;
                let response = sender.send_request(message).await?;
                answer.status = Some(response.status().as_u16());
                answer.body = read(response.into_body()).await?;
            }
            (Self::Grpc(sender), Protocol::Grpc { health }) => check_health(sender.clone(), request, health.clone()).await?,
            _ => {}
        }
        Ok(Answer { took: began.elapsed(), ..answer })
    }
}

async fn read(mut body: hyper::body::Incoming) -> Result<String> {
    let mut start = Vec::new();
    while let Some(frame) = body.frame().await {
        let data = frame?.into_data().unwrap_or_default();
        start.extend_from_slice(&data[..data.len().min(MAX_BODY - start.len())]);
    }
    Ok(String::from_utf8_lossy(&start).into_owned())
}

async fn check_health(
    mut sender: http2::SendRequest<tonic::body::Body>,
    request: &Request,
    health: Option<String>,
) -> Result<()> {
    let origin = format!("{}://{}", if request.tls { "https" } else { "http" }, request.host).parse()?;
    let transport = tower::service_fn(move |message| sender.send_request(message));
    let message = HealthCheckRequest { service: health.clone().unwrap_or_default() };
    match HealthClient::with_origin(transport, origin).check(message).await {
        Ok(answer) => {
            let status = answer.get_ref().status();
            ensure!(status == ServingStatus::Serving, "health status {}", status.as_str_name());
        }
        Err(status) if status.code() == tonic::Code::Unimplemented && health.is_none() => {}
        Err(status) => bail!("gRPC status {:?}: {:.200}", status.code(), status.message()),
    }
    Ok(())
}
