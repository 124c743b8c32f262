//! Owner references: whose an object is, and whether it should be adopted or released.

use std::fmt;
use std::sync::Arc;

pub use balsa_api::pod::{controller_of, is_controlled_by};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference};
use serde_json::{Value, json};

use super::{pods, selector};

/// An owner, as its objects name it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    /// `apps/v1`
    pub api_version: String,
    /// `ReplicaSet`
    pub kind: String,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
}

impl Owner {
    /// An object as an owner.
    pub fn of<K: k8s_openapi::Metadata<Ty = ObjectMeta>>(object: &K) -> Self {
        let meta = object.metadata();
        Self {
            api_version: K::API_VERSION.to_owned(),
            kind: K::KIND.to_owned(),
            namespace: meta.namespace.clone().unwrap_or_default(),
            name: meta.name.clone().unwrap_or_default(),
            uid: meta.uid.clone().unwrap_or_default(),
        }
    }

    /// The reference that an object which is controlled by this owner carries.
    pub fn controller_reference(&self) -> OwnerReference {
        OwnerReference {
            api_version: self.api_version.clone(),
            kind: self.kind.clone(),
            name: self.name.clone(),
            uid: self.uid.clone(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        }
    }
}

/// What an owner should do about an object of its namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// It is ours and matches.
    Keep,
    /// It matches, nobody controls it: put our reference on it.
    Adopt,
    /// It is ours but no longer matches: take our reference off.
    Release,
    /// Not our business.
    Ignore,
}

/// Decides about one object. `owner_deleting`: an owner that is going neither adopts nor releases.
pub fn claim(owner: &Owner, owner_deleting: bool, wanted: &LabelSelector, meta: &ObjectMeta) -> Claim {
    let matching = selector::adopts(wanted, meta.labels.as_ref());
    match controller_of(meta) {
        Some(reference) if reference.uid != owner.uid => Claim::Ignore,
        Some(_) if matching => Claim::Keep,
        Some(_) if owner_deleting => Claim::Ignore,
        Some(_) => Claim::Release,
        None if !matching || owner_deleting || meta.deletion_timestamp.is_some() => Claim::Ignore,
        None => Claim::Adopt,
    }
}

/// Whether the owner controls an object, or selects it while it has no controller.
pub fn is_own_or_selected(owner_uid: &str, wanted: &LabelSelector, meta: &ObjectMeta) -> bool {
    match controller_of(meta) {
        Some(reference) => reference.uid == owner_uid,
        None => selector::matches(wanted, meta.labels.as_ref()),
    }
}

/// A write that puts our reference on a pod, or takes it off.
#[derive(Debug, Clone, PartialEq)]
pub struct Transfer {
    /// Otherwise it releases the pod.
    pub adopts: bool,
    /// Name of the pod.
    pub pod: String,
    /// The merge patch, with UID and resourceVersion as preconditions.
    pub patch: Value,
}

impl Transfer {
    /// Puts the owner's reference on a pod.
    pub fn adoption(owner: &Owner, pod: &Pod) -> Self {
        Self { adopts: true, pod: pods::name(pod).to_owned(), patch: adoption_patch(owner, &pod.metadata) }
    }

    /// Takes the owner's reference off a pod.
    pub fn release(owner: &Owner, pod: &Pod) -> Self {
        Self { adopts: false, pod: pods::name(pod).to_owned(), patch: release_patch(&owner.uid, &pod.metadata) }
    }
}

impl fmt::Display for Transfer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.adopts { "adopt" } else { "release" }, self.pod)
    }
}

/// The pods that are ours, after adoption; and the writes that make it so.
pub fn claim_pods(owner: &Owner, all: &[Arc<Pod>], decide: impl Fn(&Pod) -> Claim) -> (Vec<Arc<Pod>>, Vec<Transfer>) {
    let mut own = Vec::new();
    let mut transfers = Vec::new();
    for pod in all {
        match decide(pod) {
            Claim::Keep => own.push(pod.clone()),
            Claim::Adopt => {
                transfers.push(Transfer::adoption(owner, pod));
                own.push(pod.clone());
            }
            Claim::Release => transfers.push(Transfer::release(owner, pod)),
            Claim::Ignore => {}
        }
    }
    (own, transfers)
}

/// A merge patch that replaces the owner references of exactly this version of an object.
fn references_patch(meta: &ObjectMeta, references: &[OwnerReference]) -> Value {
    json!({"metadata": {
        "uid": meta.uid,
        "resourceVersion": meta.resource_version,
        "ownerReferences": references,
    }})
}

/// A merge patch that adds our reference to this version of an object.
pub fn adoption_patch(owner: &Owner, meta: &ObjectMeta) -> Value {
    let mut references = meta.owner_references.clone().unwrap_or_default();
    references.retain(|reference| reference.uid != owner.uid);
    references.push(owner.controller_reference());
    references_patch(meta, &references)
}

/// A merge patch that takes the references to `owner_uid` off this version of an object.
pub fn release_patch(owner_uid: &str, meta: &ObjectMeta) -> Value {
    let mut references = meta.owner_references.clone().unwrap_or_default();
    references.retain(|reference| reference.uid != owner_uid);
    references_patch(meta, &references)
}
