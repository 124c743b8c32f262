//! Watches objects from inside a pod, with its ServiceAccount.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_process::backoff::Backoff;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// A watch that begins with the present objects, and ends these with a bookmark.
const QUERY: &str = "watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true";
/// An API server that is silent for this long is pinged, and given up after as long again.
const SILENCE: Duration = Duration::from_secs(5);

/// What a watch reports.
pub enum Change<T> {
    /// All objects; comes first, and after each reconnect.
    All(Vec<T>),
    /// An object, and whether it still exists.
    One(T, bool),
}

#[derive(Deserialize)]
struct Event {
    r#type: String,
    object: Value,
}

async fn open(path: &str, query: &str) -> Result<Incoming> {
    let variable = |name: &str| std::env::var(name).with_context(|| format!("{name} is not set: --watch works only in a pod"));
    let (host, port): (IpAddr, u16) =
        (variable("KUBERNETES_SERVICE_HOST")?.parse()?, variable("KUBERNETES_SERVICE_PORT")?.parse()?);
    // The token is renewed in place.
    let token = tokio::fs::read_to_string(Path::new(ACCOUNT).join("token")).await.context("the ServiceAccount's token")?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_file_iter(Path::new(ACCOUNT).join("ca.crt"))?.flatten());
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let mut config = config.with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let stream = TcpStream::connect((host, port)).await?;
    let stream = TlsConnector::from(Arc::new(config)).connect(ServerName::from(host), stream).await?;
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.timer(TokioTimer::new()).keep_alive_interval(SILENCE).keep_alive_timeout(SILENCE).keep_alive_while_idle(true);
    let (mut sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let request = http::Request::get(format!("https://kubernetes{path}?{QUERY}{query}"));
    let request = request.header("authorization", format!("Bearer {}", token.trim())).body(Empty::<Bytes>::new())?;
    let response = sender.send_request(request).await?;
    ensure!(response.status().is_success(), "the API server answers {}", response.status());
    Ok(response.into_body())
}

async fn once<T: DeserializeOwned>(path: &str, query: &str, report: &mut impl FnMut(Change<T>)) -> Result<()> {
    let mut body = tokio::time::timeout(SILENCE, open(path, query)).await??;
    let (mut unread, mut initial) = (Vec::new(), Some(Vec::new()));
    while let Some(frame) = body.frame().await {
        unread.extend_from_slice(&frame?.into_data().unwrap_or_default());
        let Some(end) = unread.iter().rposition(|byte| *byte == b'\n') else { continue };
        for event in serde_json::Deserializer::from_slice(unread.drain(..=end).as_slice()).into_iter::<Event>() {
            let Event { r#type, object } = event?;
            match (r#type.as_str(), &mut initial) {
                ("ERROR", _) => bail!("{}", object["message"]),
                ("BOOKMARK", _) => initial.take().into_iter().for_each(|all| report(Change::All(all))),
                (_, Some(all)) => all.push(serde_json::from_value(object)?),
                (kind, None) => report(Change::One(serde_json::from_value(object)?, kind != "DELETED")),
            }
        }
    }
    Ok(())
}

/// Reports the changes of a collection for ever. `query` is empty, or begins with `&`.
pub async fn watch<T: DeserializeOwned>(path: &str, query: &str, mut report: impl FnMut(Change<T>)) {
    let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2));
    loop {
        let mut note = |change| {
            backoff.reset();
            report(change);
        };
        if let Err(error) = once(path, query, &mut note).await {
            tracing::warn!(path, error = format!("{error:#}"), "watch failed, retrying");
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}
