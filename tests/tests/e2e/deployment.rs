//! A Deployment of three replicas, spread and reachable.

use std::collections::BTreeSet;
use std::time::Duration;

use balsa_tests::{Cluster, wait_text};

const WEB: &str = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 3, selector: {matchLabels: {app: web}}, \
    template: {metadata: {labels: {app: web}}, spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, image: 'balsa/busybox:1', \
    command: [httpd, -f, -p, '8080', -h, /www], ports: [{containerPort: 8080}]}]}}}}";

#[balsa_tests::mark(quick)]
#[test]
fn three_replicas_roll_out_scale_and_come_back_when_deleted() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("rollout");
    let ns = namespace.name.as_str();
    let said = cluster.kubectl_with_input(&["apply", "-n", ns], WEB);
    assert_eq!(said.out.trim(), "deployment.apps/web created", "{}", said.err);
    let status = cluster.kubectl_ok(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=120s"]);
    assert!(status.contains("successfully rolled out"), "{status}");
    let pods = cluster.get(&["pods", "-l", "app=web", "-n", ns]).expect("pods");
    let items = pods["items"].as_array().expect("a list");
    let addresses: BTreeSet<&str> = items.iter().filter_map(|pod| pod["status"]["podIP"].as_str()).collect();
    assert_eq!((items.len(), addresses.len()), (3, 3), "{pods}");
    // From pod to pod, whichever nodes they are on.
    let from = items[0]["metadata"]["name"].as_str().expect("a name");
    for address in &addresses {
        // Not wget: that of Debian's static busybox crashes.
        let ask = format!("printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc {address} 8080");
        let page = cluster.kubectl_ok(&["exec", from, "-n", ns, "--", "sh", "-c", &ask]);
        assert!(page.contains("this page comes from a pod"), "{page}");
    }
    cluster.kubectl_ok(&["delete", "pod", from, "-n", ns]);
    wait_text("3/3", Duration::from_secs(60), || cluster.kubectl_ok(&["get", "deployment", "web", "-n", ns]));
    cluster.kubectl_ok(&["scale", "deployment/web", "--replicas=1", "-n", ns]);
    let count = |list: &serde_json::Value| list["items"].as_array().map_or(0, Vec::len);
    cluster.wait_object("one left", Duration::from_secs(60), &["pods", "-l", "app=web", "-n", ns], |pods| count(pods) == 1);
    cluster.kubectl_ok(&["delete", "deployment", "web", "-n", ns]);
    cluster.wait_object("its pods collected", Duration::from_secs(60), &["pods,replicasets", "-n", ns], |all| count(all) == 0);
}
