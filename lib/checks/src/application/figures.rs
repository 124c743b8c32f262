//! The availability that the clients of a history saw during a run, and their errors.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::availability::{self, Sample, Summary};
use super::{Access, Completion, Function, History, recovery};
use crate::record::Micros;
use crate::{Checked, Problem, seconds};

/// How many different errors are listed.
const MAX_ERRORS: usize = 5;

/// An error text, and how many operations had it or one that differs only in its numbers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ClientError {
    pub text: String,
    pub count: usize,
}

/// A time in which reads or writes were wanted, and none succeeded on any client.
struct Outage<'a> {
    kind: &'static str,
    from: Micros,
    length: Micros,
    first: &'a Access,
    last: &'a Access,
}

/// A `cas` that fails without an error has found another value, which is a correct answer.
pub(super) fn is_served(access: &Access) -> bool {
    access.is_ok() || access.function == Function::Cas && access.completion == Completion::Fail && access.error.is_none()
}

/// The operations of the run that have ended.
fn ended(history: &History) -> impl Iterator<Item = &Access> {
    let of_workload = history.accesses.iter().filter(|access| !history.extra_readers.contains(&access.client));
    of_workload.filter(|access| access.called >= history.origin && !access.is_open())
}

pub fn samples(history: &History) -> Vec<Sample> {
    let sample = |access: &Access| Sample {
        at: history.in_run(access.called),
        took: access.returned - access.called,
        error: (!is_served(access)).then(|| access.text()),
    };
    ended(history).map(sample).collect()
}

/// Reads and writes are counted apart, since a replica often answers reads while there is no primary. An operation that hangs
/// counts too, even if it succeeds in the end.
fn longest_outage(history: &History) -> Option<Outage<'_>> {
    let mut accesses: Vec<&Access> = ended(history).filter(|access| access.is_ok() || !is_served(access)).collect();
    accesses.sort_by_key(|access| access.returned);
    // A client that cannot read or start does not get as far as a write.
    let writes: Vec<&Access> = accesses.iter().copied().filter(|access| access.is_write() || !access.is_ok()).collect();
    let mut reads = Vec::new();
    let mut unreadable = BTreeSet::new();
    for access in accesses {
        let replica = history.replica(access);
        if access.is_ok() && access.is_read() {
            unreadable.remove(replica);
        } else if !access.is_write() {
            unreadable.insert(replica);
        }
        // Reads can be rare, so a write counts as one if the last read on its replica succeeded.
        if !access.is_write() || access.is_ok() && !unreadable.contains(replica) {
            reads.push(access);
        }
    }
    let mut outages = Vec::new();
    for (kind, accesses) in [("read", reads), ("write", writes)] {
        let mut last_success = 0;
        for run in accesses.split_inclusive(|access| access.is_ok()) {
            let end = run[run.len() - 1];
            // The wait for the next read is no part of an outage.
            let last = if kind == "read" { run.iter().copied().rfind(|access| !access.is_ok()).unwrap_or(end) } else { end };
            let first = run.iter().copied().min_by_key(|access| access.called).unwrap_or(end);
            let from = first.called.max(last_success);
            // Only reads follow the last write of a run.
            if kind == "read" || run.iter().any(|access| access.is_write()) {
                outages.push(Outage { kind, from, length: last.returned - from, first, last });
            }
            last_success = end.returned;
        }
    }
    outages.into_iter().max_by_key(|outage| outage.length)
}

pub fn summary(history: &History) -> Summary {
    let longest_outage = longest_outage(history).map_or(0, |outage| outage.length);
    Summary { longest_outage, ..availability::summary(&samples(history)) }
}

pub fn check_outage(history: &History, limit: Micros) -> Checked {
    let Some(outage) = longest_outage(history).filter(|outage| outage.length > limit) else { return Ok(()) };
    let reason = format!("no {} succeeded for {}, and the limit is {}", outage.kind, seconds(outage.length), seconds(limit));
    let mut shown = vec![history.operation(outage.first), history.operation(outage.last)];
    shown.dedup();
    Err(Problem::violated(reason, shown).since(history.in_run(outage.from + limit)))
}

/// The most frequent first.
pub fn errors(history: &History) -> Vec<ClientError> {
    let mut kinds = BTreeMap::new();
    for text in history.accesses.iter().filter_map(|access| access.error.as_ref()) {
        let kind = text.replace(|c: char| c.is_ascii_digit(), "");
        kinds.entry(kind).or_insert_with(|| ClientError { text: text.clone(), count: 0 }).count += 1;
    }
    let mut errors: Vec<ClientError> = kinds.into_values().collect();
    errors.sort_by_key(|error| std::cmp::Reverse(error.count));
    errors.truncate(MAX_ERRORS);
    errors
}

/// What a verdict rests on.
pub fn sentence(history: &History) -> String {
    let count = |completion| history.accesses.iter().filter(|access| access.completion == completion).count();
    let [ok, failed, unknown] = [Completion::Ok, Completion::Fail, Completion::Info].map(count);
    let mut text = format!("{ok} operations succeeded, {failed} failed, and {unknown} have an unknown outcome");
    let Some(ending) = &history.ending else { return text };
    let summary = summary(history);
    let p99 = summary.p99_latency.div_ceil(1000);
    text += &format!("; longest outage {}, latency {p99} ms (p99)", seconds(summary.longest_outage));
    text.extend(
        recovery::first_write(history, ending.healed)
            .map(|after| format!("; a write succeeded {} after the last fault", seconds(after))),
    );
    let has_answered =
        |replica: &&str| history.reads().any(|read| read.called > ending.cutoff && history.replica(read) == *replica);
    let readers: Vec<&str> = ending.readers.iter().map(String::as_str).filter(has_answered).collect();
    if !readers.is_empty() {
        text += &format!("; last read from {:.100}", readers.join(", "));
    }
    text
}
