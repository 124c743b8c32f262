//! Stories of kubectl about what retries, replaces and cleans up: rollouts, Jobs, drains, namespaces.

use std::time::Duration;

use balsa_tests::Cluster;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

const MINUTE: Duration = Duration::from_secs(60);

fn web(replicas: u32, image: &str, story: &str) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": replicas,
        "progressDeadlineSeconds": 15, "selector": {"matchLabels": {"app": "web"}},
        "strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
        "template": {"metadata": {"labels": {"app": "web", "story": story}}, "spec": {"terminationGracePeriodSeconds": 0,
            "containers": [{"name": "c", "image": image, "imagePullPolicy": "IfNotPresent", "command": ["sleep", "3600"]}]}}}})
}

fn numbers(cluster: &Cluster, ns: &str, fields: &[&str]) -> Vec<i64> {
    let found = cluster.get(&["deployment", "web", "-n", ns]).expect("the Deployment");
    fields.iter().map(|field| found["status"][field].as_i64().unwrap_or(0)).collect()
}

#[test]
fn a_rollout_a_failed_one_and_undo() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("story-rollout");
    let ns = namespace.name.as_str();
    cluster.kubectl_with_input(&["apply", "-n", ns], &web(3, "balsa/busybox:1", "rollout").to_string());
    cluster.kubectl_ok(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=120s"]);
    cluster.kubectl_ok(&["set", "env", "deployment/web", "STEP=two", "-n", ns]);
    let said = cluster.kubectl_ok(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=120s"]);
    assert!(said.contains("successfully rolled out"), "{said}");

    cluster.kubectl_ok(&["set", "image", "deployment/web", "c=balsa/there-is-none:1", "-n", ns]);
    let failed = cluster.kubectl(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=120s"]);
    assert!(!failed.success && failed.err.contains("exceeded its progress deadline"), "{}{}", failed.out, failed.err);
    assert_eq!(numbers(&cluster, ns, &["readyReplicas", "updatedReplicas"]), [3, 1], "the old pods serve, one new one waits");
    let undone = cluster.kubectl_ok(&["rollout", "undo", "deployment/web", "-n", ns]);
    assert!(undone.contains("rolled back"), "{undone}");
    cluster.kubectl_ok(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=120s"]);
    let history = cluster.kubectl_ok(&["rollout", "history", "deployment/web", "-n", ns]);
    let revisions: Vec<&str> = history.lines().filter_map(|line| line.split_whitespace().next()).filter(|word| word.parse::<u32>().is_ok()).collect();
    assert_eq!(revisions, ["1", "3", "4"], "the second revision became the fourth: {history}");
    let pods = cluster.get(&["pods", "-l", "app=web", "-n", ns]).expect("pods");
    for pod in pods["items"].as_array().into_iter().flatten() {
        assert_eq!(pod["spec"]["containers"][0]["image"], "balsa/busybox:1");
        assert_eq!(pod["spec"]["containers"][0]["env"][0]["value"], "two");
    }
}

fn job(name: &str, spec: Value) -> String {
    let mut whole = json!({"template": {"spec": {"restartPolicy": "Never", "terminationGracePeriodSeconds": 0,
        "containers": [{"name": "c", "image": "balsa/busybox:1", "imagePullPolicy": "IfNotPresent",
            "command": ["sh", "-c", "[ \"$JOB_COMPLETION_INDEX\" = 0 ]"]}]}}});
    for (field, value) in spec.as_object().into_iter().flatten() {
        whole[field] = value.clone();
    }
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": whole}).to_string()
}

#[test]
fn a_job_with_failing_pods() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("story-job");
    let ns = namespace.name.as_str();
    // Without indexes every pod fails: the first and one more.
    cluster.kubectl_with_input(&["apply", "-n", ns], &job("fails", json!({"backoffLimit": 1})));
    let indexed = json!({"completionMode": "Indexed", "completions": 3, "parallelism": 3, "backoffLimitPerIndex": 0});
    cluster.kubectl_with_input(&["apply", "-n", ns], &job("some", indexed));
    cluster.kubectl_ok(&["wait", "--for=condition=failed", "job/fails", "job/some", "-n", ns, "--timeout=120s"]);
    let condition = |job: &Value| {
        let all = job["status"]["conditions"].as_array().cloned().unwrap_or_default();
        all.into_iter().find(|one| one["type"] == "Failed").unwrap_or_default()["reason"].clone()
    };
    let fails = cluster.get(&["job", "fails", "-n", ns]).expect("the Job");
    assert_eq!((condition(&fails), &fails["status"]["failed"]), (json!("BackoffLimitExceeded"), &json!(2)), "{fails}");
    let some = cluster.get(&["job", "some", "-n", ns]).expect("the Job");
    assert_eq!(condition(&some), "FailedIndexes");
    assert_eq!((&some["status"]["completedIndexes"], &some["status"]["failedIndexes"]), (&json!("0"), &json!("1,2")));
    let events = cluster.kubectl_ok(&["get", "events", "-n", ns, "--field-selector=involvedObject.name=fails"]);
    assert!(events.contains("BackoffLimitExceeded"), "{events}");
    cluster.kubectl_ok(&["delete", "job", "fails", "some", "-n", ns]);
    cluster.wait_object("their pods to go with them", MINUTE, &["pods", "-n", ns], |pods| {
        pods["items"].as_array().is_some_and(Vec::is_empty)
    });
}

#[test]
fn a_drain_keeps_to_the_budget() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("story-drain");
    let ns = namespace.name.as_str();
    cluster.kubectl_with_input(&["apply", "-n", ns], &web(3, "balsa/busybox:1", "drain").to_string());
    cluster.kubectl_ok(&["create", "poddisruptionbudget", "web", "--selector=app=web", "--min-available=3", "-n", ns]);
    cluster.kubectl_ok(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=120s"]);
    cluster.wait_object("the budget to know the pods", MINUTE, &["poddisruptionbudget", "web", "-n", ns], |budget| {
        budget["status"]["currentHealthy"] == 3
    });
    let pods = cluster.get(&["pods", "-l", "app=web", "-n", ns]).expect("pods");
    let node = pods["items"][0]["spec"]["nodeName"].as_str().expect("a node").to_owned();
    // Only this story's pods: others are at work on the node.
    let drain = |timeout: &str| cluster.kubectl(&["drain", &node, "--pod-selector=story=drain", "--ignore-daemonsets", timeout]);
    let blocked = drain("--timeout=6s");
    assert!(!blocked.success && blocked.err.contains("violate the pod's disruption budget"), "{}{}", blocked.out, blocked.err);
    assert_eq!(numbers(&cluster, ns, &["readyReplicas"]), [3]);
    // With two to spare the node can be emptied.
    cluster.kubectl_ok(&["scale", "deployment/web", "--replicas=5", "-n", ns]);
    cluster.kubectl_ok(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=120s"]);
    let drained = drain("--timeout=90s");
    cluster.kubectl_ok(&["uncordon", &node]);
    assert!(drained.success && drained.out.contains("drained"), "{}{}", drained.out, drained.err);
    let left = cluster.get(&["pods", "-l", "app=web", "-n", ns]).expect("pods");
    let left = left["items"].as_array().into_iter().flatten().filter(|pod| pod["spec"]["nodeName"] == node.as_str());
    assert_eq!(left.filter(|pod| pod["metadata"]["deletionTimestamp"].is_null()).count(), 0);
    cluster.kubectl_ok(&["rollout", "status", "deployment/web", "-n", ns, "--timeout=120s"]);
}

#[test]
fn a_namespace_of_a_thousand_objects_goes() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("story-thousand");
    let ns = namespace.name.as_str();
    let object = |kind: &str, number: usize| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": format!("o{number}"), "namespace": ns}});
    let items: Vec<Value> = (0..500).flat_map(|number| [object("ConfigMap", number), object("Secret", number)]).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string();
    cluster.kubectl_with_input(&["create"], &list).expect_success();
    cluster.kubectl_ok(&["delete", "namespace", ns, "--timeout=180s"]);
    for kind in ["namespace/story-thousand", "configmaps", "secrets"] {
        let found = cluster.kubectl(&["get", kind, "-n", ns]);
        assert!(!found.out.contains("o1 "), "{kind}: {}", found.out);
    }
    let gone = cluster.kubectl(&["get", "namespace", ns]);
    assert!(gone.err.contains("NotFound"), "{}{}", gone.out, gone.err);
}

#[test]
fn a_node_agent_asks_for_a_certificate() {
    let cluster = Cluster::under_test();
    // Made as a node agent makes it: by the name of a node, for a client of the API server.
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(rcgen::DnType::OrganizationName, "system:nodes");
    params.distinguished_name.push(rcgen::DnType::CommonName, "system:node:story");
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    let request = params.serialize_request(&key).and_then(|request| request.pem()).expect("a request");
    let object = json!({"apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest", "metadata": {"name": "story"},
        "spec": {"signerName": "kubernetes.io/kube-apiserver-client-kubelet", "usages": ["digital signature", "client auth"],
            "expirationSeconds": 3600, "request": BASE64_STANDARD.encode(request)}});
    cluster.kubectl(&["delete", "csr", "story", "--ignore-not-found"]);
    cluster.kubectl_with_input(&["create"], &object.to_string()).expect_success();
    // An administrator may do everything, that too.
    let issued = cluster.wait_object("the certificate", MINUTE, &["csr", "story"], |found| {
        found["status"]["certificate"].is_string()
    });
    assert_eq!(issued["status"]["conditions"][0]["reason"], "AutoApproved", "{issued}");
    let table = cluster.kubectl_ok(&["get", "csr", "story"]);
    assert!(table.contains("Approved,Issued"), "{table}");
    cluster.kubectl_ok(&["delete", "csr", "story"]);
}
