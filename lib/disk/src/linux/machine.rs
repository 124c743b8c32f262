//! The mounts on the engine's machine, from which the engine gives disks to pods.
//!
//! They are outside the cluster's state: each container that mounts the state would get a copy of them, and keep the disk in use.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_host::machine::machine_process;
use nix::mount::{MntFlags, umount2};
use nix::sched::{CloneFlags, setns, unshare};

use crate::MOUNTS;

/// The folder with the mount points of a node's volumes.
pub fn mounts_of(cluster: &str, node: &str) -> PathBuf {
    Path::new(MOUNTS).join(cluster).join(node)
}

fn check(point: &Path) -> Result<()> {
    let climbs = point.components().any(|part| part == Component::ParentDir);
    ensure!(point.starts_with(MOUNTS) && !climbs, "{} is not a mount point of a disk", point.display());
    Ok(())
}

/// Runs on a thread in the mount namespace of the engine's machine.
pub fn enter<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    const REFUSED: &str = "this engine does not let containers mount on its machine";
    let namespace = File::open(machine_process().join("ns/mnt")).context(REFUSED)?;
    let inside = || {
        // A thread that shares its working directory with others may not change its mount namespace.
        unshare(CloneFlags::CLONE_FS).and_then(|()| setns(namespace, CloneFlags::CLONE_NEWNS)).context(REFUSED)?;
        work()
    };
    std::thread::scope(|scope| scope.spawn(inside).join()).map_err(|_| anyhow!("the thread that mounts has panicked"))?
}

/// Creates a mount point that only root can get to: every user may write to a volume. The caller is in the machine's namespace.
pub fn create_point(point: &Path) -> Result<()> {
    check(point)?;
    fs::create_dir_all(MOUNTS).with_context(|| format!("cannot create {MOUNTS}"))?;
    fs::set_permissions(MOUNTS, fs::Permissions::from_mode(0o700))?;
    Ok(fs::create_dir_all(point)?)
}

/// Removing the mount point also ends the mount's copies in other namespaces.
pub(crate) fn unmount(point: &Path) -> Result<()> {
    check(point)?;
    while umount2(point, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW).is_ok() {}
    match fs::remove_dir(point) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other.with_context(|| format!("cannot unmount {}", point.display())),
    }
}

/// The paths in a folder; none if it does not exist.
pub(crate) fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    match fs::read_dir(folder) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(Vec::new()),
        other => other.with_context(|| format!("cannot read {}", folder.display()))?.map(|entry| Ok(entry?.path())).collect(),
    }
}

/// Unmounts the disks and Secrets of a cluster that has been stopped. The caller is in the machine's namespace.
pub fn unmount_all(cluster: &str) -> Result<()> {
    let folder = Path::new(MOUNTS).join(cluster);
    for node in entries(&folder)? {
        entries(&node)?.iter().try_for_each(|point| unmount(point))?;
        fs::remove_dir(node)?;
    }
    fs::remove_dir(folder).ok();
    Ok(())
}
