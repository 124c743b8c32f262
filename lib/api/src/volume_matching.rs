//! Which volume suits a claim. Pure. The rules are those of Kubernetes (component-helpers/storage/volume).

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{
    ObjectReference, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimSpec, PersistentVolumeSpec,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Text;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::pod::selector_matches;
use crate::quantity::Quantity;
use crate::quota::CLASS_ANNOTATION;

/// On a claim: the node that its volume is to be provisioned for.
pub const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
/// On a claim: its binding is complete.
pub const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";
/// On a claim or volume: a controller made the binding, not the user.
pub const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";
/// The finalizer that keeps a claim while a pod uses it.
pub const CLAIM_PROTECTION: &str = "kubernetes.io/pvc-protection";

/// The value of an annotation.
pub fn annotation<'o>(meta: &'o ObjectMeta, key: &str) -> Option<&'o str> {
    meta.annotations.as_ref()?.get(key).map(String::as_str)
}

fn spec_of(claim: &PersistentVolumeClaim) -> Option<&PersistentVolumeClaimSpec> {
    claim.spec.as_ref()
}

fn volume_spec(volume: &PersistentVolume) -> Option<&PersistentVolumeSpec> {
    volume.spec.as_ref()
}

/// The storage in a list of resources; nothing where there is none.
pub fn storage(resources: Option<&BTreeMap<String, Text>>) -> Quantity {
    resources.and_then(|resources| resources.get("storage")).map_or(Quantity::ZERO, |text| Quantity::lenient(&text.0))
}

/// How much a claim asks for.
pub fn requested(claim: &PersistentVolumeClaim) -> Quantity {
    let resources = spec_of(claim).and_then(|spec| spec.resources.as_ref());
    storage(resources.and_then(|resources| resources.requests.as_ref()))
}

/// How much a volume holds.
pub fn capacity(volume: &PersistentVolume) -> Quantity {
    storage(volume_spec(volume).and_then(|spec| spec.capacity.as_ref()))
}

/// The class that a claim asks for; empty for none.
pub fn class_of_claim(claim: &PersistentVolumeClaim) -> &str {
    let spec = || spec_of(claim).and_then(|spec| spec.storage_class_name.as_deref());
    annotation(&claim.metadata, CLASS_ANNOTATION).or_else(spec).unwrap_or_default()
}

/// Whether a claim says which class it wants, be it none.
pub fn names_class(claim: &PersistentVolumeClaim) -> bool {
    annotation(&claim.metadata, CLASS_ANNOTATION).is_some() || spec_of(claim).is_some_and(|spec| spec.storage_class_name.is_some())
}

/// The class of a volume; empty for none.
pub fn class_of_volume(volume: &PersistentVolume) -> &str {
    let spec = || volume_spec(volume).and_then(|spec| spec.storage_class_name.as_deref());
    annotation(&volume.metadata, CLASS_ANNOTATION).or_else(spec).unwrap_or_default()
}

/// Whether the volume is reserved for the claim or bound to it.
pub fn is_bound_to(volume: &PersistentVolume, claim: &PersistentVolumeClaim) -> bool {
    let Some(reference) = volume_spec(volume).and_then(|spec| spec.claim_ref.as_ref()) else { return false };
    let uid = reference.uid.as_deref().filter(|uid| !uid.is_empty());
    reference.name == claim.metadata.name
        && reference.namespace == claim.metadata.namespace
        && (uid.is_none() || uid == claim.metadata.uid.as_deref())
}

/// Whether one wants a file system and the other is a device.
pub fn modes_differ(claim: &PersistentVolumeClaim, volume: &PersistentVolume) -> bool {
    let wanted = spec_of(claim).and_then(|spec| spec.volume_mode.as_deref()).unwrap_or("Filesystem");
    let is = volume_spec(volume).and_then(|spec| spec.volume_mode.as_deref()).unwrap_or("Filesystem");
    wanted != is
}

fn access_modes(spec: Option<&Vec<String>>) -> &[String] {
    spec.map(Vec::as_slice).unwrap_or_default()
}

pub fn has_access_modes(claim: &PersistentVolumeClaim, volume: &PersistentVolume) -> bool {
    let there = access_modes(volume_spec(volume).and_then(|spec| spec.access_modes.as_ref()));
    access_modes(spec_of(claim).and_then(|spec| spec.access_modes.as_ref())).iter().all(|mode| there.contains(mode))
}

pub fn attributes_differ(claim: &PersistentVolumeClaim, volume: &PersistentVolume) -> bool {
    let wanted = spec_of(claim).and_then(|spec| spec.volume_attributes_class_name.as_deref()).unwrap_or_default();
    wanted != volume_spec(volume).and_then(|spec| spec.volume_attributes_class_name.as_deref()).unwrap_or_default()
}

/// Why the volume that a claim names cannot be its volume, in Kubernetes' words.
pub fn mismatch(volume: &PersistentVolume, claim: &PersistentVolumeClaim) -> Option<String> {
    let name = volume.metadata.name.as_deref().unwrap_or_default();
    if volume.metadata.deletion_timestamp.is_some() {
        return Some(format!("the volume is marked for deletion {name:?}"));
    }
    let checks = [
        (capacity(volume) < requested(claim), "requested PV is too small"),
        (class_of_volume(volume) != class_of_claim(claim), "storageClassName does not match"),
        (attributes_differ(claim, volume), "volumeAttributesClassName does not match"),
        (modes_differ(claim, volume), "incompatible volumeMode"),
        (!has_access_modes(claim, volume), "incompatible accessMode"),
    ];
    checks.into_iter().find(|(wrong, _)| *wrong).map(|(_, why)| why.to_owned())
}

/// The volume that a claim gets: the one that is reserved for it, else (unless `reserved_only`) the free one with the
/// fewest access modes, then the smallest, then the first by name.
pub fn best<'a>(
    claim: &PersistentVolumeClaim,
    volumes: &'a [Arc<PersistentVolume>],
    reserved_only: bool,
) -> Option<&'a Arc<PersistentVolume>> {
    let wanted = requested(claim);
    let fits = |volume: &PersistentVolume| {
        volume.metadata.deletion_timestamp.is_none()
            && has_access_modes(claim, volume)
            && !modes_differ(claim, volume)
            && !attributes_differ(claim, volume)
            && capacity(volume) >= wanted
    };
    let reserved = volumes.iter().filter(|volume| is_bound_to(volume, claim) && fits(volume));
    if let Some(reserved) = reserved.min_by_key(|volume| volume.metadata.name.clone()) {
        return Some(reserved);
    }
    if reserved_only {
        return None;
    }
    let class = class_of_claim(claim);
    let selects = spec_of(claim).and_then(|spec| spec.selector.as_ref());
    let free = |volume: &PersistentVolume| {
        volume_spec(volume).is_some_and(|spec| spec.claim_ref.is_none())
            && volume.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Available")
            && class_of_volume(volume) == class
            && selects.is_none_or(|wanted| selector_matches(Some(wanted), volume.metadata.labels.as_ref()))
    };
    let rank = |volume: &PersistentVolume| {
        let modes = access_modes(volume_spec(volume).and_then(|spec| spec.access_modes.as_ref())).len();
        (modes, capacity(volume).nanos(), volume.metadata.name.clone())
    };
    volumes.iter().filter(|volume| free(volume) && fits(volume)).min_by_key(|volume| rank(volume))
}

/// The volume that a claim names; empty for none.
pub fn volume_of_claim(claim: &PersistentVolumeClaim) -> &str {
    claim.spec.as_ref().and_then(|spec| spec.volume_name.as_deref()).unwrap_or_default()
}

/// What a volume says of its claim.
pub fn reference(claim: &PersistentVolumeClaim) -> ObjectReference {
    ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("PersistentVolumeClaim".to_owned()),
        namespace: claim.metadata.namespace.clone(),
        name: claim.metadata.name.clone(),
        uid: claim.metadata.uid.clone(),
        resource_version: claim.metadata.resource_version.clone(),
        ..ObjectReference::default()
    }
}
