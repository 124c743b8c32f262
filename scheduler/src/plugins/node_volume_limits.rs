//! Keeps pods off nodes to which a CSI driver can attach no more volumes, or which lack a driver that must be there.

use std::collections::{BTreeMap, BTreeSet};

use super::reasons;
use crate::framework::{ClusterChange, EnqueueExtensions, Filter, Plugin, PreFilter, PreFiltered, Refusal, Verdict};
use crate::model::storage::{class_of_claim, volume_of_claim};
use crate::model::{NodeInfo, PodInfo, Snapshot};

pub(super) struct NodeVolumeLimits;

/// (driver, handle)
type Handle = (String, String);

impl Plugin for NodeVolumeLimits {
    fn name(&self) -> &'static str {
        "NodeVolumeLimits"
    }
}

/// The CSI volume behind a claim; one that is still to be provisioned has a handle of its own.
fn handle(namespace: &str, claim: &str, snapshot: &Snapshot) -> Option<Handle> {
    let storage = &snapshot.storage;
    let object = storage.claim(namespace, claim)?;
    if let Some(volume) = storage.volume(volume_of_claim(object)) {
        let csi = volume.object.spec.as_ref()?.csi.as_ref()?;
        return Some((csi.driver.clone(), csi.volume_handle.clone()));
    }
    let class = storage.class(class_of_claim(object))?;
    Some((class.provisioner.clone(), format!("claim {namespace}/{claim}")))
}

fn handles(pod: &PodInfo, snapshot: &Snapshot) -> BTreeSet<Handle> {
    pod.claims.iter().filter_map(|used| handle(&pod.namespace, &used.name, snapshot)).collect()
}

struct Attaching<'s> {
    wanted: BTreeSet<Handle>,
    snapshot: &'s Snapshot,
}

impl PreFilter for NodeVolumeLimits {
    fn pre_filter<'s>(&'s self, pod: &'s PodInfo, snapshot: &'s Snapshot) -> PreFiltered<'s> {
        if pod.claims.is_empty() {
            return PreFiltered::Skip;
        }
        match handles(pod, snapshot) {
            wanted if wanted.is_empty() => PreFiltered::Skip,
            wanted => PreFiltered::Check(Box::new(Attaching { wanted, snapshot })),
        }
    }
}

impl Attaching<'_> {
    /// A driver of the pod's volumes that has `preventPodSchedulingIfMissing` and is not on the node.
    fn missing_driver(&self, node: &NodeInfo) -> Option<&str> {
        let storage = &self.snapshot.storage;
        let installed = storage.csi_node(&node.name);
        self.wanted.iter().map(|(driver, _)| driver.as_str()).find(|name| {
            let is_required = storage.driver(name).is_some_and(|driver| driver.spec.prevent_pod_scheduling_if_missing == Some(true));
            is_required && !installed.into_iter().flat_map(|csi| &csi.spec.drivers).any(|driver| driver.name == *name)
        })
    }
}

impl Filter for Attaching<'_> {
    fn filter(&self, node: &NodeInfo) -> Verdict {
        if let Some(driver) = self.missing_driver(node) {
            return Err(Refusal::resolvable(format!("{driver}{}", reasons::NO_DRIVER)));
        }
        let storage = &self.snapshot.storage;
        let drivers = storage.csi_node(&node.name).into_iter().flat_map(|csi| &csi.spec.drivers);
        let limits: BTreeMap<&str, i64> = drivers
            .filter_map(|driver| Some((driver.name.as_str(), i64::from(driver.allocatable.as_ref()?.count?))))
            .collect();
        if limits.is_empty() {
            return Ok(());
        }
        let mut attached: BTreeSet<Handle> =
            node.pods.values().flat_map(|pod| handles(pod, self.snapshot)).collect();
        attached.extend(storage.attachments(&node.name).filter_map(|attachment| {
            let name = attachment.spec.source.persistent_volume_name.as_ref()?;
            let csi = storage.volume(name)?.object.spec.as_ref()?.csi.as_ref()?;
            Some((attachment.spec.attacher.clone(), csi.volume_handle.clone()))
        }));
        for (driver, limit) in limits {
            let of = |handles: &mut dyn Iterator<Item = &Handle>| {
                i64::try_from(handles.filter(|(name, _)| name == driver).count()).unwrap_or(i64::MAX)
            };
            let new = of(&mut self.wanted.difference(&attached));
            if new > 0 && of(&mut attached.iter()).saturating_add(new) > limit {
                return Err(Refusal::resolvable(reasons::VOLUME_COUNT));
            }
        }
        Ok(())
    }
}

impl EnqueueExtensions for NodeVolumeLimits {
    fn may_help(&self, pod: &PodInfo, change: &ClusterChange<'_>, _: &Snapshot) -> bool {
        match change {
            ClusterChange::CsiNode(..) | ClusterChange::Detached(_) | ClusterChange::NodeAdded(_) => true,
            ClusterChange::CsiDriver(_) => true,
            ClusterChange::PodFreed(other, _) => !other.claims.is_empty(),
            ClusterChange::Claim(claim, _) => super::volume_restrictions::names_claim(pod, claim),
            ClusterChange::Volume(volume) => volume.spec.as_ref().is_some_and(|spec| spec.csi.is_some()),
            _ => false,
        }
    }
}
