//! `componentstatuses`: the store is healthy if it answers, the scheduler and the controllers if a leader renews its Lease.

use std::time::Duration;

use balsa_api::cursor::text;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::storage::Store;
use crate::watch_cache::Caches;

/// Components by the names that Kubernetes reports, each with its Lease in `kube-system`.
const ELECTED: [(&str, &str); 2] = [("controller-manager", "kube-controller-manager"), ("scheduler", "kube-scheduler")];
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether the store answers a linearizable read.
pub async fn store_health(store: &dyn Store) -> Result<(), String> {
    if let Some(cause) = store.refusal() {
        return Err(cause);
    }
    let read = tokio::time::timeout(STORE_TIMEOUT, store.revision()).await.map_err(|_| "the store does not answer in time")?;
    read.map(drop).map_err(|error| error.to_string())
}

/// The ComponentStatus objects at this moment.
pub async fn all(store: &dyn Store, caches: &Caches, now: Timestamp) -> Vec<Value> {
    let leases = caches.resource("coordination.k8s.io", "leases").map(|cache| cache.list("kube-system")).unwrap_or_default();
    let elected = ELECTED.map(|(component, name)| {
        let lease = leases.iter().find(|lease| lease.name == name).map(|lease| lease.value()).unwrap_or_default();
        object(
            component,
            if is_held(&lease, now) { Ok(()) } else { Err(format!("no leader renews the Lease kube-system/{name}")) },
        )
    });
    elected.into_iter().chain([object("etcd-0", store_health(store).await)]).collect()
}

fn is_held(lease: &Value, now: Timestamp) -> bool {
    let duration = lease["spec"]["leaseDurationSeconds"].as_i64().unwrap_or_default();
    let renewed = text(lease, "spec.renewTime").parse::<Timestamp>();
    !text(lease, "spec.holderIdentity").is_empty()
        && renewed.is_ok_and(|renewed| now.duration_since(renewed).as_secs() < duration)
}

fn object(name: &str, health: Result<(), String>) -> Value {
    let condition = match health {
        Ok(()) => json!({"type": "Healthy", "status": "True", "message": "ok"}),
        Err(message) => json!({"type": "Healthy", "status": "False", "message": message}),
    };
    json!({"apiVersion": "v1", "kind": "ComponentStatus", "metadata": {"name": name}, "conditions": [condition]})
}
