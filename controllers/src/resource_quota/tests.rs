//! The controller with informers that lag behind the API server.

use balsa_client_fake::FakeApi;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, ResourceQuota};
use serde_json::{Value, json};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::ResourceQuotas;
use crate::cluster_tests::{shared, typed};

async fn start() -> (FakeApi, [DropGuard; 2]) {
    let api = FakeApi::start().await;
    let (context, informers) = shared(&api);
    let stop = CancellationToken::new();
    tokio::spawn(ResourceQuotas::run(context, stop.clone()));
    (api, [informers, stop.drop_guard()])
}

fn named(name: &str) -> Value {
    json!({"metadata": {"name": name, "namespace": "default"}})
}

fn put_quota(api: &FakeApi, name: &str, hard: &Value) {
    api.put::<ResourceQuota>(&typed(json!({"metadata": named(name)["metadata"], "spec": {"hard": hard}})));
}

fn used(api: &FakeApi, quota: &str, resource: &str) -> Option<String> {
    Some(api.get::<ResourceQuota>("default", quota)?.status?.used?.remove(resource)?.0)
}

async fn until_used(api: &FakeApi, quota: &str, resource: &str, amount: &str) {
    api.until(&format!("{amount} {resource} in {quota}"), |api| used(api, quota, resource).filter(|used| used == amount)).await;
}

/// What admission does before it stores a pod.
fn charge_one_pod(api: &FakeApi) {
    api.change::<ResourceQuota>("default", "q", |quota| {
        quota.status.get_or_insert_default().used.get_or_insert_default().insert("pods".to_owned(), typed(json!("1")));
    });
}

#[tokio::test]
async fn objects_that_the_first_count_missed_are_counted() {
    let (api, _running) = start().await;
    let hard = json!({"pods": "5", "configmaps": "5"});
    put_quota(&api, "earlier", &hard);
    until_used(&api, "earlier", "configmaps", "0").await;
    api.hold("pods");
    api.hold("configmaps");
    api.put::<Pod>(&typed(named("p")));
    api.put::<ConfigMap>(&typed(named("c")));
    put_quota(&api, "q", &hard);
    until_used(&api, "q", "pods", "0").await;
    for resource in ["pods", "configmaps"] {
        api.release(resource);
        until_used(&api, "q", resource, "1").await;
    }
}

#[tokio::test]
async fn changes_to_other_kinds_keep_the_charge_of_a_pod_in_flight() {
    let (api, _running) = start().await;
    api.put::<ConfigMap>(&typed(named("c")));
    put_quota(&api, "q", &json!({"pods": "5", "configmaps": "5", "resourcequotas": "5"}));
    until_used(&api, "q", "configmaps", "1").await;
    charge_one_pod(&api);
    api.remove::<ConfigMap>("default", "c");
    until_used(&api, "q", "configmaps", "0").await;
    assert_eq!(used(&api, "q", "pods").as_deref(), Some("1"));
}

#[tokio::test]
async fn a_pod_that_has_finished_before_the_controller_sees_it_is_released() {
    let (api, _running) = start().await;
    put_quota(&api, "q", &json!({"pods": "5"}));
    until_used(&api, "q", "pods", "0").await;
    charge_one_pod(&api);
    api.put::<Pod>(&typed(json!({"metadata": named("p")["metadata"], "status": {"phase": "Succeeded"}})));
    until_used(&api, "q", "pods", "0").await;
}

#[tokio::test]
async fn a_deleted_pod_is_released_although_the_quota_cache_lacks_its_charge() {
    let (api, _running) = start().await;
    let status = json!({"hard": {"pods": "5"}, "used": {"pods": "0"}});
    api.put::<ResourceQuota>(&typed(
        json!({"metadata": named("q")["metadata"], "spec": {"hard": status["hard"]}, "status": status}),
    ));
    put_quota(&api, "later", &status["hard"]);
    until_used(&api, "later", "pods", "0").await;
    api.hold("resourcequotas");
    charge_one_pod(&api);
    api.put::<Pod>(&typed(named("p")));
    api.remove::<Pod>("default", "p");
    until_used(&api, "q", "pods", "0").await;
}
