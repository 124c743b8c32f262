//! A panic fails one request or one object, and the cluster goes on.

use balsa_tests::wait_for;
use http::Method;
use serde_json::json;

use crate::client::{Dev, PATIENCE};
use crate::life::{assert_cluster_works, deployment};

const PODS: &str = "/api/v1/namespaces/default/pods";

fn start() -> Dev {
    let dev = Dev::start(&[("BALSA_PLANT_PANICS", "1")]);
    assert_cluster_works(&dev.client);
    dev
}

fn create_pod(dev: &Dev, name: &str) -> String {
    dev.client.create(PODS, &json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i"}]}}));
    format!("{PODS}/{name}")
}

/// Waits until the log has this line at least twice: the object is retried.
fn wait_for_retries(dev: &Dev, message: &str, object: &str) {
    wait_for(&format!("retries of {object}"), PATIENCE, || {
        let log = dev.log();
        let failures = log.lines().filter(|line| line.contains(message) && line.contains(object) && line.contains("planted"));
        if failures.count() >= 2 { Ok(()) } else { Err(log) }
    });
}

#[balsa_tests::mark(core, no_cluster)]
#[test]
fn in_a_handler_it_is_one_500() {
    let mut dev = start();
    let answer = dev.client.send(Method::GET, &format!("{PODS}/panic-in-request"), None);
    assert!(answer.code == 500 && answer.text().contains("caused a panic: planted"), "{}", answer.text());
    let span = format!("request{{method=GET path=\"{PODS}/panic-in-request\"");
    assert!(dev.log().contains(&span), "{}", dev.log());
    assert_eq!(dev.client.send(Method::GET, &format!("{PODS}/other"), None).code, 404);
    let metrics = dev.client.send(Method::GET, "/metrics", None).text().into_owned();
    assert!(metrics.contains("balsa_contained_panics_total{unit=\"request\"} 1\n"), "{metrics}");
    assert_cluster_works(&dev.client);
    dev.stop();
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn in_a_reconciler_it_is_one_failing_object() {
    let mut dev = start();
    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    let failing = format!("{deployments}/panic-in-reconciler");
    dev.client.create(deployments, &deployment("panic-in-reconciler"));
    wait_for_retries(&dev, "reconcile failed", r#"reconcile{controller="deployment" key=default/panic-in-reconciler}"#);
    assert_cluster_works(&dev.client);
    assert_eq!(dev.client.get(&failing).unwrap()["status"], json!({}));
    dev.client.send(Method::DELETE, &failing, None);
    dev.client.wait_until_gone(&failing);
    dev.stop();
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn in_the_scheduler_it_is_one_pending_pod() {
    let mut dev = start();
    let failing = create_pod(&dev, "panic-in-scheduler");
    dev.client.wait_until(&failing, "/status/conditions/0/reason", &json!("SchedulerError"));
    assert_cluster_works(&dev.client);
    assert_eq!(dev.client.get(&failing).unwrap()["status"]["phase"], "Pending");
    dev.stop();
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn in_a_pod_worker_it_is_one_pod_that_does_not_start() {
    let mut dev = start();
    let failing = create_pod(&dev, "panic-in-pod-worker");
    wait_for_retries(&dev, "pod worker failed", "sync{pod=panic-in-pod-worker_default(");
    let events = "/api/v1/namespaces/default/events?fieldSelector=reason%3DFailedSync";
    dev.client.wait_until(events, "/items/0/involvedObject/name", &json!("panic-in-pod-worker"));
    let node = dev.client.get(&failing).unwrap()["spec"]["nodeName"].clone();
    let neighbour =
        json!({"metadata": {"name": "neighbour"}, "spec": {"nodeName": node, "containers": [{"name": "c", "image": "i"}]}});
    dev.client.create(PODS, &neighbour);
    dev.client.wait_until(&format!("{PODS}/neighbour"), "/status/phase", &json!("Running"));
    assert_eq!(dev.client.get(&failing).unwrap()["status"]["phase"], "Pending");
    dev.stop();
}
