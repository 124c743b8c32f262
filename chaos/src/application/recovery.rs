//! Whether an application works again after the last fault, and keeps working. It starts as undecided, and passes only with
//! [`Recovered`] as its evidence. Pure.

use std::fmt;
use std::ops::Range;

use balsa_checks::application::availability::{Limits, Sample};
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::{Operation, Problem, seconds};
use serde::Serialize;

use super::load::{Load, too_busy};
use crate::experiment::check::Expect;
use crate::values::micros;

/// The least default of `within`.
pub const WITHIN: Micros = 60 * SECOND;
/// The defaults of `stableFor`: after a pod has started or was not ready, after requests have failed, and after any fault.
pub const AFTER_START: Micros = 20 * SECOND;
pub const AFTER_FAILURES: Micros = 10 * SECOND;
const AFTER_FAULT: Micros = 5 * SECOND;
/// Takes the place of `stableFor` before a fault with `afterRecovery`.
const BETWEEN_FAULTS: Micros = 3 * SECOND;
/// On a busy machine, a limit is awaited at most this many times.
pub const MAX_STRETCH: u64 = 3;
/// This many failed attempts say nothing about a recovery.
const STRAY_ERRORS: usize = 2;

/// A moment at which the application did not work.
#[derive(Debug, Clone, Default)]
pub struct Trouble {
    pub at: Micros,
    pub text: String,
    /// As `namespace/name`.
    pub pods: Vec<String>,
    /// How long it has to work afterwards, unless `stableFor` says so.
    pub stable_for: Micros,
    /// How long a container ran before it crashed. Its next run has to last twice as long.
    pub crashed_after: Micros,
    /// A slow machine cannot be its cause.
    pub is_certain: bool,
}

impl Trouble {
    pub fn of_request(sample: &Sample, what: &str) -> Self {
        let text = format!("{what}: {}", sample.error.as_deref().unwrap_or_default());
        Self { at: sample.at, text, stable_for: AFTER_FAILURES, ..Self::default() }
    }

    /// Some if more of the latest attempts failed than chance explains at the rate of errors that `limits` allow.
    pub fn of_latest(latest: &[Sample], limits: Limits) -> Option<Self> {
        let failed: Vec<&Sample> = latest.iter().filter(|sample| sample.error.is_some()).collect();
        let allowed = 1_000_000 - limits.success.unwrap_or(1_000_000) as usize;
        let tolerated = (2 * latest.len() * allowed / 1_000_000).max(STRAY_ERRORS).min(latest.len() / 3);
        let last = failed.iter().max_by_key(|sample| sample.at).filter(|_| failed.len() > tolerated)?;
        Some(Self::of_request(last, &format!("{} of the last {} attempts failed", failed.len(), latest.len())))
    }
}

/// The evidence of a check that passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Recovered {
    /// From the end of the last fault to the first success that lasted.
    pub after: Micros,
    /// From then to the last success.
    pub lasted: Micros,
    /// How often it was seen to work in that time.
    pub observations: usize,
}

impl fmt::Display for Recovered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "from {} after the last fault, for {}", seconds(self.after), seconds(self.lasted))
    }
}

/// When, and under which circumstances, the question is asked.
#[derive(Clone, Copy)]
pub struct Moment<'a> {
    pub now: Micros,
    /// The end of the last fault.
    pub healed: Micros,
    /// Until when a container that ended during the faults waited for its restart.
    pub back_off: Micros,
    /// Until when a deleted pod ran. The application may have depended on it.
    pub last_exit: Micros,
    /// Another fault follows.
    pub is_between_faults: bool,
    pub load: &'a Load,
}

pub struct Judgement {
    pub result: Result<Recovered, Problem>,
    /// There is no reason to wait any longer.
    pub is_final: bool,
}

/// What a check has seen so far.
#[derive(Debug, Default)]
pub struct Recovery {
    limit: Micros,
    /// The limit is the user's own.
    is_given: bool,
    /// New trouble after a recovery gets the limit anew, since other limits of the check judge it.
    allows_relapses: bool,
    stable_for: Option<Micros>,
    last: Option<Trouble>,
    /// The first trouble since the last success.
    failing_since: Micros,
    /// The first trouble since it was last stable.
    unstable_since: Micros,
    stable_at: Micros,
    survived_at: Micros,
    /// Since the last trouble.
    successes: Vec<Micros>,
}

impl Recovery {
    /// `needed` is what the pods' own start time suggests as the limit.
    pub fn new(expect: &Expect, needed: Micros) -> Self {
        Self {
            limit: expect.within.map_or_else(|| needed.max(WITHIN), |span| micros(span.0)),
            is_given: expect.within.is_some(),
            stable_for: expect.stable_for.map(|span| micros(span.0)),
            ..Self::default()
        }
    }

    pub fn allowing_relapses(self) -> Self {
        Self { allows_relapses: !self.is_given, ..self }
    }

    pub fn succeeded(&mut self, at: Micros) {
        if self.last.as_ref().is_none_or(|last| last.at < at) && self.successes.last().is_none_or(|last| *last < at) {
            self.successes.push(at);
        }
    }

    pub fn failed(&mut self, trouble: Trouble) {
        let at = trouble.at;
        if let Some(success) = self.successes.last().filter(|_| self.last.as_ref().is_none_or(|last| last.at < at)) {
            self.failing_since = at;
            if *success >= self.stable_at.max(self.survived_at) {
                self.unstable_since = at;
            }
        }
        self.successes.retain(|success| *success > at);
        self.stable_at = self.stable_at.max(at + self.stable_for.unwrap_or(trouble.stable_for));
        self.survived_at = self.survived_at.max(at + 2 * trouble.crashed_after);
        if self.last.as_ref().is_none_or(|last| last.at <= at) {
            self.last = Some(trouble);
        }
    }

    /// The time until which it has to work.
    fn proven_at(&self, moment: Moment<'_>) -> Micros {
        let after_faults = moment.healed.max(moment.last_exit);
        let stable = if moment.is_between_faults {
            self.last.as_ref().map_or(0, |last| last.at).max(after_faults) + BETWEEN_FAULTS
        } else {
            self.stable_at.max(after_faults + self.stable_for.unwrap_or(AFTER_FAULT))
        };
        stable.max(self.survived_at)
    }

    fn evidence(&self, moment: Moment<'_>) -> Option<Recovered> {
        let successes = &self.successes[self.successes.partition_point(|at| *at < moment.healed)..];
        let [first, .., last] = successes else { return None };
        let evidence = Recovered { after: first - moment.healed, lasted: last - first, observations: successes.len() };
        (*last >= self.proven_at(moment)).then_some(evidence)
    }

    /// The limit runs from the last fault, and again from new trouble that comes with the termination of a deleted pod.
    fn limit_begins(&self, moment: Moment<'_>) -> Micros {
        let Moment { healed, last_exit, .. } = moment;
        let is_from_exit = last_exit > healed && (healed..=last_exit + AFTER_FAULT).contains(&self.unstable_since);
        if is_from_exit { self.unstable_since } else { healed }
    }

    /// The problem if the last trouble was beyond the limit. The application's own time counts from `start`.
    fn lateness(&self, moment: Moment<'_>, start: Micros, lane: &str) -> Option<Problem> {
        let Moment { healed, load, .. } = moment;
        let begins = if self.is_given { self.limit_begins(moment) } else { start };
        let trouble = self.last.as_ref().filter(|last| last.at > begins + self.limit)?;
        let after = seconds(trouble.at - healed);
        let reason = format!("{}, {after} after the last fault, and the limit is {}", trouble.text, seconds(self.limit));
        if trouble.at <= start + self.limit {
            let waited = seconds(start - healed);
            return Some(Problem::Undecided(format!("{reason}; but a container waited {waited} in its restart back-off")));
        }
        // Load can slow a recovery down, and it can cause new trouble after one.
        for from in [start, start.max(self.failing_since)] {
            if let Some(slowdown) = load.slowdown(from, trouble.at)
                && load.when_idle(from, trouble.at) <= self.limit
                && !trouble.is_certain
            {
                return Some(too_busy(&reason, slowdown));
            }
        }
        let operations = [Operation::at(healed, "chaos", "the last fault ends"), Operation::at(trouble.at, lane, &trouble.text)];
        Some(about(Problem::violated(reason, operations), &trouble.pods))
    }

    /// `lane` names the check in a counterexample.
    pub fn judge(&self, moment: Moment<'_>, lane: &str) -> Judgement {
        let relapse = if self.allows_relapses { self.unstable_since } else { 0 };
        let begins = self.limit_begins(moment);
        let start = begins.max(moment.back_off).max(relapse);
        let evidence = self.evidence(moment);
        let result = match (self.lateness(moment, start, lane), evidence) {
            // A default limit only says how long to wait.
            (Some(Problem::Undecided(_)), Some(evidence)) if !self.is_given => Ok(evidence),
            (Some(problem), _) => Err(problem),
            (None, Some(evidence)) if self.is_given && moment.healed + evidence.after > begins + self.limit => {
                Err(Problem::Undecided(format!("it was not observed {} after the last fault", seconds(self.limit))))
            }
            (None, Some(evidence)) => Ok(evidence),
            (None, None) => {
                let last = self.last.as_ref().map(|last| format!("; at {}, {}", seconds(last.at), last.text)).unwrap_or_default();
                Err(Problem::Undecided(format!("it was not seen to keep working after the last fault{last}")))
            }
        };
        let deadline = start + MAX_STRETCH * self.limit;
        let still_fails = self.last.as_ref().is_some_and(|last| last.at > deadline);
        let is_unobserved = moment.now > (start + self.limit).max(self.proven_at(moment)) + AFTER_START;
        let is_final = evidence.is_some() || matches!(result, Err(Problem::Violated(_))) || still_fails || is_unobserved;
        Judgement { result, is_final }
    }
}

/// The attempts that count for a check's limits: those until the experiment's `end`, or until the first success after all failures.
/// The later ones only show that the recovery lasts, and must not improve the share of successes.
pub fn counting(samples: &[Sample], end: Micros) -> &[Sample] {
    let recovered = samples.iter().rposition(|sample| sample.error.is_some()).map_or(0, |last| last + 2);
    &samples[..samples.partition_point(|sample| sample.at <= end).max(recovered).min(samples.len())]
}

/// Refuses a recovery during which attempts kept failing, if none did before the first fault. They were too few to break a limit,
/// and the time before the fault is too short to prove that they are new, so that is undecided.
pub fn without_new_errors(
    recovered: Recovered,
    samples: &[Sample],
    faults: Range<Micros>,
    load: &Load,
) -> Result<Recovered, Problem> {
    let before = Vec::from_iter(samples.iter().filter(|sample| sample.at + sample.took < faults.start));
    let after = Vec::from_iter(samples.iter().filter(|sample| sample.at > faults.end + recovered.after + SECOND));
    let errors = Vec::from_iter(after.iter().filter_map(|sample| sample.error.as_ref()));
    if errors.len() <= STRAY_ERRORS || before.iter().any(|sample| sample.error.is_some()) {
        return Ok(recovered);
    }
    let reason = format!(
        "{} of the last {} attempts still failed ({}), and none of the {} before the first fault had",
        errors.len(),
        after.len(),
        errors[0],
        before.len()
    );
    // A busy machine causes timeouts, but no quick errors.
    let slowdown = |sample: &&Sample| load.slowdown(sample.at, sample.at + sample.took).filter(|_| sample.took > SECOND / 2);
    let slowdowns = Vec::from_iter(after.iter().filter(|sample| sample.error.is_some()).filter_map(slowdown));
    if errors.len() - slowdowns.len() <= STRAY_ERRORS {
        return Err(too_busy(&reason, slowdowns[0]));
    }
    Err(Problem::Undecided(reason))
}

/// Names the pods of a violation.
pub fn about(mut problem: Problem, pods: &[String]) -> Problem {
    if let Problem::Violated(example) = &mut problem {
        example.pods = pods.iter().take(3).cloned().collect();
    }
    problem
}

#[cfg(test)]
mod tests {
    use balsa_checks::Verdict::{self, Fail, Pass, Unknown};

    use super::super::load::tests::constant;
    use super::*;

    /// Observes once a second until the judgement is final. The last fault ends at 10 s; `works` gives `None` for no observation.
    fn verdict(expect: &str, demand: f64, back_off: u64, works: impl Fn(u64) -> Option<bool>) -> Verdict {
        verdict_with_exit(expect, demand, back_off, 0, works)
    }

    /// A deleted pod runs until the second `exit`.
    fn verdict_with_exit(expect: &str, demand: f64, back_off: u64, exit: u64, works: impl Fn(u64) -> Option<bool>) -> Verdict {
        let mut recovery = Recovery::new(&serde_yaml_ng::from_str(expect).unwrap(), 0).allowing_relapses();
        let load = &constant(demand);
        for second in 0..1000 {
            let now = second * SECOND;
            match works(second) {
                Some(true) => recovery.succeeded(now),
                Some(false) => recovery.failed(Trouble { at: now, stable_for: AFTER_START, ..Trouble::default() }),
                None => {}
            }
            let back_off = now.min(back_off * SECOND);
            let last_exit = now.min(exit * SECOND);
            let moment = Moment { now, healed: 10 * SECOND, back_off, last_exit, is_between_faults: false, load };
            match recovery.judge(moment, "") {
                Judgement { is_final: false, .. } => {}
                Judgement { result: Ok(_), .. } => return Pass,
                Judgement { result: Err(Problem::Violated(_)), .. } => return Fail,
                Judgement { .. } => return Unknown,
            }
        }
        panic!("it waits for ever");
    }

    fn down_until(end: u64) -> impl Fn(u64) -> Option<bool> {
        move |second| Some(!(10..end).contains(&second))
    }

    #[test]
    fn only_success_that_lasts_after_the_last_fault_passes() {
        assert_eq!(verdict("{}", 1.0, 0, down_until(60)), Pass);
        assert_eq!(verdict("{success: 0%}", 1.0, 0, down_until(1000)), Fail);
        assert_eq!(verdict("{}", 1.0, 0, |second| Some(second % 15 != 10)), Fail);
        assert_eq!(verdict("{stableFor: 40s}", 1.0, 0, |second| Some(second < 45)), Fail);
        assert_eq!(verdict("{}", 1.0, 0, |second| (second < 12).then_some(true)), Unknown);
        assert_eq!(verdict("{}", 1.0, 0, |_| None), Unknown);
    }

    #[test]
    fn it_has_to_work_after_the_exit_of_a_deleted_pod() {
        assert_eq!(verdict_with_exit("{}", 1.0, 0, 40, |second| Some(second < 40)), Fail);
        assert_eq!(verdict_with_exit("{}", 1.0, 0, 40, |second| Some(!(40..45).contains(&second))), Pass);
        assert_eq!(verdict_with_exit("{within: 5s}", 1.0, 0, 40, |_| Some(true)), Pass);
    }

    #[test]
    fn trouble_at_the_exit_of_a_deleted_pod_gets_the_limit_again() {
        let with_outage =
            |time: Range<u64>| verdict_with_exit("{within: 5s}", 1.0, 0, 40, |second| Some(!time.contains(&second)));
        assert_eq!([41..44, 25..28].map(with_outage), [Pass; 2]);
        assert_eq!([41..48, 25..32, 10..17].map(with_outage), [Fail; 3]);
    }

    #[test]
    fn the_next_fault_waits_for_the_exit_of_a_deleted_pod() {
        let mut recovery = Recovery::new(&Expect::default(), 0);
        (0..=30).for_each(|second| recovery.succeeded(second * SECOND));
        let load = &constant(1.0);
        let is_over = |last_exit| {
            let moment = Moment { now: 30 * SECOND, healed: 10 * SECOND, back_off: 0, last_exit, is_between_faults: true, load };
            recovery.judge(moment, "").is_final
        };
        assert!(is_over(20 * SECOND) && !is_over(30 * SECOND));
    }

    #[test]
    fn only_trouble_beyond_the_limit_fails_and_only_success_within_it_passes() {
        assert_eq!(verdict("{within: 5s}", 1.0, 0, down_until(15)), Pass);
        assert_eq!(verdict("{within: 5s}", 1.0, 0, down_until(17)), Fail);
        assert_eq!(verdict("{within: 5s}", 1.0, 0, down_until(16)), Unknown);
    }

    #[test]
    fn load_and_back_off_extend_a_default_limit_and_leave_a_given_one_undecided() {
        for (demand, back_off) in [(2.0, 0), (1.0, 90)] {
            assert_eq!(verdict("{}", demand, back_off, down_until(100)), Pass);
            assert_eq!(verdict("{within: 60s}", demand, back_off, down_until(100)), Unknown);
            assert_eq!(verdict("{within: 60s}", demand, back_off, down_until(1000)), Fail);
        }
        assert_eq!(verdict("{}", 20.0, 0, down_until(1000)), Unknown);
        assert_eq!(verdict("{within: 5s}", 2.0, 0, |second| Some(second != 10 && second != 24)), Unknown);
    }

    #[test]
    fn the_wait_for_a_lasting_recovery_does_not_improve_the_share() {
        let samples: Vec<Sample> = (0..30).map(|at| Sample { at, took: 1, error: (at == 9).then(String::new) }).collect();
        assert_eq!([5, 19, 99].map(|end| counting(&samples, end).len()), [11, 20, 30]);
    }

    #[test]
    fn rare_errors_that_began_with_the_faults_are_no_recovery() {
        let passes = |fails: fn(u64) -> bool, took| {
            let sample = |second| Sample { at: second * SECOND, took, error: fails(second).then(String::new) };
            let recovered = Recovered { after: 5 * SECOND, lasted: 75 * SECOND, observations: 75 };
            let samples = Vec::from_iter((0..100).map(sample));
            without_new_errors(recovered, &samples, 10 * SECOND..20 * SECOND, &constant(9.0)).is_ok()
        };
        let since_the_fault = |second| second % 20 == 15;
        assert!(!passes(since_the_fault, 1) && !passes(since_the_fault, SECOND));
        assert!(passes(|second| second % 20 == 5, 1), "it always had errors");
        assert!(passes(|second| (10..25).contains(&second) || second == 50, 1));
    }

    #[test]
    fn stray_errors_are_no_trouble_and_half_of_all_requests_always_are() {
        let is_trouble = |failed, success| {
            let latest: Vec<Sample> = (0..30).map(|at| Sample { at, took: 1, error: (at < failed).then(String::new) }).collect();
            Trouble::of_latest(&latest, Limits { success, ..Limits::default() }).is_some()
        };
        assert!(!is_trouble(2, None) && is_trouble(3, None));
        assert!(!is_trouble(6, Some(900_000)) && is_trouble(15, Some(0)));
    }
}
