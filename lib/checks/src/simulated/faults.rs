//! What a run's faults excuse: stale caches, and work that is not done.

use std::sync::LazyLock;

use super::leaders::term_at;
use crate::record::{Disturbance, Micros, Part, Record, SECOND, Simulated};

/// How far a cache may be behind without any fault.
pub const LAG: Micros = 2 * SECOND;
/// The time after a fault in which clients give up dead connections, back off and catch up.
pub const RECOVERY: Micros = 30 * SECOND;

/// Empty for a run on a real cluster.
pub fn run_of(record: &Record) -> &Simulated {
    static NONE: LazyLock<Simulated> = LazyLock::new(Simulated::default);
    record.simulated.as_ref().unwrap_or(&NONE)
}

/// The most that two clocks differed.
pub fn skew(record: &Record) -> Micros {
    record.skew_millis.unsigned_abs() * 1000
}

/// The time of the oldest state on which a leader may have decided a write that was applied `at`. Kubernetes' controllers act on
/// stale caches too (KEP-5647). But a leader lists anew for each term, and the writes of earlier terms are fenced.
pub fn oldest_view(record: &Record, part: Part, at: Micros) -> Micros {
    let Some(term) = term_at(record, part, at) else { return oldest_report(record, part, at) };
    oldest_view_under(record, at, &|fault| fault.process == term.process).max(term.from)
}

/// The time of the oldest state that a status may still show. An earlier leader may have written it.
pub fn oldest_report(record: &Record, part: Part, at: Micros) -> Micros {
    oldest_view_under(record, at, &|fault| fault.part == part)
}

/// The time of the oldest state on which an API server may have admitted a write that was applied `at`.
pub fn oldest_admission(record: &Record, at: Micros) -> Micros {
    oldest_cache(record, at, &|fault| is_on_way_to_store(fault) && !fault.spares_caches)
}

fn is_on_way_to_store(fault: &Disturbance) -> bool {
    [Part::Store, Part::Apiserver].contains(&fault.part)
}

/// For a process that only some faults hit, besides those of the stores and API servers.
fn oldest_view_under(record: &Record, at: Micros, hits: &dyn Fn(&Disturbance) -> bool) -> Micros {
    oldest_cache(record, at, &|fault| is_on_way_to_store(fault) || hits(fault))
}

/// A wrong clock holds up no cache.
fn oldest_cache(record: &Record, at: Micros, matters: &dyn Fn(&Disturbance) -> bool) -> Micros {
    let faults = || run_of(record).disturbances.iter().filter(|fault| !fault.is_skew && matters(fault));
    let mut oldest = at;
    while let Some(fault) = faults().find(|fault| fault.from < oldest && oldest <= fault.to + RECOVERY) {
        oldest = fault.from;
    }
    oldest.saturating_sub(LAG)
}

/// The longest time between `from` and `to` without any of the faults that matter.
pub fn longest_calm(record: &Record, from: Micros, to: Micros, matters: &dyn Fn(&Disturbance) -> bool) -> Micros {
    let faults = Vec::from_iter(run_of(record).disturbances.iter().filter(|fault| fault.to >= from && matters(fault)));
    let calm_from = |start: Micros| {
        let end = faults.iter().filter(|fault| fault.to > start).map(|fault| fault.from).fold(to, Micros::min);
        end.saturating_sub(start)
    };
    faults.iter().map(|fault| calm_from(fault.to)).fold(calm_from(from), Micros::max)
}
