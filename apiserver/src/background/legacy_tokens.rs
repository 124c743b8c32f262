//! Fills in and deletes ServiceAccount token Secrets when Secrets or ServiceAccounts change.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::pipeline::Api;

/// The least time between two passes.
const LOOK: Duration = Duration::from_millis(300);

/// Keeps the Secrets until `stop`. `ca`: what they show as the cluster's authority (PEM).
pub async fn run(api: Arc<Api>, ca: Vec<u8>, stop: CancellationToken) {
    let caches = ["secrets", "serviceaccounts"].map(|plural| api.caches.resource("", plural));
    let [Some(mut secrets), Some(mut accounts)] = caches.map(|cache| cache.map(|cache| cache.subscribe())) else { return };
    let mut seen = Vec::new();
    while !stop.is_cancelled() {
        let versions: Vec<(u64, u64)> = caches.into_iter().flatten().map(|cache| cache.version()).collect();
        if api.authorizer.is_complete() && versions != seen {
            match api.keep_legacy_tokens(&ca).await {
                Ok(()) => seen = versions,
                Err(error) => tracing::warn!(%error, "cannot reconcile ServiceAccount token Secrets, retrying"),
            }
        } else if versions == seen {
            tokio::select! {
                () = stop.cancelled() => return,
                _ = secrets.changed() => continue,
                _ = accounts.changed() => continue,
            }
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(LOOK) => {}
        }
    }
}
