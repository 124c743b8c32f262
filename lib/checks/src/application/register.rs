//! Is the history of a register linearizable?
//!
//! Written values are unique, so each read belongs to one write. After Gibbons and Korach, the history is linearizable unless a read
//! ends before its write begins, or two values must each come before the other: an operation of one ends before one of the other
//! begins, and the reverse. That takes O(n log n), and a violation has at most six operations.

use std::collections::{BTreeMap, HashMap};

use super::{Access, Completion, Function, History};
use crate::record::Micros;
use crate::{Checked, Problem};

/// The reason and the operations, the impossible one last.
type Anomaly<'a> = (String, Vec<&'a Access>);

/// A value with its write and its reads.
struct Version<'a> {
    /// `None` for the value from before the history.
    write: Option<&'a Access>,
    /// The operation that ended first; `None` for the value from before the history, which precedes all.
    first_ended: Option<&'a Access>,
    /// Of the operations so far, the one that began last.
    last_begun: Option<&'a Access>,
}

impl Version<'_> {
    fn ended_before(&self, at: Micros) -> bool {
        self.first_ended.is_none_or(|first| first.returned < at)
    }
}

pub(super) fn check(history: &History, cases: &mut usize) -> Checked {
    let mut keys: BTreeMap<String, Vec<&Access>> = BTreeMap::new();
    for access in
        history.accesses.iter().filter(|access| access.function != Function::Read || access.completion == Completion::Ok)
    {
        *cases += usize::from(access.completion == Completion::Ok);
        keys.entry(access.key.to_string()).or_default().push(access);
    }
    let anomalies = keys.into_values().filter_map(|accesses| register(&accesses).err());
    match anomalies.min_by_key(|(_, accesses)| accesses.last().map(|access| access.called)) {
        Some((reason, accesses)) => Err(Problem::violated(reason, accesses.iter().map(|access| history.operation(access)))),
        None if history.reads().next().is_none() => Err(Problem::Undecided("no read succeeded".to_owned())),
        None => Ok(()),
    }
}

/// The values that were read or acknowledged.
fn versions<'a>(accesses: &[&'a Access]) -> Result<HashMap<String, Version<'a>>, Anomaly<'a>> {
    let writes = accesses.iter().filter(|access| access.function == Function::Write);
    let writes: HashMap<String, &Access> = writes.map(|write| (write.value.to_string(), *write)).collect();
    let (mut versions, mut initial) = (HashMap::new(), None);
    for &access in accesses.iter().filter(|access| access.completion == Completion::Ok) {
        let value = access.value.to_string();
        let write = writes.get(&value).copied();
        match write {
            Some(write) if write.completion == Completion::Fail => {
                return Err((format!("{value:.60} was read, but its write had failed"), vec![write, access]));
            }
            Some(write) if access.returned < write.called => {
                return Err((format!("{value:.60} was read before its write began"), vec![write, access]));
            }
            None if initial.get_or_insert(access).value != access.value => {
                let reason = format!("{value:.60} was read, but no client wrote it, and it is not the value from before");
                return Err((reason, initial.into_iter().chain([access]).collect()));
            }
            _ => {}
        }
        let version =
            versions.entry(value).or_insert_with(|| Version { write, first_ended: write.map(|_| access), last_begun: None });
        version.first_ended = version.first_ended.map(|first| if access.returned < first.returned { access } else { first });
    }
    Ok(versions)
}

/// `accesses` are in the order of their calls.
fn register<'a>(accesses: &[&'a Access]) -> Result<(), Anomaly<'a>> {
    let mut versions = versions(accesses)?;
    let ends = versions.iter().map(|(value, version)| (version.first_ended.map(|first| first.returned), value.clone()));
    let mut ends: Vec<(Option<Micros>, String)> = ends.collect();
    ends.sort();
    let mut ends = ends.into_iter().peekable();
    // Of the values with an operation that has ended, the two with the latest call.
    let mut latest: Vec<(Micros, String)> = Vec::new();
    for &access in accesses {
        let value = access.value.to_string();
        while let Some((_, ended)) = ends.next_if(|(end, _)| end.is_none_or(|end| end < access.called)) {
            if let Some(begun) = versions.get(&ended).and_then(|version| version.last_begun) {
                keep_latest(&mut latest, begun.called, ended);
            }
        }
        let Some(own) = versions.get(&value) else { continue };
        let rival = latest.iter().find(|(_, other)| *other != value).filter(|(begun, _)| own.ended_before(*begun));
        if let Some(rival) = rival.and_then(|(_, other)| versions.get(other)) {
            return Err(stale(access, own, rival));
        }
        if own.ended_before(access.called) {
            keep_latest(&mut latest, access.called, value.clone());
        }
        versions.entry(value).and_modify(|own| own.last_begun = Some(access));
    }
    Ok(())
}

fn keep_latest(latest: &mut Vec<(Micros, String)>, begun: Micros, value: String) {
    latest.retain(|(_, other)| *other != value);
    latest.push((begun, value));
    latest.sort_by(|a, b| b.cmp(a));
    latest.truncate(2);
}

/// `last` belongs to `own`, although `rival` had replaced that value before it began.
fn stale<'a>(last: &'a Access, own: &Version<'a>, rival: &Version<'a>) -> Anomaly<'a> {
    let mut shown: Vec<&Access> = Vec::new();
    for access in [own.write, own.first_ended, rival.write, rival.first_ended, rival.last_begun].into_iter().flatten() {
        if !std::ptr::eq(access, last) && !shown.iter().any(|known| std::ptr::eq(*known, access)) {
            shown.push(access);
        }
    }
    shown.sort_by_key(|access| access.called);
    let (value, other) = (last.value.to_string(), rival.last_begun.map(|access| access.value.to_string()).unwrap_or_default());
    let reason = match rival.write {
        Some(_) => format!("stale read: it returned {value:.60}, but {other:.60} had replaced that before it began"),
        None => format!("stale read: {other:.60}, the value from before, was read after {value:.60} had replaced it"),
    };
    (reason, [shown, vec![last]].concat())
}
