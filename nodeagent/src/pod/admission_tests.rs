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

#[tokio::test(start_paused = true)]
async fn a_label_that_the_watch_has_not_brought_yet_counts() {
    let node = serde_json::from_value(json!({ "metadata": { "name": "n", "labels": { "disk": "ssd" } } })).unwrap();
    let api = Arc::new(FakeApi { node: Some(node), ..FakeApi::default() });
    let config = FakeConfig { epoch: Some(clock::now()), has_every_image: true, ..FakeConfig::default() };
    let spec = json!({ "nodeSelector": { "disk": "ssd" }, "containers": [{ "name": "c", "image": "fake/run:1" }] });
    let bench = Bench::over(FakeRuntime::new(config), api, pod(spec)).await;
    bench.until("Running", phase("Running")).await;
}
