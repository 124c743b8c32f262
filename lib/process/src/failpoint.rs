//! Faults that cannot be injected from outside a process: clock skew, a full or slow disk, planted bugs (docs/reference/FAULTS.md).
//!
//! A failpoint is on while its file in `/` holds a number and was written within [`LEASE`]. Only root can write there, and a fault
//! ends by itself when its injector dies. SIGURG makes the process read the files; it polls only while a failpoint is on.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

use crate::simulation;

/// How long a file counts after it was written.
pub const LEASE: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(100);
const ROOT: &str = "/";

/// Milliseconds added to the wall clock.
pub static CLOCK_SKEW: Failpoint = Failpoint::new("clock-skew");
/// Writes of the Raft log fail with ENOSPC.
pub static DISK_FULL: Failpoint = Failpoint::new("disk-full");
/// Milliseconds added to each sync of the Raft log.
pub static SLOW_DISK: Failpoint = Failpoint::new("slow-disk");
/// The number of a [planted bug](mod@crate::planted). Only stores built with the feature `planted-bugs` read it.
pub static PLANTED_BUG: Failpoint = Failpoint::new("planted-bug");

static ALL: [&Failpoint; 4] = [&CLOCK_SKEW, &DISK_FULL, &SLOW_DISK, &PLANTED_BUG];

/// A switch with a number; 0 is off.
#[derive(Debug)]
pub struct Failpoint {
    name: &'static str,
    value: AtomicI64,
}

impl Failpoint {
    const fn new(name: &'static str) -> Self {
        Self { name, value: AtomicI64::new(0) }
    }

    /// As in the name of its file.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Its number while it is on.
    pub fn value(&self) -> Option<i64> {
        let value = match simulation::current() {
            Some(process) => process.failpoint(self.name),
            None => self.value.load(Ordering::Relaxed),
        };
        Some(value).filter(|value| *value != 0)
    }

    /// The file that switches it on, below the root of a process.
    pub fn switch_file(&self, root: &Path) -> PathBuf {
        root.join(format!("balsa-fault-{}", self.name))
    }

    /// The file in which the process reports the effect.
    pub fn proof_file(&self, root: &Path) -> PathBuf {
        self.switch_file(root).with_extension("proof")
    }

    /// Reports the measured effect to the injector.
    pub fn prove(&self, effect: &str) {
        let file = self.proof_file(Path::new(ROOT));
        if simulation::current().is_none() && !file.exists() {
            // On failure the injector reports a fault without proof.
            fs::write(file, effect).ok();
        }
    }

    /// Removes its files.
    pub fn remove_files(&self, root: &Path) {
        fs::remove_file(self.switch_file(root)).ok();
        fs::remove_file(self.proof_file(root)).ok();
    }

    /// Reads the switch; returns whether it is on.
    fn load(&self, root: &Path) -> bool {
        let file = self.switch_file(root);
        let written = fs::metadata(&file).and_then(|metadata| metadata.modified());
        let is_fresh = written.is_ok_and(|written| written.elapsed().unwrap_or_else(|ahead| ahead.duration()) < LEASE);
        let value = is_fresh.then(|| fs::read_to_string(&file).ok()?.parse().ok()).flatten().unwrap_or(0);
        if self.value.swap(value, Ordering::Relaxed) != value {
            tracing::warn!(failpoint = self.name, value, "injected fault changed");
        }
        if !is_fresh {
            self.remove_files(root);
        }
        value != 0
    }
}

fn load_all() -> bool {
    let on = ALL.iter().filter(|failpoint| failpoint.load(Path::new(ROOT))).count();
    if CLOCK_SKEW.value().is_some() {
        let offset = crate::clock::now().duration_since(jiff::Timestamp::now());
        CLOCK_SKEW.prove(&format!("its clock is off by {:+.1} s", offset.as_secs_f64()));
    }
    crate::api_fault::find_injectors(Path::new(ROOT)) || on > 0
}

/// Follows the switches for as long as the runtime lives.
pub(crate) fn follow() -> std::io::Result<()> {
    let mut wake = signal(SignalKind::from_raw(nix::libc::SIGURG))?;
    let mut is_on = load_all();
    crate::task::spawn(async move {
        loop {
            if is_on {
                tokio::time::sleep(POLL).await;
            } else if wake.recv().await.is_none() {
                return;
            }
            is_on = load_all();
        }
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn a_switch_that_is_not_renewed_turns_off_and_is_removed() {
        let (root, failpoint) = (tempfile::tempdir().unwrap(), Failpoint::new("test"));
        let file = failpoint.switch_file(root.path());
        assert!(!failpoint.load(root.path()));
        fs::write(&file, "-5000").unwrap();
        assert!(failpoint.load(root.path()));
        assert_eq!(failpoint.value(), Some(-5000));
        fs::File::open(&file).unwrap().set_modified(SystemTime::now() - LEASE * 2).unwrap();
        assert!(!failpoint.load(root.path()));
        assert_eq!((failpoint.value(), file.exists()), (None, false));
    }
}
