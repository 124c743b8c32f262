//! Blocking work, and the clock of Raft and leases. A simulation can make that clock run fast or slow.

use std::io;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

use balsa_process::{simulation, task};
use tokio::time::Sleep;

use crate::error::Fault;

/// Does what may wait for the disk without holding up the runtime's threads.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Fault> {
    task::spawn_blocking(work).await.map_err(|error| Fault(format!("a thread of the store failed: {error}")))
}

/// [`blocking`] for files.
pub async fn blocking_io<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    task::spawn_blocking(work).await?
}

/// A device of a simulated machine: the speed of its clock.
#[derive(Debug, Clone, Copy)]
pub struct ClockRate {
    /// When it agreed with the runtime's clock.
    pub since: tokio::time::Instant,
    /// Its microseconds in one second of the runtime.
    pub micros_per_second: u32,
}

const MILLION: u32 = 1_000_000;

/// A moment of this replica's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(pub(crate) tokio::time::Instant);

impl Instant {
    /// Now.
    pub fn now() -> Self {
        let now = tokio::time::Instant::now();
        let Some(ClockRate { since, micros_per_second }) = simulation::device() else { return Self(now) };
        Self(since + (now - since) * micros_per_second / MILLION)
    }

    /// Time since then.
    pub fn elapsed(&self) -> Duration {
        Self::now().0.saturating_duration_since(self.0)
    }

    /// The runtime's own moment at which this replica's clock will be there.
    pub fn at_runtime(self) -> tokio::time::Instant {
        let Some(ClockRate { since, micros_per_second }) = simulation::device() else { return self.0 };
        // Rounded up, so that no timer fires early.
        since + (self.0 - since) * MILLION / micros_per_second + Duration::from_nanos(2)
    }
}

/// Waits until this replica's clock is there.
pub fn sleep_until(deadline: Instant) -> Sleep {
    tokio::time::sleep_until(deadline.at_runtime())
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0 - earlier.0
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}
