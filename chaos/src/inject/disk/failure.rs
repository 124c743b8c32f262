//! `io-error`: the file system is shut down under its users. Like a disk that has failed, it works again only after a new mount.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_checks::counted;
use balsa_disk::{Disk, FileSystem, Locked};
use nix::sys::signal::{Signal, kill};

use super::users::{self, Finder};
use crate::cluster::Process;
use crate::inject::{Held, Injector, Proof, TICK};
use crate::order::Sides;

/// Kills the pods, and the stores among `containers`, that still have a file system which was shut down, and mounts the disk anew.
pub fn remount(locked: &Locked, containers: &[Process]) -> Result<FileSystem> {
    locked.unpublish()?;
    let deadline = Instant::now() + Duration::from_secs(30);
    while let Some(device) = locked.disk.device() {
        ensure!(Instant::now() < deadline, "another program keeps the disk of {} in use", locked.disk.name());
        let users = users::of_device(device, containers);
        // Otherwise the number may be another disk's by now.
        if locked.disk.device() == Some(device) {
            // A process cannot exit while `slow-disk` holds its writes back.
            super::slow::heal(device);
            for pid in users {
                kill(pid, Signal::SIGKILL).ok();
            }
        }
        std::thread::sleep(TICK);
    }
    if let Some(point) = locked.mount_point() {
        locked.publish(&point)?;
    }
    locked.open()
}

struct Failing {
    finder: Finder,
    /// The locks keep a victim that has exited from getting a disk that works.
    disks: BTreeMap<Disk, Locked>,
    /// What a write has returned.
    error: Option<std::io::Error>,
}

impl Held for &mut Failing {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        for disk in self.finder.of_all(&sides.targets)? {
            if self.disks.contains_key(&disk) {
                continue;
            }
            let locked = disk.lock()?;
            let file_system = locked.open()?;
            // Losing earlier writes is the job of `power-loss`.
            file_system.sync()?;
            file_system.shut_down()?;
            self.disks.insert(disk, locked);
            self.error = Some(fs::write(file_system.root().join("io-error"), "x").err().context("a write did not fail")?);
        }
        Ok(())
    }

    fn proof(&self) -> Result<Proof> {
        let error = self.error.as_ref().context("it has no chaos disk")?;
        Ok(Proof::Measured(format!("a write failed on {}: {error}", counted(self.disks.len(), "disk"))))
    }
}

pub(super) fn hold(injector: &mut Injector, finder: Finder) -> Result<()> {
    let mut failing = Failing { finder, disks: BTreeMap::new(), error: None };
    let mut result = injector.hold(&mut failing);
    for locked in failing.disks.values() {
        let mounted = remount(locked, &injector.order.sides.targets).map(drop);
        result = result.and(mounted);
    }
    result
}
