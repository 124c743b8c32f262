//! Starts the ingress proxy and reloads its routing table.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_process::tasks::Tasks;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::Config;
use crate::endpoints::Endpoints;
use crate::gateway::ports::Ports;
use crate::serve::{Entrance, Proxy, listen};
use crate::tls::{Certificates, server};
use crate::watch::{Change, watch};
use balsa_routes::route::Routes;
use balsa_routes::table::{FILE, Table};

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
    let proxy = Arc::new(Proxy::default());
    let certificates = Arc::new(Certificates::new()?);
    let acceptor = TlsAcceptor::from(server(certificates.clone())?);
    let plain = TcpListener::bind(config.http).await.with_context(|| format!("cannot listen on {}", config.http))?;
    let secure = TcpListener::bind(config.https).await.with_context(|| format!("cannot listen on {}", config.https))?;
    tracing::info!(http = %plain.local_addr()?, https = %secure.local_addr()?, "ingress is up");
    let stop = stop.child_token();
    let mut tasks = Tasks::new(&stop);
    tasks.spawn("http-server", listen(proxy.clone(), plain, None, Entrance::Ingresses, stop.clone()));
    tasks.spawn("https-server", listen(proxy.clone(), secure, Some(acceptor), Entrance::Ingresses, stop.clone()));
    if let Some(port) = config.outcomes_port {
        let listener = TcpListener::bind(("127.0.0.1", port)).await.with_context(|| format!("cannot listen on port {port}"))?;
        let report = stop.clone().run_until_cancelled_owned(crate::outcomes::report(proxy.clone(), listener));
        tasks.spawn("outcomes", async move { report.await.unwrap_or(()) });
    }
    let limit_memory = stop.clone().run_until_cancelled_owned(proxy.clone().limit_memory());
    tasks.spawn("memory-limit", async move { limit_memory.await.unwrap_or(()) });
    let apply = {
        let proxy = proxy.clone();
        let ports = Ports::new(proxy.clone(), config.http.ip());
        move |loaded: Result<Option<Table>>| match loaded {
            Ok(Some(table)) => {
                tracing::info!(routes = table.routes.len(), certificates = table.certificates.len(), "routes loaded");
                certificates.set(&table);
                *proxy.routes.write() = Arc::new(Routes::new(&table));
                ports.set(table.gateways);
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(error = format!("{error:#}"), "cannot load routes, keeping the previous ones"),
        }
    };
    let mut text = None;
    apply(reload(&config.table, &mut text).await);
    let secret = config.watch.as_deref().map(|name| name.split_once('/').context("--watch: use NAMESPACE/NAME")).transpose()?;
    let secret = secret.map(|(namespace, name)| (namespace.to_owned(), name.to_owned()));
    let follow = async move {
        if let Some((namespace, name)) = secret {
            tokio::join!(watch_table(&namespace, &name, &apply), watch_endpoints(&proxy));
        }
        loop {
            tokio::time::sleep(POLL).await;
            apply(reload(&config.table, &mut text).await);
        }
    };
    tasks.spawn("route-reload", async move { stop.run_until_cancelled(follow).await.unwrap_or(()) });
    tasks.join().await
}

async fn watch_table(namespace: &str, name: &str, apply: &impl Fn(Result<Option<Table>>)) {
    let report = |change: Change<Secret>| {
        let secret = match change {
            Change::All(mut all) => all.pop(),
            Change::One(secret, exists) => exists.then_some(secret),
        };
        let text = secret.and_then(|secret| secret.data?.remove(FILE));
        apply(text.map(|text| serde_json::from_slice(&text.0).context(FILE)).transpose());
    };
    watch(namespace, &format!("&fieldSelector=metadata.name%3D{name}"), report).await;
}

async fn watch_endpoints(proxy: &Proxy) {
    let report = |change: Change<EndpointSlice>| match change {
        Change::All(slices) => {
            let mut endpoints = Endpoints::default();
            slices.iter().for_each(|slice| endpoints.apply(slice, true));
            *proxy.endpoints.write() = Some(endpoints);
        }
        Change::One(slice, exists) => proxy.endpoints.write().iter_mut().for_each(|endpoints| endpoints.apply(&slice, exists)),
    };
    watch("", "", report).await;
}
