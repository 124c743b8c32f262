//! Does the last read of every replica have all that was acknowledged, and all that was once read?
//!
//! This is for the models that allow lagging replicas. For the others it follows from linearizability.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use serde_json::Value;

use super::transactions::Step;
use super::{Access, Ending, Function, History, Isolation, Rules, short, undecided};
use crate::record::{Micros, SECOND};
use crate::{Checked, Operation, Problem, counted};

/// How many elements a reason names.
const NAMED: usize = 6;

/// An element that has to stay.
struct Fact<'a> {
    key: &'a Value,
    element: &'a Value,
    /// Its acknowledged write, or else the first read that had it.
    proof: &'a Access,
    /// The place of `proof` in the history.
    index: usize,
    is_acknowledged: bool,
}

/// A replica's last read of each key, with its elements.
type LastReads<'a> = HashMap<&'a Value, (&'a Access, HashSet<&'a Value>)>;

/// `3, 7 to 9, "x", …`
pub(super) fn listed(values: &[&Value]) -> String {
    let follows = |a: &&Value, b: &&Value| a.as_i64().and_then(|a| a.checked_add(1)).is_some_and(|next| b.as_i64() == Some(next));
    let runs = values.chunk_by(follows).map(|run| match run {
        [first, _, .., last] => format!("{first} to {last}"),
        _ => run.iter().copied().map(short).collect::<Vec<_>>().join(", "),
    });
    let runs: Vec<String> = runs.take(NAMED + 1).collect();
    if runs.len() > NAMED { format!("{}, …", runs[..NAMED].join(", ")) } else { runs.join(", ") }
}

/// The acknowledged writes come first, in the order of their calls.
fn facts(history: &History, rules: Rules) -> Vec<Fact<'_>> {
    let cutoff = history.ending.as_ref().map_or(Micros::MAX, |ending| ending.cutoff);
    let mut facts = Vec::new();
    let mut reads = Vec::new();
    for (index, proof) in history.accesses.iter().enumerate().filter(|(_, access)| access.is_ok() && access.returned <= cutoff) {
        for step in proof.steps() {
            match step {
                Step::Write(key, element) => facts.push(Fact { key, element, proof, index, is_acknowledged: true }),
                // At this level a read may show what is rolled back later.
                Step::Read(..) if rules == Rules::ListAppend(Isolation::ReadUncommitted) => {}
                Step::Read(key, elements) => reads.push((index, proof, key, elements)),
            }
        }
    }
    // That a failed write was visible is an anomaly of its own, and no reason to keep its element.
    let failed = history.accesses.iter().filter(|access| access.completion == super::Completion::Fail);
    let mut known: HashSet<(&Value, &Value)> = failed.flat_map(Access::steps).filter_map(Step::written).collect();
    known.extend(facts.iter().map(|fact| (fact.key, fact.element)));
    for (index, proof, key, elements) in reads {
        let new = elements.iter().filter(|element| known.insert((key, element)));
        facts.extend(new.map(|element| Fact { key, element, proof, index, is_acknowledged: false }));
    }
    facts
}

/// By replica. In a file, the last reads are those after the last write, or else the very last one.
fn last_reads(history: &History) -> BTreeMap<&str, LastReads<'_>> {
    let last_write = history.successes().filter(|access| access.is_write()).map(|write| write.returned).max().unwrap_or(0);
    let mut replicas = BTreeMap::<&str, LastReads>::new();
    for read in history.reads().rev() {
        let replica = history.replica(read);
        let counts = match &history.ending {
            Some(end) => read.called > end.cutoff && (end.readers.is_empty() || end.readers.contains(replica)),
            None => read.called > last_write || replicas.is_empty(),
        };
        for step in read.steps().filter(|_| counts) {
            if let Step::Read(key, elements) = step {
                replicas.entry(replica).or_default().entry(key).or_insert_with(|| (read, elements.iter().collect()));
            }
        }
    }
    replicas
}

impl Fact<'_> {
    /// `None` if no read can tell.
    fn is_in(&self, reads: &LastReads) -> Option<bool> {
        let (_, elements) = reads.get(self.key).filter(|(read, _)| self.proof.returned < read.called)?;
        Some(elements.contains(self.element))
    }

    fn is_missing(&self, reads: &LastReads) -> bool {
        self.is_in(reads) == Some(false)
    }
}

pub(super) fn lost_writes(history: &History) -> Vec<usize> {
    let replicas = last_reads(history);
    let mut facts = facts(history, Rules::Set);
    // A register's writes replace each other.
    facts.retain(|fact| fact.is_acknowledged && !matches!(fact.proof.function, Function::Write | Function::Cas));
    facts.iter().filter(|fact| replicas.values().any(|reads| fact.is_missing(reads))).map(|fact| fact.index).collect()
}

pub(super) fn has_hole(history: &History, rules: Rules) -> bool {
    let replicas = last_reads(history);
    let facts = facts(history, rules);
    let everywhere = |fact: &Fact, is_there| replicas.values().all(|reads| fact.is_in(reads) == Some(is_there));
    let newest = facts.iter().rfind(|fact| fact.is_acknowledged).filter(|_| rules.allows_lag() && !replicas.is_empty());
    newest.is_some_and(|newest| everywhere(newest, true)) && facts.iter().any(|fact| everywhere(fact, false))
}

pub(super) fn check(history: &History, rules: Rules) -> Checked {
    // A file of transactions has no last reads: most isolation levels let any of its reads be stale.
    if !rules.allows_lag() || rules != Rules::Set && history.ending.is_none() {
        return Ok(());
    }
    let replicas = last_reads(history);
    let facts = facts(history, rules);
    let mut missing: Vec<(&str, Vec<&Fact>)> = Vec::new();
    for (replica, reads) in &replicas {
        missing.push((replica, facts.iter().filter(|fact| fact.is_missing(reads)).collect()));
    }
    missing.sort_by_key(|(_, lost)| std::cmp::Reverse(lost.len()));
    if let Some((replica, lost)) = missing.first().filter(|(_, lost)| !lost.is_empty()) {
        let reads = &replicas[replica];
        let due = facts.iter().filter(|fact| fact.is_acknowledged && fact.is_in(reads).is_some()).count();
        let is_everywhere = lost.iter().all(|fact| replicas.values().all(|reads| fact.is_in(reads) != Some(true)));
        let reason = if is_everywhere {
            losses(lost, due, "were lost")
        } else {
            let state = |(other, lost): &(&str, Vec<&Fact>)| match lost.len() {
                0 => format!("{other} lacks nothing"),
                count => format!("{other} lacks {count}"),
            };
            let others: Vec<String> = missing[1..].iter().take(NAMED).map(state).collect();
            format!("{replica} differs: {} ({})", losses(lost, due, "are missing there"), others.join(", "))
        };
        return Err(counterexample(history, reason, lost, reads));
    }
    let is_compared = |fact: &Fact| replicas.values().any(|reads| fact.is_in(reads).is_some());
    let healed = history.ending.as_ref().map_or(0, Ending::after_faults);
    let unread = facts.iter().filter(|fact| !fact.key.is_null() && fact.proof.called <= healed && !is_compared(fact));
    let unread: BTreeSet<String> = unread.map(|fact| short(fact.key)).collect();
    match unread.first() {
        Some(key) => undecided(format!("the last reads left out {}, such as {key}", counted(unread.len(), "key"))),
        None => Ok(()),
    }
}

/// `2 of 9 acknowledged writes were lost: 3, 4`
fn losses(lost: &[&Fact], due: usize, verb: &str) -> String {
    let elements = |is_acknowledged| -> Vec<&Value> {
        lost.iter().filter(|fact| fact.is_acknowledged == is_acknowledged).map(|fact| fact.element).collect()
    };
    let written = elements(true);
    let read = elements(false);
    let mut parts = Vec::new();
    if !written.is_empty() {
        parts.push(format!("{} of {due} acknowledged writes {verb}: {}", written.len(), listed(&written)));
    }
    if !read.is_empty() {
        parts.push(format!("{} of the elements that had been read {verb}: {}", read.len(), listed(&read)));
    }
    parts.join("; ")
}

/// The proofs of the first and the last lost element of one key, and the read that lacks them.
fn counterexample(history: &History, reason: String, lost: &[&Fact], reads: &LastReads) -> Problem {
    let first = lost[0];
    let same_key: Vec<&Fact> = lost.iter().copied().filter(|fact| fact.key == first.key).collect();
    let name = if first.key.is_null() { "read".to_owned() } else { format!("read {}", short(first.key)) };
    let mut ends = vec![first, same_key[same_key.len() - 1]];
    ends.sort_by_key(|fact| fact.index);
    ends.dedup_by_key(|fact| fact.index);
    let proofs = ends.into_iter().map(|fact| match fact.is_acknowledged {
        true => history.operation(fact.proof),
        false => Operation { text: format!("{name} → with {}", short(fact.element)), ..history.operation(fact.proof) },
    });
    let (read, elements) = &reads[first.key];
    let without = listed(&same_key.iter().map(|fact| fact.element).collect::<Vec<_>>());
    let text = format!("{name} → {}, without {without}", counted(elements.len(), "element"));
    let problem = Problem::violated(reason, proofs.chain([Operation { text, ..history.operation(read) }]));
    // If old data is gone, the times of the writes say nothing about the time of the loss.
    if !first.is_acknowledged || first.proof.returned <= history.origin {
        return problem;
    }
    // The very first may be from just before the fault, and not yet replicated.
    let typical = lost.iter().find(|fact| fact.proof.returned > first.proof.returned + SECOND / 2).unwrap_or(&first);
    problem.since(history.in_run(typical.proof.returned))
}
