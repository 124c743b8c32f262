//! What the objects of a snapshot tell, and how a restore changes them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use balsa_api::builtin_storage::{CHAOS_DISK, INITIALIZED, NODE_LOCAL, is_builtin, is_handle};
use balsa_api::cursor::text;
use balsa_api::quantity::Quantity;
use balsa_cluster::definition::layout::number_of;
use balsa_keys::{envelope, split_key};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::Pod;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::comeback::{Saved, has_ended, statuses};

/// Capabilities that do not reach beyond a pod: the engine's default ones, and those for a pod's own network and memory.
const CONFINED_CAPABILITIES: &str = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW SETFCAP \
    SETGID SETPCAP SETUID SYS_CHROOT NET_ADMIN IPC_LOCK SYS_NICE SYS_RESOURCE";

/// The least size of a claim that is moved to a chaos disk. Nothing has limited its folder so far, and the disk is a sparse file.
const MOVED_SIZE: &str = "16Gi";

/// A key, and its new value or `None` to delete it.
pub type Edit = (Vec<u8>, Option<Vec<u8>>);

/// What the user has to know about a snapshot's objects.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Survey {
    /// Whether the snapshot has the nodes' private files, and so their host paths.
    #[serde(default)]
    pub has_node_files: bool,
    /// The cluster's nodes that have a name of their own. Only for adding objects.
    #[serde(skip)]
    pub named_nodes: BTreeSet<String>,
    /// Data that pods use, and that is not in the cluster's state.
    pub outside: BTreeSet<String>,
    /// Objects that reach the engine's machine, or that make pods which do.
    pub host_access: BTreeSet<String>,
    /// The claims of the built-in volumes that have had a directory, by its name.
    pub claims: BTreeMap<String, String>,
    /// Those of the claims that have no directory in the snapshot.
    pub without_data: BTreeSet<String>,
    /// Running pods that do not restart.
    pub not_restarted: BTreeSet<String>,
    /// The pods that were Ready and will restart, by UID.
    pub ready: BTreeMap<String, Saved>,
    /// The images of pods and templates, each with a container that ran it, if any did.
    pub images: BTreeMap<String, Option<String>>,
}

/// The first ten names, as one line of a message.
pub fn some_of(names: &BTreeSet<String>) -> String {
    const SHOWN: usize = 10;
    balsa_terminal::abridged(&Vec::from_iter(names.iter().map(|name| balsa_terminal::line(name))), SHOWN)
}

impl Survey {
    /// Takes in a key of the store.
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        let key = String::from_utf8_lossy(key);
        let Some((resource, place)) = split_key(&key) else { return };
        // A schema has the names of a pod's fields without being one.
        if resource == "customresourcedefinitions.apiextensions.k8s.io" {
            return;
        }
        let Ok(object) = envelope::decode(value.to_vec().into(), 0) else { return };
        let name = format!("{} {place}", text(&object, "kind"));
        self.search(&name, &object["spec"], resource == "pods");
        match resource {
            "persistentvolumes" => {
                self.add_volume(&name, &object["spec"], true);
                if object["metadata"]["annotations"][INITIALIZED] == "true" && text(&object, "status.phase") == "Bound" {
                    let claim = balsa_keys::place(text(&object, "spec.claimRef.namespace"), text(&object, "spec.claimRef.name"));
                    self.claims.insert(text(&object, "spec.csi.volumeHandle").to_owned(), claim);
                }
            }
            "pods" => Pod::deserialize(&object).iter().for_each(|pod| self.add_pod(place, pod)),
            _ => {}
        }
    }

    /// [`Self::add`] for a file. Its objects may never have passed an API server, and agents make paths from their fields.
    pub fn add_untrusted(&mut self, key: &[u8], value: &[u8]) {
        self.add(key, value);
        let key = String::from_utf8_lossy(key);
        if let Some((resource @ ("pods" | "configmaps" | "secrets" | "persistentvolumes"), place)) = split_key(&key)
            && let Some(problem) = invalid_part(resource, value)
        {
            self.host_access.insert(format!("{resource} {place} (invalid: {problem})"));
        }
    }

    /// Finds the fields of pods at any depth, because custom resources have templates too.
    fn search(&mut self, name: &str, value: &Value, is_in_use: bool) {
        let list = |field: &str| value[field].as_array().into_iter().flatten();
        for volume in list("volumes") {
            self.add_volume(name, volume, is_in_use);
        }
        for image in list("containers").chain(list("initContainers")).filter_map(|container| container["image"].as_str()) {
            self.images.entry(image.to_owned()).or_default();
        }
        for field in ["privileged", "hostPID", "hostIPC"].into_iter().filter(|field| value[field] == true) {
            self.host_access.insert(format!("{name} ({field})"));
        }
        for added in value["capabilities"]["add"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            if !CONFINED_CAPABILITIES.split(' ').any(|known| known == added.trim_start_matches("CAP_")) {
                self.host_access.insert(format!("{name} (capability {added})"));
            }
        }
        let fields = value.as_object().into_iter().flat_map(|fields| fields.values());
        for inner in fields.chain(value.as_array().into_iter().flatten()) {
            self.search(name, inner, is_in_use);
        }
    }

    /// `source` is a volume of a pod, or the spec of a PersistentVolume.
    fn add_volume(&mut self, name: &str, source: &Value, is_in_use: bool) {
        let path = source["hostPath"]["path"].as_str().or_else(|| source["local"]["path"].as_str());
        let driver = source["csi"]["driver"].as_str().filter(|driver| !is_builtin(driver));
        self.host_access.extend(path.map(|path| format!("{name} (host path {path})")));
        if is_in_use {
            self.outside.extend(path.filter(|_| !self.has_node_files).map(|path| format!("host path {path}")));
            self.outside.extend(driver.map(|driver| format!("volumes of the CSI driver {driver}")));
            if source["emptyDir"]["medium"] == "Memory" {
                self.outside.insert("emptyDir volumes in memory".to_owned());
            }
        }
    }

    fn add_pod(&mut self, place: &str, pod: &Pod) {
        let Some(spec) = &pod.spec else { return };
        let is_own = |node: &String| number_of(node, "node").is_some() || self.named_nodes.contains(node);
        let is_on_own_node = spec.node_name.as_ref().is_some_and(is_own);
        if !is_on_own_node || has_ended(pod) {
            return;
        }
        let mut has_started = false;
        for container in &spec.containers {
            let status = statuses(pod).find(|status| status.name == container.name);
            if let Some(id) = status.and_then(|status| status.container_id.clone()) {
                self.images.insert(container.image.clone().unwrap_or_default(), Some(id));
                has_started = true;
            }
        }
        if spec.restart_policy.as_deref() == Some("Never") && has_started {
            self.not_restarted.insert(place.to_owned());
        } else if balsa_api::pod::is_ready(pod) {
            self.ready.insert(pod.metadata.uid.clone().unwrap_or_default(), Saved::new(pod));
        }
    }
}

/// What the API server would refuse in a stored object of a core resource.
fn invalid_part(resource: &str, value: &[u8]) -> Option<String> {
    let kind = balsa_api::kinds::find("", "v1", resource)?;
    let Ok(mut object) = envelope::decode(value.to_vec().into(), 0) else { return Some("its encoding".to_owned()) };
    if !is_handle(text(&object, "metadata.uid")) {
        return Some("metadata.uid".to_owned());
    }
    if let Err(mismatch) = kind.check(&mut object) {
        return Some(mismatch.0);
    }
    // A new pod cannot have ephemeral containers, so they are checked as ordinary ones.
    if let Some(Value::Array(added)) = object.pointer_mut("/spec/ephemeralContainers").map(Value::take)
        && let Some(Value::Array(containers)) = object.pointer_mut("/spec/containers")
    {
        containers.extend(added);
    }
    kind.default(&mut object);
    kind.validate_create(&object).first().map(ToString::to_string)
}

/// The change of one key before a restored cluster starts. `new_ca` is its CA, if its keys are not the snapshot's.
pub fn edit(key: &[u8], value: &[u8], new_ca: Option<&str>) -> Option<Edit> {
    let (resource, place) = split_key(std::str::from_utf8(key).ok()?)?;
    let (namespace, name) = place.split_once('/')?;
    let fields: &[&str] = match (resource, namespace, name) {
        // Their holders are gone, and new leaders would wait until they expire.
        ("leases.coordination.k8s.io", "kube-system", "kube-scheduler" | "kube-controller-manager") => {
            return Some((key.to_vec(), None));
        }
        // The control plane would correct these too, but only after the first pods have read them.
        ("configmaps", _, "kube-root-ca.crt") | ("secrets", _, _) => &["ca.crt"],
        ("configmaps", "kube-system", "extension-apiserver-authentication") => {
            &["client-ca-file", "requestheader-client-ca-file"]
        }
        _ => return None,
    };
    let mut ca = new_ca?.to_owned();
    let mut object = envelope::decode(value.to_vec().into(), 0).ok()?;
    let is_token = object["type"] == "kubernetes.io/service-account-token";
    let data = object.get_mut("data")?.as_object_mut()?;
    if is_token {
        // The API server issues a new one.
        data.remove("token");
        ca = STANDARD.encode(ca);
    } else if resource == "secrets" {
        return None;
    }
    data.extend(fields.iter().map(|field| ((*field).to_owned(), ca.clone().into())));
    Some((key.to_vec(), Some(envelope::encode("", "v1", text(&object, "kind"), namespace, name, &object).to_vec())))
}

/// Gives a chaos disk to the volume of one of `claims`, and takes that out of them. Its node moves the files there.
pub fn move_to_chaos_disk(key: &[u8], value: &[u8], claims: &mut BTreeSet<String>) -> Option<Edit> {
    let (_, name) = split_key(std::str::from_utf8(key).ok()?).filter(|(resource, _)| *resource == "persistentvolumes")?;
    let mut volume = envelope::decode(value.to_vec().into(), 0).ok()?;
    let claim = balsa_keys::place(text(&volume, "spec.claimRef.namespace"), text(&volume, "spec.claimRef.name"));
    if text(&volume, "spec.csi.driver") != NODE_LOCAL || text(&volume, "status.phase") != "Bound" || !claims.remove(&claim) {
        return None;
    }
    volume["spec"]["csi"]["volumeAttributes"][CHAOS_DISK] = "true".into();
    if Quantity::lenient(text(&volume, "spec.capacity.storage")).nanos() < Quantity::lenient(MOVED_SIZE).nanos() {
        volume["spec"]["capacity"]["storage"] = MOVED_SIZE.into();
    }
    Some((key.to_vec(), Some(envelope::encode("", "v1", "PersistentVolume", "", name, &volume).to_vec())))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn stored(object: &Value) -> Vec<u8> {
        envelope::encode("", "v1", "", "", "", object).to_vec()
    }

    fn survey(resource: &str, object: &Value) -> Survey {
        let mut survey = Survey::default();
        survey.add(format!("/registry/{resource}/ns/a").as_bytes(), &stored(object));
        survey
    }

    #[test]
    fn access_to_the_host_is_found_in_templates_and_volumes() {
        let reaches = |spec: Value| {
            let object = json!({"spec": {"jobTemplate": {"spec": {"template": {"spec": spec}}}}});
            !survey("cronjobs.batch", &object).host_access.is_empty()
        };
        let with = |context: Value| json!({"initContainers": [{"securityContext": context}]});
        assert!(reaches(json!({"volumes": [{"hostPath": {"path": "/"}}]})) && reaches(json!({"hostPID": true})));
        assert!(reaches(with(json!({"privileged": true}))) && reaches(with(json!({"capabilities": {"add": ["ALL"]}}))));
        assert!(!reaches(with(json!({"privileged": false, "capabilities": {"add": ["SETGID"], "drop": ["ALL"]}}))));
        let outside = |spec: Value| Vec::from_iter(survey("persistentvolumes", &json!({"spec": spec})).outside);
        assert_eq!(outside(json!({"local": {"path": "/mnt"}})), ["host path /mnt"]);
        assert_eq!(outside(json!({"csi": {"driver": "nfs"}})), ["volumes of the CSI driver nfs"]);
        assert!(outside(json!({"csi": {"driver": "shared.balsa.io"}})).is_empty());
    }

    #[test]
    fn names_that_an_agent_would_take_as_paths_are_found() {
        let pod = json!({"metadata": {"name": "a", "namespace": "ns", "uid": "1-2"}, "spec": {
            "containers": [{"name": "c", "image": "i"}],
            "ephemeralContainers": [{"name": "debug", "image": "i", "targetContainerName": "c"}],
            "volumes": [{"name": "v", "configMap": {"name": "m", "items": [{"key": "k", "path": "p"}]}}],
        }});
        assert_eq!(invalid_part("pods", &stored(&pod)), None);
        let of_spec = ["containers/0/name", "ephemeralContainers/0/name", "volumes/0/name", "volumes/0/configMap/items/0/path"];
        let of_metadata = ["uid", "name", "namespace"].map(|field| format!("/metadata/{field}"));
        for pointer in of_spec.map(|field| format!("/spec/{field}")).iter().chain(&of_metadata) {
            let mut altered = pod.clone();
            *altered.pointer_mut(pointer).unwrap() = "../../etc".into();
            assert!(invalid_part("pods", &stored(&altered)).is_some(), "{pointer}");
        }
    }

    #[test]
    fn only_pods_that_were_ready_are_expected_back() {
        let expected = |ready: &str| {
            let status = json!({"conditions": [{"type": "Ready", "status": ready}]});
            survey("pods", &json!({"spec": {"nodeName": "node1", "containers": []}, "status": status})).ready.len()
        };
        assert_eq!(["True", "False"].map(expected), [1, 0]);
    }

    #[test]
    fn new_keys_replace_tokens_and_leave_other_secrets_alone() {
        let edited = |kind: &str, ca| {
            let secret = stored(&json!({"type": kind, "data": {"token": "dA==", "ca.crt": "b2xk"}}));
            let (_, value) = edit(b"/registry/secrets/ns/a", &secret, ca)?;
            Some(envelope::decode(value?.into(), 0).unwrap()["data"].take())
        };
        assert_eq!(edited("kubernetes.io/service-account-token", Some("new")), Some(json!({"ca.crt": "bmV3"})));
        assert_eq!(edited("kubernetes.io/service-account-token", None), None);
        assert_eq!(edited("kubernetes.io/tls", Some("new")), None);
    }
}
