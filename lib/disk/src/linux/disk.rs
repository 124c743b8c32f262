//! A disk's files in a cluster's state, and the changes to it, each under the disk's lock.

use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use balsa_host::machine::on_host;

use super::device::{Device, try_lock, wait};
use super::file_system::{self, FileSystem, PROBE};
use super::format::{self, MAX_SIZE};
use super::machine::{self, entries};
use crate::place::{DISKS, Disk};

/// Holds the path at which a volume's disk was last mounted on the machine.
const MOUNT_POINT: &str = "mount-point";
/// Is left in a volume's folder, so that a lost image is not taken for a new volume.
const MOVED: &str = "MOVED-TO-CHAOS-DISK";
/// The file by which commands recognize a store's data. A copy of it stays in the store's folder.
pub const MEMBER: &str = "MEMBER";

/// Copies [`Disk::folder`], without [`Disk::home`], to a path that does not exist yet.
pub type Fill = fn(&Disk, &Path) -> Result<()>;

impl Disk {
    /// Those with a home in a cluster's state, unless they were set aside.
    pub fn all(state: &Path) -> Result<Vec<Self>> {
        let stores = entries(&state.join("data"))?.into_iter().filter(|folder| folder.extension().is_none());
        let mut all = Vec::from_iter(stores.map(|folder| Self::of_store(&folder)));
        // An imported snapshot may have any files in the observer's folder.
        all.retain(|disk| disk.name().starts_with("store"));
        for node in entries(&state.join("nodes"))? {
            all.extend(entries(&node.join(DISKS))?.iter().filter_map(|home| Some(Self::of_volume(&node, home.file_name()?))));
        }
        all.retain(|disk| disk.home.is_dir());
        all.sort();
        Ok(all)
    }

    /// The number of its loop device, while it is mounted anywhere.
    pub fn device(&self) -> Option<u64> {
        Some(Device::find(&self.image()).ok()??.number())
    }

    pub fn try_lock(&self) -> Result<Option<Locked>> {
        let lock = fs::create_dir_all(&self.home).and_then(|()| File::create(self.home.join("lock")));
        let lock = lock.with_context(|| format!("cannot write to {}", self.home.display()))?;
        Ok(try_lock(&lock)?.then(|| Locked { disk: self.clone(), _lock: lock }))
    }

    /// Waits for the lock, but not for a long fault that has it.
    pub fn lock(&self) -> Result<Locked> {
        wait(&self.obstacle(), || self.try_lock())
    }

    /// For a disk that was listed earlier: `None` if its volume has been deleted since.
    pub fn lock_if_exists(&self) -> Result<Option<Locked>> {
        // Locking would make the home of a deleted disk again.
        let locked = wait(&self.obstacle(), || if self.exists() { Ok(self.try_lock()?.map(Some)) } else { Ok(Some(None)) })?;
        Ok(locked.filter(|_| self.exists()))
    }

    fn obstacle(&self) -> String {
        format!("a fault has the disk of {}", self.name())
    }

    /// Runs `work` on the path of the files, whether they are on the disk or still in the folder.
    pub fn with_files<T>(&self, work: impl FnOnce(&Path) -> T) -> Result<T> {
        if !self.exists() {
            return Ok(work(&self.folder));
        }
        let locked = self.lock()?;
        let file_system = locked.open()?;
        Ok(work(&file_system.files()))
    }

    /// Unmounts and deletes it.
    pub fn remove(&self) -> Result<()> {
        if !self.home.exists() {
            return Ok(());
        }
        let locked = self.lock()?;
        locked.unpublish()?;
        fs::remove_dir_all(&self.home).with_context(|| format!("cannot delete {}", self.home.display()))
    }
}

/// While it exists, no other process mounts the disk, and no container is created on it.
pub struct Locked {
    pub disk: Disk,
    _lock: File,
}

impl Locked {
    /// Unless the disk exists: makes it, with room for about `size` bytes, and moves the folder's files to it.
    pub fn create(&self, size: u64, fill: Fill) -> Result<()> {
        let Disk { folder, home } = &self.disk;
        if self.disk.exists() {
            return Ok(());
        }
        let note = folder.join(MOVED);
        ensure!(
            !note.exists(),
            "the volume's disk is gone: restore a snapshot, or delete {MOVED} in its directory to start empty"
        );
        ensure!(size <= MAX_SIZE, "a chaos disk has at most {}Gi: request less storage", MAX_SIZE >> 30);
        let draft = self.disk.image().with_extension("partial");
        write_image(&draft, size).with_context(|| format!("cannot write {}", draft.display()))?;
        let file_system = FileSystem::open(&draft)?;
        fs::create_dir(file_system.root().join("lost+found"))?;
        File::create(file_system.root().join(PROBE))?;
        fill(&self.disk, &file_system.files()).context("cannot move the files to their disk")?;
        file_system.sync()?;
        // From this rename on, the folder's files no longer count.
        fs::rename(&draft, self.disk.image())?;
        File::open(home)?.sync_all()?;
        for path in entries(folder)?.iter().filter(|path| *path != home && !path.ends_with(MEMBER)) {
            if fs::symlink_metadata(path)?.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }?;
        }
        if !self.disk.is_of_store() {
            File::create_new(note)?;
        }
        Ok(())
    }

    /// Whether it is mounted anywhere.
    pub fn is_attached(&self) -> Result<bool> {
        Ok(self.disk.exists() && !try_lock(&File::open(self.disk.image())?)?)
    }

    /// The file system that its users have, even if that has been shut down.
    pub fn open_as_it_is(&self) -> Result<FileSystem> {
        FileSystem::open(&self.disk.image())
    }

    /// A file system that works. After a shutdown it waits for the end of the old one's mounts, and ext4 then replays its journal.
    pub fn open(&self) -> Result<FileSystem> {
        let name = self.disk.name();
        if self.is_attached()? {
            if let Some(shared) = self.open_as_it_is().ok().filter(FileSystem::works) {
                return Ok(shared);
            }
            let obstacle = format!("the disk of {name} has failed, and is still in use: run `balsa fault heal`");
            wait(&obstacle, || Ok(if self.is_attached()? { None } else { Some(()) }))?;
        }
        let file_system = self.open_as_it_is()?;
        ensure!(file_system.works(), "the disk of {name} is damaged");
        Ok(file_system)
    }

    /// Where it was last published.
    pub fn mount_point(&self) -> Option<PathBuf> {
        fs::read_to_string(self.disk.home.join(MOUNT_POINT)).ok().filter(|path| !path.is_empty()).map(PathBuf::from)
    }

    /// Whether it is mounted at this path of the machine, and works. This needs no access to devices.
    pub fn is_published(&self, point: &Path) -> Result<bool> {
        Ok(self.is_attached()? && file_system::works(&on_host(point)))
    }

    /// Mounts it on the machine.
    pub fn publish(&self, point: &Path) -> Result<()> {
        // An earlier release may have mounted it elsewhere.
        self.unpublish()?;
        machine::enter(|| machine::unmount(point))?;
        fs::write(self.disk.home.join(MOUNT_POINT), point.as_os_str().as_bytes())?;
        let file_system = self.open()?;
        machine::enter(|| {
            machine::create_point(point)?;
            file_system.mount(point)
        })
    }

    /// Containers that run keep their own mounts.
    pub fn unpublish(&self) -> Result<()> {
        self.mount_point().map_or(Ok(()), |point| machine::enter(|| machine::unmount(&point)))
    }
}

fn write_image(path: &Path, size: u64) -> std::io::Result<()> {
    // A new file, since a device may still have that of an attempt that was killed.
    fs::remove_file(path).ok();
    let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let image = format::image(size, rand::random());
    file.set_len(image.length)?;
    image.parts.iter().try_for_each(|(offset, bytes)| file.write_all_at(bytes, *offset))
}
