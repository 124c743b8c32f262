//! A binding that is held up until its scheduler has a successor is refused.

use std::time::Duration;

use balsa_tests::{Cluster, docker, wait_for};
use serde_json::json;

use super::experiments::start;
use super::{Frozen, leader};

const LIMIT: Duration = Duration::from_secs(90);
const LEASE: &str = "kube-scheduler";

/// Undoes what the test has done to the whole cluster.
struct Restore<'a>(&'a Cluster);

impl Drop for Restore<'_> {
    fn drop(&mut self) {
        self.0.balsa("fault", &["heal"]);
        self.0.kubectl(&["uncordon", "-l", "kubernetes.io/hostname"]);
    }
}

fn refusals(cluster: &Cluster) -> usize {
    let logs = ["apiserver1", "apiserver2"].map(|name| docker(&["logs", &cluster.container(name)]));
    let lines = logs.iter().flat_map(|log| log.out.lines().chain(log.err.lines()));
    lines.filter(|line| line.contains("refused a write of a deposed leader") && line.contains("late-binding")).count()
}

#[balsa_tests::mark(alone)]
#[test]
fn a_paused_schedulers_binding_is_refused_in_its_successors_term() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("chaos-fence");
    let ns = namespace.name.as_str();
    let deposed = leader(&cluster, LEASE);
    let earlier = refusals(&cluster);
    let _restore = Restore(&cluster);

    // The scheduler still hears of the pod, but its binding stays in its socket.
    let fault = ["partition-one-way", "apiserver:all", "--from", &deposed, "--for", "80s"];
    let mut partition = start(&cluster, "fault", &fault);
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "late-binding"},
        "spec": {"terminationGracePeriodSeconds": 0, "containers": [{"name": "c", "image": "balsa/busybox:1", "command": ["sleep", "3600"]}]}});
    cluster.kubectl_with_input(&["create", "-n", ns], &pod.to_string()).expect_success();
    // The successor must not bind the pod itself.
    cluster.kubectl_ok(&["cordon", "-l", "kubernetes.io/hostname"]);
    let frozen = Frozen::new(&cluster, &deposed);

    // As if the Lease had expired. That takes so long that the API server may close the silent connection first.
    cluster.kubectl_ok(&["patch", "lease", LEASE, "-n", "kube-system", "-p", r#"{"spec":{"holderIdentity":""}}"#]);
    assert_ne!(leader(&cluster, LEASE), deposed);
    assert!(cluster.balsa("fault", &["heal"]).success);
    partition.wait().expect("the fault ends");

    wait_for("the refusal", LIMIT, || if refusals(&cluster) > earlier { Ok(()) } else { Err("none is logged".to_owned()) });
    let node = || cluster.get(&["pod", "late-binding", "-n", ns]).expect("the pod")["spec"]["nodeName"].clone();
    assert!(node().is_null(), "bound to the cordoned {}", node());
    drop(frozen);
    cluster.kubectl_ok(&["uncordon", "-l", "kubernetes.io/hostname"]);
    wait_for("the successor's binding", LIMIT, || if node().is_string() { Ok(()) } else { Err("no node".to_owned()) });
}
