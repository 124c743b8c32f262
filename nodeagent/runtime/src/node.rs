//! Node-level types of the runtime interface: cgroups, disks and removable images.

use std::collections::BTreeSet;

use super::ImageInfo;

/// The QoS cgroups of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// Directly below the node's own group.
    #[default]
    Guaranteed,
    /// Pods with some requests or limits.
    Burstable,
    /// Pods without requests or limits.
    BestEffort,
}

/// Limits of all pods of the node together.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeGroup {
    /// Bytes; `None`: the machine's.
    pub memory_limit: Option<u64>,
    /// Thousandths of a CPU; `None`: the machine's.
    pub cpu_limit_milli: Option<u64>,
    /// cgroup CPU shares (v1 scale) of the node.
    pub cpu_shares: u64,
    /// cgroup CPU shares of its burstable pods.
    pub burstable_shares: u64,
    /// Processes and threads; `None`: no limit.
    pub pids_limit: Option<u64>,
}

/// Capacity and free space of a file system.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Space {
    /// Bytes.
    pub capacity: u64,
    /// Bytes that a user may still write.
    pub available: u64,
    /// Inodes.
    pub inodes: u64,
    /// Inodes that are free.
    pub inodes_free: u64,
}

/// Disk usage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Occupied {
    /// Bytes.
    pub bytes: u64,
    /// Inodes.
    pub inodes: u64,
}

/// Reads and writes on one block device since a container started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskIo {
    /// `/dev/sda`, or `MAJOR:MINOR` where the kernel gives no name.
    pub device: String,
    /// Completed reads.
    pub reads: u64,
    /// Completed writes.
    pub writes: u64,
    /// Bytes read.
    pub read_bytes: u64,
    /// Bytes written.
    pub written_bytes: u64,
}

/// Images of the engine, as far as this node may remove them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OwnImages {
    /// Those that it fetched (or all, where the engine is its own).
    pub images: Vec<ImageInfo>,
    /// IDs of images used by any container, including those of other owners.
    pub used: BTreeSet<String>,
}
