//! A file as a pod. Pure.
//!
//! The rules are the kubelet's (`pkg/kubelet/config/common.go`): defaults and validation as in the API; nothing of the
//! cluster may be referred to, because no API server may be there to ask.

use balsa_api::kind::Kind as _;
use balsa_api::kinds::pod::POD;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// The annotation with the hash of what a file says.
pub const HASH: &str = "kubernetes.io/config.hash";
/// The annotation with where a pod comes from.
pub const SOURCE: &str = "kubernetes.io/config.source";
/// The annotation of a mirror, with the hash of what it mirrors.
pub const MIRROR: &str = "kubernetes.io/config.mirror";
/// The annotation with when a file was first seen.
pub const SEEN: &str = "kubernetes.io/config.seen";
/// A longer file is no manifest, bytes.
pub const LIMIT: u64 = 10 << 20;

/// What of the cluster a pod refers to; `None` where it stands alone.
fn reference(pod: &Value) -> Option<&'static str> {
    let spec = &pod["spec"];
    let filled = |value: &Value| value.as_str().is_some_and(|text| !text.is_empty());
    if filled(&spec["serviceAccountName"]) || filled(&spec["serviceAccount"]) {
        return Some("serviceaccounts");
    }
    if spec["imagePullSecrets"].as_array().is_some_and(|list| !list.is_empty()) {
        return Some("secrets");
    }
    if spec["resourceClaims"].as_array().is_some_and(|list| !list.is_empty()) {
        return Some("resourceclaims");
    }
    let lists = ["containers", "initContainers", "ephemeralContainers"].map(|list| spec[list].as_array());
    let of_environment = lists.into_iter().flatten().flatten().find_map(|container| {
        let from = container["envFrom"].as_array().into_iter().flatten();
        let single = container["env"].as_array().into_iter().flatten().map(|variable| &variable["valueFrom"]);
        let mut all = from.chain(single);
        all.find_map(|source| match source {
            source if source.get("secretRef").is_some() || source.get("secretKeyRef").is_some() => Some("secrets"),
            source if source.get("configMapRef").is_some() || source.get("configMapKeyRef").is_some() => Some("configmaps"),
            _ => None,
        })
    });
    of_environment.or_else(|| spec["volumes"].as_array().into_iter().flatten().find_map(volume_reference))
}

fn volume_reference(volume: &Value) -> Option<&'static str> {
    const BY_MEMBER: [(&str, &str); 5] = [
        ("secret", "secrets"),
        ("configMap", "configmaps"),
        ("persistentVolumeClaim", "persistentvolumeclaims"),
        ("ephemeral", "persistentvolumeclaims"),
        ("serviceAccountToken", "serviceaccounts"),
    ];
    let of = |value: &Value| BY_MEMBER.iter().find(|(member, _)| value.get(*member).is_some()).map(|(_, name)| *name);
    let projected = volume.pointer("/projected/sources").and_then(Value::as_array);
    let bundle = |source: &Value| source.get("clusterTrustBundle").map(|_| "clustertrustbundles");
    of(volume).or_else(|| projected.into_iter().flatten().find_map(|source| of(source).or_else(|| bundle(source))))
}

/// Reads a file. `path` says where it was, `seen` when it was first seen (RFC 3339).
///
/// # Errors
/// A sentence for the log: what of the file is wrong.
pub fn read(bytes: &[u8], path: &str, node: &str, seen: &str) -> Result<Pod, String> {
    let mut pod = balsa_api::decode::json_or_yaml(bytes)?.value;
    if pod["apiVersion"] != "v1" || pod["kind"] != "Pod" {
        return Err(format!("not a v1 Pod but {} {}", pod["apiVersion"], pod["kind"]));
    }
    let unknown = POD.check(&mut pod).map_err(|mismatch| mismatch.0)?;
    if !unknown.is_empty() {
        tracing::warn!(path, ?unknown, "static pod manifest has unknown fields");
    }
    let name = pod.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default().to_owned();
    if name.is_empty() {
        return Err("invalid pod: name is needed for the pod".to_owned());
    }
    let hash = match pod.pointer("/metadata/uid").and_then(Value::as_str).filter(|uid| !uid.is_empty()) {
        Some(uid) => uid.to_owned(),
        None => hash(&pod, path, node),
    };
    pod["metadata"]["uid"] = json!(hash);
    pod["metadata"]["name"] = json!(format!("{name}-{}", node.to_lowercase()));
    if pod["metadata"]["namespace"].as_str().is_none_or(str::is_empty) {
        pod["metadata"]["namespace"] = json!("default");
    }
    for (annotation, value) in [(HASH, hash.as_str()), (SOURCE, "file"), (SEEN, seen)] {
        pod["metadata"]["annotations"][annotation] = json!(value);
    }
    pod["spec"]["nodeName"] = json!(node);
    tolerate_everything(&mut pod);
    POD.default(&mut pod);
    let findings = POD.validate_create(&pod);
    if !findings.is_empty() {
        let texts: Vec<String> = findings.iter().map(ToString::to_string).collect();
        return Err(format!("invalid pod: {}", texts.join("; ")));
    }
    if let Some(resource) = reference(&pod) {
        return Err(format!("static pods may not reference {resource}"));
    }
    POD.prepare_create(&mut pod);
    serde::Deserialize::deserialize(&pod).map_err(|error| format!("invalid pod: {error}"))
}

/// Problems of the node do not drive it out: there is nowhere else.
fn tolerate_everything(pod: &mut Value) {
    let wanted = json!({ "operator": "Exists", "effect": "NoExecute" });
    let tolerations = &mut pod["spec"]["tolerations"];
    match tolerations.as_array_mut() {
        Some(list) if list.contains(&wanted) => {}
        Some(list) => list.push(wanted),
        None => *tolerations = json!([wanted]),
    }
}

fn hash(pod: &Value, path: &str, node: &str) -> String {
    let mut hash = Sha256::new();
    // Members of an object are in the order of their names.
    hash.update(pod.to_string());
    hash.update(format!("host:{node}file:{path}"));
    hash.finalize().iter().take(16).map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view;

    fn file(spec: &str) -> Result<Pod, String> {
        let text = format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: web}}\nspec: {{{spec}}}\n");
        read(text.as_bytes(), "/m/web.yaml", "node1", "2026-01-01T00:00:00Z")
    }

    #[test]
    fn a_file_becomes_a_pod_of_this_node() {
        let pod = file("containers: [{name: c, image: x}]").unwrap();
        assert_eq!((view::name(&pod), view::namespace(&pod)), ("web-node1", "default"));
        assert!(view::is_static(&pod) && view::is_critical(&pod) && !view::is_mirror(&pod));
        let notes = pod.metadata.annotations.clone().unwrap();
        assert_eq!(notes.get(HASH).map(String::as_str), pod.metadata.uid.as_deref());
        let spec = view::spec(&pod);
        assert_eq!((spec.node_name.as_deref(), spec.restart_policy.as_deref()), (Some("node1"), Some("Always")));
        assert_eq!(spec.tolerations.as_ref().map(Vec::len), Some(1));
        assert_eq!(file("containers: [{name: c, image: x}]").unwrap().metadata.uid, pod.metadata.uid);
        assert_ne!(file("containers: [{name: c, image: other}]").unwrap().metadata.uid, pod.metadata.uid);
    }

    #[test]
    fn what_is_wrong_with_a_file_is_said() {
        let refused = |spec: &str| file(spec).unwrap_err();
        assert!(refused("containers: []").starts_with("invalid pod: spec.containers: Required value"));
        for (spec, resource) in [
            ("serviceAccountName: s", "serviceaccounts"),
            ("volumes: [{name: v, secret: {secretName: s}}]", "secrets"),
            ("volumes: [{name: v, projected: {sources: [{configMap: {name: m}}]}}]", "configmaps"),
            ("volumes: [{name: v, persistentVolumeClaim: {claimName: s}}]", "persistentvolumeclaims"),
        ] {
            let text = refused(&format!("{spec}, containers: [{{name: c, image: x}}]"));
            assert_eq!(text, format!("static pods may not reference {resource}"));
        }
        let env = refused("containers: [{name: c, image: x, envFrom: [{secretRef: {name: s}}]}]");
        assert_eq!(env, "static pods may not reference secrets");
        assert!(read(b"kind: Service\napiVersion: v1", "f", "n", "").unwrap_err().starts_with("not a v1 Pod"));
        assert!(read(b"\xff{", "f", "n", "").is_err());
        assert!(read(b"[]", "f", "n", "").is_err());
    }
}
