//! Claims and volumes: provisioned for the first consumer, shared by nodes, deleted with their pod.

use std::time::Duration;

use balsa_tests::{Cluster, wait_text, wait_until};
use serde_json::Value;

/// A pod that runs `command` and has the claim at /data.
fn pod(name: &str, claim: &str, command: &str, more: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{restartPolicy: Never, terminationGracePeriodSeconds: 0, {more} \
         containers: [{{name: c, image: 'balsa/busybox:1', command: [sh, -c, '{command}'], volumeMounts: [{{name: d, mountPath: /data}}]}}], \
         volumes: [{{name: d, persistentVolumeClaim: {{claimName: {claim}}}}}]}}}}"
    )
}

fn claim(name: &str, class: &str, mode: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {name}}}, spec: {{{class} accessModes: [{mode}], \
         resources: {{requests: {{storage: 100Mi}}}}}}}}"
    )
}

fn apply(cluster: &Cluster, ns: &str, manifest: &str) {
    let said = cluster.kubectl_with_input(&["apply", "-n", ns], manifest);
    assert!(said.out.contains("created") || said.out.contains("configured"), "{}{}", said.out, said.err);
}

fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn phase_of_claim(cluster: &Cluster, ns: &str, name: &str, phase: &str) -> Value {
    cluster.wait_object(&format!("claim {name} {phase}"), Duration::from_secs(60), &["pvc", name, "-n", ns], |claim| {
        text(claim, "/status/phase") == phase
    })
}

fn gone(cluster: &Cluster, words: &[&str]) {
    let look = || cluster.kubectl(&[&["get"], words].concat());
    wait_until(&format!("{} gone", words.join(" ")), Duration::from_secs(60), look, |said| said.err.contains("NotFound"));
}

#[balsa_tests::mark(quick)]
#[test]
fn a_claim_is_provisioned_for_its_first_consumer() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("volumes");
    let ns = namespace.name.as_str();
    apply(&cluster, ns, &claim("data", "", "ReadWriteOnce"));
    let pending = phase_of_claim(&cluster, ns, "data", "Pending");
    assert_eq!(text(&pending, "/spec/storageClassName"), "node-local");
    wait_text("WaitForFirstConsumer", Duration::from_secs(30), || cluster.kubectl_ok(&["describe", "pvc", "data", "-n", ns]));
    let security = "securityContext: {runAsUser: 1000, fsGroup: 2000},";
    apply(&cluster, ns, &pod("writer", "data", "echo kept > /data/file && ls -ln /data", security));
    let writer = cluster.wait_phase(ns, "writer", "Succeeded");
    let log = cluster.kubectl_ok(&["logs", "writer", "-n", ns]);
    assert!(log.contains("2000"), "the group owns what is written: {log}");
    let bound = phase_of_claim(&cluster, ns, "data", "Bound");
    let volume = cluster.get(&["pv", text(&bound, "/spec/volumeName")]).expect("its volume");
    assert_eq!(text(&volume, "/status/phase"), "Bound");
    let term = "/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions/0/values/0";
    assert_eq!(text(&volume, term), text(&writer, "/spec/nodeName"));
    // Whoever comes later goes where the data is.
    apply(&cluster, ns, &pod("reader", "data", "cat /data/file", ""));
    let reader = cluster.wait_phase(ns, "reader", "Succeeded");
    assert_eq!(text(&reader, "/spec/nodeName"), text(&writer, "/spec/nodeName"));
    assert_eq!(cluster.kubectl_ok(&["logs", "reader", "-n", ns]).trim(), "kept");
    // In use until the pods' objects are gone.
    cluster.kubectl_ok(&["delete", "pvc", "data", "-n", ns, "--wait=false"]);
    let going = cluster.get(&["pvc", "data", "-n", ns]).expect("still there");
    assert!(!text(&going, "/metadata/deletionTimestamp").is_empty(), "{going}");
    cluster.kubectl_ok(&["delete", "pod", "writer", "reader", "-n", ns]);
    gone(&cluster, &["pvc", "data", "-n", ns]);
    gone(&cluster, &["pv", text(&bound, "/spec/volumeName")]);
}

#[test]
fn a_shared_volume_is_the_same_on_all_nodes_and_grows() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("shared");
    let ns = namespace.name.as_str();
    apply(&cluster, ns, &claim("all", "storageClassName: shared,", "ReadWriteMany"));
    phase_of_claim(&cluster, ns, "all", "Bound");
    let on = |node: &str| format!("nodeSelector: {{kubernetes.io/hostname: {node}}},");
    apply(&cluster, ns, &pod("one", "all", "echo hello > /data/file", &on("node1")));
    cluster.wait_phase(ns, "one", "Succeeded");
    apply(&cluster, ns, &pod("two", "all", "cat /data/file", &on("node2")));
    cluster.wait_phase(ns, "two", "Succeeded");
    assert_eq!(cluster.kubectl_ok(&["logs", "two", "-n", ns]).trim(), "hello");
    let more = r#"{"spec": {"resources": {"requests": {"storage": "200Mi"}}}}"#;
    cluster.kubectl_ok(&["patch", "pvc", "all", "-n", ns, "-p", more]);
    cluster.wait_object("it holds more", Duration::from_secs(30), &["pvc", "all", "-n", ns], |claim| {
        text(claim, "/status/capacity/storage") == "200Mi"
    });
}

#[test]
fn an_ephemeral_volume_goes_with_its_pod() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("ephemeral");
    let ns = namespace.name.as_str();
    let template = "{spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}";
    let manifest = format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {{restartPolicy: Never, terminationGracePeriodSeconds: 0, \
         containers: [{{name: c, image: 'balsa/busybox:1', command: [touch, /data/x], volumeMounts: [{{name: s, mountPath: /data}}]}}], \
         volumes: [{{name: s, ephemeral: {{volumeClaimTemplate: {template}}}}}]}}}}"
    );
    apply(&cluster, ns, &manifest);
    cluster.wait_phase(ns, "p", "Succeeded");
    let bound = phase_of_claim(&cluster, ns, "p-s", "Bound");
    cluster.kubectl_ok(&["delete", "pod", "p", "-n", ns]);
    gone(&cluster, &["pvc", "p-s", "-n", ns]);
    gone(&cluster, &["pv", text(&bound, "/spec/volumeName")]);
}

#[test]
fn volumes_are_mounted_below_config_maps_and_secrets_and_stay_there_when_these_change() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("nested-mounts");
    let ns = namespace.name.as_str();
    cluster.kubectl_ok(&["create", "configmap", "cm", "--from-literal=a=old", "--from-literal=b=covered", "-n", ns]);
    cluster.kubectl_ok(&["create", "secret", "generic", "s", "--from-literal=key=secret", "-n", ns]);
    apply(
        &cluster,
        ns,
        "{apiVersion: v1, kind: Pod, metadata: {name: nested}, spec: {restartPolicy: Never, terminationGracePeriodSeconds: 0, \
         volumes: [{name: cm, configMap: {name: cm}}, {name: s, secret: {secretName: s}}, {name: scratch, emptyDir: {}}, \
           {name: all, projected: {sources: [{configMap: {name: cm, items: [{key: a, path: conf.d/a}]}}]}}, \
           {name: own, downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}}], \
         initContainers: [{name: i, image: 'balsa/busybox:1', command: [sh, -c, 'echo -n written > /own/x/y/note'], \
           volumeMounts: [{name: own, mountPath: /own}, {name: scratch, mountPath: /own/x/y}]}], \
         containers: [{name: c, image: 'balsa/busybox:1', command: [sleep, '1000'], volumeMounts: [ \
           {name: cm, mountPath: /conf}, {name: all, mountPath: /conf/all}, {name: scratch, mountPath: /conf/all/conf.d/more}, \
           {name: s, mountPath: /conf/b}, {name: s, mountPath: /var/run/secrets}]}]}}",
    );
    cluster.wait_phase(ns, "nested", "Running");
    let script = "cd /conf; for file in a all/conf.d/a all/conf.d/more/note b/key /var/run/secrets/key \
                  /var/run/secrets/kubernetes.io/serviceaccount/namespace; do echo $(cat $file); done";
    let read = || cluster.kubectl_ok(&["exec", "nested", "-n", ns, "--", "sh", "-c", script]);
    let mounted = format!("written\nsecret\nsecret\n{ns}\n");
    assert_eq!(read(), format!("old\nold\n{mounted}"));
    cluster.kubectl_ok(&["patch", "configmap", "cm", "-p", r#"{"data": {"a": "new"}}"#, "-n", ns]);
    // A change of the pod's annotations refreshes its volumes at once.
    cluster.kubectl_ok(&["annotate", "pod", "nested", "refresh=now", "-n", ns]);
    wait_until("the update", Duration::from_secs(120), || read(), |files| *files == format!("new\nnew\n{mounted}"));
}
