//! `exec`: the user's own command must exit with 0, at the end or again and again.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use async_trait::async_trait;
use balsa_api::owners::controller_of;
use balsa_checks::application::availability::Sample;
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::{Checked, MAX_OPERATIONS, Operation, Problem, counted, seconds};
use tokio::time::{sleep, timeout};

use super::load::too_busy;
use super::recovery::{AFTER_START, Judgement, MAX_STRETCH, Recovery, Trouble, WITHIN, about, counting};
use super::replicas::{Replicas, is_serving};
use super::tracker::Tracker;
use super::{AFTERMATH, Context, Monitor, Observed, POLL, STEADY, Trace, await_recovery, unobserved};
use crate::clock::Clock;
use crate::cluster::{Process, retry, short_name};
use crate::exec::Exec;
use crate::experiment::check::{Check, Program, When};
use crate::nemesis::Injection;
use crate::pods::{Part, Pods};
use crate::values::micros;

const EVERY: Duration = Duration::from_secs(2);

pub struct Command<'a> {
    context: Context<'a>,
    tracker: Rc<Tracker<'a>>,
    check: &'a Check,
    program: &'a Program,
    pods: Pods,
    /// In how many pods it succeeded before the first fault; a command may hold only for a primary.
    passed_before: usize,
    failed_before: Vec<String>,
    /// No other check changes data, so the command may run while they still observe.
    may_run_early: bool,
    /// The result of that.
    early: RefCell<Option<(Observed, Checked)>>,
    /// Set while a recovery is awaited, which a long `every` must not delay.
    is_awaited: Cell<bool>,
    samples: RefCell<Vec<Sample>>,
    /// When the experiment's own time was over.
    end: Cell<Micros>,
    recovery: RefCell<Recovery>,
}

/// One run of the command.
struct Run {
    /// `namespace/name`
    pod: String,
    /// Why it failed.
    failure: Option<String>,
    has_exited: bool,
    output: String,
}

impl Run {
    /// Its last line, and how it failed.
    fn error(&self) -> Option<String> {
        let failure = self.failure.as_ref()?;
        Some(self.output.lines().next_back().map_or_else(|| failure.clone(), |line| format!("{line:.300} ({failure})")))
    }

    fn violation(&self, from: Micros, to: Micros) -> Problem {
        let pod = short_name(&self.pod);
        let lines: Vec<&str> = self.output.lines().collect();
        let lines = lines[lines.len().saturating_sub(MAX_OPERATIONS - 1)..].iter().copied().chain(self.failure.as_deref());
        let operations = lines.map(|line| Operation { to, ..Operation::at(from, &format!("pod:{pod}"), line) });
        let reason = format!("{} in pod {pod}", self.error().unwrap_or_default());
        about(Problem::violated(reason, operations), std::slice::from_ref(&self.pod))
    }
}

/// The container of each pod that a program is for: without `container`, the first.
async fn pods_of(context: Context<'_>, program: &Program) -> Result<Pods> {
    let pods = program.pods().map_err(|invalid| anyhow::anyhow!(invalid.message))?;
    pods.with_one_container(context.cluster, context.namespace).await
}

async fn containers_of(context: Context<'_>, pods: &Pods) -> Result<Vec<Process>> {
    pods.find(context.cluster, context.namespace, Part::Containers).await
}

pub(super) async fn start<'a>(
    context: Context<'a>,
    tracker: Rc<Tracker<'a>>,
    check: &'a Check,
    program: &'a Program,
    all: &[Check],
) -> Result<Command<'a>> {
    let mut expect = check.expect.clone();
    // At the end, `within` is about the command and not about its pods.
    expect.within.take_if(|_| check.when != Some(When::During));
    let needed = tracker.longest_recovery().max(check.expect.within.map_or(0, |span| micros(span.0)));
    let needed = needed.max(expect.limits().outage.unwrap_or(0));
    let command = Command {
        context,
        tracker,
        check,
        program,
        pods: pods_of(context, program).await?,
        passed_before: 0,
        failed_before: Vec::new(),
        may_run_early: all.iter().all(|other| other.history.is_none() && other.when != Some(When::During)),
        early: RefCell::default(),
        is_awaited: Cell::default(),
        samples: RefCell::default(),
        end: Cell::default(),
        recovery: Recovery::new(&expect, needed).allowing_relapses().into(),
    };
    containers_of(context, &command.pods).await?;
    let steady = async || {
        let runs = command.run_in_all(1.0).await?;
        match runs.first().and_then(Run::error) {
            Some(error) => bail!(error),
            None => Ok(runs),
        }
    };
    let runs = retry(STEADY, steady).await?;
    let failed = runs.iter().filter(|run| run.failure.is_some());
    let failed_before: Vec<String> = failed.map(|run| short_name(&run.pod).to_owned()).collect();
    Ok(Command { passed_before: runs.len() - failed_before.len(), failed_before, ..command })
}

impl Command<'_> {
    /// An error if it could not be started, or its container has ended. `stretch` multiplies its timeout.
    async fn run(&self, container: &Process, stretch: f64) -> Result<Run> {
        let cluster = self.context.cluster;
        let mut exec = Exec::start(cluster, &container.container, &self.program.command, false).await?;
        let limit = self.program.timeout.map_or(Duration::from_secs(10), |span| span.0);
        let code = timeout(limit.mul_f64(stretch), exec.wait(cluster)).await.ok().transpose()?;
        // These are the engine's codes and those of signals. It reports a container's end after that of its commands.
        if code >= Some(126) {
            sleep(5 * POLL).await;
            ensure!(!cluster.has_exited(&container.container).await, "its container in {} has ended", container.name);
        }
        let failure = match code {
            Some(0) => None,
            Some(code) => Some(format!("exit code {code}")),
            None => Some(format!("no exit within {limit:?}")),
        };
        Ok(Run { pod: container.name.clone(), failure, has_exited: code.is_some(), output: exec.tail() })
    }

    /// One after the other, since the command may not expect a second copy.
    async fn run_in_all(&self, stretch: f64) -> Result<Vec<Run>> {
        let mut runs = Vec::new();
        for container in containers_of(self.context, &self.pods).await? {
            runs.push(self.run(&container, stretch).await?);
        }
        Ok(runs)
    }

    async fn run_in_first(&self) -> Result<Run> {
        self.run(containers_of(self.context, &self.pods).await?.first().context("no pod runs")?, 1.0).await
    }

    fn lane(&self) -> String {
        Pods { container: None, ..self.pods.clone() }.to_string()
    }

    fn is_during(&self) -> bool {
        self.check.when == Some(When::During)
    }

    fn within(&self) -> Option<Micros> {
        self.check.expect.within.map(|span| micros(span.0))
    }

    /// Runs it until it succeeds in as many pods as before the faults, or `within` is over. On a busy machine it goes on, to tell
    /// a command that is late from one that keeps failing.
    async fn at_end(&self, clock: Clock, healed: Micros, within: Micros) -> (Observed, Checked) {
        let mut excused = None;
        let mut stretch = 1.0;
        let first = clock.now();
        loop {
            let from = clock.now();
            let runs = match retry(STEADY, async || self.run_in_all(stretch).await).await {
                Ok(runs) => runs,
                Err(error) => return (Observed::default(), Err(Problem::Undecided(format!("{error:#}")))),
            };
            // A pod that is not back yet has the same time as the others.
            if runs.len() < self.passed_before && from < healed + within {
                sleep(Duration::from_secs(1)).await;
                continue;
            }
            let passed = runs.iter().filter(|run| run.failure.is_none()).count();
            let failed = runs.iter().find(|run| run.failure.is_some()).filter(|_| passed < self.passed_before);
            let line = failed.or_else(|| runs.first()).and_then(|run| run.output.lines().next_back()).unwrap_or("no output");
            let after = seconds(from - healed);
            let measured =
                format!("{line:.300}; it succeeded in {passed} of {} {after} after the last fault", counted(runs.len(), "pod"));
            let mut observed = Observed { measured, cases: runs.len(), ..Observed::default() };
            let Some(run) = failed else {
                if self.within().is_some() && first > healed + within + SECOND {
                    observed
                        .caveats
                        .push(format!("`within` of {:?}, which first ran {after} after the last fault", self.check.name()));
                }
                return (observed, excused.map_or(Ok(()), Err));
            };
            if from > healed + within {
                let problem = run.violation(from, clock.now());
                let load = self.tracker.load();
                let Some(slowdown) = load.slowdown(healed, clock.now()) else { return (observed, Err(problem)) };
                let is_over = from > first.max(healed + MAX_STRETCH * within) + AFTER_START;
                let had_its_time =
                    load.when_idle(healed, from) > within.max(AFTERMATH) && (run.has_exited || stretch >= slowdown);
                if had_its_time || (is_over && run.has_exited && self.tracker.is_ready_except(&[])) {
                    return (observed, Err(problem));
                }
                let problem = too_busy(problem.reason(), slowdown);
                if is_over {
                    return (observed, Err(problem));
                }
                excused = Some(problem);
                stretch = MAX_STRETCH as f64;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn repeat(&self, clock: Clock) {
        let every = self.program.every.map_or(EVERY, |span| span.0);
        while self.is_during() {
            let at = clock.now();
            let began = Instant::now();
            // While its own pod is down, it says nothing about the application.
            if let Ok(run) = self.run_in_first().await {
                self.samples.borrow_mut().push(Sample { at, took: clock.now() - at, error: run.error() });
            }
            tokio::time::sleep_until((began + every.min(EVERY)).into()).await;
            while began.elapsed() < every && !self.is_awaited.take() {
                sleep(POLL).await;
            }
        }
    }

    /// Notes again and again whether its pods run, and with `when: during` whether it succeeds.
    async fn follow_recovery(&self, clock: Clock) {
        let mut replicas = Replicas::default();
        let mut wanted = None;
        loop {
            let at = clock.now();
            if let Ok(pods) = self.pods.select(self.context.cluster, self.context.namespace).await {
                // Nothing replaces a pod without a controller.
                let owned = pods.iter().filter(|pod| is_serving(pod) && controller_of(&pod.metadata).is_some());
                let wanted = *wanted.get_or_insert_with(|| owned.count());
                let samples = self.samples.borrow();
                let failing = Trouble::of_latest(&samples[samples.len().saturating_sub(3)..], self.check.expect.limits());
                let success = samples.iter().rfind(|sample| sample.error.is_none()).map_or(0, |sample| sample.at);
                let mut recovery = self.recovery.borrow_mut();
                match replicas.look(at, &pods, wanted, self.tracker.is_ready_except(&pods)).or(failing) {
                    Some(trouble) => recovery.failed(trouble),
                    None if self.tracker.is_stale(&pods) => {}
                    None => recovery.succeeded(if self.is_during() { success } else { at }),
                }
            }
            sleep(3 * POLL).await;
        }
    }

    fn judge(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> Judgement {
        self.tracker.judge(&self.recovery.borrow(), clock, healed, is_between_faults, &self.lane())
    }

    async fn finish_during(&self, clock: Clock, healed: Micros, injections: &[Injection]) -> (Observed, Checked) {
        let samples = self.samples.take();
        let mut checked =
            self.tracker.load().check(counting(&samples, self.end.get()), self.check.expect.limits(), &self.lane(), |_| false);
        if checked.is_ok() && self.passed_before > 1 {
            checked = self.at_end(clock, healed, self.within().unwrap_or(WITHIN)).await.1;
        }
        let caveats = Vec::from_iter(unobserved(&format!("{:?}", self.check.name()), &samples, injections));
        (Observed { caveats, ..Observed::of_requests(samples, self.end.get()) }, checked)
    }
}

#[async_trait(?Send)]
impl Monitor for Command<'_> {
    async fn observe(&self, clock: Clock) {
        tokio::join!(self.repeat(clock), self.follow_recovery(clock));
    }

    async fn recover(&self, clock: Clock, healed: Micros) {
        self.end.set(clock.now().max(healed + AFTERMATH));
        match self.within() {
            _ if self.is_during() => {}
            Some(within) if self.may_run_early => {
                let result = self.at_end(clock, healed, within).await;
                self.early.replace(Some(result));
            }
            Some(_) => {}
            // It runs once, so the pods that it may depend on get their time first.
            None => {
                let limit = self.tracker.longest_recovery().max(WITHIN);
                await_recovery(clock, healed, limit, || self.tracker.is_ready_except(&[])).await;
            }
        }
    }

    fn recovery(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> Judgement {
        self.is_awaited.set(true);
        self.judge(clock, healed, is_between_faults)
    }

    async fn finish(&self, clock: Clock, healed: Micros, injections: &[Injection]) -> (Observed, Checked) {
        let mut recovered = self.judge(clock, healed, false).result;
        let within = self.within().unwrap_or(0);
        // An early run in no pod at all has found nothing.
        let (mut observed, checked) = match self.early.take().filter(|(observed, _)| observed.cases > 0) {
            _ if self.is_during() => self.finish_during(clock, healed, injections).await,
            None => self.at_end(clock, healed, within).await,
            // What succeeded in time must still succeed.
            Some((early, Ok(()))) => {
                // The exit of a deleted pod may come after `within`, and gets that time again.
                let terminated_for = self.tracker.deletions().last_exit(healed, clock.now()).saturating_sub(healed);
                let (last, checked) = self.at_end(clock, healed, terminated_for + within).await;
                (Observed { caveats: early.caveats, ..last }, checked)
            }
            Some(failed) => failed,
        };
        if !self.failed_before.is_empty() {
            let pods =
                format!("{:?} in {}, where it failed before the first fault", self.check.name(), self.failed_before.join(", "));
            observed.caveats.push(pods);
        }
        if let Trace::Samples(samples) = &observed.trace
            && self.is_during()
        {
            recovered = recovered.and_then(|recovered| self.tracker.confirm(recovered, samples, injections, healed));
        }
        observed.with_recovery(checked, recovered, if self.is_during() { "it succeeded" } else { "its pods ran" })
    }
}
