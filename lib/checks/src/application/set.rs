//! Does the last read of a set have what was added, and nothing else?

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use super::{Access, Completion, Function, History};
use crate::record::{Micros, SECOND};
use crate::{Checked, Operation, Problem, counted};

/// How many elements a reason names.
const NAMED: usize = 6;

fn elements(read: &Access) -> impl Iterator<Item = String> {
    read.elements().iter().map(Value::to_string)
}

/// `3, 7 to 9, "x", …`
fn listed(values: &[&Value]) -> String {
    let follows = |a: &&Value, b: &&Value| a.as_i64().and_then(|a| a.checked_add(1)).is_some_and(|next| b.as_i64() == Some(next));
    let runs = values.chunk_by(follows).map(|run| match run {
        [first, _, .., last] => format!("{first} to {last}"),
        _ => run.iter().map(|value| format!("{:.40}", value.to_string())).collect::<Vec<_>>().join(", "),
    });
    let runs: Vec<String> = runs.take(NAMED + 1).collect();
    if runs.len() > NAMED { format!("{}, …", runs[..NAMED].join(", ")) } else { runs.join(", ") }
}

fn is_due(access: &Access, read: &Access) -> bool {
    matches!(access.function, Function::Add | Function::Append)
        && access.completion == Completion::Ok
        && access.returned < read.called
}

/// The indexes of the acknowledged adds or appends that the last read lacks.
pub(super) fn lost(history: &History) -> Vec<usize> {
    let Some(read) = history.reads().next_back() else { return Vec::new() };
    let found: HashSet<String> = elements(read).collect();
    let is_lost = |access: &Access| is_due(access, read) && !found.contains(&access.value.to_string());
    history.accesses.iter().enumerate().filter(|(_, access)| is_lost(access)).map(|(index, _)| index).collect()
}

pub(super) fn check(history: &History, healed: Micros, cases: &mut usize) -> Checked {
    let undecided = |reason: &str| Problem::Undecided(reason.to_owned());
    let read = history.final_read(healed).ok_or_else(|| undecided("no read succeeded after the last fault"))?;
    let last = |text: String| Operation {
        text: format!("read → {}, {text}", counted(elements(read).count(), "element")),
        ..history.operation(read)
    };
    let adds = || history.accesses.iter().filter(|access| access.function == Function::Add);

    let due = adds().filter(|add| is_due(add, read)).count();
    *cases = due;
    let lost: Vec<&Access> = lost(history).into_iter().map(|index| &history.accesses[index]).collect();
    if let Some(first) = lost.first() {
        let values = listed(&lost.iter().map(|add| &add.value).collect::<Vec<_>>());
        let reason = format!("{} of {} acknowledged writes were lost: {values}", lost.len(), due);
        let ends = std::iter::once(first).chain(lost[1..].last()).map(|add| history.operation(add));
        let problem = Problem::violated(reason, ends.chain([last(format!("without {values}"))]));
        // The very first may be from just before the fault, and not yet replicated.
        let typical = lost.iter().find(|add| add.returned > first.returned + SECOND / 2).unwrap_or(first);
        return Err(problem.since(history.in_run(typical.returned)));
    }

    let old: HashSet<String> = history.old_elements().iter().map(Value::to_string).collect();
    let tried: HashMap<String, &Access> = adds().map(|add| (add.value.to_string(), add)).collect();
    let is_phantom = |element: &&Value| match tried.get(&element.to_string()) {
        Some(add) => add.completion == Completion::Fail || add.called > read.returned,
        None => !old.contains(&element.to_string()),
    };
    let phantoms: Vec<&Value> = read.elements().iter().filter(is_phantom).collect();
    if let Some(phantom) = phantoms.first() {
        let (values, add) = (listed(&phantoms), tried.get(&phantom.to_string()).map(|add| history.operation(add)));
        let reason =
            format!("the set has {} that no client added, or from a failed write: {values}", counted(phantoms.len(), "element"));
        return Err(Problem::violated(reason, add.into_iter().chain([last(format!("with {values}"))])));
    }
    if due == 0 { Err(undecided("no write was acknowledged")) } else { Ok(()) }
}
