//! The volumes of the class `chaos`: each is a disk of `balsa_disk`, which stays mounted until it is deleted or the cluster stops.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use balsa_api::builtin_storage::{CHAOS_DISK, NODE_LOCAL};
use balsa_disk::{DEVICE_RULES, Disk, FILES, machine};
use balsa_process::task;
use k8s_openapi::api::core::v1::CSIPersistentVolumeSource;

use crate::docker::helper;

/// Between two looks at a disk that a fault has.
const POLL: Duration = Duration::from_millis(100);
/// After so many looks the pod's status says why it waits.
const MAX_POLLS: usize = 100;

pub fn has_disk(csi: &CSIPersistentVolumeSource) -> bool {
    let attribute = csi.volume_attributes.as_ref().and_then(|attributes| attributes.get(CHAOS_DISK));
    csi.driver == NODE_LOCAL && attribute.is_some_and(|value| value == "true")
}

/// A volume that has a disk.
#[derive(Debug, Clone)]
pub struct Request {
    pub handle: String,
    /// In bytes. It counts only when the disk is made.
    pub size: i64,
}

/// Those of one node.
pub struct ChaosDisks {
    state: PathBuf,
    mounts: PathBuf,
    cluster: String,
    socket: PathBuf,
}

impl ChaosDisks {
    /// `on_machine` is the cluster's name there, `state` the node's folder, and `socket` the engine's.
    pub fn new(cluster: &str, on_machine: &str, node: &str, state: &Path, socket: &Path) -> Self {
        Self {
            state: state.to_owned(),
            mounts: machine::mounts_of(on_machine, node),
            cluster: cluster.to_owned(),
            socket: socket.to_owned(),
        }
    }

    /// Mounts the disk unless it is mounted and works. Returns the path of its files on the engine's machine.
    pub async fn provide(&self, request: &Request) -> Result<PathBuf> {
        let Request { handle, size } = request;
        let point = self.mounts.join(handle);
        if !self.is_mounted(handle).await? {
            let words = vec![
                "mount-disk".to_owned(),
                format!("--node-folder={}", self.state.display()),
                format!("--handle={handle}"),
                format!("--size={size}"),
                format!("--at={}", point.display()),
            ];
            let output = helper::run(&self.socket, &self.cluster, words, &DEVICE_RULES).await?;
            ensure!(self.is_mounted(handle).await?, "its disk was not mounted: {}", output.trim());
        }
        Ok(point.join(FILES))
    }

    async fn is_mounted(&self, handle: &str) -> Result<bool> {
        for _ in 0..MAX_POLLS {
            let disk = Disk::of_volume(&self.state, handle);
            let point = self.mounts.join(handle);
            let look = move || disk.try_lock()?.map(|locked| locked.is_published(&point)).transpose();
            if let Some(is_mounted) = task::spawn_blocking(look).await?? {
                return Ok(is_mounted);
            }
            tokio::time::sleep(POLL).await;
        }
        anyhow::bail!("a fault has its disk, or its files are being moved there")
    }
}
