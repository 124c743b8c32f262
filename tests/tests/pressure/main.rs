//! A node that runs low, as a person sees it with kubectl: node2 has 512 MiB for its pods, node1 the whole machine.

use std::time::Duration;

use balsa_tests::{Cluster, wait_for};
use serde_json::Value;

/// 8 MB every half second into a memory volume, up to 440 MB, on node2; elsewhere it sleeps.
const EATER: &str = "trap exit TERM; if [ $NODE = node2 ]; then i=0; while [ $i -lt 55 ]; do \
    dd if=/dev/zero of=/eaten/$i bs=1M count=8 2>/dev/null; i=$((i+1)); sleep 0.5; done; fi; while true; do sleep 0.2; done";

fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    let conditions = object["status"]["conditions"].as_array().map_or(&[][..], Vec::as_slice);
    conditions.iter().find(|condition| condition["type"] == kind).unwrap_or(&Value::Null)
}

fn names(pods: &Value, fits: impl Fn(&Value) -> bool) -> Vec<String> {
    let pods = pods["items"].as_array().into_iter().flatten().filter(|pod| fits(pod));
    pods.filter_map(|pod| pod["metadata"]["name"].as_str().map(str::to_owned)).collect()
}

#[test]
fn a_besteffort_pod_is_evicted_and_its_deployment_makes_one_elsewhere() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("low");
    let ns = namespace.name.as_str();
    let node = cluster.get(&["node", "node2"]).expect("node2");
    assert_eq!((&node["status"]["capacity"]["memory"], &node["status"]["allocatable"]["memory"]), (&"512Mi".into(), &"412Mi".into()));
    // A neighbour that asked for what it uses stays.
    let calm = "{apiVersion: v1, kind: Pod, metadata: {name: calm}, spec: {nodeName: node2, terminationGracePeriodSeconds: 0, containers: [{name: c, \
        image: 'balsa/busybox:1', command: [sleep, '10000'], resources: {requests: {memory: 32Mi}}}]}}";
    cluster.kubectl_with_input(&["apply", "-n", ns], calm);
    cluster.wait_phase(ns, "calm", "Running");
    let manifest = format!(
        "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: eater}}, spec: {{replicas: 1, selector: {{matchLabels: {{app: eater}}}}, \
         template: {{metadata: {{labels: {{app: eater}}}}, spec: {{terminationGracePeriodSeconds: 1, \
         affinity: {{nodeAffinity: {{preferredDuringSchedulingIgnoredDuringExecution: [{{weight: 100, preference: {{matchExpressions: \
         [{{key: kubernetes.io/hostname, operator: In, values: [node2]}}]}}}}]}}}}, \
         containers: [{{name: c, image: 'balsa/busybox:1', command: [sh, -c, {EATER:?}], \
         env: [{{name: NODE, valueFrom: {{fieldRef: {{fieldPath: spec.nodeName}}}}}}], \
         volumeMounts: [{{name: v, mountPath: /eaten}}]}}], volumes: [{{name: v, emptyDir: {{medium: Memory}}}}]}}}}}}}}"
    );
    cluster.apply_in(ns, &manifest);
    let evicted = wait_for("an eviction", Duration::from_secs(150), || {
        let pods = cluster.get(&["pods", "-l", "app=eater", "-n", ns])?;
        let low = |pod: &&Value| {
            let message = pod["status"]["message"].as_str().unwrap_or_default();
            message.starts_with("The node was low on resource: memory. ")
        };
        pods["items"].as_array().into_iter().flatten().find(low).cloned().ok_or_else(|| pods["items"].to_string())
    });
    let status = &evicted["status"];
    assert_eq!((&status["phase"], &status["reason"], &evicted["spec"]["nodeName"]), (&"Failed".into(), &"Evicted".into(), &"node2".into()));
    let message = status["message"].as_str().expect("a message");
    for part in ["Threshold quantity: 100Mi, available: ", "Container c was using ", "request is 0, has larger consumption of memory. "] {
        assert!(message.contains(part), "no {part:?} in {message:?}");
    }
    let name = evicted["metadata"]["name"].as_str().expect("a name");
    cluster.wait_story(ns, name, &["failed on", "evicted by its node: The node was low on resource: memory"]);
    let target = condition(&evicted, "DisruptionTarget");
    assert_eq!((&target["status"], &target["reason"]), (&"True".into(), &"TerminationByKubelet".into()));
    let name = evicted["metadata"]["name"].as_str().expect("a name");
    cluster.wait_object("the event", Duration::from_secs(20), &["events", "-n", ns], |events| {
        let found = events["items"].as_array().into_iter().flatten().find(|event| {
            event["reason"] == "Evicted" && event["involvedObject"]["name"] == name && event["type"] == "Warning"
        });
        let annotation = found.map(|event| event["metadata"]["annotations"]["starved_resource"] == "memory");
        annotation == Some(true)
    });
    let node = cluster.wait_object("node2 says so", Duration::from_secs(20), &["node", "node2"], |node| {
        let taints = node["spec"]["taints"].as_array().into_iter().flatten();
        let tainted = taints.into_iter().any(|taint| taint["key"] == "node.kubernetes.io/memory-pressure");
        let felt = condition(node, "MemoryPressure")["status"] == "True";
        tainted && felt
    });
    assert_eq!(condition(&node, "MemoryPressure")["reason"], "KubeletHasInsufficientMemory");
    cluster.wait_object("another one, elsewhere", Duration::from_secs(90), &["pods", "-l", "app=eater", "-n", ns], |pods| {
        let found = names(pods, |pod| pod["status"]["phase"] == "Running" && pod["spec"]["nodeName"] == "node1");
        found.len() == 1
    });
    let calm = cluster.get(&["pod", "calm", "-n", ns]).expect("calm");
    assert_eq!(calm["status"]["phase"], "Running", "{}", calm["status"]);
    // Straight to the node, past the scheduler: it is refused there.
    let bare = "{apiVersion: v1, kind: Pod, metadata: {name: bare}, spec: {nodeName: node2, containers: [{name: c, image: 'balsa/busybox:1', \
        command: [sleep, '10000']}]}}";
    cluster.kubectl_with_input(&["apply", "-n", ns], bare);
    let refused = cluster.wait_phase(ns, "bare", "Failed");
    assert_eq!(refused["status"]["message"], "Pod was rejected: The node had condition: [MemoryPressure]. ");
    // The column shows how a pod's containers ended; this one never had any.
    let table = cluster.kubectl_ok(&["get", "pods", "-n", ns]);
    assert!(table.lines().any(|line| line.starts_with("bare ") && line.contains(" Evicted ")), "{table}");
}

#[test]
fn a_pod_whose_empty_dir_grows_too_large_is_evicted() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("grows");
    let ns = namespace.name.as_str();
    let manifest = "{apiVersion: v1, kind: Pod, metadata: {name: writer}, spec: {nodeName: node1, terminationGracePeriodSeconds: 1, containers: [{name: c, \
        image: 'balsa/busybox:1', command: [sh, -c, 'dd if=/dev/zero of=/v/big bs=1M count=9; while true; do sleep 1; done'], \
        volumeMounts: [{name: v, mountPath: /v}]}], volumes: [{name: v, emptyDir: {sizeLimit: 5Mi}}]}}";
    cluster.kubectl_with_input(&["apply", "-n", ns], manifest);
    let pod = cluster.wait_phase(ns, "writer", "Failed");
    assert_eq!(pod["status"]["reason"], "Evicted");
    assert_eq!(pod["status"]["message"], "Usage of EmptyDir volume \"v\" exceeds the limit \"5Mi\". ");
}
