//! What the tests of snapshots share: the commands, and a mark that tells one state of a cluster from another.
//!
//! The mark is a text that is kept twice, in an object and in a claim's data. The two differ if a cluster mixes two states.

use std::process::Command;

use serde_json::{Value, json};

use crate::laptop::Laptop;
use crate::run;

/// A container's command that does nothing, and ends at its stop signal.
pub const IDLE: &str = "trap exit TERM; sleep 99999 & wait";

/// The name of a snapshot, which is deleted when this is dropped. All tests on an engine share its snapshots.
#[derive(Debug)]
pub struct Snapshot {
    pub name: String,
    delete: Command,
}

impl Snapshot {
    /// A name that starts with the cluster's, and is free also after an interrupted run.
    pub fn reserve(laptop: &Laptop, suffix: &str) -> Self {
        let name = format!("{}-{suffix}", laptop.name);
        let mut delete = laptop.program(&["snapshot", "delete", &name]);
        // The laptop's folders may be gone before the snapshot is.
        run(delete.current_dir("/"));
        Self { name, delete }
    }

    /// Saves the laptop's cluster.
    pub fn save(laptop: &Laptop, suffix: &str) -> Self {
        let snapshot = Self::reserve(laptop, suffix);
        laptop.snapshot(&["save", &snapshot.name]);
        snapshot
    }
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        run(&mut self.delete);
    }
}

/// A Deployment of one pod, with the label `app: NAME`.
pub fn deployment(name: &str, pod: &Value) -> Value {
    let labels = json!({"app": name});
    let spec = json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec})
}

/// A pod that runs a shell script, with this source of a volume at /v.
pub fn pod_with_volume(script: &str, mut source: Value) -> Value {
    source["name"] = json!("v");
    let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", script],
        "volumeMounts": [{"name": "v", "mountPath": "/v"}]});
    json!({"containers": [container], "volumes": [source]})
}

/// A claim of the default class.
pub fn claim(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}})
}

/// A pod that runs a shell script, with a claim at /v.
pub fn pod_with_claim(script: &str, claim: &str) -> Value {
    pod_with_volume(script, json!({"persistentVolumeClaim": {"claimName": claim}}))
}

impl Laptop {
    /// `balsa snapshot WORDS`, with `--cluster` for the verbs that take it.
    pub fn snapshot_command(&self, words: &[&str]) -> Command {
        let mut command = self.program(&[&["snapshot"], words].concat());
        if matches!(words, ["save" | "restore" | "undo", ..]) {
            command.args(["--cluster", &self.name]);
        }
        command
    }

    /// Runs it, and expects success. Returns all that it printed.
    pub fn snapshot(&self, words: &[&str]) -> String {
        run(&mut self.snapshot_command(words)).expect_success().printed()
    }

    /// Runs it, and expects an error message with this text.
    pub fn snapshot_refused(&self, words: &[&str], text: &str) {
        let said = run(&mut self.snapshot_command(words));
        println!("snapshot {words:?}: {}", said.err.trim_end());
        // 2 is for a wrong command line.
        assert!(matches!(said.code, 1 | 2) && said.err.contains(text), "snapshot {words:?} did not fail with {text:?}: {said:?}");
    }

    /// A snapshot's item in `snapshot list`.
    pub fn listed(&self, name: &str) -> Option<Value> {
        let said = run(&mut self.snapshot_command(&["list", "-o", "json"]));
        let items: Vec<Value> = serde_json::from_str(&said.out).unwrap_or_else(|error| panic!("{error}: {said:?}"));
        items.into_iter().find(|item| item["name"] == name)
    }

    /// Repeats a shell line in a Deployment's pod until it succeeds. Returns its output.
    pub fn exec(&self, deployment: &str, line: &str) -> String {
        self.until(&["exec", &format!("deployment/{deployment}"), "--", "sh", "-ec", line], "")
    }

    /// Creates a Deployment, and waits until its pod is Ready.
    pub fn deploy(&self, name: &str, pod: &Value) {
        self.apply(&deployment(name, pod));
        self.until(&["rollout", "status", "deployment", name, "--timeout=15s"], "");
    }

    /// Starts the Deployment `mark` on a node. It serves its claim's files on port 8080.
    pub fn install_mark(&self, node: &str) {
        let mut pod = pod_with_claim("trap exit TERM; httpd -f -p 8080 -h /v & wait", "mark");
        pod["nodeSelector"] = json!({"kubernetes.io/hostname": node});
        self.apply(&claim("mark"));
        self.deploy("mark", &pod);
    }

    /// Writes the mark to the ConfigMap `mark` and to the claim.
    pub fn set_mark(&self, text: &str) {
        self.apply(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "mark"}, "data": {"text": text}}));
        self.exec("mark", &format!("printf %s '{text}' >/v/index.html"));
    }

    /// The mark, after checking that object and claim agree. It is empty in a cluster that has none.
    pub fn mark(&self) -> String {
        let text = self.until(&["get", "configmap", "mark", "--ignore-not-found", "-o", "jsonpath={.data.text}"], "");
        if !text.is_empty() {
            assert_eq!(self.exec("mark", "cat /v/index.html || true"), text, "the claim and the objects are of different states");
        }
        text
    }
}
