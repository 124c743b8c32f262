//! The objects of a round: the same in every run. Pure.

use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::bench::cluster::kubelet::EXIT_CODE;

/// Marks what the benchmark may delete.
pub const LABEL: &str = "balsa.dev/bench-day";

/// Lines drawn by `seed` from a small vocabulary, so that they compress about as well as manifests do.
pub fn text(seed: &str, bytes: usize) -> String {
    let draws = (0..).flat_map(|block: u32| Sha256::digest(format!("{seed}/{block}")));
    let line = |draw: u8| format!("setting-{draw:03}: {:010}\n", u32::from(draw).wrapping_mul(2_654_435_761));
    draws.take(bytes / line(0).len()).map(line).collect()
}

/// A definition of about 50 KB for `things.GROUP`, as operators install them.
pub fn definition(group: &str) -> Value {
    let field =
        |number| (format!("field{number}"), json!({"type": "string", "description": text(&format!("{group}{number}"), 300)}));
    let spec = json!({"type": "object", "properties": (0..150).map(field).collect::<Map<_, _>>()});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("things.{group}"), "labels": {LABEL: "true"}},
        "spec": {
            "group": group, "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"},
            "versions": [{"name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}}],
        },
    })
}

/// A pod, or a pod template, that runs a shell script.
fn pod(app: &str, script: &str, restart_policy: &str) -> Value {
    json!({
        "metadata": {"name": app, "labels": {"app": app}},
        "spec": {"restartPolicy": restart_policy, "terminationGracePeriodSeconds": 1,
            "containers": [{"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", script]}]},
    })
}

/// One that exits with `code` after the script, on real and on simulated kubelets.
pub fn exiting_pod(app: &str, script: &str, code: u8) -> Value {
    let mut pod = pod(app, &format!("{script}; exit {code}"), "Never");
    pod["metadata"]["annotations"] = json!({EXIT_CODE: code.to_string()});
    pod
}

/// A version of the Deployment `web`.
pub fn deployment(version: u32) -> Value {
    let template = pod("web", &format!("trap exit TERM; echo version {version}; sleep 3600 & wait"), "Always");
    json!({"metadata": {"name": "web"}, "spec": {"replicas": 2, "selector": {"matchLabels": {"app": "web"}}, "template": template}})
}
