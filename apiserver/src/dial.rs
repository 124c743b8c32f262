//! Outgoing connections to webhooks, pods and aggregated API servers: the stream type and TLS settings.

pub mod tcp;
mod verify;

use async_trait::async_trait;
use balsa_api::status::ApiResult;
use balsa_process::tls::TlsIdentity;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

/// Any byte stream.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Opens connections to the endpoints of Services.
#[async_trait]
pub trait Dial: Send + Sync {
    /// A connection to a Service's port. It keeps the deadline itself, so that the error can say why time ran out.
    async fn dial(&self, namespace: &str, name: &str, port: u16, deadline: Instant) -> ApiResult<Box<dyn Stream>>;
}

/// Which server certificates a client accepts.
#[derive(Debug, Clone)]
pub enum Trust {
    /// Any certificate.
    Anybody,
    /// These certificates (PEM) and those that they sign. Empty: the system's roots.
    Bundle(Vec<u8>),
}

/// A TLS client configuration; `identity` is the client certificate.
pub fn trusting(trust: &Trust, identity: Option<&TlsIdentity>) -> Result<rustls::ClientConfig, String> {
    let provider = balsa_process::tls::provider();
    let builder = rustls::ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    let verifier = match trust {
        Trust::Anybody => balsa_process::tls::anybody(),
        Trust::Bundle(pem) => {
            let bundle = verify::Bundle::new(pem, provider)?;
            balsa_process::tls::verifier(Box::new(move |leaf, between, name, now| bundle.check(leaf, between, name, now)))
        }
    };
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    match identity {
        Some(identity) => {
            let (chain, key) = identity.credentials();
            builder.with_client_auth_cert(chain, key).map_err(|error| error.to_string())
        }
        None => Ok(builder.with_no_client_auth()),
    }
}
