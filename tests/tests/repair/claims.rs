//! What nodes do for restores and clones: claims that have lost their data, pod UIDs that another cluster has too, and freezes.

use std::time::Duration;

use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::{docker, run, wait_for};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(60);
const INITIALIZED: &str = "volumes.balsa.io/initialized";

fn start(name: &str) -> Laptop {
    let laptop = Laptop::new(name);
    laptop.ok("up", &[&SMALL[..], &["--no-ingress", "--no-page"]].concat());
    laptop
}

fn docker_ok(words: &[&str]) -> String {
    docker(words).expect_success().out.trim().to_owned()
}

/// Waits until a field has this text, and returns the field.
fn field(laptop: &Laptop, object: &str, path: &str, text: &str) -> String {
    laptop.until(&["get", object, "-o", &format!("jsonpath={{{path}}}")], text)
}

/// A pod with a volume at /v.
fn pod(name: &str, mut volume: Value) -> Value {
    volume["name"] = json!("v");
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {
        "terminationGracePeriodSeconds": 1, "volumes": [volume],
        "containers": [{"name": "c", "image": "balsa/busybox:1", "command": ["sleep", "9999"],
            "volumeMounts": [{"name": "v", "mountPath": "/v"}]}]}})
}

fn container(laptop: &Laptop, pod: &str) -> String {
    field(laptop, &format!("pod/{pod}"), ".status.containerStatuses[0].containerID", "docker://").replace("docker://", "")
}

/// Starts a pod with a claim, both named as the class, and writes /v/note. Returns the volume's name.
fn write_note(laptop: &Laptop, class: &str) -> String {
    laptop.apply(&json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": class},
        "spec": {"storageClassName": class, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}}));
    laptop.apply(&pod(class, json!({"persistentVolumeClaim": {"claimName": class}})));
    laptop.until(&["exec", class, "--", "touch", "/v/note"], "");
    field(laptop, &format!("pvc/{class}"), ".spec.volumeName", "pvc-")
}

fn why_says(laptop: &Laptop, words: &[&str], text: &str) {
    wait_for(&format!("why {words:?} says {text:?}"), LIMIT, || {
        let said = run(&mut laptop.command("why", words));
        let output = Vec::from_iter(said.out.split_whitespace()).join(" ");
        if output.contains(text) { Ok(()) } else { Err(said.out + &said.err) }
    });
}

#[test]
fn a_claim_without_its_data_does_not_start_empty() {
    let laptop = start("node-claims");
    let local = write_note(&laptop, "node-local");
    let shared = write_note(&laptop, "shared");
    laptop.ok("down", &["--grace", "0"]);
    let folder = "nodes/node1/local-volumes";
    assert!(laptop.in_volume(&format!("mv {folder}/{local} {folder}/pvc-later && mv shared/{shared} shared/pvc-other")));
    laptop.ok("up", &[]);
    for (name, volume) in [("node-local", &local), ("shared", &shared)] {
        wait_for("an event with the remedy", LIMIT, || {
            assert!(!laptop.kubectl(&["exec", name, "--", "true"]).success, "{name} runs on an empty directory");
            let events = laptop.kubectl(&["get", "events", "--field-selector=reason=FailedMount"]).out;
            if events.contains(&format!("kubectl annotate pv {volume} {INITIALIZED}=false")) { Ok(()) } else { Err(events) }
        });
        why_says(&laptop, &[&format!("pod/{name}")], &format!("the data of claim {name} is missing"));
    }
    for orphan in ["pvc-later", "pvc-other"] {
        why_says(&laptop, &["--notes"], &format!("{orphan}, which has no PersistentVolume"));
    }

    assert!(laptop.in_volume(&format!("mv {folder}/pvc-later {folder}/{local}")));
    laptop.until(&["annotate", "pv", &shared, &format!("{INITIALIZED}=false"), "--overwrite"], "");
    laptop.until(&["exec", "node-local", "--", "ls", "/v"], "note");
    assert_eq!(laptop.until(&["exec", "shared", "--", "ls", "/v"], ""), "");

    // The new directory is protected too: when a container restarts, and without a pod.
    field(&laptop, &format!("pv/{shared}"), ".metadata.annotations", r#"initialized":"true""#);
    assert!(laptop.in_volume(&format!("rmdir shared/{shared}")));
    docker_ok(&["kill", &container(&laptop, "shared")]);
    field(&laptop, "pod/shared", ".status.containerStatuses[0].state.waiting.message", "data is missing");
    laptop.until(&["delete", "pod", "shared"], "");
    why_says(&laptop, &[], "the data of claim shared is missing");
    assert!(laptop.in_volume("test -f shared/pvc-other/note"));
}

/// The sandbox and memory volume of another cluster, under the names of version 0.1.
struct Source {
    sandbox: String,
    volume: String,
}

impl Drop for Source {
    fn drop(&mut self) {
        docker(&["rm", "--force", &self.sandbox]);
        docker(&["volume", "rm", &self.volume]);
    }
}

#[test]
fn a_pod_shares_nothing_with_the_same_uid_in_another_cluster() {
    let laptop = start("node-twin");
    let mut twin = pod("twin", json!({"emptyDir": {"medium": "Memory"}}));
    twin["spec"]["schedulingGates"] = json!([{"name": "example.com/wait"}]);
    laptop.apply(&twin);
    let uid = field(&laptop, "pod/twin", ".metadata.uid", "-");
    let source = Source { sandbox: format!("k8s_POD_twin_default_{uid}_0"), volume: format!("balsa_{uid}_v") };
    let labels = ["--label=balsa.cluster=node-source", "--label=balsa.node=node1", &format!("--label=balsa.pod.uid={uid}")];
    let rest = ["--name", &source.sandbox, "-v", &format!("{}:/v", source.volume), "balsa/busybox:1", "sleep", "999"];
    docker_ok(&[&["run", "-d", "--network=none", "--pull=never"], &labels[..], &rest].concat());
    docker_ok(&["exec", &source.sandbox, "touch", "/v/source"]);

    laptop.until(&["patch", "pod", "twin", "--type=merge", "-p", r#"{"spec":{"schedulingGates":null}}"#], "");
    wait_for("the pod to run", LIMIT, || {
        let events = laptop.kubectl(&["get", "events"]).out;
        assert!(!events.contains("is in use"), "{events}");
        if laptop.kubectl(&["exec", "twin", "--", "touch", "/v/clone"]).success { Ok(()) } else { Err(events) }
    });
    laptop.until(&["delete", "pod", "twin"], "");
    assert_eq!(docker_ok(&["volume", "ls", "-q", "--filter", &format!("name={uid}")]), source.volume);
    laptop.ok("down", &["--wipe", "--grace", "0"]);
    assert_eq!(docker_ok(&["exec", &source.sandbox, "ls", "/v"]), "source");
}

#[test]
fn a_freeze_does_not_fail_a_liveness_probe() {
    let laptop = start("node-freeze");
    let mut probed = pod("probed", json!({"emptyDir": {}}));
    // A probe is nearly always in flight, and has steps left after the freeze.
    let script = "echo probe >>/v/log; for step in 1 2 3 4 5 6; do sleep 0.5; done";
    probed["spec"]["containers"][0]["livenessProbe"] =
        json!({"exec": {"command": ["sh", "-c", script]}, "periodSeconds": 1, "timeoutSeconds": 10, "failureThreshold": 1});
    laptop.apply(&probed);
    let first = container(&laptop, "probed");
    let agent = format!("{}-node1", laptop.name);
    let log = ["exec", "probed", "--", "cat", "/v/log"];
    let before = laptop.until(&log, "probe");
    docker_ok(&["pause", &agent, &first]);
    std::thread::sleep(Duration::from_secs(11));
    docker_ok(&["unpause", &first, &agent]);
    laptop.until(&log, &(before + &"probe\n".repeat(3)));
    assert_eq!(container(&laptop, "probed"), first, "the container was restarted");
}
