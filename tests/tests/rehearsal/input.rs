//! Manifests as people have them, and those that cannot work.

use std::fs::File;

use balsa_tests::run;
use serde_json::json;

use crate::project::{Project, budget, deployment, object, service, with};

/// The webhook would refuse every pod, and the custom resource comes before its definition.
const CHART: &str = include_str!("chart.yaml");

#[test]
fn what_cannot_run_is_listed_and_nothing_passes() {
    let project = Project::new("nodes: 2", &[deployment("web", 1, "10m")]);
    let chart = File::open(project.write("chart.txt", CHART)).expect("the chart");
    // This folder has the config file too.
    let said = run(project.command(".").args(["-f", "-"]).stdin(chart));
    assert!(said.code == 2 && !said.out.contains("PASS"), "{said:?}");
    for part in [
        "standard input:3: Database shop/db is stored, but no operator runs",
        "ValidatingWebhookConfiguration guard is left out",
        "APIService v1.more.example.com is left out",
        "Service default/typo has no endpoint",
        "none of 4 scenarios failed, with 1 pod",
        "None of your code ran",
    ] {
        assert!(said.out.contains(part), "{part}: {said:?}");
    }
}

#[test]
fn bad_input_is_an_error_with_its_place() {
    let project = Project::new("nodes: 1", &[with(deployment("web", 1, "10m"), "nodeSelektor", json!({}))]);
    project.write("chart/Chart.yaml", "name: shop");
    project.write("empty.yaml", "# nothing\n");
    File::create(project.write("huge.yaml", "")).and_then(|file| file.set_len(1 << 30)).expect("a sparse file");
    for (path, cause) in [
        ("manifests", "manifests/app.json:1: Deployment default/web: the API server answers 400"),
        ("chart", "`helm template chart`"),
        ("empty.yaml", "empty.yaml: no objects found"),
        ("huge.yaml", "huge.yaml: it is larger than 32 MiB"),
        ("absent", "cannot read absent"),
    ] {
        let said = run(&mut project.command(path));
        assert!(said.code == 2 && said.err.contains(cause), "{path}: {said:?}");
    }
}

#[test]
fn what_refers_to_nothing_is_listed_and_nothing_passes() {
    let mut local = service("web");
    local["spec"]["ports"][0]["targetPort"] = json!("htpp");
    local["spec"]["internalTrafficPolicy"] = json!("Local");
    let bounds = json!({"maxReplicas": 2, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "wbe"}});
    let autoscaler = object("autoscaling/v2", "HorizontalPodAutoscaler", "web", bounds);
    let web = with(deployment("web", 2, "10m"), "affinity", json!({}));
    let empty = object("v1", "Service", "empty", json!({"ports": [{"port": 80}]}));
    let metadata = json!({"name": "empty", "labels": {"kubernetes.io/service-name": "empty"}});
    let slice = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4", "endpoints": []});
    let backend = json!({"defaultBackend": {"service": {"name": "wbe", "port": {"number": 80}}}});
    let ingress = object("networking.k8s.io/v1", "Ingress", "web", backend);
    let objects = [web, local, budget("wbe", 2), autoscaler, empty, slice, ingress, daemon_on("node9")];
    let report = Project::new("nodes: 2", &objects).rehearse("UNKNOWN");
    for expected in [
        "htpp",
        "internalTrafficPolicy",
        "selects no running pod",
        "scales Deployment default/wbe",
        "empty has no endpoint",
        "leads to Service default/wbe",
        "fits no node",
    ] {
        assert!(report["notChecked"].to_string().contains(expected), "{expected}: {report}");
    }
}

fn daemon_on(node: &str) -> serde_json::Value {
    let like = with(deployment("agent", 1, "10m"), "nodeSelector", json!({"kubernetes.io/hostname": node}));
    object("apps/v1", "DaemonSet", "agent", json!({"selector": like["spec"]["selector"], "template": like["spec"]["template"]}))
}

#[test]
fn a_daemon_set_that_loses_its_only_node_fails() {
    let daemon = with(daemon_on("node2"), "volumes", json!([{"name": "data", "hostPath": {"path": "/data"}}]));
    let report = Project::new("nodes: 2", &[daemon]).rehearse("FAIL").to_string();
    assert!(report.contains("has pods on lost nodes only") && report.contains("has a hostPath"), "{report}");
}

#[test]
fn two_objects_without_a_separator_are_refused() {
    let project = Project::new("", &[deployment("web", 1, "10m")]);
    project.write("joined.yaml", &"apiVersion: v1\nkind: Namespace\nmetadata: {name: a}\n".repeat(2));
    let said = run(project.command("manifests").arg("joined.yaml"));
    assert!(said.code == 2 && said.err.contains("joined.yaml: the document at line 1 has `apiVersion` twice"), "{said:?}");
}
