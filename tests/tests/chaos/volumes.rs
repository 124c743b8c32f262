//! Volumes outlive their node.

use std::time::Duration;

use balsa_tests::{Cluster, docker, wait_for, wait_success, wait_text, wait_until};

/// A node's agent is stopped and the node marked out of service; whatever happens, it comes back.
struct Dead<'a>(&'a Cluster, String);

impl Drop for Dead<'_> {
    fn drop(&mut self) {
        docker(&["start", &self.0.container(&self.1)]);
        self.0.kubectl(&["taint", "node", &self.1, "node.kubernetes.io/out-of-service-"]);
    }
}

#[test]
fn a_stateful_set_keeps_its_volumes_over_a_nodes_death() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("keeps");
    let ns = namespace.name.as_str();
    let set = "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {replicas: 1, serviceName: db, \
        selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}}, spec: {terminationGracePeriodSeconds: 0, \
        containers: [{name: c, image: 'balsa/busybox:1', \
        command: [sh, -c, 'hostname >> /data/starts; sleep 100000'], volumeMounts: [{name: data, mountPath: /data}]}]}}, \
        volumeClaimTemplates: [{metadata: {name: data}, spec: {storageClassName: shared, accessModes: [ReadWriteOnce], \
        resources: {requests: {storage: 10Mi}}}}]}}";
    cluster.kubectl_with_input(&["apply", "-n", ns], set);
    let before = cluster.wait_phase(ns, "db-0", "Running");
    let volume =
        || cluster.kubectl_ok(&["get", "pvc", "data-db-0", "-n", ns, "-o", "jsonpath={.status.phase} {.spec.volumeName}"]);
    let bound = volume();
    assert!(bound.starts_with("Bound pvc-"), "{bound}");
    let node = before["spec"]["nodeName"].as_str().expect("a node").to_owned();
    let dead = Dead(&cluster, node.clone());
    docker(&["stop", "-t", "0", &cluster.container(&node)]);
    wait_text("NotReady", Duration::from_secs(120), || cluster.kubectl_ok(&["get", "node", &node]));
    cluster.kubectl_ok(&["taint", "node", &node, "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"]);
    cluster.wait_object("it runs elsewhere", Duration::from_secs(120), &["pod", "db-0", "-n", ns], |pod| {
        let moved = pod["metadata"]["uid"] != before["metadata"]["uid"] && pod["spec"]["nodeName"] != node;
        moved && pod["status"]["phase"] == "Running"
    });
    let starts = cluster.kubectl_ok(&["exec", "db-0", "-n", ns, "--", "cat", "/data/starts"]);
    assert_eq!(starts.lines().filter(|line| *line == "db-0").count(), 2, "both wrote to one volume: {starts}");
    assert_eq!(volume(), bound);
    drop(dead);
    let look = || cluster.kubectl_ok(&["get", "node", &node]);
    wait_until("the node is back", Duration::from_secs(60), look, |table| !table.contains("NotReady"));
}

#[test]
fn a_pod_without_containers_that_is_deleted_while_its_agent_is_down_leaves_no_files() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("orphan");
    let ns = namespace.name.as_str();
    let [deleted, kept] = ["deleted", "kept"].map(|name| {
        // The missing ConfigMap holds the pod between its first volume and its sandbox.
        let spec = "{nodeName: node1, containers: [{name: c, image: 'balsa/busybox:1', \
            volumeMounts: [{name: data, mountPath: /data}, {name: config, mountPath: /config}]}], \
            volumes: [{name: data, emptyDir: {}}, {name: config, configMap: {name: missing}}]}";
        let pod = format!("{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {spec}}}");
        cluster.kubectl_with_input(&["apply", "-n", ns], &pod);
        let uid = cluster.kubectl_ok(&["get", "pod", name, "-n", ns, "-o", "jsonpath={.metadata.uid}"]);
        let directory = format!("nodes/node1/pods/{}", uid.trim());
        wait_success("the emptyDir", Duration::from_secs(60), || {
            cluster.as_root(&format!("touch {directory}/volumes/data/file"))
        });
        directory
    });
    let dead = Dead(&cluster, "node1".to_owned());
    assert!(docker(&["stop", "-t", "0", &cluster.container("node1")]).success);
    cluster.kubectl_ok(&["delete", "pod", "deleted", "-n", ns, "--force", "--grace-period=0"]);
    drop(dead);
    wait_for("the deleted pod's directory to be removed", Duration::from_secs(60), || {
        if cluster.as_root(&format!("test ! -e {deleted}")).success { Ok(()) } else { Err(deleted.clone()) }
    });
    assert!(cluster.as_root(&format!("test -e {kept}/volumes/data/file")).success);
}
