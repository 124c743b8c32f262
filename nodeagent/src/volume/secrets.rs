//! The node's tmpfs for the volumes that hold Secrets and tokens, so that these reach no disk and no snapshot.
//!
//! It is mounted on the engine's machine beside the node's chaos disks, and goes with them when the cluster stops.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use balsa_disk::{MOUNTS, machine};
use k8s_openapi::api::core::v1::Volume;
use nix::mount::{MsFlags, mount};

use super::host::on_host;

/// Whether the kubelet keeps this kind in memory.
pub fn belongs_in_memory(volume: &Volume) -> bool {
    volume.secret.is_some() || volume.projected.is_some() || volume.downward_api.is_some()
}

/// Where this process reaches a pod's volume that the engine has at `path`.
pub fn reach(path: &Path) -> PathBuf {
    if path.starts_with(MOUNTS) { on_host(path) } else { path.to_owned() }
}

fn is_mount_point(path: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
    device(path).is_some_and(|own| Some(own) != path.parent().and_then(device))
}

/// Mounts it, unless an earlier agent has. Returns its path on the engine's machine.
pub fn provide(cluster: &str, node: &str) -> Result<PathBuf> {
    let point = machine::mounts_of(cluster, node).join(balsa_disk::SECRETS);
    machine::enter(|| {
        if is_mount_point(&point) {
            return Ok(());
        }
        machine::create_point(&point)?;
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(Some("tmpfs"), &point, Some("tmpfs"), flags, Some("mode=0700")).context("cannot mount a tmpfs")
    })?;
    ensure!(is_mount_point(&on_host(&point)), "the agent does not see what it has mounted at {}", point.display());
    Ok(point)
}
