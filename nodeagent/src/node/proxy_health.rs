//! kube-proxy's status ports. External load balancers probe `/healthz` on port 10256 for Services with the traffic policy
//! `Cluster`; tools read `/proxyMode` on port 10249 of loopback.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;

use axum::routing::get;
use axum::{Json, Router};
use balsa_process::lock::Mutex;
use balsa_process::task;
use http::StatusCode;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Node;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::clock;

const HEALTH: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 10256);
const STATUS: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 10249);
/// How long rule updates may fail before the node is reported unhealthy.
const TOLERATED: SignedDuration = SignedDuration::from_secs(60);

/// How the updates of the node's Service rules went.
#[derive(Debug, Default, Clone, Copy)]
pub struct Updates {
    succeeded: Option<Timestamp>,
    failing_since: Option<Timestamp>,
}

impl Updates {
    /// Records the result of one update.
    pub fn record(&mut self, succeeded: bool, now: Timestamp) {
        if succeeded {
            *self = Self { succeeded: Some(now), failing_since: None };
        } else {
            self.failing_since.get_or_insert(now);
        }
    }

    /// `eligible` is left out for `/livez`.
    fn response(self, eligible: Option<bool>, now: Timestamp) -> (StatusCode, Json<Value>) {
        let healthy = self.succeeded.is_some() && self.failing_since.is_none_or(|since| now.duration_since(since) < TOLERATED);
        let updated = self.succeeded.unwrap_or_default().to_string();
        let mut body = json!({"lastUpdated": updated, "currentTime": now.to_string(), "healthy": healthy});
        if let Some(eligible) = eligible {
            body["nodeEligible"] = eligible.into();
        }
        (if healthy && eligible != Some(false) { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, Json(body))
    }
}

/// Load balancers drain a node that is about to be removed.
fn is_eligible(node: &Node) -> bool {
    let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    node.metadata.deletion_timestamp.is_none() && !taints.any(|taint| taint.key == "ToBeDeletedByClusterAutoscaler")
}

/// Serves both ports until `stop`. `node` returns this node's current object.
pub fn start(
    node: impl Fn() -> Option<Arc<Node>> + Clone + Send + Sync + 'static,
    stop: &CancellationToken,
) -> Arc<Mutex<Updates>> {
    let updates = Arc::new(Mutex::new(Updates::default()));
    let probe = |with_node: bool| {
        let (updates, node) = (updates.clone(), node.clone());
        get(move || {
            let eligible = with_node.then(|| node().is_some_and(|node| is_eligible(&node)));
            std::future::ready(updates.lock().response(eligible, clock::now()))
        })
    };
    task::spawn(serve(HEALTH, Router::new().route("/healthz", probe(true)).route("/livez", probe(false)), stop.clone()));
    task::spawn(serve(STATUS, Router::new().route("/proxyMode", get(async || "nftables")), stop.clone()));
    updates
}

/// A port that is taken is no reason to stop the node: several agents may share a network namespace.
async fn serve(address: SocketAddrV4, routes: Router, stop: CancellationToken) {
    let serving = async { axum::serve(TcpListener::bind(address).await?, routes).await };
    if let Some(Err(error)) = stop.run_until_cancelled(serving).await {
        tracing::info!(%address, %error, "cannot serve a kube-proxy status port");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unhealthy_before_the_first_update_after_a_minute_of_failures_and_while_draining() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let code = |updates: Updates, eligible, second| updates.response(eligible, at(second)).0.as_u16();
        let mut updates = Updates::default();
        assert_eq!(code(updates, None, 0), 503);
        updates.record(true, at(1));
        assert_eq!((code(updates, Some(true), 1000), code(updates, Some(false), 1000)), (200, 503));
        updates.record(false, at(1000));
        updates.record(false, at(1050));
        assert_eq!((code(updates, None, 1059), code(updates, None, 1060)), (200, 503));
        updates.record(true, at(1061));
        assert_eq!(code(updates, None, 1061), 200);
    }
}
