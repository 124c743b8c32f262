//! What a run's faults excuse: stale caches, lost answers, and work that is not done.

use crate::record::{Disturbance, Micros, Part, Record, SECOND};

/// How far a cache may be behind without any fault.
pub const LAG: Micros = 2 * SECOND;
/// The time after a fault in which clients give up dead connections, back off and catch up.
pub const RECOVERY: Micros = 30 * SECOND;

fn all(record: &Record) -> &[Disturbance] {
    record.simulated.as_ref().map_or(&[], |run| &run.disturbances)
}

/// The most that two clocks differed.
pub fn skew(record: &Record) -> Micros {
    record.skew_millis.unsigned_abs() * 1000
}

/// The time of the oldest state on which a part of the control plane may have decided a write that was applied `at`.
pub fn oldest_view(record: &Record, part: Part, at: Micros) -> Micros {
    oldest_view_under(record, at, &|fault| fault.part == part)
}

/// The same for a process that only some faults hit, besides those of the stores and API servers.
pub fn oldest_view_under(record: &Record, at: Micros, hits: &dyn Fn(&Disturbance) -> bool) -> Micros {
    let mut oldest = at;
    let matters = |fault: &&Disturbance| [Part::Store, Part::Apiserver].contains(&fault.part) || hits(fault);
    while let Some(fault) = all(record).iter().filter(matters).find(|fault| fault.from < oldest && oldest <= fault.to + RECOVERY)
    {
        oldest = fault.from;
    }
    oldest.saturating_sub(LAG)
}

/// The processes that had a fault of their own `at`, other than a wrong clock.
pub fn held_up(record: &Record, at: Micros) -> impl Iterator<Item = &str> {
    all(record)
        .iter()
        .filter(move |fault| !fault.is_skew && (fault.from..=fault.to).contains(&at))
        .map(|fault| fault.process.as_str())
}

/// Whether the controllers may have lost the answer to a write that was applied `at`, or had an older request still under way.
pub fn is_uncertain(record: &Record, at: Micros) -> bool {
    all(record).iter().filter(|fault| ![Part::Node, Part::Scheduler].contains(&fault.part)).any(|fault| {
        // The requests of a process that is back have failed or arrived.
        let aftermath = if fault.is_total && fault.part != Part::Store { LAG } else { RECOVERY };
        fault.from <= at + LAG && at <= fault.to + aftermath
    })
}

/// The longest time between `from` and `to` without any of the faults that matter.
pub fn longest_calm(record: &Record, from: Micros, to: Micros, matters: &dyn Fn(&Disturbance) -> bool) -> Micros {
    let faults = Vec::from_iter(all(record).iter().filter(|fault| fault.to >= from && matters(fault)));
    let calm_from = |start: Micros| {
        let end = faults.iter().filter(|fault| fault.to > start).map(|fault| fault.from).fold(to, Micros::min);
        end.saturating_sub(start)
    };
    faults.iter().map(|fault| calm_from(fault.to)).fold(calm_from(from), Micros::max)
}
