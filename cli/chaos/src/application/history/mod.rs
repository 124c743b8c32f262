//! `history`: the operations of a user's database clients (docs/reference/HISTORIES.md). The tool either sends them to a
//! command (`client.rs`), or reads them from a pod's log (`log.rs`).

mod catch_up;
mod client;
mod generator;
mod log;
mod replicas;
mod session;

use std::rc::Rc;

use anyhow::{Result, anyhow};
use balsa_checks::application::availability::Limits;
use balsa_checks::application::{Ending, History, Rules, figures, recovery, worst};
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::{Checked, Problem};

use super::load::too_busy;
use super::recovery::{MAX_STRETCH, WITHIN};
use super::tracker::Tracker;
use super::{AFTERMATH, Context, Monitor, Observed, POLL, Trace};
use crate::clock::Clock;
use crate::experiment::check::Check;
use crate::experiment::history::Client;
use crate::values::micros;
use catch_up::CatchUp;

/// The shortest wait for a recovery or for replicas to catch up, and the wait for a system that has had its time.
const SHORT_WAIT: Micros = 10 * SECOND;

/// What a history has to satisfy.
struct Demands<'a> {
    rules: Rules,
    limits: Limits,
    within: Option<Micros>,
    tracker: Rc<Tracker<'a>>,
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
    let demands = Demands { rules, limits: check.expect.given_limits(), within, tracker };
    if client.command.is_empty() {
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
            if is_done(pods_back.unwrap_or(0).max(began)).await && pods_back.is_some() || is_over {
                return;
            }
            tokio::time::sleep(2 * POLL).await;
        }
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

    /// `defect` says why the history cannot be trusted.
    fn judge(&self, history: History, defect: Option<String>, clock: Clock, healed: Micros) -> (Observed, Checked) {
        let mut cases = 0;
        let correct = history.check(self.rules, &mut cases);
        let timely = self.check_limits(&history, healed, clock.now());
        let observed = Observed {
            measured: figures::sentence(&history),
            requests: Some(figures::summary(&history)),
            errors: figures::errors(&history),
            caveat: history.caveat(self.rules),
            is_late: timely.is_err() || !recovery::works(&history, self.rules),
            cases,
            trace: Trace::History(history),
            ..Observed::default()
        };
        (observed, defect.map_or_else(|| worst([correct, timely]), |defect| Err(Problem::Undecided(defect))))
    }
}
