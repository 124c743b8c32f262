//! Deleting owners, with all controllers: what it costs, and what stays when they hear of things late.

use std::collections::BTreeMap;
use std::time::Duration;

use balsa_client::{ApiError, Cause, DeleteOptions, Patch};
use balsa_client_fake::FakeApi;
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::{LimitRange, Pod, Secret};
use serde_json::json;

use crate::cluster_tests::{Leading, api_with_namespace, define_tabs, namespace, node, run_on, typed};
use crate::common::pods;

const REPLICAS: usize = 10;

/// Everything but reads of lists, leases and events, by method and resource.
fn requests(api: &FakeApi, after: usize) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for request in api.requests().into_iter().skip(after) {
        let method: String = request.split(' ').take(2).collect::<Vec<_>>().join(" ");
        if !["WATCH ", " leases", " events"].iter().any(|quiet| method.contains(quiet)) {
            *counts.entry(method).or_default() += 1;
        }
    }
    counts
}

/// Waits until nobody has asked anything for a while, 20 s at most: how much was asked until then.
async fn quiet(api: &FakeApi) -> usize {
    let mut known = (0, 0);
    for _ in 0..40 {
        let now = (api.requests().len(), api.revision());
        if now == known {
            return now.0;
        }
        known = now;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    panic!("it never gets quiet: {:#?}", api.requests());
}

async fn delete_secret(api: &FakeApi, name: &str, propagation: &str) {
    let options = DeleteOptions { propagation: Some(propagation.to_owned()), ..DeleteOptions::default() };
    api.client("kubectl").delete::<Secret>("default", name, options, &Cause::new("test")).await.unwrap();
}

/// A Deployment whose pods all run, on a cluster where nothing else happens.
async fn rolled_out(api: &FakeApi) -> Leading {
    api.put(&namespace("default"));
    api.put(&node("n1"));
    let leading = Leading::start(api, "1h");
    api.put::<Deployment>(&typed(json!({
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {
            "replicas": REPLICAS, "progressDeadlineSeconds": 600, "selector": {"matchLabels": {"app": "web"}},
            "template": {
                "metadata": {"labels": {"app": "web"}},
                "spec": {"containers": [{"name": "main", "image": "v1"}]},
            },
        },
    })));
    api.until("all pods run, and the status says so", |api| {
        for mut pod in api.list::<Pod>().into_iter().filter(|pod| pods::node(pod).is_empty()) {
            run_on(&mut pod, "n1");
            api.put(&pod);
        }
        let ready = api.get::<Deployment>("default", "web")?.status?.ready_replicas?;
        (usize::try_from(ready) == Ok(REPLICAS)).then_some(())
    })
    .await;
    leading
}

/// Until all is gone; what is to go is ended as node agents do.
async fn deleted(api: &FakeApi, propagation: &str) {
    let options = DeleteOptions { propagation: Some(propagation.to_owned()), ..DeleteOptions::default() };
    api.client("kubectl").delete::<Deployment>("default", "web", options, &Cause::new("test")).await.unwrap();
    api.until("everything of it is gone", |api| {
        for pod in api.list::<Pod>().iter().filter(|pod| pods::is_terminating(pod)) {
            api.remove::<Pod>("default", pods::name(pod));
        }
        let left = (api.list::<Pod>().len(), api.list::<ReplicaSet>().len(), api.list::<Deployment>().len());
        (left == (0, 0, 0)).then_some(())
    })
    .await;
    quiet(api).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_costs_one_request() {
    let api = FakeApi::start().await;
    let leading = rolled_out(&api).await;
    let before = quiet(&api).await;
    deleted(&api, "Background").await;
    // That an owner is gone is asked once.
    let expected = [
        ("DELETE deployments", 1),
        ("DELETE pods", REPLICAS),
        ("DELETE replicasets", 1),
        ("GET deployments", 1),
        ("GET replicasets", 1),
    ];
    assert_eq!(requests(&api, before), BTreeMap::from(expected.map(|(method, count)| (method.to_owned(), count))));
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_is_deleted_once_where_its_owner_waits_for_it() {
    let api = FakeApi::start().await;
    let leading = rolled_out(&api).await;
    let before = quiet(&api).await;
    deleted(&api, "Foreground").await;
    let counts = requests(&api, before);
    assert_eq!((counts.get("DELETE pods"), counts.get("GET pods")), (Some(&REPLICAS), None), "{counts:?}");
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_the_collector_has_not_heard_of() {
    let api = FakeApi::start().await;
    let leading = rolled_out(&api).await;
    quiet(&api).await;
    // One pod is set free and another is labelled, and no watch tells.
    api.hold("pods");
    let (free, labelled) = {
        let mut names = api.list::<Pod>().into_iter().map(|pod| pods::name(&pod).to_owned());
        (names.next().unwrap(), names.next().unwrap())
    };
    let client = api.client("kubectl");
    let bare = json!({"metadata": {"ownerReferences": null, "labels": {"app": "other"}}});
    let touched = json!({"metadata": {"labels": {"touched": "yes"}}});
    for (name, patch) in [(&free, bare), (&labelled, touched)] {
        client.patch::<Pod>("default", name, "", Patch::Merge(patch), &Cause::new("test")).await.unwrap();
    }
    client.delete::<Deployment>("default", "web", DeleteOptions::default(), &Cause::new("test")).await.unwrap();
    api.until("all others are to go", |api| {
        let staying: Vec<String> =
            api.list::<Pod>().iter().filter(|pod| !pods::is_terminating(pod)).map(|pod| pods::name(pod).to_owned()).collect();
        (staying == [free.clone()]).then_some(())
    })
    .await;
    api.release("pods");
    quiet(&api).await;
    assert!(api.get::<Pod>("default", &free).is_some_and(|pod| !pods::is_terminating(&pod)), "nobody owns it");
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_leaves_nobody_behind() {
    let api = api_with_namespace().await;
    let owner = api.put::<Secret>(&typed(json!({"metadata": {"name": "owner", "namespace": "default"}})));
    let reference = json!({"apiVersion": "v1", "kind": "Secret", "name": "owner", "uid": owner.metadata.uid});
    api.put::<LimitRange>(&typed(json!({"metadata": {"name": "left", "namespace": "default", "ownerReferences": [reference]}})));
    // Nobody leads when this is asked for, and who leads next hears of the dependents last.
    delete_secret(&api, "owner", "Orphan").await;
    api.fail("WATCH limitranges", 3, ApiError::unavailable("busy"));
    let leading = Leading::start(&api, "1h");
    api.until("the owner is gone", |api| api.get::<Secret>("default", "owner").is_none().then_some(())).await;
    quiet(&api).await;
    let left = api.get::<LimitRange>("default", "left").expect("it was to stay");
    assert_eq!(left.metadata.owner_references.unwrap_or_default(), []);
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kind_that_is_not_known_yet_leaves_nobody_behind() {
    let api = api_with_namespace().await;
    let leading = Leading::start(&api, "1h");
    let reference = |uid: &str| json!([{"apiVersion": "v1", "kind": "Secret", "name": "owner", "uid": uid}]);
    let stray = json!({"metadata": {"name": "stray", "namespace": "default", "ownerReferences": reference("nobody")}});
    api.put::<LimitRange>(&typed(stray));
    api.until("the collector works", |api| api.get::<LimitRange>("default", "stray").is_none().then_some(())).await;
    // What the custom resources are, it does not hear for a while.
    api.fail("WATCH crontabs", 5, ApiError::unavailable("busy"));
    let tabs = define_tabs(&api);
    let owner = api.put::<Secret>(&typed(json!({"metadata": {"name": "owner", "namespace": "default"}})));
    let uid = owner.metadata.uid.unwrap();
    api.put_raw(&tabs, json!({"apiVersion": "example.com/v1", "kind": "CronTab",
        "metadata": {"name": "left", "namespace": "default", "ownerReferences": reference(&uid)}}));
    let is_watch = |request: &String| request.starts_with("WATCH crontabs");
    api.until("it asks for them", |api| api.requests().iter().any(is_watch).then_some(())).await;
    delete_secret(&api, "owner", "Orphan").await;
    api.until("the owner is gone", |api| api.get::<Secret>("default", "owner").is_none().then_some(())).await;
    quiet(&api).await;
    let left = api.client("kubectl").get_raw(&tabs, "default", "left").await.expect("it was to stay");
    assert_eq!(left.pointer("/metadata/ownerReferences"), Some(&json!([])));
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_definition_takes_along_what_its_objects_own() {
    let api = api_with_namespace().await;
    let leading = Leading::start(&api, "1h");
    let tabs = define_tabs(&api);
    let tab = json!({"apiVersion": "example.com/v1", "kind": "CronTab", "metadata": {"name": "owner", "namespace": "default"}});
    let uid = api.put_raw(&tabs, tab)["metadata"]["uid"].clone();
    let reference = json!({"apiVersion": "example.com/v1", "kind": "CronTab", "name": "owner", "uid": uid});
    api.put::<LimitRange>(&typed(json!({"metadata": {"name": "owned", "namespace": "default", "ownerReferences": [reference]}})));
    quiet(&api).await;
    // That the definition is gone is heard of first, and then nobody can be asked about the owner.
    api.hold("crontabs");
    let (client, cause) = (api.client("kubectl"), Cause::new("test"));
    client.delete_raw(&tabs, "default", "owner", DeleteOptions::default(), &cause).await.unwrap();
    let definitions = crate::runtime::definitions::resource();
    client.delete_raw(&definitions, "", "crontabs.example.com", DeleteOptions::default(), &cause).await.unwrap();
    quiet(&api).await;
    api.release("crontabs");
    api.until("what it owned is gone", |api| api.get::<LimitRange>("default", "owned").is_none().then_some(())).await;
    leading.end().await;
}
