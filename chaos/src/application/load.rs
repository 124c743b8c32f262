//! Whether a busy machine can explain a missed limit. If so the verdict is UNKNOWN; load never turns a missed limit into PASS. Pure.

use balsa_checks::application::availability::{self, Limits, Sample};
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::{Checked, Problem};

/// With fewer threads per CPU, the machine counts as idle.
const BUSY: f64 = 1.25;
/// Readings this close to a time count for it, and failures this close to each other are one burst.
const NEARBY: Micros = 3 * SECOND;
/// Load counts as lasting if it is there for three quarters of this time before and after.
const SURROUNDINGS: Micros = 30 * SECOND;
/// The time that a sound system may have to spare before any request fails, as in a preStop hook. Load uses it up first.
const SLACK: Micros = 2 * SECOND;
/// The same for the latency of one request, which waits for whole time slices of other processes.
const LATENCY_SLACK: Micros = SECOND / 10;

/// Readings of the threads per CPU that wanted to run, in the order of time.
#[derive(Debug, Default)]
pub struct Load(pub Vec<(Micros, f64)>);

impl Load {
    fn readings(&self, from: Micros, to: Micros, margin: Micros) -> Vec<f64> {
        let first = self.0.partition_point(|(at, _)| at + margin < from);
        self.0[first..].iter().take_while(|(at, _)| *at <= to + margin).map(|(_, demand)| *demand).collect()
    }

    /// How many times longer work may have taken in this time; `None` if the machine was not seen to be busy.
    pub fn slowdown(&self, from: Micros, to: Micros) -> Option<f64> {
        let readings = self.readings(from, to, NEARBY);
        let mean = readings.iter().sum::<f64>() / readings.len().max(1) as f64;
        Some(mean).filter(|mean| *mean >= BUSY)
    }

    /// The part of [`Self::slowdown`] that lasting load explains. Every replaced pod causes a peak, also on an idle machine, so a peak
    /// would excuse exactly the errors that a run looks for.
    fn lasting_slowdown(&self, from: Micros, to: Micros) -> Option<f64> {
        let mut readings = self.readings(from, to, SURROUNDINGS);
        readings.sort_by(f64::total_cmp);
        let lasting = readings.get(readings.len() / 4).filter(|demand| **demand >= BUSY)?;
        Some(self.slowdown(from, to)?.min(*lasting))
    }

    /// The least that this time would have been on an idle machine.
    pub fn when_idle(&self, from: Micros, to: Micros) -> Micros {
        shortened(to.saturating_sub(from), self.slowdown(from, to).unwrap_or(1.0), 0)
    }

    /// [`availability::check`], but undecided if the limits might have held on an idle machine. `is_forced` tells the requests that
    /// a fault left no way to succeed.
    pub fn check(&self, samples: &[Sample], limits: Limits, lane: &str, is_forced: impl Fn(&Sample) -> bool) -> Checked {
        let Err(problem) = availability::check(samples, limits, lane) else { return Ok(()) };
        let mut idle = samples.to_vec();
        let mut worst = BUSY;
        for sample in idle.iter_mut().filter(|sample| limits.latency.is_some_and(|limit| sample.took > limit)) {
            let slowdown = self.slowdown(sample.at, sample.at + sample.took).unwrap_or(1.0);
            worst = worst.max(slowdown);
            sample.took = shortened(sample.took, slowdown, LATENCY_SLACK);
        }
        let mut failed: Vec<&mut Sample> = idle.iter_mut().filter(|sample| sample.error.is_some()).collect();
        for burst in failed.chunk_by_mut(|earlier, later| later.at <= earlier.at + NEARBY) {
            let from = burst[0].at;
            let to = burst[burst.len() - 1].at;
            let Some(slowdown) = self.lasting_slowdown(from, to) else { continue };
            worst = worst.max(slowdown);
            let end = from + shortened(to.saturating_sub(from), slowdown, SLACK);
            for sample in burst.iter_mut().filter(|sample| sample.at >= end && !is_forced(sample)) {
                sample.error = None;
                sample.took = 0;
            }
        }
        Err(if availability::check(&idle, limits, lane).is_ok() { too_busy(problem.reason(), worst) } else { problem })
    }
}

fn shortened(time: Micros, slowdown: f64, slack: Micros) -> Micros {
    let with_slack = (time + slack) as f64 / slowdown;
    (with_slack as Micros).saturating_sub(slack)
}

pub fn too_busy(reason: &str, slowdown: f64) -> Problem {
    Problem::Undecided(format!("{reason}; but the machine was busy enough to explain that ({slowdown:.1} threads per CPU)"))
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn constant(demand: f64) -> Load {
        Load((0..1000).map(|second| (second * SECOND, demand)).collect())
    }

    /// Whether an outage from 10 s on is a violation of a limit of 2 s.
    fn fails(load: &Load, seconds: u64, is_forced: bool) -> bool {
        let sample = |at| Sample { at: at * SECOND, took: 1, error: (10..10 + seconds).contains(&at).then(String::new) };
        let samples: Vec<Sample> = (0..100).map(sample).collect();
        let limits = Limits { outage: Some(2 * SECOND), ..Limits::default() };
        matches!(load.check(&samples, limits, "", |_| is_forced).unwrap_err(), Problem::Violated(_))
    }

    #[test]
    fn load_excuses_only_an_outage_that_it_can_explain() {
        assert!(!fails(&constant(4.0), 8, false));
        assert!(fails(&constant(4.0), 30, false));
        assert!(fails(&constant(40.0), 3, true));
        assert!(fails(&constant(1.1), 3, false));
        assert!(fails(&Load::default(), 3, false));
        assert!(fails(&Load(vec![(50 * SECOND, 40.0)]), 3, false));
    }

    #[test]
    fn the_peak_of_a_replaced_pod_excuses_nothing() {
        let mut load = constant(0.5);
        for (_, demand) in &mut load.0[8..18] {
            *demand = 9.0;
        }
        assert!(fails(&load, 4, false));
    }
}
