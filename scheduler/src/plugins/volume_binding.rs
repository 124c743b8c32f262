//! Gives pods nodes that their volumes can follow them to, and claims that waited for a pod their volume.
//!
//! A claim of a class with `WaitForFirstConsumer` is bound when its first pod has a node: to an existing volume that
//! reaches the node, or else by provisioning one, which is asked for by the annotation
//! `volume.kubernetes.io/selected-node` on the claim. The pod is bound when all its claims are.

mod find;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};

use self::find::{Found, find};
use super::reasons::UNBOUND_CLAIM;
use super::volume_restrictions::names_claim;
use crate::framework::{
    ClusterChange, EnqueueExtensions, Filter, Plugin, PostBind, PreBind, PreFilter, PreFiltered, Progress, Reason,
    Refusal, Request, Reserve, Verdict,
};
use crate::model::storage::{
    BOUND_BY_CONTROLLER, Reservation, SELECTED_NODE, annotation, class_of_claim, is_bound, key_of, volume_of_claim,
};
use crate::model::{NodeInfo, PodInfo, Snapshot};

/// The plugin with its argument.
#[derive(Debug)]
pub(crate) struct VolumeBinding {
    /// How long a pod waits for its claims to be bound.
    pub bind_timeout: Duration,
}

impl Default for VolumeBinding {
    fn default() -> Self {
        Self { bind_timeout: Duration::from_secs(600) }
    }
}

impl Plugin for VolumeBinding {
    fn name(&self) -> &'static str {
        "VolumeBinding"
    }
}

/// A pod's claims, by what is to be done about them.
#[derive(Debug, Default)]
struct Claims {
    bound: Vec<Arc<PersistentVolumeClaim>>,
    /// To be bound when the pod has a node; the smallest first.
    delayed: Vec<Arc<PersistentVolumeClaim>>,
}

fn made_for(claim: &PersistentVolumeClaim, pod: &PodInfo) -> bool {
    balsa_api::pod::is_controlled_by(&claim.metadata, &pod.uid)
}

/// Whether the volume of a claim does not exist any more.
pub(crate) fn is_lost(claim: &PersistentVolumeClaim) -> bool {
    claim.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Lost")
}

fn claims(pod: &PodInfo, snapshot: &Snapshot) -> Result<Claims, String> {
    let storage = &snapshot.storage;
    let mut claims = Claims::default();
    let mut immediate = false;
    for used in &pod.claims {
        let name = &used.name;
        let Some(claim) = storage.claim(&pod.namespace, name) else {
            return Err(match used.ephemeral {
                true => format!("waiting for ephemeral volume controller to create the persistentvolumeclaim \"{name}\""),
                false => format!("persistentvolumeclaim \"{name}\" not found"),
            });
        };
        if is_lost(claim) {
            let volume = volume_of_claim(claim);
            return Err(format!("persistentvolumeclaim \"{name}\" bound to non-existent persistentvolume \"{volume}\""));
        }
        if claim.metadata.deletion_timestamp.is_some() {
            return Err(format!("persistentvolumeclaim \"{name}\" is being deleted"));
        }
        if used.ephemeral && !made_for(claim, pod) {
            let namespace = &pod.namespace;
            let pod = &pod.name;
            return Err(format!("PVC {namespace}/{name} was not created for pod {namespace}/{pod} (pod is not owner)"));
        }
        if is_bound(claim) {
            claims.bound.push(claim.clone());
            continue;
        }
        let class = storage.class(class_of_claim(claim));
        let waits = class.is_some_and(|class| class.volume_binding_mode.as_deref() == Some("WaitForFirstConsumer"));
        if waits && volume_of_claim(claim).is_empty() {
            claims.delayed.push(claim.clone());
        } else {
            immediate = true;
        }
    }
    if immediate {
        return Err(UNBOUND_CLAIM.to_owned());
    }
    claims.delayed.sort_by_key(|claim| find::size(claim));
    Ok(claims)
}

struct Reaching<'s> {
    claims: Claims,
    snapshot: &'s Snapshot,
}

impl PreFilter for VolumeBinding {
    fn pre_filter<'s>(&'s self, pod: &'s PodInfo, snapshot: &'s Snapshot) -> PreFiltered<'s> {
        if pod.claims.is_empty() {
            return PreFiltered::Skip;
        }
        match claims(pod, snapshot) {
            Ok(claims) => PreFiltered::Check(Box::new(Reaching { claims, snapshot })),
            Err(why) => PreFiltered::Reject(Refusal::unresolvable(why)),
        }
    }
}

impl Filter for Reaching<'_> {
    fn filter(&self, node: &NodeInfo) -> Verdict {
        match find(&self.claims, node, &self.snapshot.storage) {
            Ok(_) => Ok(()),
            Err(reasons) => {
                let reasons = reasons.into_iter().map(Reason::from).collect();
                Err(Refusal { resolvable: false, reasons })
            }
        }
    }
}

/// The volume, given to the claim.
fn given(volume: &PersistentVolume, claim: &PersistentVolumeClaim) -> PersistentVolume {
    let mut volume = volume.clone();
    let by_person = balsa_api::volume_matching::is_bound_to(&volume, claim);
    let spec = volume.spec.get_or_insert_default();
    spec.claim_ref = Some(balsa_api::volume_matching::reference(claim));
    if !by_person {
        let annotations = volume.metadata.annotations.get_or_insert_default();
        annotations.entry(BOUND_BY_CONTROLLER.to_owned()).or_insert_with(|| "yes".to_owned());
    }
    volume
}

fn selected(claim: &PersistentVolumeClaim, node: &str) -> PersistentVolumeClaim {
    let mut claim = claim.clone();
    let annotations = claim.metadata.annotations.get_or_insert_default();
    annotations.insert(SELECTED_NODE.to_owned(), node.to_owned());
    claim
}

impl Reserve for VolumeBinding {
    fn reserve(&self, pod: &PodInfo, node: &str, snapshot: &mut Snapshot) -> Verdict {
        if pod.claims.is_empty() {
            return Ok(());
        }
        let claims = claims(pod, snapshot).map_err(Refusal::unresolvable)?;
        if claims.delayed.is_empty() {
            return Ok(());
        }
        let Some(info) = snapshot.node(node) else { return Ok(()) };
        let Found { bindings, provisions } = find(&claims, info, &snapshot.storage).map_err(|reasons| Refusal {
            resolvable: false,
            reasons: reasons.into_iter().map(Reason::from).collect(),
        })?;
        let volumes = bindings.iter().map(|(volume, claim)| (Arc::new(given(volume, claim)), key_of(&claim.metadata)));
        let reservation = Reservation {
            node: node.to_owned(),
            volumes: volumes.collect(),
            claims: provisions.iter().map(|claim| Arc::new(selected(claim, node))).collect(),
            written: false,
        };
        snapshot.storage.reserve(pod.uid.clone(), reservation);
        Ok(())
    }

    fn unreserve(&self, pod: &PodInfo, _: &str, snapshot: &mut Snapshot) {
        snapshot.storage.release(&pod.uid);
    }
}

impl PreBind for VolumeBinding {
    fn pre_bind(&self, pod: &PodInfo, _: &str, snapshot: &Snapshot) -> Vec<Request> {
        let Some(reservation) = snapshot.storage.reservation(&pod.uid) else { return Vec::new() };
        let volumes = reservation.volumes.iter().map(|(volume, _)| Request::Volume(volume.clone()));
        volumes.chain(reservation.claims.iter().map(|claim| Request::Claim(claim.clone()))).collect()
    }

    fn progress(&self, pod: &PodInfo, node: &str, snapshot: &Snapshot) -> Progress {
        let storage = &snapshot.storage;
        let Some(reservation) = storage.reservation(&pod.uid) else { return Progress::Done };
        if !reservation.written {
            return Progress::Waiting;
        }
        for (volume, claim) in &reservation.volumes {
            let name = volume.metadata.name.as_deref().unwrap_or_default();
            let Some(real) = storage.real_volume(name) else {
                return Progress::Failed(format!("binding volumes: failed to check binding: could not find v1.PersistentVolume \"{name}\""));
            };
            let reference = real.object.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
            if reference.is_none_or(|reference| reference.uid.as_deref().unwrap_or_default().is_empty()) {
                return Progress::Failed(format!("binding volumes: ClaimRef got reset for pv \"{name}\""));
            }
            match storage.real_claim(claim) {
                None => {
                    let (namespace, name) = claim;
                    return Progress::Failed(format!("binding volumes: could not find v1.PersistentVolumeClaim \"{namespace}/{name}\""));
                }
                Some(claim) if is_bound(claim) => {}
                Some(_) => return Progress::Waiting,
            }
        }
        for claim in &reservation.claims {
            let name = claim.metadata.name.as_deref().unwrap_or_default();
            let Some(real) = storage.real_claim(&key_of(&claim.metadata)) else {
                return Progress::Failed(format!("binding volumes: could not find v1.PersistentVolumeClaim \"{}/{name}\"", pod.namespace));
            };
            // The provisioner takes the annotation away where it cannot do it there.
            if !is_bound(real) && annotation(&real.metadata, SELECTED_NODE) != Some(node) {
                return Progress::Failed(format!("binding volumes: provisioning failed for PVC \"{name}\""));
            }
            let volume = storage.real_volume(volume_of_claim(real));
            if let (Some(volume), Some(info)) = (volume, snapshot.node(node))
                && !volume.reaches(info)
            {
                let volume = volume_of_claim(real);
                return Progress::Failed(format!("binding volumes: pv \"{volume}\" node affinity doesn't match node \"{node}\""));
            }
            if !is_bound(real) {
                return Progress::Waiting;
            }
        }
        Progress::Done
    }

    fn timeout(&self) -> Duration {
        self.bind_timeout
    }
}

impl PostBind for VolumeBinding {
    fn post_bind(&self, pod: &PodInfo, _: &str, snapshot: &mut Snapshot) {
        snapshot.storage.release(&pod.uid);
    }
}

impl EnqueueExtensions for VolumeBinding {
    fn may_help(&self, pod: &PodInfo, change: &ClusterChange<'_>, snapshot: &Snapshot) -> bool {
        let classes = || -> BTreeSet<&str> {
            let claims = pod.claims.iter().filter_map(|used| snapshot.storage.claim(&pod.namespace, &used.name));
            claims.map(|claim| class_of_claim(claim)).collect()
        };
        match change {
            ClusterChange::NodeAdded(_) | ClusterChange::Volume(_) => true,
            ClusterChange::NodeUpdated(node, old) => Some(&*node.labels) != old.metadata.labels.as_ref(),
            ClusterChange::Claim(claim, _) => names_claim(pod, claim),
            ClusterChange::StorageClass(class, old) => {
                old.is_none_or(|old| old.allowed_topologies != class.allowed_topologies)
            }
            ClusterChange::Capacity(capacity) => classes().contains(capacity.storage_class_name.as_str()),
            ClusterChange::CsiDriver(_) => true,
            _ => false,
        }
    }
}
