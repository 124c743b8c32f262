//! Data that a released version wrote, opened by this one: every object is there with its UID and specification, and the pods run.
//!
//! `cargo balsa test released` unpacks `tests/released/VERSION/state.tar.gz` into the cluster's folder or volume before it starts it.

mod history;
mod snapshot;
mod specifications;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use balsa_tests::other_user::{open_paths, volume_folder};
use balsa_tests::{Cluster, repository, wait_text, wait_until};
use serde_json::Value;

fn version() -> String {
    std::env::var("BALSA_TEST_RELEASED").expect("run `cargo balsa test released`")
}

fn saved(file: &str) -> String {
    let path = repository().join("tests/released").join(version()).join(file);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn every_object_is_there() {
    let cluster = Cluster::under_test();
    let mut by_resource: BTreeMap<String, Vec<(String, String, String)>> = BTreeMap::new();
    for line in saved("objects.tsv").lines() {
        let [resource, namespace, name, uid] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line:?}") };
        let object = (namespace.to_owned(), name.to_owned(), uid.to_owned());
        // The samples have no keys, and this one is named after the CA.
        if name.starts_with("kubernetes.io:kube-apiserver-serving:") {
            continue;
        }
        by_resource.entry(resource.to_owned()).or_default().push(object);
    }
    assert!(by_resource.values().map(Vec::len).sum::<usize>() > 100);
    for (resource, objects) in by_resource {
        let list: Value = serde_json::from_str(&cluster.kubectl_ok(&["get", &resource, "-A", "-o", "json"])).expect("JSON");
        let there: Vec<&Value> = list["items"].as_array().expect("items").iter().map(|item| &item["metadata"]).collect();
        for (namespace, name, uid) in objects {
            let is_it = |metadata: &&&Value| metadata["uid"] == *uid && metadata["name"] == *name;
            assert!(there.iter().any(|metadata| is_it(&metadata)), "{resource} {namespace}/{name} with the UID {uid}");
        }
    }
}

#[test]
fn pods_run_again() {
    let cluster = Cluster::under_test();
    if version() == "7948638" {
        // A chaos disk, and a node's private files.
        await_note(&cluster, "deployment/reader", "/d/note");
        await_note(&cluster, "deployment/reader", "/h/note");
    }
    if ["a0d7239", "7948638"].contains(&version().as_str()) {
        await_note(&cluster, "deployment/reader", "/v/note");
        return cluster.wait_story("default", "gone", &["pod default/gone no longer exists"]);
    }
    let path = "jsonpath={.status.conditions[?(@.type==\"Ready\")].status}";
    let look = || cluster.kubectl_ok(&["get", "pod", "db-0", "-n", "saved", "-o", path]);
    wait_until("the StatefulSet's pod", Duration::from_secs(120), look, |ready| ready == "True");
    // The first sample has no volumes.
    if version() != "40bd97f" {
        await_note(&cluster, "reader", "/v/note");
    } else {
        wait_text("VolumeDataMissing", Duration::from_secs(60), || {
            cluster.kubectl_ok(&["get", "events", "-n", "saved", "--field-selector=type=Warning"])
        });
    }
}

#[test]
fn the_state_is_closed_to_other_users() {
    if !balsa_host::needs::is_root() {
        return balsa_skip::skip("acting as another user needs root");
    }
    let variable = |name: &str| std::env::var(name).expect("run `cargo balsa test released`");
    let mut folders = vec![PathBuf::from(variable("BALSA_TEST_STATE"))];
    if folders[0].join(".in-volume").exists() {
        folders.push(volume_folder(&format!("{}_state", variable("BALSA_TEST_CLUSTER"))));
    }
    for folder in folders {
        let mut open = open_paths(&folder);
        // The runner keeps the archives of failed tests there.
        open.retain(|path| !path.starts_with("./logs"));
        assert_eq!(open, [""; 0], "in {}", folder.display());
    }
}

fn await_note(cluster: &Cluster, reader: &str, file: &str) {
    let look = || cluster.kubectl(&["exec", reader, "--", "cat", file]);
    wait_until(file, Duration::from_secs(120), look, |said| said.out.trim() == format!("written by {}", version()));
}
