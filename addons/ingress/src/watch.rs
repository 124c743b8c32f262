//! Watches objects from inside a pod, with its ServiceAccount.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_process::backoff::Backoff;
use balsa_rest::{Credential, Event, Server};
use k8s_openapi::Resource;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde::de::DeserializeOwned;

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// A watch that begins with the present objects, and ends these with a bookmark.
const QUERY: &str = "watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true";
const START_TIMEOUT: Duration = Duration::from_secs(5);

/// What a watch reports.
pub enum Change<T> {
    /// All objects; comes first, and after each reconnect.
    All(Vec<T>),
    /// An object, and whether it still exists.
    One(T, bool),
}

async fn server() -> Result<Server> {
    let variable = |name: &str| std::env::var(name).with_context(|| format!("{name} is not set: --watch works only in a pod"));
    let host = variable("KUBERNETES_SERVICE_HOST")?;
    let port = variable("KUBERNETES_SERVICE_PORT")?.parse()?;
    // The token is renewed in place.
    let token = tokio::fs::read_to_string(Path::new(ACCOUNT).join("token")).await.context("the ServiceAccount's token")?;
    let authorities = CertificateDer::pem_file_iter(Path::new(ACCOUNT).join("ca.crt"))?.flatten().map(|one| one.to_vec());
    let mut server = Server::new(Credential::Token(token.trim().to_owned(), authorities.collect()), &host, port);
    server.name = host;
    Ok(server)
}

async fn once<T: DeserializeOwned>(path: &str, query: &str, report: &mut impl FnMut(Change<T>)) -> Result<()> {
    let server = server().await?;
    let mut watch = server.watch(&format!("{path}?{QUERY}{query}"), START_TIMEOUT).await?;
    let mut initial = Some(Vec::new());
    while let Some(event) = watch.next().await? {
        match (event, &mut initial) {
            (Event::Bookmark, _) => initial.take().into_iter().for_each(|all| report(Change::All(all))),
            (Event::Written(object) | Event::Deleted(object), Some(all)) => all.push(object),
            (Event::Written(object), None) => report(Change::One(object, true)),
            (Event::Deleted(object), None) => report(Change::One(object, false)),
        }
    }
    Ok(())
}

/// Reports the changes of a kind in a namespace, or with `""` in all, for ever. `query` is empty, or begins with `&`.
pub async fn watch<T: Resource + DeserializeOwned>(namespace: &str, query: &str, mut report: impl FnMut(Change<T>)) {
    let path = &balsa_rest::path::<T>(namespace);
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
