//! Autoscalers ask adapters, and a node's counters do not fall.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use balsa_process::identity::Actor;
use balsa_process::pki::Authority;
use balsa_process::tls::ClientCertificate;
use balsa_tests::{Background, Cluster, program, wait_for};
use serde_json::{Value, json};

use crate::harness::Shaped;

/// Each autoscaler's name, its metric, and the end of the URL that Kubernetes would ask for.
const CASES: [(&str, &str, &str); 4] = [
    ("external", "type: External, external: {", "external.metrics.k8s.io/v1beta1/namespaces/default/hits?labelSelector=a%3Db"),
    ("pods", "type: Pods, pods: {", "default/pods/%2A/Hits?labelSelector=app%3Dpods&metricLabelSelector=a%3Db"),
    (
        "object",
        "type: Object, object: {describedObject: {apiVersion: networking.k8s.io/v1, kind: Ingress, name: web},",
        "default/ingresses.networking.k8s.io/web/Hits?metricLabelSelector=a%3Db",
    ),
    (
        "namespace",
        "type: Object, object: {describedObject: {apiVersion: v1, kind: Namespace, name: other},",
        "custom.metrics.k8s.io/v1beta1/namespaces/default/metrics/Hits?metricLabelSelector=a%3Db",
    ),
];

/// Serves the value 30 at the URLs of [`CASES`], and an empty list elsewhere. Returns its port.
fn start_adapter(pki: &Path) -> u16 {
    let actor = Actor { user: "adapter".to_owned(), groups: Vec::new() };
    let files = Authority::open_or_create(pki).expect("a CA").issue_files(pki, "adapter", &actor, &[]).expect("a certificate");
    let tls = files.load().expect("an identity").rustls_server(ClientCertificate::Optional, &[]).expect("TLS");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let mut stream = rustls::StreamOwned::new(rustls::ServerConnection::new(tls.clone()).expect("a session"), socket);
            let head: String =
                BufReader::new(&mut stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let asked = CASES.iter().filter(|(_, _, url)| head.contains(&format!("{url} ")));
            let items: Vec<Value> = asked.map(|_| json!({"describedObject": {"name": "pods-0"}, "value": "30"})).collect();
            let body = json!({"items": items, "resources": []}).to_string();
            write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()).ok();
        }
    });
    port
}

#[test]
fn autoscalers_follow_the_metrics_of_adapters() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = Cluster { name: "balsa-dev".to_owned(), state: folder.path().join("state") };
    let _dev = Background::start(program().args(["dev", "--port=0", "--state"]).arg(&cluster.state));
    wait_for("the adapter's Service", Duration::from_secs(60), || {
        std::fs::metadata(cluster.state.join("kubeconfig")).map_err(|error| error.to_string())?;
        let said = cluster.kubectl(&["create", "service", "externalname", "adapter", "--external-name=localhost"]);
        if said.success { Ok(()) } else { Err(said.err) }
    });
    let port = start_adapter(&cluster.state.join("pki")).to_string();
    for group in ["custom.metrics.k8s.io", "external.metrics.k8s.io"] {
        cluster.apply(&API_SERVICE.replace("GROUP", group).replace("PORT", &port));
    }
    for (name, metric, _) in CASES {
        cluster.apply(&WORKLOAD.replace("NAME", name).replace("METRIC", metric));
    }
    let wait = |name: &str, path: &str, expected: &str| {
        wait_for(&format!("{expected} in {name}"), Duration::from_secs(90), || {
            let found = cluster.kubectl_ok(&["get", "hpa", name, "-o", &format!("jsonpath={{.status.{path}}}")]);
            if found.contains(expected) { Ok(()) } else { Err(cluster.kubectl_ok(&["describe", "hpa", name])) }
        });
    };
    for (name, ..) in CASES {
        wait(name, "currentReplicas", "2");
    }
    cluster.kubectl_ok(&["delete", "service", "adapter"]);
    wait("external", "conditions", "503 Service Unavailable");
}

const API_SERVICE: &str = "
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.GROUP}
spec: {group: GROUP, version: v1beta1, groupPriorityMinimum: 1, versionPriority: 1, insecureSkipTLSVerify: true,
  service: {namespace: default, name: adapter, port: PORT}}
";

const WORKLOAD: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: NAME}
spec:
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME}}
    spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, image: 'balsa/busybox:1', command: [sleep, '3600']}]}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: NAME}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: NAME}
  maxReplicas: 5
  metrics: [{METRIC metric: {name: Hits, selector: {matchLabels: {a: b}}}, target: {type: AverageValue, averageValue: '15'}}}]
";

#[test]
fn a_nodes_counters_keep_what_deleted_pods_used() {
    let cluster = Shaped::start("metrics-counters", 7730, "version: 1\nnodes: 1\n");
    let read = |path: &str| cluster.kubectl_ok(&["get", "--raw", &format!("/api/v1/nodes/node1/proxy/{path}")]);
    let counters = || {
        let text = read("metrics/resource") + &read("metrics/cadvisor");
        let of_node =
            text.lines().filter(|line| line.contains("_total") && (line.starts_with("node_") || line.contains("id=\"/\"")));
        let mut all: Vec<f64> = of_node.filter_map(|line| line.split(' ').nth(1)?.parse().ok()).collect();
        let summary: Value = serde_json::from_str(&read("stats/summary")).expect("JSON");
        all.extend(summary["node"]["cpu"]["usageCoreNanoSeconds"].as_f64());
        all.extend(summary["node"]["memory"]["pageFaults"].as_f64());
        all
    };
    cluster.kubectl_ok(&["run", "brief", "--image=balsa/busybox:1", "--", "sleep", "3600"]);
    cluster.wait_phase("default", "brief", "Running");
    let before = counters();
    cluster.kubectl_ok(&["delete", "pod", "brief", "--now"]);
    let after = counters();
    assert!(before.len() >= 5 && before.len() == after.len(), "{before:?}, then {after:?}");
    assert!(before.iter().zip(&after).all(|(before, after)| before <= after), "{before:?}, then {after:?}");
    assert!(!cluster.kubectl_ok(&["top", "nodes"]).contains("unknown"));
}
