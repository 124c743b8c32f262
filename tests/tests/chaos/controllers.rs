//! The leading controllers are killed at random points of a rollout and of a Job: the outcome is as if they were not.

use std::time::Duration;

use balsa_tests::{Cluster, wait_for, wait_until};
use serde_json::{Value, json};

use super::chance::Chance;
use super::{kill, leader};

fn container(command: &[&str]) -> Value {
    json!([{"name": "c", "image": "balsa/busybox:1", "imagePullPolicy": "IfNotPresent", "command": command}])
}

fn strike(cluster: &Cluster, chance: &mut Chance) {
    std::thread::sleep(chance.millis(5000));
    let victim = leader(cluster, "kube-controller-manager");
    eprintln!("kill -9 {victim}");
    kill(cluster, &victim);
}

fn items(cluster: &Cluster, words: &[&str]) -> Vec<Value> {
    let list = cluster.get(words).expect("a list");
    list["items"].as_array().cloned().unwrap_or_default()
}

#[test]
fn killing_the_leading_controllers_changes_no_rollout() {
    let (cluster, mut chance) = (Cluster::under_test(), Chance::new());
    let namespace = cluster.namespace("chaos-rollout");
    let ns = namespace.name.as_str();
    let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 6,
        "selector": {"matchLabels": {"app": "web"}}, "strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 1}},
        "template": {"metadata": {"labels": {"app": "web"}},
            "spec": {"terminationGracePeriodSeconds": 0, "containers": container(&["sleep", "3600"])}}}});
    cluster.kubectl_with_input(&["apply", "-n", ns], &web.to_string());
    cluster.kubectl_ok(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=180s"]);
    for round in 2..5 {
        cluster.kubectl_ok(&["set", "env", "deployment/web", &format!("ROUND={round}"), "-n", ns]);
        strike(&cluster, &mut chance);
        cluster.kubectl_ok(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=180s"]);
        wait_for("six pods, all of them new", Duration::from_secs(60), || {
            let pods = items(&cluster, &["pods", "-n", ns]);
            let env = |pod: &Value| pod["spec"]["containers"][0]["env"][0]["value"] == round.to_string();
            if pods.len() == 6 && pods.iter().all(env) { Ok(()) } else { Err(format!("{} pods", pods.len())) }
        });
        let sets = items(&cluster, &["replicasets", "-n", ns]);
        assert_eq!(sets.len(), round, "one ReplicaSet per revision, none twice");
        let web = cluster.get(&["deployment", "web", "-n", ns]).expect("the Deployment");
        assert_eq!(web["metadata"]["annotations"]["deployment.kubernetes.io/revision"], round.to_string());
    }
}

#[test]
fn killing_the_leading_controllers_changes_no_job() {
    let (cluster, mut chance) = (Cluster::under_test(), Chance::new());
    let namespace = cluster.namespace("chaos-job");
    let ns = namespace.name.as_str();
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "work"}, "spec": {"completions": 16,
        "parallelism": 3, "backoffLimit": 0, "template": {"spec": {"restartPolicy": "Never",
            "containers": container(&["sleep", "1"])}}}});
    cluster.kubectl_with_input(&["apply", "-n", ns], &job.to_string());
    for _ in 0..2 {
        strike(&cluster, &mut chance);
    }
    cluster.kubectl_ok(&["wait", "--for=condition=complete", "job/work", "-n", ns, "--timeout=240s"]);
    let done = cluster.get(&["job", "work", "-n", ns]).expect("the Job");
    assert_eq!((&done["status"]["succeeded"], &done["status"]["failed"]), (&json!(16), &Value::Null), "{done}");
    let pods = items(&cluster, &["pods", "-n", ns]);
    assert!(pods.iter().all(|pod| pod["status"]["phase"] == "Succeeded" && pod["metadata"]["finalizers"].is_null()));
    assert_eq!(pods.len(), 16, "no pod for nothing");
}

/// A node that is frozen: its pods are given up after what they tolerate, and run elsewhere.
#[test]
fn the_pods_of_a_dead_node_run_elsewhere_in_time() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("chaos-node");
    let ns = namespace.name.as_str();
    let tolerates = |taint: &str| json!({"key": taint, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 5});
    let tolerations = ["node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"].map(tolerates);
    let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 3,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"terminationGracePeriodSeconds": 0, "tolerations": tolerations,
            "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {"matchLabels": {"app": "web"}}}],
            "containers": container(&["sleep", "3600"])}}}});
    cluster.kubectl_with_input(&["apply", "-n", ns], &web.to_string());
    cluster.kubectl_ok(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=180s"]);
    let node = items(&cluster, &["pods", "-n", ns])[0]["spec"]["nodeName"].as_str().expect("a node").to_owned();
    // It stays: by default pods tolerate the loss of their node for five minutes.
    let patient = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "patient"},
        "spec": {"nodeName": node, "terminationGracePeriodSeconds": 0, "containers": container(&["sleep", "3600"])}});
    cluster.kubectl_with_input(&["apply", "-n", ns], &patient.to_string());
    cluster.wait_phase(ns, "patient", "Running");
    let frozen = super::Frozen::new(&cluster, &node);
    // 50 s of grace, 5 s of toleration, and time to start.
    wait_for("three ready on the other nodes", Duration::from_secs(150), || {
        let pods = items(&cluster, &["pods", "-n", ns]);
        let up = |pod: &&Value| {
            let conditions = pod["status"]["conditions"].as_array().cloned().unwrap_or_default();
            let ready = conditions.iter().any(|one| one["type"] == "Ready" && one["status"] == "True");
            ready && pod["metadata"]["deletionTimestamp"].is_null() && pod["spec"]["nodeName"] != node.as_str()
        };
        let up = pods.iter().filter(up).count();
        if up == 3 { Ok(()) } else { Err(format!("{up} of {}", pods.len())) }
    });
    let found = cluster.get(&["node", &node]).expect("the node");
    let taints = found["spec"]["taints"].as_array().cloned().unwrap_or_default();
    assert!(taints.iter().any(|taint| taint["key"] == "node.kubernetes.io/unreachable" && taint["effect"] == "NoExecute"), "{taints:?}");
    cluster.wait_story(ns, "patient", &[&format!("node {node} is NotReady")]);
    cluster.kubectl_ok(&["delete", "pod", "patient", "-n", ns, "--wait=false"]);
    drop(frozen);
    wait_for("the node to be back and empty of what was given up", Duration::from_secs(120), || {
        let node = cluster.get(&["node", &node])?;
        let pods = items(&cluster, &["pods", "-n", ns]).len();
        if node["spec"]["taints"].is_null() && pods == 3 { Ok(()) } else { Err(format!("{pods} pods, {}", node["spec"])) }
    });
}

/// Whatever a scheduler that dies leaves half done, the next one finishes, and the pods' stories say so.
#[balsa_tests::mark(core)]
#[test]
fn killing_the_leading_scheduler_while_it_binds_loses_no_pod() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("chaos-binding");
    let ns = namespace.name.as_str();
    let pods = (0..12).map(|number| {
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("p{number}")},
            "spec": {"terminationGracePeriodSeconds": 0, "containers": container(&["sleep", "3600"])}})
    });
    let list = json!({"apiVersion": "v1", "kind": "List", "items": pods.collect::<Vec<_>>()});
    let leader = super::leader(&cluster, "kube-scheduler");
    std::thread::scope(|scope| {
        scope.spawn(|| cluster.kubectl_with_input(&["apply", "-n", ns], &list.to_string()));
        // When the first of them is bound, others are on their way.
        let look = || items(&cluster, &["pods", "-n", ns]);
        wait_until("a pod that is bound", Duration::from_secs(30), look, |pods| pods.iter().any(|pod| pod["spec"]["nodeName"].is_string()));
        super::kill(&cluster, &leader);
    });
    for number in 0..12 {
        cluster.wait_story(ns, &format!("p{number}"), &["has been ready on node"]);
    }
}
