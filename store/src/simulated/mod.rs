//! The disk of a simulated store (docs/internals/STORE.md#simulation). The module `disk` uses it in place of RocksDB and real files.

pub(crate) mod database;
pub(crate) mod files;
#[cfg(test)]
mod tests;
pub(crate) mod wal;

use std::sync::Arc;
use std::time::{Duration, Instant};

use balsa_chance::random_range;
use balsa_process::simulation::{self, Process};
use parking_lot::Mutex;

use self::database::Crash;
use self::files::Files;
use crate::mvcc::Change;

/// The longest that a sync hangs.
const HANG_MILLIS: u64 = 1_500;

type OnApplied = dyn Fn(&[Change]) + Send + Sync;

/// A store's disk, and what the store reports to the simulation. Clones are the same device.
#[derive(Clone)]
pub struct Device {
    state: Arc<Mutex<State>>,
    on_applied: Arc<OnApplied>,
}

#[derive(Default)]
struct State {
    files: Files,
    timing: Timing,
    /// The process that has used the files since the last crash, and those before it.
    user: Option<Arc<dyn Process>>,
    ended: Vec<Arc<dyn Process>>,
    leading_term: Option<u64>,
    terms_led: Vec<(u64, Instant)>,
}

/// How long writes of the Raft log take.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// The longest wait before a write, and for its sync.
    pub longest_millis: u64,
    /// So many of a thousand syncs hang.
    pub hanging_syncs: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self { longest_millis: 2, hanging_syncs: 0 }
    }
}

impl Device {
    /// An empty disk. `on_applied` gets whole revisions in order. A restart repeats some, and a received snapshot skips some.
    pub fn new(on_applied: impl Fn(&[Change]) + Send + Sync + 'static) -> Self {
        Self { state: Arc::default(), on_applied: Arc::new(on_applied) }
    }

    /// After the end of its process. The log keeps all writes; the state goes back to some moment since its last flush.
    pub fn kill(&self) {
        self.crash(Crash::Kill);
    }

    /// Like [`Self::kill`], and the writes of the log that were not synced are torn.
    pub fn lose_power(&self) {
        self.crash(Crash::PowerLoss);
    }

    fn crash(&self, crash: Crash) {
        let state = &mut *self.state.lock();
        state.ended.extend(state.user.take());
        state.leading_term = None;
        state.files.crash(crash);
    }

    /// The term in which the store takes itself for the leader. It may have a successor already.
    pub fn leading_term(&self) -> Option<u64> {
        self.state.lock().leading_term
    }

    /// Each term that the store has won, and when.
    pub fn terms_led(&self) -> Vec<(u64, Instant)> {
        self.state.lock().terms_led.clone()
    }

    pub fn set_timing(&self, timing: Timing) {
        self.state.lock().timing = timing;
    }

    pub(crate) fn report_applied(&self, changes: &[Change]) {
        (self.on_applied)(changes);
    }

    pub(crate) fn report_leading(&self, term: Option<u64>) {
        let mut state = self.state.lock();
        state.leading_term = term;
        if let Some(term) = term
            && state.terms_led.last().is_none_or(|(last, _)| *last != term)
        {
            state.terms_led.push((term, Instant::now()));
        }
    }

    pub(crate) async fn wait_before_write(&self) {
        let timing = self.state.lock().timing;
        wait_at_most(timing.longest_millis).await;
    }

    pub(crate) async fn wait_for_sync(&self) {
        let timing = self.state.lock().timing;
        let hangs = random_range(0..1000) < timing.hanging_syncs;
        wait_at_most(if hangs { HANG_MILLIS } else { timing.longest_millis }).await;
    }
}

async fn wait_at_most(millis: u64) {
    let time = Duration::from_millis(random_range(0..=millis));
    if !time.is_zero() {
        tokio::time::sleep(time).await;
    }
}

/// Works on the files of the running process; `None` outside a simulation.
///
/// Destructors remove directories. They find no files if their process has ended, or if they run on a machine without a device.
pub(crate) fn with_files<T>(work: impl FnOnce(&mut Files) -> T) -> Option<T> {
    let process = simulation::current()?;
    let state = process.devices().get::<Device>().map(|device| device.state.lock());
    match state.filter(|state| !state.ended.iter().any(|ended| Arc::ptr_eq(ended, &process))) {
        Some(mut state) => {
            state.user = Some(process.clone());
            Some(work(&mut state.files))
        }
        None => Some(work(&mut Files::default())),
    }
}
