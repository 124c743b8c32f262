//! `history` without a command: the user's client runs by itself, and prints its operations to its pod's log.

use std::cell::{Cell, RefCell};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use async_trait::async_trait;
use balsa_checks::Checked;
use balsa_checks::application::lines::Log;
use balsa_checks::application::{Ending, recovery};
use balsa_checks::record::Micros;
use bollard::query_parameters::LogsOptionsBuilder;
use futures::StreamExt as _;
use jiff::Timestamp;
use tokio::time::sleep;

use super::catch_up::Next;
use super::replicas::Replicas;
use super::{Demands, proof_time};
use crate::application::{Context, Monitor, Observed, POLL, STEADY};
use crate::clock::Clock;
use crate::cluster::{Process, retry};
use crate::exec::MAX_LINE;
use crate::nemesis::Injection;
use crate::pods::Pods;

const MAX_BYTES: usize = 64 << 20;
/// How many looks at the last reads have to find them complete.
const ROUNDS: usize = 3;

pub struct Logged<'a> {
    context: Context<'a>,
    demands: Demands<'a>,
    replicas: Replicas<'a>,
    /// The container that is being read, and how many of its lines are in `log`.
    container: RefCell<Process>,
    lines: Cell<usize>,
    /// The time of its first line.
    first_line: Cell<Micros>,
    /// The UID of that container's pod, and its restart count.
    attempt: RefCell<(String, u32)>,
    log: RefCell<Log>,
    /// How far the engine's clock is ahead of this machine's, in microseconds.
    skew: i64,
    /// Why the rest of the log could not be read.
    defect: RefCell<Option<String>>,
}

async fn attempt(context: Context<'_>, container: &Process) -> Result<(String, u32)> {
    let config = context.cluster.docker.inspect_container(&container.container, None).await?.config;
    let mut labels = config.and_then(|config| config.labels).unwrap_or_default();
    let restarts = labels.get("balsa.attempt").and_then(|count| count.parse().ok());
    labels.remove("balsa.pod.uid").zip(restarts).context("the client's container is not a pod's")
}

pub(super) async fn start<'a>(context: Context<'a>, pods: Pods, demands: Demands<'a>) -> Result<Logged<'a>> {
    let replicas = Replicas::find(context, pods).await?;
    let [pod] = &Vec::from_iter(replicas.names())[..] else {
        bail!("{} pods match, and only one pod's log has a reliable order: name one, or give a `command`", replicas.count())
    };
    let container = replicas.container(pod).await?;
    let attempt = attempt(context, &container).await?;
    let engine: Timestamp = context.cluster.docker.info().await?.system_time.unwrap_or_default().parse()?;
    let logged = Logged {
        context,
        replicas,
        container: RefCell::new(container),
        lines: Cell::new(0),
        first_line: Cell::new(0),
        attempt: RefCell::new(attempt),
        log: RefCell::new(Log::new(demands.rules.model())),
        demands,
        skew: engine.as_microsecond() - Timestamp::now().as_microsecond(),
        defect: RefCell::default(),
    };
    let has_read = async || {
        let result = logged.read(false).await;
        ensure!(result.is_err() || logged.log.borrow().history.reads().next().is_some(), "the log has no read that succeeded");
        // A wrong line stays wrong, so it is not retried.
        Ok(result)
    };
    retry(STEADY, has_read).await??;
    Ok(logged)
}

impl Logged<'_> {
    /// Adds the new lines of the container's standard output; with `follow`, until it exits. A last line that was cut off is left out.
    async fn read(&self, follow: bool) -> Result<()> {
        let container = self.container.borrow().clone();
        let pod = container.short_name();
        let options = LogsOptionsBuilder::default().stdout(true).timestamps(true).follow(follow).build();
        let mut parts = self.context.cluster.docker.logs(&container.container, Some(options));
        let mut line = Vec::new();
        let mut number = 0;
        let mut total = 0;
        let mut at = 0;
        // A fault may remove the container or restart the engine. The caller tries again.
        while let Some(Ok(part)) = parts.next().await {
            // The engine cuts a long line into parts, and may put the time before each.
            let part = part.into_bytes();
            let stamp = part.split(|byte| *byte == b' ').next().unwrap_or_default();
            let time = str::from_utf8(stamp).ok().and_then(|stamp| stamp.parse::<Timestamp>().ok());
            at = time.map_or(at, |time| time.as_microsecond().unsigned_abs());
            line.extend_from_slice(part.get(time.map_or(0, |_| stamp.len() + 1)..).unwrap_or_default());
            total += part.len();
            ensure!(
                total <= MAX_BYTES && line.len() <= MAX_LINE,
                "the log of pod {pod} is over the limit of 64 MiB, or a line over 4 MiB"
            );
            if !line.ends_with(b"\n") {
                continue;
            }
            number += 1;
            if number == 1 {
                let is_same = self.first_line.replace(at) == at;
                ensure!(is_same || self.lines.get() == 0, "the log of pod {pod} was rotated during the run");
            }
            if number > self.lines.get() {
                self.lines.set(number);
                let text = String::from_utf8_lossy(&line);
                let pushed = self.log.borrow_mut().push(at, &text);
                pushed.map_err(|cause| anyhow!("line {number} of the log of pod {pod}: {cause}: {:.100}", text.trim()))?;
            }
            line.clear();
        }
        Ok(())
    }

    /// The container that runs now, with its [`attempt`].
    async fn running(&self) -> Option<(Process, (String, u32))> {
        self.replicas.refresh().await;
        let container = self.replicas.container(&self.replicas.name(0)?).await.ok()?;
        let attempt = attempt(self.context, &container).await.ok()?;
        Some((container, attempt))
    }

    /// Reads the log of one container after the other.
    async fn read_containers(&self) -> Result<()> {
        loop {
            self.read(true).await?;
            let (next, (pod, restarts)) = loop {
                sleep(POLL).await;
                if let Some(running) = self.running().await {
                    break running;
                }
            };
            if next.container == self.container.borrow().container {
                continue;
            }
            // The stream may have ended before the last lines.
            self.read(false).await?;
            let (old_pod, old_restarts) = self.attempt.replace((pod.clone(), restarts));
            let expected = if pod == old_pod { old_restarts + 1 } else { 0 };
            ensure!(restarts == expected, "one of the client's containers exited before it was read, so the log has a gap");
            self.log.borrow_mut().restart();
            self.container.replace(next);
            self.lines.set(0);
        }
    }

    /// Returns only after a defect.
    async fn follow(&self) {
        if self.defect.borrow().is_none() {
            let result = self.read_containers().await;
            self.defect.replace(result.err().map(|error| format!("{error:#}")));
        }
    }

    /// The client goes on writing, so a replica that lags always lacks something. It has to catch up with the present moment only.
    async fn await_last_reads(&self, clock: Clock) {
        let began = clock.now();
        {
            let history = &mut self.log.borrow_mut().history;
            if let Some(ending) = &mut history.ending {
                ending.cutoff = history.origin + began;
            }
        }
        let mut catch_up = self.demands.catch_up(&self.log.borrow().history, ROUNDS, began);
        loop {
            sleep(3 * POLL).await;
            let history = &self.log.borrow().history;
            let is_due = recovery::has_last_reads(history) || clock.now() >= catch_up.deadline;
            if is_due && catch_up.after_round(history, clock.now()) == Next::Stop {
                return;
            }
        }
    }
}

#[async_trait(?Send)]
impl Monitor for Logged<'_> {
    async fn observe(&self, clock: Clock) {
        self.log.borrow_mut().history.origin = (clock.wall.as_microsecond() + self.skew).unsigned_abs();
        self.follow().await;
    }

    async fn recover(&self, clock: Clock, healed: Micros) {
        let began = clock.now();
        let has_recovered = async |earliest| {
            let history = &mut self.log.borrow_mut().history;
            let origin = history.origin;
            // A process that has been silent for half of the time allowed is taken to have ended.
            let active_since = origin + clock.now() - self.demands.patience(began, clock.now()) / 2;
            let readers = recovery::readers_of_log(history, origin + healed, active_since);
            let since = proof_time(history, healed, earliest);
            history.ending = Some(Ending { healed: origin + healed, since, cutoff: since, readers, ..Ending::default() });
            self.defect.borrow().is_some() || recovery::works(history, self.demands.rules)
        };
        self.demands.wait(clock, healed, has_recovered).await;
    }

    async fn finish(&self, clock: Clock, healed: Micros, _: &[Injection]) -> (Observed, Checked) {
        tokio::select! {
            () = self.follow() => {}
            () = self.await_last_reads(clock) => {}
        }
        self.demands.judge(std::mem::take(&mut self.log.borrow_mut().history), self.defect.take(), clock, healed)
    }
}
