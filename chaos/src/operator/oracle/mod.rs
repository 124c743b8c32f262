//! The oracle: learns from clean runs what the operator writes and leaves, and judges a run with a fault by that. Pure.
//!
//! It compares only objects that the operator has written. What Kubernetes' controllers make of them follows from these.

mod fields;
mod state;

use std::collections::{BTreeMap, BTreeSet};

use balsa_checks::{counted, seconds};
use balsa_process::api_fault::Action;
use serde::{Deserialize, Serialize};

use super::ignore::Ignored;
use super::names::Names;
use super::record::{Change, FailedSteps, Record};
use state::{Expected, Scope, State, Subject};

/// An operator that still writes is in a loop if it has repeated a write this much more often than in the clean runs.
const LOOP_WRITES: usize = 5;

/// In the order in which a run is judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Check {
    Creations,
    Deletions,
    WritesStop,
    Recovery,
    Steps,
    EndState,
    Custom,
}

impl Check {
    pub const ALL: [Self; 7] =
        [Self::Creations, Self::Deletions, Self::WritesStop, Self::Recovery, Self::Steps, Self::EndState, Self::Custom];

    pub fn title(self) -> &'static str {
        match self {
            Self::Creations => "no object is made more often than in the clean runs",
            Self::Deletions => "no object is deleted more often than in the clean runs",
            Self::WritesStop => "the writes stop",
            Self::Recovery => "the operator works again",
            Self::Steps => "the steps succeed",
            Self::EndState => "the end state is that of the clean runs",
            Self::Custom => "your check succeeds",
        }
    }

    /// Whether waiting cannot mend a violation.
    pub fn is_final(self) -> bool {
        matches!(self, Self::Creations | Self::Deletions)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Judgement {
    Sound,
    Undecided(String),
    /// With at least one difference.
    Failed(Check, Vec<String>),
}

/// A verb and an object's stable name.
pub type Repeated = (String, String);

/// What the clean runs have shown.
pub struct Baseline {
    clean: Vec<Record>,
    pub names: Names,
    ignored: Ignored,
}

impl Baseline {
    /// The error says how the runs differ, if they cannot serve as a baseline.
    pub fn learn(clean: Vec<Record>, ignored: &Ignored) -> Result<Self, String> {
        let baseline = Self { names: Names::learn(&clean), clean, ignored: ignored.clone() };
        if let Some(difference) = baseline.expected(&baseline.scope(&Record::default())).unsteady_object() {
            return Err(difference);
        }
        let runs = Vec::from_iter(baseline.clean.iter().map(|run| BTreeSet::from_iter(baseline.counts(&run.writes).into_keys())));
        let all = BTreeSet::from_iter(runs.iter().flatten());
        let rare = Vec::from_iter(all.iter().filter(|write| runs.iter().any(|run| !run.contains(write))));
        match rare.first() {
            Some((verb, object)) if 2 * rare.len() > all.len() => {
                Err(format!("most writes are only in some of them, such as `{verb} {object}`"))
            }
            _ => Ok(baseline),
        }
    }

    pub fn clean_runs(&self) -> &[Record] {
        &self.clean
    }

    fn repeated(&self, change: &Change) -> Repeated {
        (change.verb(), self.names.of(&change.object))
    }

    fn counts(&self, writes: &[Change]) -> BTreeMap<Repeated, usize> {
        let mut counts = BTreeMap::new();
        for change in writes {
            *counts.entry(self.repeated(change)).or_default() += 1;
        }
        counts
    }

    /// The writes that a run has made more often than any clean one, with both numbers.
    fn surplus(&self, run: &Record) -> BTreeMap<Repeated, [usize; 2]> {
        let mut allowed: BTreeMap<Repeated, usize> = BTreeMap::new();
        for clean in &self.clean {
            // A restart may repeat what the first start did.
            for (write, count) in self.counts(&Vec::from_iter(clean.all_writes().cloned())) {
                allowed.entry(write).and_modify(|most| *most = count.max(*most)).or_insert(count);
            }
        }
        let with_limit = |(write, count)| {
            let limit = allowed.get(&write).copied().unwrap_or(0);
            (count > limit).then_some((write, [count, limit]))
        };
        self.counts(&run.writes).into_iter().filter_map(with_limit).collect()
    }

    /// Whether the last write is one more than the clean runs made. It may be the beginning of a slow loop.
    pub fn ends_with_surplus(&self, run: &Record) -> bool {
        run.writes.last().is_some_and(|last| self.surplus(run).contains_key(&self.repeated(last)))
    }

    fn scope(&self, run: &Record) -> Scope {
        let mut scope = Scope::new();
        for change in self.clean.iter().chain([run]).flat_map(|record| &record.writes) {
            let resource = &change.object.resource;
            let is_listed = self.clean.iter().all(|clean| clean.objects.iter().any(|(listed, _)| listed == resource));
            // Without a list, the clean runs show only that they did not create it.
            if is_listed || change.action == Action::Create {
                let subject =
                    Subject { resource: resource.clone(), has_own_status: !resource.is_built_in(), position: scope.len() };
                scope.entry(self.names.of(&change.object)).or_insert(subject).has_own_status |= change.subresource == "status";
            }
        }
        scope
    }

    fn expected<'a>(&self, scope: &'a Scope) -> Expected<'a> {
        Expected { scope, clean: self.clean.iter().map(|clean| State::of(clean, scope, &self.names, &self.ignored)).collect() }
    }

    /// The fields of which only the presence is compared.
    pub fn varying_fields(&self) -> BTreeSet<String> {
        self.expected(&self.scope(&Record::default())).varying_fields()
    }

    /// Whether any object that the operator has written is there at the end.
    pub fn leaves_objects(&self) -> bool {
        let scope = self.scope(&Record::default());
        self.expected(&scope).clean.iter().any(State::has_objects)
    }

    pub fn judge(&self, run: &Record) -> Judgement {
        let surplus = self.surplus(run);
        for (check, action, done) in [(Check::Creations, "create", "made"), (Check::Deletions, "delete", "deleted")] {
            let own = surplus.iter().filter(|((verb, _), _)| verb == action);
            // An object that the clean runs never make may be a step of the recovery, or differ only in the end state.
            let own = own.filter(|(_, [_, limit])| check == Check::Deletions || *limit > 0);
            let describe = |((_, object), [count, limit]): (&Repeated, &[usize; 2])| {
                format!("{object} was {done} {}, and {} in the clean runs", times(*count), times(*limit))
            };
            let differences = Vec::from_iter(own.map(describe));
            if !differences.is_empty() {
                return Judgement::Failed(check, differences);
            }
        }
        let most_repeated = surplus.iter().max_by_key(|(_, [count, limit])| count - limit);
        if let Some(((verb, object), [count, limit])) = most_repeated
            && run.is_writing
            && count - limit >= LOOP_WRITES
        {
            let text = format!(
                "the writes do not stop: `{verb} {object}` came {}, and {} in the clean runs",
                times(*count),
                times(*limit)
            );
            return Judgement::Failed(Check::WritesStop, vec![text]);
        }
        if let Some(hit) = run.hit.as_ref().filter(|hit| hit.ended.is_none()) {
            let waited = seconds(run.ended - hit.change.at);
            return Judgement::Failed(Check::Recovery, vec![format!("the operator did not work again within {waited}")]);
        }
        if !run.kept_polling && !run.is_writing && self.clean.iter().all(|clean| clean.kept_polling) {
            let text = "the operator made no further request, although it keeps polling in the clean runs";
            return Judgement::Failed(Check::Recovery, vec![text.to_owned()]);
        }
        if let Some(failed) = &run.failed_steps {
            return self.judge_failed_steps(run, failed);
        }
        let scope = self.scope(run);
        let differences = self.expected(&scope).differences(&State::of(run, &scope, &self.names, &self.ignored));
        if !differences.is_empty() {
            return Judgement::Failed(Check::EndState, differences);
        }
        if run.is_writing {
            return Judgement::Undecided("the operator was still writing when its time was over".to_owned());
        }
        match &run.failed_check {
            Some(reason) => Judgement::Failed(Check::Custom, vec![format!("the check {reason}")]),
            None => Judgement::Sound,
        }
    }

    /// The end state says nothing then, since later steps have not run. An operator that goes on as in the clean runs was only slow.
    fn judge_failed_steps(&self, run: &Record, FailedSteps { at, reason }: &FailedSteps) -> Judgement {
        let signature = |change: &Change| (self.repeated(change), change.fields.clone());
        let mut open = Vec::from_iter(self.clean[0].writes.iter().map(signature));
        for change in &run.writes {
            let own = signature(change);
            let Some(index) = open.iter().position(|expected| *expected == own) else { continue };
            if change.at > *at {
                return Judgement::Undecided(format!("the steps {reason}, but the operator went on later: let them wait longer"));
            }
            open.remove(index);
        }
        let missing = open.first().map(|((verb, object), _)| format!("the clean runs' write `{verb} {object}` never came"));
        Judgement::Failed(Check::Steps, missing.into_iter().chain([format!("the steps {reason}")]).collect())
    }
}

fn times(count: usize) -> String {
    match count {
        0 => "never".to_owned(),
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        _ => counted(count, "time"),
    }
}
