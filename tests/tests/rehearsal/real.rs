//! Five rehearsals beside the same faults on a real cluster, which is judged by kubectl and by a pod's HTTP requests.

use std::time::{Duration, Instant, SystemTime};

use balsa_api::cursor::{list, text};
use balsa_api::pod::is_ready;
use balsa_tests::{Background, wait_for, wait_success, wait_until};
use serde_json::{Value, json};

use crate::harness::Shaped;
use crate::project::{Project, SMALL, as_list, budget, deployment, object, scenario, seconds, service, stateful_set};

const NODES: &str =
    "node-memory: 1Gi\nnode-shapes: {node1: {zone: a, cpus: 1}, node2: {zone: b, cpus: 1}, node3: {zone: b, cpus: 1}}";

/// Seconds by which the outages may differ: real containers take time, and the client's clock counts whole seconds.
const TOLERANCE: u64 = 5;
/// A loss also falls anywhere between two heartbeats, 10 s apart, and between two looks of the node controller, 5 s apart.
const TOLERANCE_OF_LOSS: u64 = TOLERANCE + 15;

#[derive(Debug, PartialEq)]
struct Answer {
    /// The nodes of the pods before the fault.
    placement: Vec<String>,
    is_drained: bool,
    is_blocked_by_budget: bool,
    is_all_ready: bool,
    /// The scheduler's message for each pod without a node.
    unschedulable: Vec<String>,
    /// The StatefulSet's pods that are left on a lost node.
    stuck: Vec<String>,
    is_down_at_end: bool,
}

struct Case {
    namespace: &'static str,
    fault: &'static str,
    target: &'static str,
    /// The workload comes first. It and its Service are called `web`.
    objects: Vec<Value>,
}

fn sorted<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut all = Vec::from_iter(texts.map(str::to_owned));
    all.sort();
    all
}

/// With the outage in seconds.
fn rehearsed(case: &Case) -> (Answer, u64) {
    let report = Project::new(NODES, &case.objects).rehearse("FAIL");
    let row = scenario(&report, case.fault, case.target);
    let problems = |cause: &'static str| list(row, "problems").iter().filter(move |problem| problem["cause"] == cause);
    let answer = Answer {
        placement: sorted(report["start"]["pods"].as_object().expect("pods").values().filter_map(Value::as_str)),
        is_drained: !row["drainedAfter"].is_null(),
        is_blocked_by_budget: row["blockers"][0]["related"][0]["kind"] == "PodDisruptionBudget",
        is_all_ready: list(row, "problems").is_empty(),
        unschedulable: sorted(problems("unschedulable").map(|one| text(one, "message").trim_start_matches("is not scheduled: "))),
        stuck: sorted(problems("onLostNode").map(|problem| text(problem, "object.name"))),
        is_down_at_end: row["services"][0]["atEnd"] == "down",
    };
    (answer, seconds(&row["services"][0]["down"]))
}

fn pods(cluster: &Shaped, namespace: &str) -> Vec<Value> {
    list(&cluster.get(&["pods", "-n", namespace, "-l", "app=web"]).expect("pods"), "items").to_vec()
}

/// The seconds at which the client got an answer.
fn successes(cluster: &Shaped, namespace: &str) -> Vec<u64> {
    let log = cluster.kubectl(&["-n", namespace, "logs", "client"]).out;
    let mut times = Vec::from_iter(log.lines().filter_map(|line| line.parse().ok()));
    times.sort_unstable();
    times
}

fn is_all_ready(case: &Case, pods: &[Value]) -> bool {
    case.objects[0]["spec"]["replicas"] == pods.iter().filter(is_ready).count()
}

fn install(cluster: &Shaped, case: &Case) {
    // In the background, so that a request to a lost node does not hold up the next one.
    let script = "while true; do (timeout 1 wget -q -O /dev/null http://web && date +%s) 2>/dev/null & sleep 0.2; done";
    let container = json!({"name": "client", "image": "balsa/busybox:1", "command": ["sh", "-c", script]});
    let client = json!({"nodeName": "node1", "terminationGracePeriodSeconds": 0, "containers": [container]});
    let manifest = as_list(&[case.objects.as_slice(), &[object("v1", "Pod", "client", client)]].concat());
    let look = || cluster.kubectl_ok(&["get", "nodes", "-o=jsonpath={.items[*].spec.taints}"]);
    wait_until("nodes without taints", Duration::from_secs(60), look, |taints| taints.trim().is_empty());
    cluster.kubectl_ok(&["create", "namespace", case.namespace]);
    wait_success("the manifests", Duration::from_secs(30), || {
        cluster.kubectl_with_input(&["-n", case.namespace, "apply"], &manifest)
    });
    wait_for("a healthy start", Duration::from_secs(90), || {
        let pods = pods(cluster, case.namespace);
        let is_healthy = is_all_ready(case, &pods) && !successes(cluster, case.namespace).is_empty();
        if is_healthy { Ok(()) } else { Err(json!(pods).to_string()) }
    });
}

fn suffered(cluster: &Shaped, case: &Case) -> (Answer, u64) {
    install(cluster, case);
    let placement = sorted(pods(cluster, case.namespace).iter().map(|pod| text(pod, "spec.nodeName")));
    let began = Instant::now();
    let drain = (case.fault == "drain").then(|| cluster.kubectl(&["drain", case.target, "--timeout=20s"]));
    let mut lose = cluster.laptop.command("fault", &["node-lost", case.target, "--for=5m"]);
    let _loss = drain.is_none().then(|| Background::start(&mut lose));
    // That a pod stays stuck is no condition to wait for. These times are longer than all timers of the fault together.
    let watched = Duration::from_secs(if drain.is_some() { 25 } else { 75 });
    std::thread::sleep(watched.saturating_sub(began.elapsed()));
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("the time").as_secs();
    let times = successes(cluster, case.namespace);
    let pods = pods(cluster, case.namespace);
    let conditions = pods.iter().flat_map(|pod| list(pod, "status.conditions"));
    let of_sets = pods.iter().filter(|pod| pod["metadata"]["ownerReferences"][0]["kind"] == "StatefulSet");
    let stuck = of_sets.filter(|pod| pod["metadata"]["deletionTimestamp"].is_string());
    let answer = Answer {
        placement,
        is_drained: drain.as_ref().is_some_and(|said| said.success),
        is_blocked_by_budget: drain.is_some_and(|said| !said.success && said.err.contains("disruption budget")),
        is_all_ready: is_all_ready(case, &pods),
        unschedulable: sorted(conditions.filter(|one| one["reason"] == "Unschedulable").map(|one| text(one, "message"))),
        stuck: sorted(stuck.map(|pod| text(pod, "metadata.name"))),
        is_down_at_end: times.last().expect("an answer before the fault") + TOLERANCE < now,
    };
    cluster.laptop.ok("fault", &["heal"]);
    cluster.kubectl_ok(&["uncordon", "node2"]);
    cluster.kubectl_ok(&["delete", "namespace", case.namespace, "--timeout=120s"]);
    let longest_gap = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0);
    (answer, longest_gap.saturating_sub(1))
}

#[test]
fn five_rehearsals_agree_with_a_real_cluster() {
    let cluster = Shaped::start("rehearse", 7390, &format!("{SMALL}{NODES}"));
    let mut differing = Vec::new();
    for (namespace, fault, target, mut objects) in [
        ("moved", "drain", "node2", vec![deployment("web", 1, "10m")]),
        ("blocked", "drain", "node2", vec![deployment("web", 1, "10m"), budget("web", 1)]),
        ("replaced", "node-lost", "node2", vec![deployment("web", 1, "10m")]),
        ("stuck", "node-lost", "node2", vec![stateful_set("web", "node-local")]),
        ("crowded", "node-lost", "zone:b", vec![deployment("web", 3, "600m")]),
    ] {
        objects.push(service("web"));
        let case = Case { namespace, fault, target, objects };
        let (simulated, simulated_outage) = rehearsed(&case);
        let (real, real_outage) = suffered(&cluster, &case);
        eprintln!("{namespace}:\n  simulated: {simulated_outage} s, {simulated:?}\n  real: {real_outage} s, {real:?}");
        let tolerance = if fault == "drain" || simulated_outage == 0 { TOLERANCE } else { TOLERANCE_OF_LOSS };
        if simulated != real || (!real.is_down_at_end && simulated_outage.abs_diff(real_outage) > tolerance) {
            differing.push(namespace);
        }
    }
    assert_eq!(differing, [""; 0]);
}
