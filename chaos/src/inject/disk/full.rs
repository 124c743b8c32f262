//! `disk-full` for pods: a file takes all free blocks. It has no name, so it goes with the injector, and no data, so it takes no
//! room on the machine.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};

use anyhow::Result;
use balsa_checks::counted;
use balsa_disk::{Disk, FileSystem};
use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, OFlag, fallocate};
use nix::sys::statvfs::fstatvfs;

use super::users::Finder;
use crate::inject::{Held, Proof};
use crate::order::Sides;

struct Ballast {
    file: File,
    file_system: FileSystem,
}

impl Ballast {
    fn new(file_system: FileSystem) -> Result<Self> {
        let file = File::options().write(true).custom_flags(OFlag::O_TMPFILE.bits()).open(file_system.root())?;
        Ok(Self { file, file_system })
    }

    /// Takes what is free, also what the victim has deleted since.
    fn grow(&self) -> Result<()> {
        let space = fstatvfs(&self.file)?;
        let free = i64::try_from(space.blocks_available() * space.fragment_size())?;
        if free == 0 {
            return Ok(());
        }
        match fallocate(&self.file, FallocateFlags::empty(), self.file.metadata()?.len().try_into()?, free) {
            Ok(()) | Err(Errno::ENOSPC) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn refuses_a_write(&self) -> Result<bool> {
        let written = self.file.write_all_at(&[0; 4096], self.file.metadata()?.len());
        Ok(written.is_err_and(|error| error.kind() == std::io::ErrorKind::StorageFull))
    }
}

pub struct Full {
    finder: Finder,
    /// A disk stays full while its pod restarts.
    wanted: BTreeSet<Disk>,
    ballast: BTreeMap<Disk, Ballast>,
    proven: BTreeSet<Disk>,
}

impl Full {
    pub fn new(finder: Finder) -> Self {
        Self { finder, wanted: BTreeSet::new(), ballast: BTreeMap::new(), proven: BTreeSet::new() }
    }
}

impl Held for Full {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        self.wanted.extend(self.finder.of_all(&sides.targets)?);
        // A disk that has lost power is mounted again only when the old file system is out of use.
        self.ballast.retain(|_, ballast| ballast.file_system.works());
        for disk in self.wanted.iter().filter(|disk| disk.exists()) {
            if !self.ballast.contains_key(disk) {
                let Some(locked) = disk.try_lock()? else { continue };
                self.ballast.insert(disk.clone(), Ballast::new(locked.open()?)?);
            }
            let ballast = &self.ballast[disk];
            match ballast.grow().and_then(|()| Ok(!self.proven.contains(disk) && ballast.refuses_a_write()?)) {
                Ok(true) => self.proven.extend([disk.clone()]),
                Err(error) if ballast.file_system.works() => return Err(error.context("cannot fill the disk")),
                _ => {}
            }
        }
        Ok(())
    }

    fn is_in_place(&self) -> bool {
        !self.proven.is_empty() && self.proven == self.wanted
    }

    fn proof(&self) -> Result<Proof> {
        Ok(if self.is_in_place() {
            Proof::Measured(format!("a write failed on {}: no space left on device", counted(self.proven.len(), "disk")))
        } else {
            Proof::Pending("the disk still takes writes".to_owned())
        })
    }
}
