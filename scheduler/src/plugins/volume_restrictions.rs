//! Keeps pods apart that cannot share a disk, and a claim of access mode ReadWriteOncePod with one pod.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Volume};

use super::reasons;
use crate::framework::{ClusterChange, EnqueueExtensions, Filter, Plugin, PreFilter, PreFiltered, Refusal, Verdict};
use crate::model::{NodeInfo, PodInfo, Snapshot};

pub(super) struct VolumeRestrictions;

impl Plugin for VolumeRestrictions {
    fn name(&self) -> &'static str {
        "VolumeRestrictions"
    }
}

/// Whether both volumes are one disk that only one node, or only readers, may have.
fn conflict(a: &Volume, b: &Volume) -> bool {
    let writes = |read_only: Option<bool>| !read_only.unwrap_or(false);
    if let (Some(a), Some(b)) = (&a.gce_persistent_disk, &b.gce_persistent_disk)
        && a.pd_name == b.pd_name
        && (writes(a.read_only) || writes(b.read_only))
    {
        return true;
    }
    if let (Some(a), Some(b)) = (&a.aws_elastic_block_store, &b.aws_elastic_block_store)
        && a.volume_id == b.volume_id
    {
        return true;
    }
    if let (Some(a), Some(b)) = (&a.iscsi, &b.iscsi)
        && a.iqn == b.iqn
        && (writes(a.read_only) || writes(b.read_only))
    {
        return true;
    }
    if let (Some(a), Some(b)) = (&a.rbd, &b.rbd) {
        let pool = |pool: &Option<String>| pool.clone().unwrap_or_else(|| "rbd".to_owned());
        return a.monitors.iter().any(|monitor| b.monitors.contains(monitor))
            && pool(&a.pool) == pool(&b.pool)
            && a.image == b.image
            && (writes(a.read_only) || writes(b.read_only));
    }
    false
}

fn shares_disk(a: &PodInfo, b: &PodInfo) -> bool {
    a.disks.iter().any(|own| b.disks.iter().any(|other| conflict(own, other)))
}

fn for_one_pod(claim: &PersistentVolumeClaim) -> bool {
    let modes = claim.spec.as_ref().and_then(|spec| spec.access_modes.as_ref());
    modes.into_iter().flatten().any(|mode| mode == "ReadWriteOncePod")
}

struct Sharing<'s> {
    pod: &'s PodInfo,
    /// Claims for one pod that somebody has already, and by how many pods.
    taken: usize,
    names: Vec<&'s str>,
}

impl PreFilter for VolumeRestrictions {
    fn pre_filter<'s>(&'s self, pod: &'s PodInfo, snapshot: &'s Snapshot) -> PreFiltered<'s> {
        let mut names = Vec::new();
        let mut taken = 0;
        for used in pod.claims.iter().filter(|used| !used.ephemeral) {
            let Some(claim) = snapshot.storage.claim(&pod.namespace, &used.name) else {
                let why = format!("persistentvolumeclaim \"{}\" not found", used.name);
                return PreFiltered::Reject(Refusal::unresolvable(why));
            };
            if for_one_pod(claim) {
                let users = snapshot.storage.users_of(&pod.namespace, &used.name);
                taken += users;
                names.push(used.name.as_str());
            }
        }
        if taken == 0 && pod.disks.is_empty() {
            return PreFiltered::Skip;
        }
        PreFiltered::Check(Box::new(Sharing { pod, taken, names }))
    }
}

impl Filter for Sharing<'_> {
    fn filter(&self, node: &NodeInfo) -> Verdict {
        if !self.pod.disks.is_empty() && node.pods.values().any(|other| shares_disk(self.pod, other)) {
            return Err(Refusal::resolvable(reasons::DISK_IN_USE));
        }
        if self.taken > 0 && !self.names.is_empty() {
            return Err(Refusal::resolvable(reasons::CLAIM_IN_USE));
        }
        Ok(())
    }
}

impl EnqueueExtensions for VolumeRestrictions {
    fn may_help(&self, pod: &PodInfo, change: &ClusterChange<'_>, _: &Snapshot) -> bool {
        match change {
            ClusterChange::NodeAdded(_) => true,
            ClusterChange::PodFreed(other, _) => {
                let same = |own: &crate::model::ClaimUse| other.claims.contains(own);
                other.namespace == pod.namespace
                    && (shares_disk(pod, other) || pod.claims.iter().any(same))
            }
            ClusterChange::Claim(claim, None) => names_claim(pod, claim),
            _ => false,
        }
    }
}

/// Whether a pod mounts a claim.
pub(super) fn names_claim(pod: &PodInfo, claim: &PersistentVolumeClaim) -> bool {
    claim.metadata.namespace.as_deref() == Some(&pod.namespace)
        && pod.claims.iter().any(|used| Some(&used.name) == claim.metadata.name.as_ref())
}
