//! Chaos disks in copies of a state. A copy has their files in the folders that they replace, and never an image.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use balsa_disk::{Disk, FileSystem};

use crate::worker::copy::{self, Detours};

/// The disks of a state that are mounted for a copy.
#[derive(Default)]
pub struct Disks(BTreeMap<Disk, FileSystem>);

fn existing(state: &Path, with_stores: bool) -> Result<Vec<Disk>> {
    let mut all = Disk::all(state)?;
    all.retain(|disk| disk.exists() && (with_stores || !disk.is_of_store()));
    Ok(all)
}

impl Disks {
    /// Mounts the disks that the state has now, and returns the way to their files.
    pub fn detours(&mut self, state: &Path, with_stores: bool) -> Result<Detours> {
        let mut detours = Detours::from_iter(Disk::all(state)?.into_iter().map(|disk| (disk.home, None)));
        let mut known = std::mem::take(&mut self.0);
        for disk in existing(state, with_stores)? {
            let file_system = known.remove(&disk).map_or_else(|| disk.lock()?.open(), Ok);
            let file_system = file_system.with_context(|| format!("cannot read the chaos disk of {}", disk.name()))?;
            // Files may have gone back to earlier times, which the next pass would not notice.
            ensure!(file_system.works(), "a fault has hit the chaos disk of {} during the copy: try again", disk.name());
            detours.insert(disk.folder.clone(), Some(file_system.files()));
            self.0.insert(disk, file_system);
        }
        Ok(detours)
    }

    /// Whether no disk has been made or has lost power since [`Self::detours`].
    pub fn are_unchanged(&self, state: &Path, with_stores: bool) -> Result<bool> {
        Ok(existing(state, with_stores)?.iter().eq(self.0.keys()) && self.0.values().all(FileSystem::works))
    }
}

/// See [`balsa_disk::Fill`].
pub fn fill_disk(disk: &Disk, target: &Path) -> Result<()> {
    let (parent, name) = target.parent().zip(target.file_name()).context("the disk's folder has no name")?;
    // A part has the same name on both sides, so the folder is read in place of the target itself.
    let detours = Detours::from([(target.to_owned(), Some(disk.folder.clone())), (disk.home.clone(), None)]);
    copy::once_with(detours, parent, &[name.into()], parent, &mut |_| Ok(()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::worker::testing::{describe, fill};

    #[test]
    fn a_new_disk_gets_the_files_without_its_own_image() {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let disk = Disk::of_store(&from.path().join("store1"));
        fill(&disk.folder.join("log"));
        fill(&disk.home);
        let target = to.path().join("files");
        fill_disk(&disk, &target).unwrap();
        assert_eq!(describe(&target.join("log")), describe(&disk.folder.join("log")));
        assert_eq!(target.read_dir().unwrap().count(), 1);
    }
}
