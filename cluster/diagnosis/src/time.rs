//! Times as users type and read them. Numbers are microseconds, and Unix time where they name an instant.

use anyhow::{Context as _, Result, bail};
use balsa_proto::observer::Moment;
use balsa_proto::observer::find_request::Wanted;
use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, Unit, Zoned};

/// `420 µs`, `1.25 s`, `14 s`, `3m 20s`
pub fn span(us: i64) -> String {
    let span = SignedDuration::from_micros(us.max(0));
    match us {
        ..1000 => format!("{} µs", us.max(0)),
        1000..1_000_000 => format!("{} ms", us / 1000),
        1_000_000..10_000_000 => format!("{:.2} s", us as f64 / 1e6),
        10_000_000..120_000_000 => format!("{} s", us / 1_000_000),
        _ => {
            let smallest = if us < 36_000_000_000 { Unit::Second } else { Unit::Minute };
            format!("{:#}", span.round(smallest).unwrap_or(span))
        }
    }
}

/// An age from the timestamps of objects, which have whole seconds: `14 s`, `2 min`, `3 h`, `5 days`.
pub fn age(us: i64) -> String {
    match us.max(0) / 1_000_000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// `14:05:30`
pub fn clock(us: i64, zone: &TimeZone) -> String {
    Timestamp::from_microsecond(us).unwrap_or_default().to_zoned(zone.clone()).strftime("%H:%M:%S").to_string()
}

/// `2026-12-23 14:05:30 (revision 2207)`
pub fn moment(moment: &Moment, zone: &TimeZone) -> String {
    let time = Timestamp::from_millisecond(moment.at_ms).unwrap_or_default().to_zoned(zone.clone());
    format!("{} (revision {})", time.strftime("%Y-%m-%d %H:%M:%S"), moment.revision)
}

/// Parses `now`, `-10m`, `14:05`, a date with a time, or `rev:2207`. A time of day means its latest occurrence.
pub fn parse(when: &str, now: &Zoned) -> Result<Wanted> {
    let at = |timestamp: Timestamp| Ok(Wanted::AtMs(timestamp.as_millisecond()));
    if when == "now" {
        return at(now.timestamp());
    }
    if let Some(revision) = when.strip_prefix("rev:") {
        return revision.parse().map(Wanted::Revision).with_context(|| format!("{when:?}: {revision:?} is not a valid revision"));
    }
    if let Some(ago) = when.strip_prefix('-')
        && let Ok(ago) = ago.parse::<SignedDuration>()
    {
        return at(now.timestamp().checked_sub(ago)?);
    }
    if let Ok(timestamp) = when.parse::<Timestamp>() {
        return at(timestamp);
    }
    if let Ok(time) = when.parse::<DateTime>() {
        return at(time.to_zoned(now.time_zone().clone())?.timestamp());
    }
    if let Ok(time) = when.parse::<Time>() {
        let today = now.date().to_datetime(time).to_zoned(now.time_zone().clone())?;
        let day = if today > *now { now.date().yesterday()? } else { now.date() };
        return at(day.to_datetime(time).to_zoned(now.time_zone().clone())?.timestamp());
    }
    bail!("{when:?} is not a valid time: use -10m, 14:05, 2026-12-23T14:05:30 or rev:2207")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_and_absolute_times_are_parsed() {
        let now: Zoned = "2026-12-23T14:00:00+01:00[Europe/Berlin]".parse().expect("a time");
        let seconds_ago = |when: &str| match parse(when, &now) {
            Ok(Wanted::AtMs(at)) => Some((now.timestamp().as_millisecond() - at) / 1000),
            _ => None,
        };
        let cases = [
            ("-10m", 600),
            ("-1h30m", 5400),
            ("-90s", 90),
            ("13:59", 60),
            ("13:59:30", 30),
            ("14:05", 86_100),
            ("2026-12-23T13:00:00", 3600),
            ("2026-12-23 13:00", 3600),
            ("2026-12-23T12:00:00Z", 3600),
            ("2026-12-23T13:00:00+01:00", 3600),
        ];
        for (when, ago) in cases {
            assert_eq!(seconds_ago(when), Some(ago), "{when}");
        }
        assert!(matches!(parse("rev:2207", &now), Ok(Wanted::Revision(2207))));
        for nonsense in ["", "-", "rev:x", "25:00", "yesterday", "10m"] {
            let error = parse(nonsense, &now).map_err(|error| error.to_string()).expect_err(nonsense);
            assert!(error.contains(&format!("{nonsense:?}")), "{error}");
        }
    }
}
