//! What `why` knows from the wire, about programs that log nothing, and the right that reading it needs.

use std::time::Duration;

use balsa_tests::{Cluster, wait_for, wait_until};
use serde_json::Value;

const MANIFESTS: &str = include_str!("../engines/silent.yaml");

#[test]
fn silent_calls_are_diagnosed_and_their_outcomes_need_the_right_to_read_the_log() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("outcomes");
    cluster.apply_in(&namespace.name, MANIFESTS);
    for (object, cause) in [
        ("pod/misspelt", "lookups of shpo by it failed"),
        ("pod/wrong-port", "to port 81 of service shop were refused"),
        ("pod/denied", "networkpolicy denied"),
        ("ingress/shop", "requests to it for /api got 404"),
    ] {
        let look = || cluster.balsa("why", &[object, "-n", &namespace.name, "--exit-code"]);
        wait_until(cause, Duration::from_secs(120), look, |said| said.code == 3 && said.out.contains(cause));
    }

    let read = || cluster.kubectl(&["get", "--as=ann", "--raw", "/api/v1/namespaces/outcomes/pods/misspelt/log?outcomes=true"]);
    let grant = |name: &str, resource: &str| {
        cluster.kubectl_ok(&["create", "role", name, "-n", &namespace.name, "--verb=get", "--resource", resource]);
        cluster.kubectl_ok(&["create", "rolebinding", name, "-n", &namespace.name, "--role", name, "--user=ann"]);
    };
    grant("pods", "pods");
    assert!(read().err.contains("Forbidden"), "{}", read().err);
    grant("logs", "pods/log");
    let report: Value =
        wait_for("the right", Duration::from_secs(20), || serde_json::from_str(&read().out).map_err(|_| read().err));
    assert_eq!(report["gaps"], serde_json::json!([]));
    assert!(report["counters"].to_string().contains("shpo.outcomes.svc."), "{report}");
}
