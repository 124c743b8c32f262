//! Goes through a run's writes, each with the states before it.

use super::faults::{LAG, oldest_view};
use super::state::State;
use crate::record::{Change, Micros, Part, Record};
use crate::{Checked, Problem};

/// One write.
pub struct Step<'a, 's> {
    pub record: &'a Record,
    /// `None` if it creates the object.
    pub before: Option<&'a Change>,
    pub after: &'a Change,
    /// Just before it.
    pub state: &'s State<'a>,
    /// The earlier writes, each with the version that it replaced.
    past: &'s [(&'a Change, Option<&'a Change>)],
}

pub fn replay<'a>(record: &'a Record, visit: &mut dyn FnMut(&Step<'a, '_>) -> Checked) -> Checked {
    let mut state = State::default();
    let mut past = Vec::new();
    for after in record.archive()? {
        let before = state.0.get(after.key.as_str()).copied();
        let kept = Some(after).filter(|object| !object.kind().is_empty());
        if before.is_some() || kept.is_some() {
            visit(&Step { record, before, after, state: &state, past: &past })?;
            set(&mut state, &after.key, kept);
            past.push((after, before));
        }
    }
    Ok(())
}

pub fn set<'a>(state: &mut State<'a>, key: &'a str, version: Option<&'a Change>) {
    match version {
        Some(version) => state.0.insert(key, version),
        None => state.0.remove(key),
    };
}

impl<'a> Step<'a, '_> {
    /// The controller of the object that this write creates, if that object is of this kind.
    pub fn creator_of(&self, kind: &str) -> Option<&'a Change> {
        if self.before.is_none() && self.after.kind() == kind { self.state.owner_of(self.after) } else { None }
    }

    pub fn removes(&self) -> bool {
        self.after.kind().is_empty()
    }

    pub fn oldest_view(&self, part: Part) -> Micros {
        oldest_view(self.record, part, self.after.at)
    }

    /// Whether this part may have missed the answer to an earlier write, or may have two leaders' writes under way.
    pub fn is_disturbed(&self, part: Part) -> bool {
        self.oldest_view(part) + LAG < self.after.at
    }

    /// Whether any state since a time passes a test. The newest comes first.
    pub fn since(&self, oldest: Micros, test: &mut dyn FnMut(&State<'a>) -> bool) -> bool {
        if test(self.state) {
            return true;
        }
        let mut state = self.state.clone();
        self.past.iter().rev().take_while(|(write, _)| write.at >= oldest).any(|(write, replaced)| {
            set(&mut state, &write.key, *replaced);
            test(&state)
        })
    }

    /// Whether any state that the controllers may have seen passes a test.
    pub fn recently(&self, test: &mut dyn FnMut(&State<'a>) -> bool) -> bool {
        self.since(self.oldest_view(Part::Controllers), test)
    }

    /// The earlier versions of an object, newest first.
    pub fn versions(&self, object: &Change) -> Vec<&'a Change> {
        self.past
            .iter()
            .rev()
            .map(|(write, _)| *write)
            .filter(|write| write.key == object.key && write.uid() == object.uid())
            .collect()
    }

    /// Those of its [`Self::versions`] that the controllers may have seen.
    pub fn recent_versions(&self, object: &Change) -> Vec<&'a Change> {
        let oldest = self.oldest_view(Part::Controllers);
        let mut versions = self.versions(object);
        versions.truncate(versions.partition_point(|version| version.at >= oldest) + 1);
        versions
    }

    /// A violation by this write. The counterexample also shows the last writes of the objects in `context`.
    pub fn violation(&self, what: &str, context: &[&Change]) -> Checked {
        let text = format!("{} {what}", self.before.unwrap_or(self.after).title());
        let mut context = context.to_vec();
        context.sort_by_key(|object| object.revision);
        let earlier = context.iter().map(|object| object.operation(summary(object)));
        let problem = Problem::violated(&text, earlier.chain([self.after.operation(&text)]));
        Err(self.after.pod_name().into_iter().fold(problem, Problem::about))
    }
}

fn summary(object: &Change) -> String {
    let detail = match object.kind() {
        "Pod" => format!("is {} on {}", object.phase(), object.node_name().unwrap_or("no node")),
        "Node" => format!("has the taints {:?}", Vec::from_iter(object.taints().iter().map(|taint| &taint.key))),
        "Deployment" | "ReplicaSet" | "StatefulSet" => format!("has replicas: {}", object.number("spec.replicas")),
        _ => "is written".to_owned(),
    };
    format!("{} {detail}", object.title())
}
