//! Hollow nodes against an apiserver in memory, over the real wire.

use balsa_client::{Cause, DeleteOptions};
use balsa_client_fake::FakeApi;
use clap::Parser as _;
use k8s_openapi::api::coordination::v1::Lease;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::*;

fn config(api: &FakeApi, words: &str) -> Config {
    let base = ["x", "--node-name=hollow", "--state-dir=/nowhere", "--runtime=fake"].map(str::to_owned);
    let apiserver = format!("--apiservers={}", api.url());
    Config::parse_from(base.into_iter().chain([apiserver]).chain(words.split_whitespace().map(str::to_owned)))
}

fn start(config: Config) -> (CancellationToken, JoinHandle<anyhow::Result<()>>) {
    let stop = CancellationToken::new();
    (stop.clone(), tokio::spawn(crate::run(config, stop)))
}

fn pod(name: &str, node: &str) -> Pod {
    serde_json::from_value(json!({
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"nodeName": node, "restartPolicy": "Always", "terminationGracePeriodSeconds": 1,
                 "containers": [{"name": "c", "image": "registry.example/app:1", "imagePullPolicy": "IfNotPresent",
                                 "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}}}]},
        "status": {"phase": "Pending"},
    }))
    .unwrap()
}

fn is_ready(conditions: &Value) -> bool {
    conditions.as_array().into_iter().flatten().any(|one| one["type"] == "Ready" && one["status"] == "True")
}

fn status_of(api: &FakeApi, name: &str) -> Option<Value> {
    let pod = api.get::<Pod>("default", name)?;
    serde_json::to_value(pod.status).ok()
}

/// Brings one pod onto each of two nodes, sees them run with addresses of their nodes, and deletes one.
async fn pods_live_and_go(api: &FakeApi, count: usize) {
    let nodes = api.until("all nodes Ready", |api| {
        let nodes = api.list::<Node>();
        let ready = |node: &Node| {
            let status = serde_json::to_value(&node.status).unwrap_or_default();
            is_ready(&status["conditions"]) && status["allocatable"]["cpu"] == "4" && status["allocatable"]["memory"] == "33554432Ki"
        };
        (nodes.iter().filter(|node| ready(node)).count() == count).then_some(nodes)
    });
    let nodes = nodes.await;
    let zone = |node: &Node| node.metadata.labels.clone().unwrap_or_default()["topology.kubernetes.io/zone"].clone();
    let zones: std::collections::BTreeSet<String> = nodes.iter().map(zone).collect();
    assert_eq!(zones.len(), 3);
    api.put(&pod("first", "hollow-1"));
    api.put(&pod("second", "hollow-4"));
    for (name, range) in [("first", shape::shape("", 1, 6, 3)), ("second", shape::shape("", 4, 6, 3))] {
        let running = |api: &FakeApi| status_of(api, name).filter(|status| status["phase"] == "Running" && is_ready(&status["conditions"]));
        let status = api.until(&format!("{name} runs"), running).await;
        let ip: std::net::Ipv4Addr = status["podIP"].as_str().unwrap().parse().unwrap();
        assert_eq!(ip, range.first_pod_ip);
        assert_eq!(status["hostIP"], json!(range.address.to_string()));
    }
    let client = api.client("a person");
    client.delete::<Pod>("default", "first", DeleteOptions::default(), &Cause::new("test")).await.unwrap();
    api.until("the deleted pod is gone", |api| api.get::<Pod>("default", "first").is_none().then_some(())).await;
    assert!(status_of(api, "second").is_some());
    api.until("every node has a lease", |api| (api.list::<Lease>().len() == count).then_some(())).await;
}

fn pod_watches(api: &FakeApi) -> usize {
    api.requests().iter().filter(|request| request.starts_with("WATCH pods")).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_watch_serves_all_nodes() {
    let api = FakeApi::start().await;
    let (stop, task) = start(config(&api, "--hollow=6"));
    pods_live_and_go(&api, 6).await;
    assert_eq!(pod_watches(&api), 1);
    stop.cancel();
    task.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_node_may_have_a_watch_of_its_own() {
    let api = FakeApi::start().await;
    let (stop, task) = start(config(&api, "--hollow=6 --hollow-watches=per-node"));
    pods_live_and_go(&api, 6).await;
    assert_eq!(pod_watches(&api), 6);
    stop.cancel();
    task.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_of_an_earlier_process_run_again() {
    let api = FakeApi::start().await;
    let (stop, task) = start(config(&api, "--hollow=3"));
    api.until("the nodes are there", |api| (api.list::<Lease>().len() == 3).then_some(())).await;
    api.put(&pod("stays", "hollow-2"));
    // As many nodes as there are, so are the ranges of addresses: by its address a pod tells which process runs it.
    let runs_among = |count: u32| {
        move |api: &FakeApi| {
            let status = status_of(api, "stays")?;
            let address = shape::shape("", 2, count, 3).first_pod_ip.to_string();
            (is_ready(&status["conditions"]) && status["podIP"] == json!(address)).then_some(())
        }
    };
    api.until("it runs", runs_among(3)).await;
    stop.cancel();
    task.await.unwrap().unwrap();
    let (stop, task) = start(config(&api, "--hollow=4"));
    api.until("it runs again", runs_among(4)).await;
    stop.cancel();
    task.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_known_lease_is_renewed_without_being_read() {
    let api = FakeApi::start().await;
    let stop = CancellationToken::new();
    let config = config(&api, "--hollow=1 --node-labels=pool=a");
    let common = Common::new(&config, 1, &stop).unwrap();
    let (node, _manager) = common.node(0, 1);
    node.renew().await;
    node.register(&stop).await;
    node.renew().await;
    // Somebody else writes it: it is read again.
    let lease = api.get::<Lease>("kube-node-lease", "hollow-0").unwrap();
    api.put(&lease);
    node.renew().await;
    let requests = api.requests();
    let leases: Vec<&str> = requests
        .iter()
        .filter(|request| request.contains(" leases "))
        .filter_map(|request| request.split(' ').next())
        .collect();
    assert_eq!(leases, ["GET", "CREATE", "UPDATE", "UPDATE", "GET", "UPDATE"]);
    let labels = api.list::<Node>()[0].metadata.labels.clone().unwrap();
    assert_eq!(labels["pool"], "a");
}
