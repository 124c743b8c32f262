//! What changed in the cluster, as far as it could help a pod that waits.

use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::{CSIDriver, CSINode, CSIStorageCapacity, StorageClass, VolumeAttachment};

use crate::model::{NodeInfo, PodInfo};

/// Something in the cluster changed that could help a pod.
pub enum ClusterChange<'c> {
    /// A new node.
    NodeAdded(&'c NodeInfo),
    /// A node, and what it was before.
    NodeUpdated(&'c NodeInfo, &'c Node),
    /// A node is gone (spreading may be easier now).
    NodeRemoved,
    /// A pod came to be on a node.
    PodAssigned(&'c PodInfo),
    /// A pod on a node has other labels: what it is now, and was.
    PodRelabelled(&'c PodInfo, &'c PodInfo),
    /// A pod on a node needs less: what it is now, and was.
    PodShrunk(&'c PodInfo, &'c PodInfo),
    /// A pod is gone from its node (as it is without it, where it is still there), or from one that it was promised.
    PodFreed(&'c PodInfo, Option<&'c NodeInfo>),
    /// A gang has one more pod.
    GangGrew(&'c PodInfo),
    /// A namespace's labels changed.
    Namespace,
    /// A claim is new or changed; what it was before.
    Claim(&'c PersistentVolumeClaim, Option<&'c PersistentVolumeClaim>),
    /// A volume is new or changed.
    Volume(&'c PersistentVolume),
    /// A storage class is new or changed; what it was before.
    StorageClass(&'c StorageClass, Option<&'c StorageClass>),
    /// A node's CSI drivers are new or changed; what they were before.
    CsiNode(&'c CSINode, Option<&'c CSINode>),
    /// A CSI driver changed.
    CsiDriver(&'c CSIDriver),
    /// What a driver has left is new or changed.
    Capacity(&'c CSIStorageCapacity),
    /// A volume is attached no more.
    Detached(&'c VolumeAttachment),
}

impl<'c> ClusterChange<'c> {
}
