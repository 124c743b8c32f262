//! The port on which a process shows its health and its metrics: `/healthz`, `/health`, `/readyz`, `/livez`,
//! `/metrics`.
//!
//! Mutual TLS as everywhere; plaintext only where no identity is given, which is for loopback tests.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto::Builder;
use prometheus_client::registry::Registry;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::net::Listener;
use crate::tls::{ClientCertificate, TlsError, TlsIdentity};

/// Whether the process can do its work; an `Err` names what is missing.
pub type Health = Arc<dyn Fn() -> Result<(), String> + Send + Sync>;

/// Serves health and metrics on `listener` until `stop`.
pub async fn serve(
    mut listener: Listener,
    identity: Option<TlsIdentity>,
    registry: Arc<Registry>,
    health: Health,
    stop: CancellationToken,
) -> Result<(), TlsError> {
    let acceptor = match identity {
        Some(identity) => Some(TlsAcceptor::from(identity.rustls_server(ClientCertificate::Optional, &[b"h2", b"http/1.1"])?)),
        None => None,
    };
    loop {
        let Some((stream, _)) = stop.run_until_cancelled(listener.accept()).await else { return Ok(()) };
        let (acceptor, registry, health) = (acceptor.clone(), registry.clone(), health.clone());
        crate::task::spawn(async move {
            let service = service_fn(move |request| answer(request, registry.clone(), health.clone()));
            let builder = Builder::new(crate::task::Executor);
            let served = match acceptor {
                None => builder.serve_connection(TokioIo::new(stream), service).await,
                Some(acceptor) => match tokio::time::timeout(crate::accept::PATIENCE, acceptor.accept(stream)).await {
                    Err(_) => return tracing::debug!("TLS handshake on the health port timed out"),
                    Ok(Ok(stream)) => builder.serve_connection(TokioIo::new(stream), service).await,
                    Ok(Err(error)) => return tracing::debug!(%error, "TLS handshake on the health port failed"),
                },
            };
            if let Err(error) = served {
                tracing::debug!(%error, "connection to the health port ended");
            }
        });
    }
}

async fn answer(
    request: Request<Incoming>,
    registry: Arc<Registry>,
    health: Health,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (status, content_type, body) = match request.uri().path() {
        "/healthz" | "/readyz" | "/livez" => match health() {
            Ok(()) => (StatusCode::OK, "text/plain", "ok".to_owned()),
            Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, "text/plain", reason),
        },
        // As etcd answers it.
        "/health" => match health() {
            Ok(()) => (StatusCode::OK, "application/json", r#"{"health":"true","reason":""}"#.to_owned()),
            Err(reason) => (
                StatusCode::SERVICE_UNAVAILABLE,
                "application/json",
                format!(r#"{{"health":"false","reason":"{}"}}"#, reason.replace(['"', '\\'], "'")),
            ),
        },
        "/metrics" => {
            let mut text = String::new();
            match prometheus_client::encoding::text::encode(&mut text, &registry) {
                Ok(()) => (StatusCode::OK, "application/openmetrics-text; version=1.0.0; charset=utf-8", text),
                Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, "text/plain", error.to_string()),
            }
        }
        path => (
            StatusCode::NOT_FOUND,
            "text/plain",
            format!("no {path} here; there are /healthz, /readyz, /livez, /health and /metrics"),
        ),
    };
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(http::header::CONTENT_TYPE, http::HeaderValue::from_static(content_type));
    Ok(response)
}
