//! What a rehearsal says about sound and about fragile applications.

use balsa_api::cursor::{list, text};
use serde_json::json;

use crate::project::{Project, about, budget, deployment, scenario, seconds, service, stateful_set, with};

#[test]
fn a_spread_deployment_passes() {
    let spread = json!([{"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule",
        "nodeTaintsPolicy": "Honor", "labelSelector": {"matchLabels": {"app": "web"}}}]);
    let web = with(deployment("web", 2, "1"), "topologySpreadConstraints", spread);
    let config = "nodes: 2\nnode-shapes: {node1: {zone: a}, node2: {zone: b}}";
    let report = Project::new(config, &[web, service("web"), budget("web", 1)]).rehearse("PASS");
    assert_eq!(list(&report, "scenarios").len(), 6);
    for row in list(&report, "scenarios") {
        assert!(row["podsHit"] == 1 && seconds(&row["readyAfter"]) >= 9 && row["services"][0]["down"] == 0, "{row}");
    }
    let lost = scenario(&report, "node-lost", "zone:b");
    assert!((20..=40).contains(&seconds(&lost["services"][0]["degraded"])), "{lost}");
    assert!(report["notes"].to_string().contains("Assumed 4 CPUs and 8Gi of memory for node1, node2"));
}

#[balsa_tests::mark(core)]
#[test]
fn each_weakness_is_named_with_its_cause() {
    let objects = [
        deployment("web", 1, "10m"),
        service("web"),
        deployment("guarded", 1, "10m"),
        budget("guarded", 1),
        deployment("large", 1, "2"),
        stateful_set("db", "node-local"),
        service("db"),
    ];
    let report = Project::new("nodes: 2\nnode-shapes: {node1: {cpus: 1}}", &objects).rehearse("FAIL");
    assert_eq!(scenario(&report, "drain", "node1")["verdict"], "PASS");
    let drain = scenario(&report, "drain", "node2");
    assert!(drain["drainedAfter"].is_null());
    assert_eq!(about(drain, "blockers", "guarded-")["related"][0]["name"], "guarded");
    let lost = scenario(&report, "node-lost", "node2");
    for (row, cause, outage) in [(drain, "unschedulable", 9..=13), (lost, "onLostNode", 38..=62)] {
        assert!(row["decided"] == true && list(row, "problems").len() == 2, "{row}");
        assert!(text(about(row, "problems", "large-"), "message").contains("1 Insufficient cpu"), "{row}");
        let db = about(row, "problems", "db-0");
        assert!(db["cause"] == cause && text(db, "message").contains("default/data-db-0 has its volume on node2"), "{db}");
        assert!(outage.contains(&seconds(&row["services"][0]["down"])), "{row}");
        assert_eq!([&row["services"][0]["atEnd"], &row["services"][1]["atEnd"]], ["up", "down"]);
    }
}

#[test]
fn no_fault_is_tried_if_pods_do_not_become_ready() {
    let mut secret =
        with(deployment("secret", 1, "10m"), "volumes", json!([{"name": "key", "secret": {"secretName": "absent"}}]));
    secret["spec"]["template"]["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "key", "mountPath": "/key"}]);
    let account = with(deployment("account", 1, "10m"), "serviceAccountName", json!("absent"));
    let gate = with(deployment("gate", 1, "10m"), "readinessGates", json!([{"conditionType": "example.com/absent"}]));
    let report = Project::new("nodes: 1", &[stateful_set("db", "absent"), secret, account, gate]).rehearse("UNKNOWN");
    assert_eq!(report["scenarios"], json!([]));
    for name in ["db-0", "secret-", "account", "gate-"] {
        let problem = about(&report["start"], "problems", name);
        assert!(text(problem, "message").contains("absent") && problem["mayEnd"] == false, "{problem}");
    }
}

#[test]
fn a_pod_that_returns_to_the_drained_node_and_an_endpoint_that_stays_on_the_lost_one_fail() {
    let mut web = deployment("web", 1, "10m");
    let tolerations = web["spec"]["template"]["spec"]["tolerations"].as_array_mut().expect("a list");
    tolerations.push(json!({"operator": "Exists", "effect": "NoSchedule", "key": "node.kubernetes.io/unschedulable"}));
    let mut pinned = with(web.clone(), "nodeSelector", json!({"kubernetes.io/hostname": "node1"}));
    pinned["metadata"]["name"] = json!("pinned");
    let mut all_pods = service("web");
    all_pods["spec"]["publishNotReadyAddresses"] = json!(true);
    let report = Project::new("nodes: 2", &[web, pinned, all_pods]).rehearse("FAIL");
    let drain = scenario(&report, "drain", "node2");
    assert!(seconds(&drain["drainedAfter"]) < 10 && about(drain, "problems", "web-")["cause"] == "onDrainedNode", "{drain}");
    let lost = scenario(&report, "node-lost", "node2");
    assert!(lost["verdict"] == "FAIL" && lost["problems"] == json!([]) && lost["services"][0]["down"] == 0, "{lost}");
}
