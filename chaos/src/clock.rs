//! The clock that faults, checks and the workload share.

use std::time::Instant;

use balsa_checks::record::Micros;

use crate::values::micros;

/// The time of a run.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    pub start: Instant,
    pub wall: jiff::Timestamp,
}

impl Clock {
    pub fn start() -> Self {
        Self { start: Instant::now(), wall: jiff::Timestamp::now() }
    }

    pub fn now(&self) -> Micros {
        micros(self.start.elapsed())
    }

    /// Converts Unix time in milliseconds; what came before the run is at 0.
    pub fn of_wall(&self, millis: i64) -> Micros {
        Micros::try_from(millis * 1000 - self.wall.as_microsecond()).unwrap_or(0)
    }
}
