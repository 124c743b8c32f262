//! Just enough HTTPS to ask the apiservers: one request per connection, JSON in and out, with a deadline.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::tls::{self, TlsIdentity};

#[derive(Clone)]
enum Credential {
    Certificate(TlsIdentity),
    /// With the CA to trust, DER.
    Token(String, Vec<u8>),
}

async fn connect(host: &str, port: u16, connector: TlsConnector) -> Result<tokio_rustls::client::TlsStream<TcpStream>> {
    let stream = TcpStream::connect((host, port)).await.with_context(|| format!("{host}:{port}"))?;
    stream.set_nodelay(true)?;
    Ok(connector.connect("localhost".try_into()?, stream).await?)
}

/// The certificates that a server shows, DER, not verified. Nothing is sent after the handshake.
pub async fn shown_certificates(host: &str, port: u16) -> Result<Vec<Vec<u8>>> {
    let stream = connect(host, port, tls::trusting_client()?.into()).await?;
    Ok(stream.get_ref().1.peer_certificates().into_iter().flatten().map(|one| one.to_vec()).collect())
}

/// An API server.
#[derive(Clone)]
pub struct Api {
    credential: Credential,
    host: String,
    port: u16,
}

/// An answer that may be an error of the server's.
pub struct Answer {
    /// HTTP status code.
    pub code: u16,
    /// The body as text.
    pub body: String,
}

impl Api {
    /// A client with this identity, for a port on 127.0.0.1.
    pub fn new(identity: TlsIdentity, port: u16) -> Self {
        Self::at(identity, "127.0.0.1", port)
    }

    /// The same for another host.
    pub fn at(identity: TlsIdentity, host: &str, port: u16) -> Self {
        Self { credential: Credential::Certificate(identity), host: host.to_owned(), port }
    }

    /// A client with a bearer token, which trusts this CA, DER.
    pub fn with_token(token: &str, authority: &[u8], host: &str, port: u16) -> Self {
        Self { credential: Credential::Token(token.to_owned(), authority.to_vec()), host: host.to_owned(), port }
    }

    /// One request.
    pub async fn send(&self, method: http::Method, path: &str, body: Option<&Value>, limit: Duration) -> Result<Answer> {
        tokio::time::timeout(limit, self.exchange(method, path, body))
            .await
            .with_context(|| format!("{}:{} did not answer {path} within {limit:?}", self.host, self.port))?
    }

    async fn exchange(&self, method: http::Method, path: &str, body: Option<&Value>) -> Result<Answer> {
        let answer = self.open(method, path, body).await?;
        let code = answer.status().as_u16();
        let body = answer.into_body().collect().await?.to_bytes();
        Ok(Answer { code, body: String::from_utf8_lossy(&body).into_owned() })
    }

    /// One request without a deadline, for a response that is a stream. A PATCH is a JSON merge patch.
    pub async fn open(&self, method: http::Method, path: &str, body: Option<&Value>) -> Result<http::Response<Incoming>> {
        let content_type = if method == http::Method::PATCH { "application/merge-patch+json" } else { "application/json" };
        let request = http::Request::builder();
        let (config, request) = match &self.credential {
            Credential::Certificate(identity) => (identity.rustls_client()?, request),
            Credential::Token(token, authority) => {
                (tls::client_of(authority)?, request.header("authorization", format!("Bearer {token}")))
            }
        };
        let stream = connect(&self.host, self.port, config.into()).await?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        let body = body.map(Value::to_string).unwrap_or_default();
        let request = request
            .method(method)
            .uri(path)
            .header("host", "localhost")
            .header("content-type", content_type)
            .header("accept", "application/json")
            .body(Full::new(Bytes::from(body)))?;
        Ok(sender.send_request(request).await?)
    }

    /// GET, as JSON; anything but 200 is an error.
    pub async fn get(&self, path: &str) -> Result<Value> {
        let answer = self.send(http::Method::GET, path, None, Duration::from_secs(10)).await?;
        if answer.code != 200 {
            bail!("GET {path}: {} {}", answer.code, answer.body.chars().take(300).collect::<String>());
        }
        serde_json::from_str(&answer.body).with_context(|| format!("GET {path}: not JSON"))
    }
}
