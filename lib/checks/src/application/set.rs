//! Do the reads of a set have only what was added? `durability.rs` checks that nothing is missing.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde_json::Value;

use super::durability::listed;
use super::{Access, Completion, History};
use crate::{Checked, Operation, Problem, counted};

pub(super) fn check(history: &History) -> Checked {
    let old: HashSet<&Value> = history.old_elements().collect();
    let adds = history.accesses.iter().filter(|access| access.is_write());
    let tried: HashMap<&Value, &Access> = adds.map(|add| (&add.value, add)).collect();
    for read in history.reads().rev() {
        let is_phantom = |element: &&Value| match tried.get(element) {
            // A client that logs its own operations may add again what an earlier run has left.
            Some(add) if add.called > read.returned => !old.contains(element),
            Some(add) => add.completion == Completion::Fail,
            None => !old.contains(element),
        };
        let phantoms: Vec<&Value> = read.elements().iter().filter(is_phantom).collect();
        let Some(first) = phantoms.first() else { continue };
        let values = listed(&phantoms);
        let count = counted(phantoms.len(), "element");
        let reason = format!("the set has {count} that no client added, or from a failed write: {values}");
        let add = tried.get(first).map(|add| history.operation(add));
        let text = format!("read → {}, with {values}", counted(read.elements().len(), "element"));
        let operations = add.into_iter().chain([Operation { text, ..history.operation(read) }]);
        return Err(Problem::violated(history.with_replica(reason, read), operations));
    }
    Ok(())
}

pub(super) fn stale_reads(history: &History) -> BTreeMap<&str, usize> {
    let mut adds = Vec::from_iter(history.successes().filter(|access| access.is_write()));
    adds.sort_by_key(|add| add.returned);
    let mut counts = BTreeMap::new();
    for read in history.reads() {
        let elements: HashSet<&Value> = read.elements().iter().collect();
        if adds.iter().take_while(|add| add.returned < read.called).any(|add| !elements.contains(&add.value)) {
            *counts.entry(history.replica(read)).or_default() += 1;
        }
    }
    counts
}
