//! Times at which two containers of a logging client ran. Their lines are merged by the engine's timestamps, but the engine
//! stamps a line when it reads it. So a call can seem to come after the other container's read that saw it.

use std::ops::Range;

use super::History;
use crate::record::{Micros, SECOND};
use crate::{Checked, Operation, Problem};

/// How much earlier than its timestamp a call may have begun. The usual lag is a few milliseconds.
const MAX_LAG: Micros = SECOND / 10;

/// Runs a model's checker. A violation in an overlap is none if the lag explains it, and is in doubt otherwise.
pub(super) fn check(history: &History, checker: impl Fn(&History) -> Checked) -> Checked {
    let overlaps = overlaps(history);
    let is_in_overlap = |operation: &Operation| {
        overlaps.iter().any(|time| history.in_run(time.start) <= operation.to && operation.from <= history.in_run(time.end))
    };
    let reason_in_overlap = |checked: &Checked| match checked {
        Err(Problem::Violated(example)) if example.operations.iter().any(is_in_overlap) => Some(example.reason.clone()),
        _ => None,
    };

    let as_stamped = checker(history);
    if reason_in_overlap(&as_stamped).is_none() {
        return as_stamped;
    }
    let with_lag = checker(&with_earlier_calls(history, &overlaps));
    let Some(reason) = reason_in_overlap(&with_lag) else { return with_lag };
    let doubt = "but two of the client's containers ran at that time, and their logs have no reliable order";
    Err(Problem::Undecided(format!("{reason}; {doubt}")))
}

/// In the order of their starts.
fn overlaps(history: &History) -> Vec<Range<Micros>> {
    let mut streams = Vec::from_iter(history.streams.values());
    streams.sort_by_key(|stream| stream.start);
    let mut overlaps = Vec::new();
    let mut last_line = 0;
    for stream in streams {
        if stream.start <= last_line {
            overlaps.push(stream.start..stream.end.min(last_line));
        }
        last_line = last_line.max(stream.end);
    }
    overlaps
}

/// No call leaves its overlap, so each client's calls keep their order.
fn with_earlier_calls(history: &History, overlaps: &[Range<Micros>]) -> History {
    let mut moved = history.clone();
    for access in moved.accesses.iter_mut().filter(|access| !access.is_open()) {
        if let Some(time) = overlaps.iter().find(|time| time.contains(&access.called)) {
            access.called = access.called.saturating_sub(MAX_LAG).max(time.start);
        }
    }
    moved.accesses.sort_by_key(|access| access.called);
    moved
}
