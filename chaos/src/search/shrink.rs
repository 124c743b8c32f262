//! Which subsets of an experiment's faults to try, and the experiment of each. Pure.
//!
//! A try takes minutes, and may miss a failure. The labs' shrinkers make thousands of exact replays, so they do not fit here.

use std::collections::BTreeSet;
use std::time::Duration;

use super::application::named;
use super::groups::Group;
use super::round;
use crate::experiment::{EXTENDED_SECONDS, Experiment};
use crate::fault::Fault;
use crate::target::Target;

/// The most subsets that are tried.
pub const MAX_SUBSETS: usize = 10;
/// The time before the first fault of a shortened experiment.
const LEAD: Duration = Duration::from_secs(5);

/// Leaves out halves, then quarters, and so on, later faults first. Returns the smallest subset of `0..count` that failed, and
/// whether it was tried without each of its faults. At most `limit` subsets are tried; `fails` gives `None` to stop sooner.
pub fn reduce(count: usize, limit: usize, mut fails: impl FnMut(&[usize]) -> Option<bool>) -> (Vec<usize>, bool) {
    let mut kept = Vec::from_iter(0..count);
    let mut tried = BTreeSet::new();
    let mut size = count.div_ceil(2);
    while kept.len() > 1 {
        let without = |chunk: &[usize]| Vec::from_iter(kept.iter().copied().filter(|index| !chunk.contains(index)));
        let Some(candidate) = kept.rchunks(size).map(without).find(|candidate| !tried.contains(candidate)) else {
            if size == 1 {
                break;
            }
            size = size.div_ceil(2);
            continue;
        };
        if tried.len() == limit {
            return (kept, false);
        }
        let Some(has_failed) = fails(&candidate) else { return (kept, false) };
        tried.insert(candidate.clone());
        if has_failed {
            kept = candidate;
            size = size.min(kept.len().div_ceil(2));
        }
    }
    (kept, true)
}

/// The experiment with only these faults.
pub fn with_faults(experiment: &Experiment, kept: &[usize]) -> Experiment {
    Experiment {
        description: format!("{} of the {} faults of {}.", kept.len(), experiment.faults.len(), experiment.name),
        faults: kept.iter().map(|index| experiment.faults[*index].clone()).collect(),
        ..experiment.clone()
    }
}

/// The same, without the time that the others took before and after them.
pub fn subset(experiment: &Experiment, kept: &[usize]) -> Experiment {
    if kept.len() == experiment.faults.len() {
        return experiment.clone();
    }
    let mut smaller = with_faults(experiment, kept);
    for (place, pair) in kept.windows(2).enumerate() {
        // Faults that had a recovery between them must not come together.
        smaller.faults[place + 1].after_recovery |=
            experiment.faults[pair[0] + 1..pair[1]].iter().any(|fault| fault.after_recovery);
    }
    let workload = experiment.workload().unwrap_or_default();
    // In a shorter run the same failed requests would be a greater share. A workload's load has times of its own.
    if experiment.checks.iter().any(|check| check.expect.has_limits()) || !workload.load.is_empty() {
        return smaller;
    }
    let earlier = smaller.faults.iter().map(|fault| fault.at.0).min().unwrap_or_default().saturating_sub(LEAD);
    for fault in &mut smaller.faults {
        fault.at.0 -= earlier;
    }
    let tail = experiment.duration.0.saturating_sub(round::end(&experiment.faults));
    let least = if workload.is_extended() { Duration::from_secs(EXTENDED_SECONDS) } else { LEAD };
    smaller.duration.0 = (round::end(&smaller.faults) + tail).max(least);
    smaller
}

/// A drawn experiment, and then the same with each named pod replaced by the next of its group, by the one after that, and so
/// on. A clone's pods restart, so the role that mattered may have gone to another replica.
pub fn rotations(experiment: &Experiment, groups: &[Group]) -> Vec<Experiment> {
    let mut all = vec![experiment.clone()];
    for step in 1..groups.iter().map(|group| group.pods.len()).max().unwrap_or(0) {
        let moved = |target: &Target| {
            let successor = groups.iter().find_map(|Group { pods, .. }| {
                let index = pods.iter().position(|pod| named(pod) == *target)?;
                Some(named(&pods[(index + step) % pods.len()]))
            });
            successor.unwrap_or_else(|| target.clone())
        };
        let with_successors = |fault: &Fault| Fault {
            target: fault.target.as_ref().map(moved),
            from: fault.from.as_ref().map(moved),
            ..fault.clone()
        };
        let faults = Vec::from_iter(experiment.faults.iter().map(with_successors));
        if all.iter().all(|earlier| earlier.faults != faults) {
            let description = "The faults of a round, moved to other replicas.".to_owned();
            all.push(Experiment { description, faults, ..experiment.clone() });
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needing(count: usize, needed: &[usize]) -> (Vec<usize>, bool) {
        let mut tries = 0;
        let result = reduce(count, MAX_SUBSETS, |kept| {
            tries += 1;
            Some(needed.iter().all(|index| kept.contains(index)))
        });
        assert!(tries <= MAX_SUBSETS);
        result
    }

    #[test]
    fn one_fault_of_sixteen_and_two_of_four_are_found() {
        for index in 0..16 {
            assert_eq!(needing(16, &[index]), (vec![index], true));
        }
        assert_eq!(needing(4, &[0, 3]), (vec![0, 3], true));
    }

    #[test]
    fn a_result_that_was_cut_short_still_fails_and_says_so() {
        let (kept, is_complete) = needing(300, &[0, 150, 299]);
        assert!(!is_complete && kept.len() < 300 && [0, 150, 299].iter().all(|index| kept.contains(index)));
        assert_eq!(reduce(2, MAX_SUBSETS, |_| None), (vec![0, 1], false));
    }

    fn parsed(check: &str) -> Experiment {
        let faults = "[{at: 2s, fault: kill, target: 'pod:a'}, {at: 40s, fault: pause, target: 'pod:b', for: 10s}]";
        Experiment::parse("x", format!("for: 53s\nchecks: [{check}]\nfaults: {faults}").as_bytes()).unwrap()
    }

    #[test]
    fn idle_time_goes_unless_a_limit_depends_on_it() {
        let times = |check| {
            let smaller = subset(&parsed(check), &[1]);
            [smaller.faults[0].at, smaller.duration].map(|span| span.0.as_secs())
        };
        assert_eq!(times("{ready: sts/a}"), [5, 18]);
        assert_eq!(times("{tcp: {service: a}, expect: {success: 90%}}"), [40, 53]);
    }

    #[test]
    fn faults_move_together_through_the_replicas() {
        let group = Group { pods: ["a", "b", "c"].map(str::to_owned).into(), ..Group::default() };
        let targets =
            |experiment: &Experiment| String::from_iter(experiment.faults.iter().map(|fault| fault.target().to_string()));
        let all = rotations(&parsed("{ready: sts/a}"), &[group]);
        assert_eq!(Vec::from_iter(all.iter().map(targets)), ["pod:apod:b", "pod:bpod:c", "pod:cpod:a"]);
    }
}
