//! Keeps the clocks of a changing set of processes shifted, and takes the shift back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use jiff::Timestamp;
use nix::unistd::Pid;

use super::tracer::{Tracer, status, threads};
use super::vdso::{Memory, Patch, Shift};
use crate::unsupported::Unsupported;

/// The pause between two searches for processes. Those that the engine starts are no descendants of traced ones, and have to be
/// found in the time that the runtime takes to prepare them.
const SEARCH: Duration = Duration::from_millis(2);
const SAMPLE: Duration = Duration::from_millis(100);
/// How long a process is tried again.
const PATIENCE: Duration = Duration::from_secs(5);

/// The Unix time in nanoseconds.
pub fn now() -> i64 {
    i64::try_from(Timestamp::now().as_nanosecond()).unwrap_or(i64::MAX)
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Measurement {
    /// Whether there was a moment at which all processes had the patch.
    pub was_complete: bool,
    /// The processes from which the patch was read back.
    pub processes: usize,
    /// The largest difference between a time that a process got and the true time soon after, in nanoseconds.
    pub offset: Option<i64>,
}

/// Only for the thread that has made it. The processes are traced until that thread ends.
pub struct Shifter {
    patch: Patch,
    tracer: Tracer,
    shifted: BTreeSet<Pid>,
    /// Since when the attempts on a process have failed.
    failing: BTreeMap<Pid, Instant>,
    sampled: Instant,
    measurement: Measurement,
}

impl Shifter {
    pub fn new(patch: Patch) -> Self {
        Self {
            patch,
            tracer: Tracer::start(),
            shifted: BTreeSet::new(),
            failing: BTreeMap::new(),
            sampled: Instant::now(),
            measurement: Measurement::default(),
        }
    }

    /// Shifts those of the processes that are new, and serves the traced ones for a moment. To be called without a pause.
    pub fn advance(&mut self, processes: &BTreeSet<Pid>, shift: Shift) -> Result<Measurement> {
        self.shifted.retain(|process| processes.contains(process));
        self.failing.retain(|process, _| processes.contains(process));
        for process in without_children(&(processes - &self.shifted)) {
            let result = self.install(process, shift);
            if self.has_succeeded(process, result)? {
                self.count(process);
            }
        }
        self.measurement.was_complete |= !processes.is_empty() && self.shifted == *processes;
        self.serve(Some(shift))?;
        if self.sampled.elapsed() >= SAMPLE {
            self.sampled = Instant::now();
            let offsets = self.shifted.iter().filter_map(|process| Some(self.open(*process).ok()?.last_reading()? - now()));
            self.measurement.offset = self.measurement.offset.max(offsets.max());
        }
        Ok(self.measurement)
    }

    /// Removes the patches that this shifter has made.
    pub fn finish(self, processes: impl Fn() -> BTreeSet<Pid>) -> Result<usize> {
        self.remove(processes, |tracer, process| threads(process).any(|thread| tracer.follows(thread)))
    }

    /// Removes the patches of any fault. Returns how many there were.
    pub fn heal(self, processes: impl Fn() -> BTreeSet<Pid>) -> Result<usize> {
        self.remove(processes, |_, _| true)
    }

    fn remove(mut self, processes: impl Fn() -> BTreeSet<Pid>, is_wanted: impl Fn(&Tracer, Pid) -> bool) -> Result<usize> {
        self.failing.clear();
        let mut count = 0;
        // Again and again, because a patched process may fork meanwhile.
        loop {
            let mut patched = processes();
            patched.retain(|process| self.open(*process).is_ok_and(|memory| self.patch.is_present(&memory)));
            patched.retain(|process| is_wanted(&self.tracer, *process));
            if patched.is_empty() {
                return Ok(count);
            }
            for process in without_children(&patched) {
                let result = self.tracer.stop(process).and_then(|_| self.patch.remove(&self.open(process)?));
                count += usize::from(self.has_succeeded(process, result)?);
            }
            self.serve(None)?;
        }
    }

    fn open(&self, process: Pid) -> Result<Memory> {
        self.patch.open(threads(process).next().context("it has exited")?)
    }

    fn install(&self, process: Pid, shift: Shift) -> Result<()> {
        if self.tracer.follows(process) && self.patch.is_complete(&self.open(process)?, shift) {
            return Ok(());
        }
        let threads = self.tracer.stop(process)?;
        self.patch.install(&self.open(process)?, shift, &threads)
    }

    fn count(&mut self, process: Pid) {
        self.measurement.processes += usize::from(self.shifted.insert(process));
    }

    /// An error only if it lasts: most come from an `exec` or an exit at the same moment.
    fn has_succeeded(&mut self, process: Pid, result: Result<()>) -> Result<bool> {
        let Err(error) = result else {
            self.failing.remove(&process);
            return Ok(true);
        };
        let since = self.failing.entry(process).or_insert_with(Instant::now);
        if since.elapsed() > PATIENCE && threads(process).next().is_some() { Err(about(process, error)) } else { Ok(false) }
    }

    /// Lets stopped threads continue, a new program with this shift.
    fn serve(&mut self, shift: Option<Shift>) -> Result<()> {
        let deadline = Instant::now() + SEARCH;
        while let Some(stop) = self.tracer.next_stop(deadline.saturating_duration_since(Instant::now())) {
            if let Some(shift) = shift.filter(|_| stop.is_exec()) {
                // It has one thread, which has not run yet.
                match self.patch.open(stop.thread).and_then(|memory| self.patch.install(&memory, shift, &[])) {
                    Ok(()) => self.count(stop.thread),
                    Err(error) if error.is::<Unsupported>() && threads(stop.thread).next().is_some() => {
                        return Err(about(stop.thread, error));
                    }
                    Err(_) => {
                        self.shifted.remove(&stop.thread);
                    }
                }
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        Ok(())
    }
}

fn about(process: Pid, error: anyhow::Error) -> anyhow::Error {
    error.context(format!("cannot change the clock of the process {:?}", status(process, "Name").unwrap_or_default()))
}

/// Parents come first: after `vfork`, a child shares the memory in which its parent's threads run.
fn without_children(processes: &BTreeSet<Pid>) -> Vec<Pid> {
    let parent = |process: Pid| status(process, "PPid")?.parse().ok().map(Pid::from_raw);
    processes.iter().copied().filter(|process| parent(*process).is_none_or(|parent| !processes.contains(&parent))).collect()
}
