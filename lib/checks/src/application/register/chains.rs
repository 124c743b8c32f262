//! Sorts the operations of a register with unique values into chains.
//!
//! A chain begins with a `write`, or with the value from before the history. It goes on with the `cas` that replaced that value,
//! and so on, and it has the reads of all these values. Nothing can come between its operations, and their order is known.

use std::collections::HashMap;

use serde_json::Value;

use super::{Anomaly, observed};
use crate::application::{Access, Completion, Function, short};

/// An operation that took effect.
pub struct Placed<'a> {
    pub access: &'a Access,
    /// The write or `cas` of the value that it leaves.
    pub write: Option<&'a Access>,
    /// [`OLD`], or the number of another chain.
    pub chain: usize,
    /// Within a chain, a lower rank comes first.
    rank: usize,
}

/// The chain of the value from before the history.
pub const OLD: usize = 0;

/// The successful operations, and those with an unknown outcome and an observed value, in the order of their calls.
fn effective<'a>(accesses: &[&'a Access], writes: &HashMap<&Value, &'a Access>) -> Result<Vec<&'a Access>, Anomaly<'a>> {
    let mut found: Vec<&Access> = accesses.iter().copied().filter(|access| access.is_ok()).collect();
    let mut unseen = writes.clone();
    let mut next = 0;
    while let Some(&access) = found.get(next) {
        next += 1;
        let Some(&write) = observed(access).and_then(|value| writes.get(value)) else { continue };
        if write.completion == Completion::Fail {
            return Err((format!("{} was read, but its write had failed", short(write.result())), vec![write, access]));
        }
        if !write.is_ok() {
            found.extend(unseen.remove(write.result()));
        }
    }
    found.sort_by_key(|access| access.called);
    Ok(found)
}

/// The result is in the order of the calls.
pub fn place<'a>(accesses: &[&'a Access]) -> Result<Vec<Placed<'a>>, Anomaly<'a>> {
    let writes = accesses.iter().filter(|access| access.is_write());
    let writes: HashMap<&Value, &Access> = writes.map(|write| (write.result(), *write)).collect();
    let effective = effective(accesses, &writes)?;
    let mut swaps = HashMap::new();
    let mut old: Option<&Access> = None;
    for &access in &effective {
        let Some(value) = observed(access) else { continue };
        if !writes.contains_key(value) && observed(old.get_or_insert(access)) != Some(value) {
            let reason = format!("{} was read, but no client wrote it, and it is not the value from before", short(value));
            return Err((reason, old.into_iter().chain([access]).collect()));
        }
        if access.function == Function::Cas
            && let Some(other) = swaps.insert(value, access)
        {
            return Err((format!("lost update: two compare-and-swaps both replaced {}", short(value)), vec![other, access]));
        }
    }
    let heads = effective.iter().filter(|access| access.function == Function::Write).map(|write| Some(&write.value));
    let mut places = HashMap::new();
    for (chain, head) in (OLD..).zip([old.and_then(observed)].into_iter().chain(heads)) {
        let values = std::iter::successors(head, |value| swaps.get(value).map(|swap| swap.result()));
        places.extend(values.enumerate().map(|(position, value)| (value, (chain, position))));
    }
    let mut placed = Vec::new();
    for access in effective {
        let value = access.result();
        let Some(&(chain, position)) = places.get(value) else {
            return Err((format!("{} comes from compare-and-swaps that each need another's result", short(value)), vec![access]));
        };
        let rank = 2 * position + usize::from(access.function == Function::Read);
        placed.push(Placed { access, write: writes.get(value).copied(), chain, rank });
    }
    check_ranks(&placed)?;
    Ok(placed)
}

/// No operation may end before one of a lower rank in its chain begins.
fn check_ranks<'a>(placed: &[Placed<'a>]) -> Result<(), Anomaly<'a>> {
    let mut ended: Vec<&Placed> = placed.iter().filter(|one| one.access.is_ok()).collect();
    ended.sort_by_key(|one| one.access.returned);
    let mut ended = ended.into_iter().peekable();
    let mut highest = HashMap::new();
    for own in placed {
        while let Some(one) = ended.next_if(|one| one.access.returned < own.access.called) {
            let known = highest.entry(one.chain).or_insert(one);
            if one.rank > known.rank {
                *known = one;
            }
        }
        let Some(later) = highest.get(&own.chain).filter(|later| later.rank > own.rank) else { continue };
        if own.access.is_write() {
            let reason = format!("{} was read before its write began", short(own.access.result()));
            return Err((reason, vec![own.access, later.access]));
        }
        return Err(super::stale(own.access, later.access, &[own.write, later.write, Some(later.access)]));
    }
    Ok(())
}
