//! `history` without a command: the user's client runs by itself, and prints its operations to its pod's log.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use async_trait::async_trait;
use balsa_checks::Checked;
use balsa_checks::application::lines::Log;
use balsa_checks::application::{Ending, recovery};
use balsa_checks::record::Micros;
use bollard::errors::Error as EngineError;
use bollard::query_parameters::LogsOptionsBuilder;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use jiff::Timestamp;
use tokio::time::sleep;

use super::catch_up::Next;
use super::replicas::Replicas;
use super::{Demands, End};
use crate::application::recovery::Judgement;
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
    /// The client's containers, in the order of their starts. A deleted pod may still run beside its replacement.
    sources: RefCell<Vec<Rc<Source>>>,
    log: RefCell<Log>,
    /// How far the engine's clock is ahead of this machine's, in microseconds.
    skew: i64,
    /// Why the rest of the log could not be read.
    defect: RefCell<Option<String>>,
}

/// One container of the client.
struct Source {
    container: Process,
    /// Its index among the sources, and its stream in the log.
    stream: usize,
    pod_uid: String,
    restarts: u32,
    /// How many of its lines are in the log.
    lines: Cell<usize>,
    /// The time of its first line.
    first_line: Cell<Micros>,
    is_closed: Cell<bool>,
}

impl Source {
    async fn new(context: Context<'_>, container: Process, stream: usize) -> Result<Rc<Self>> {
        let config = context.cluster.docker.inspect_container(&container.container, None).await?.config;
        let mut labels = config.and_then(|config| config.labels).unwrap_or_default();
        let restarts = labels.get("balsa.attempt").and_then(|count| count.parse().ok());
        let (pod_uid, restarts) =
            labels.remove("balsa.pod.uid").zip(restarts).context("the client's container is not a pod's")?;
        Ok(Rc::new(Self {
            container,
            stream,
            pod_uid,
            restarts,
            lines: Cell::new(0),
            first_line: Cell::new(0),
            is_closed: Cell::new(false),
        }))
    }

    /// `None` while the engine does not answer.
    async fn runs(&self, context: Context<'_>) -> Option<bool> {
        match context.cluster.docker.inspect_container(&self.container.container, None).await {
            Ok(found) => found.state?.running,
            Err(EngineError::DockerResponseServerError { status_code: 404, .. }) => Some(false),
            Err(_) => None,
        }
    }
}

pub(super) async fn start<'a>(context: Context<'a>, pods: Pods, demands: Demands<'a>) -> Result<Logged<'a>> {
    let replicas = Replicas::find(context, pods).await?;
    let [pod] = &Vec::from_iter(replicas.names())[..] else {
        bail!("{} pods match, and only one pod's log has a reliable order: name one, or give a `command`", replicas.count())
    };
    let first = Source::new(context, replicas.container(pod).await?, 0).await?;
    let engine: Timestamp = context.cluster.docker.info().await?.system_time.unwrap_or_default().parse()?;
    let logged = Logged {
        context,
        replicas,
        sources: RefCell::new(vec![first.clone()]),
        log: RefCell::new(Log::new(demands.rules.model())),
        demands,
        skew: engine.as_microsecond() - Timestamp::now().as_microsecond(),
        defect: RefCell::default(),
    };
    let has_read = async || {
        let result = logged.read(&first, false).await;
        ensure!(result.is_err() || logged.log.borrow().history.reads().next().is_some(), "the log has no read that succeeded");
        // A wrong line stays wrong, so it is not retried.
        Ok(result)
    };
    retry(STEADY, has_read).await??;
    Ok(logged)
}

impl Logged<'_> {
    /// Adds the new lines of a container's standard output; with `follow`, until it exits. A last line that was cut off is left out.
    async fn read(&self, source: &Source, follow: bool) -> Result<()> {
        let container = &source.container;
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
                let is_same = source.first_line.replace(at) == at;
                ensure!(is_same || source.lines.get() == 0, "the log of pod {pod} was rotated during the run");
            }
            if number > source.lines.get() {
                source.lines.set(number);
                let text = String::from_utf8_lossy(&line);
                let pushed = self.log.borrow_mut().push(source.stream, at, &text);
                pushed.map_err(|cause| anyhow!("line {number} of the log of pod {pod}: {cause}: {:.100}", text.trim()))?;
            }
            line.clear();
        }
        Ok(())
    }

    /// Reads a container's log until it has exited and has a successor.
    async fn read_until_replaced(&self, source: Rc<Source>) -> Result<()> {
        self.read(&source, true).await?;
        loop {
            sleep(POLL).await;
            let has_successor = source.stream + 1 < self.sources.borrow().len();
            match source.runs(self.context).await {
                Some(true) => self.read(&source, true).await?,
                Some(false) if has_successor => break,
                _ => {}
            }
        }
        // The stream may have ended before the last lines.
        self.read(&source, false).await?;
        self.log.borrow_mut().close(source.stream);
        source.is_closed.set(true);
        Ok(())
    }

    /// The container of the client's newest pod, if it runs and is not a source yet.
    async fn new_source(&self) -> Option<Rc<Source>> {
        self.replicas.refresh().await;
        let container = self.replicas.container(&self.replicas.name(0)?).await.ok()?;
        if self.sources.borrow().iter().any(|known| known.container.container == container.container) {
            return None;
        }
        let stream = self.sources.borrow().len();
        Source::new(self.context, container, stream).await.ok()
    }

    /// Waits for the client's next container, and adds it to the sources.
    async fn next_source(&self) -> Result<Rc<Source>> {
        loop {
            sleep(POLL).await;
            let Some(next) = self.new_source().await else { continue };
            let mut sources = self.sources.borrow_mut();
            let previous = sources.iter().rfind(|known| known.pod_uid == next.pod_uid);
            let expected = previous.map_or(0, |previous| previous.restarts + 1);
            ensure!(next.restarts == expected, "one of the client's containers exited before it was read, so the log has a gap");
            sources.push(next.clone());
            return Ok(next);
        }
    }

    /// Continues where an earlier call was dropped.
    async fn read_containers(&self) -> Result<()> {
        let mut open = self.sources.borrow().clone();
        open.retain(|source| !source.is_closed.get());
        let mut readers = FuturesUnordered::from_iter(open.into_iter().map(|source| self.read_until_replaced(source)));
        loop {
            tokio::select! {
                Some(result) = readers.next() => result?,
                next = self.next_source() => readers.push(self.read_until_replaced(next?)),
            }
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
        let look = async {
            loop {
                self.demands.look(&self.log.borrow().history, self.replicas.names());
                sleep(2 * POLL).await;
            }
        };
        tokio::join!(self.follow(), look);
    }

    async fn recover(&self, clock: Clock, healed: Micros) {
        let began = clock.now();
        let has_recovered = async |earliest| {
            let history = &mut self.log.borrow_mut().history;
            let origin = history.origin;
            // A process that has been silent for half of the time allowed is taken to have ended.
            let active_since = origin + clock.now() - self.demands.patience(began, clock.now()) / 2;
            let readers = recovery::readers_of_log(history, origin + healed, active_since);
            history.ending = Some(Ending { readers, ..self.demands.ending(history, clock, healed, earliest) });
            self.defect.borrow().is_some() || recovery::works(history, self.demands.rules)
        };
        self.demands.wait(clock, healed, has_recovered).await;
    }

    fn waits_between_faults(&self) -> bool {
        true
    }

    fn recovery(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> Judgement {
        self.demands.recovery(clock, healed, is_between_faults, self.defect.borrow().is_some())
    }

    fn has_failed(&self) -> bool {
        recovery::has_failed(&self.log.borrow().history, self.demands.rules)
    }

    async fn finish(&self, clock: Clock, healed: Micros, injections: &[Injection]) -> (Observed, Checked) {
        let recovered = self.demands.recovered(&self.log.borrow().history, clock, healed, injections);
        tokio::select! {
            () = self.follow() => {}
            () = self.await_last_reads(clock) => {}
        }
        let end = End { healed, injections, recovered, defect: self.defect.take(), caveats: Vec::new() };
        self.demands.judge(std::mem::take(&mut self.log.borrow_mut().history), end, clock)
    }
}
