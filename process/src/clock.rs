//! The wall clock of a service. Linux cannot shift it for one process, so the fault `clock-skew` does it here.

use jiff::{SignedDuration, Timestamp};

use crate::failpoint::CLOCK_SKEW;

/// The machine's time, plus any injected skew.
pub fn now() -> Timestamp {
    let now = Timestamp::now();
    CLOCK_SKEW.value().and_then(|skew| now.checked_add(SignedDuration::from_millis(skew)).ok()).unwrap_or(now)
}
