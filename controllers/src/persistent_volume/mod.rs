//! Claims and volumes find each other, and part: binding, provisioning of the built-in classes, reclaiming.
//!
//! A binding is two pointers, written one after the other: the volume's `claimRef` first, then the claim's `volumeName`
//! with the annotation `pv.kubernetes.io/bind-completed`. Since `claimRef` holds one claim, whoever writes it first has
//! the volume; every later step can be repeated. A plan holds one write; what it made of the object is put before the
//! cache's version ([`newest`]) and planned upon again, until there is nothing to do.
//!
//! [`matching`] says which volume suits a claim, [`provision`] what a built-in class makes, [`plan`] what is next.
//! Volumes with a claim that waits for its first consumer are chosen by the scheduler, which writes `claimRef` or names a
//! node in the annotation `volume.kubernetes.io/selected-node`.
//!
//! The data of a built-in volume is removed by the agents of the nodes that hold it (`balsa_api::builtin_storage`); the
//! object goes after the data.
//!
//! Limits: volumes are not recycled; of volumes that nobody provisioned none is deleted (`VolumeFailedDelete`).

pub mod execute;
pub mod initialized;
pub mod newest;
pub mod observe;
pub mod plan;
pub mod provision;
#[cfg(test)]
mod tests;

pub use balsa_api::volume_matching::{self as matching, BIND_COMPLETED, BOUND_BY_CONTROLLER, SELECTED_NODE, annotation};
pub use execute::PersistentVolumes;

/// On a volume: who provisioned it.
pub const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";
/// On a claim: who is to provision it.
pub const PROVISIONER: [&str; 2] =
    ["volume.kubernetes.io/storage-provisioner", "volume.beta.kubernetes.io/storage-provisioner"];
/// On a volume: its size before it was expanded.
pub const SIZE_BEFORE: &str = "volume.alpha.kubernetes.io/pre-resize-capacity";
/// Finalizer of a volume that we provisioned: its data is there.
pub const DATA_FINALIZER: &str = "kubernetes.io/pv-controller";
