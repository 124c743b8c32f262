//! Pods in trouble, and whether the first sentence of their story names the cause.

use std::time::Duration;

use balsa_tests::{Cluster, wait_for};

/// A pod of one container with these fields; `NODE` and `PRIORITY` are replaced.
fn pod(name: &str, container: &str, rest: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{{rest} terminationGracePeriodSeconds: 1, \
         containers: [{{name: c, image: 'balsa/busybox:1', {container}}}]}}}}\n---\n"
    )
}

#[test]
fn the_first_sentence_names_the_cause() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("troubles");
    let ns = namespace.name.as_str();
    let tour = std::fs::read_to_string(balsa_tests::repository().join("deploy/tour.yaml")).expect("the tour");
    let stays = "command: [sleep, '1000']";
    let manifests = [
        tour,
        pod("no-image", "", "").replace("balsa/busybox:1", "no.such.host/image:1"),
        pod("no-command", "command: [nosuch]", ""),
        pod("greedy-memory", "command: [tail, /dev/zero], resources: {limits: {memory: 32Mi}}", ""),
        pod(
            "sick",
            &format!("{stays}, livenessProbe: {{exec: {{command: ['false']}}, periodSeconds: 1, failureThreshold: 1}}"),
            "",
        ),
        pod("unready", &format!("{stays}, readinessProbe: {{exec: {{command: ['false']}}, periodSeconds: 1}}"), ""),
        pod("bad-init", stays, "initContainers: [{name: prepare, image: 'balsa/busybox:1', command: [sh, -c, 'exit 4']}],"),
        pod("no-claim", stays, "volumes: [{name: v, persistentVolumeClaim: {claimName: nosuch}}],"),
        pod("drained", stays, ""),
    ];
    cluster.apply_in(ns, &manifests.join("---\n"));
    let ready = ["-n", ns, "--for=condition=Ready", "--timeout=60s"];
    cluster.kubectl_ok(&[&["wait", "pod/drained", "pod/slow"], &ready[..]].concat());
    cluster.wait_story(ns, "slow", &["has been ready on node", "after its creation"]);
    let eviction = format!(
        "{{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{{\"name\":\"drained\",\"namespace\":\"{ns}\"}}}}"
    );
    let path = format!("/api/v1/namespaces/{ns}/pods/drained/eviction");
    cluster.kubectl_with_input(&["create", "--raw", &path], &eviction).expect_success();
    for (name, words) in [
        ("greedy", &["has been Pending for", "Insufficient cpu"][..]),
        ("waiting", &["has been Pending on node", "needs configmap settings, which was not found"]),
        ("good", &["completed on node"]),
        ("bad", &["failed on node", "failed with exit code 3"]),
        ("crash", &["is in CrashLoopBackOff", "next in", "keeps failing with exit code 1", "once more"]),
        ("no-image", &["cannot pull the image no.such.host/image:1"]),
        ("no-command", &["\"nosuch\" was not found"]),
        ("greedy-memory", &["OOMKilled", "32Mi"]),
        ("sick", &["was killed", "its liveness probe (`false`) failed"]),
        ("unready", &["has not been ready for", "its readiness probe (`false`) fails"]),
        ("bad-init", &["init container prepare", "with exit code 4"]),
        ("no-claim", &["has been Pending for", "persistentvolumeclaim nosuch, which was not found"]),
        ("drained", &["no longer exists: it was evicted", "by kubernetes-admin through the Eviction API"]),
    ] {
        cluster.wait_story(ns, name, words);
    }
    cluster.kubectl_ok(&["delete", "pod", "slow", "-n", ns, "--grace-period=20", "--wait=false"]);
    cluster.wait_story(ns, "slow", &["has been Terminating for", "has not exited after SIGTERM"]);
    let json = cluster.balsa("story", &["crash", "-n", ns, "-o", "json"]);
    let story: serde_json::Value = serde_json::from_str(&json.out).expect("JSON");
    let lines = story["lines"].as_array().expect("lines");
    assert!(lines.iter().any(|line| line["result"] == "exit code 1" && line["times"].as_u64() > Some(1)), "{}", json.out);
}

#[test]
fn a_pod_that_gave_way_says_to_whom() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("preempted");
    let ns = namespace.name.as_str();
    let class = format!("{ns}-high");
    cluster.apply_in(
        ns,
        &format!(
            "{{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {{name: {class}}}, value: 1000, globalDefault: false}}"
        ),
    );
    // There is one such port on the node.
    let port = "command: [sleep, '1000'], ports: [{containerPort: 80, hostPort: 34567}]";
    let node = "nodeSelector: {kubernetes.io/hostname: node1},";
    cluster.apply_in(ns, &pod("low", port, node));
    cluster.kubectl_ok(&["wait", "pod/low", "-n", ns, "--for=condition=Ready", "--timeout=60s"]);
    cluster.apply_in(ns, &pod("high", port, &format!("{node} priorityClassName: {class},")));
    cluster.wait_story(ns, "low", &["was preempted at", "by pod preempted/high"]);
    cluster.wait_story(ns, "high", &["has been ready on node1"]);
    cluster.kubectl_ok(&["delete", "priorityclass", &class]);
}

#[test]
fn a_pod_that_was_refused_says_by_what() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("refused");
    let ns = namespace.name.as_str();
    cluster.apply_in(ns, "{apiVersion: v1, kind: ResourceQuota, metadata: {name: none}, spec: {hard: {pods: '0'}}}");
    cluster.wait_object("the quota is counted", Duration::from_secs(30), &["resourcequota", "none", "-n", ns], |quota| {
        quota["status"]["used"]["pods"] == "0"
    });
    let refused = cluster.kubectl_with_input(&["apply", "-n", ns], &pod("over", "command: [sleep, '1000']", ""));
    assert!(!refused.success, "{}", refused.out);
    cluster.wait_story(
        ns,
        "over",
        &["does not exist", "kubernetes-admin's request to create it was refused", "exceeded quota: none"],
    );
    cluster.kubectl_ok(&["delete", "resourcequota", "none", "-n", ns]);

    let hook = format!("{ns}.example.com");
    let webhook = format!(
        "{{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {{name: {ns}}}, webhooks: [{{name: {hook}, \
         clientConfig: {{service: {{namespace: {ns}, name: nosuch}}}}, admissionReviewVersions: [v1], sideEffects: None, timeoutSeconds: 2, \
         namespaceSelector: {{matchLabels: {{kubernetes.io/metadata.name: {ns}}}}}, \
         rules: [{{apiGroups: [''], apiVersions: [v1], resources: [pods], operations: [CREATE]}}]}}]}}"
    );
    cluster.apply_in(ns, &webhook);
    wait_for("the webhook refuses", Duration::from_secs(30), || {
        let said = cluster.kubectl_with_input(&["apply", "-n", ns], &pod("hooked", "command: [sleep, '1000']", ""));
        cluster.kubectl(&["delete", "pod", "hooked", "-n", ns, "--ignore-not-found"]);
        if said.success { Err(said.out) } else { Ok(()) }
    });
    cluster.wait_story(ns, "hooked", &["does not exist", "refused", &hook]);
    cluster.kubectl_ok(&["delete", "validatingwebhookconfiguration", ns]);
}
