//! The checks of a user's application: each is confirmed before the first fault, watched during the run, and judged at its end.

pub mod advice;
pub mod builtin;
pub mod claims;
mod command;
mod data;
mod deletions;
pub mod discover;
mod exposure;
pub mod harm;
mod history;
pub mod lanes;
mod load;
mod ports;
mod ready;
mod recovery;
pub mod replicas;
mod requests;
pub mod storage;
mod tracker;
pub mod workloads;

use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use async_trait::async_trait;
use balsa_checks::application::History;
use balsa_checks::application::availability::{self, Sample, Summary};
use balsa_checks::application::figures::ClientError;
use balsa_checks::record::Micros;
use balsa_checks::{Checked, Finding, Problem};
use futures::future::{LocalBoxFuture, join_all, try_join_all};
use serde::Serialize;
use tokio::sync::Mutex;

use crate::clock::Clock;
use crate::cluster::{Cluster, short_name};
use crate::experiment::Advice;
use crate::experiment::Experiment;
use crate::experiment::check::Check;
use crate::nemesis::{Disturbed, Injection};
use crate::values::micros;
use crate::yaml::Invalid;
use builtin::Databases;
use exposure::unobserved;
use lanes::Lane;
use recovery::{Judgement, Recovered};
use tracker::Tracker;

/// How long a check gets to hold before the first fault.
const STEADY: Duration = Duration::from_secs(15);
/// A fault's effect may show only after its end: the application is watched for at least this long.
const AFTERMATH: Micros = 3_000_000;
const POLL: Duration = Duration::from_millis(200);

/// What a check recorded, for the report's pictures and files.
#[derive(Debug, Clone, Default)]
#[expect(clippy::large_enum_variant, reason = "a run has one for each check")]
pub enum Trace {
    #[default]
    None,
    Samples(Vec<Sample>),
    /// The numbers of ready and wanted pods.
    Ready(Vec<(Micros, [usize; 2])>),
    History(History),
}

/// What one check has found.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Observed {
    pub check: String,
    /// One sentence.
    pub measured: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests: Option<Summary>,
    /// The evidence that it held again after the last fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovered: Option<Recovered>,
    /// The most frequent errors of a history's clients.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<ClientError>,
    /// What a history has tried during each fault.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exposure: Vec<exposure::Met>,
    /// Whether a history has missed a time limit.
    #[serde(skip)]
    pub is_late: bool,
    pub advice: Vec<Advice>,
    /// What its verdict does not cover.
    #[serde(skip)]
    pub caveats: Vec<String>,
    #[serde(skip)]
    pub trace: Trace,
    #[serde(skip)]
    cases: usize,
}

impl Observed {
    fn of_requests(samples: Vec<Sample>, end: Micros) -> Self {
        let summary = availability::summary(recovery::counting(&samples, end));
        let cases = summary.requests;
        Self { measured: summary.to_string(), cases, trace: Trace::Samples(samples), requests: Some(summary), ..Self::default() }
    }

    /// The verdict from a check's own limits and from its recovery, in which `what` happened.
    fn with_recovery(mut self, limits: Checked, recovery: Result<Recovered, Problem>, what: &str) -> (Self, Checked) {
        let checked = match (limits, recovery) {
            (limits, Ok(recovered)) => {
                let separator = if self.measured.is_empty() { "" } else { "; " };
                self.measured += &format!("{separator}{what} {recovered}");
                self.recovered = Some(recovered);
                limits
            }
            (Err(violation @ Problem::Violated(_)), Err(Problem::Undecided(_))) => Err(violation),
            (_, Err(problem)) => Err(problem),
        };
        (self, checked)
    }
}

#[derive(Clone, Copy)]
struct Context<'a> {
    cluster: &'a Cluster,
    namespace: &'a str,
    disturbed: &'a Disturbed,
    databases: &'a Databases,
    seed: u64,
    /// When the first fault is due; without any, the end of the experiment.
    first_fault: Micros,
}

/// A check that has held before the first fault. `healed` is the end of the last one.
#[async_trait(?Send)]
trait Monitor {
    /// Records until it is dropped.
    async fn observe(&self, _clock: Clock) {}

    /// Returns when the application has recovered, or has had its time; [`Self::observe`] goes on meanwhile.
    async fn recover(&self, clock: Clock, healed: Micros) {
        await_recovery(clock, healed, 0, || true).await;
    }

    /// Whether [`Self::recover`] is needed between two faults too.
    fn waits_between_faults(&self) -> bool {
        false
    }

    /// After such a wait: whether it has seen that the application stays broken.
    fn has_failed(&self) -> bool {
        false
    }

    /// What it would say now about the recovery. The run goes on until that is final for all checks at once.
    fn recovery(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> Judgement;

    async fn finish(&self, clock: Clock, healed: Micros, injections: &[Injection]) -> (Observed, Checked);
}

pub struct Application<'a> {
    monitors: Vec<(String, Box<dyn Monitor + 'a>)>,
    tracker: Rc<Tracker<'a>>,
    /// The tracker's work, which goes on while the checks finish.
    tracking: Mutex<Option<LocalBoxFuture<'a, ()>>>,
}

/// What the checks have found, and what happened to the pods.
#[derive(Default)]
pub struct Outcome {
    pub checks: Vec<(Observed, Finding)>,
    pub pods: Vec<Lane>,
}

async fn start<'a>(
    context: Context<'a>,
    tracker: Rc<Tracker<'a>>,
    check: &'a Check,
    all: &[Check],
) -> Result<Box<dyn Monitor + 'a>> {
    Ok(match check {
        Check { http: Some(wanted), .. } | Check { tcp: Some(wanted), .. } | Check { grpc: Some(wanted), .. } => {
            Box::new(requests::start(context, tracker, check, wanted).await?)
        }
        Check { ready: Some(owner), .. } => Box::new(ready::start(context, tracker, check, owner).await?),
        Check { exec: Some(program), .. } => Box::new(command::start(context, tracker, check, program, all).await?),
        Check { history: Some(client), .. } => history::start(context, tracker, check, client).await?,
        _ => anyhow::bail!("it is empty"),
    })
}

impl<'a> Application<'a> {
    /// Fails unless every check holds.
    pub async fn start(
        cluster: &'a Cluster,
        databases: &'a Databases,
        experiment: &'a Experiment,
        disturbed: &'a Disturbed,
        seed: u64,
    ) -> Result<Self> {
        let first_fault = micros(experiment.faults.iter().map(|fault| fault.at.0).min().unwrap_or(experiment.duration.0));
        let namespace = experiment.namespace().unwrap_or_default();
        let context = Context { cluster, namespace, disturbed, databases, seed, first_fault };
        let tracker = &Rc::new(Tracker::new(cluster, experiment).await?);
        let started = experiment.checks.iter().enumerate().map(|(index, check)| async move {
            let refuse = |error: anyhow::Error| {
                let message = format!("{:?} does not hold before the first fault: {error:#}", check.name());
                experiment.refuse(&Invalid::new(&format!("checks[{index}]"), message))
            };
            anyhow::Ok((check.name(), start(context, tracker.clone(), check, &experiment.checks).await.map_err(refuse)?))
        });
        let gauge = async { if experiment.checks.is_empty() { Ok(()) } else { tracker.start().await } };
        let (monitors, gauge) = tokio::join!(try_join_all(started), gauge);
        gauge?;
        Ok(Self { monitors: monitors?, tracker: tracker.clone(), tracking: Mutex::default() })
    }

    /// Continues where an earlier call was dropped.
    async fn track(&self, clock: Clock) -> Infallible {
        let tracker = self.tracker.clone();
        let work = async move {
            tracker.run(clock).await;
            std::future::pending().await
        };
        self.tracking.lock().await.get_or_insert_with(|| Box::pin(work)).await;
        std::future::pending().await
    }

    pub async fn observe(&self, clock: Clock) -> Infallible {
        tokio::join!(self.track(clock), join_all(self.monitors.iter().map(|(_, monitor)| monitor.observe(clock)))).0
    }

    /// Whether all checks have seen a recovery, once they can tell.
    async fn await_judgements(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> bool {
        loop {
            let all = self.monitors.iter().map(|(_, monitor)| monitor.recovery(clock, healed, is_between_faults));
            let all: Vec<Judgement> = all.collect();
            if all.iter().all(|judgement| judgement.is_final) {
                return all.iter().all(|judgement| judgement.result.is_ok());
            }
            tokio::time::sleep(POLL).await;
        }
    }

    pub async fn recover(&self, clock: Clock, healed: Micros) {
        join_all(self.monitors.iter().map(|(_, monitor)| monitor.recover(clock, healed))).await;
        self.await_judgements(clock, healed, false).await;
    }

    /// Waits before a fault with `afterRecovery`; false if the application has not recovered in its time.
    pub async fn recovers_between_faults(&self, clock: Clock, healed: Micros) -> bool {
        let others = self.monitors.iter().filter(|(_, monitor)| monitor.waits_between_faults());
        join_all(others.map(|(_, monitor)| monitor.recover(clock, healed))).await;
        let has_failed = self.monitors.iter().any(|(_, monitor)| monitor.has_failed());
        !has_failed && self.await_judgements(clock, healed, true).await
    }

    /// What a check has seen while a deleted pod still ran may not last.
    fn check_exits(&self, healed: Micros) -> Checked {
        match self.tracker.deletions().terminating(healed) {
            Some(pod) => Err(Problem::Undecided(format!("the deleted pod {} was still terminating", short_name(pod)))),
            None => Ok(()),
        }
    }

    pub async fn finish(self, clock: Clock, healed: Micros, injections: &[Injection]) -> Outcome {
        let finished = self.monitors.iter().map(async |(name, monitor)| {
            let (observed, checked) = monitor.finish(clock, healed, injections).await;
            let checked = checked.and_then(|()| self.check_exits(healed));
            let finding = Finding { promise: None, check: name.clone(), cases: observed.cases, problem: checked.err() };
            (Observed { check: name.clone(), ..observed }, finding)
        });
        let mut checks = tokio::select! {
            checks = join_all(finished) => checks,
            never = self.track(clock) => match never {},
        };
        // Of two checks of one workload, the one with more failures gives the advice.
        let mut observed: Vec<&mut Observed> = checks.iter_mut().map(|(observed, _)| observed).collect();
        observed.sort_by_key(|observed| std::cmp::Reverse(observed.requests.map(|summary| summary.failed)));
        let mut advised = Vec::new();
        for Observed { advice, .. } in observed {
            advice.retain(|advice| !advised.contains(&advice.workload));
            advised.extend(advice.iter().map(|advice| advice.workload.clone()));
        }
        Outcome { checks, pods: self.tracker.take_lanes() }
    }
}

/// Waits for [`AFTERMATH`], and then until a condition holds or it is `limit` after the last fault.
async fn await_recovery(clock: Clock, healed: Micros, limit: Micros, has_recovered: impl Fn() -> bool) {
    while clock.now() < healed + AFTERMATH || !has_recovered() && clock.now() <= healed + limit {
        tokio::time::sleep(POLL).await;
    }
}
