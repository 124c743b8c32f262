//! The tool's side of a fault: chooses its targets, starts an injector, and keeps it up to date until the fault is healed.

use std::cell::RefCell;
use std::ops::Range;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_checks::counted;
use balsa_checks::record::Micros;
use balsa_rest::Tolerate as _;
use k8s_openapi::api::core::v1::Pod;
use serde::Serialize;
use tokio::time::{sleep, sleep_until};

use crate::clock::Clock;
use crate::cluster::{Cluster, POD_CLUSTER, PROJECT, Role, is_running, label, retry, short_name};
use crate::fault::{Fault, Kind};
use crate::injectors::{GRACE, Injector};
use crate::machine::{engine_pid, own_engine_pid};
use crate::order::{Action, Effect, Order, Reply, Sides};
use crate::pods::Pods;
use crate::recorded::Recorded;
use crate::target::Target;
use crate::terminal::announce;
use crate::timetable::{Entry, Timetable};
use crate::unsupported::{Missing, Unsupported};
use crate::user_command::{self, Undo};
use crate::values::{Words, micros};
use crate::victims::Victims;

/// How often the pods of a fault are looked up again.
const FOLLOW: Duration = Duration::from_millis(250);

/// How often a fault asks whether its turn has come.
const POLL: Duration = Duration::from_millis(20);

/// A label is not extended past this number of victims.
const MAX_IN_LABEL: usize = 8;

/// A fault as it happened.
#[derive(Debug, Clone, Serialize)]
pub struct Injection {
    pub kind: Kind,
    /// See [`Fault::amount`].
    #[serde(skip)]
    pub amount: i64,
    /// The fault with the names of its targets.
    pub label: String,
    /// All that it has hit, as `namespace/pod` or a process's name.
    pub victims: Vec<String>,
    /// In a simulation, for its history: what the victims were cut off from.
    #[serde(skip)]
    pub cut_from: Vec<String>,
    pub from: Micros,
    pub to: Micros,
    /// When it was on all its targets. The time in `for` counts from here.
    #[serde(rename = "inPlace")]
    pub in_place: Option<Micros>,
    pub effect: Effect,
    /// How it fell short of what was written, although it took effect.
    pub shortfall: Option<String>,
    /// The user has healed it before its end.
    #[serde(skip)]
    pub was_healed: bool,
    /// When it was to be in place, if it has to overlap with the other faults of that time.
    #[serde(skip)]
    pub planned: Option<Range<Micros>>,
    /// It was optional, and the cluster lacks the means for it.
    #[serde(skip)]
    pub is_left_out: bool,
    /// How long after its time it began.
    pub late: Micros,
    /// The load average of the engine's machine at its end.
    pub load: Option<f64>,
    #[serde(skip)]
    pub target: Option<Target>,
}

impl Injection {
    pub fn new(fault: &Fault, from: Micros) -> Self {
        let effect = Effect::Failed("it was healed before it took effect".to_owned());
        Self {
            kind: fault.kind,
            amount: fault.amount(),
            label: fault.to_string(),
            victims: Vec::new(),
            cut_from: Vec::new(),
            from,
            to: from,
            in_place: None,
            effect,
            shortfall: None,
            was_healed: false,
            planned: None,
            is_left_out: false,
            late: 0,
            load: None,
            target: fault.target.clone(),
        }
    }

    /// Those that come after the first are also added to the label.
    fn add_victims(&mut self, names: impl IntoIterator<Item = String>) {
        let is_later = !self.victims.is_empty() && !self.kind.is_api();
        for name in names {
            if !self.victims.contains(&name) {
                if is_later && self.victims.len() == MAX_IN_LABEL {
                    self.label += " + …";
                } else if is_later && self.victims.len() < MAX_IN_LABEL {
                    self.label += &format!(" + {}", short_name(&name));
                }
                self.victims.push(name);
            }
        }
    }

    fn add_targets(&mut self, sides: &Sides) {
        self.add_victims(sides.targets.iter().map(|target| target.name.clone()));
    }

    pub fn is_measured(&self) -> bool {
        matches!(self.effect, Effect::Measured(_))
    }
}

/// The nodes that are the targets of active faults, once for each.
pub type Disturbed = RefCell<Vec<String>>;

pub struct Nemesis<'a> {
    pub cluster: &'a Cluster,
    pub clock: Clock,
    /// The namespace of pods that a target names without one.
    pub namespace: &'a str,
    /// Restart the engine even if it runs containers outside the cluster.
    pub shared_engine: bool,
    pub disturbed: &'a Disturbed,
    pub timetable: Timetable,
}

impl Nemesis<'_> {
    /// Injects a fault, as often as it says, and returns when it is healed. `draw` decides random targets. `start` is when it was due.
    pub async fn inject(&self, fault: &Fault, draw: usize, start: Micros) -> Vec<Injection> {
        let Some(every) = fault.every() else { return vec![self.inject_once(fault, draw, start, 0).await] };
        // Each repetition has its own injector; this one lets `fault list` and `fault heal` reach the series between them.
        let order = Order { duration: fault.span() + every, ..Order::new(fault.to_string(), Action::Wait, Vec::new()) };
        let series = Injector::start(self.cluster, &order).await;
        let mut injections = Vec::new();
        for round in 0..fault.repetitions() {
            let offset = micros(every * round);
            sleep_until((self.clock.start + Duration::from_micros(start + offset)).into()).await;
            let cause = match &series {
                Ok(series) if !series.has_exited().await => {
                    injections.push(self.inject_once(fault, draw + 7919 * injections.len(), start, offset).await);
                    continue;
                }
                Ok(_) => "it was healed".to_owned(),
                Err(error) => format!("{error:#}"),
            };
            let mut rest = Injection::new(fault, self.clock.now());
            self.report(&mut rest, Effect::Skipped(format!("after {round} of {} repetitions, {cause}", fault.repetitions())));
            injections.push(rest);
            break;
        }
        injections
    }

    /// `offset` is the time of this repetition within a series that was due at `start`.
    async fn inject_once(&self, fault: &Fault, draw: usize, start: Micros, offset: Micros) -> Injection {
        let at = micros(fault.at.0) + offset;
        let entry = self.timetable.enter(at, micros(fault.duration()));
        while !self.timetable.allows(at, self.clock.now()) {
            sleep(POLL).await;
        }
        let injection = self.inject_when_possible(fault, draw, entry).await;
        let to = self.clock.now();
        self.timetable.reach(entry.start, to);
        self.timetable.reach(entry.end, to);
        let due = start + offset;
        // `kill-after-write` ends at its write.
        let has_plan = injection.is_measured() && !fault.is_optional && fault.kind != Kind::KillAfterWrite;
        let planned = has_plan.then(|| due..due + micros(fault.duration()));
        Injection { to, planned, late: injection.from.saturating_sub(due), ..injection }
    }

    /// Tries again while a target is starting. The last attempt is made with the pods that run.
    async fn inject_when_possible(&self, fault: &Fault, draw: usize, entry: Entry) -> Injection {
        let began = Instant::now();
        let mut is_announced = false;
        loop {
            // A fault in the API does not wait for pods.
            let is_last = began.elapsed() >= self.timetable.patience() || fault.kind.is_api();
            if is_last && is_announced {
                self.timetable.note_wait_in_vain();
            }
            let mut injection = Injection::new(fault, self.clock.now());
            let result = self.attempt(fault, draw, is_last, entry, &mut injection).await;
            let is_missing = result.as_ref().is_err_and(|error| error.is::<Missing>());
            match result {
                Err(error) if is_missing && !is_last => {
                    if !is_announced {
                        announce(self.clock, format_args!("{fault} waits up to {:?}: {error:#}", self.timetable.patience()));
                        is_announced = true;
                    }
                    sleep(FOLLOW).await;
                    continue;
                }
                Err(error) => self.report(&mut injection, error.into()),
                Ok(()) => {}
            }
            injection.is_left_out = fault.is_optional && !is_missing && matches!(injection.effect, Effect::Skipped(_));
            if let Some(shortfall) = injection.shortfall.as_ref().filter(|_| injection.is_measured()) {
                announce(self.clock, format_args!("{} fell short: {shortfall}", injection.label));
            }
            return injection;
        }
    }

    async fn attempt(&self, fault: &Fault, draw: usize, is_last: bool, entry: Entry, injection: &mut Injection) -> Result<()> {
        if fault.kind == Kind::EngineRestart {
            let recorded = Recorded::new(fault.kind, &injection.label, GRACE);
            let proof = self.restart_engine().await?;
            recorded.end(self.cluster).await;
            self.report(injection, Effect::Measured(proof));
            return Ok(());
        }
        let victims = Victims::choose(self.cluster, self.namespace, fault, draw).await?;
        if let Some(lack) = victims.lack(fault.kind) {
            ensure!(is_last, Missing(lack.to_owned()));
            injection.shortfall = Some(lack.to_owned());
        }
        injection.label = victims.label(fault);
        match (fault.kind, fault.target().pods(), &fault.command) {
            (Kind::Delete, Some(pods), _) => self.delete(pods, &victims, injection).await,
            (Kind::Exec, _, Some(command)) => self.exec(fault, command, victims, entry, injection).await,
            _ => self.follow(fault, victims, entry, injection).await,
        }
    }

    fn report(&self, injection: &mut Injection, effect: Effect) {
        announce(self.clock, format_args!("{}: {effect}", injection.label));
        injection.effect = effect;
        if injection.is_measured() {
            injection.in_place.get_or_insert_with(|| self.clock.now());
        }
    }

    async fn follow(&self, fault: &Fault, mut victims: Victims<'_>, entry: Entry, injection: &mut Injection) -> Result<()> {
        let order = victims.order(fault, injection.label.clone()).await?;
        let nodes = order.sides.targets.iter().filter(|target| target.role() == Some(Role::Node) && fault.kind != Kind::Drain);
        let nodes: Vec<String> = nodes.map(|node| node.name.clone()).collect();
        self.disturbed.borrow_mut().extend(nodes.iter().cloned());
        let result = self.hold(&order, &mut victims, entry, injection).await;
        for node in nodes {
            let mut disturbed = self.disturbed.borrow_mut();
            if let Some(index) = disturbed.iter().position(|name| *name == node) {
                disturbed.remove(index);
            }
        }
        result
    }

    async fn hold(&self, order: &Order, victims: &mut Victims<'_>, entry: Entry, injection: &mut Injection) -> Result<()> {
        let mut injector = Injector::start(self.cluster, order).await?;
        let mut recorded: Option<Recorded> = None;
        let mut summary = None;
        loop {
            let looked_up = async {
                sleep(FOLLOW).await;
                victims.refresh().await
            };
            tokio::select! {
                reply = injector.reply() => match reply? {
                    Reply::Started if recorded.is_some() => {}
                    Reply::Started => {
                        injection.from = self.clock.now();
                        let begun = recorded.insert(Recorded::new(injection.kind, &injection.label, order.duration));
                        begun.has_ports = order.details.traffic().ports.is_some();
                    }
                    Reply::InPlace => injection.in_place = Some(self.clock.now()),
                    Reply::Missed(cause) => bail!(Missing(cause)),
                    Reply::Shortfall(text) => injection.shortfall = injection.shortfall.take().or(Some(text)),
                    Reply::HealedEarly(text) => {
                        injection.was_healed = true;
                        injection.shortfall.get_or_insert(text);
                    }
                    Reply::Victims(names) => {
                        injection.add_targets(&order.sides);
                        injection.add_victims(names);
                    }
                    Reply::Effect(effect) => self.report(injection, effect),
                    Reply::Summary(text) => {
                        summary = Some(text.clone());
                        injection.effect = Effect::Measured(text);
                    }
                    Reply::Load(load) => injection.load = Some(load),
                    Reply::Folders(_) | Reply::Question(_) | Reply::Sample(..) | Reply::Surveyed(_) | Reply::Demand(_) => {}
                    Reply::Healed => break,
                },
                sides = looked_up, if !order.duration.is_zero() => {
                    injector.update(&sides).await;
                    injector.prolong(self.timetable.prolongs(entry, self.clock.now())).await;
                }
            }
            if let Some(time) = injection.in_place {
                self.timetable.reach(entry.start, time);
                injection.add_targets(&order.sides);
                injection.add_targets(&victims.sides());
            }
            if let Some(recorded) = recorded.as_mut().filter(|_| injection.in_place.is_some()) {
                // A pod that is held down is only in the order.
                let has_first_victims = recorded.add(&order.sides);
                let has_later_victims = recorded.add(&victims.sides());
                if has_first_victims || has_later_victims || recorded.is_due() {
                    recorded.report(self.cluster).await;
                }
            }
        }
        if let Some(summary) = summary {
            announce(self.clock, format_args!("{} ended: {summary}; {}", injection.label, injection.kind.after_healing()));
        }
        if let Some(recorded) = recorded {
            recorded.end(self.cluster).await;
        }
        Ok(())
    }

    async fn exec(
        &self,
        fault: &Fault,
        command: &Words,
        mut victims: Victims<'_>,
        entry: Entry,
        injection: &mut Injection,
    ) -> Result<()> {
        let order = victims.order(fault, injection.label.clone()).await?;
        // It only lets `fault list` and `fault heal` reach the fault.
        let mut injector = Injector::start(self.cluster, &order).await?;
        if let Reply::Missed(cause) = injector.reply().await? {
            bail!(Missing(cause));
        }
        injection.from = self.clock.now();
        injection.add_targets(&order.sides);
        let undo =
            fault.undo.clone().map(|command| Undo { pods: injection.victims.clone(), container: victims.container(), command });
        let undo = undo.map(|undo| undo.save(self.cluster, &order.id)).transpose()?;
        // A later fault may be meant to interrupt the command.
        self.timetable.reach(entry.start, injection.from);
        let mut recorded = Recorded::new(fault.kind, &injection.label, order.duration);
        recorded.add(&order.sides);
        let running = user_command::run_as_fault(self.cluster, &order.sides.targets, command);
        let result = recorded.during(self.cluster, running).await;
        if result.is_ok() {
            let proof = format!("the command succeeded in {}", counted(injection.victims.len(), "pod"));
            self.report(injection, Effect::Measured(proof));
            if undo.is_some()
                && recorded.during(self.cluster, tokio::time::timeout(order.duration, injector.reply())).await.is_ok()
                && !fault.until_healed
            {
                injection.was_healed = true;
                injection.shortfall = Some(format!("it was healed before the end of its {:?}", order.duration));
            }
        }
        // Also after a failure, since the command may have done a part of its work.
        let undone = if let Some(undo) = undo { undo.run(self.cluster).await } else { Ok(()) };
        recorded.end(self.cluster).await;
        // As text, so that a pod that is missing now does not make the command run again.
        result.and(undone).map_err(|error| anyhow::anyhow!("{error:#}"))
    }

    async fn delete(&self, pods: &Pods, victims: &Victims<'_>, injection: &mut Injection) -> Result<()> {
        injection.from = self.clock.now();
        let (sides, mut count) = (victims.sides(), 0);
        let mut recorded = Recorded::new(injection.kind, &injection.label, Duration::ZERO);
        for pod in pods.select(self.cluster, self.namespace).await? {
            let name = pod.metadata.name.unwrap_or_default();
            if sides.targets.iter().any(|process| process.short_name() == name) {
                let uid = pod.metadata.uid.as_deref();
                let deleted = self.cluster.writer().delete::<Pod>(pods.namespace(self.namespace), &name, uid).await;
                let deleted = deleted.tolerate(&[404, 409]).with_context(|| format!("cannot delete pod {name}"))?;
                count += usize::from(deleted.is_some());
            }
        }
        ensure!(count > 0, Missing("it is terminating already".to_owned()));
        recorded.add(&sides);
        recorded.end(self.cluster).await;
        injection.add_targets(&sides);
        self.report(injection, Effect::Measured(format!("{} terminating", counted(count, "pod"))));
        Ok(())
    }

    async fn restart_engine(&self) -> Result<String> {
        let Cluster { site, docker, .. } = self.cluster;
        let mut others = self.cluster.containers(&[]).await?;
        others.retain(|found| is_running(found) && label(found, PROJECT) != site.name && label(found, POD_CLUSTER) != site.name);
        if !others.is_empty() && !self.shared_engine {
            bail!(Unsupported(format!(
                "the engine runs {} containers outside this cluster; --shared-engine allows it",
                others.len()
            )));
        }
        let is_managed = Path::new("/run/systemd/system").exists() || own_engine_pid(&site.state).is_some();
        let Some(old) = engine_pid().filter(|_| is_managed && site.endpoint.is_default()) else {
            bail!(Unsupported(
                "the engine is neither systemd's docker.service nor was it started by `up` for this cluster".to_owned()
            ));
        };
        let (began, order) =
            (Instant::now(), Order::new("engine-restart".to_owned(), Action::Fault(Kind::EngineRestart), Vec::new()));
        if own_engine_pid(&site.state).is_some() {
            // An engine cannot be started from one of its containers.
            let mut command = tokio::process::Command::new(std::env::current_exe()?);
            command.arg("inject").arg(serde_json::to_string(&Order { folder: site.state.clone(), ..order })?).process_group(0);
            let output = command.stdin(Stdio::null()).stderr(Stdio::null()).output().await?.stdout;
            for reply in serde_json::Deserializer::from_slice(&output).into_iter() {
                if let Reply::Effect(Effect::Failed(cause)) = reply? {
                    bail!(cause);
                }
            }
        } else {
            // Its last replies may be lost with the engine; the engine's new process is the proof.
            let mut injector = Injector::start(self.cluster, &order).await?;
            while let Ok(Some(reply)) = injector.session.read().await {
                if let Reply::Effect(Effect::Failed(cause)) = reply {
                    bail!(cause);
                }
            }
        }
        retry(GRACE, async || {
            let new = engine_pid().filter(|new| *new != old).context("the engine did not restart")?;
            docker.ping().await.context("the new engine does not answer")?;
            Ok(format!("process {new} replaced {old} and answers after {:.1} s", began.elapsed().as_secs_f64()))
        })
        .await
    }
}
