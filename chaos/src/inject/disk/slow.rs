//! `slow-disk` for pods: a container's cgroup limits its writes to the disk, and a sync waits for them. The limit goes with the
//! container.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use balsa_checks::counted;
use balsa_cluster::docker::cgroup;
use balsa_disk::Disk;
use nix::unistd::Pid;

use super::users::{self, Finder, device_name};
use crate::inject::{Held, Proof, process};
use crate::order::Sides;
use crate::unsupported::Unsupported;

const BLOCK: u64 = 4096;
/// The files of cgroup v2, and of v1.
const MAX: &str = "io.max";
const WRITES: &str = "blkio.throttle.write_iops_device";
const BYTES: &str = "blkio.throttle.write_bps_device";

/// Per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Rate {
    writes: Option<u64>,
    bytes: Option<u64>,
}

impl Rate {
    /// At which a write takes at least so long. The kernel takes no limit below two writes.
    fn of(millis: u64) -> Self {
        match 1000 / millis {
            0 | 1 => Self { writes: None, bytes: Some(BLOCK * 1000 / millis) },
            writes => Self { writes: Some(writes), bytes: None },
        }
    }

    fn set(self, cgroup: &Path, device: u64) -> std::io::Result<()> {
        let device = device_name(device);
        if cgroup.join(MAX).exists() {
            let [writes, bytes] =
                [self.writes, self.bytes].map(|limit| limit.map_or_else(|| "max".to_owned(), |n| n.to_string()));
            return fs::write(cgroup.join(MAX), format!("{device} wiops={writes} wbps={bytes}"));
        }
        fs::write(cgroup.join(WRITES), format!("{device} {}", self.writes.unwrap_or(0)))?;
        fs::write(cgroup.join(BYTES), format!("{device} {}", self.bytes.unwrap_or(0)))
    }
}

/// The limit of one container on one device. Dropping it lifts it.
struct Limit {
    cgroup: PathBuf,
    device: u64,
}

impl Limit {
    fn of(pid: Pid, device: u64) -> Option<Self> {
        let cgroup = cgroup::folder(pid, "blkio").filter(|folder| folder.join(MAX).exists() || folder.join(WRITES).exists())?;
        Some(Self { cgroup, device })
    }

    fn is_set(&self) -> bool {
        let tables = [MAX, WRITES, BYTES].map(|file| fs::read_to_string(self.cgroup.join(file)).unwrap_or_default());
        tables.concat().lines().any(|line| line.split(' ').next() == Some(&device_name(self.device)))
    }
}

impl Drop for Limit {
    fn drop(&mut self) {
        if self.is_set() {
            // This fails for a container that has just exited.
            Rate::default().set(&self.cgroup, self.device).ok();
        }
    }
}

/// A process in the container's cgroup that writes to the disk. It waits behind the container's own writes, which may take long.
struct Probe {
    child: Child,
    writes: u32,
    started: Instant,
}

impl Probe {
    fn start(limit: &Limit, disk: &Disk, millis: u64) -> Result<Self> {
        // The kernel grants the writes of a tenth of a second at once.
        let writes = u32::try_from(600_u64.div_ceil(millis))?;
        let file_system = disk.lock()?.open()?;
        let write = format!("dd if=/dev/zero of=slow-disk bs={BLOCK} count={writes} oflag=direct conv=notrunc");
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(format!(r#"echo 0 >"$0/cgroup.procs" && exec {write}"#)).arg(&limit.cgroup);
        shell.current_dir(file_system.root()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Self { child: shell.spawn()?, writes, started: Instant::now() })
    }
}

/// Lifts the limits on a device; returns whether it had any.
pub fn heal(device: u64) -> bool {
    users::of_device(device, &[]).into_iter().filter_map(|pid| Limit::of(pid, device)).filter(Limit::is_set).count() > 0
}

pub struct Slow {
    finder: Finder,
    millis: u64,
    limits: BTreeMap<(Pid, Disk), Limit>,
    slowed: BTreeSet<Disk>,
    probe: Option<Probe>,
    /// The time of a write.
    measured: Option<String>,
}

impl Slow {
    pub fn new(finder: Finder, millis: u64) -> Self {
        Self { finder, millis, limits: BTreeMap::new(), slowed: BTreeSet::new(), probe: None, measured: None }
    }

    fn limit(&mut self, pid: Pid, disk: Disk) -> Result<()> {
        let key = (pid, disk.clone());
        // Another fault of this kind may have ended.
        if self.limits.get(&key).is_some_and(Limit::is_set) {
            return Ok(());
        }
        self.limits.remove(&key);
        let Some(device) = disk.device() else { return Ok(()) };
        let lack = || Unsupported("the containers of this engine have no cgroup controller that limits IO".to_owned());
        let limit = Limit::of(pid, device).ok_or_else(lack)?;
        Rate::of(self.millis).set(&limit.cgroup, device).context("cannot limit the container's writes")?;
        self.limits.insert(key, limit);
        self.slowed.insert(disk);
        Ok(())
    }

    fn measure(&mut self) -> Result<()> {
        let Some(probe) = &mut self.probe else {
            let first = self.limits.first_key_value();
            self.probe = first.map(|((_, disk), limit)| Probe::start(limit, disk, self.millis)).transpose()?;
            return Ok(());
        };
        let wanted = Duration::from_millis(self.millis);
        let took = probe.started.elapsed() / probe.writes;
        match probe.child.try_wait()? {
            Some(status) if status.success() && took >= wanted / 2 => self.measured = Some(format!("{} ms", took.as_millis())),
            Some(_) => self.probe = None,
            None if took >= 2 * wanted => self.measured = Some(format!("over {} ms", took.as_millis())),
            None => {}
        }
        Ok(())
    }
}

impl Held for Slow {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        self.limits.retain(|(pid, _), _| process::is_alive(*pid));
        for target in &sides.targets {
            let Some(pid) = self.finder.pids.of(&target.container) else { continue };
            for disk in self.finder.of(target)? {
                self.limit(pid, disk).or_else(|error| if process::is_alive(pid) { Err(error) } else { Ok(()) })?;
            }
        }
        if self.measured.is_none() { self.measure() } else { Ok(()) }
    }

    fn is_in_place(&self) -> bool {
        !self.slowed.is_empty()
    }

    fn proof(&self) -> Result<Proof> {
        let disks = counted(self.slowed.len(), "disk");
        Ok(match &self.measured {
            Some(took) => Proof::Measured(format!("writes are limited on {disks}; one took {took}")),
            None => Proof::Pending("no slow write could be measured".to_owned()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_takes_at_least_its_time_in_either_version_of_cgroups() {
        let folder = tempfile::tempdir().unwrap();
        let written = |rate: Rate, file| {
            rate.set(folder.path(), nix::sys::stat::makedev(7, 3)).unwrap();
            fs::read_to_string(folder.path().join(file)).unwrap()
        };
        assert_eq!([written(Rate::of(300), WRITES), written(Rate::of(2000), BYTES)], ["7:3 3", "7:3 2048"]);
        fs::write(folder.path().join(MAX), "").unwrap();
        assert_eq!(written(Rate::of(500), MAX), "7:3 wiops=2 wbps=max");
        assert_eq!(written(Rate::default(), MAX), "7:3 wiops=max wbps=max");
    }
}
