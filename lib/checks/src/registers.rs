//! Promise 1 on a store that has other clients too.
//!
//! Values are unique and every response carries a revision, so the only possible order of the operations on a key is known. It is
//! verified in O(n log n) instead of searched, and a violation involves at most four operations.

use std::collections::{BTreeMap, HashMap};

use crate::history::{Answer, Call, Compare, Event, Op, Outcome};
use crate::record::{Change, Object, Record, short};
use crate::{Checked, Operation, Problem};

/// An event as an operation on one register.
#[derive(Clone, Copy)]
struct Access<'a> {
    event: &'a Event,
    key: &'a str,
    /// The value that it wrote, or may have written.
    writes: Option<&'a str>,
    /// The revision that a compare-and-swap required.
    expects: Option<i64>,
    /// The revision and value that it acknowledged or read; revision 0 for an absent key.
    result: Option<(i64, &'a str)>,
}

fn access(event: &Event) -> Option<Access<'_>> {
    let Call::Txn { compare, then, .. } = &event.call else { return None };
    let (key, value) = match then.first()? {
        Op::Put { key, value, .. } => (key, Some(value.as_str())),
        Op::Range { from, .. } => (from, None),
        Op::Delete { .. } => return None,
    };
    let expects = if let Some(Compare::Modified(_, revision)) = compare.first() { Some(*revision) } else { None };
    let (writes, result) = match &event.outcome {
        Outcome::Done { revision, answers, .. } => match answers.first()? {
            Answer::Range(found) => (None, Some(found.first().map_or((0, ""), |(_, seen)| (seen.modified, &seen.value)))),
            Answer::Put | Answer::Deleted(_) => (value, Some((*revision, value?))),
        },
        Outcome::Unknown => (value, None),
        Outcome::Refused => return None,
    };
    Some(Access { event, key, writes, expects, result })
}

impl Access<'_> {
    fn operation(&self, record: &Record) -> Operation {
        let key = short(self.key);
        let condition = self.expects.map(|revision| format!(" if it is at revision {revision}")).unwrap_or_default();
        let text = match (self.writes, self.result) {
            (Some(value), Some((revision, _))) => format!("write {key} = {value}{condition} → ok, revision {revision}"),
            (Some(value), None) => format!("write {key} = {value}{condition} → no response"),
            (None, Some((revision, value))) if self.expects.is_some() => {
                format!("write {key}{condition} → refused, it is {value} of revision {revision}")
            }
            (None, Some((0, _)) | None) => format!("read {key} → absent"),
            (None, Some((revision, value))) => format!("read {key} → {value} of revision {revision}"),
        };
        let Event { client, called, returned, .. } = *self.event;
        let lane = record.clients.get(client).cloned().unwrap_or_else(|| format!("client {client}"));
        Operation { lane, text, from: called, to: if self.result.is_some() { returned } else { called } }
    }
}

/// Every acknowledged write is in the archive at its revision, and no write is there twice.
pub fn durable(record: &Record, cases: &mut usize) -> Checked {
    let archive = record.archive()?;
    let mut stored: HashMap<&str, Vec<&Change>> = HashMap::new();
    for change in archive {
        if let Object::Value(value) = &change.object {
            stored.entry(value).or_default().push(change);
        }
    }
    for write in record.history.iter().filter_map(access) {
        let Some(value) = write.writes else { continue };
        let (key, versions) = (short(write.key), stored.get(value).map_or(&[][..], Vec::as_slice));
        *cases += 1;
        if versions.len() > 1 {
            let applied = versions.iter().take(2).map(|change| change.operation(format_args!("{key} = {value}")));
            let operations = std::iter::once(write.operation(record)).chain(applied);
            return Err(Problem::violated(format!("one write of {value} was applied twice"), operations));
        }
        if let Some((revision, _)) = write.result
            && versions.first().is_none_or(|change| change.revision != revision)
        {
            let next = archive.iter().find(|change| change.key == write.key && change.revision >= revision);
            let at = next.map_or(record.end.at, |change| change.at).max(write.event.returned);
            let missing =
                Operation::at(at, "store", format!("the recorded history has no {key} = {value} at revision {revision}"));
            return Err(Problem::violated(
                format!("the acknowledged write of {value} was lost, by the store or by its watch to the observer"),
                [write.operation(record), missing],
            ));
        }
    }
    kept_to_the_end(record)
}

/// A simulation archives writes as they are applied, so only a read at the end shows that the stores have kept them.
fn kept_to_the_end(record: &Record) -> Checked {
    let Some(simulated) = &record.simulated else { return Ok(()) };
    let Some(kept) = &simulated.kept else {
        return Err(Problem::Undecided("no store answered at the end, so what they have kept is unknown".to_owned()));
    };
    for write in record.history.iter().filter_map(access).filter(|access| access.writes.is_some()) {
        let Some((revision, value)) = write.result else { continue };
        if kept.get(write.key).is_none_or(|last| *last < revision) {
            let read = Operation::at(record.end.at, "store", format!("{} is absent or older at the end", short(write.key)));
            return Err(Problem::violated(
                format!("the acknowledged write of {value} was lost"),
                [write.operation(record), read],
            ));
        }
    }
    Ok(())
}

/// The history alone is linearizable, key by key.
pub fn linearizable(record: &Record, cases: &mut usize) -> Checked {
    let mut keys: BTreeMap<&str, Vec<Access<'_>>> = BTreeMap::new();
    for access in record.history.iter().filter_map(access) {
        *cases += 1;
        keys.entry(access.key).or_default().push(access);
    }
    let anomalies = keys.into_values().filter_map(|accesses| register(accesses).err());
    match anomalies.min_by_key(|(_, accesses)| accesses.last().map(|access| access.event.called)) {
        Some((reason, accesses)) => Err(Problem::violated(reason, accesses.iter().map(|access| access.operation(record)))),
        None => Ok(()),
    }
}

/// The reason and the operations, the impossible one last.
type Anomaly<'a> = (String, Vec<Access<'a>>);

/// A value of a register.
struct Version<'a> {
    writer: Access<'a>,
    /// The first operation that returned it.
    witness: Access<'a>,
}

fn register(mut accesses: Vec<Access<'_>>) -> Result<(), Anomaly<'_>> {
    accesses.sort_by_key(|access| access.event.returned);
    let versions = versions(&accesses)?;
    real_time_order(&accesses, &versions)?;
    comparisons(&accesses, &versions)
}

/// Revisions and values correspond one to one, and each value was written before it was read.
fn versions<'a>(by_return: &[Access<'a>]) -> Result<BTreeMap<i64, Version<'a>>, Anomaly<'a>> {
    let writers: HashMap<&str, Access<'a>> = by_return.iter().filter_map(|access| Some((access.writes?, *access))).collect();
    let (mut versions, mut witnesses) = (BTreeMap::new(), HashMap::new());
    for &access in by_return {
        let Some((revision @ 1.., value)) = access.result else { continue };
        let Some(&writer) = writers.get(value).filter(|writer| writer.event.called <= access.event.returned) else {
            return Err((format!("{value} was read, but its write was refused or had not begun"), vec![access]));
        };
        let first = *witnesses.entry(value).or_insert(access);
        if first.result != access.result {
            return Err((format!("{value} was written once, but has two revisions"), vec![first, access]));
        }
        let first = versions.entry(revision).or_insert(Version { writer, witness: access }).witness;
        if first.result != access.result {
            return Err((format!("revision {revision} has two values"), vec![first, access]));
        }
    }
    Ok(versions)
}

/// No operation is ordered before one that had returned when it was called.
fn real_time_order<'a>(by_return: &[Access<'a>], versions: &BTreeMap<i64, Version<'a>>) -> Result<(), Anomaly<'a>> {
    // The operations that raised the highest returned revision.
    let mut newest: Vec<(i64, Access<'a>)> = Vec::new();
    let known = by_return.iter().filter_map(|access| Some((access.result?.0, *access)));
    for (revision, access) in known.clone() {
        if newest.last().is_none_or(|(highest, _)| revision > *highest) {
            newest.push((revision, access));
        }
    }
    let unacknowledged = versions.iter().filter(|(_, version)| version.writer.result.is_none());
    for (revision, access) in known.chain(unacknowledged.map(|(revision, version)| (*revision, version.writer))) {
        let Some(&(newer, earlier)) = newest.get(newest.partition_point(|(highest, _)| *highest <= revision)) else { continue };
        if earlier.event.returned >= access.event.called {
            continue;
        }
        let version = versions.get(&revision);
        return Err(if access.writes.is_some() {
            let witness = version.filter(|_| access.result.is_none()).map(|version| version.witness);
            let reason = format!("a write got revision {revision}, but revision {newer} was returned before it began");
            (reason, [earlier, access].into_iter().chain(witness).collect())
        } else {
            let reason =
                format!("stale read: it returned revision {revision}, but revision {newer} was returned before it began");
            (reason, version.map(|version| version.writer).into_iter().chain([earlier, access]).collect())
        });
    }
    Ok(())
}

/// A compare-and-swap succeeds exactly if the key is at the expected revision.
fn comparisons<'a>(accesses: &[Access<'a>], versions: &BTreeMap<i64, Version<'a>>) -> Result<(), Anomaly<'a>> {
    for ((previous, before), version) in versions.iter().zip(versions.values().skip(1)) {
        if let Some(expected) = version.writer.expects.filter(|expected| expected < previous) {
            let reason = format!("a write that required revision {expected} was applied over revision {previous}");
            return Err((reason, vec![before.witness, version.writer]));
        }
    }
    let wrongly_refused = |access: &&Access<'_>| {
        access.writes.is_none() && access.result.is_some_and(|(revision, _)| access.expects == Some(revision))
    };
    match accesses.iter().find(wrongly_refused) {
        Some(access) => Err(("a write was refused although its condition held".to_owned(), vec![*access])),
        None => Ok(()),
    }
}
