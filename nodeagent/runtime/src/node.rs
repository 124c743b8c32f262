//! What the seam says of the node as a whole: its groups, its disks, the images that are its own.

use std::collections::BTreeSet;

use super::ImageInfo;

/// The groups of a node: what is shared out among the pods of one is decided there.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// Directly below the node's own group.
    #[default]
    Guaranteed,
    /// Those that asked for something.
    Burstable,
    /// Those that asked for nothing.
    BestEffort,
}

/// Limits of all pods of the node together.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeGroup {
    /// Bytes; `None`: the machine's.
    pub memory_limit: Option<u64>,
    /// cgroup CPU shares (v1 scale) of the node.
    pub cpu_shares: u64,
    /// cgroup CPU shares of its burstable pods.
    pub burstable_shares: u64,
    /// Processes and threads; `None`: no limit.
    pub pids_limit: Option<u64>,
}

/// What a file system has.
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

/// What lies on a disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Occupied {
    /// Bytes.
    pub bytes: u64,
    /// Inodes.
    pub inodes: u64,
}

/// Images of the engine, as far as this node may remove them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OwnImages {
    /// Those that it fetched (or all, where the engine is its own).
    pub images: Vec<ImageInfo>,
    /// Identifiers of images that a container has, whoever made it.
    pub used: BTreeSet<String>,
}
