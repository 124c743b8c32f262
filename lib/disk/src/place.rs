//! Where a disk is. Commands on any system need this much.

use std::path::{Path, PathBuf};

/// Where the engine's machine has the disks mounted.
pub const MOUNTS: &str = "/run/balsa-disks";
/// Beside the disks of a node: its tmpfs for Secrets. No volume can have this name.
pub const SECRETS: &str = ".secrets";
const IMAGE: &str = "balsa-disk.img";
/// In a node's folder: the volumes' folders, and the homes of their disks.
const VOLUMES: &str = "local-volumes";
pub(crate) const DISKS: &str = "disks";

/// The place of a disk, which need not exist.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Disk {
    /// The folder that it replaces.
    pub folder: PathBuf,
    /// The folder with its image. Neither a pod nor an imported snapshot can write there.
    pub home: PathBuf,
}

impl Disk {
    /// `node` is the node's folder.
    pub fn of_volume(node: &Path, handle: impl AsRef<Path>) -> Self {
        Self { folder: node.join(VOLUMES).join(&handle), home: node.join(DISKS).join(&handle) }
    }

    /// Inside the store's folder, so that a repair sets it aside with that.
    pub fn of_store(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), home: folder.join("disk") }
    }

    /// The store's name, or the volume's handle.
    pub fn name(&self) -> String {
        self.folder.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    pub fn is_of_store(&self) -> bool {
        self.home.starts_with(&self.folder)
    }

    pub(crate) fn image(&self) -> PathBuf {
        self.home.join(IMAGE)
    }

    pub fn exists(&self) -> bool {
        self.image().exists()
    }
}
