//! The machine's clock may be set back at any time, by hand or by NTP after a start with a wrong one. What the agent
//! remembers then lies in the future, and a wait of ten seconds would last until the clock has caught up.
//!
//! Pure.

use std::time::Duration;

use jiff::Timestamp;

use super::observed::{LONGEST_RETRY, Memory};
use crate::view::after;

/// The engine's clock and ours are the same one, but times are cut to a second here and there.
const TOLERANCE: Duration = Duration::from_secs(1);

/// Whether something that has happened already has a time in the future.
pub fn is_ahead(happened_at: Timestamp, now: Timestamp) -> bool {
    happened_at > after(now, TOLERANCE)
}

impl Memory {
    /// What happened in the future happened now.
    pub(super) fn notice_clock(&mut self, now: Timestamp) {
        let mend = |at: &mut Timestamp| {
            if is_ahead(*at, now) {
                *at = now;
            }
        };
        self.stopping.iter_mut().for_each(mend);
        for container in self.containers.values_mut() {
            container.crash.iter_mut().chain(&mut container.pull).for_each(|backoff| mend(&mut backoff.updated_at));
            container.failure.iter_mut().for_each(|failure| mend(&mut failure.at));
            container.doom.iter_mut().for_each(|doom| mend(&mut doom.since));
        }
        for retry in self.retries.values_mut() {
            retry.at = retry.at.min(after(now, LONGEST_RETRY));
        }
    }
}
