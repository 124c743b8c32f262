//! `history`: the operations of a user's database clients (docs/reference/DATABASES.md). The tool either sends them to a
//! command (`client.rs`), or reads them from a pod's log (`log.rs`).

mod catch_up;
mod client;
mod generator;
mod lasting;
mod log;
mod replicas;
mod session;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use anyhow::{Result, anyhow};
use balsa_checks::application::availability::Limits;
use balsa_checks::application::{Ending, History, Rules, figures, rate, recovery, worst};
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::{Checked, Problem, counted, seconds};
use balsa_rest::drain::full_name;

use super::load::too_busy;
use super::recovery::{Judgement, MAX_STRETCH, Recovered, Recovery, WITHIN};
use super::tracker::Tracker;
use super::{AFTERMATH, Context, Monitor, Observed, POLL, Trace, exposure};
use crate::clock::Clock;
use crate::experiment::check::Check;
use crate::experiment::history::Client;
use crate::nemesis::Injection;
use crate::values::micros;
use catch_up::CatchUp;
use lasting::{Lasting, Look};

/// The shortest wait for a recovery or for replicas to catch up, and the wait for a system that has had its time.
const SHORT_WAIT: Micros = 10 * SECOND;

/// What a history has to satisfy.
struct Demands<'a> {
    rules: Rules,
    limits: Limits,
    within: Option<Micros>,
    tracker: Rc<Tracker<'a>>,
    context: Context<'a>,
    /// Whether operations fail by design, as transactions that conflict do.
    has_conflicts: bool,
    lasting: RefCell<Lasting>,
    /// Reads or writes have not come back in their time, so there is no recovery that could last.
    has_given_up: Cell<bool>,
}

pub(super) async fn start<'a>(
    context: Context<'a>,
    tracker: Rc<Tracker<'a>>,
    check: &Check,
    client: &'a Client,
) -> Result<Box<dyn Monitor + 'a>> {
    let rules = client.rules().map_err(|invalid| anyhow!(invalid.message))?;
    let pods = client.pods().map_err(|invalid| anyhow!(invalid.message))?;
    let pods = pods.with_one_container(context.cluster, context.namespace).await?;
    let within = check.expect.within.map(|span| micros(span.0));
    let limits = check.expect.given_limits();
    // `within` is about the first successes. Pods and rates need longer to tell, so for them it is only the least time.
    let mut expect = check.expect.clone();
    expect.within = None;
    let needed = tracker.longest_recovery().max(within.unwrap_or(0)).max(limits.outage.unwrap_or(0));
    let lasting = Lasting::new(Recovery::new(&expect, needed).allowing_relapses(), context.first_fault).into();
    let has_conflicts = client.needs_conflicts();
    let demands = Demands { rules, limits, within, tracker, context, has_conflicts, lasting, has_given_up: Cell::new(false) };
    if client.is_logged() {
        return Ok(Box::new(log::start(context, pods, demands).await?));
    }
    Ok(Box::new(client::start(context, client, pods, demands).await?))
}

impl Demands<'_> {
    /// The system has to work not before `earliest`, and a while after its first write since the faults, so that working for a
    /// moment is not enough. The arguments are times of the run.
    fn ending(&self, history: &History, clock: Clock, healed: Micros, earliest: Micros) -> Ending {
        let last_exit = history.origin + self.tracker.deletions().last_exit(healed, clock.now());
        let ending = Ending { healed: history.origin + healed, last_exit, ..Ending::default() };
        let first_write = recovery::first_write(history, ending.after_faults()).unwrap_or(0);
        let since = (history.origin + earliest).max(ending.after_faults() + first_write + AFTERMATH);
        Ending { since, cutoff: since, ..ending }
    }

    /// How long the system gets to work again, and then its replicas to catch up. On a busy machine it is longer.
    fn patience(&self, from: Micros, to: Micros) -> Micros {
        let default = WITHIN.max(self.tracker.longest_recovery()).max(self.limits.outage.unwrap_or(0));
        let stretch = self.tracker.load().slowdown(from, to).unwrap_or(1.0).min(MAX_STRETCH as f64);
        (self.within.unwrap_or(default).max(SHORT_WAIT) as f64 * stretch) as Micros
    }

    /// Waits until a condition holds or the system has had its time, which begins after the back-off of killed containers and
    /// the exit of deleted pods. A pod that comes back can still do harm, so `is_done` gets the time of the run before which
    /// successes do not count.
    async fn wait(&self, clock: Clock, healed: Micros, is_done: impl AsyncFn(Micros) -> bool) {
        let mut began = clock.now();
        let mut pods_back = None;
        loop {
            let now = clock.now();
            began = began.max(self.tracker.deletions().last_exit(healed, now));
            // The API needs a moment to show what the last fault has done.
            if pods_back.is_none() && now >= healed + SECOND && self.tracker.is_ready_except(&[]) {
                pods_back = Some(now + AFTERMATH);
            }
            // A system that recovers just in time still has to show that it keeps working.
            let deadline = began.max(self.tracker.back_off(healed)) + self.patience(began, now) + 2 * AFTERMATH;
            let is_over = now >= deadline.max(pods_back.map_or(0, |back| back + 2 * SHORT_WAIT));
            let is_hopeless = is_about_pods(&self.judge_lasting(clock, healed, false).result);
            let is_done = is_done(pods_back.unwrap_or(0).max(began)).await;
            if is_done && pods_back.is_some() || is_over || is_hopeless {
                self.has_given_up.set(!is_done);
                return;
            }
            tokio::time::sleep(2 * POLL).await;
        }
    }

    /// Notes whether the application works. Clients run in the pods with these names.
    fn look(&self, history: &History, names: BTreeSet<String>) {
        let Some((at, pods)) = self.tracker.pods() else { return };
        let own = BTreeSet::from_iter(names.into_iter().map(|name| format!("{}/{name}", self.context.namespace)));
        let own_pods = Vec::from_iter(pods.iter().filter(|pod| own.contains(&full_name(pod))).cloned());
        let others_are_ready = self.tracker.is_ready_except(&own_pods);
        let look = Look { at, pods: &pods, own, others_are_ready, is_stale: self.tracker.is_stale(&own_pods) };
        self.lasting.borrow_mut().note(history, &look);
    }

    fn judge_lasting(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> Judgement {
        self.tracker.judge(&self.lasting.borrow().recovery, clock, healed, is_between_faults, "clients")
    }

    fn recovery(&self, clock: Clock, healed: Micros, is_between_faults: bool, has_defect: bool) -> Judgement {
        let judgement = self.judge_lasting(clock, healed, is_between_faults);
        Judgement { is_final: judgement.is_final || has_defect || self.has_given_up.get(), ..judgement }
    }

    /// The last word on the recovery. It is due before the last reads, during which nothing is written.
    fn recovered(&self, history: &History, clock: Clock, healed: Micros, injections: &[Injection]) -> Result<Recovered, Problem> {
        let recovered = self.judge_lasting(clock, healed, false).result?;
        if !self.has_conflicts && rate::was_flawless(history, self.context.first_fault) {
            // Until then, a client may have kept a broken connection.
            let latest = Recovered { after: recovered.after + recovered.lasted.saturating_sub(rate::WINDOW), ..recovered };
            self.tracker.confirm(latest, &figures::samples(history), injections, healed)?;
        }
        Ok(recovered)
    }

    /// `rounds` good rounds of last reads are needed at least. `now` is a time of the run.
    fn catch_up(&self, history: &History, rounds: usize, now: Micros) -> CatchUp {
        let patience = if recovery::works(history, self.rules) { self.patience(0, now) } else { SHORT_WAIT };
        let for_holes = if self.within.is_some() { patience } else { SHORT_WAIT };
        CatchUp::new(self.rules, rounds, now + patience, now + for_holes)
    }

    /// The limits of `expect`. A miss that the machine's load or a restart back-off explains leaves the verdict open.
    fn check_limits(&self, history: &History, healed: Micros, now: Micros) -> Checked {
        let check = |stretch: f64, back_off: Micros| {
            let stretched = |limit: Micros| (limit as f64 * stretch) as Micros;
            let deadline = self.within.map(|limit| recovery::check_deadline(history, self.rules, stretched(limit) + back_off));
            let outage = self.limits.outage.map(|limit| figures::check_outage(history, stretched(limit)));
            worst(deadline.into_iter().chain(outage))
        };
        let load = self.tracker.load();
        let back_off = self.tracker.back_off(healed).saturating_sub(healed);
        let times = check(1.0, 0).map_err(|problem| match load.slowdown(0, now) {
            _ if check(1.0, back_off).is_ok() => {
                Problem::Undecided(format!("{}; but a container waited in its restart back-off", problem.reason()))
            }
            Some(slowdown) if check(slowdown, back_off).is_ok() => too_busy(problem.reason(), slowdown),
            _ => problem,
        });
        worst([times, load.check(&figures::samples(history), Limits { outage: None, ..self.limits }, "clients", |_| false)])
    }

    /// What a PASS does not cover.
    fn caveats(&self, history: &History, met: &[exposure::Met]) -> Vec<String> {
        let mut caveats = Vec::from_iter(history.caveat(self.rules));
        caveats.extend(exposure::gaps(met, self.rules != Rules::Set));
        if !met.is_empty() && !rate::has_baseline(history, self.context.first_fault) {
            caveats.push("whether writes succeed as often as before the faults (too few came before the first)".to_owned());
        }
        caveats
    }

    fn judge(&self, history: History, end: End<'_>, clock: Clock) -> (Observed, Checked) {
        let End { healed, injections, recovered, defect, mut caveats } = end;
        let mut cases = 0;
        let mut correct = history.check(self.rules, &mut cases);
        // Pods that keep failing say more than the operations that fail with them.
        if is_about_pods(&recovered) && correct == recovery::check(&history, self.rules) {
            correct = recovered.clone().map(drop);
        }
        let timely = self.check_limits(&history, healed, clock.now());
        let pods = self.tracker.pods().map(|(_, pods)| pods).unwrap_or_default();
        let met = exposure::of_history(&history, injections, &pods);
        caveats.extend(self.caveats(&history, &met));
        let mut measured = figures::sentence(&history);
        measured.extend(recovered.iter().map(|recovered| format!("; it kept working for {}", seconds(recovered.lasted))));
        if self.rules == Rules::Set && correct.is_ok() {
            measured.extend(stale_reads(&history));
        }
        let is_late = timely.is_err() || !recovery::works(&history, self.rules) || correct.is_ok() && recovered.is_err();
        let checked = worst([correct, timely, recovered.clone().map(drop), exposure::check(&met)]);
        let observed = Observed {
            measured,
            requests: Some(figures::summary(&history)),
            recovered: recovered.ok(),
            errors: figures::errors(&history),
            exposure: met,
            caveats,
            is_late,
            cases,
            trace: Trace::History(history),
            ..Observed::default()
        };
        (observed, defect.map_or(checked, |defect| Err(Problem::Undecided(defect))))
    }
}

/// What is known at the end of a run besides its history.
struct End<'a> {
    healed: Micros,
    injections: &'a [Injection],
    recovered: Result<Recovered, Problem>,
    /// Why the history cannot be trusted.
    defect: Option<String>,
    caveats: Vec<String>,
}

/// Whether pods were not ready, or kept restarting, beyond their time.
fn is_about_pods(recovered: &Result<Recovered, Problem>) -> bool {
    matches!(recovered, Err(Problem::Violated(example)) if !example.pods.is_empty())
}

/// A set allows them, since an asynchronous replica promises no more.
fn stale_reads(history: &History) -> Option<String> {
    let counts = history.stale_reads();
    let total: usize = counts.values().sum();
    let replicas = Vec::from_iter(counts.into_keys()).join(", ");
    (total > 0).then(|| format!("; {} on {replicas:.100}, which only the model register forbids", counted(total, "stale read")))
}
