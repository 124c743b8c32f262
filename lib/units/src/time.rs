//! Times and counts of seconds as users give them, made safe to compute with.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use jiff::civil::DateTime;
use jiff::fmt::temporal::Pieces;
use jiff::{SignedDuration, Timestamp};

/// Go's longest duration, about 292 years. It can be added to any reading of a clock.
const LONGEST_SECONDS: u64 = i64::MAX.unsigned_abs() / 1_000_000_000;

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// A user's count of seconds. Negative counts are zero, and those that mean "never" are cut to 292 years.
pub fn seconds(count: i64) -> Duration {
    let count = u64::try_from(count).unwrap_or(0);
    Duration::from_secs(count.min(LONGEST_SECONDS))
}

/// A time of RFC 3339, up to the end of the year 9999 in UTC.
///
/// [`Timestamp`] ends a day earlier, and so lacks `9999-12-31T23:59:59Z`, the usual "never expires".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Time(DateTime);

/// Text that is no time of RFC 3339, or lies outside the range of [`Time`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a time such as 2006-01-02T15:04:05Z")]
pub struct ParseError;

impl Time {
    /// From nanoseconds since 1970. `None` outside the range.
    pub fn from_nanosecond(nanoseconds: i128) -> Option<Self> {
        let since_epoch = SignedDuration::try_from_nanos_i128(nanoseconds)?;
        EPOCH.checked_add(since_epoch).ok().map(Self)
    }

    /// Nanoseconds since 1970.
    pub fn as_nanosecond(self) -> i128 {
        self.0.duration_since(EPOCH).as_nanos()
    }

    /// The date and the time of day in UTC.
    pub fn utc(self) -> DateTime {
        self.0
    }

    /// The nearest [`Timestamp`].
    pub fn saturating_timestamp(self) -> Timestamp {
        let nanoseconds = self.as_nanosecond().clamp(Timestamp::MIN.as_nanosecond(), Timestamp::MAX.as_nanosecond());
        Timestamp::from_nanosecond(nanoseconds).unwrap_or(Timestamp::MAX)
    }
}

impl From<Timestamp> for Time {
    fn from(timestamp: Timestamp) -> Self {
        Self(jiff::tz::Offset::UTC.to_datetime(timestamp))
    }
}

impl FromStr for Time {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let pieces = Pieces::parse(text).map_err(|_| ParseError)?;
        let time_of_day = pieces.time().ok_or(ParseError)?;
        let offset = pieces.to_numeric_offset().ok_or(ParseError)?;
        let local = pieces.date().to_datetime(time_of_day);
        let utc = local.checked_sub(SignedDuration::from_secs(offset.seconds().into())).map_err(|_| ParseError)?;
        Ok(Self(utc))
    }
}

/// In UTC. A precision, as in `{:.6}`, sets the digits after the seconds.
impl fmt::Display for Time {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)?;
        formatter.write_str("Z")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_last_second_of_rfc_3339_is_a_time() {
        let never: Time = "9999-12-31T23:59:59Z".parse().unwrap();
        assert_eq!(never.to_string(), "9999-12-31T23:59:59Z");
        assert_eq!(format!("{never:.6}"), "9999-12-31T23:59:59.000000Z");
        assert_eq!(never.as_nanosecond(), 253_402_300_799_000_000_000);
        assert_eq!(never.saturating_timestamp(), Timestamp::MAX);
        assert_eq!("9999-12-31T23:59:59+01:00".parse::<Time>().unwrap().to_string(), "9999-12-31T22:59:59Z");
        for text in ["9999-12-31T23:59:59-01:00", "2026-01-01", "2026-01-01T00:00:00", "2026-02-30T00:00:00Z", ""] {
            assert_eq!(text.parse::<Time>(), Err(ParseError), "{text}");
        }
        assert_eq!(Time::from_nanosecond(i128::MAX), None);
    }

    #[test]
    fn any_count_of_seconds_can_be_added_to_a_clock() {
        assert_eq!(seconds(-1), Duration::ZERO);
        assert_eq!(seconds(30), Duration::from_secs(30));
        assert!(std::time::Instant::now().checked_add(seconds(i64::MAX)).is_some());
        assert!(Timestamp::now().checked_add(seconds(i64::MAX)).is_ok());
    }

    proptest! {
        #[test]
        fn it_agrees_with_timestamp(second in -62_135_596_800_i64..253_402_207_200, nanosecond in 0..1_000_000_000) {
            let timestamp = Timestamp::new(second, nanosecond).unwrap();
            let time: Time = timestamp.to_string().parse().unwrap();
            prop_assert_eq!(time, Time::from(timestamp));
            prop_assert_eq!(time.to_string(), timestamp.to_string());
            prop_assert_eq!(format!("{time:.0}"), format!("{timestamp:.0}"));
            prop_assert_eq!(Time::from_nanosecond(timestamp.as_nanosecond()), Some(time));
        }
    }
}
