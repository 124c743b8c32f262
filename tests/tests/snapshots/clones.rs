//! `up --from`: clusters with the same pod UIDs on one engine.

use std::thread;
use std::time::Duration;

use balsa_tests::laptop::Laptop;
use balsa_tests::snapshot::{IDLE, Snapshot, pod_with_volume};
use balsa_tests::{http, wait_for};
use serde_json::json;

use crate::{authority, field, in_kubeconfig, marked_cluster, pod_containers};

/// Writes the cluster's name to its mark and to its volume in memory.
fn write_name(laptop: &Laptop) {
    laptop.set_mark(&laptop.name);
    laptop.exec("memory", &format!("printf {} >/v/name", laptop.name));
}

/// The cluster has its own data, and its load balancer leads to its own pod.
fn check_name(laptop: &Laptop) {
    assert_eq!(laptop.mark(), laptop.name);
    assert_eq!(laptop.exec("memory", "cat /v/name || true"), laptop.name);
    let address = wait_for("a load balancer in the cluster's subnet", Duration::from_secs(60), || {
        let node = field(laptop, "node/node1", ".status.addresses[?(@.type=='InternalIP')].address");
        let address = field(laptop, "service/mark", ".status.loadBalancer.ingress[*].ip");
        if address.split('.').take(3).eq(node.split('.').take(3)) { Ok(address) } else { Err(format!("{address} beside {node}")) }
    });
    http::until(&format!("{address}:8080"), "any", &laptop.name);
    laptop.has_stores(1);
}

fn wipe_beside(wiped: &Laptop, kept: &Laptop) {
    let containers = pod_containers(kept);
    wiped.ok("down", &["--wipe"]);
    assert_eq!(pod_containers(wiped), "");
    check_name(kept);
    assert_eq!(pod_containers(kept), containers);
}

#[test]
fn a_clone_runs_beside_its_source_and_either_can_be_wiped() {
    let source = marked_cluster("source");
    source.deploy("memory", &pod_with_volume(IDLE, json!({"emptyDir": {"medium": "Memory"}})));
    source.until(&["expose", "deployment/mark", "--port=8080", "--type=LoadBalancer"], "");
    source.until(&["get", "service/mark", "-o", "jsonpath={.status.loadBalancer.ingress[*].ip}"], ".");
    let snapshot = Snapshot::save(&source, "a");
    write_name(&source);
    let containers = pod_containers(&source);

    let clone = Laptop::new("balsa-test-snap-clone");
    let start_clone = || {
        clone.ok("up", &["--from", &snapshot.name]);
        assert_eq!(clone.mark(), "saved");
        assert_eq!(clone.exec("memory", "ls /v"), "");
        write_name(&clone);
    };
    start_clone();
    assert_eq!(field(&clone, "pods", ".items[*].metadata.uid"), field(&source, "pods", ".items[*].metadata.uid"));
    assert_eq!(authority(&clone), authority(&source));
    clone.refused("up", &["--from", &snapshot.name], &clone.name);
    check_name(&clone);
    check_name(&source);
    assert_eq!(pod_containers(&source), containers);

    wipe_beside(&clone, &source);
    start_clone();
    wipe_beside(&source, &clone);

    let server = in_kubeconfig(&clone, "..server");
    clone.snapshot(&["restore", &snapshot.name]);
    assert_eq!(clone.mark(), "saved");
    assert_eq!(in_kubeconfig(&clone, "..server"), server, "a restored clone keeps its own port");
}

#[test]
fn two_clones_start_at_the_same_moment() {
    let source = marked_cluster("twins");
    let snapshot = Snapshot::save(&source, "a");
    drop(source);
    let clones = ["balsa-test-snap-left", "balsa-test-snap-right"].map(Laptop::new);
    thread::scope(|scope| {
        for clone in &clones {
            scope.spawn(|| clone.ok("up", &["--from", &snapshot.name]));
        }
    });
    assert_ne!(in_kubeconfig(&clones[0], "..server"), in_kubeconfig(&clones[1], "..server"));
    for clone in &clones {
        assert_eq!(clone.mark(), "saved");
        clone.set_mark(&clone.name);
    }
    for clone in &clones {
        assert_eq!(clone.mark(), clone.name);
    }
}
