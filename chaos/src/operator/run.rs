//! One run: starts the operator, runs the steps, injects the fault, and waits until the end state can be judged.

use std::cell::RefCell;
use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::seconds;
use balsa_keys::{ROOT, resource_prefix, split_key};
use balsa_process::api_fault::LOST;
use tokio::time::{sleep, sleep_until};

use super::end_state;
use super::names::Names;
use super::oracle::{Baseline, Judgement};
use super::record::{FailedSteps, Record};
use super::relay::Relay;
use super::settings::{Files, Settings, Step};
use super::steps::Commands;
use super::store::Store;
use super::timing::{Known, Patience, RESYNC_AFTER, is_quiet};
use super::trace::{Aim, Decision, Habits, MAX_WRITES, Trace};
use super::workload::Operator;
use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::fault::Kind;
use crate::values::shell_word;

const TICK: Duration = Duration::from_millis(100);
/// Between two looks at an end state that is still wrong.
const RECHECK: Duration = Duration::from_secs(1);
const START_LIMIT: Micros = 180 * SECOND;
/// How many objects get an event during a lag.
const RESYNC_OBJECTS: usize = 50;

#[derive(Clone, Copy)]
pub enum Goal<'a> {
    /// It lasts at least this long from the first step on.
    Clean(Micros),
    Fault(Aim<'a>, &'a Baseline),
}

/// A run that is over.
pub struct Ended {
    pub record: Record,
    pub habits: Habits,
    /// What the steps and the check have printed.
    pub output: String,
}

/// Where a run takes place.
#[derive(Clone, Copy)]
pub struct Place<'a> {
    pub clone: &'a Cluster,
    pub store: &'a Store,
    pub operator: &'a Operator,
    pub settings: &'a Settings,
    pub files: &'a Files,
}

struct Run<'a> {
    place: Place<'a>,
    known: &'a Known,
    goal: Goal<'a>,
    clock: Clock,
    commands: Commands,
    trace: RefCell<Trace<'a>>,
    /// The containers that the fault has killed.
    killed: RefCell<Vec<String>>,
}

/// The operator has to be stopped. An error in a clean run says why there can be no baseline.
pub async fn run(place: Place<'_>, relay: &mut Relay, known: &Known, goal: Goal<'_>) -> Result<Ended> {
    let aim = match goal {
        Goal::Clean(_) => None,
        Goal::Fault(aim, _) => Some(aim),
    };
    let run = Run {
        place,
        known,
        goal,
        clock: Clock::start(),
        commands: Commands::start(&place.clone.site.name, &place.files.log)?,
        trace: RefCell::new(Trace::new(&place.settings.ignored, aim)),
        killed: RefCell::default(),
    };
    let record = tokio::select! {
        Err(error) = run.answer_questions(relay) => Err(error),
        Err(error) = run.follow_fault() => Err(error),
        record = run.perform() => record,
    }?;
    Ok(Ended { record, output: run.commands.output_from(0)?, habits: run.trace.into_inner().habits })
}

impl Run<'_> {
    async fn answer_questions(&self, relay: &mut Relay) -> Result<Infallible> {
        let mut held = Vec::new();
        let mut held_until = 0;
        loop {
            let question = tokio::select! {
                question = relay.question() => question?,
                () = sleep_until((self.clock.start + Duration::from_micros(held_until)).into()), if !held.is_empty() => {
                    for id in held.drain(..) {
                        relay.answer(id, None).await?;
                    }
                    continue;
                }
            };
            let decision = self.trace.borrow_mut().decide(&question.request, question.stage, self.clock.now());
            match decision {
                Decision::Pass => relay.answer(question.id, None).await?,
                Decision::Refuse(code) => relay.answer(question.id, Some(code)).await?,
                Decision::HoldUntil(until) => {
                    held.push(question.id);
                    held_until = until;
                }
                Decision::Kill => {
                    self.kill().await?;
                    relay.answer(question.id, Some(LOST)).await?;
                }
            }
        }
    }

    async fn kill(&self) -> Result<()> {
        let Place { clone, operator, .. } = self.place;
        if operator.serves_webhooks {
            // The API server would refuse the steps' writes, which is no fault of the operator.
            self.commands.pause();
        }
        let killed = operator.kill(clone).await?;
        ensure!(!killed.is_empty(), "the write came from none of the running pods of {}", operator.owner);
        let leases = &self.known.habits.leases | &self.trace.borrow().habits.leases;
        operator.release_leases(clone, &leases).await?;
        self.trace.borrow_mut().restarts();
        *self.killed.borrow_mut() = killed;
        Ok(())
    }

    /// Waits until a condition holds, or until a time of the run. Returns whether it holds.
    async fn wait(&self, deadline: Micros, condition: impl Fn(&Trace<'_>, Micros) -> bool) -> bool {
        loop {
            let now = self.clock.now();
            if condition(&self.trace.borrow(), now) {
                return true;
            }
            if now >= deadline || self.trace.borrow().is_flooded() {
                return false;
            }
            sleep(TICK).await;
        }
    }

    /// Waits until the operator works, after its start or a kill. Returns whether it does.
    async fn await_operator(&self, deadline: Micros) -> Result<bool> {
        let killed = self.killed.borrow().clone();
        while self.wait(deadline, |trace, now| trace.has_started(&self.known.habits, now)).await && self.clock.now() < deadline {
            if self.place.operator.runs_without(self.place.clone, &killed).await? {
                return Ok(true);
            }
            sleep(TICK).await;
        }
        Ok(false)
    }

    /// The part of a fault that comes after its write. Returns `Ok` when there is nothing more to do.
    async fn follow_fault(&self) -> Result<()> {
        let Goal::Fault(aim, _) = self.goal else { return Ok(()) };
        let before = self.place.store.revisions(ROOT).await?;
        match aim.trial.fault {
            Kind::KillAfterWrite => {
                self.wait(Micros::MAX, |_, _| !self.killed.borrow().is_empty()).await;
                if self.await_operator(Micros::MAX).await? {
                    self.commands.resume();
                    self.trace.borrow_mut().record.hit.iter_mut().for_each(|hit| hit.ended = Some(self.clock.now()));
                }
            }
            Kind::StaleWatch => {
                let is_due =
                    |trace: &Trace<'_>, now| trace.record.hit.as_ref().is_some_and(|hit| now >= hit.change.at + RESYNC_AFTER);
                self.wait(Micros::MAX, is_due).await;
                self.resync(before.into_values().max().unwrap_or(0)).await?;
            }
            _ => {}
        }
        Ok(())
    }

    /// A stale cache does harm only in a reconcile. So the run's objects of the other watched resources get an event.
    async fn resync(&self, first_revision: i64) -> Result<()> {
        let Record { mut watched, hit, .. } = self.trace.borrow().record.clone();
        for resource in hit.iter().map(|hit| hit.change.object.resource.plural.as_str()).chain(["events", "leases", "nodes"]) {
            watched.remove(resource);
        }
        let is_watched = |key: &str| {
            let plural = split_key(key).and_then(|(resource, _)| resource.split('.').next());
            plural.is_some_and(|plural| watched.contains(plural))
        };
        let all = self.place.store.revisions(ROOT).await?;
        for (key, revision) in
            all.iter().filter(|(key, revision)| **revision > first_revision && is_watched(key)).take(RESYNC_OBJECTS)
        {
            self.place.store.touch(key, *revision).await?;
        }
        Ok(())
    }

    async fn perform(&self) -> Result<Record> {
        self.start_operator().await?;
        let steps = &self.place.settings.steps;
        for (index, step) in steps.iter().enumerate() {
            if index > 0 {
                self.await_rest().await?;
            }
            if !self.run_step(step).await? {
                break;
            }
        }
        match self.goal {
            Goal::Clean(duration) => self.end_clean_run(duration).await,
            Goal::Fault(_, baseline) => self.end_run_with_fault(baseline).await,
        }
    }

    async fn start_operator(&self) -> Result<()> {
        let Place { clone, operator, settings, .. } = self.place;
        operator.start(clone, &self.known.habits.leases).await?;
        if !self.await_operator(START_LIMIT).await? && !self.trace.borrow().is_flooded() {
            let Operator { owner, service_account, .. } = operator;
            let waited = seconds(START_LIMIT);
            ensure!(operator.runs_without(clone, &[]).await?, "{owner} did not start on the clone within {waited}");
            bail!("{owner} made no request with its ServiceAccount {service_account} within {waited} of its start");
        }
        let is_at_rest =
            |trace: &Trace<'_>, now| trace.record.start_writes.last().is_none_or(|last| now - last.at >= self.known.quiet());
        if !self.wait(self.clock.now() + settings.within, is_at_rest).await {
            return Err(self.never_settles());
        }
        Ok(())
    }

    /// Returns whether it has succeeded.
    async fn run_step(&self, step: &Step) -> Result<bool> {
        let Place { settings, files, .. } = self.place;
        let limit = match self.goal {
            Goal::Clean(_) => settings.timeout,
            Goal::Fault(_, baseline) => {
                let longest = baseline.clean_runs().iter().map(|clean| clean.steps_ended - clean.steps_began).max();
                2 * longest.unwrap_or(0) + settings.within + settings.settle
            }
        };
        self.trace.borrow_mut().step_begins(self.clock.now());
        let failure = tokio::select! {
            failure = self.commands.run(&step.words, files.kubeconfig_of(step), Duration::from_micros(limit)) => failure?,
            // It returns when the operator floods the cluster.
            _ = self.wait(Micros::MAX, |_, _| false) => None,
        };
        let at = self.clock.now();
        let mut trace = self.trace.borrow_mut();
        trace.step_ends(at);
        trace.record.failed_steps = failure.map(|reason| FailedSteps { at, reason });
        Ok(trace.record.failed_steps.is_none() && !trace.is_flooded())
    }

    /// Waits until the operator has dealt with the last step.
    async fn await_rest(&self) -> Result<()> {
        let Settings { settle, within, .. } = *self.place.settings;
        if matches!(self.goal, Goal::Fault(..)) {
            self.wait(self.clock.now() + within, |trace, now| is_quiet(&trace.record, now, self.known.quiet())).await;
            return Ok(());
        }
        let deadline = self.clock.now() + within + settle;
        // A poller may not have looked yet.
        self.wait(deadline - settle, |trace, _| !trace.record.writes.is_empty()).await;
        let mut pods = Default::default();
        let mut pods_changed = 0;
        // An operator often waits for its pods.
        while self.clock.now() < deadline && !self.trace.borrow().is_flooded() {
            let present = self.place.store.revisions(&resource_prefix("", "pods")).await?;
            if present != pods {
                pods = present;
                pods_changed = self.clock.now();
            }
            let now = self.clock.now();
            if now - pods_changed >= settle && is_quiet(&self.trace.borrow().record, now, settle) {
                return Ok(());
            }
            sleep(5 * TICK).await;
        }
        let is_at_rest = is_quiet(&self.trace.borrow().record, self.clock.now(), settle);
        if is_at_rest { Ok(()) } else { Err(self.never_settles()) }
    }

    fn never_settles(&self) -> anyhow::Error {
        let trace = self.trace.borrow();
        let Some(last) = trace.record.all_writes().last() else { return anyhow!("the operator does not settle") };
        let object = Names::default().of(&last.object);
        let plural = &last.object.resource.plural;
        let extent = if trace.is_flooded() { format!("{MAX_WRITES} writes") } else { seconds(self.clock.now()) };
        let field = last.fields.iter().find(|field| !self.place.settings.ignored.has_field(&last.object.resource, field));
        anyhow!(
            "the operator does not settle without a fault: after {extent}, it goes on with `{} {object}`. If that is a heartbeat, add \
             --ignore {}; if the work takes that long, raise --within",
            last.verb(),
            shell_word(&format!("{plural}:{}", field.map_or("*", String::as_str)))
        )
    }

    async fn end_clean_run(&self, duration: Micros) -> Result<Record> {
        let Record { failed_steps, steps_began, .. } = self.trace.borrow().record.clone();
        if let Some(FailedSteps { reason, .. }) = failed_steps {
            bail!("without a fault, the steps {reason}");
        }
        self.wait(steps_began + duration, |_, _| false).await;
        self.await_rest().await?;
        let mut record = self.read_end_state().await?;
        ensure!(
            !record.writes.is_empty(),
            "{} wrote nothing with its ServiceAccount {} after the steps. They have to use $KUBECONFIG, and create or change what \
             your cluster does not have yet",
            self.place.operator.owner,
            self.place.operator.service_account
        );
        if let Some(reason) = self.run_check().await? {
            bail!("without a fault, the check {reason}");
        }
        // A few requests soon after the last write are only its echo.
        record.kept_polling =
            self.trace.borrow().last_request > record.last_write().max(record.steps_ended) + self.place.settings.settle / 2;
        record.ended = self.clock.now();
        Ok(record)
    }

    /// A run that ends as the clean ones is over soon. One that does not gets the whole time for its recovery.
    async fn end_run_with_fault(&self, baseline: &Baseline) -> Result<Record> {
        let Settings { settle, within, .. } = *self.place.settings;
        let patience = Patience { baseline, quiet: self.known.quiet(), settle, within };
        loop {
            let record = self.trace.borrow().record.clone();
            let now = self.clock.now();
            let quiet = patience.rest(&record, self.trace.borrow().last_request);
            let is_late = now >= patience.deadline(&record) || self.trace.borrow().is_flooded();
            if !is_late && !is_quiet(&record, now, quiet) {
                sleep(TICK).await;
                continue;
            }
            let mut record = self.read_end_state().await?;
            record.is_writing = is_late && now.saturating_sub(record.last_write()) < quiet;
            let hit_at = record.hit.as_ref().map_or(0, |hit| hit.change.at);
            record.kept_polling = self.trace.borrow().last_request > record.last_write().max(hit_at);
            if baseline.judge(&record) == Judgement::Sound {
                record.failed_check = self.run_check().await?;
            }
            let has_written = self.trace.borrow().record.last_write() > now;
            match baseline.judge(&record) {
                _ if is_late => return Ok(record),
                Judgement::Failed(check, _) if !check.is_final() => sleep(RECHECK).await,
                Judgement::Sound if has_written => {}
                _ => return Ok(record),
            }
        }
    }

    async fn run_check(&self) -> Result<Option<String>> {
        let Place { settings, files, .. } = self.place;
        let Some(words) = &settings.check else { return Ok(None) };
        self.commands.run(words, &files.kubeconfig, Duration::from_micros(settings.within)).await
    }

    async fn read_end_state(&self) -> Result<Record> {
        let mut record = self.trace.borrow().record.clone();
        end_state::read(self.place.clone, &self.known.resources, &mut record).await?;
        record.ended = self.clock.now();
        Ok(record)
    }
}
