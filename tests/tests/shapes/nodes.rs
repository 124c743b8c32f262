//! `node-shapes`: labels, taints, sizes, fake nodes and published ports, and their change by the next `up`.

use std::net::{TcpStream, UdpSocket};
use std::time::Duration;

use balsa_tests::{http, wait_for, wait_success};
use serde_json::json;

use crate::harness::Shaped;
use crate::steps::run_pod;

/// Waits until a file of node2's cgroup for CPUs, in any version and with any driver, has a line with this pattern.
fn await_in_cgroup(cluster: &Shaped, pattern: &str) {
    let group =
        "/cgroup/cpu/balsa/shape-sizes/node2 /cgroup/balsa/shape-sizes/node2 /cgroup/balsa.slice/*/*shape_sizes-node2.slice";
    let line = format!(
        "for group in {group}; do cat $group/cpu.cfs_quota_us $group/cpu.max $group/cpu.stat; done | grep -E '{pattern}'"
    );
    wait_success(pattern, Duration::from_secs(60), || cluster.as_root(&line));
}

const SIZES: &str = "version: 1
nodes: 3
node-shapes:
  node3: {fake: true, cpus: 64, memory: 256Gi}
";
const NODE2: &str = "  node2:
    labels: {node-role.kubernetes.io/worker: '', disk: ssd}
    taints: ['gpu=yes:NoSchedule']
    zone: a
    cpus: 0.2
    memory: 256Mi
    resources: {nvidia.com/gpu: 1}
";

#[test]
fn labels_taints_and_sizes_take_effect_and_follow_the_file() {
    let cluster = Shaped::start("shape-sizes", 7000, &format!("{SIZES}{NODE2}"));
    let node = || cluster.get(&["node", "node2"]).expect("node2");
    assert_eq!(node()["spec"]["taints"][0], json!({"key": "gpu", "value": "yes", "effect": "NoSchedule"}));
    assert_eq!(node()["status"]["capacity"]["cpu"], "200m");

    let there = "tolerations: [{key: gpu, value: 'yes'}], nodeSelector: {node-role.kubernetes.io/worker: '', topology.kubernetes.io/zone: a}";
    let above_the_node = "resources: {requests: {cpu: 10m}, limits: {cpu: 2, nvidia.com/gpu: 1}}";
    run_pod(&cluster, "gpu", there, above_the_node, "sleep 9999");
    run_pod(&cluster, "busy", there, "", "for i in 1 2 3 4; do yes >/dev/null & done; wait");
    await_in_cgroup(&cluster, "^20000( |$)");
    await_in_cgroup(&cluster, "^nr_throttled [1-9]");
    cluster.kubectl_ok(&["delete", "pod", "busy"]);

    let fake = "tolerations: [{key: balsa.dev/fake, operator: Exists}]";
    let large = run_pod(&cluster, "large", fake, "resources: {requests: {cpu: 60, memory: 250Gi}}", "sleep 9999");
    assert_eq!(large["spec"]["nodeName"], "node3");
    assert_eq!([cluster.pod_containers("large").is_empty(), cluster.pod_containers("gpu").is_empty()], [true, false]);
    assert_eq!(run_pod(&cluster, "plain", "", "", "sleep 9999")["spec"]["nodeName"], "node1");
    assert!(cluster.laptop.ok("up", &[]).contains("unchanged"));

    // Below the quota of a running pod.
    cluster.up(&format!("{SIZES}{}", NODE2.replace("0.2", "150m").replace("ssd", "nvme")), &[]);
    assert_eq!(node()["metadata"]["labels"]["disk"], "nvme");
    await_in_cgroup(&cluster, "^15000( |$)");
    let hungry = cluster.kubectl(&["exec", "gpu", "--", "dd", "if=/dev/zero", "of=/dev/null", "bs=400M", "count=1"]);
    assert_eq!(hungry.code, 137, "{}", hungry.err);

    cluster.kubectl_ok(&["label", "node", "node2", "own=label"]);
    cluster.up(SIZES, &[]);
    let plain = node();
    let text = json!([plain["metadata"]["labels"], plain["spec"], plain["status"]["capacity"], plain["status"]["allocatable"]])
        .to_string();
    assert!(["gpu", "nvme", "zone", "worker"].iter().all(|word| !text.contains(word)), "{text}");
    assert_eq!(plain["metadata"]["labels"]["own"], "label");
    await_in_cgroup(&cluster, "^(-1|max)");
    cluster.kubectl_ok(&["delete", "pod", "large"]);
    cluster.laptop.ok("up", &["--nodes=2"]);
    assert!(cluster.get(&["node", "node3"]).is_err());
}

const PORTS: &str = "version: 1
nodes: 2
api-address: 127.0.0.2
api-names: [api.example.test]
node-shapes:
  node1:
    taints: ['edge:NoSchedule']
    ports:
    - {host-port: 7020, node-port: 30080}
    - {host-port: 7020, node-port: 30053, protocol: UDP}
    - {host-port: 7021, node-port: 30080, address: 127.0.0.3}
    - {host-port: 7022, node-port: 80}
";

/// The cluster's DNS stands in for a UDP server, which busybox lacks.
const SERVICES: &str = "
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, nodePort: 30080}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: udp}, spec: {type: NodePort, ports: [{port: 53, nodePort: 30053, protocol: UDP}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: udp, labels: {kubernetes.io/service-name: udp}},
 addressType: IPv4, ports: [{name: '', port: 53, protocol: UDP}], endpoints: [{addresses: [10.96.0.10]}]}
";

fn ask_dns(address: &str) -> std::io::Result<Vec<u8>> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.set_read_timeout(Some(Duration::from_secs(1)))?;
    socket.send_to(b"id\x01\0\0\x01\0\0\0\0\0\0\x0akubernetes\x07default\x03svc\x07cluster\x05local\0\0\x01\0\x01", address)?;
    let mut answer = [0; 512];
    let length = socket.recv(&mut answer)?;
    Ok(answer[..length].to_vec())
}

#[test]
fn published_ports_reach_node_ports_host_ports_and_ingresses() {
    let cluster = Shaped::start("shape-ports", 7010, PORTS);
    let serve = |text: &str| format!("mkdir /site; echo {text} >/site/index.html; exec httpd -f -p 80 -h /site");
    run_pod(&cluster, "web", "", "", &serve("by-service"));
    cluster.apply(SERVICES);
    http::until("127.0.0.1:7020", "localhost", "by-service");
    http::until("127.0.0.3:7021", "localhost", "by-service");
    assert!(TcpStream::connect("127.0.0.1:7021").is_err());
    let answer =
        wait_for("an answer by UDP", Duration::from_secs(30), || ask_dns("127.0.0.1:7020").map_err(|error| error.to_string()));
    assert!(answer.ends_with(&[10, 96, 0, 1]), "{answer:?}");

    cluster.kubectl_ok(&["create", "ingress", "web", "--rule=web.localhost/*=web:80"]);
    http::until("127.0.0.1:7022", "web.localhost", "by-service");
    run_pod(&cluster, "edge", "nodeName: node1", "ports: [{containerPort: 80, hostPort: 80}]", &serve("by-host-port"));
    http::until("127.0.0.1:7022", "web.localhost", "by-host-port");

    cluster.laptop.until(&["config", "view", "--minify"], "https://127.0.0.2:7010");
    let by_name = || cluster.kubectl(&["get", "nodes", "--tls-server-name=api.example.test"]);
    assert!(by_name().success);
    cluster.up(&PORTS.replace("7022", "7023"), &["--port=7024:30080", "--api-names="]);
    assert!(by_name().err.contains("not api.example.test"));
    http::until("127.0.0.1:7023", "web.localhost", "by-host-port");
    http::until("127.0.0.1:7024", "localhost", "by-service");
    assert!(TcpStream::connect("127.0.0.1:7022").is_err());

    cluster.laptop.ok("down", &["--grace=0"]);
    assert!(cluster.laptop.ok("up", &[]).contains("node1 port 30053/udp: 127.0.0.1:7020"));
    http::until("127.0.0.1:7020", "localhost", "by-service");
}
