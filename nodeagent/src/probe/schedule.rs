//! When a probe is made first, and from when on its failures count.
//!
//! Pure. A container has one period to come up before a failure of its startup or liveness probe counts, so that
//! `failureThreshold` times `periodSeconds` is really what it has. A startup probe asks before that all the same: a
//! container that is quick is started at once.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Probe;

use super::Kind;
use crate::view::after;

/// The plan of one probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Schedule {
    /// The first attempt.
    pub first: Timestamp,
    /// Failures before that are as if nobody had asked.
    pub counts_from: Timestamp,
    /// Between two attempts.
    pub period: Duration,
    /// Between the first two attempts instead, if the first one fails.
    pub first_retry: Duration,
}

impl Schedule {
    /// For an instance that runs since `started_at`.
    pub fn new(kind: Kind, probe: &Probe, started_at: Timestamp) -> Self {
        let seconds = |seconds: Option<i32>, default| {
            Duration::from_secs(seconds.and_then(|seconds| u64::try_from(seconds).ok()).unwrap_or(default))
        };
        let period = seconds(probe.period_seconds, 10).max(Duration::from_secs(1));
        let delay = seconds(probe.initial_delay_seconds, 0);
        let (soon, settled) = (after(started_at, delay), after(started_at, delay.max(period)));
        match kind {
            Kind::Startup => Self { first: soon, counts_from: settled, period, first_retry: period },
            Kind::Liveness => Self { first: settled, counts_from: settled, period, first_retry: period },
            Kind::Readiness => {
                // The kubelet probes an unready container at each sync of its pod, and a start causes two of them.
                let first_retry = if delay.is_zero() { Duration::from_secs(1) } else { period };
                Self { first: soon, counts_from: soon, period, first_retry }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_has_all_its_periods_to_come_up() {
        let at = |seconds: i64| Timestamp::from_second(1_700_000_000 + seconds).unwrap();
        let of = |kind, delay: i32, period: i32| {
            let probe = Probe { initial_delay_seconds: Some(delay), period_seconds: Some(period), ..Probe::default() };
            let schedule = Schedule::new(kind, &probe, at(0));
            let seconds = |time: Timestamp| time.as_second() - at(0).as_second();
            (seconds(schedule.first), seconds(schedule.counts_from))
        };
        assert_eq!(of(Kind::Startup, 0, 10), (0, 10));
        assert_eq!(of(Kind::Startup, 30, 10), (30, 30));
        assert_eq!(of(Kind::Liveness, 0, 10), (10, 10));
        assert_eq!(of(Kind::Liveness, 15, 10), (15, 15));
        assert_eq!(of(Kind::Readiness, 0, 10), (0, 0));
    }
}
