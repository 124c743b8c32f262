//! The successes and failures of one call or route over time, and whether it keeps failing.

use std::collections::BTreeMap;

use balsa_outcomes::{Counter, SLOT_MS};

const SLOT_US: i64 = SLOT_MS * 1000;
const SECOND: i64 = 1_000_000;
/// Failures from which a call keeps failing, and the time that they span at least.
const REPEATED: u64 = 3;
const LASTING: i64 = 15 * SECOND;
/// Without a failure for so long, and for three of their usual pauses, failures have ended.
const QUIET: i64 = 30 * SECOND;
/// A call that also succeeds keeps failing if in this time one attempt in so many has failed.
const RECENT: i64 = 90 * SECOND;
const SHARE: u64 = 10;

/// The sum of some counters.
#[derive(Debug, Clone, Default)]
pub struct Tally {
    /// By the start of the slot, in microseconds.
    slots: BTreeMap<i64, u64>,
    last_us: i64,
}

impl Tally {
    pub fn add(&mut self, counter: &Counter) {
        for (slot, count) in &counter.slots {
            *self.slots.entry(i64::from(*slot) * SLOT_US).or_default() += u64::from(*count);
        }
        self.last_us = self.last_us.max(counter.last_ms.saturating_mul(1000));
    }

    pub fn count(&self) -> u64 {
        self.slots.values().sum()
    }

    pub fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// The start of the first slot.
    pub fn first_us(&self) -> i64 {
        self.slots.keys().next().copied().unwrap_or_default()
    }

    /// 0 if it is empty.
    pub fn last_us(&self) -> i64 {
        self.last_us
    }

    /// The slots that began after a time.
    fn after(&self, at_us: i64) -> Self {
        Self { slots: self.slots.range(at_us + 1..).map(|(start, count)| (*start, *count)).collect(), last_us: self.last_us }
    }

    /// Whether the next one is not overdue. A back-off doubles its pauses.
    fn goes_on(&self, now_us: i64) -> bool {
        let newest = Vec::from_iter(self.slots.keys().rev().take(3));
        let pause = newest.windows(2).map(|pair| pair[0] - pair[1]).max().unwrap_or_default();
        now_us - self.last_us <= QUIET.max(3 * pause)
    }
}

#[derive(Debug, Clone, Default)]
pub struct Series {
    pub succeeded: Tally,
    pub failed: Tally,
}

impl Series {
    pub fn has_failed_last(&self) -> bool {
        self.failed.last_us > self.succeeded.last_us
    }

    /// The last attempt has succeeded.
    pub fn works(&self) -> bool {
        !self.succeeded.is_empty() && !self.has_failed_last()
    }

    /// All attempts have failed for a while, and go on.
    pub fn always_fails(&self, now_us: i64) -> bool {
        let failed = self.failed.after(self.succeeded.last_us);
        failed.count() >= REPEATED && failed.last_us - failed.first_us() >= LASTING && failed.goes_on(now_us)
    }

    /// Failures and successes alternate. Failures before the first success are retries at a start, and do not count.
    pub fn often_fails(&self, now_us: i64) -> bool {
        let succeeded = self.succeeded.after(now_us - RECENT);
        let failed = self.failed.after(succeeded.first_us());
        let is_frequent = failed.slots.len() as u64 >= REPEATED && failed.count() * SHARE >= failed.count() + succeeded.count();
        !succeeded.is_empty() && is_frequent && now_us - failed.last_us <= QUIET / 2
    }

    pub fn keeps_failing(&self, now_us: i64) -> bool {
        self.always_fails(now_us) || self.often_fails(now_us)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One letter for every 5 s until now: `s` succeeds, `f` fails, and `.` is no attempt.
    fn keeps_failing(attempts: &str) -> bool {
        let mut series = Series::default();
        let mut now_ms = 1_000_000;
        for letter in attempts.chars() {
            now_ms += 5000;
            let counter = Counter { last_ms: now_ms, slots: vec![(u32::try_from(now_ms / SLOT_MS).unwrap(), 1)] };
            match letter {
                's' => series.succeeded.add(&counter),
                'f' => series.failed.add(&counter),
                _ => {}
            }
        }
        series.keeps_failing(now_ms * 1000)
    }

    #[test]
    fn lasting_and_frequent_failures_are_told_from_retries_and_stray_ones() {
        for failing in ["fffff", "ssssssffffff", "sfsfsfsfsfsf", "f.f...f.......f..........", "ssfssfssfssfssf"] {
            assert!(keeps_failing(failing), "{failing}");
        }
        for working in
            ["", "ff", "ffffffffffss", "ffffffffffsssssssf", "ssssssssfsssssssf", "fffff............", "ssffffffssssss"]
        {
            assert!(!keeps_failing(working), "{working}");
        }
    }
}
