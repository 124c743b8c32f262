//! What pods use, as it was measured, and what they asked for. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;

use super::signal::Resource;
use crate::env::resources;
use crate::view;

/// Bytes and inodes on a disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Disk {
    /// Bytes.
    pub bytes: i64,
    /// Inodes.
    pub inodes: i64,
}

/// Of one container. What was not measured is zero.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContainerUse {
    /// Working set, bytes.
    pub memory: i64,
    /// What it wrote into its own root file system.
    pub root: Disk,
    /// Its log.
    pub log: Disk,
}

/// Of one pod.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodUse {
    /// Working set of all of it, bytes.
    pub memory: i64,
    /// Processes and threads.
    pub pids: i64,
    /// Thousandths of a CPU.
    pub cpu_milli: i64,
    /// By name.
    pub containers: BTreeMap<String, ContainerUse>,
    /// Volumes on the node's disk that are the pod's own, by name.
    pub volumes: BTreeMap<String, Disk>,
}

/// A pod that runs, and what it uses; `None` where that could not be found out.
#[derive(Debug, Clone, PartialEq)]
pub struct Candidate {
    /// The pod, with the resources that it was given.
    pub pod: Arc<Pod>,
    /// What it uses.
    pub usage: Option<PodUse>,
}

/// Which parts of a pod lie on the disk that runs full.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parts {
    /// Containers' own root file systems.
    pub roots: bool,
    /// Logs and volumes.
    pub rest: bool,
}

impl Disk {
    fn plus(self, other: Self) -> Self {
        Self { bytes: self.bytes.saturating_add(other.bytes), inodes: self.inodes.saturating_add(other.inodes) }
    }
}

impl PodUse {
    /// What lies on a disk.
    pub fn disk(&self, parts: Parts) -> Disk {
        let containers = self.containers.values().map(|container| {
            let root = if parts.roots { container.root } else { Disk::default() };
            if parts.rest { root.plus(container.log) } else { root }
        });
        let volumes = self.volumes.values().copied().filter(|_| parts.rest);
        containers.chain(volumes).fold(Disk::default(), Disk::plus)
    }

    /// How much of a resource, in its own unit.
    pub fn of(&self, resource: Resource, parts: Parts) -> i64 {
        match resource {
            Resource::Memory => self.memory,
            Resource::Storage => self.disk(parts).bytes,
            Resource::Inodes => self.disk(parts).inodes,
            Resource::Pids => self.pids,
            Resource::Cpu => self.cpu_milli,
        }
    }
}

/// What the pod asked for, in the unit of [`PodUse::of`]. Nobody can ask for inodes or process identifiers.
pub fn requested(pod: &Pod, resource: Resource) -> i64 {
    let milli = resources::requests(pod).get(resource.as_str()).copied().unwrap_or(0);
    if resource == Resource::Cpu { milli } else { milli.saturating_add(999) / 1000 }
}

/// `spec.priority`; a pod without one has 0.
pub fn priority(pod: &Pod) -> i32 {
    view::spec(pod).priority.unwrap_or(0)
}
