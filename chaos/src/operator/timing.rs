//! How long a run waits. Pure.

use std::collections::BTreeSet;

use balsa_checks::record::{Micros, SECOND};

use super::oracle::Baseline;
use super::record::{Record, Resource};
use super::trace::Habits;

/// A run with the expected end state is over after this long without a write, plus the operator's usual pause.
const QUIET: Micros = 2 * SECOND;
/// How long after the beginning of a lag the other objects get an event.
pub const RESYNC_AFTER: Micros = SECOND;

/// What the runs so far have shown.
#[derive(Default)]
pub struct Known {
    pub habits: Habits,
    /// Those that the operator has written.
    pub resources: BTreeSet<Resource>,
}

impl Known {
    /// How long a run with the expected end state is watched for further writes.
    pub fn quiet(&self) -> Micros {
        QUIET + self.habits.pause
    }

    /// A watch lags for long enough that the operator's next requeue falls into that time.
    pub fn lag(&self) -> Micros {
        self.quiet() + RESYNC_AFTER
    }
}

/// The limits of a run with a fault.
pub struct Patience<'a> {
    pub baseline: &'a Baseline,
    /// See [`Known::quiet`].
    pub quiet: Micros,
    pub settle: Micros,
    pub within: Micros,
}

impl Patience<'_> {
    /// How long the operator has to be at rest before the run is judged.
    pub fn rest(&self, run: &Record, last_request: Micros) -> Micros {
        // An operator that has done nothing since the fault may be about to retry.
        let may_retry = run.hit.as_ref().is_some_and(|hit| last_request <= hit.change.at);
        if may_retry || run.failed_steps.is_some() || self.baseline.ends_with_surplus(run) {
            self.settle.max(self.quiet)
        } else {
            self.quiet
        }
    }

    /// When the time for the recovery is over.
    pub fn deadline(&self, run: &Record) -> Micros {
        let usual = self.baseline.clean_runs().iter().map(|clean| clean.last_write().saturating_sub(clean.steps_ended)).max();
        let end = match (&run.hit, &run.failed_steps) {
            // The steps may have waited for that long already.
            (Some(hit), Some(failed)) => (hit.change.at + self.within).max(failed.at + self.settle),
            (Some(hit), None) => hit.change.at.max(run.steps_ended) + self.within,
            (None, _) => run.steps_ended + self.within,
        };
        end + usual.unwrap_or(0)
    }
}

/// Whether the last step, the fault and the last write are over since `duration`.
pub fn is_quiet(record: &Record, now: Micros, duration: Micros) -> bool {
    let fault_ended = record.hit.as_ref().map_or(0, |hit| hit.ended.unwrap_or(Micros::MAX));
    now.saturating_sub(record.last_write().max(record.steps_ended).max(fault_ended)) >= duration
}
