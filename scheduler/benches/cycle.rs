//! How many pods a second the pure half of the scheduler places on clusters of 100 to 15,000 nodes, and what a cluster takes
//! of memory. One JSON line per case and size.
//!
//! `cargo bench -p balsa-scheduler`; figures are of the machine that it runs on. `BALSA_BENCH_NODES=5000` for one size,
//! `BALSA_BENCH_CASE=basic` for one case.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;

use balsa_client::Decode as _;
use balsa_scheduler::config::Settings;
use balsa_scheduler::core::Core;
use balsa_scheduler::model::PodInfo;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::{Value, json};

/// As in the process.
#[global_allocator]
static ALLOCATOR: balsa_process::allocator::Allocator = balsa_process::allocator::Allocator;

const SIZES: [usize; 5] = [100, 500, 1_000, 5_000, 15_000];
const PODS: usize = 5_000;

fn cluster(nodes: usize) -> Core {
    let mut core = Core::new(&Settings::default(), 1);
    for index in 0..nodes {
        let name = format!("node-{index:05}");
        let node = json!({
            "metadata": {"name": name, "labels": {
                "kubernetes.io/hostname": name, "topology.kubernetes.io/zone": format!("z{}", index % 10)}},
            "status": {"allocatable": {"cpu": "64", "memory": "256Gi", "pods": "1000"}},
        });
        core.snapshot.set_node(Arc::new(serde_json::from_value(node).expect("a node")));
    }
    core
}

/// A pod as the API server sends it: with its defaults. No two have the same labels, as with a StatefulSet.
fn pod(index: usize, change: &Value) -> Value {
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": format!("pod-{index}"), "namespace": "default", "uid": format!("5a1e0cb4-7d4f-4a6e-9d2b-{index:012}"),
            "resourceVersion": (100_000 + index).to_string(), "creationTimestamp": "2026-01-01T00:00:00Z", "generation": 1,
            "labels": {"app": "web", "index": index.to_string()}},
        "spec": {
            "containers": [{"name": "c", "image": "registry.k8s.io/pause:3.10.2", "ports": [{"containerPort": 80, "protocol": "TCP"}],
                "resources": {"requests": {"cpu": "100m", "memory": "100Mi"}, "limits": {"cpu": "100m", "memory": "100Mi"}},
                "imagePullPolicy": "IfNotPresent", "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File"}],
            "restartPolicy": "Always", "terminationGracePeriodSeconds": 30, "dnsPolicy": "ClusterFirst", "securityContext": {},
            "schedulerName": "default-scheduler", "priority": 0, "preemptionPolicy": "PreemptLowerPriority", "enableServiceLinks": true,
            "tolerations": [
                {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300},
                {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300}],
        },
        "status": {"phase": "Pending", "qosClass": "Guaranteed"},
    });
    for part in ["metadata", "spec"] {
        for (field, value) in change[part].as_object().into_iter().flatten() {
            pod[part][field] = value.clone();
        }
    }
    pod
}

fn parsed(pod: &Value) -> Arc<PodInfo> {
    Arc::new(PodInfo::decode(pod.to_string().as_bytes()).expect("a pod"))
}

fn run(name: &str, nodes: usize, change: impl Fn(usize) -> Value) {
    let mut core = cluster(nodes);
    let selector: LabelSelector = serde_json::from_value(json!({"matchLabels": {"app": "web"}})).expect("a selector");
    core.snapshot.owners.set_controller("ReplicaSet", ("default".to_owned(), "web".to_owned()), Some(&selector));
    let count = match name {
        // One per node at most: half of what there is room for.
        "pod anti-affinity" => PODS.min(nodes / 2),
        _ => PODS,
    };
    let pods: Vec<_> = (0..count).map(|index| parsed(&pod(index, &change(index)))).collect();
    let started = Instant::now();
    let placed = pods.iter().filter(|pod| core.place(pod).is_some()).count();
    let seconds = started.elapsed().as_secs_f64();
    let line = json!({"bench": "scheduler-core", "case": name, "nodes": nodes, "pods": pods.len(), "placed": placed,
        "decisions_per_second": (pods.len() as f64 / seconds).round()});
    println!("{line}");
}

/// Resident memory of this process in bytes.
fn resident() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|line| line.split_whitespace().next()?.parse::<usize>().ok()).unwrap_or(0) * 1024
}

/// Ten pods on each node, kept as an informer keeps them and counted in the snapshot.
fn memory(nodes: usize) {
    let before = resident();
    let mut core = cluster(nodes);
    let mut kept = BTreeMap::new();
    for index in 0..10 * nodes {
        let node = format!("node-{:05}", index % nodes);
        let pod = parsed(&pod(index, &json!({"spec": {"nodeName": node}})));
        kept.insert(pod.key(), pod.clone());
        core.snapshot.assign(&node, pod);
    }
    let bytes = resident().saturating_sub(before);
    let line = json!({"bench": "scheduler-core", "case": "memory", "nodes": nodes, "pods": kept.len(),
        "mib": bytes / (1 << 20), "bytes_per_pod": bytes / kept.len()});
    println!("{line}");
}

fn main() {
    let term = |key: &str| json!([{"topologyKey": key, "labelSelector": {"matchLabels": {"app": "web"}}}]);
    let spec = |spec: Value| move |_: usize| json!({"spec": spec});
    let required = |kind: &str, key: &str| spec(json!({"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": term(key)}}}));
    let preferred = |kind: &str, key: &str| {
        let wish = json!([{"weight": 1, "podAffinityTerm": term(key)[0]}]);
        spec(json!({"affinity": {kind: {"preferredDuringSchedulingIgnoredDuringExecution": wish}}}))
    };
    let spread = |when: &str| spec(json!({"topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone",
        "whenUnsatisfiable": when, "labelSelector": {"matchLabels": {"app": "web"}}}]}));
    let owner = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "u", "controller": true}]);
    // Every fifth pod begins another workload, which keeps its pods apart.
    let hermits = |index: usize| {
        let app = format!("app-{}", index / 5);
        let apart = json!([{"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": app}}}]);
        json!({"metadata": {"labels": {"app": app, "index": index.to_string()}},
            "spec": {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": apart}}}})
    };
    type Case<'c> = (&'static str, Box<dyn Fn(usize) -> Value + 'c>);
    let cases: [Case; 9] = [
        ("basic", Box::new(spec(json!({})))),
        ("of a ReplicaSet", Box::new(|_| json!({"metadata": {"ownerReferences": owner}}))),
        ("pod affinity", Box::new(required("podAffinity", "topology.kubernetes.io/zone"))),
        ("pod anti-affinity", Box::new(required("podAntiAffinity", "kubernetes.io/hostname"))),
        ("preferred pod affinity", Box::new(preferred("podAffinity", "kubernetes.io/hostname"))),
        ("1000 workloads with anti-affinity", Box::new(hermits)),
        ("topology spreading", Box::new(spread("DoNotSchedule"))),
        ("preferred spreading", Box::new(spread("ScheduleAnyway"))),
        ("fits nowhere", Box::new(spec(json!({"nodeSelector": {"disk": "none"}})))),
    ];
    let only = |name: &str| std::env::var(name).ok();
    let size = only("BALSA_BENCH_NODES").and_then(|text| text.parse::<usize>().ok());
    let case = only("BALSA_BENCH_CASE");
    let wanted = |name: &str| case.as_deref().is_none_or(|case| case == name);
    for nodes in SIZES.into_iter().filter(|nodes| size.is_none_or(|size| size == *nodes)) {
        match (&case, size) {
            (Some(case), Some(_)) if case == "memory" => memory(nodes),
            // What others left behind would be counted, too.
            _ if wanted("memory") => {
                let mut alone = Command::new(std::env::current_exe().expect("this program"));
                alone.env("BALSA_BENCH_NODES", nodes.to_string()).env("BALSA_BENCH_CASE", "memory");
                assert!(alone.status().expect("it starts").success());
            }
            _ => {}
        }
        for (name, change) in cases.iter().filter(|(name, _)| wanted(name)) {
            run(name, nodes, change);
        }
    }
}
