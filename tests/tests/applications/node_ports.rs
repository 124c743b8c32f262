//! A partition between pods, on a way through a node's port. It needs several nodes.

use std::time::Duration;

use balsa_tests::{Background, wait_until};

use super::Bench;

const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn a_partition_holds_through_the_port_of_every_node() {
    let bench = Bench::new("node-ports");
    for pod in ["back", "front", "bystander"] {
        bench.kubectl(&format!("run {pod} --image=balsa/busybox:1 --command -- httpd -f -p 8080 -h /www"));
    }
    bench.kubectl("wait --for=condition=Ready pods --all --timeout=180s");
    bench.kubectl("expose pod back --type NodePort --port 8080");
    let port = bench.kubectl("get service back -o jsonpath={.spec.ports[0].nodePort}");
    let nodes = bench.kubectl(r#"get nodes -o jsonpath={..addresses[?(@.type=="InternalIP")].address}"#);
    let reached = |pod: &str| {
        let line = format!("for node in {nodes}; do timeout 2 wget -qO /dev/null $node:{port} && echo $node; done; true");
        bench.shell(pod, &line).lines().count()
    };
    let until = |pod: &str, wanted: usize| {
        wait_until(&format!("{wanted} ways from {pod}"), LIMIT, || reached(pod), |count| *count == wanted);
    };
    let count = nodes.split(' ').count();
    assert!(count > 1, "{nodes}");
    // The second one drops the answers.
    for [kind, target, peer] in [["partition", "pod:back", "pod:front"], ["partition-one-way", "pod:front", "pod:back"]] {
        until("front", count);
        let words = [kind, target, "--from", peer, "--for", "5m", "-n", &bench.namespace.name];
        let _fault = Background::start(&mut bench.cluster.balsa_command("fault", &words));
        until("front", 0);
        until("bystander", count);
    }
}
