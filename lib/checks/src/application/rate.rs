//! Whether operations succeed about as often as they did before the faults.

use std::collections::BTreeSet;

use super::figures::is_served;
use super::{Access, Completion, Function, History};
use crate::record::{Micros, SECOND};

/// The latest operations are those that ended in this time.
pub const WINDOW: Micros = 5 * SECOND;
/// An operation that took longer is not among them.
const LONGEST: Micros = 60 * SECOND;
/// The share of the expected successes that may be missing.
const TOLERANCE: f64 = 0.2;
/// This many failures say nothing.
const STRAY_ERRORS: f64 = 2.0;
/// With fewer writes before the faults, chance explains almost any later rate.
pub const LEAST_BASELINE: usize = 10;

/// Too few of the latest reads or writes have succeeded.
#[derive(Debug)]
pub struct Shortfall {
    /// The time in the run of the last that failed.
    pub at: Micros,
    pub text: String,
    /// The longest time that one of the failures took.
    pub slowest: Micros,
    /// The failures are aborted transactions, and others have committed.
    pub may_be_conflicts: bool,
}

/// The reads or the writes that have ended. A replica that refuses all writes is a standby, unless all do. Which one that is may
/// change, and `recovery.rs` asks for the replicas that have to accept writes.
fn attempts<'a>(history: &History, accesses: &'a [Access], are_writes: bool, ended: &dyn Fn(Micros) -> bool) -> Vec<&'a Access> {
    let is_counted = |access: &&Access| access.is_write() == are_writes && !access.is_open() && ended(access.returned);
    let mut attempts = Vec::from_iter(accesses.iter().filter(is_counted));
    let writers = BTreeSet::from_iter(attempts.iter().filter(|access| is_served(access)).map(|access| history.replica(access)));
    if are_writes && !writers.is_empty() {
        attempts.retain(|access| writers.contains(history.replica(access)));
    }
    attempts
}

/// `first_fault` is a time of the run.
fn baseline(history: &History, are_writes: bool, first_fault: Micros) -> Vec<&Access> {
    let end = history.origin + first_fault;
    let early = &history.accesses[..history.accesses.partition_point(|access| access.called < end)];
    attempts(history, early, are_writes, &|returned| returned < end)
}

fn failures<'a>(attempts: &[&'a Access]) -> Vec<&'a Access> {
    attempts.iter().copied().filter(|access| !is_served(access)).collect()
}

/// Each argument has the numbers of failures and of attempts. Transactions abort by chance, so a difference has to exceed three
/// standard deviations too.
fn is_worse([failed, count]: [f64; 2], [failed_before, count_before]: [f64; 2]) -> bool {
    if count_before == 0.0 {
        return false;
    }
    let expected = count * (1.0 - failed_before / count_before);
    // Laplace's estimate: a few attempts without a failure do not show that there are none.
    let chance = (failed_before + 1.0) / (count_before + 2.0);
    let deviation = (count * chance * (1.0 - chance) * (1.0 + count / count_before)).sqrt();
    expected - (count - failed) > (TOLERANCE * expected).max(3.0 * deviation).max(STRAY_ERRORS)
}

/// The arguments are times of the run.
pub fn shortfall(history: &History, first_fault: Micros, now: Micros) -> Option<Shortfall> {
    let start = (history.origin + now).saturating_sub(WINDOW);
    let recent = &history.accesses[history.accesses.partition_point(|access| access.called + LONGEST < start)..];
    let of_kind = |(name, are_writes)| {
        let latest = attempts(history, recent, are_writes, &|returned| returned >= start);
        let failed = failures(&latest);
        let last = failed.last()?;
        let before = baseline(history, are_writes, first_fault);
        let failed_before = failures(&before).len();
        let is_outage = failed.len() == latest.len() && failed.len() as f64 > STRAY_ERRORS;
        if !is_outage
            && !is_worse([failed.len(), latest.len()].map(|count| count as f64), [failed_before as f64, before.len() as f64])
        {
            return None;
        }
        let error = last.error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
        let text = format!(
            "{} of the last {} {name} failed{error}, against {failed_before} of {} before the faults",
            failed.len(),
            latest.len(),
            before.len()
        );
        let slowest = failed.iter().map(|access| access.returned - access.called).max()?;
        let are_aborts = failed.iter().all(|access| access.function == Function::Txn && access.completion == Completion::Fail);
        Some(Shortfall { at: history.in_run(last.called), text, slowest, may_be_conflicts: are_aborts && !is_outage })
    };
    [("reads", false), ("writes", true)].into_iter().filter_map(of_kind).max_by_key(|shortfall| shortfall.at)
}

/// Whether no operation at all has failed before the first fault.
pub fn was_flawless(history: &History, first_fault: Micros) -> bool {
    history.accesses.iter().take_while(|access| access.called < history.origin + first_fault).all(is_served)
}

/// Whether enough came before the first fault to compare with.
pub fn has_baseline(history: &History, first_fault: Micros) -> bool {
    baseline(history, true, first_fault).len() >= LEAST_BASELINE
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    /// Two replicas are asked to write 20 times a second. The chances of their successes change at 5 s.
    fn falls_short(seed: u64, before: [f64; 2], after: [f64; 2]) -> bool {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut history = History { clients: vec!["a".into(), "b".into()], ..History::default() };
        for step in 0..600 {
            let called = step * SECOND / 40;
            let client = step as usize % 2;
            let chance = if called < 5 * SECOND { before[client] } else { after[client] };
            let completion = if rng.random_bool(chance) { Completion::Ok } else { Completion::Fail };
            history.accesses.push(Access {
                completion,
                returned: called + 1,
                ..Access::new(client, Function::Add, step.into(), called)
            });
        }
        shortfall(&history, 5 * SECOND, 15 * SECOND).is_some()
    }

    #[test]
    fn a_lower_rate_is_found_and_neither_chance_nor_a_failover_is_taken_for_one() {
        let cases = [
            ([1.0, 1.0], [1.0, 1.0], false),
            ([0.6, 0.6], [0.6, 0.6], false),
            ([1.0, 0.0], [0.0, 1.0], false),
            ([1.0, 1.0], [0.6, 0.6], true),
            ([0.6, 0.6], [0.1, 0.1], true),
            ([1.0, 0.0], [0.1, 0.0], true),
            ([1.0, 0.0], [0.0, 0.0], true),
        ];
        for (before, after, expected) in cases {
            assert!((0..20).all(|seed| falls_short(seed, before, after) == expected), "{before:?} {after:?}");
        }
    }
}
