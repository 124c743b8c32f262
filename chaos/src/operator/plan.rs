//! The runs of a search: each write of the clean runs with each fault, the likeliest first. Pure.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use balsa_process::api_fault::Action;
use clap::ValueEnum as _;

use super::names::Names;
use super::oracle::Baseline;
use super::record::Change;
use crate::fault::Kind;
use crate::values::word;

pub const FAULTS: [Kind; 4] = [Kind::KillAfterWrite, Kind::StaleWatch, Kind::LostAnswer, Kind::ApiError];

/// A write, named so that another run can find it again although the order of writes varies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteName {
    pub verb: String,
    pub object: String,
    /// From 1, among the writes with this verb and object.
    pub occurrence: usize,
}

impl WriteName {
    pub fn of_all(writes: &[Change], names: &Names) -> Vec<Self> {
        let mut counter = Counter::default();
        writes.iter().map(|change| counter.add(change, names)).collect()
    }
}

impl fmt::Display for WriteName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.object)?;
        if self.occurrence > 1 { write!(f, " #{}", self.occurrence) } else { Ok(()) }
    }
}

/// Names the writes of a run as they come.
#[derive(Default)]
pub struct Counter(BTreeMap<(String, String), usize>);

impl Counter {
    /// The name that a write gets if it is stored.
    pub fn peek(&self, change: &Change, names: &Names) -> WriteName {
        let key = (change.verb(), names.of(&change.object));
        let occurrence = self.0.get(&key).unwrap_or(&0) + 1;
        WriteName { verb: key.0, object: key.1, occurrence }
    }

    pub fn add(&mut self, change: &Change, names: &Names) -> WriteName {
        let name = self.peek(change, names);
        self.0.insert((name.verb.clone(), name.object.clone()), name.occurrence);
        name
    }
}

/// One fault at one write. As text: `lost-answer:create:secrets/default/db:1`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trial {
    pub fault: Kind,
    pub write: WriteName,
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let WriteName { verb, object, occurrence } = &self.write;
        write!(f, "{}:{verb}:{object}:{occurrence}", word(&self.fault))
    }
}

impl FromStr for Trial {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (fault, rest) = text.split_once(':')?;
            let (verb, rest) = rest.split_once(':')?;
            let (object, occurrence) = rest.rsplit_once(':')?;
            let fault = Kind::from_str(fault, false).ok().filter(|fault| FAULTS.contains(fault))?;
            let write = WriteName { verb: verb.to_owned(), object: object.to_owned(), occurrence: occurrence.parse().ok()? };
            Some(Self { fault, write })
        };
        parse().ok_or_else(|| format!("{text:?} is not the name of a run, like lost-answer:create:secrets/default/db:1"))
    }
}

/// From 0 for the faults that find most bugs: those that part a creation or deletion from the update that records it.
fn rank(fault: Kind, writes: &[Change], index: usize, has_varying_name: bool) -> usize {
    let is_update = |change: &Change| change.action == Action::Update;
    let change = &writes[index];
    let is_create = change.action == Action::Create;
    let differs_from_last = writes[..index].last().is_some_and(|before| is_update(before) != is_update(change));
    // No later write repairs what it misses.
    let is_final = writes[index + 1..].iter().all(|later| later.object != change.object);
    match (fault, writes.get(index + 1)) {
        (Kind::KillAfterWrite, None) => 3,
        (Kind::KillAfterWrite, Some(next)) if is_update(change) && is_update(next) => 2,
        (Kind::KillAfterWrite, _) => 0,
        (Kind::StaleWatch | Kind::LostAnswer, _) if is_create && has_varying_name => 0,
        (Kind::StaleWatch | Kind::ApiError, _) if differs_from_last => 1,
        (Kind::ApiError, _) if is_final && !is_create => 1,
        (Kind::StaleWatch, _) => 2,
        _ if is_create => 2,
        _ => 3,
    }
}

/// All runs with one of these faults. Only a watch can lag, so the writes of other resources get no `stale-watch`.
pub fn trials(baseline: &Baseline, faults: &[Kind]) -> Vec<Trial> {
    let clean = baseline.clean_runs();
    let named = Vec::from_iter(clean.iter().map(|run| WriteName::of_all(&run.writes, &baseline.names)));
    let mut ranked = Vec::new();
    let mut similar: BTreeMap<_, usize> = BTreeMap::new();
    for (number, run) in clean.iter().enumerate() {
        for (index, (change, write)) in run.writes.iter().zip(&named[number]).enumerate().rev() {
            if named[..number].iter().any(|earlier| earlier.contains(write)) {
                continue;
            }
            let is_rare = named.iter().any(|other| !other.contains(write));
            let is_watched = run.watched.contains(&change.object.resource.plural);
            for fault in FAULTS.into_iter().filter(|fault| faults.contains(fault) && (is_watched || *fault != Kind::StaleWatch)) {
                // Writes that differ only in a number often come from the same line of code. The last of them comes first.
                let object = write.object.replace(|letter: char| letter.is_ascii_digit(), "");
                let repetitions = similar.entry((word(&fault), &write.verb, object, &change.fields)).or_default();
                let rank = rank(fault, &run.writes, index, write.object.contains('*')) + *repetitions;
                *repetitions += 1;
                ranked.push(((is_rare, rank, index), Trial { fault, write: write.clone() }));
            }
        }
    }
    ranked.sort_by_key(|(order, _)| *order);
    ranked.into_iter().map(|(_, trial)| trial).collect()
}
