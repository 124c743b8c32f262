//! What people do with their own manifests on a local cluster, and once did not work.

use std::time::Duration;

use balsa_tests::{Cluster, docker, wait_for, wait_output, wait_success};
use serde_json::Value;

fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

const WEB: &str = "{apiVersion: v1, kind: Pod, metadata: {name: NAME, labels: {app: NAME}}, spec: {terminationGracePeriodSeconds: 0, \
    containers: [{name: c, image: 'balsa/busybox:1', command: [sh, -c, 'mkdir /w && echo page of NAME > /w/index.html && httpd -f -p 8080 -h /w']}]}}";
const BALANCED: &str = "{apiVersion: v1, kind: Service, metadata: {name: NAME}, spec: {type: LoadBalancer, selector: {app: NAME}, \
    ports: [{port: 81, targetPort: 8080}]}}";

#[test]
fn a_volume_marked_retain_keeps_its_data() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("retain");
    let ns = namespace.name.as_str();
    cluster.apply_in(
        ns,
        "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: c}, spec: {accessModes: [ReadWriteOnce], \
         resources: {requests: {storage: 1Mi}}}}",
    );
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {restartPolicy: Never, terminationGracePeriodSeconds: 0, \
        containers: [{name: c, image: 'balsa/busybox:1', command: [sh, -c, 'echo kept > /d/file'], volumeMounts: [{name: d, mountPath: /d}]}], \
        volumes: [{name: d, persistentVolumeClaim: {claimName: c}}]}}";
    cluster.apply_in(ns, pod);
    let pod = cluster.wait_phase(ns, "p", "Succeeded");
    let claim = cluster.get(&["pvc", "c", "-n", ns]).expect("the claim");
    let volume = text(&claim, "/spec/volumeName").to_owned();
    let file = format!("nodes/{}/local-volumes/{volume}/file", text(&pod, "/spec/nodeName"));
    let read = || cluster.as_root(&format!("cat {file}")).out;
    assert_eq!(read(), "kept\n", "{file}");
    cluster.kubectl_ok(&["patch", "pv", &volume, "-p", r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#]);
    cluster.kubectl_ok(&["delete", "pod", "p", "-n", ns]);
    cluster.kubectl_ok(&["delete", "pvc", "c", "-n", ns]);
    cluster.kubectl_ok(&["wait", "pv", &volume, "--for=jsonpath={.status.phase}=Released", "--timeout=60s"]);
    cluster.kubectl_ok(&["patch", "pv", &volume, "--type=json", "-p", r#"[{"op":"remove","path":"/spec/claimRef"}]"#]);
    cluster.kubectl_ok(&["wait", "pv", &volume, "--for=jsonpath={.status.phase}=Available", "--timeout=60s"]);
    cluster.kubectl_ok(&["delete", "pv", &volume, "--timeout=60s"]);
    // Its node would remove it within a second, and looks again every few.
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(read(), "kept\n", "the data went with the object");
}

#[test]
fn host_paths_lead_through_the_machines_links() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("host-paths");
    let ns = namespace.name.as_str();
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {restartPolicy: Never, terminationGracePeriodSeconds: 0, \
        containers: [{name: c, image: 'balsa/busybox:1', command: [test, -S, /docker.sock], volumeMounts: [{name: s, mountPath: /docker.sock}]}], \
        volumes: [{name: s, hostPath: {path: /var/run/docker.sock, type: Socket}}]}}";
    cluster.apply_in(ns, pod);
    cluster.wait_phase(ns, "p", "Succeeded");
}

#[test]
fn what_ended_stays_ended_when_its_container_is_removed() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("pruned");
    let ns = namespace.name.as_str();
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {restartPolicy: Never, terminationGracePeriodSeconds: 0, containers: [\
        {name: done, image: 'balsa/busybox:1', command: [sh, -c, 'exit 3']}, {name: stays, image: 'balsa/busybox:1', command: [sleep, '1000']}]}}";
    cluster.apply_in(ns, pod);
    let state = |pod: &Value, name: &str| {
        let all = pod["status"]["containerStatuses"].as_array().cloned().unwrap_or_default();
        all.into_iter().find(|one| one["name"] == name).unwrap_or_default()
    };
    let ended = || {
        wait_for("it ended with 3", Duration::from_secs(60), || {
            let pod = cluster.get(&["pod", "p", "-n", ns])?;
            let (done, stays) = (state(&pod, "done"), state(&pod, "stays"));
            let is_so = done["state"]["terminated"]["exitCode"] == 3 && stays["state"]["running"].is_object();
            if is_so { Ok(done) } else { Err(pod["status"].to_string()) }
        })
    };
    let before = ended();
    let id = text(&before, "/containerID").trim_start_matches("docker://").to_owned();
    docker(&["rm", &id]).expect_success();
    let said = wait_for("the log is said to be gone", Duration::from_secs(30), || {
        let said = cluster.kubectl(&["logs", "p", "-c", "done", "-n", ns]);
        if said.success { Err(said.out) } else { Ok(said.err) }
    });
    assert!(said.contains("removed from the engine after it had ended"), "{said}");
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(ended(), before, "the same end, and no restart");
}

#[test]
fn the_busybox_image_has_what_the_documentation_types_into_it() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("busybox");
    let ns = namespace.name.as_str();
    cluster.apply_in(ns, &WEB.replace("NAME", "web"));
    cluster.apply_in(ns, &BALANCED.replace("NAME", "web").replace("type: LoadBalancer, ", ""));
    cluster.wait_phase(ns, "web", "Running");
    for (command, expected) in [
        ("nslookup kubernetes.default", "Address 1: 10.96.0.1"),
        ("wget -q -T 5 -O - http://web.NS:81", "page of web"),
        ("wget --spider --timeout=5 http://web.NS:81 2>&1", "remote file exists"),
        ("(nc -u -l -p 9000 > /heard & sleep 1; echo datagram | nc -u -w 1 127.0.0.1 9000; cat /heard)", "datagram"),
        ("nc -zv -w 2 web.NS 81 2>&1", "open"),
    ] {
        // Its own short name is the pod itself.
        let command = command.replace("NS", ns);
        wait_output(expected, Duration::from_secs(30), || {
            cluster.kubectl(&["exec", "web", "-n", ns, "--", "sh", "-c", &command])
        });
    }
}

#[test]
fn the_cluster_is_shown_as_it_was() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("past");
    let ns = namespace.name.as_str();
    let shown = |when: &str, command: &[&str]| cluster.balsa("at", &[&[when, "--", "kubectl"], command].concat());
    cluster.kubectl_ok(&["create", "configmap", "c", "--from-literal=a=then", "-n", ns]);
    let object = cluster.get(&["configmap", "c", "-n", ns]).expect("the ConfigMap");
    let then = format!("rev:{}", text(&object, "/metadata/resourceVersion"));
    cluster.kubectl_ok(&["patch", "configmap", "c", "-n", ns, "-p", r#"{"data":{"a":"now"}}"#]);
    cluster.kubectl_ok(&["delete", "configmap", "c", "-n", ns]);
    let past = wait_success("the past has it", Duration::from_secs(30), || {
        shown(&then, &["get", "configmap", "c", "-n", ns, "-o", "json"])
    });
    assert_eq!(serde_json::from_str::<Value>(&past).expect("JSON"), object);
    let refused = shown(&then, &["delete", "configmap", "c", "-n", ns]);
    assert!(!refused.success && refused.err.contains("this is the cluster as it was at revision"), "{}", refused.err);
    let unknown = shown("rev:999999999", &["get", "nodes"]);
    assert!(unknown.err.contains("no history at rev:999999999; available from"), "{}", unknown.err);
}
