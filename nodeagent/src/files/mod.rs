//! `--private-files`: the node has a file tree of its own, in which hostPath and local volumes are looked up.
//!
//! The tree is `host` in the state directory, with the [`table`]'s entries laid over it. They are not mounted there: a container
//! that mounts a parent path gets one more mount for each. So deleting or copying the state cannot reach the user's folders.
//!
//! This keeps nodes apart and the machine tidy. It is no security boundary: `/proc`, `/sys` and `/dev` are the machine's.

mod skeleton;
pub mod table;
#[cfg(test)]
mod tests;

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use crate::runtime::Propagation;
use crate::runtime::host::{follow_links, within};
use table::{Entry, Origin, Table, moved};

/// The kubelet's directory, as pods know it.
pub const KUBELET: &str = "/var/lib/kubelet";
/// The kernel's interfaces.
const KERNEL: [&str; 3] = ["/proc", "/sys", "/dev"];
/// What a node reads from the machine, if that has it.
const READ_ONLY: [&str; 4] = ["/lib/modules", "/usr/share/zoneinfo", "/etc/localtime", "/etc/timezone"];

/// The files of one node.
#[derive(Debug)]
pub struct NodeFiles {
    /// The machine's root directory, as this process reaches it.
    machine: PathBuf,
    table: Table,
}

impl NodeFiles {
    /// Creates what is missing of the tree in the state directory `state`, and of the folders that `mounts` name.
    pub fn open(machine: &Path, state: &Path, node: &str, mounts: &[Entry]) -> Result<Self> {
        let real = |path: &Path| moved(&within(machine, path), machine, Path::new("/"));
        let root = real(&state.join("host"));
        let mut files = Self { machine: machine.to_owned(), table: Table::new(root.clone()) };
        create_folders(&files.root(), 0o755).with_context(|| format!("cannot create {}", root.display()))?;
        warn_if_incomplete(skeleton::create(&files.root(), node));
        let kernel = KERNEL.map(|path| Entry::new(Origin::Machine, path, path));
        let read_only = READ_ONLY.map(|path| Entry { read_only: true, ..Entry::new(Origin::Machine, path, path) });
        let own = [Entry::new(Origin::Node, KUBELET, state.join("kubelet")), files.table.root.at(Path::new("/dev/shm"))];
        for entry in kernel.iter().chain(&read_only).chain(&own).chain(mounts) {
            let entry = Entry { node_path: files.follow(&entry.node_path), source: real(&entry.source), ..entry.clone() };
            let source = files.reach(&entry);
            if entry.origin != Origin::Machine {
                create_folders(&source, 0o755).with_context(|| format!("cannot create {}", entry.source.display()))?;
            }
            if source.exists() {
                files.table.add(entry);
            }
        }
        // The parents of mounts have to pass the type checks of hostPath volumes.
        for entry in files.table.below(Path::new("/")) {
            files.provide_mount_point(entry);
        }
        Ok(files)
    }

    /// Copies the name resolution, the root certificates and the shell of the agent's container into the tree.
    pub fn copy_from_agent(&self) {
        warn_if_incomplete(skeleton::copy_from(Path::new("/"), &self.root()));
    }

    /// The tree without the table's entries, as this process reaches it.
    pub fn root(&self) -> PathBuf {
        self.reach(&self.table.root)
    }

    /// An entry's source, as this process reaches it.
    pub fn reach(&self, entry: &Entry) -> PathBuf {
        moved(&entry.source, Path::new("/"), &self.machine)
    }

    /// A path of the node, as this process reaches it.
    pub fn path(&self, path: impl AsRef<Path>) -> PathBuf {
        self.reach(&self.locate(path.as_ref()))
    }

    /// The same for the agent's own writes. They go beneath a read-only mount, not into it.
    pub fn writable_path(&self, path: &Path) -> PathBuf {
        let found = self.locate(path);
        if found.read_only { within(&self.root(), path) } else { self.reach(&found) }
    }

    /// The target of every link is a path of the node, also if the link is in a user's folder.
    fn follow(&self, path: &Path) -> PathBuf {
        follow_links(path, |link| fs::read_link(self.reach(&self.table.around(link).at(link))).ok())
    }

    /// Where a path of the node is. It need not exist.
    pub fn locate(&self, path: &Path) -> Entry {
        let path = self.follow(path);
        let found = self.table.around(&path).at(&path);
        if found.origin == Origin::Machine && !self.reach(&found).exists() { self.table.root.at(&path) } else { found }
    }

    /// [`Self::locate`] for a path that the engine will mount. It would follow the rest of a loop of links on the machine.
    pub fn locate_volume(&self, path: &Path) -> io::Result<Entry> {
        let found = self.locate(path);
        if found.node_path.ancestors().any(|part| self.reach(&self.table.around(part).at(part)).is_symlink()) {
            return Err(rustix::io::Errno::LOOP.into());
        }
        if found.read_only && !self.reach(&found).exists() {
            return Err(io::Error::other("it does not exist, and is in a read-only mount of the node"));
        }
        Ok(found)
    }

    /// A `subPath` of a volume, or with an empty one the volume. Missing folders get the volume's mode.
    pub fn locate_sub_path(&self, volume: &Path, sub_path: &str) -> io::Result<Entry> {
        let volume = self.locate_volume(volume)?;
        let found = self.locate_volume(&volume.node_path.join(sub_path))?;
        if !found.node_path.starts_with(&volume.node_path) {
            return Err(io::Error::other("a link leads out of the volume"));
        }
        let mode = fs::metadata(self.reach(&volume)).map_or(0o755, |volume| volume.permissions().mode());
        create_folders(&self.reach(&found), mode)?;
        Ok(found)
    }

    /// What a container has to mount to see `top` with everything below it: `top` first, each with the propagation that it gets.
    pub fn mounts(&self, top: &Entry, wanted: Option<Propagation>) -> Vec<Entry> {
        // Mounts below a Bidirectional one would appear on the machine, inside the state. So it either has none below it, or is
        // HostToContainer. CSI drivers need the former.
        let is_for_drivers = |path: &Path| wanted == Some(Propagation::Bidirectional) && path.starts_with(KUBELET);
        let mut inner = self.table.below(&top.node_path);
        inner.retain(|entry| !entry.node_path.parent().is_some_and(is_for_drivers) && self.provide_mount_point(entry));
        let granted = |entry: &Entry| {
            let is_parent = inner.iter().any(|other| *other != entry && other.node_path.starts_with(&entry.node_path));
            let wanted = if is_parent { wanted.and(Some(Propagation::HostToContainer)) } else { wanted };
            Entry { propagation: entry.grants(wanted), ..entry.clone() }
        };
        std::iter::once(top).chain(inner.iter().copied()).map(granted).collect()
    }

    /// Whether an entry can be mounted in the one around it. The engine cannot create a mount point in a read-only volume.
    fn provide_mount_point(&self, entry: &Entry) -> bool {
        let Some(parent) = entry.node_path.parent() else { return false };
        let Ok(source) = fs::metadata(self.reach(entry)) else { return false };
        let outer = self.table.around(parent);
        let point = within(&self.reach(outer), &moved(&entry.node_path, &outer.node_path, Path::new("/")));
        if !point.exists() && !outer.read_only && outer.origin != Origin::Machine {
            let created = if source.is_dir() { create_folders(&point, 0o755) } else { write(&point, b"") };
            if let Err(error) = created {
                tracing::warn!(path = %entry.node_path.display(), %error, "cannot create a mount point");
            }
        }
        fs::metadata(point).is_ok_and(|point| point.is_dir() == source.is_dir())
    }
}

/// A pod may have put a file in the place of a folder. The node has to start, so that another pod can repair that.
fn warn_if_incomplete(created: io::Result<()>) {
    if let Err(error) = created {
        tracing::warn!(%error, "cannot create all of the node's usual files");
    }
}

/// Creates the missing folders of a path with exactly this mode.
fn create_folders(path: &Path, mode: u32) -> io::Result<()> {
    let missing = Vec::from_iter(path.ancestors().take_while(|folder| fs::symlink_metadata(folder).is_err()));
    for folder in missing.iter().rev() {
        fs::create_dir_all(folder)?;
        fs::set_permissions(folder, fs::Permissions::from_mode(mode))?;
    }
    Ok(())
}

/// Writes in place, because containers may have the file mounted.
fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    create_folders(path.parent().unwrap_or(path), 0o755)?;
    fs::write(path, content)
}
