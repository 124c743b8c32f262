//! Starts the ingress proxy and reloads its routing table.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_process::tasks::Tasks;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::Config;
use crate::route::Routes;
use crate::serve::{Proxy, listen};
use crate::table::Table;
use crate::tls::{Certificates, server};

/// How often the table's file is checked for changes.
const POLL: Duration = Duration::from_millis(500);

/// Reads the table when it has changed; `before` is its last text.
async fn reload(path: &Path, before: &mut Option<Vec<u8>>) -> Result<Option<Table>> {
    let text = match tokio::fs::read(path).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.with_context(|| format!("{}", path.display()))?,
    };
    if before.as_ref() == Some(&text) {
        return Ok(None);
    }
    let table = serde_json::from_slice(&text).with_context(|| format!("{}", path.display()));
    *before = Some(text);
    table.map(Some)
}

/// Serves until `stop`.
///
/// # Errors
/// A port cannot be bound.
pub async fn run(config: Config, stop: CancellationToken) -> Result<()> {
    let proxy = Arc::new(Proxy::new());
    let certificates = Arc::new(Certificates::new()?);
    let acceptor = TlsAcceptor::from(server(certificates.clone())?);
    let plain = TcpListener::bind(config.http).await.with_context(|| format!("cannot listen on {}", config.http))?;
    let secure = TcpListener::bind(config.https).await.with_context(|| format!("cannot listen on {}", config.https))?;
    tracing::info!(http = %plain.local_addr()?, https = %secure.local_addr()?, "ingress is up");
    let stop = stop.child_token();
    let mut tasks = Tasks::new(&stop);
    tasks.spawn("http-server", listen(proxy.clone(), plain, None, stop.clone()));
    tasks.spawn("https-server", listen(proxy.clone(), secure, Some(acceptor), stop.clone()));
    tasks.spawn("route-reload", async move { watch_table(&config.table, &proxy, &certificates, &stop).await });
    tasks.join().await
}

/// Applies each new version of the table until `stop`.
async fn watch_table(path: &Path, proxy: &Proxy, certificates: &Certificates, stop: &CancellationToken) {
    let (mut text, mut poll) = (None, tokio::time::interval(POLL));
    while stop.run_until_cancelled(poll.tick()).await.is_some() {
        match reload(path, &mut text).await {
            Ok(Some(table)) => {
                tracing::info!(routes = table.routes.len(), certificates = table.certificates.len(), "routes loaded");
                certificates.set(&table);
                *proxy.routes.write() = Arc::new(Routes::new(&table));
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(error = format!("{error:#}"), "cannot load routes, keeping the previous ones"),
        }
    }
}
