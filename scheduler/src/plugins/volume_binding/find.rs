//! Which volumes a pod's claims would get on a node, or what stands against it.

use std::collections::BTreeSet;
use std::sync::Arc;

use balsa_api::volume_matching::{attributes_differ, has_access_modes, is_bound_to, modes_differ, requested};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::StorageClass;

use super::Claims;
use crate::model::storage::{SELECTED_NODE, Storage, Volume, annotation, class_of_claim, volume_of_claim};
use crate::model::{NodeInfo, Selector};
use crate::plugins::reasons::{NO_SPACE, NO_VOLUME};

const CONFLICT: &str = "node(s) didn't match PersistentVolume's node affinity";
const GONE: &str = "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)";

/// What the claims that waited for a pod would get.
#[derive(Debug, Default)]
pub(super) struct Found<'s> {
    /// Volumes that are there.
    pub bindings: Vec<(&'s PersistentVolume, &'s Arc<PersistentVolumeClaim>)>,
    /// Claims whose volumes are to be made.
    pub provisions: Vec<&'s Arc<PersistentVolumeClaim>>,
}

/// What a claim asks for, in billionths of a byte.
pub(super) fn size(claim: &PersistentVolumeClaim) -> i128 {
    requested(claim).nanos()
}

/// Finds the volumes on a node. The reasons are Kubernetes'.
pub(super) fn find<'s>(
    claims: &'s Claims,
    node: &NodeInfo,
    storage: &'s Storage,
) -> Result<Found<'s>, Vec<&'static str>> {
    let mut reasons = Vec::new();
    for claim in &claims.bound {
        match storage.volume(volume_of_claim(claim)) {
            None => {
                reasons.push(GONE);
                break;
            }
            Some(volume) if !volume.reaches(node) => {
                reasons.push(CONFLICT);
                break;
            }
            Some(_) => {}
        }
    }
    let mut found = Found::default();
    let mut chosen: BTreeSet<&str> = BTreeSet::new();
    for claim in &claims.delayed {
        let selected = annotation(&claim.metadata, SELECTED_NODE);
        if selected.is_some_and(|selected| *selected != *node.name) {
            reasons.push(NO_VOLUME);
            break;
        }
        let there = if selected.is_none() { matching(claim, node, storage, &chosen) } else { None };
        if let Some(volume) = there {
            chosen.extend(volume.object.metadata.name.as_deref());
            found.bindings.push((&volume.object, claim));
            continue;
        }
        match provision(claim, node, storage) {
            Ok(()) => found.provisions.push(claim),
            Err(reason) => {
                reasons.push(reason);
                break;
            }
        }
    }
    if reasons.is_empty() { Ok(found) } else { Err(reasons) }
}

/// The volume for a claim on a node: the one that is meant for it, or else the smallest that is large enough.
fn matching<'s>(
    claim: &PersistentVolumeClaim,
    node: &NodeInfo,
    storage: &'s Storage,
    chosen: &BTreeSet<&str>,
) -> Option<&'s Volume> {
    let wanted = claim.spec.as_ref()?;
    let requested = size(claim);
    let selector = match &wanted.selector {
        Some(selector) => Some(Selector::new(selector)?),
        None => None,
    };
    let mut smallest: Option<&Volume> = None;
    for volume in storage.volumes_of(class_of_claim(claim)) {
        let object = &volume.object;
        let Some(spec) = object.spec.as_ref() else { continue };
        let given = is_bound_to(object, claim);
        let fits = (spec.claim_ref.is_none() || given)
            && object.metadata.name.as_deref().is_some_and(|name| !chosen.contains(name))
            && volume.capacity >= requested
            && !modes_differ(claim, object)
            && !attributes_differ(claim, object)
            && object.metadata.deletion_timestamp.is_none();
        if !fits {
            continue;
        }
        let reaches = volume.reaches(node);
        if given {
            // Nothing else will do, also where this will not.
            return reaches.then_some(volume);
        }
        let available = object.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Available");
        let labels = object.metadata.labels.clone().unwrap_or_default();
        let suits = available
            && selector.as_ref().is_none_or(|selector| selector.matches(&labels))
            && reaches
            && has_access_modes(claim, object);
        if suits && smallest.is_none_or(|smallest| volume.capacity < smallest.capacity) {
            smallest = Some(volume);
        }
    }
    smallest
}

/// Whether a volume for the claim can be made for a node.
fn provision(claim: &PersistentVolumeClaim, node: &NodeInfo, storage: &Storage) -> Result<(), &'static str> {
    let class = storage.class(class_of_claim(claim)).ok_or(NO_VOLUME)?;
    if class.provisioner.is_empty() || class.provisioner == "kubernetes.io/no-provisioner" || !allows(class, node) {
        return Err(NO_VOLUME);
    }
    let tracked = storage.driver(&class.provisioner).and_then(|driver| driver.spec.storage_capacity).unwrap_or(false);
    let requested = size(claim);
    if !tracked || requested == 0 {
        return Ok(());
    }
    let enough = storage.capacities().any(|capacity| {
        let limit = capacity.maximum_volume_size.as_ref().or(capacity.capacity.as_ref());
        let limit = limit.map(|text| balsa_api::quantity::Quantity::lenient(&text.0).nanos());
        let reaches = capacity.node_topology.as_ref().and_then(Selector::new);
        Some(&capacity.storage_class_name) == class.metadata.name.as_ref()
            && limit.is_some_and(|limit| limit >= requested)
            && reaches.is_some_and(|selector| selector.matches(&*node.labels))
    });
    if enough { Ok(()) } else { Err(NO_SPACE) }
}

/// Whether the class may make volumes for this node.
fn allows(class: &StorageClass, node: &NodeInfo) -> bool {
    let terms = class.allowed_topologies.as_deref().unwrap_or_default();
    terms.is_empty()
        || terms.iter().any(|term| {
            let expressions = term.match_label_expressions.as_deref().unwrap_or_default();
            !expressions.is_empty()
                && expressions.iter().all(|expression| {
                    node.labels.get(&expression.key).is_some_and(|value| expression.values.contains(value))
                })
        })
}
