//! A changed flag is carried out safely, or refused.

use std::sync::atomic::{AtomicBool, Ordering};

use balsa_tests::Stop;
use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::snapshot::deployment;
use serde_json::json;

#[test]
fn stores_come_and_go_under_a_writing_client() {
    let (laptop, stop) = (Laptop::new("balsa-test-stores"), AtomicBool::new(false));
    laptop.ok("up", &SMALL);
    let acknowledged = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let names = (0..20_000).take_while(|_| !stop.load(Ordering::Relaxed)).map(|number| format!("w{number}"));
            let create = |name: &String| laptop.kubectl(&["create", "configmap", name]).success;
            names.filter(create).collect::<Vec<_>>()
        });
        let guard = Stop(&stop);
        for count in [3, 5, 3] {
            laptop.ok("up", &["--stores", &count.to_string()]);
            laptop.has_stores(count);
        }
        drop(guard);
        writer.join().unwrap()
    });
    // One store's folder is lost, and then the others go: all data has to be in its replacement.
    laptop.ok("down", &[]);
    assert!(laptop.in_volume("mv data/store1 data/store2 ."));
    laptop.refused("up", &[], "the data of store1, store2 is missing");
    assert!(laptop.in_volume("mv store2 data"));
    laptop.ok("up", &["--stores", "1"]);
    laptop.has_stores(1);
    let listed = laptop.until(&["get", "configmaps", "-o", "name"], "");
    let lost: Vec<_> =
        acknowledged.iter().filter(|name| !listed.lines().any(|line| line == format!("configmap/{name}"))).collect();
    println!("{} writes were acknowledged", acknowledged.len());
    assert!(acknowledged.len() > 3 && lost.is_empty(), "of {} writes, these are lost: {lost:?}", acknowledged.len());
}

#[test]
fn nodes_are_drained_unless_something_would_be_lost() {
    let laptop = Laptop::new("balsa-test-nodes");
    laptop.ok("up", &["--stores", "1", "--apiservers", "1", "--nodes", "2"]);
    laptop.keep_note("note", "node2");
    laptop.refused("up", &["--nodes", "1"], "node2 has the only copy of a volume");
    laptop.read_note("note");

    let spec = json!({"terminationGracePeriodSeconds": 1, "containers": [{"name": "c", "image": "balsa/busybox:1", "command": ["sleep", "9999"]}]});
    laptop.until(&["cordon", "node1"], "");
    laptop.apply(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "bare"}, "spec": spec}));
    laptop.apply(&deployment("web", &spec));
    let place = ["get", "pods", "-l", "app=web", "-o", "jsonpath={.items[*].spec.nodeName} {.items[*].status.phase}"];
    laptop.until(&place, "node2 Running");
    laptop.until(&["uncordon", "node1"], "");
    laptop.until(&["delete", "deployment/note", "pvc/note", "--wait=false"], "");
    laptop.until(&["get", "pv", "-o", "jsonpath=[{.items[*].metadata.name}]"], "[]");
    laptop.refused("up", &["--nodes", "1"], "no controller would recreate these pods: default/bare");
    laptop.until(&["delete", "pod", "bare", "--wait=false"], "");
    laptop.ok("up", &["--nodes", "1"]);
    laptop.until(&place, "node1 Running");
    assert_eq!(laptop.until(&["get", "nodes", "-o", "name"], ""), "node/node1\n");
}
