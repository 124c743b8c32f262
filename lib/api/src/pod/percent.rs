//! Pod counts given as a number or a percentage: `maxSurge`, `maxUnavailable`, `minAvailable`.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

/// How a fraction of a pod is rounded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Round {
    /// 25% of 10 is 3.
    Up,
    /// 25% of 10 is 2.
    Down,
}

/// The 25 of `25%`.
pub fn parse_percent(text: &str) -> Option<i64> {
    text.strip_suffix('%')?.parse().ok()
}

/// The number itself, or the percentage of `total`, saturating. `None` for text that is not a percentage.
pub fn scaled_count(value: &IntOrString, total: i32, round: Round) -> Option<i32> {
    let percent = match value {
        IntOrString::Int(number) => return Some(*number),
        IntOrString::String(text) => parse_percent(text)?,
    };
    let hundredths = i128::from(percent) * i128::from(total) + if round == Round::Up { 99 } else { 0 };
    i32::try_from(hundredths.div_euclid(100).clamp(i32::MIN.into(), i32::MAX.into())).ok()
}
