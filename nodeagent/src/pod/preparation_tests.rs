//! What a worker prepares for a container: its image and its files.

use super::*;

/// A secret of the kind that `kubectl create secret docker-registry` makes.
fn pull_secret(name: &str, server: &str, password: &str) -> Secret {
    use base64::Engine as _;
    let auths = json!({ "auths": { server: { "username": name, "password": password } } }).to_string();
    let data = base64::engine::general_purpose::STANDARD.encode(auths);
    serde_json::from_value(json!({ "metadata": { "name": name, "namespace": "ns", "uid": name },
        "type": "kubernetes.io/dockerconfigjson", "data": { ".dockerconfigjson": data } }))
    .unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_private_image_is_fetched_with_the_pods_secrets_in_turn() {
    let spec = json!({ "imagePullSecrets": [{ "name": "far" }, { "name": "old" }, { "name": "lost" }],
        "containers": [{ "name": "c", "image": "reg.io/fake/private/run:1" }] });
    let config = FakeConfig { epoch: Some(clock::now()), ..FakeConfig::default() };
    let api = Arc::new(FakeApi::default());
    *api.secrets.lock() = vec![pull_secret("far", "far.io", "secret"), pull_secret("old", "reg.io", "was")];
    let bench = Bench::over(FakeRuntime::new(config), api.clone(), pod(spec)).await;
    bench.until("the refusal", |status| waits(status, "ErrImagePull")).await;
    bench.until("the wait", |status| waits(status, "ImagePullBackOff")).await;
    let events = bench.api.events.lock().clone();
    for event in [
        "W  FailedToRetrieveImagePullSecret: Unable to retrieve some image pull secrets (lost); attempting to pull the image may not succeed.",
        "N spec.containers{c} Pulling: Pulling image \"reg.io/fake/private/run:1\"",
        "W spec.containers{c} Failed: Failed to pull image \"reg.io/fake/private/run:1\": pull access denied for old",
        "W spec.containers{c} Failed: Error: ErrImagePull",
        "N spec.containers{c} BackOff: Back-off pulling image \"reg.io/fake/private/run:1\"",
        "W spec.containers{c} Failed: Error: ImagePullBackOff",
    ] {
        assert!(events.iter().any(|told| told == event), "{event} is not in {events:#?}");
    }
    let message = bench.api.status.lock().container_statuses.as_ref().and_then(|all| all[0].state.clone()?.waiting?.message);
    let expected = "Back-off pulling image \"reg.io/fake/private/run:1\": ErrImagePull: pull access denied for old";
    assert_eq!(message.as_deref(), Some(expected));
    // The missing secret comes: the next try takes it after the other, by name of the server.
    bench.api.secrets.lock().push(pull_secret("lost", "reg.io/fake", "secret"));
    bench.until("Running", phase("Running")).await;
    let image = bench.runtime.image("reg.io/fake/private/run:1").await.unwrap().unwrap();
    let access = bench.shared.images.access(&image.id, "reg.io/fake/private/run").unwrap();
    assert!(!access.everybody && access.sources.iter().all(|source| source.name == "lost"), "{access:?}");
}

#[tokio::test(start_paused = true)]
async fn a_pull_secret_is_missed_only_if_it_has_a_name_and_the_pull_fails() {
    for (secret, image, reason) in [("lost", "reg.io/fake/run:1", "Started"), ("", "reg.io/fake/private/run:1", "BackOff")] {
        let spec = json!({ "imagePullSecrets": [{ "name": secret }], "containers": [{ "name": "c", "image": image }] });
        let config = FakeConfig { epoch: Some(clock::now()), ..FakeConfig::default() };
        let bench = Bench::over(FakeRuntime::new(config), Arc::default(), pod(spec)).await;
        let has_event = |wanted: &str| bench.api.events.lock().iter().any(|event| event.contains(&format!(" {wanted}: ")));
        bench.until(reason, |_| has_event(reason)).await;
        assert!(has_event("Pulling") && !has_event("FailedToRetrieveImagePullSecret"), "{image}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_agent_gives_its_own_files_which_follow_a_read_only_root_except_for_hosts() {
    let container = json!({ "name": "c", "image": "fake/run:1", "securityContext": { "readOnlyRootFilesystem": true } });
    let bench = Bench::new(json!({ "containers": [container] })).await;
    bench.until("Running", phase("Running")).await;
    let specs = bench.runtime.specs();
    let mounts: Vec<(&str, bool)> = specs[0].mounts.iter().map(|mount| (mount.target.as_str(), mount.read_only)).collect();
    let expected = [("/etc/hosts", false), ("/etc/hostname", true), ("/etc/resolv.conf", true), ("/dev/termination-log", false)];
    assert_eq!(mounts, expected);
}

#[tokio::test(start_paused = true)]
async fn a_pod_releases_its_claims_when_it_has_ended() {
    let spec = json!({ "restartPolicy": "Never", "containers": [{ "name": "c", "image": "i", "command": ["sleep", "5"] }] });
    let bench = Bench::new(spec).await;
    let storage = &bench.shared.storage;
    storage.take_alone("volume", view::uid(&bench.pod)).unwrap();
    bench.until("Running", phase("Running")).await;
    assert!(storage.take_alone("volume", "next pod").is_err());
    bench.until("Succeeded", phase("Succeeded")).await;
    bench.until("the release", |_| storage.take_alone("volume", "next pod").is_ok()).await;
}
