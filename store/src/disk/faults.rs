//! The disk faults of `balsa fault`. They act on the Raft log, which has the store's only sync.

use std::time::{Duration, Instant};

use balsa_process::failpoint::{DISK_FULL, SLOW_DISK};

use crate::error::Fault;

/// Delays or fails the write that follows while such a fault is on.
pub fn inject() -> Result<(), Fault> {
    if DISK_FULL.value().is_some() {
        DISK_FULL.prove("a write of the Raft log failed: no space left on device");
        return Err(Fault("No space left on device (injected by `balsa fault disk-full`)".to_owned()));
    }
    if let Some(millis) = SLOW_DISK.value() {
        let started = Instant::now();
        std::thread::sleep(Duration::from_millis(millis.unsigned_abs()));
        // A proof written after the fault has ended would stay behind.
        if SLOW_DISK.value().is_some() {
            SLOW_DISK.prove(&format!("a sync of the Raft log waited {} ms", started.elapsed().as_millis()));
        }
    }
    Ok(())
}
