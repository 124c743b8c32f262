//! The story of volumes that are attached to nodes, for [`super::world`]. Node agents say what they are about to mount and
//! then mount what they are told is attached; a driver attaches and detaches.

use std::collections::BTreeSet;

use balsa_client_fake::{FakeApi, Written};
use balsa_process::lock::Mutex;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::VolumeAttachment;
use serde_json::{Value, json};

use super::world::{State, Story, is_going, list, stories, text};
use crate::attach_detach::plan::unique_name;
use crate::cluster_tests::{node, typed};
use crate::common::pods;
use crate::volume_tests::mounts;

const DRIVER: &str = "d.example.com";
/// The node that is removed, comes back, and is out of service at times.
const TROUBLED: &str = "n3";
/// Volumes `v0` and so on; only the last may be on several nodes.
const VOLUMES: u32 = 3;

#[derive(Default)]
struct Attachments {
    /// (node, name of the volume there): said to be in use while it was said to be attached, and in use since.
    mounted: Mutex<BTreeSet<(String, String)>>,
}

fn there(volume: &str) -> String {
    unique_name(DRIVER, &volume.replace('v', "h"))
}

fn is_shared(volume: &str) -> bool {
    volume == format!("v{}", VOLUMES - 1)
}

fn volume_of(attachment: &Value) -> &str {
    text(attachment, "/spec/source/persistentVolumeName")
}

fn in_use(node: &Value) -> BTreeSet<String> {
    list(node, "/status/volumesInUse").iter().filter_map(|name| name.as_str().map(str::to_owned)).collect()
}

fn attached(node: &Value) -> BTreeSet<String> {
    list(node, "/status/volumesAttached").iter().map(|one| text(one, "/name").to_owned()).collect()
}

fn needed(pod: &Pod) -> Option<String> {
    let claim = pod.spec.as_ref()?.volumes.as_ref()?.first()?.persistent_volume_claim.as_ref()?;
    Some(there(&claim.claim_name.replace('c', "v")))
}

/// Each node agent says what its pods need; what they do not need any more it has unmounted.
fn use_volumes(api: &FakeApi) {
    let pods = api.list::<Pod>();
    for node in api.list::<Node>() {
        let name = node.metadata.name.clone().unwrap_or_default();
        let own = pods.iter().filter(|pod| pods::node(pod) == name && pods::is_active(pod));
        let wanted: BTreeSet<String> = own.filter_map(needed).collect();
        api.change::<Node>("", &name, |node| {
            node.status.get_or_insert_default().volumes_in_use = Some(wanted.into_iter().collect()).filter(|list: &Vec<String>| !list.is_empty());
        });
    }
}

fn drive(api: &FakeApi) {
    for attachment in api.list::<VolumeAttachment>() {
        let name = attachment.metadata.name.as_deref().unwrap_or_default();
        if attachment.metadata.deletion_timestamp.is_some() {
            api.remove::<VolumeAttachment>("", name);
        } else {
            api.change::<VolumeAttachment>("", name, |attachment| {
                attachment.metadata.finalizers = Some(vec![format!("external-attacher/{DRIVER}")]);
                attachment.status = typed(json!({"attached": true}));
            });
        }
    }
}

impl Attachments {
    /// Follows what a node mounts, and says what it is wrongly told.
    fn of_node(&self, before: &State, change: &Written) -> Option<String> {
        let mut mounted = self.mounted.lock();
        let name = text(change.old.as_ref().or(change.new.as_ref())?, "/metadata/name");
        let Some(new) = &change.new else {
            mounted.retain(|(node, _)| node != name);
            return None;
        };
        let (used, told) = (in_use(new), attached(new));
        mounted.retain(|(node, volume)| node != name || used.contains(volume));
        mounted.extend(used.intersection(&told).map(|volume| (name.to_owned(), volume.clone())));
        let known = change.old.as_ref().map(attached).unwrap_or_default();
        let real = |volume: &&String| {
            before.all("volumeattachments").any(|one| {
                let here = text(one, "/spec/nodeName") == name && there(volume_of(one)) == **volume;
                here && one["status"]["attached"] == true && !is_going(one)
            })
        };
        let wrong = told.difference(&known).find(|volume| !real(volume));
        wrong.map(|volume| format!("{name} is told that {volume} is attached, and it is not"))
    }

    fn of_attachment(&self, before: &State, change: &Written) -> Option<String> {
        let one = change.new.as_ref().or(change.old.as_ref())?;
        let (node, volume) = (text(one, "/spec/nodeName"), volume_of(one));
        let Some(old) = &change.old else {
            let elsewhere = |other: &&Value| volume_of(other) == volume && text(other, "/spec/nodeName") != node;
            let other = before.all("volumeattachments").find(elsewhere).filter(|_| !is_shared(volume))?;
            return Some(format!("{volume} for {node}, and {} has it", text(other, "/spec/nodeName")));
        };
        let ends = !is_going(old) && change.new.as_ref().is_none_or(is_going);
        let mounted = self.mounted.lock().contains(&(node.to_owned(), there(volume)));
        (ends && mounted && node != TROUBLED).then(|| format!("{volume} is taken from {node}, which has mounted it"))
    }
}

impl Story for Attachments {
    const LATE: &'static [&'static str] = &["pods", "nodes", "volumeattachments", "persistentvolumeclaims", "persistentvolumes"];

    fn begin(&self, api: &FakeApi) {
        for name in ["n1", "n2", TROUBLED] {
            api.put(&node(name));
        }
        for number in 0..VOLUMES {
            let modes = if is_shared(&format!("v{number}")) { ["ReadWriteMany"] } else { ["ReadWriteOnce"] };
            let done = json!({"pv.kubernetes.io/bind-completed": "yes"});
            let size = json!({"storage": "1Gi"});
            let claim: PersistentVolumeClaim = typed(json!({
                "metadata": {"name": format!("c{number}"), "namespace": "default", "annotations": done, "finalizers": ["kubernetes.io/pvc-protection"]},
                "spec": {"accessModes": modes, "volumeName": format!("v{number}"), "storageClassName": "", "resources": {"requests": size}},
                "status": {"phase": "Bound", "accessModes": modes, "capacity": size}}));
            let uid = api.put(&claim).metadata.uid;
            api.put::<PersistentVolume>(&typed(json!({
                "metadata": {"name": format!("v{number}"), "finalizers": ["kubernetes.io/pv-protection"]},
                "spec": {"accessModes": modes, "capacity": size, "persistentVolumeReclaimPolicy": "Retain",
                    "csi": {"driver": DRIVER, "volumeHandle": format!("h{number}")},
                    "claimRef": {"namespace": "default", "name": format!("c{number}"), "uid": uid}},
                "status": {"phase": "Bound"}})));
        }
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let pod = format!("p{}", (choice >> 4) % 4);
        match choice % 6 {
            0..=2 if api.get::<Pod>("default", &pod).is_none() => {
                let (node, claim) = (format!("n{}", 1 + (choice >> 8) % 3), format!("c{}", (choice >> 12) % VOLUMES));
                api.put::<Pod>(&typed(json!({"metadata": {"name": pod, "namespace": "default"}, "status": {"phase": "Running"},
                    "spec": {"nodeName": node, "containers": [], "volumes": [mounts(&claim)]}})));
            }
            3 | 4 => api.remove::<Pod>("default", &pod),
            5 => match (choice >> 8) % 3 {
                0 => drop(api.change::<Node>("", TROUBLED, |node| {
                    let spec = node.spec.get_or_insert_default();
                    let taint = json!([{"key": "node.kubernetes.io/out-of-service", "effect": "NoSchedule"}]);
                    spec.taints = if spec.taints.is_some() { None } else { typed(taint) };
                })),
                1 => api.remove::<Node>("", TROUBLED),
                _ if api.get::<Node>("", TROUBLED).is_none() => drop(api.put(&node(TROUBLED))),
                _ => {}
            },
            _ => {}
        }
    }

    fn nodes(&self, api: &FakeApi) {
        use_volumes(api);
        drive(api);
    }

    fn end(&self, api: &FakeApi) {
        api.put(&node(TROUBLED));
    }

    fn forbidden(&self, before: &State, change: &Written, _: usize) -> Option<String> {
        match change.resource.resource.as_str() {
            "nodes" => self.of_node(before, change),
            "volumeattachments" => self.of_attachment(before, change),
            _ => None,
        }
    }

    fn missing(&self, state: &State) -> Option<String> {
        for number in 0..VOLUMES {
            let (volume, claim) = (format!("v{number}"), format!("c{number}"));
            let users = state.all("pods").filter(|pod| text(pod, "/spec/volumes/0/persistentVolumeClaim/claimName") == claim);
            let wanted: BTreeSet<&str> = users.map(|pod| text(pod, "/spec/nodeName")).collect();
            let all: Vec<&Value> = state.all("volumeattachments").filter(|one| volume_of(one) == volume).collect();
            let nodes: BTreeSet<&str> = all.iter().map(|one| text(one, "/spec/nodeName")).collect();
            let ready = all.iter().all(|one| one["status"]["attached"] == true && !is_going(one));
            let right = match is_shared(&volume) {
                true => nodes == wanted,
                false => nodes.is_subset(&wanted) && nodes.len() == wanted.len().min(1),
            };
            if !right || !ready {
                return Some(format!("{volume} on {wanted:?}: {all:?}"));
            }
        }
        for node in state.all("nodes") {
            let name = text(node, "/metadata/name");
            let own = state.all("volumeattachments").filter(|one| text(one, "/spec/nodeName") == name);
            let (real, told): (BTreeSet<String>, _) = (own.map(|one| there(volume_of(one))).collect(), attached(node));
            if real != told {
                return Some(format!("{name} to be told of {real:?}: it was told of {told:?}"));
            }
        }
        None
    }
}

stories! {
    volumes_are_attached: Attachments::default(),
}
