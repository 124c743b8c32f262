//! Durations, shares and amounts as flags and experiment files write them. Pure.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use balsa_api::quantity::Quantity;
use balsa_checks::record::Micros;
pub use balsa_terminal::shell_word;
use clap::ValueEnum;

use crate::yaml::{as_text, from_text};

/// The longest fault with a deadline, and the longest experiment.
pub const MAX_DURATION: Duration = Duration::from_secs(1800);
/// The longest experiment of `balsa sim`.
const MAX_SIMULATED: Duration = Duration::from_secs(4 * 3600);
/// Stands for the duration of a fault without a deadline. It is a number, so that the injectors of older clusters take it too.
pub const UNTIL_HEALED: Duration = Duration::from_secs(365 * 86_400);

from_text!(Span, Offset, Percent, Share, Amount);
as_text!(Span, Offset, Percent, Share, Amount);

/// A value as it is typed.
pub fn word(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

pub fn micros(duration: Duration) -> Micros {
    duration.as_micros() as Micros
}

/// The time in which an experiment runs, which decides its limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Time {
    #[default]
    Real,
    Virtual,
}

impl Time {
    pub fn longest_run(self) -> Duration {
        if self == Self::Real { MAX_DURATION } else { MAX_SIMULATED }
    }

    pub fn shortest_fault(self) -> Duration {
        if self == Self::Real { Duration::from_secs(1) } else { Duration::from_millis(1) }
    }

    /// For an error about [`Self::longest_run`].
    pub fn too_long(self) -> String {
        format!("longer than the limit of {}m", self.longest_run().as_secs() / 60)
    }
}

/// A duration that is later held against [`Time::longest_run`].
#[derive(Debug, Clone, Copy)]
pub struct Unlimited(pub Duration);

impl FromStr for Unlimited {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        balsa_api::duration::parse_or_seconds(text).map(Self).map_err(|error| error.to_string())
    }
}

/// Reads a field as [`Unlimited`].
pub fn unlimited<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Span, D::Error> {
    crate::yaml::text(deserializer).map(|Unlimited(duration)| Span(duration))
}

/// A duration as Kubernetes writes it, or seconds, of at most [`MAX_DURATION`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Span(pub Duration);

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Unlimited(duration) = text.parse()?;
        if duration > MAX_DURATION { Err(format!("{text} is {}", Time::Real.too_long())) } else { Ok(Self(duration)) }
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.subsec_nanos() {
            0 => write!(f, "{}s", self.0.as_secs()),
            nanos if nanos % 1_000_000 == 0 => write!(f, "{}ms", self.0.as_millis()),
            _ => write!(f, "{}ns", self.0.as_nanos()),
        }
    }
}

/// A duration with a sign, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offset(pub i64);

impl FromStr for Offset {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (sign, amount) = text.strip_prefix('-').map_or((1, text), |amount| (-1, amount));
        let amount = balsa_api::duration::parse_or_seconds(amount).map_err(|error| error.to_string())?;
        Ok(Self(sign * i64::try_from(amount.as_millis()).unwrap_or(i64::MAX)))
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.0 < 0 { "-" } else { "" }, Span(Duration::from_millis(self.0.unsigned_abs())))
    }
}

/// `20` or `20%`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Percent(pub u8);

impl FromStr for Percent {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = text.trim_end_matches('%').parse().ok().filter(|number| (1..=100).contains(number));
        number.map(Self).ok_or_else(|| format!("{text:?} is not a whole percentage from 1 to 100"))
    }
}

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// `99.9%`, in millionths. It needs its sign, since `0.99` could mean either.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Share(pub u32);

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let percent = text.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
        let percent = percent.filter(|percent| (0.0..=100.0).contains(percent));
        percent.map(|percent| Self((percent * 1e4).round() as u32)).ok_or_else(|| format!("{text:?} is not a share like 99.5%"))
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}%", f64::from(self.0) / 1e4)
    }
}

/// A positive quantity as Kubernetes writes it, in thousandths.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Amount(pub u64);

impl FromStr for Amount {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let millis = text.parse::<Quantity>().ok().and_then(|quantity| u64::try_from(quantity.millis()).ok());
        millis.filter(|millis| *millis > 0).map(Self).ok_or_else(|| format!("{text:?} is not an amount like 1, 500m or 200Mi"))
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_multiple_of(1000) { (self.0 / 1000).fmt(f) } else { write!(f, "{}m", self.0) }
    }
}

/// A program and its arguments. A file has them as a list; a flag has one text, which `sh` runs.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(try_from = "Vec<String>")]
pub struct Words(pub Vec<String>);

impl TryFrom<Vec<String>> for Words {
    type Error = &'static str;

    fn try_from(words: Vec<String>) -> Result<Self, &'static str> {
        if words.first().is_none_or(String::is_empty) { Err("the command is empty") } else { Ok(Self(words)) }
    }
}

impl FromStr for Words {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        if text.trim().is_empty() { Err("the command is empty") } else { Ok(Self(["sh", "-c", text].map(str::to_owned).into())) }
    }
}
