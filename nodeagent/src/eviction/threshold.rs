//! From which amount on something is low, for how long that is borne, and how much has to be won back. Pure.
//!
//! The rules for what may be written are the kubelet's (`pkg/kubelet/eviction/helpers.go`, `ParseThresholdConfig`).

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use balsa_api::quantity::{Format, Quantity};

use super::signal::Signal;

/// An amount, or a share of what there is.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Amount {
    /// So much.
    Quantity(Quantity),
    /// So many percent of the capacity.
    Percent(f64),
}

/// A threshold: met when less than `value` is available.
#[derive(Debug, Clone, PartialEq)]
pub struct Threshold {
    /// Of what.
    pub signal: Signal,
    /// How much has to be available.
    pub value: Amount,
    /// How long it may be met before a pod has to go; zero for a hard threshold.
    pub grace: Duration,
    /// How much more than `value` has to be available before it is no longer met, once it was.
    pub min_reclaim: Option<Amount>,
}

/// What a person may write, each a map from signal to text.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Written {
    /// `evictionHard`
    pub hard: BTreeMap<String, String>,
    /// `evictionSoft`
    pub soft: BTreeMap<String, String>,
    /// `evictionSoftGracePeriod`
    pub soft_grace: BTreeMap<String, String>,
    /// `evictionMinimumReclaim`
    pub min_reclaim: BTreeMap<String, String>,
}

/// The kubelet's hard thresholds on Linux.
pub fn default_hard() -> BTreeMap<String, String> {
    [
        ("memory.available", "100Mi"),
        ("nodefs.available", "10%"),
        ("nodefs.inodesFree", "5%"),
        ("imagefs.available", "15%"),
        ("imagefs.inodesFree", "5%"),
    ]
    .into_iter()
    .map(|(signal, amount)| (signal.to_owned(), amount.to_owned()))
    .collect()
}

impl Amount {
    /// As an amount, given what there is.
    pub fn of(&self, capacity: i64) -> Quantity {
        match self {
            Self::Quantity(quantity) => *quantity,
            #[expect(clippy::cast_precision_loss, clippy::cast_possible_truncation, reason = "a share, cut off as Go does")]
            Self::Percent(percent) => Quantity::from_units((capacity as f64 * percent / 100.0) as i64, Format::BinarySi),
        }
    }

    fn parse(signal: Signal, text: &str) -> Result<Self, String> {
        let Some(number) = text.strip_suffix('%') else {
            let quantity = text.parse::<Quantity>().map_err(|error| format!("{signal}: {text:?}: {error}"))?;
            return Ok(Self::Quantity(quantity));
        };
        let percent: f64 = number.parse().map_err(|_| format!("{signal}: {text:?} is no percentage"))?;
        if percent.is_finite() { Ok(Self::Percent(percent)) } else { Err(format!("{signal}: {text:?} is no percentage")) }
    }
}

/// One threshold; `None` where the text switches it off (`0%`, `100%`).
fn threshold(name: &str, text: &str) -> Result<Option<Threshold>, String> {
    let signal = Signal::parse(name)?;
    if matches!(text, "0%" | "100%") {
        return Ok(None);
    }
    let value = Amount::parse(signal, text)?;
    match value {
        Amount::Percent(percent) if percent < 0.0 => {
            return Err(format!("eviction percentage threshold {signal} must be >= 0%: {text}"));
        }
        Amount::Percent(percent) if percent > 100.0 => {
            return Err(format!("eviction percentage threshold {signal} must be <= 100%: {text}"));
        }
        Amount::Quantity(quantity) if quantity.is_negative() || quantity.is_zero() => {
            return Err(format!("eviction threshold {signal} must be positive: {text}"));
        }
        Amount::Quantity(_) if signal == Signal::CpuAvailable => {
            return Err(format!("eviction threshold {signal} must be a percentage: {text}"));
        }
        Amount::Percent(_) | Amount::Quantity(_) => {}
    }
    Ok(Some(Threshold { signal, value, grace: Duration::ZERO, min_reclaim: None }))
}

fn graces(written: &BTreeMap<String, String>) -> Result<BTreeMap<Signal, Duration>, String> {
    let each = written.iter().map(|(name, text)| {
        let signal = Signal::parse(name)?;
        let grace = balsa_api::duration::parse(text).ok();
        let grace = grace.ok_or_else(|| format!("invalid eviction grace period specified: {text}, must be a positive value"))?;
        Ok((signal, grace))
    });
    each.collect()
}

fn reclaims(written: &BTreeMap<String, String>) -> Result<BTreeMap<Signal, Amount>, String> {
    let each = written.iter().map(|(name, text)| {
        let signal = Signal::parse(name)?;
        let amount = Amount::parse(signal, text)?;
        match amount {
            Amount::Percent(percent) if percent <= 0.0 => {
                Err(format!("eviction percentage minimum reclaim {signal} must be positive: {text}"))
            }
            Amount::Quantity(quantity) if quantity.is_negative() => {
                Err(format!("negative eviction minimum reclaim specified for {signal}"))
            }
            Amount::Percent(_) | Amount::Quantity(_) => Ok((signal, amount)),
        }
    });
    each.collect()
}

/// All thresholds. `enforce_pods` says that pods together have a limit of their own, which is then watched too.
///
/// # Errors
/// A sentence for the person who wrote them.
pub fn all(written: &Written, enforce_pods: bool) -> Result<Vec<Threshold>, String> {
    let mut all = Vec::new();
    for (name, text) in &written.hard {
        all.extend(threshold(name, text)?);
    }
    let graces = graces(&written.soft_grace)?;
    for (name, text) in &written.soft {
        let Some(threshold) = threshold(name, text)? else { continue };
        let grace = graces.get(&threshold.signal).copied();
        let grace = grace.ok_or_else(|| format!("grace period must be specified for the soft eviction threshold {name}"))?;
        all.push(Threshold { grace, ..threshold });
    }
    let reclaims = reclaims(&written.min_reclaim)?;
    for threshold in &mut all {
        threshold.min_reclaim = reclaims.get(&threshold.signal).copied();
    }
    let memory = all.iter().find(|threshold| threshold.signal == Signal::MemoryAvailable && threshold.grace.is_zero());
    if let Some(memory) = memory.filter(|_| enforce_pods) {
        let allocatable = Threshold { signal: Signal::AllocatableMemory, ..memory.clone() };
        all.push(allocatable);
    }
    Ok(all)
}

impl fmt::Display for Threshold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}<{}", self.signal, self.value)
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Quantity(quantity) => quantity.fmt(f),
            Self::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    fn shown(hard: &[(&str, &str)], soft: &[(&str, &str)], grace: &[(&str, &str)], reclaim: &[(&str, &str)]) -> String {
        let written = Written { hard: map(hard), soft: map(soft), soft_grace: map(grace), min_reclaim: map(reclaim) };
        match all(&written, false) {
            Err(error) => error,
            Ok(all) => {
                let one = |threshold: &Threshold| {
                    let reclaim = threshold.min_reclaim.map(|amount| format!(" +{amount}")).unwrap_or_default();
                    format!("{threshold} after {:?}{reclaim}", threshold.grace)
                };
                all.iter().map(one).collect::<Vec<_>>().join("; ")
            }
        }
    }

    #[test]
    fn what_may_be_written() {
        let memory = |text: &'static str| shown(&[("memory.available", text)], &[], &[], &[]);
        assert_eq!(memory("100Mi"), "memory.available<100Mi after 0ns");
        assert_eq!(memory("7.5%"), "memory.available<7.5% after 0ns");
        assert_eq!(memory("0%"), "");
        assert_eq!(memory("-1"), "eviction threshold memory.available must be positive: -1");
        assert_eq!(memory("101%"), "eviction percentage threshold memory.available must be <= 100%: 101%");
        assert!(memory("many").starts_with("memory.available: \"many\": quantities must match"));
        assert!(shown(&[("memory.free", "1")], &[], &[], &[]).starts_with("unsupported eviction signal memory.free"));
        let soft = [("nodefs.available", "2Gi")];
        assert_eq!(
            shown(&[], &soft, &[], &[]),
            "grace period must be specified for the soft eviction threshold nodefs.available"
        );
        assert_eq!(
            shown(&[], &soft, &[("nodefs.available", "1m30s")], &[("nodefs.available", "1Gi")]),
            "nodefs.available<2Gi after 90s +1Gi"
        );
        assert_eq!(shown(&[("cpu.available", "1")], &[], &[], &[]), "eviction threshold cpu.available must be a percentage: 1");
    }

    #[test]
    fn the_pods_own_limit_is_watched_like_the_nodes() {
        let written = Written { hard: default_hard(), ..Written::default() };
        let all = all(&written, true).unwrap();
        assert_eq!(all.len(), 6);
        assert_eq!(all[5].to_string(), "allocatableMemory.available<100Mi");
        assert_eq!(Amount::Percent(10.0).of(1999).to_string(), "199");
    }
}
