//! A pod scrapes as Prometheus' default jobs do, and finds what the dashboards of kubernetes-mixin read.

use std::process::Command;
use std::time::Duration;

use balsa_tests::{Cluster, run, wait_for};

const OF_API_SERVER: [&str; 5] = [
    "apiserver_request_total",
    "apiserver_request_sli_duration_seconds_bucket",
    "apiserver_request_sli_duration_seconds_count",
    "process_cpu_seconds_total",
    "process_resident_memory_bytes",
];

const OF_KUBELET: [&str; 25] = [
    "kubelet_cgroup_manager_duration_seconds_bucket",
    "kubelet_node_name",
    "kubelet_pleg_relist_duration_seconds_bucket",
    "kubelet_pleg_relist_interval_seconds_bucket",
    "kubelet_pod_start_duration_seconds_bucket",
    "kubelet_pod_worker_duration_seconds_bucket",
    "kubelet_running_containers",
    "kubelet_running_pods",
    "kubelet_runtime_operations_duration_seconds_bucket",
    "kubelet_runtime_operations_errors_total",
    "kubelet_runtime_operations_total",
    "kubelet_volume_stats_available_bytes",
    "kubelet_volume_stats_capacity_bytes",
    "kubelet_volume_stats_inodes",
    "kubelet_volume_stats_inodes_free",
    "kubelet_volume_stats_inodes_used",
    "kubelet_volume_stats_used_bytes",
    "process_cpu_seconds_total",
    "process_open_fds",
    "process_resident_memory_bytes",
    "rest_client_request_duration_seconds_bucket",
    "rest_client_requests_total",
    "storage_operation_duration_seconds_bucket",
    "storage_operation_errors_total",
    "volume_manager_total_volumes",
];

/// This machine's curl on top of busybox, whose wget verifies no certificate.
const IMAGE: &str = r#"
set -e
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
mkdir -p "$root/usr/local/bin"
cp "$(command -v curl)" "$root/usr/local/bin"
cp --parents $(ldd "$(command -v curl)" | grep -o '/[^ ]* (' | tr -d '(') /etc/ld.so.cache "$root"
printf 'FROM balsa/busybox:1\nCOPY . /\n' >"$root/Dockerfile"
docker build --quiet --tag test-curl:1 "$root"
"#;

/// The namespace owns the role and its binding, so they go with it.
const MANIFEST: &str = "
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: test-scraper, OWNER},
 rules: [{nonResourceURLs: [/metrics], verbs: [get]}, {apiGroups: [''], resources: [nodes/metrics], verbs: [get]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: test-scraper, OWNER},
 roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: test-scraper},
 subjects: [{kind: ServiceAccount, name: default, namespace: metrics}]}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: metrics},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Mi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: scraper, namespace: metrics}, spec: {terminationGracePeriodSeconds: 0,
 containers: [{name: c, image: 'test-curl:1', command: [sleep, '3600'], volumeMounts: [{name: d, mountPath: /data}]}],
 volumes: [{name: d, persistentVolumeClaim: {claimName: data}}]}}
";

/// Waits until curl in the pod gets a sample of each of `names`, and a line with all of `parts`.
fn scrape(cluster: &Cluster, arguments: &str, names: &[&str], parts: &[&str]) {
    let script = format!(
        r#"cd /var/run/secrets/kubernetes.io/serviceaccount
        curl -fsS --noproxy '*' --cacert ca.crt -H "Authorization: Bearer $(cat token)" {arguments}"#
    );
    wait_for(arguments, Duration::from_secs(60), || {
        let said = cluster.kubectl(&["exec", "-n", "metrics", "scraper", "--", "sh", "-c", &script]);
        let is_there = |name: &str| said.out.lines().any(|line| line.split(['{', ' ']).next() == Some(name));
        let missing: Vec<_> = names.iter().filter(|name| !is_there(name)).collect();
        let has_line = said.out.lines().any(|line| parts.iter().all(|part| line.contains(part)));
        if missing.is_empty() && has_line {
            Ok(())
        } else {
            Err(format!("missing {missing:?}; {parts:?}: {has_line}; {}", said.err))
        }
    });
}

#[test]
fn a_pod_scrapes_the_metrics_of_the_usual_dashboards() {
    if Command::new("curl").arg("--version").output().is_err() {
        return balsa_skip::skip("curl is not installed");
    }
    run(Command::new("sh").args(["-c", IMAGE])).expect_success();
    let cluster = Cluster::under_test();
    let _namespace = cluster.namespace("metrics");
    let field =
        |words: &[&str], path: &str| cluster.kubectl_ok(&[&["get", "-o", &format!("jsonpath={{{path}}}")], words].concat());
    let uid = field(&["namespace", "metrics"], ".metadata.uid");
    let owner = format!("ownerReferences: [{{apiVersion: v1, kind: Namespace, name: metrics, uid: '{uid}'}}]");
    cluster.apply(&MANIFEST.replace("OWNER", &owner));
    cluster.wait_phase("metrics", "scraper", "Running");

    let endpoints = wait_for("both API servers as endpoints", Duration::from_secs(60), || {
        let slice = cluster.get(&["endpointslice", "kubernetes", "-n", "default"])?;
        slice["endpoints"].as_array().filter(|all| all.len() >= 2).cloned().ok_or_else(|| slice.to_string())
    });
    for endpoint in &endpoints {
        let address = endpoint["addresses"][0].as_str().expect("an address");
        let scrapes = ["apiserver_request_total{", r#"subresource="/metrics""#, r#"verb="GET""#];
        scrape(&cluster, &format!("https://{address}:6443/metrics"), &OF_API_SERVER, &scrapes);
    }
    let node = format!("https://{}:10250", field(&["pod", "scraper", "-n", "metrics"], ".status.hostIP").trim());
    let claim = [r#"kubelet_volume_stats_used_bytes{namespace="metrics",persistentvolumeclaim="data"}"#];
    scrape(&cluster, &format!("{node}/metrics"), &OF_KUBELET, &claim);
    scrape(&cluster, &format!("{node}/metrics/cadvisor"), &[], &["container_cpu_usage_seconds_total{", r#"id="/""#]);
}
