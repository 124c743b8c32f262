//! Probes, hooks and programs that end, on the fake runtime.

use serde_json::json;

use super::*;

fn is_ready(status: &PodStatus) -> bool {
    status.container_statuses.iter().flatten().any(|container| container.ready)
}

#[tokio::test(start_paused = true)]
async fn an_ordinary_pod_becomes_ready_and_nothing_is_dialed() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let place = json!({"host": "127.0.0.1", "port": listener.local_addr().unwrap().port()});
    let bench = Bench::new(json!({
        "initContainers": [
            {"name": "proxy", "image": "envoy:1", "restartPolicy": "Always", "startupProbe": {"tcpSocket": place}},
            {"name": "migrate", "image": "app:1", "command": ["./migrate"]},
        ],
        "containers": [{
            "name": "app",
            "image": "app:1",
            "lifecycle": {"postStart": {"httpGet": place}},
            "startupProbe": {"exec": {"command": ["pg_isready"]}},
            "readinessProbe": {"httpGet": place},
            "livenessProbe": {"httpGet": place},
        }],
    }))
    .await;
    bench.until("ready", is_ready).await;
    bench.live(Duration::from_secs(60)).await;
    let status = bench.api.status.lock().clone();
    assert!(is_ready(&status) && bench.restarts() == 0, "{status:?}");
    assert!(status.init_container_statuses.iter().flatten().all(|container| container.restart_count == 0));
    assert_eq!(listener.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
}

#[tokio::test(start_paused = true)]
async fn a_probe_of_a_closed_port_fails() {
    let probe = json!({"tcpSocket": {"host": "127.0.0.1", "port": 81}});
    let env = json!([{"name": "FAKE_CLOSED_PORTS", "value": "80, 81"}]);
    let bench = Bench::new(json!({"containers": [{"name": "c", "image": "app:1", "env": env, "readinessProbe": probe}]})).await;
    bench.live(Duration::from_secs(30)).await;
    assert!(!is_ready(&bench.api.status.lock()));
    let events = bench.api.events.lock().join("\n");
    assert!(events.contains("dial tcp 127.0.0.1:81: connect: connection refused"), "{events}");
}

#[tokio::test(start_paused = true)]
async fn only_the_pod_of_a_job_ends_by_itself() {
    let spec = json!({"restartPolicy": "Never", "containers": [{"name": "c", "image": "app:1"}]});
    let mut owned = pod(spec.clone());
    let job = json!([{"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": "u", "controller": true}]);
    owned.metadata.owner_references = serde_json::from_value(job).unwrap();
    let runtime = FakeRuntime::new(FakeConfig { epoch: Some(clock::now()), has_every_image: true, ..FakeConfig::default() });
    Bench::over(runtime, Arc::default(), owned).await.until("Succeeded", phase("Succeeded")).await;

    let bare = Bench::new(spec).await;
    bare.live(Duration::from_secs(60)).await;
    assert!(phase("Running")(&bare.api.status.lock()));
}

#[tokio::test(start_paused = true)]
async fn a_readiness_probe_that_fails_at_the_start_is_repeated_soon_once() {
    let probe = json!({"exec": {"command": ["false"]}, "periodSeconds": 60});
    let bench = Bench::new(json!({"containers": [{"name": "c", "image": "app:1", "readinessProbe": probe}]})).await;
    bench.live(Duration::from_secs(30)).await;
    assert_eq!(bench.api.events.lock().iter().filter(|event| event.contains("Readiness probe failed")).count(), 2);
}
