//! A benchmark's connection to an API server. No request is repeated, which would hide a failure in the figures.

use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_process::tls::TlsIdentity;
use balsa_rest::{Answer, Request, Server, Watch};
use bytes::Bytes;

/// A slow answer is a result, not an error.
const LIMIT: Duration = Duration::from_secs(3600);

/// A connection; its clones share it.
#[derive(Clone)]
pub struct Client(Server);

impl Client {
    /// To a server on 127.0.0.1. It connects at once, so that no measurement includes the handshake.
    pub async fn connect(identity: &TlsIdentity, port: u16) -> Result<Self> {
        let mut server = Server::local(identity, port);
        server.is_pinged = false;
        server.connect().await?;
        Ok(Self(server))
    }

    pub async fn watch(&self, path: &str) -> Result<Watch> {
        self.0.watch(path, LIMIT).await.with_context(|| format!("cannot watch {path}"))
    }

    /// A whole request.
    pub async fn call(&self, method: &str, path: &str, body: Option<String>) -> Result<Answer> {
        let request = Request::new(method.parse()?, path, body.unwrap_or_default());
        self.0.send(&request, LIMIT).await.with_context(|| format!("{method} {path}"))
    }

    /// A whole request that must succeed.
    pub async fn done(&self, method: &str, path: &str, body: Option<String>) -> Result<Bytes> {
        Ok(self.call(method, path, body).await?.success().with_context(|| format!("{method} {path}"))?.body)
    }
}
