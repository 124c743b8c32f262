//! What a worker does with a pod that the node does not accept.

use balsa_client::informer::Change;

use super::*;
use crate::pod::manager::Manager;
use crate::runtime::ContainerState;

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

#[tokio::test(start_paused = true)]
async fn a_pod_waits_for_the_room_of_one_that_was_deleted_by_force() {
    let needs =
        [json!({ "resources": { "requests": { "cpu": "3" } } }), json!({ "ports": [{ "containerPort": 80, "hostPort": 80 }] })];
    for mut container in needs {
        container["name"] = json!("c");
        container["image"] = json!("app:1");
        container["env"] = json!([{ "name": "FAKE_IGNORE_TERM", "value": "1" }]);
        let [old, new] = ["old", "new"].map(|name| {
            let mut named = pod(json!({ "containers": [container] }));
            named.metadata.name = Some(name.to_owned());
            named.metadata.uid = Some(name.to_owned());
            Arc::new(named)
        });
        let bench = Bench::new(json!({ "containers": [{ "name": "c", "image": "app:1" }] })).await;
        let is_active = |uid: &str| bench.shared.active().iter().any(|pod| view::uid(pod) == uid);
        let is_running = async |uid: &str| {
            let containers = bench.runtime.list_containers().await.unwrap();
            containers.iter().any(|one| one.pod.uid == uid && matches!(one.state, ContainerState::Running { .. }))
        };
        let mut manager = Manager::new(bench.shared.clone());
        manager.desire(old.clone());
        bench.live(Duration::from_secs(5)).await;
        assert!(is_running("old").await);
        assert!(matches!(bench.shared.admit(&new), Admission::Rejected { .. }));

        manager.changed(Change { old: Some(old), new: None, merged: false });
        assert_eq!(bench.shared.admit(&new), Admission::Pending);
        manager.desire(new);
        bench.until("the new pod is admitted", |_| is_active("new")).await;
        assert!(!is_active("old"));
        assert!(!is_running("old").await);
        bench.live(Duration::from_secs(5)).await;
        assert!(is_running("new").await);
    }
}
