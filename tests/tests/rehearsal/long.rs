//! Rehearsals with Kubernetes' default timers, and with rarer shapes and workloads.

use balsa_api::cursor::text;
use serde_json::{Value, json};

use crate::project::{Project, about, budget, deployment, object, scenario, seconds, service, with};

#[test]
fn kinds_file_is_rehearsed_with_its_taint_and_kubelet_configuration() {
    let project = Project::new("", &[with(deployment("web", 3, "10m"), "tolerations", Value::Null)]);
    project.write(
        "cluster.yaml",
        "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\nnodes: [{role: control-plane}, {role: worker}, {role: worker}]\n\
         kubeadmConfigPatches: ['{kind: KubeletConfiguration, maxPods: 2}']",
    );
    let report = project.rehearse("FAIL");
    assert_eq!(scenario(&report, "drain", "node1")["podsHit"], 0);
    let lost = scenario(&report, "node-lost", "node2");
    assert!(text(about(lost, "problems", "web-"), "message").contains("1 Too many pods"), "{lost}");
    assert!((340..420).contains(&seconds(&lost["endedAfter"])), "{lost}");
}

#[test]
fn a_budget_paces_a_drain_and_the_same_seed_repeats_it() {
    let project = Project::new("nodes: 2", &[deployment("web", 2, "10m"), service("web"), budget("web", 1)]);
    let report = project.rehearse("FAIL");
    let drain = scenario(&report, "drain", "node2");
    assert!(drain["verdict"] == "PASS" && drain["podsHit"] == 2 && seconds(&drain["drainedAfter"]) >= 10, "{drain}");
    assert_eq!(project.rehearse("FAIL"), report);
}

#[test]
fn daemons_and_finished_jobs_are_not_missed_but_a_bare_pod_is() {
    let containers = json!([{"name": "a", "image": "a"}]);
    let template = json!({"metadata": {"labels": {"app": "agent"}}, "spec": {"containers": containers}});
    let bare = json!({"nodeSelector": {"node-role.kubernetes.io/gpu": ""},
        "containers": [{"name": "a", "image": "a", "resources": {"limits": {"example.com/gpu": 1}}}]});
    let objects = [
        object("apps/v1", "DaemonSet", "agent", json!({"selector": {"matchLabels": {"app": "agent"}}, "template": template})),
        service("agent"),
        object("batch/v1", "Job", "migrate", json!({"template": {"spec": {"containers": containers, "restartPolicy": "Never"}}})),
        object("v1", "Pod", "bare", bare),
    ];
    let config = "nodes: 2\nnode-shapes: {node2: {labels: {node-role.kubernetes.io/gpu: ''}, resources: {example.com/gpu: 1}}}";
    let report = Project::new(config, &objects).rehearse("FAIL");
    for (fault, field) in [("drain", "blockers"), ("node-lost", "problems")] {
        assert_eq!(scenario(&report, fault, "node1")["verdict"], "PASS", "{report}");
        assert_eq!(about(scenario(&report, fault, "node2"), field, "bare")["cause"], "noController");
    }
}

#[test]
fn a_pod_that_makes_room_by_preemption_leaves_its_victim_without_any() {
    let class = json!({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "high"}, "value": 9});
    let important = with(deployment("important", 1, "3"), "priorityClassName", json!("high"));
    let batch = with(deployment("batch", 1, "3"), "nodeSelector", json!({"kubernetes.io/hostname": "node1"}));
    let report = Project::new("nodes: 2", &[important, batch, class]).rehearse("FAIL");
    assert_eq!(about(scenario(&report, "drain", "node2"), "problems", "batch-")["cause"], "unschedulable");
}

#[test]
fn a_toleration_beyond_the_time_limit_is_unknown() {
    let patient = json!([{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 6000}]);
    let report = Project::new("nodes: 2", &[with(deployment("web", 1, "10m"), "tolerations", patient)]).rehearse("UNKNOWN");
    assert_eq!(scenario(&report, "node-lost", "node2")["decided"], false);
}
