//! One round of a search, as it is drawn. Pure.

use std::time::Duration;

use anyhow::{Result, ensure};
use rand::rngs::Xoshiro256PlusPlus;

use crate::fault::{Fault, Kind};
use crate::target::Target;
use crate::values::{Span, word};

pub type Rng = Xoshiro256PlusPlus;

/// More than fit into the longest search.
pub const MAX_ROUNDS: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Round {
    pub description: String,
    /// In the order of their times.
    pub faults: Vec<Fault>,
    /// It hits only one pod, and other replicas can stand in for it.
    pub is_mild: bool,
}

impl Round {
    pub fn new(description: String, mut faults: Vec<Fault>) -> Self {
        faults.sort_by_key(|fault| fault.at.0);
        Self { description, faults, is_mild: false }
    }
}

/// When the last of these faults ends.
pub fn end(faults: &[Fault]) -> Duration {
    faults.iter().map(|fault| fault.at.0 + fault.span()).max().unwrap_or_default()
}

/// Times are seconds. A `length` of 0 stands for a fault without `for`.
pub fn fault(at: u64, kind: Kind, target: Target, length: u64) -> Fault {
    let duration = (length > 0).then(|| Span(Duration::from_secs(length)));
    Fault { at: Span(Duration::from_secs(at)), kind, target: Some(target), duration, ..Fault::default() }
}

/// The kinds to draw: those of `--only`, else all that are possible.
pub fn allowed(possible: impl IntoIterator<Item = Kind>, only: &[Kind]) -> Result<Vec<Kind>> {
    let mut kinds = Vec::from_iter(possible);
    kinds.sort_by_key(word);
    kinds.dedup();
    let names = Vec::from_iter(kinds.iter().map(word)).join(", ");
    for kind in only {
        ensure!(kinds.contains(kind), "this search cannot draw {}, only {names}", word(kind));
    }
    kinds.retain(|kind| only.is_empty() || only.contains(kind));
    Ok(kinds)
}
