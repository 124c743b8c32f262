//! Admission rules that span several objects or requests, through the REST front.

use std::sync::Arc;

use axum::body::Body;
use http::{Method, Request};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::request::Call;
use crate::rest::Peer;
use crate::startup_tests::unloaded_api;
use crate::storage::{Store as _, envelope, resource_prefix};
use crate::tests::Server;
use crate::watch_cache::feed;

const NAMESPACE: &str = "/api/v1/namespaces/default";
const PODS: &str = "/api/v1/namespaces/default/pods";
const CLASSES: &str = "/apis/scheduling.k8s.io/v1/priorityclasses";
const MERGE: &str = "merge-patch+json";

fn pod(name: &str, resources: Value) -> Value {
    json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i", "resources": resources}]}})
}

/// Creates a quota, with the status that its controller would write.
async fn add_quota(server: &Server, name: &str, hard: Value, used: Value) {
    server.create(&format!("{NAMESPACE}/resourcequotas"), json!({"metadata": {"name": name}, "spec": {"hard": hard}})).await;
    let status = json!({"status": {"hard": hard, "used": used}});
    assert_eq!(server.patch(&format!("{NAMESPACE}/resourcequotas/{name}/status"), MERGE, status).await.0, 200);
    server.settle().await;
}

async fn used(server: &Server, quota: &str) -> Value {
    server.get(&format!("{NAMESPACE}/resourcequotas/{quota}")).await.1["status"]["used"].clone()
}

/// The status code and the warnings of a request.
async fn warnings(server: &Server, method: Method, path: &str, body: Value) -> (u16, Vec<String>) {
    let content_type = if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
    let request = Request::builder().method(method).uri(path).header("content-type", content_type);
    let response = server.send(Peer::Loopback, request.body(Body::from(body.to_string())).unwrap()).await;
    let texts = response.headers().get_all("warning").iter().map(|text| text.to_str().unwrap().replace('\\', ""));
    (response.status().as_u16(), texts.collect())
}

#[tokio::test(start_paused = true)]
async fn a_new_namespaces_quota_holds_on_a_server_with_a_lagging_cache() {
    let server = Server::start().await;
    let lagging = unloaded_api(server.store.clone());
    let feed = || tokio::spawn(feed::run(lagging.caches.clone(), server.store.clone(), CancellationToken::new()));
    let kind = balsa_api::kinds::find("", "v1", "configmaps").unwrap();
    // Before the namespace's creation, so that it counts as new however slow the machine is.
    let call = Call::internal("test");
    let create = |name: &str| lagging.create(&call, kind, "new", json!({"metadata": {"name": name}}).into());
    server.create("/api/v1/namespaces", json!({"metadata": {"name": "new"}})).await;

    let feeding = feed();
    create("first").await.unwrap();
    feeding.abort();
    for name in ["second", "third"] {
        create(name).await.expect("a write right after another does not wait for the cache");
    }

    let quotas = balsa_api::kinds::find("", "v1", "resourcequotas").unwrap();
    let quota = json!({"metadata": {"name": "q"}, "spec": {"hard": {"configmaps": "3"}}});
    server.rest.api.create(&call, quotas, "new", quota.into()).await.unwrap();
    let status = json!({"status": {"hard": {"configmaps": "3"}, "used": {"configmaps": "3"}}});
    assert_eq!(server.patch("/api/v1/namespaces/new/resourcequotas/q/status", MERGE, status).await.0, 200);
    assert_eq!(create("fourth").await.unwrap_err().code, 504, "it waits for the cache");
    feed();
    assert_eq!(create("fourth").await.unwrap_err().code, 403);
}

#[tokio::test]
async fn pods_that_one_quota_refuses_use_up_no_other() {
    let server = Server::start().await;
    add_quota(&server, "a-count", json!({"pods": "50"}), json!({"pods": "0"})).await;
    add_quota(&server, "b-compute", json!({"requests.cpu": "2"}), json!({"requests.cpu": "0"})).await;
    assert_eq!(server.post(PODS, pod("no-requests", json!({}))).await.0, 403);
    assert_eq!(used(&server, "a-count").await, json!({"pods": "0"}));

    // At once, as a controller creates them: each finds room in the cache.
    let creates = (0..8).map(|number| server.post(PODS, pod(&format!("p{number}"), json!({"requests": {"cpu": "1"}}))));
    let answers = futures::future::join_all(creates).await;
    assert_eq!(answers.iter().filter(|(code, _)| *code == 201).count(), 2);
    assert_eq!(used(&server, "a-count").await, json!({"pods": "2"}));
}

#[tokio::test]
async fn an_update_is_charged_for_what_it_adds() {
    let server = Server::start().await;
    let services = format!("{NAMESPACE}/services");
    let to_node_port = json!({"spec": {"type": "NodePort"}});
    for name in ["first", "second"] {
        server.create(&services, json!({"metadata": {"name": name}, "spec": {"ports": [{"port": 80}]}})).await;
    }
    // It is exceeded already, which stops no update that adds no Service.
    add_quota(
        &server,
        "q",
        json!({"services.nodeports": "1", "services": "1"}),
        json!({"services.nodeports": "0", "services": "2"}),
    )
    .await;
    assert_eq!(server.patch(&format!("{services}/first"), MERGE, to_node_port.clone()).await.0, 200);
    assert_eq!(used(&server, "q").await, json!({"services.nodeports": "1", "services": "2"}));
    let (code, refusal) = server.patch(&format!("{services}/second"), MERGE, to_node_port).await;
    assert!(code == 403 && refusal.to_string().contains("requested: services.nodeports=1"), "{refusal}");
    assert_eq!(server.patch(&format!("{services}/first"), MERGE, json!({"spec": {"selector": {"a": "b"}}})).await.0, 200);
}

#[tokio::test]
async fn a_claim_cannot_grow_beyond_its_quota() {
    let server = Server::start().await;
    let class = json!({"metadata": {"name": "elastic"}, "provisioner": "example.com/p", "allowVolumeExpansion": true});
    server.create("/apis/storage.k8s.io/v1/storageclasses", class).await;
    add_quota(&server, "q", json!({"requests.storage": "2Gi"}), json!({"requests.storage": "0"})).await;
    let sized = |size: &str| json!({"requests": {"storage": size}});
    let spec = json!({"storageClassName": "elastic", "accessModes": ["ReadWriteOnce"], "resources": sized("1Gi")});
    server.create(&format!("{NAMESPACE}/persistentvolumeclaims"), json!({"metadata": {"name": "d"}, "spec": spec})).await;
    let claim = format!("{NAMESPACE}/persistentvolumeclaims/d");
    assert_eq!(server.patch(&format!("{claim}/status"), MERGE, json!({"status": {"phase": "Bound"}})).await.0, 200);

    let (code, refusal) = server.patch(&claim, MERGE, json!({"spec": {"resources": sized("50Gi")}})).await;
    assert!(code == 403 && refusal.to_string().contains("requested: requests.storage=49Gi"), "{refusal}");
    assert_eq!(server.patch(&claim, MERGE, json!({"spec": {"resources": sized("2Gi")}})).await.0, 200);
    assert_eq!(used(&server, "q").await, json!({"requests.storage": "2Gi"}));
}

#[tokio::test]
async fn the_requests_of_a_whole_pod_satisfy_a_quota() {
    let server = Server::start().await;
    add_quota(&server, "q", json!({"requests.cpu": "1"}), json!({"requests.cpu": "0"})).await;
    let mut pod = pod("p", json!({}));
    pod["spec"]["resources"] = json!({"requests": {"cpu": "10m"}});
    server.create(PODS, pod).await;
    assert_eq!(used(&server, "q").await, json!({"requests.cpu": "10m"}));
}

#[tokio::test]
async fn only_one_priority_class_becomes_the_default() {
    let server = Server::start().await;
    let class = |name: &str, is_default: bool| json!({"metadata": {"name": name}, "value": 1, "globalDefault": is_default});
    server.create(CLASSES, class("one", true)).await;
    let (code, refusal) = server.post(CLASSES, class("two", true)).await;
    assert!(code == 403 && refusal.to_string().contains("PriorityClass one is already marked as default"), "{refusal}");
    server.create(CLASSES, class("two", false)).await;
    let set_default = async |name: &str, is_default: bool| {
        server.patch(&format!("{CLASSES}/{name}"), MERGE, json!({"globalDefault": is_default})).await.0
    };
    assert_eq!(
        [set_default("two", true).await, set_default("one", false).await, set_default("two", true).await],
        [403, 200, 200]
    );
}

#[tokio::test]
async fn two_default_classes_of_an_earlier_release_can_be_changed_and_deleted() {
    let server = Server::start().await;
    for (name, value) in [("one", 100), ("two", 10)] {
        let class = json!({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": name, "uid": name},
            "value": value, "globalDefault": true, "preemptionPolicy": "PreemptLowerPriority"});
        let key = format!("{}{name}", resource_prefix("scheduling.k8s.io", "priorityclasses"));
        let stored = envelope::encode("scheduling.k8s.io", "v1", "PriorityClass", "", name, &class);
        server.store.put(&key, stored, 0, None).await.unwrap();
    }
    server.settle().await;
    assert_eq!(server.create(PODS, pod("p", json!({}))).await["spec"]["priorityClassName"], "two");
    assert_eq!(server.patch(&format!("{CLASSES}/one"), MERGE, json!({"description": "changed"})).await.0, 200);
    assert_eq!(server.delete(&format!("{CLASSES}/one"), json!({})).await.0, 200);
}

#[tokio::test]
async fn a_ratio_at_the_bound_is_accepted() {
    let server = Server::start().await;
    let limit = json!({"type": "Container", "maxLimitRequestRatio": {"cpu": "3"}});
    server.create(&format!("{NAMESPACE}/limitranges"), json!({"metadata": {"name": "l"}, "spec": {"limits": [limit]}})).await;
    server.settle().await;
    server.create(PODS, pod("exact", json!({"requests": {"cpu": "350m"}, "limits": {"cpu": "1050m"}}))).await;
    for (resources, message) in [
        (json!({"requests": {"cpu": "350m"}, "limits": {"cpu": "1051m"}}), "is 3, but provided ratio is 3.002857"),
        (json!({"requests": {"cpu": "350m"}}), "is 3, but no limit is specified or limit is 0"),
    ] {
        let refusal = server.post(PODS, pod("refused", resources)).await.1;
        assert!(refusal.to_string().contains(message), "{refusal}");
    }
}

#[tokio::test]
async fn a_stricter_namespace_warns_of_its_pods_and_workloads_and_lets_older_pods_go_on() {
    let server = Server::start().await;
    for name in ["a", "b"] {
        let mut gated = pod(name, json!({}));
        gated["spec"]["schedulingGates"] = json!([{"name": "example.com/g"}]);
        server.create(PODS, gated).await;
    }
    let label = json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}});
    let (_, said) = warnings(&server, Method::PATCH, NAMESPACE, label).await;
    assert_eq!(said.len(), 2, "{said:?}");
    assert!(
        said[0]
            .contains("existing pods in namespace \"default\" violate the new PodSecurity enforce level \"restricted:latest\"")
    );
    assert!(said[1].contains("a (and 1 other pod): allowPrivilegeEscalation != false, unrestricted capabilities"), "{said:?}");
    server.settle().await;

    let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": pod("", json!({}))["spec"]});
    let deployment = json!({"metadata": {"name": "d"}, "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template}});
    let (code, said) = warnings(&server, Method::POST, "/apis/apps/v1/namespaces/default/deployments", deployment).await;
    assert!(code == 201 && said.concat().contains("would violate PodSecurity \"restricted:latest\""), "{said:?}");

    let ungate = json!({"spec": {"schedulingGates": null}});
    assert_eq!(warnings(&server, Method::PATCH, &format!("{PODS}/a"), ungate).await, (200, vec![]));
    let new_image = json!({"spec": {"containers": [{"name": "c", "image": "other"}]}});
    assert_eq!(server.patch(&format!("{PODS}/a"), "strategic-merge-patch+json", new_image).await.0, 403);
}

#[tokio::test]
async fn a_name_is_generated_after_mutating_admission() {
    let server = Server::start().await;
    let mut unnamed = pod("", json!({}));
    unnamed["metadata"] = json!({"generateName": "web-"});
    let created = server.create(PODS, unnamed.clone()).await;
    let name = created["metadata"]["name"].as_str().unwrap();
    assert_eq!(server.get(&format!("{PODS}/{name}")).await.0, 200);

    unnamed["spec"]["priorityClassName"] = json!("absent");
    let refusal = server.post(PODS, unnamed).await.1;
    assert_eq!(refusal["message"], "pods \"web-\" is forbidden: no PriorityClass with name absent was found");
}

#[tokio::test]
async fn an_account_can_limit_the_secrets_of_new_pods() {
    let server = Server::start().await;
    let reading = |name: &str, secret: &str| {
        let mut reader = pod(name, json!({}));
        reader["spec"]["containers"][0]["envFrom"] = json!([{"secretRef": {"name": secret}}]);
        reader
    };
    server.create(PODS, reading("older", "other")).await;
    let annotations = json!({"kubernetes.io/enforce-mountable-secrets": "true"});
    let limit = json!({"metadata": {"annotations": annotations}, "secrets": [{"name": "own"}]});
    assert_eq!(server.patch(&format!("{NAMESPACE}/serviceaccounts/default"), MERGE, limit).await.0, 200);
    server.settle().await;

    server.create(PODS, reading("allowed", "own")).await;
    let mut mounting = pod("mounting", json!({}));
    mounting["spec"]["volumes"] = json!([{"name": "v", "secret": {"secretName": "other"}}]);
    let mut pulling = pod("pulling", json!({}));
    pulling["spec"]["imagePullSecrets"] = json!([{"name": "own"}]);
    for refused in [reading("reading", "other"), mounting, pulling] {
        let (code, refusal) = server.post(PODS, refused).await;
        assert!(code == 403 && refusal.to_string().contains("service account default does not reference"), "{refusal}");
    }
    assert_eq!(server.patch(&format!("{PODS}/older"), MERGE, json!({"metadata": {"labels": {"a": "b"}}})).await.0, 200);
}

#[tokio::test]
async fn an_eviction_meets_the_budgets_of_the_requests_before() {
    let server = Server::start().await;
    server.create(PODS, pod("p", json!({}))).await;
    assert_eq!(server.patch(&format!("{PODS}/p/status"), MERGE, json!({"status": {"phase": "Running"}})).await.0, 200);
    for name in ["one", "two"] {
        let budget = json!({"metadata": {"name": name}, "spec": {"minAvailable": 1, "selector": {}}});
        server.create("/apis/policy/v1/namespaces/default/poddisruptionbudgets", budget).await;
    }
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "p"}});
    let (code, refusal) = server.post(&format!("{PODS}/p/eviction"), eviction).await;
    assert_eq!(code, 500);
    assert_eq!(
        refusal["message"],
        "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
    );
}

#[tokio::test]
async fn an_eviction_of_another_pod_is_refused_as_a_delete_is() {
    let server = Server::start().await;
    server.create(PODS, pod("p", json!({}))).await;
    let options = json!({"preconditions": {"uid": "other"}});
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "p"}, "deleteOptions": options});
    let (code, refusal) = server.post(&format!("{PODS}/p/eviction"), eviction).await;
    assert!(code == 409 && refusal.to_string().contains("the UID in the precondition (other) does not match"), "{refusal}");
}

#[tokio::test]
async fn a_terminating_namespace_refuses_bindings_evictions_and_tokens() {
    let server = Server::start().await;
    let namespace = "/api/v1/namespaces/going";
    server.create("/api/v1/namespaces", json!({"metadata": {"name": "going"}})).await;
    server.create(&format!("{namespace}/serviceaccounts"), json!({"metadata": {"name": "default"}})).await;
    server.create(&format!("{namespace}/pods"), pod("p", json!({}))).await;
    assert_eq!(server.delete(namespace, json!({})).await.0, 200);
    server.settle().await;
    for (path, body) in [
        ("pods/p/binding", json!({"metadata": {"name": "p"}, "target": {"name": "n"}})),
        ("pods/p/eviction", json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "p"}})),
        ("serviceaccounts/default/token", json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}})),
    ] {
        let (code, refusal) = server.post(&format!("{namespace}/{path}"), body).await;
        assert!(code == 403 && refusal.to_string().contains("NamespaceTerminating"), "{path}: {refusal}");
    }
}

#[tokio::test]
async fn a_resize_gets_the_defaults_of_a_limit_range_but_not_its_annotation() {
    let server = Server::start().await;
    server.create(PODS, pod("p", json!({"requests": {"cpu": "100m"}}))).await;
    let limit = json!({"type": "Container", "default": {"cpu": "1"}, "max": {"cpu": "2"}});
    server.create(&format!("{NAMESPACE}/limitranges"), json!({"metadata": {"name": "l"}, "spec": {"limits": [limit]}})).await;
    server.settle().await;
    let more = json!({"spec": {"containers": [{"name": "c", "resources": {"requests": {"cpu": "200m"}}}]}});
    let (code, resized) = server.patch(&format!("{PODS}/p/resize"), "strategic-merge-patch+json", more).await;
    assert_eq!(code, 200, "{resized}");
    assert_eq!(resized["spec"]["containers"][0]["resources"], json!({"requests": {"cpu": "200m"}, "limits": {"cpu": "1"}}));
    assert_eq!(resized["metadata"]["generation"], 2);
    assert_eq!(resized["metadata"]["annotations"], Value::Null);
}

#[tokio::test]
async fn a_quota_wants_requests_of_an_older_pod_that_gets_a_deadline() {
    let server = Server::start().await;
    server.create(PODS, pod("p", json!({}))).await;
    add_quota(&server, "q", json!({"requests.cpu": "1"}), json!({"requests.cpu": "0"})).await;
    assert_eq!(server.patch(&format!("{PODS}/p"), MERGE, json!({"metadata": {"labels": {"a": "b"}}})).await.0, 200);
    let (code, refusal) = server.patch(&format!("{PODS}/p"), MERGE, json!({"spec": {"activeDeadlineSeconds": 600}})).await;
    assert!(code == 403 && refusal.to_string().contains("must specify requests.cpu for: c"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn many_creates_at_once_fill_a_quota_exactly() {
    let server = Arc::new(Server::start().await);
    add_quota(&server, "q", json!({"pods": "100"}), json!({"pods": "0"})).await;
    let mut creates = tokio::task::JoinSet::new();
    for number in 0..120 {
        let server = server.clone();
        creates.spawn(async move { server.post(PODS, pod(&format!("p{number}"), json!({}))).await.0 });
    }
    let mut codes = creates.join_all().await;
    codes.sort_unstable();
    assert_eq!(codes, [[201; 100].as_slice(), &[403; 20]].concat());
    assert_eq!(used(&server, "q").await, json!({"pods": "100"}));
}
