//! Shrinks a failed experiment to the fewest faults with which it still fails. Pure: the caller makes the runs.
//!
//! Removing any fault changes the timing of all that follows, so a race may be missed although the fault had no part in it. Later
//! rounds therefore try the same subsets with the faults a few milliseconds later.

use std::time::Duration;

use balsa_chaos::experiment::{EXTENDED_SECONDS, Experiment};
use balsa_chaos::search::shrink::{reduce, with_faults};

/// Shrinking gives up after about so many runs.
const MAX_RUNS: usize = 200;
/// With more faults than this, rounds go on until [`MAX_RUNS`].
const FEW: usize = 5;
const LEAST_ROUNDS: u64 = 2;
/// What a shortened experiment has after its last fault.
const TAIL: Duration = Duration::from_secs(5);

/// A variant of the experiment.
#[derive(Clone)]
struct Variant {
    kept: Vec<usize>,
    shift: Duration,
    duration: Duration,
}

impl Variant {
    fn source(&self, experiment: &Experiment) -> Option<String> {
        let mut smaller = with_faults(experiment, &self.kept);
        for fault in &mut smaller.faults {
            fault.at.0 += self.shift;
        }
        smaller.duration.0 = self.duration + self.shift;
        smaller.to_yaml().ok()
    }
}

/// Returns the last text for which `fails` was true, or else the experiment's own. `fails` gives `None` to stop.
pub fn shrink(experiment: &Experiment, fails: &mut dyn FnMut(&str) -> Option<bool>) -> String {
    let mut source = experiment.source.clone();
    let mut attempt = |variant: Variant, best: &mut Variant| {
        let text = variant.source(experiment)?;
        let has_failed = fails(&text)?;
        if has_failed {
            source = text;
            *best = variant;
        }
        Some(has_failed)
    };
    let mut best =
        Variant { kept: (0..experiment.faults.len()).collect(), shift: Duration::ZERO, duration: experiment.duration.0 };
    attempt(Variant { kept: Vec::new(), ..best.clone() }, &mut best);
    let mut runs = 0;
    for round in 0.. {
        let before = best.clone();
        let (_, is_complete) = reduce(before.kept.len(), MAX_RUNS - runs, |places| {
            runs += 1;
            let kept = places.iter().map(|place| before.kept[*place]).collect();
            attempt(Variant { kept, shift: Duration::from_millis(round), ..before }, &mut best)
        });
        if !is_complete || (round + 1 >= LEAST_ROUNDS && best.kept.len() <= FEW) {
            break;
        }
    }
    let ends = best.kept.iter().map(|index| &experiment.faults[*index]).map(|fault| fault.at.0 + fault.span());
    let mut duration = ends.max().unwrap_or_default() + TAIL;
    if experiment.workload().is_some_and(|workload| workload.is_extended()) {
        duration = duration.max(Duration::from_secs(EXTENDED_SECONDS));
    }
    if duration < best.duration {
        attempt(Variant { duration, ..best.clone() }, &mut best);
    }
    source
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::parse;

    /// Of twelve faults, one in each second. Returns their times and the run's length, in milliseconds.
    fn shrunk(fails: fn(&[u128]) -> Option<bool>) -> (Vec<u128>, u128) {
        let read = |source: &str| parse("x", source.as_bytes()).unwrap();
        let times = |source: &str| Vec::from_iter(read(source).faults.iter().map(|fault| fault.at.0.as_millis()));
        let faults = String::from_iter((0..12).map(|second| format!("- {{at: {second}s, fault: kill}}\n")));
        let source = shrink(&read(&format!("for: 1h\nfaults:\n{faults}")), &mut |source| fails(&times(source)));
        (times(&source), read(&source).duration.0.as_millis())
    }

    #[test]
    fn the_faults_that_matter_keep_their_times() {
        assert_eq!(shrunk(|times| Some(times.contains(&2000) && times.contains(&9000))), (vec![2000, 9000], 14_000));
        assert_eq!(shrunk(|_| Some(true)), (vec![], 5000));
    }

    #[test]
    fn a_race_that_a_subset_misses_is_tried_with_other_timing() {
        assert_eq!(shrunk(|times| Some(times.contains(&7003))).0, [7003]);
    }

    #[test]
    fn only_what_has_failed_is_returned() {
        for (times, length) in [shrunk(|_| Some(false)), shrunk(|_| None)] {
            assert_eq!((times.len(), times[1], length), (12, 1000, 3_600_000));
        }
    }
}
