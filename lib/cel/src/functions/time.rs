//! Timestamps and durations: parsing, writing, their parts in a time zone.

use balsa_units::time::Time;
use jiff::SignedDuration;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};

use super::{Answer, Args, Line};
use crate::error::EvalError;
use crate::value::Value;

const NANOS: i128 = 1_000_000_000;
/// The first second of year 1 and the last of year 9999, since 1970.
const RANGE: std::ops::RangeInclusive<i128> = -62_135_596_800..=253_402_300_799;

pub(crate) const LINES: &[Line] = &[
    ("timestamp", "string->timestamp", to_timestamp),
    ("timestamp", "int->timestamp", to_timestamp),
    ("timestamp", "timestamp->timestamp", to_timestamp),
    ("duration", "string->duration", to_duration),
    ("duration", "int->duration", to_duration),
    ("duration", "duration->duration", to_duration),
    ("getFullYear", ".timestamp->int", |args| part(args, |t| i64::from(t.year()))),
    ("getFullYear", ".timestamp,string->int", |args| part(args, |t| i64::from(t.year()))),
    ("getMonth", ".timestamp->int", |args| part(args, |t| i64::from(t.month()) - 1)),
    ("getMonth", ".timestamp,string->int", |args| part(args, |t| i64::from(t.month()) - 1)),
    ("getDate", ".timestamp->int", |args| part(args, |t| i64::from(t.day()))),
    ("getDate", ".timestamp,string->int", |args| part(args, |t| i64::from(t.day()))),
    ("getDayOfMonth", ".timestamp->int", |args| part(args, |t| i64::from(t.day()) - 1)),
    ("getDayOfMonth", ".timestamp,string->int", |args| part(args, |t| i64::from(t.day()) - 1)),
    ("getDayOfWeek", ".timestamp->int", |args| part(args, weekday)),
    ("getDayOfWeek", ".timestamp,string->int", |args| part(args, weekday)),
    ("getDayOfYear", ".timestamp->int", |args| part(args, |t| i64::from(t.day_of_year()) - 1)),
    ("getDayOfYear", ".timestamp,string->int", |args| part(args, |t| i64::from(t.day_of_year()) - 1)),
    ("getHours", ".timestamp->int", |args| part(args, |t| i64::from(t.hour()))),
    ("getHours", ".timestamp,string->int", |args| part(args, |t| i64::from(t.hour()))),
    ("getHours", ".duration->int", |args| span(args, 3_600_000_000_000)),
    ("getMinutes", ".timestamp->int", |args| part(args, |t| i64::from(t.minute()))),
    ("getMinutes", ".timestamp,string->int", |args| part(args, |t| i64::from(t.minute()))),
    ("getMinutes", ".duration->int", |args| span(args, 60_000_000_000)),
    ("getSeconds", ".timestamp->int", |args| part(args, |t| i64::from(t.second()))),
    ("getSeconds", ".timestamp,string->int", |args| part(args, |t| i64::from(t.second()))),
    ("getSeconds", ".duration->int", |args| span(args, 1_000_000_000)),
    ("getMilliseconds", ".timestamp->int", |args| part(args, |t| i64::from(t.millisecond()))),
    ("getMilliseconds", ".timestamp,string->int", |args| part(args, |t| i64::from(t.millisecond()))),
    ("getMilliseconds", ".duration->int", |args| span(args, 1_000_000)),
];

fn weekday(time: &DateTime) -> i64 {
    i64::from(time.weekday().to_sunday_zero_offset())
}

/// A timestamp within the years 1 to 9999.
pub(crate) fn timestamp(nanos: i128) -> Answer {
    if RANGE.contains(&nanos.div_euclid(NANOS)) {
        Ok(Value::Timestamp(nanos))
    } else {
        Err(EvalError::new("timestamp overflow"))
    }
}

fn to_timestamp(args: &mut Args<'_>) -> Answer {
    match args.value(0)? {
        Value::String(text) => match parse_timestamp(text) {
            Some(nanos) => timestamp(nanos),
            None => Err(EvalError::new(format!("invalid timestamp: {text:?}"))),
        },
        Value::Int(seconds) => timestamp(i128::from(*seconds) * NANOS),
        other => Ok(other.clone()),
    }
}

fn to_duration(args: &mut Args<'_>) -> Answer {
    match args.value(0)? {
        Value::String(text) => match crate::parse_duration(text) {
            Some(nanos) => Ok(Value::Duration(nanos)),
            None => Err(EvalError::new(format!("time: invalid duration {text:?}"))),
        },
        Value::Int(nanos) => Ok(Value::Duration(*nanos)),
        other => Ok(other.clone()),
    }
}

/// RFC 3339 with `T` and a zone, to nanoseconds since 1970.
pub fn parse_timestamp(text: &str) -> Option<i128> {
    let bytes = text.as_bytes();
    let shaped = text.is_ascii()
        && bytes.len() >= 20
        && [(4, b'-'), (7, b'-'), (10, b'T'), (13, b':'), (16, b':')].iter().all(|(at, c)| bytes.get(*at) == Some(c))
        && (text.ends_with('Z') || text.len() >= 25);
    if !shaped {
        return None;
    }
    text.parse().ok().map(Time::as_nanosecond)
}

/// RFC 3339 in UTC with as many fractional digits as needed.
pub(crate) fn timestamp_text(nanos: i128) -> String {
    Time::from_nanosecond(nanos).map_or_else(|| nanos.to_string(), |time| time.to_string())
}

/// Seconds with `s`, as CEL converts a duration to a string.
pub(crate) fn duration_text(nanos: i64) -> String {
    let size = i128::from(nanos).abs();
    let (whole, part) = (size / NANOS, size % NANOS);
    let sign = if nanos < 0 { "-" } else { "" };
    if part == 0 {
        return format!("{sign}{whole}s");
    }
    let digits = format!("{part:09}");
    format!("{sign}{whole}.{}s", digits.trim_end_matches('0'))
}

fn part(args: &mut Args<'_>, pick: fn(&DateTime) -> i64) -> Answer {
    let Value::Timestamp(nanos) = args.value(0)? else { return Err(EvalError::no_overload()) };
    let time = Time::from_nanosecond(*nanos).ok_or_else(|| EvalError::new("timestamp overflow"))?;
    let zone = if args.values.len() == 2 { zone(&args.text(1)?)? } else { TimeZone::UTC };
    let offset = SignedDuration::from_secs(zone.to_offset(time.saturating_timestamp()).seconds().into());
    let local = time.utc().checked_add(offset).map_err(|_| EvalError::new("timestamp overflow"))?;
    Ok(Value::Int(pick(&local)))
}

/// A zone by its name, or by its distance from UTC: `Europe/Berlin`, `+02:00`, `-8:00`.
fn zone(text: &str) -> Result<TimeZone, EvalError> {
    let unknown = || EvalError::new(format!("unknown time zone {text}"));
    let Some((hours, minutes)) = text.split_once(':') else {
        return if text == "UTC" || text.is_empty() {
            Ok(TimeZone::UTC)
        } else {
            TimeZone::get(text).map_err(|_| unknown())
        };
    };
    let negative = hours.starts_with('-');
    let hours: i32 = hours.trim_start_matches(['+', '-']).parse().map_err(|_| unknown())?;
    let minutes: i32 = minutes.parse().map_err(|_| unknown())?;
    if !(0..=24).contains(&hours) || !(0..60).contains(&minutes) {
        return Err(unknown());
    }
    let seconds = (hours * 60 + minutes) * 60 * if negative { -1 } else { 1 };
    Offset::from_seconds(seconds).map(TimeZone::fixed).map_err(|_| unknown())
}

fn span(args: &mut Args<'_>, unit: i64) -> Answer {
    match args.value(0)? {
        Value::Duration(nanos) => Ok(Value::Int(nanos / unit)),
        _ => Err(EvalError::no_overload()),
    }
}
