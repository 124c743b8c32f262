//! The binder in scripts, and against any interleaving of stale caches, failing writes and changes of leaders.

mod interleavings;
mod reclaim_policy;
mod stories;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use balsa_client::revision_of;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::SELECTED_NODE;
use super::annotation;
use super::matching;
use super::observe::Writes;
use super::plan::{Action, ClaimView, VolumeView, phase, volume_name};
use crate::persistent_volume::BIND_COMPLETED;

/// Objects as they are, or as a cache shows them.
#[derive(Clone, Default)]
pub struct Objects {
    pub volumes: BTreeMap<String, PersistentVolume>,
    pub claims: BTreeMap<String, PersistentVolumeClaim>,
    pub classes: Vec<Arc<StorageClass>>,
    pub nodes: BTreeMap<String, Arc<Node>>,
    /// Which nodes hold data of a volume.
    pub holders: BTreeMap<String, BTreeSet<String>>,
    pub revision: u64,
}

fn arcs<K: Clone>(map: &BTreeMap<String, K>) -> Vec<Arc<K>> {
    map.values().cloned().map(Arc::new).collect()
}

impl Objects {
    pub fn stamp(&mut self, meta: &mut ObjectMeta) {
        self.revision += 1;
        meta.resource_version = Some(self.revision.to_string());
    }

    pub fn put_claim(&mut self, mut claim: PersistentVolumeClaim) -> PersistentVolumeClaim {
        self.stamp(&mut claim.metadata);
        self.claims.insert(claim.metadata.name.clone().unwrap(), claim.clone());
        claim
    }

    pub fn put_volume(&mut self, mut volume: PersistentVolume) -> Option<PersistentVolume> {
        self.stamp(&mut volume.metadata);
        let name = volume.metadata.name.clone().unwrap();
        if volume.metadata.deletion_timestamp.is_some() && volume.metadata.finalizers.iter().flatten().next().is_none() {
            self.volumes.remove(&name);
            return None;
        }
        self.volumes.insert(name, volume.clone());
        Some(volume)
    }

    /// What `observe` would see through this cache.
    pub fn claim_view(&self, writes: &Writes, name: &str) -> Option<ClaimView> {
        let claim = writes.claims.of(&format!("default/{name}"), self.claims.get(name).cloned().map(Arc::new))?;
        let named = volume_name(&claim).to_owned();
        let wanted = matching::class_of_claim(&claim).to_owned();
        Some(ClaimView {
            named: writes.volumes.of(&named, self.volumes.get(&named).cloned().map(Arc::new)).filter(|_| !named.is_empty()),
            volumes: writes.volumes.over(arcs(&self.volumes)),
            class: self.classes.iter().find(|class| class.metadata.name.as_deref() == Some(&wanted)).cloned(),
            default_class: super::observe::default_class(&self.classes),
            waiting_pods: Vec::new(),
            has_machines: false,
            node: annotation(&claim.metadata, SELECTED_NODE).and_then(|node| self.nodes.get(node).cloned()),
            claim,
        })
    }

    /// The same of a volume; `truth` is what a live look finds.
    pub fn volume_view(&self, truth: &Self, writes: &Writes, name: &str) -> Option<VolumeView> {
        let volume = writes.volumes.of(name, self.volumes.get(name).cloned().map(Arc::new))?;
        let reference = volume.spec.as_ref().and_then(|spec| spec.claim_ref.clone()).unwrap_or_default();
        let key = reference.name.clone().unwrap_or_default();
        let known = writes.claims.of(&format!("default/{key}"), self.claims.get(&key).cloned().map(Arc::new));
        let is_it = |claim: &PersistentVolumeClaim| claim.metadata.uid == reference.uid;
        let settled = matches!(phase(&volume), "Released" | "Failed");
        let live = || truth.claims.get(&key).cloned().map(Arc::new).filter(|_| !settled);
        let claim = known.filter(|claim| is_it(claim)).or_else(|| live().filter(|claim| is_it(claim)));
        let holders = truth.holders.get(name).cloned().unwrap_or_default().into_iter().collect();
        Some(VolumeView { volume, claim, holders, used_by: Vec::new(), reports: Default::default() })
    }
}

/// The server's part of a write: preconditions, then the object with its new revision in `writes`.
pub fn apply(truth: &mut Objects, writes: &Writes, action: &Action) -> Result<(), &'static str> {
    let current = |stored: Option<&ObjectMeta>, new: &ObjectMeta| match stored {
        None => Err("not found"),
        Some(stored) if stored.uid != new.uid || revision_of(stored) != revision_of(new) => Err("conflict"),
        Some(_) => Ok(()),
    };
    match action {
        Action::CreateVolume(new) => {
            let name = new.metadata.name.clone().unwrap();
            if !truth.volumes.contains_key(&name) {
                let mut new = PersistentVolume::clone(new);
                new.metadata.uid = Some(format!("uid-{name}"));
                truth.put_volume(new);
            }
            writes.volumes.wrote(truth.volumes[&name].clone());
        }
        Action::UpdateVolume(new) | Action::UpdateVolumeStatus(new) => {
            let name = new.metadata.name.clone().unwrap();
            let outcome = current(truth.volumes.get(&name).map(|volume| &volume.metadata), &new.metadata);
            if outcome == Err("not found") {
                writes.volumes.gone(new);
            }
            outcome?;
            let mut next = truth.volumes[&name].clone();
            if matches!(action, Action::UpdateVolume(_)) {
                next.metadata = new.metadata.clone();
                next.spec.clone_from(&new.spec);
            } else {
                next.status.clone_from(&new.status);
            }
            match truth.put_volume(next) {
                Some(written) => writes.volumes.wrote(written),
                None => writes.volumes.gone(new),
            }
        }
        Action::DeleteVolume { name, uid } => {
            let mut gone = PersistentVolume::default();
            (gone.metadata.name, gone.metadata.uid) = (Some(name.clone()), Some(uid.clone()));
            let Some(mut volume) = truth.volumes.get(name).cloned() else { return Ok(writes.volumes.gone(&gone)) };
            if volume.metadata.uid.as_ref() != Some(uid) {
                return Err("conflict");
            }
            volume.metadata.deletion_timestamp = crate::common::time::api(crate::testing::at(0));
            match truth.put_volume(volume) {
                Some(written) => writes.volumes.wrote(written),
                None => writes.volumes.gone(&gone),
            }
        }
        Action::UpdateClaim(new) | Action::UpdateClaimStatus(new) => {
            let name = new.metadata.name.clone().unwrap();
            let outcome = current(truth.claims.get(&name).map(|claim| &claim.metadata), &new.metadata);
            if outcome == Err("not found") {
                writes.claims.gone(new);
            }
            outcome?;
            let mut next = truth.claims[&name].clone();
            if matches!(action, Action::UpdateClaim(_)) {
                next.metadata = new.metadata.clone();
                next.spec.clone_from(&new.spec);
            } else {
                next.status.clone_from(&new.status);
            }
            writes.claims.wrote(truth.put_claim(next));
        }
        Action::AskRemoval { .. } | Action::LookAtClaim(_) | Action::Note(_) | Action::NoteClaim(_) => {}
    }
    Ok(())
}

/// Whether an action writes a claim or a volume.
pub fn is_write(action: &Action) -> bool {
    !matches!(action, Action::AskRemoval { .. } | Action::LookAtClaim(_) | Action::Note(_) | Action::NoteClaim(_))
}

/// Whether a claim says that it is bound.
pub fn is_bound(claim: &PersistentVolumeClaim) -> bool {
    annotation(&claim.metadata, BIND_COMPLETED).is_some() && super::plan::claim_phase(claim) == "Bound"
}
