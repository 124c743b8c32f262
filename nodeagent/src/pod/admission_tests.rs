//! What a worker does with a pod that the node does not accept.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_rejected_pod_never_gets_conditions_or_containers() {
    let bench = Bench::new(json!({ "nodeSelector": { "disk": "ssd" }, "containers": [{ "name": "c", "image": "i" }] })).await;
    bench.until("Failed", phase("Failed")).await;
    let status = bench.api.status.lock().clone();
    assert_eq!(status.reason.as_deref(), Some("NodeAffinity"));
    assert_eq!((status.conditions, status.container_statuses), (None, None));
}
