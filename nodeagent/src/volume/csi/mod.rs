//! Volumes of CSI drivers: the node's side of the Container Storage Interface, as the kubelet does it.
//!
//! A driver is a pod. It makes itself known by a socket in the registry directory ([`registry`]); from then on its own
//! socket is called ([`client`]): a volume is staged once per node, published once per pod, and both are taken back in the
//! opposite order ([`mount`]). What a driver is told is in [`told`] (pure), what is asked of the API in [`objects`].
//!
//! ```text
//! ROOT/plugins_registry/NAME-reg.sock                             how a driver registers
//! ROOT/plugins/kubernetes.io/csi/DRIVER/HASH/globalmount          where a volume is staged
//! ROOT/pods/UID/volumes/kubernetes.io~csi/NAME/{mount,vol_data.json}
//! ```
//!
//! Drivers know ROOT as `/var/lib/kubelet`, because their manifests say so. Nodes that share a machine have one each: a
//! hostPath below `/var/lib/kubelet` means the node's own ([`Paths::of_host_path`]). What is published is found again on
//! the disk, so that an agent that was killed takes back what the one before it made.
//!
//! Limits: no block devices, no volume statistics.

pub mod client;
mod folder_watch;
pub mod mount;
pub mod objects;
pub mod registry;
#[cfg(test)]
mod tests;
pub mod told;

use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

/// What drivers call ROOT.
pub(super) const KNOWN_AS: &str = crate::files::KUBELET;

/// Where the node keeps what drivers see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Paths {
    root: PathBuf,
}

fn hex(text: &str) -> String {
    Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}

impl Paths {
    /// With this ROOT, the same path here and on the engine's host.
    pub fn new(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    /// ROOT.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Where registration sockets appear.
    pub fn registry(&self) -> PathBuf {
        self.root.join("plugins_registry")
    }

    /// Where a volume is staged.
    pub fn staging(&self, driver: &str, handle: &str) -> PathBuf {
        self.root.join("plugins/kubernetes.io/csi").join(driver).join(hex(handle)).join("globalmount")
    }

    /// UIDs of pods that have something of CSI drivers.
    pub fn pods(&self) -> Vec<String> {
        let entries = std::fs::read_dir(self.root.join("pods")).into_iter().flatten().flatten();
        entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
    }

    /// All that a pod has of CSI drivers.
    pub fn of_pod(&self, uid: &str) -> PathBuf {
        self.root.join("pods").join(uid).join("volumes/kubernetes.io~csi")
    }

    /// Where a volume is published for a pod.
    pub fn target(&self, uid: &str, name: &str) -> PathBuf {
        self.of_pod(uid).join(name).join("mount")
    }

    /// A path below ROOT as drivers know it.
    pub fn for_driver(&self, path: &Path) -> String {
        let known = path.strip_prefix(&self.root).map(|below| Path::new(KNOWN_AS).join(below));
        known.as_deref().unwrap_or(path).to_string_lossy().into_owned()
    }

    /// A path that a driver or a hostPath volume names, as it is on the engine's host. One that leads up is left alone.
    pub fn of_host_path(&self, path: &Path) -> PathBuf {
        let climbs = path.components().any(|part| part == std::path::Component::ParentDir);
        match path.strip_prefix(KNOWN_AS) {
            Ok(below) if !climbs => self.root.join(below),
            _ => path.to_owned(),
        }
    }
}

/// The handle of a volume that exists for one pod only.
pub fn ephemeral_handle(uid: &str, volume: &str) -> String {
    format!("csi-{}", hex(&format!("{uid}{volume}")))
}

/// The name of the attachment of a volume to a node, as the controllers give it.
pub fn attachment_name(handle: &str, driver: &str, node: &str) -> String {
    format!("csi-{}", hex(&format!("{handle}{driver}{node}")))
}

/// The name of a volume in the node's status.
pub fn unique_name(driver: &str, handle: &str) -> String {
    format!("kubernetes.io/csi/{driver}^{handle}")
}
