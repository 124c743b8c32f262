//! Is the history of a register linearizable?
//!
//! If written values are unique, each operation belongs to one chain of values (`chains.rs`). After Gibbons and Korach, the history is
//! then linearizable unless a chain is out of order, or two chains must each come before the other: an operation of one ends before one
//! of the other begins, and the reverse. That takes O(n log n), and a violation has at most six operations. Values that repeat
//! need a search (`search.rs`).

mod chains;
mod search;

use std::collections::{BTreeMap, HashMap, HashSet};

use serde_json::Value;

use super::{Access, Function, History, short, undecided};
use crate::{Checked, Problem};
use chains::{OLD, Placed};

/// The reason and the operations, the impossible one last.
type Anomaly<'a> = (String, Vec<&'a Access>);

pub(super) fn check(history: &History) -> Checked {
    let mut keys: BTreeMap<String, Vec<&Access>> = BTreeMap::new();
    for access in history.accesses.iter().filter(|access| access.is_write() || access.is_ok()) {
        keys.entry(access.key.to_string()).or_default().push(access);
    }
    let mut anomalies = Vec::new();
    let mut steps_left = search::MAX_STEPS;
    for accesses in keys.values() {
        let mut written = HashSet::from([&Value::Null]);
        if accesses.iter().filter(|access| access.is_write()).all(|write| written.insert(write.result())) {
            anomalies.extend(chains::place(accesses).and_then(|placed| check_chains(&placed)).err());
        } else {
            anomalies.extend(search::anomaly(accesses, &mut steps_left));
        }
    }
    match anomalies.into_iter().min_by_key(|(_, accesses)| accesses.last().map(|access| access.called)) {
        Some((reason, accesses)) => {
            let reason = history.with_replica(reason, accesses[accesses.len() - 1]);
            Err(Problem::violated(reason, accesses.iter().map(|access| history.operation(access))))
        }
        None if steps_left == 0 => undecided("the search for an order was cut short; unique written values need no search"),
        None => Ok(()),
    }
}

/// What the register held just before an operation that took effect, if the operation shows that.
fn observed(access: &Access) -> Option<&Value> {
    match access.function {
        Function::Read => Some(&access.value),
        Function::Cas => Some(&access.value[0]),
        _ => None,
    }
}

/// `placed` are in the order of their calls.
fn check_chains<'a>(placed: &[Placed<'a>]) -> Result<(), Anomaly<'a>> {
    let mut ended: Vec<&Placed> = placed.iter().filter(|one| one.access.is_ok()).collect();
    ended.sort_by_key(|one| one.access.returned);
    let mut ended = ended.into_iter().peekable();
    // By chain, of the operations so far. The old value precedes everything, so it needs no operation that has ended.
    let mut first_ended: HashMap<usize, Option<&Access>> = HashMap::from([(OLD, None)]);
    let mut last_begun: HashMap<usize, &Placed> = HashMap::new();
    // Of the chains in `first_ended`, the two with the latest call.
    let mut latest: Vec<&Placed> = Vec::new();
    for own in placed {
        while let Some(one) = ended.next_if(|one| one.access.returned < own.access.called) {
            first_ended.entry(one.chain).or_insert(Some(one.access));
            keep_latest(&mut latest, last_begun[&one.chain]);
        }
        let is_new = last_begun.insert(own.chain, own).is_none();
        let Some(&first) = first_ended.get(&own.chain) else { continue };
        let rival = latest.iter().find(|other| other.chain != own.chain);
        if let Some(rival) = rival.filter(|rival| first.is_none_or(|first| first.returned < rival.access.called)) {
            if let Some(value) = observed(own.access).filter(|_| is_new) {
                let reason = format!("{} was read after {}, but no client wrote it", short(value), short(rival.access.result()));
                return Err((reason, first_ended[&rival.chain].into_iter().chain([own.access]).collect()));
            }
            let shown = [own.write, first, rival.write, first_ended[&rival.chain], Some(rival.access)];
            return Err(stale(own.access, rival.access, &shown));
        }
        keep_latest(&mut latest, own);
    }
    Ok(())
}

fn keep_latest<'a, 'b>(latest: &mut Vec<&'b Placed<'a>>, new: &'b Placed<'a>) {
    latest.retain(|other| other.chain != new.chain);
    latest.push(new);
    latest.sort_by_key(|one| std::cmp::Reverse(one.access.called));
    latest.truncate(2);
}

/// `last` saw a value that the one of `rival` had replaced before it began, as `proof` shows.
fn stale<'a>(last: &'a Access, rival: &Access, proof: &[Option<&'a Access>]) -> Anomaly<'a> {
    let mut shown: Vec<&Access> = Vec::new();
    for &access in proof.iter().flatten() {
        if access != last && !shown.contains(&access) {
            shown.push(access);
        }
    }
    shown.sort_by_key(|access| access.called);
    shown.push(last);
    let what = if last.function == Function::Cas { "stale compare-and-swap: it found" } else { "stale read: it returned" };
    let value = short(observed(last).unwrap_or(&last.value));
    (format!("{what} {value}, but {} had replaced that before it began", short(rival.result())), shown)
}
