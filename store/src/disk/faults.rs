//! The disk faults of `balsa fault`. They act on the Raft log, which has the store's only sync.

use std::time::{Duration, Instant};

use balsa_process::failpoint::{DISK_FULL, SLOW_DISK};
use balsa_process::simulation;

use crate::error::Fault;

/// What a slow disk adds to a sync.
pub fn delay() -> Option<Duration> {
    SLOW_DISK.value().map(|millis| Duration::from_millis(millis.unsigned_abs()))
}

/// Delays or fails the write that follows while such a fault is on.
pub fn inject() -> Result<(), Fault> {
    if DISK_FULL.value().is_some() {
        DISK_FULL.prove("a write of the Raft log failed: no space left on device");
        return Err(Fault("No space left on device (injected by `balsa fault disk-full`)".to_owned()));
    }
    // A simulated disk waits in virtual time.
    if let Some(delay) = delay().filter(|_| simulation::current().is_none()) {
        let started = Instant::now();
        std::thread::sleep(delay);
        // A proof written after the fault has ended would stay behind.
        if SLOW_DISK.value().is_some() {
            SLOW_DISK.prove(&format!("a sync of the Raft log waited {} ms", started.elapsed().as_millis()));
        }
    }
    Ok(())
}
