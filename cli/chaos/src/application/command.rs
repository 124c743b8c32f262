//! `exec`: the user's own command must exit with 0, at the end or again and again.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use async_trait::async_trait;
use balsa_checks::application::availability::Sample;
use balsa_checks::record::Micros;
use balsa_checks::{Checked, MAX_OPERATIONS, Operation, Problem};
use tokio::time::{sleep, timeout};

use super::exec::{self, Exec};
use super::{Context, Monitor, Observed, STEADY};
use crate::clock::Clock;
use crate::cluster::retry;
use crate::experiment::check::{Check, Program, When};
use crate::nemesis::Injection;
use crate::pods::Pods;
use crate::values::micros;

pub struct Command<'a> {
    context: Context<'a>,
    check: &'a Check,
    program: &'a Program,
    pods: Pods,
    samples: RefCell<Vec<Sample>>,
}

/// One run of the command.
struct Run {
    /// Why it failed.
    failure: Option<String>,
    output: String,
}

impl Run {
    /// Its last line, and how it failed.
    fn error(&self) -> Option<String> {
        let (failure, line) = (self.failure.as_ref()?, self.output.lines().next_back());
        Some(line.map_or_else(|| failure.clone(), |line| format!("{line:.300} ({failure})")))
    }
}

pub(super) async fn start<'a>(context: Context<'a>, check: &'a Check, program: &'a Program) -> Result<Command<'a>> {
    let command = Command { context, check, program, pods: exec::pods(context, program).await?, samples: RefCell::default() };
    exec::containers(context, &command.pods).await?;
    retry(STEADY, async || command.run().await?.error().map_or(Ok(()), |error| Err(anyhow!(error)))).await?;
    Ok(command)
}

impl Command<'_> {
    /// An error if it could not be started.
    async fn run(&self) -> Result<Run> {
        let (cluster, containers) = (self.context.cluster, exec::containers(self.context, &self.pods).await?);
        let mut exec = Exec::start(cluster, &containers[0].container, &self.program.command, false).await?;
        let limit = self.program.timeout.map_or(Duration::from_secs(10), |span| span.0);
        let failure = match timeout(limit, exec.wait(cluster)).await {
            Ok(code) => Some(code?).filter(|code| *code != 0).map(|code| format!("exit code {code}")),
            Err(_) => Some(format!("no exit within {limit:?}")),
        };
        Ok(Run { failure, output: exec.tail() })
    }

    fn lane(&self) -> String {
        Pods { container: None, ..self.pods.clone() }.to_string()
    }

    fn is_during(&self) -> bool {
        self.check.when == Some(When::During)
    }

    /// Runs it until it succeeds or `within` is over.
    async fn at_end(&self, clock: Clock, healed: Micros) -> (Observed, Checked) {
        let deadline = healed + self.check.expect.within.map_or(0, |span| micros(span.0));
        loop {
            let from = clock.now();
            let run = match retry(STEADY, async || self.run().await).await {
                Ok(run) => run,
                Err(error) => return (Observed::default(), Err(Problem::Undecided(format!("{error:#}")))),
            };
            if run.failure.is_none() || from > deadline {
                let lines: Vec<&str> = run.output.lines().collect();
                let lines = lines[lines.len().saturating_sub(MAX_OPERATIONS - 1)..].iter().copied().chain(run.failure.as_deref());
                let operations = lines.map(|line| Operation { to: clock.now(), ..Operation::at(from, &self.lane(), line) });
                let checked = run.error().map_or(Ok(()), |error| Err(Problem::violated(error, operations)));
                let measured = format!("{:.300}", run.output.lines().next_back().unwrap_or("no output"));
                return (Observed { measured, cases: 1, ..Observed::default() }, checked);
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
}

#[async_trait(?Send)]
impl Monitor for Command<'_> {
    async fn observe(&self, clock: Clock) {
        while self.is_during() {
            let (at, next) = (clock.now(), Instant::now() + self.program.every.map_or(Duration::from_secs(2), |span| span.0));
            // While its own pod is down, it says nothing about the application.
            if let Ok(run) = self.run().await {
                self.samples.borrow_mut().push(Sample { at, took: clock.now() - at, error: run.error() });
            }
            tokio::time::sleep_until(next.into()).await;
        }
    }

    async fn finish(&self, clock: Clock, healed: Micros, _: &[Injection]) -> (Observed, Checked) {
        if self.is_during() {
            Observed::of_samples(self.samples.take(), self.check.expect.limits(), &self.lane())
        } else {
            self.at_end(clock, healed).await
        }
    }
}
