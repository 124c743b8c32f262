//! Stories of claims, for [`super::world`]: bound, provisioned, grown, kept while a pod uses them, and gone with their data;
//! and those of ephemeral volumes.

use std::collections::BTreeSet;

use balsa_api::builtin_storage::{self, HELD, REMOVE, SHARED};
use balsa_client_fake::{FakeApi, Written};
use balsa_process::lock::Mutex;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::CSINode;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::{Value, json};

use super::world::{State, Story, is_going, list, mark, stories, text};
use crate::cluster_tests::{node, typed};
use crate::common::{claims, pods};
use crate::persistent_volume::BIND_COMPLETED;
use crate::persistent_volume::plan::{claim_phase, volume_name};
use crate::volume_protection::plan::{CLAIM, VOLUME};
use crate::volume_tests::{claim, class, mounts};

const NODES: [&str; 2] = ["n1", "n2"];

fn has_finalizer(value: &Value, finalizer: &str) -> bool {
    list(value, "/metadata/finalizers").iter().any(|one| one == finalizer)
}

/// Whole gibibytes.
fn gibibytes(value: &Value, pointer: &str) -> i64 {
    text(value, pointer).strip_suffix("Gi").and_then(|number| number.parse().ok()).unwrap_or(0)
}

fn handles(node: &Value, key: &str) -> BTreeSet<String> {
    let annotations = node.pointer("/metadata/annotations").and_then(|all| all.get(key)).and_then(Value::as_str);
    builtin_storage::handles(annotations.unwrap_or_default())
}

/// The claim that the only volume of a pod stands for.
fn claim_of(pod: &Value) -> String {
    match text(pod, "/spec/volumes/0/persistentVolumeClaim/claimName") {
        "" => format!("{}-{}", text(pod, "/metadata/name"), text(pod, "/spec/volumes/0/name")),
        name => name.to_owned(),
    }
}

fn used(state: &State, claim: &str) -> bool {
    state.all("pods").any(|pod| !text(pod, "/spec/nodeName").is_empty() && claim_of(pod) == claim)
}

/// A scheduler: pods get a node once their claim is bound and stays.
fn schedule(api: &FakeApi) {
    for (number, pod) in api.list::<Pod>().iter().enumerate() {
        let Some((_, name)) = claims::of_pod(pod).pop() else { continue };
        let claim = api.get::<PersistentVolumeClaim>("default", &name);
        let fits = |claim: &PersistentVolumeClaim| {
            let ours = claims::is_for_pod(pod, claim) || pod.spec.as_ref().is_some_and(|spec| spec.volumes.iter().flatten().all(|volume| volume.ephemeral.is_none()));
            ours && claim_phase(claim) == "Bound" && claim.metadata.deletion_timestamp.is_none()
        };
        if pods::node(pod).is_empty() && claim.is_some_and(|claim| fits(&claim)) {
            api.change::<Pod>("default", pods::name(pod), |pod| {
                pod.spec.get_or_insert_default().node_name = NODES.get(number % 2).map(|name| (*name).to_owned());
                pod.status = typed(json!({"phase": "Running"}));
            });
        }
    }
}

/// Node agents: they say what they have before they have it, and remove what they are told to.
fn keep_data(api: &FakeApi) {
    for name in NODES {
        let volumes = api.list::<Pod>().into_iter().filter(|pod| pods::node(pod) == name).filter_map(|pod| {
            let claim: PersistentVolumeClaim = api.get("default", &claims::of_pod(&pod).pop()?.1)?;
            let volume: PersistentVolume = api.get("", volume_name(&claim))?;
            Some(volume.spec?.csi?.volume_handle)
        });
        let mounted: BTreeSet<String> = volumes.collect();
        api.change::<CSINode>("", name, |node| {
            let annotations = node.metadata.annotations.get_or_insert_default();
            let of = |key: &str| builtin_storage::handles(annotations.get(key).map(String::as_str).unwrap_or_default());
            let (held, remove) = (of(HELD), of(REMOVE));
            let all: BTreeSet<String> = held.difference(&remove).chain(&mounted).cloned().collect();
            annotations.insert(HELD.to_owned(), builtin_storage::text(&all));
        });
    }
}

/// Why a claim or volume must not change so, whatever it is for.
fn unprotected(before: &State, change: &Written) -> Option<String> {
    let old = change.old.as_ref()?;
    let name = text(old, "/metadata/name");
    let kept = |finalizer: &str| change.new.as_ref().is_some_and(|new| has_finalizer(new, finalizer));
    match change.resource.resource.as_str() {
        "persistentvolumeclaims" if has_finalizer(old, CLAIM) && !kept(CLAIM) && used(before, name) => {
            Some(format!("claim {name} is let go, and a pod uses it"))
        }
        "persistentvolumes" if !kept(VOLUME) && text(old, "/status/phase") == "Bound" && (has_finalizer(old, VOLUME) || change.new.is_none()) => {
            Some(format!("volume {name} is let go, and it is bound"))
        }
        _ => None,
    }
}

/// Claims of a built-in class that come, are used, grow and go; and one of a volume that somebody made.
struct Claims;

impl Claims {
    fn volume(before: &State, old: Option<&Value>, new: &Value) -> Option<String> {
        let (name, size) = (text(new, "/metadata/name"), "/spec/capacity/storage");
        let shrinks = old.is_some_and(|old| gibibytes(old, size) > gibibytes(new, size));
        let claim = |uid: &str| before.all("persistentvolumeclaims").any(|claim| text(claim, "/metadata/uid") == uid);
        let owner = |volume: &Value| text(volume, "/spec/claimRef/uid").to_owned();
        let taken = old.is_some_and(|old| owner(old) != owner(new) && claim(&owner(old)));
        match (shrinks, taken) {
            (true, _) => Some(format!("volume {name} shrinks")),
            (_, true) => Some(format!("volume {name} is taken away from a claim that lives")),
            _ => None,
        }
    }

    fn claim(before: &State, new: &Value) -> Option<String> {
        let (name, volume) = (text(new, "/metadata/name"), text(new, "/spec/volumeName"));
        let there = before.get("persistentvolumes", &format!("/{volume}"))?;
        let (told, holds) = (gibibytes(new, "/status/capacity/storage"), gibibytes(there, "/spec/capacity/storage"));
        let done = |claim: &Value| claim.pointer("/metadata/annotations").is_some_and(|all| all.get(BIND_COMPLETED).is_some());
        let shared = |claim: &&Value| text(claim, "/spec/volumeName") == volume && text(claim, "/metadata/name") != name && done(claim);
        if told > holds {
            return Some(format!("claim {name} is told to have {told} Gi, its volume holds {holds}"));
        }
        let other = before.all("persistentvolumeclaims").find(shared).filter(|_| done(new));
        other.map(|other| format!("{volume} has two claims: {name} and {}", text(other, "/metadata/name")))
    }

    fn removal(before: &State, old: &Value, new: &Value) -> Option<String> {
        let asked: BTreeSet<String> = handles(new, REMOVE).difference(&handles(old, REMOVE)).cloned().collect();
        let claimed = |claim: &&Value| asked.contains(text(claim, "/spec/volumeName"));
        let claim = before.all("persistentvolumeclaims").find(claimed)?;
        Some(format!("the data of {} is to be removed, and its claim is there", text(claim, "/metadata/name")))
    }
}

impl Story for Claims {
    const LATE: &'static [&'static str] = &["persistentvolumeclaims", "persistentvolumes", "pods", "csinodes"];

    fn begin(&self, api: &FakeApi) {
        for name in NODES {
            api.put(&node(name));
            api.put::<CSINode>(&typed(json!({"metadata": {"name": name}, "spec": {"drivers": []}})));
        }
        api.put(&class("shared", SHARED, "Immediate"));
        api.put(&claim("c0", "shared"));
        api.put(&claim("plain", ""));
        api.put::<PersistentVolume>(&typed(json!({"metadata": {"name": "disk"}, "spec": {"accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "2Gi"}, "hostPath": {"path": "/x"}, "persistentVolumeReclaimPolicy": "Retain"}})));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let (name, pod) = (format!("c{}", (choice >> 4) % 4), format!("p{}", (choice >> 4) % 4));
        let name = if choice >> 10 & 7 == 0 { "plain" } else { name.as_str() };
        match choice % 8 {
            0 | 1 if name != "plain" && api.get::<PersistentVolumeClaim>("default", name).is_none() => {
                let mut new = claim(name, "shared");
                if choice >> 8 & 3 == 0 {
                    // From before there was protection.
                    new.metadata.finalizers = None;
                }
                api.put(&new);
            }
            2 => mark::<PersistentVolumeClaim>(api, "default", name),
            3 | 4 if api.get::<Pod>("default", &pod).is_none() => {
                api.put::<Pod>(&typed(json!({"metadata": {"name": pod, "namespace": "default"}, "status": {"phase": "Pending"},
                    "spec": {"containers": [], "volumes": [mounts(name)]}})));
            }
            5 => api.remove::<Pod>("default", &pod),
            // The apiserver takes no other size for a claim that is not bound.
            6 if name != "plain" => drop(api.change::<PersistentVolumeClaim>("default", name, |claim| {
                if claim_phase(claim) != "Bound" {
                    return;
                }
                let resources = claim.spec.get_or_insert_default().resources.get_or_insert_default();
                let requests = resources.requests.get_or_insert_default();
                let size: u32 = requests.get("storage").and_then(|size| size.0.strip_suffix("Gi")?.parse().ok()).unwrap_or(1);
                requests.insert("storage".to_owned(), Quantity(format!("{}Gi", size + 1)));
            })),
            _ => {
                let there = api.get::<Pod>("default", &pod).is_some_and(|pod| !pods::node(&pod).is_empty());
                if there {
                    api.change::<Pod>("default", &pod, |pod| pod.status = typed(json!({"phase": "Succeeded"})));
                }
            }
        }
    }

    fn nodes(&self, api: &FakeApi) {
        schedule(api);
        keep_data(api);
    }

    fn forbidden(&self, before: &State, change: &Written, _: usize) -> Option<String> {
        let (old, new) = (change.old.as_ref(), change.new.as_ref());
        let wrong = match (change.resource.resource.as_str(), new) {
            ("persistentvolumes", Some(new)) => Self::volume(before, old, new),
            ("persistentvolumeclaims", Some(new)) => Self::claim(before, new),
            ("csinodes", Some(new)) => old.and_then(|old| Self::removal(before, old, new)),
            ("persistentvolumes", None) => {
                let name = old.map_or("", |old| text(old, "/metadata/name"));
                let holder = before.all("csinodes").find(|node| handles(node, HELD).contains(name));
                holder.map(|node| format!("volume {name} goes before its data on {}", text(node, "/metadata/name")))
            }
            _ => None,
        };
        wrong.or_else(|| unprotected(before, change))
    }

    fn missing(&self, state: &State) -> Option<String> {
        for claim in state.all("persistentvolumeclaims") {
            let name = text(claim, "/metadata/name");
            if is_going(claim) {
                if used(state, name) {
                    continue;
                }
                return Some(format!("the end of claim {name}"));
            }
            let volume = state.get("persistentvolumes", &format!("/{}", text(claim, "/spec/volumeName")));
            let both = |volume: &Value| text(volume, "/status/phase") == "Bound" && volume.pointer("/spec/claimRef/uid") == claim.pointer("/metadata/uid");
            if text(claim, "/status/phase") != "Bound" || !volume.is_some_and(both) || !has_finalizer(claim, CLAIM) {
                return Some(format!("the binding of claim {name}: {claim}"));
            }
            let (asks, has) = (gibibytes(claim, "/spec/resources/requests/storage"), gibibytes(claim, "/status/capacity/storage"));
            if asks > has {
                return Some(format!("{asks} Gi for claim {name}, which has {has}"));
            }
        }
        left_over(state)
    }
}

/// A volume that was made for a claim which is gone.
fn left_over(state: &State) -> Option<String> {
    let claims: BTreeSet<&str> = state.all("persistentvolumeclaims").map(|claim| text(claim, "/metadata/uid")).collect();
    let made = |volume: &&Value| text(volume, "/metadata/name").starts_with("pvc-");
    let left = state.all("persistentvolumes").filter(made).find(|volume| !claims.contains(text(volume, "/spec/claimRef/uid")));
    left.map(|volume| format!("the end of volume {}", text(volume, "/metadata/name")))
}

/// Pods with a volume of their own, and somebody whose claim has the name that one of them needs.
#[derive(Default)]
struct Ephemeral {
    /// UIDs of pods that there are or were.
    pods: Mutex<BTreeSet<String>>,
}

const TAKEN: &str = "p1-scratch";

fn owner(claim: &Value) -> Option<&str> {
    claim.pointer("/metadata/ownerReferences/0/uid").and_then(Value::as_str)
}

impl Story for Ephemeral {
    const LATE: &'static [&'static str] = &["pods", "persistentvolumeclaims"];

    fn begin(&self, api: &FakeApi) {
        api.put(&node("n1"));
        api.put(&class("shared", SHARED, "Immediate"));
        api.put(&claim(TAKEN, "shared"));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let pod = format!("p{}", (choice >> 4) % 3);
        match choice % 6 {
            0..=2 if api.get::<Pod>("default", &pod).is_none() => {
                let template = json!({"spec": claim("", "shared").spec});
                api.put::<Pod>(&typed(json!({"metadata": {"name": pod, "namespace": "default"}, "status": {"phase": "Pending"},
                    "spec": {"containers": [], "volumes": [{"name": "scratch", "ephemeral": {"volumeClaimTemplate": template}}]}})));
            }
            3 | 4 => api.remove::<Pod>("default", &pod),
            5 => match api.get::<PersistentVolumeClaim>("default", TAKEN) {
                None if choice >> 6 & 1 == 0 => drop(api.put(&claim(TAKEN, "shared"))),
                Some(other) if other.metadata.owner_references.is_none() => mark::<PersistentVolumeClaim>(api, "default", TAKEN),
                _ => {}
            },
            _ => {}
        }
    }

    fn nodes(&self, api: &FakeApi) {
        schedule(api);
    }

    fn forbidden(&self, before: &State, change: &Written, _: usize) -> Option<String> {
        let (old, new) = (change.old.as_ref(), change.new.as_ref());
        if let (Some(new), "pods") = (new, change.resource.resource.as_str()) {
            self.pods.lock().insert(text(new, "/metadata/uid").to_owned());
        }
        if change.resource.resource != "persistentvolumeclaims" {
            return None;
        }
        let name = text(old.or(new)?, "/metadata/name");
        if let (None, Some(uid)) = (old, new.and_then(owner)) {
            let pod = text(new?, "/metadata/ownerReferences/0/name");
            let right = self.pods.lock().contains(uid) && name == format!("{pod}-scratch");
            return (!right).then(|| format!("claim {name} is made for a pod {pod} that never was"));
        }
        let adopted = old.is_some_and(|old| owner(old).is_none()) && new.is_some_and(|new| owner(new).is_some());
        let asked = old.is_some_and(is_going);
        let ends = old.is_some() && !asked && new.is_none_or(is_going);
        let lives = |uid: &str| before.all("pods").any(|pod| text(pod, "/metadata/uid") == uid && !is_going(pod));
        let robbed = !asked && new.is_none() && old.is_some_and(|old| owner(old).is_none());
        if adopted || robbed {
            return Some(format!("claim {name} is somebody else's"));
        }
        if ends && old.and_then(owner).is_some_and(lives) {
            return Some(format!("claim {name} goes, and its pod lives"));
        }
        unprotected(before, change)
    }

    fn missing(&self, state: &State) -> Option<String> {
        for pod in state.all("pods") {
            let name = claim_of(pod);
            let Some(claim) = state.get("persistentvolumeclaims", &format!("default/{name}")) else {
                return Some(format!("claim {name}"));
            };
            let ours = owner(claim) == Some(text(pod, "/metadata/uid"));
            if owner(claim).is_some() && !ours {
                return Some(format!("a claim {name} of the pod that is there now"));
            }
        }
        for claim in state.all("persistentvolumeclaims") {
            let name = text(claim, "/metadata/name");
            let left = owner(claim).is_some_and(|uid| !state.all("pods").any(|pod| text(pod, "/metadata/uid") == uid));
            if (left || is_going(claim)) && !used(state, name) {
                return Some(format!("the end of claim {name}"));
            }
            if !is_going(claim) && text(claim, "/status/phase") != "Bound" {
                return Some(format!("the binding of claim {name}"));
            }
        }
        left_over(state)
    }
}

stories! {
    claims_and_volumes: Claims,
    ephemeral_volumes: Ephemeral::default(),
}
