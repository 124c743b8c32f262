//! `history` without a command: the user's client runs by itself, and prints its operations to its pod's log.

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use async_trait::async_trait;
use balsa_checks::application::lines::Log;
use balsa_checks::application::{History, Model};
use balsa_checks::record::Micros;
use balsa_checks::{Checked, Problem};
use bollard::query_parameters::LogsOptionsBuilder;
use futures::StreamExt as _;
use jiff::Timestamp;

use super::client::{FINAL_READ, judge};
use super::exec::{self, MAX_LINE};
use super::{Context, Monitor, Observed, STEADY};
use crate::clock::Clock;
use crate::cluster::{Process, retry};
use crate::experiment::check::Program;
use crate::nemesis::Injection;

const MAX_BYTES: usize = 64 << 20;

pub struct Logged<'a> {
    context: Context<'a>,
    model: Model,
    container: Process,
    /// How far the engine's clock is ahead of this machine's, in microseconds.
    skew: i64,
}

pub(super) async fn start<'a>(context: Context<'a>, program: &Program) -> Result<Logged<'a>> {
    let containers = exec::containers(context, &exec::pods(context, program).await?).await?;
    let [container] = &containers[..] else {
        bail!("{} pods match, and only one pod's log has a reliable order: name one, or give a `command`", containers.len())
    };
    let engine: Timestamp = context.cluster.docker.info().await?.system_time.unwrap_or_default().parse()?;
    let skew = engine.as_microsecond() - Timestamp::now().as_microsecond();
    let logged = Logged { context, model: program.model.context("it has no model")?, container: container.clone(), skew };
    logged.read().await?;
    retry(STEADY, async || logged.read().await?.reads().next().map(drop).context("the log has no read that succeeded")).await?;
    Ok(logged)
}

impl Logged<'_> {
    /// The standard output since the container's start.
    async fn read(&self) -> Result<History> {
        let (options, pod) = (LogsOptionsBuilder::default().stdout(true).timestamps(true).build(), self.container.short_name());
        let mut parts = self.context.cluster.docker.logs(&self.container.container, Some(options));
        let (mut log, mut line, mut number, mut total, mut at) = (Log::new(self.model), Vec::new(), 0, 0, 0);
        while let Some(part) = parts.next().await {
            // The engine cuts a long line into parts, and may put the time before each.
            let part = part.with_context(|| format!("cannot read the log of pod {pod}"))?.into_bytes();
            let stamp = part.split(|byte| *byte == b' ').next().unwrap_or_default();
            let time = str::from_utf8(stamp).ok().and_then(|stamp| stamp.parse::<Timestamp>().ok());
            at = time.map_or(at, |time| time.as_microsecond().unsigned_abs());
            line.extend_from_slice(part.get(time.map_or(0, |_| stamp.len() + 1)..).unwrap_or_default());
            total += part.len();
            ensure!(
                total <= MAX_BYTES && line.len() <= MAX_LINE,
                "the log of pod {pod} is over the limit of 64 MiB, or a line over 4 MiB"
            );
            if line.ends_with(b"\n") {
                let text = String::from_utf8_lossy(&std::mem::take(&mut line)).into_owned();
                number += 1;
                log.push(at, &text)
                    .map_err(|cause| anyhow!("line {number} of the log of pod {pod}: {cause}: {:.100}", text.trim()))?;
            }
        }
        Ok(log.history)
    }

    async fn whole(&self, clock: Clock, healed: Micros) -> Result<History> {
        let origin = (clock.wall.as_microsecond() + self.skew).unsigned_abs();
        loop {
            let history = History { origin, ..self.read().await? };
            let state = self.context.cluster.docker.inspect_container(&self.container.container, None).await?.state;
            ensure!(
                state.and_then(|state| state.running) == Some(true),
                "the client's container has exited, so its log has a gap"
            );
            if history.final_read(healed + super::AFTERMATH).is_some() || clock.now() > healed + crate::values::micros(FINAL_READ)
            {
                return Ok(history);
            }
            tokio::time::sleep(5 * super::POLL).await;
        }
    }
}

#[async_trait(?Send)]
impl Monitor for Logged<'_> {
    async fn finish(&self, clock: Clock, healed: Micros, _: &[Injection]) -> (Observed, Checked) {
        match self.whole(clock, healed).await {
            Ok(history) => judge(history, self.model, healed),
            Err(error) => (Observed::default(), Err(Problem::Undecided(format!("{error:#}")))),
        }
    }
}
