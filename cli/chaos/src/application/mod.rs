//! The checks of a user's application: each is confirmed before the first fault, watched during the run, and judged at its end.

pub mod advice;
mod client;
mod command;
pub mod discover;
mod exec;
pub mod harm;
mod log;
mod ready;
mod requests;
mod storage;
mod workloads;

use std::convert::Infallible;
use std::time::Duration;

use anyhow::Result;
use async_trait::async_trait;
use balsa_checks::application::History;
use balsa_checks::application::availability::{self, Limits, Sample, Summary};
use balsa_checks::record::Micros;
use balsa_checks::{Checked, Finding};
use futures::future::{join_all, try_join_all};
use serde::Serialize;

use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::experiment::Advice;
use crate::experiment::Experiment;
use crate::experiment::check::Check;
use crate::nemesis::{Disturbed, Injection};
use crate::yaml::Invalid;
pub use exec::stop_commands;

/// How long a check gets to hold before the first fault.
const STEADY: Duration = Duration::from_secs(15);
/// A fault's effect may show only after its end: the application is watched for at least this long.
const AFTERMATH: Micros = 3_000_000;
const POLL: Duration = Duration::from_millis(200);

/// What a check recorded, for the report's pictures and files.
#[derive(Debug, Clone, Default)]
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
    pub advice: Vec<Advice>,
    /// What its verdict does not cover.
    #[serde(skip)]
    pub caveat: Option<String>,
    #[serde(skip)]
    pub trace: Trace,
    #[serde(skip)]
    cases: usize,
}

impl Observed {
    fn of_samples(samples: Vec<Sample>, limits: Limits, lane: &str) -> (Self, Checked) {
        let (summary, checked) = (availability::summary(&samples), availability::check(&samples, limits, lane));
        let (measured, cases, trace) = (summary.to_string(), samples.len(), Trace::Samples(samples));
        (Self { measured, cases, trace, requests: Some(summary), ..Self::default() }, checked)
    }
}

#[derive(Clone, Copy)]
struct Context<'a> {
    cluster: &'a Cluster,
    namespace: &'a str,
    disturbed: &'a Disturbed,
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

    async fn finish(&self, clock: Clock, healed: Micros, injections: &[Injection]) -> (Observed, Checked);
}

pub struct Application<'a> {
    monitors: Vec<(String, Box<dyn Monitor + 'a>)>,
}

async fn start<'a>(context: Context<'a>, check: &'a Check) -> Result<Box<dyn Monitor + 'a>> {
    Ok(match check {
        Check { http: Some(wanted), .. } | Check { tcp: Some(wanted), .. } => {
            Box::new(requests::start(context, check, wanted).await?)
        }
        Check { ready: Some(owner), .. } => Box::new(ready::start(context, check, owner).await?),
        Check { exec: Some(program), .. } => Box::new(command::start(context, check, program).await?),
        Check { history: Some(program), .. } if program.command.is_empty() => Box::new(log::start(context, program).await?),
        Check { history: Some(program), .. } => Box::new(client::start(context, program).await?),
        _ => anyhow::bail!("it is empty"),
    })
}

impl<'a> Application<'a> {
    /// Fails unless every check holds.
    pub async fn start(cluster: &'a Cluster, experiment: &'a Experiment, disturbed: &'a Disturbed) -> Result<Self> {
        let context = Context { cluster, namespace: experiment.namespace().unwrap_or_default(), disturbed };
        let started = experiment.checks.iter().enumerate().map(|(index, check)| async move {
            let refuse = |error: anyhow::Error| {
                let message = format!("{:?} does not hold before the first fault: {error:#}", check.name());
                experiment.refuse(&Invalid::new(&format!("checks[{index}]"), message))
            };
            anyhow::Ok((check.name(), start(context, check).await.map_err(refuse)?))
        });
        Ok(Self { monitors: try_join_all(started).await? })
    }

    pub async fn observe(&self, clock: Clock) -> Infallible {
        join_all(self.monitors.iter().map(|(_, monitor)| monitor.observe(clock))).await;
        std::future::pending().await
    }

    pub async fn recover(&self, clock: Clock, healed: Micros) {
        join_all(self.monitors.iter().map(|(_, monitor)| monitor.recover(clock, healed))).await;
    }

    pub async fn finish(self, clock: Clock, healed: Micros, injections: &[Injection]) -> Vec<(Observed, Finding)> {
        let finished = self.monitors.iter().map(async |(name, monitor)| {
            let (observed, checked) = monitor.finish(clock, healed, injections).await;
            let finding = Finding { promise: None, check: name.clone(), cases: observed.cases, problem: checked.err() };
            (Observed { check: name.clone(), ..observed }, finding)
        });
        let (mut all, mut advised) = (join_all(finished).await, Vec::new());
        // Of two checks of one workload, the first gives the advice.
        for (Observed { advice, .. }, _) in &mut all {
            advice.retain(|advice| !advised.contains(&advice.workload));
            advised.extend(advice.iter().map(|advice| advice.workload.clone()));
        }
        all
    }
}

/// Waits for [`AFTERMATH`], and then until a condition holds or it is `limit` after the last fault.
async fn await_recovery(clock: Clock, healed: Micros, limit: Micros, has_recovered: impl Fn() -> bool) {
    while clock.now() < healed + AFTERMATH || !has_recovered() && clock.now() <= healed + limit {
        tokio::time::sleep(POLL).await;
    }
}
