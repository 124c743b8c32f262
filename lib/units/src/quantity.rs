//! Kubernetes quantities: `100m`, `1.5Gi`, `2e3`: parsing, the one canonical text, arithmetic, comparison.
//!
//! Held as nano-units in an `i128`, so nothing is lost between 1n and 2^63; finer values are rounded up. Resource amounts are
//! capped at 2^63-1.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

/// Nano-units per unit.
pub const NANO: i128 = 1_000_000_000;
const MAX: i128 = i64::MAX as i128 * NANO;

/// Which family of suffixes a quantity is written with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// `n u m k M G T P E`
    DecimalSi,
    /// `Ki Mi Gi Ti Pi Ei`
    BinarySi,
    /// `1e3`
    DecimalExponent,
}

/// An amount of a resource.
#[derive(Debug, Clone, Copy)]
pub struct Quantity {
    nanos: i128,
    format: Format,
}

/// Why text is not a quantity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// Not a number with a suffix.
    #[error("quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'")]
    Format,
    /// A valid number with an unknown suffix.
    #[error("unable to parse quantity's suffix")]
    Suffix,
}

impl Quantity {
    /// Zero.
    pub const ZERO: Self = Self { nanos: 0, format: Format::DecimalSi };

    /// From whole units.
    pub fn from_units(units: i64, format: Format) -> Self {
        Self { nanos: i128::from(units) * NANO, format }
    }

    /// From thousandths.
    pub fn from_millis(millis: i64) -> Self {
        Self { nanos: i128::from(millis) * 1_000_000, format: Format::DecimalSi }
    }

    /// Whole units, rounded up (towards larger magnitude), as the scheduler counts memory.
    pub fn units(&self) -> i64 {
        clamp(ceil_div(self.nanos, NANO))
    }

    /// Thousandths, rounded up, as the scheduler counts CPU.
    pub fn millis(&self) -> i64 {
        clamp(ceil_div(self.nanos, 1_000_000))
    }

    /// The same, rounded up to whole thousandths.
    #[must_use]
    pub fn in_millis(self) -> Self {
        Self { nanos: bounded(ceil_div(self.nanos, 1_000_000).saturating_mul(1_000_000)), ..self }
    }

    /// Billionths.
    pub fn nanos(&self) -> i128 {
        self.nanos
    }

    /// The family of suffixes.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Below zero.
    pub fn is_negative(&self) -> bool {
        self.nanos < 0
    }

    /// Exactly zero.
    pub fn is_zero(&self) -> bool {
        self.nanos == 0
    }

    /// The sum; the left side's format, unless it is zero.
    #[must_use]
    pub fn plus(&self, other: &Self) -> Self {
        let format = if self.is_zero() { other.format } else { self.format };
        Self { nanos: bounded(self.nanos.saturating_add(other.nanos)), format }
    }

    /// The difference; the left side's format, unless it is zero.
    #[must_use]
    pub fn minus(&self, other: &Self) -> Self {
        let format = if self.is_zero() { other.format } else { self.format };
        Self { nanos: bounded(self.nanos.saturating_sub(other.nanos)), format }
    }

    /// The product.
    #[must_use]
    pub fn times(&self, factor: i64) -> Self {
        Self { nanos: bounded(self.nanos.saturating_mul(i128::from(factor))), format: self.format }
    }

    /// As a float, for ratios.
    #[expect(clippy::cast_precision_loss, reason = "ratios are printed with six digits")]
    pub fn as_f64(&self) -> f64 {
        self.nanos as f64 / NANO as f64
    }

    /// Parses already validated text; zero if it is invalid.
    pub fn lenient(text: &str) -> Self {
        text.parse().unwrap_or(Self::ZERO)
    }
}

fn bounded(nanos: i128) -> i128 {
    nanos.clamp(-MAX, MAX)
}

fn clamp(value: i128) -> i64 {
    i64::try_from(value).unwrap_or(if value < 0 { i64::MIN } else { i64::MAX })
}

/// Rounds away from zero.
fn ceil_div(value: i128, by: i128) -> i128 {
    let whole = value / by;
    match (value % by).cmp(&0) {
        Ordering::Greater => whole + 1,
        Ordering::Less => whole - 1,
        Ordering::Equal => whole,
    }
}

impl PartialEq for Quantity {
    fn eq(&self, other: &Self) -> bool {
        self.nanos == other.nanos
    }
}
impl Eq for Quantity {}
impl PartialOrd for Quantity {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Quantity {
    fn cmp(&self, other: &Self) -> Ordering {
        self.nanos.cmp(&other.nanos)
    }
}

/// (format, base, exponent): the factor is `base^exponent`.
fn suffix(text: &str) -> Option<(Format, i128, i32)> {
    let decimal = |exponent| Some((Format::DecimalSi, 10, exponent));
    let binary = |exponent| Some((Format::BinarySi, 2, exponent));
    match text {
        "" => decimal(0),
        "n" => decimal(-9),
        "u" => decimal(-6),
        "m" => decimal(-3),
        "k" => decimal(3),
        "M" => decimal(6),
        "G" => decimal(9),
        "T" => decimal(12),
        "P" => decimal(15),
        "E" => decimal(18),
        "Ki" => binary(10),
        "Mi" => binary(20),
        "Gi" => binary(30),
        "Ti" => binary(40),
        "Pi" => binary(50),
        "Ei" => binary(60),
        _ => {
            let exponent = text.strip_prefix(['e', 'E'])?;
            let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
            if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
                return None;
            }
            Some((Format::DecimalExponent, 10, exponent.parse().ok()?))
        }
    }
}

/// `digits * 10^-fraction * base^exponent` in nanos, rounded up and saturating. Exact for any number of digits.
fn to_nanos(digits: &str, fraction: usize, base: i128, exponent: i32) -> i128 {
    let (power, factor) = if base == 10 { (exponent, 1) } else { (0, 1_i128 << exponent) };
    let ten_to = |power: i64| 10_i128.saturating_pow(power.clamp(0, 39) as u32);
    let digit = |byte: u8| i128::from(byte - b'0');
    // The number of digits before the decimal point, once the value is written in nanos.
    let length = digits.len() as i64;
    let point = length - fraction as i64 + i64::from(power) + 9;
    let (whole, rest) = digits.split_at(point.clamp(0, length) as usize);
    let whole = whole.bytes().fold(0_i128, |sum, byte| sum.saturating_mul(10).saturating_add(digit(byte)));
    let rest = rest.bytes().rfold(0, |carry, byte| ceil_div(digit(byte) * factor + carry, 10));
    whole.saturating_mul(ten_to(point - length)).saturating_mul(factor).saturating_add(ceil_div(rest, ten_to(-point)))
}

impl FromStr for Quantity {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        Self::parse_wide(text).map(|wide| Self { nanos: bounded(wide.nanos), ..wide })
    }
}

/// CEL computes with values beyond 2^63-1.
impl Quantity {
    pub fn from_nanos(nanos: i128) -> Self {
        Self { nanos, format: Format::DecimalSi }
    }

    /// Caps only values with a binary suffix, as Kubernetes' parser does.
    pub fn parse_wide(text: &str) -> Result<Self, ParseError> {
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        let end = unsigned.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(unsigned.len());
        let (number, rest) = unsigned.split_at(end);
        if number.is_empty() || number.matches('.').count() > 1 || number == "." {
            return Err(ParseError::Format);
        }
        let known = |c: char| "eEinumkKMGTP+-0123456789".contains(c);
        if !rest.chars().all(known) {
            return Err(ParseError::Format);
        }
        let (format, base, exponent) = suffix(rest).ok_or(ParseError::Suffix)?;
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits = [whole, fraction].concat();
        let nanos = to_nanos(&digits, fraction.len(), base, exponent);
        let nanos = if format == Format::BinarySi { bounded(nanos) } else { nanos };
        let nanos = if text.starts_with('-') { -nanos } else { nanos };
        Ok(Self { nanos, format })
    }
}

const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
const BINARY: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.nanos == 0 {
            return f.write_str("0");
        }
        let binary = self.format == Format::BinarySi && self.nanos % NANO == 0 && self.nanos.abs() >= 1024 * NANO;
        if binary {
            let mut value = self.nanos / NANO;
            let mut index = 0;
            while value % 1024 == 0 && index + 1 < BINARY.len() {
                value /= 1024;
                index += 1;
            }
            return write!(f, "{value}{}", BINARY[index]);
        }
        let mut value = self.nanos;
        let mut index = 0;
        while value % 1000 == 0 && index + 1 < DECIMAL.len() {
            value /= 1000;
            index += 1;
        }
        if self.format == Format::DecimalExponent {
            let exponent = i32::try_from(index).unwrap_or(0) * 3 - 9;
            return if exponent == 0 { write!(f, "{value}") } else { write!(f, "{value}e{exponent}") };
        }
        write!(f, "{value}{}", DECIMAL[index])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn canonical_text() {
        for (input, output) in [
            ("0", "0"),
            ("1000m", "1"),
            ("1024Mi", "1Gi"),
            ("0.5", "500m"),
            ("1.5Gi", "1536Mi"),
            ("100m", "100m"),
            ("1e3", "1e3"),
            ("1E3", "1e3"),
            ("12e6", "12e6"),
            ("1000", "1k"),
            ("1024", "1024"),
            ("1Ki", "1Ki"),
            ("0.1n", "1n"),
            ("-1.5", "-1500m"),
            ("0.5Ki", "512"),
            ("1000Ki", "1000Ki"),
            ("+5", "5"),
            ("10.", "10"),
            (".5", "500m"),
            ("1500M", "1500M"),
            ("0.001Ki", "1024m"),
            ("9223372036854775807", "9223372036854775807"),
            ("99999999999999999999E", "9223372036854775807"),
            ("1u", "1u"),
            ("00012", "12"),
        ] {
            let parsed: Quantity = input.parse().unwrap_or_else(|error| panic!("{input}: {error}"));
            assert_eq!(parsed.to_string(), output, "{input}");
        }
    }

    #[test]
    fn resources_count_in_thousandths() {
        for (input, output) in
            [("0.0005", "1m"), ("1500u", "2m"), ("100m", "100m"), ("1Gi", "1Gi"), ("0.5Ki", "512"), ("-1u", "-1m")]
        {
            assert_eq!(Quantity::lenient(input).in_millis().to_string(), output, "{input}");
        }
    }

    #[test]
    fn long_fractions_are_exact() {
        assert_eq!(Quantity::lenient("0.00000000005Ki").nanos(), 52);
        assert_eq!(Quantity::lenient("1.00000000010Gi"), Quantity::lenient("1.0000000001Gi"));
        assert_eq!(Quantity::lenient(&format!("1.{}1", "0".repeat(50))).nanos(), NANO + 1);
        assert_eq!(Quantity::lenient("1e-2147483648").nanos(), 1);
    }

    #[test]
    fn wide_parsing_caps_only_binary_suffixes() {
        let nanos = |text| Quantity::parse_wide(text).expect("a quantity").nanos();
        assert_eq!([nanos("9Ei"), nanos("10E"), nanos("1e2147483647")], [MAX, 10_i128.pow(28), i128::MAX]);
    }

    #[test]
    fn refuses() {
        for (input, error) in [
            ("", ParseError::Format),
            ("abc", ParseError::Format),
            ("1x", ParseError::Format),
            ("1 Gi", ParseError::Format),
            ("1.2.3", ParseError::Format),
            ("1ki", ParseError::Suffix),
            ("1Mm", ParseError::Suffix),
            ("1e", ParseError::Suffix),
            ("1GiB", ParseError::Format),
        ] {
            assert_eq!(input.parse::<Quantity>().map(|q| q.to_string()), Err(error), "{input}");
        }
    }

    proptest! {
        #[test]
        fn never_panics_and_is_stable(text in "[+-]?[0-9.]{0,40}[eEinumkKMGTP]{0,3}[-+]?[0-9]{0,4}") {
            if let Ok(parsed) = text.parse::<Quantity>() {
                let again: Quantity = parsed.to_string().parse().expect("own text");
                prop_assert_eq!(again, parsed);
                prop_assert_eq!(again.to_string(), parsed.to_string());
            }
        }
        #[test]
        fn adds_as_numbers(a in -1_000_000_000i64..1_000_000_000, b in -1_000_000_000i64..1_000_000_000) {
            let sum = Quantity::from_millis(a).plus(&Quantity::from_millis(b));
            prop_assert_eq!(sum.millis(), a + b);
            prop_assert_eq!(sum.minus(&Quantity::from_millis(b)).millis(), a);
        }
    }
}
