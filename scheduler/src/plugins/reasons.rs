//! The reasons of a refusal that `why` tells apart. Each is defined once, in Kubernetes' words.

pub const POD_AFFINITY: &str = "node(s) didn't match pod affinity rules";
pub const EXISTING_ANTI_AFFINITY: &str = "node(s) didn't satisfy existing pods anti-affinity rules";
pub const VOLUME_COUNT: &str = "node(s) exceed max volume count";
/// Follows the driver's name.
pub const NO_DRIVER: &str = " CSI driver is not installed on the node";
pub const DISK_IN_USE: &str = "node(s) had no available disk";
pub const CLAIM_IN_USE: &str =
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod";
pub const NO_VOLUME: &str = "node(s) didn't find available persistent volumes to bind";
pub const NO_SPACE: &str = "node(s) did not have enough free storage";
pub const UNBOUND_CLAIM: &str = "pod has unbound immediate PersistentVolumeClaims";
