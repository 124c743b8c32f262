//! The usual way: save, change, restore, undo.

use std::time::Duration;

use balsa_tests::laptop::Laptop;
use balsa_tests::snapshot::Snapshot;
use balsa_tests::{kubectl_program, run, wait_success};
use serde_json::Value;

use crate::{field, marked_cluster, pod_containers};

fn revision_of_mark(laptop: &Laptop) -> u64 {
    field(laptop, "configmap/mark", ".metadata.resourceVersion").parse().unwrap()
}

/// The mark's object at a past revision, from the history.
fn mark_at(laptop: &Laptop, revision: u64) -> String {
    let mut command = laptop.command("at", &[&format!("rev:{revision}"), "--"]);
    command.arg(kubectl_program()).args(["get", "configmap", "mark", "-o", "jsonpath={.data.text}"]);
    wait_success("the history", Duration::from_secs(30), || run(&mut command))
}

fn check_watch_has_expired(laptop: &Laptop, revision: u64) {
    let path = format!("/api/v1/namespaces/default/configmaps?watch=1&timeoutSeconds=5&resourceVersion={revision}");
    let said = laptop.kubectl(&["get", "--raw", &path]);
    let event: Value = serde_json::from_str(&said.out).unwrap_or_default();
    assert_eq!(event["object"]["code"], 410, "a watch from {revision}: {said:?}");
}

/// One attempt is enough: the command has waited for the pod.
fn check_pod_serves(laptop: &Laptop, mark: &str) {
    let said = laptop.kubectl(&["exec", "deployment/mark", "--", "cat", "/v/index.html"]);
    assert_eq!(said.out, mark, "{}", said.err);
    assert_eq!(laptop.mark(), mark);
}

#[test]
fn a_restore_brings_back_objects_data_and_history_and_can_be_undone() {
    let laptop = marked_cluster("trip");
    let first_revision = revision_of_mark(&laptop);
    assert_eq!(mark_at(&laptop, first_revision), "saved");
    laptop.set_mark("saved again");
    let containers = pod_containers(&laptop);

    let snapshot = Snapshot::reserve(&laptop, "a");
    let said = run(&mut laptop.snapshot_command(&["save", &snapshot.name, "-o", "json"]));
    let saved: Value = serde_json::from_str(&said.out).unwrap_or_else(|error| panic!("{error}: {said:?}"));
    assert_eq!(saved["cluster"], laptop.name);
    assert!(["bytes", "files", "frozenSeconds"].iter().all(|key| saved[key].as_f64() > Some(0.0)), "{saved}");
    assert_eq!(laptop.listed(&snapshot.name).unwrap()["created"].as_str().unwrap(), saved["created"]);
    assert_eq!(pod_containers(&laptop), containers, "a save restarts no pod");

    laptop.set_mark("changed");
    laptop.until(&["create", "configmap", "later"], "");
    laptop.exec("mark", "touch /v/later");
    let changed_revision = revision_of_mark(&laptop);

    laptop.snapshot(&["restore", &snapshot.name]);
    check_pod_serves(&laptop, "saved again");
    assert!(!field(&laptop, "configmaps", "..name").contains("later"));
    assert_eq!(laptop.exec("mark", "ls /v"), "index.html\n");
    check_watch_has_expired(&laptop, first_revision);
    check_watch_has_expired(&laptop, changed_revision);
    assert_eq!(mark_at(&laptop, first_revision), "saved");
    laptop.set_mark("restored");
    let restored_revision = revision_of_mark(&laptop);
    assert!(restored_revision > changed_revision);
    assert_eq!(mark_at(&laptop, restored_revision), "restored");

    laptop.snapshot(&["undo"]);
    check_pod_serves(&laptop, "changed");
    assert!(field(&laptop, "configmaps", "..name").contains("later"));
    assert_eq!(laptop.exec("mark", "ls /v"), "index.html\nlater\n");
    check_watch_has_expired(&laptop, restored_revision);

    laptop.snapshot(&["delete", &snapshot.name]);
    assert_eq!(laptop.listed(&snapshot.name), None);
}
