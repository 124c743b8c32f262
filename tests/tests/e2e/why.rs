//! What `why` knows only from a running cluster: sockets, deleted pods, faults and changes. `tests/situations/` has many more cases.

use std::time::Duration;

use balsa_tests::{Cluster, Namespace, wait_success};
use serde_json::Value;

use crate::history::shows;

const POD: &str = "terminationGracePeriodSeconds: 0, containers: [{name: app, image: 'balsa/busybox:1'";

fn apply(cluster: &Cluster, namespace: &Namespace, manifests: &[String]) {
    cluster.apply_in(&namespace.name, &manifests.join("\n---\n"));
}

fn pod(name: &str, command: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}, labels: {{app: {name}}}}}, spec: {{{POD}, command: {command}}}]}}}}"
    )
}

#[balsa_tests::mark(core)]
#[test]
fn a_request_is_followed_to_the_port_and_scripts_get_exit_codes() {
    let cluster = Cluster::under_test();
    // A paused agent would change the exit codes.
    let namespace = cluster.namespace("why-path");
    let service = |target| {
        format!(
            "{{apiVersion: v1, kind: Service, metadata: {{name: web}}, spec: {{selector: {{app: web}}, ports: [{{port: 80, targetPort: {target}}}]}}}}"
        )
    };
    apply(&cluster, &namespace, &[pod("web", "[httpd, -f, -p, '8080']"), pod("client", "[sleep, '1000']"), service(8080)]);
    let why = |words: &[&str]| cluster.balsa("why", &[words, &["-n", "why-path"]].concat());
    let path = ["service/web", "--from", "pod/client", "-n", "why-path"];
    shows(&cluster, "why", &path, &["has no obstacle on the way from pod client", "pod web listens on port 8080"]);
    assert_eq!(why(&[]).code, 0);

    apply(&cluster, &namespace, &[service(80)]);
    let cause = "pod web listens only on port 8080 (after kubernetes-admin changed ports[80].targetPort from 8080 to 80";
    shows(&cluster, "why", &["service/web", "-n", "why-path"], &[cause]);
    let codes = [why(&["service/web"]), why(&["service/web", "--exit-code"]), why(&path[..3]), why(&[])].map(|said| said.code);
    assert_eq!(codes, [0, 3, 3, 3]);
    let survey: Value = serde_json::from_str(&why(&["-o", "json"]).out).expect("JSON");
    assert_eq!(
        (&survey["findings"][0]["rule"], &survey["findings"][0]["remedies"][0]),
        (&"target-port".into(), &"set targetPort to 8080".into())
    );
    assert!(cluster.balsa("status", &[]).out.contains("\nproblems: "));
}

#[test]
fn a_pod_that_is_gone_keeps_its_exit_code_and_its_output() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("why-gone");
    let spec = format!("{{restartPolicy: Never, {POD}, command: [sh, -c, 'echo no table; exit 7']}}]}}");
    let job = format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: migrate}}, spec: {{backoffLimit: 0, template: {{spec: {spec}}}}}}}"
    );
    apply(&cluster, &namespace, &[job]);
    cluster.kubectl_ok(&["wait", "job/migrate", "-n", "why-gone", "--for=condition=Failed", "--timeout=90s"]);
    let pod = cluster.kubectl_ok(&["delete", "pods", "--all", "-n", "why-gone", "-o", "name"]);
    for verb in ["why", "story"] {
        shows(&cluster, verb, &["job/migrate", "-n", "why-gone"], &["failed with exit code 7; its last output was \"no table\""]);
    }
    let said = cluster.balsa("why", &[pod.trim(), "-n", "why-gone"]);
    assert!(said.code == 1 && said.out.contains("by kubernetes-admin") && said.err.contains(" story pod why-gone/"), "{said:?}");
}

#[test]
fn a_fault_is_named_as_the_cause_of_a_restart() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("why-fault");
    apply(&cluster, &namespace, &[pod("web", "[sleep, '1000']")]);
    cluster.kubectl_ok(&["wait", "pod/web", "-n", "why-fault", "--for=condition=Ready", "--timeout=90s"]);
    cluster.balsa("fault", &["kill", "pod/web", "-n", "why-fault"]).expect_success();
    cluster.wait_story("why-fault", "web", &["has been ready", "was killed by the injected fault \"kill "]);
}

#[test]
fn a_custom_resource_has_a_story_in_which_its_text_stays_text() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("why-custom");
    let version = "{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}";
    cluster.apply(&format!(
        "{{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {{name: caches.why.example}}, \
         spec: {{group: why.example, scope: Namespaced, names: {{plural: caches, kind: Cache}}, versions: [{version}]}}}}"
    ));
    let condition = r#"{type: Ready, status: "False", message: "full\e[2J\a\n- secrets forged"}"#;
    let cache =
        format!("{{apiVersion: why.example/v1, kind: Cache, metadata: {{name: one}}, status: {{conditions: [{condition}]}}}}");
    wait_success("the kind to be served", Duration::from_secs(60), || {
        cluster.kubectl_with_input(&["apply", "-n", &namespace.name], &cache)
    });
    for (verb, name) in [("story", &["cache/one"][..]), ("story", &["caches.why.example", "one"]), ("why", &["cache/one"])] {
        shows(
            &cluster,
            verb,
            &[name, &["-n", "why-custom"]].concat(),
            &[r"reports Ready=False (full\x1b[2J\x07 - secrets forged)"],
        );
    }
    cluster.kubectl_ok(&["delete", "crd", "caches.why.example"]);
}
