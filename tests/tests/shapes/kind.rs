//! kind's config file through the program: `--dry-run` with the services' real parsers, and a cluster that follows its file.

use std::fs::{self, File};
use std::time::Duration;

use balsa_tests::{http, run, wait_for};

use crate::harness::Shaped;

const HEAD: &str = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n";

#[test]
fn a_dry_run_prints_a_file_of_balsas_and_starts_nothing() {
    let cluster = Shaped::new("kind-dry", 7210);
    let body = "kubeadmConfigPatches:\n- |\n  kind: KubeletConfiguration\n  maxPods: 7\n  cpuManagerPolicy: static\n";
    let path = cluster.laptop.project().join("kind.yaml");
    fs::write(&path, format!("\u{feff}{HEAD}{body}").replace('\n', "\r\n")).unwrap();
    let said = run(cluster.laptop.command("up", &["--config=-", "--dry-run"]).stdin(File::open(path).unwrap()));
    assert!(said.success && said.err.starts_with("warning: --config: line 7: cpuManagerPolicy: ignored"), "{}", said.err);
    assert!(said.out.contains("maxPods") && !said.out.contains("cpuManagerPolicy"), "{}", said.out);
    fs::write(cluster.laptop.project().join("own.yaml"), &said.out).unwrap();
    assert_eq!(cluster.laptop.ok("up", &["--config=own.yaml", "--dry-run"]), said.out);
    let refused = cluster.try_up(&format!("{HEAD}{}", body.replace('7', "many")), &[]);
    assert!(!refused.success && refused.err.contains("line 6: maxPods"), "{}", refused.err);
    assert!(!cluster.state.exists());
}

const NODES: &str = "nodes:
- role: control-plane
  extraPortMappings: [{containerPort: 30080, hostPort: 7205}]
  extraMounts: [{hostPath: audit.yaml, containerPath: /policies/audit.yaml}]
- role: worker
  extraMounts: [{hostPath: ./data, containerPath: /site}]
";
const PATCHES: &str = "networking: {dnsSearch: [corp.test]}
kubeadmConfigPatches:
- |
  kind: InitConfiguration
  nodeRegistration: {kubeletExtraArgs: {node-labels: ingress-ready=true, max-pods: '30'}}
- |
  kind: KubeletConfiguration
  maxPods: 20
- |
  kind: ClusterConfiguration
  apiServer:
    certSANs: [api.test]
    extraArgs: {audit-policy-file: /etc/audit/audit.yaml, audit-log-path: /var/log/audit.log}
    extraVolumes: [{name: audit, hostPath: /policies, mountPath: /etc/audit}]
  scheduler: {extraArgs: {bind-address: 0.0.0.0}}
";
const WEB: &str = "apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  containers: [{name: c, image: 'balsa/busybox:1', command: [httpd, -f, -h, /www], volumeMounts: [{name: v, mountPath: /www}]}]
  volumes: [{name: v, hostPath: {path: /site}}]
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, nodePort: 30080}]}}
";

fn await_node_port(is_served: bool) {
    wait_for(&format!("the node port is served: {is_served}"), Duration::from_secs(60), || {
        let answer = http::get(7205, "/notes").unwrap_or_else(|error| error.to_string());
        if answer.ends_with("the user's\n") == is_served { Ok(()) } else { Err(answer) }
    });
}

#[test]
fn a_cluster_follows_its_kind_config() {
    let cluster = Shaped::new("kind-file", 7200);
    let policy = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata, verbs: [create]}]";
    fs::write(cluster.laptop.project().join("audit.yaml"), policy).unwrap();
    let said = cluster.up(&format!("{HEAD}{NODES}{PATCHES}"), &[]);
    assert!(!said.contains("warning: --config"), "{said}");
    let nodes = ["get", "nodes", "-o=jsonpath={range .items[*]}[{.metadata.labels.ingress-ready} {.status.capacity.pods}]{end}"];
    cluster.laptop.until(&nodes, "[true 30][ 20]");
    cluster.apply(WEB);
    assert_eq!(cluster.wait_phase("default", "web", "Running")["spec"]["nodeName"], "node2");
    await_node_port(true);
    let in_pod = |line| cluster.kubectl_ok(&["exec", "web", "--", "sh", "-c", line]);
    assert!(in_pod("cat /etc/resolv.conf").contains("cluster.local corp.test\n"));
    in_pod("nc scheduler1 10259 -e true && nc controllers1 10257 -e true");
    cluster.kubectl_ok(&["--tls-server-name=api.test", "get", "storageclass", "standard"]);
    assert!(cluster.laptop.ok("logs", &["--audit"]).contains("/namespaces/default/pods"));

    cluster.up(&format!("{HEAD}{NODES}networking: {{kubeProxyMode: none}}"), &[]);
    cluster.laptop.until(&nodes, "[ 110][ 110]");
    await_node_port(false);
    cluster.up(&format!("{HEAD}{NODES}"), &[]);
    await_node_port(true);
}
