//! `clock-skew` for pods. The kernel has one wall clock, so the time is changed where each process reads it (`vdso.rs`).
//!
//! A thread finds the processes in the targets' cgroups (`members.rs`) and patches each one (`shifter.rs`) while ptrace keeps it
//! stopped (`tracer.rs`). Times that the kernel itself gives or takes stay true: those of files, and absolute deadlines.

mod members;
mod shifter;
#[cfg(all(test, target_arch = "x86_64"))]
mod tests;
mod tracer;
mod vdso;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Result, anyhow};
use balsa_checks::counted;
use parking_lot::Mutex;

use self::members::Members;
use self::shifter::{Measurement, Shifter};
use self::vdso::{Patch, Shift};
use super::host::on_own_thread;
use super::process::{Pids, main_pid};
use super::{Held, PLACING_TIMEOUT, Proof};
use crate::cluster::Process;
use crate::order::{Order, Sides};

/// How long a patch outlasts its fault if the injector is killed. It covers a slow start of the fault.
const EXPIRY_MARGIN: Duration = PLACING_TIMEOUT.saturating_mul(2);

#[derive(Default)]
struct Shared {
    members: Mutex<Members>,
    measurement: Mutex<Measurement>,
    is_over: AtomicBool,
}

pub struct Skew {
    pids: Pids,
    whole_pods: bool,
    /// The pods of the order in which no container was found so far.
    missed: BTreeSet<String>,
    /// As of the last tick.
    measurement: Measurement,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<Result<()>>>,
}

impl Skew {
    pub fn new(order: &Order, whole_pods: bool) -> Result<Self> {
        let patch = Patch::new()?;
        let lifetime = i64::try_from((order.duration + EXPIRY_MARGIN).as_nanos())?;
        let shift = Shift { offset: order.amount * 1_000_000, until: shifter::now() + lifetime };
        let shared = Arc::new(Shared::default());
        let for_thread = shared.clone();
        let thread = std::thread::spawn(move || keep_shifted(&for_thread, patch, shift));
        let missed = order.sides.targets.iter().map(|target| target.name.clone()).collect();
        Ok(Self { pids: Pids::default(), whole_pods, missed, measurement: Measurement::default(), shared, thread: Some(thread) })
    }
}

fn keep_shifted(shared: &Shared, patch: Patch, shift: Shift) -> Result<()> {
    let processes = || shared.members.lock().processes();
    let mut shifter = Shifter::new(patch);
    let mut result = Ok(());
    while result.is_ok() && !shared.is_over.load(Ordering::Relaxed) {
        result = shifter.advance(&processes(), shift).map(|measurement| *shared.measurement.lock() = measurement);
    }
    // The patches are removed after an error too.
    let finished = shifter.finish(processes).map(drop);
    result.and(finished)
}

impl Held for Skew {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        if let Some(thread) = self.thread.take_if(|thread| thread.is_finished()) {
            return thread.join().map_err(|_| anyhow!("a thread of the injector panicked"))?;
        }
        let running: Vec<_> =
            sides.targets.iter().filter_map(|target| Some((target, self.pids.of(&target.container)?))).collect();
        // All at once, so that the first proof is about all.
        let mut members = self.shared.members.lock();
        for (target, pid) in running {
            members.add(target, pid, self.whole_pods);
            if members.contains(target) {
                self.missed.remove(&target.name);
            }
        }
        self.measurement = *self.shared.measurement.lock();
        Ok(())
    }

    fn is_in_place(&self) -> bool {
        self.measurement.was_complete
    }

    fn shortfall(&self) -> Option<String> {
        self.missed.first().map(|pod| format!("it found no process of {pod}"))
    }

    fn proof(&self) -> Result<Proof> {
        let Measurement { was_complete, processes, offset } = self.measurement;
        if !was_complete {
            return Ok(Proof::Pending("the clock was not shifted in all processes".to_owned()));
        }
        let seen = match offset {
            Some(offset) => format!("a time read there was {:+.1} s from the machine's", offset as f64 / 1e9),
            None => "no read of it was seen so far".to_owned(),
        };
        Ok(Proof::Measured(format!("the clock is shifted in {}; {seen}", counted(processes, "process"))))
    }
}

impl Drop for Skew {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // A patch that cannot be removed expires.
            thread.join().ok();
        }
    }
}

/// Removes the patches that a killed injector has left in pods. Returns how many there were.
pub fn heal(targets: &[Process]) -> Result<usize> {
    // Where no patch can be made, none was left.
    let Ok(patch) = Patch::new() else { return Ok(0) };
    let mut members = Members::default();
    for target in targets.iter().filter(|target| target.is_pod()) {
        if let Some(pid) = main_pid(&target.container) {
            members.add(target, pid, false);
        }
    }
    on_own_thread(|| Shifter::new(patch).heal(|| members.processes()))
}
