//! The tool's side of a fault: chooses its targets, starts an injector, and keeps it up to date until the fault is healed.

use std::cell::RefCell;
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
use crate::cluster::{Cluster, POD_CLUSTER, PROJECT, Role, is_running, label, retry};
use crate::fault::{Fault, Kind};
use crate::inject::engine;
use crate::injectors::{GRACE, Injector};
use crate::order::{Action, Effect, Order, Reply};
use crate::pods::Pods;
use crate::recorded::Recorded;
use crate::target::Target;
use crate::terminal::announce;
use crate::unsupported::Unsupported;
use crate::victims::Victims;

/// How often the pods of a fault are looked up again.
const FOLLOW: Duration = Duration::from_millis(250);

/// A fault as it happened.
#[derive(Debug, Clone, Serialize)]
pub struct Injection {
    pub kind: Kind,
    /// The fault with the names of its targets.
    pub label: String,
    pub from: Micros,
    pub to: Micros,
    pub effect: Effect,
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
            label: fault.to_string(),
            from,
            to: from,
            effect,
            late: 0,
            load: None,
            target: fault.target.clone(),
        }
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
}

impl Nemesis<'_> {
    /// Injects a fault, as often as it says, and returns when it is healed. `draw` decides random targets.
    pub async fn inject(&self, fault: &Fault, draw: usize) -> Vec<Injection> {
        let Some(every) = fault.every() else { return vec![self.inject_once(fault, draw).await] };
        // Each repetition has its own injector; this one lets `fault list` and `fault heal` reach the series between them.
        let order = Order { duration: fault.span() + every, ..Order::new(fault.to_string(), Action::Wait, Vec::new()) };
        let (start, mut injections) = (Instant::now(), Vec::new());
        let series = Injector::start(self.cluster, &order).await;
        for round in 1.. {
            injections.push(self.inject_once(fault, draw + 7919 * injections.len()).await);
            let next = (start + every * round).max(Instant::now());
            if fault.times.map_or_else(|| next >= start + fault.span(), |times| round >= times.into()) {
                break;
            }
            sleep_until(next.into()).await;
            match &series {
                Ok(series) if !series.has_exited().await => {}
                _ => break,
            }
        }
        injections
    }

    async fn inject_once(&self, fault: &Fault, draw: usize) -> Injection {
        let due = self.clock.now();
        let mut injection = Injection::new(fault, due);
        let result = match (fault.kind, fault.target().pods()) {
            (Kind::EngineRestart, _) => self.restart_engine().await.map(Some),
            (Kind::Delete, Some(pods)) => self.delete(fault, pods, draw, &mut injection).await.map(Some),
            _ => self.follow(fault, draw, &mut injection).await.map(|()| None),
        };
        if let Some(effect) = result.transpose().map(|result| result.map_or_else(Effect::from, Effect::Measured)) {
            self.report(&mut injection, effect);
        }
        Injection { to: self.clock.now(), late: injection.from - due, ..injection }
    }

    fn report(&self, injection: &mut Injection, effect: Effect) {
        announce(self.clock, format_args!("{}: {effect}", injection.label));
        injection.effect = effect;
    }

    async fn follow(&self, fault: &Fault, draw: usize, injection: &mut Injection) -> Result<()> {
        let mut victims = Victims::choose(self.cluster, self.namespace, fault, draw).await?;
        injection.label = victims.label(fault);
        let order = victims.order(fault, injection.label.clone()).await?;
        let nodes = order.sides.targets.iter().filter(|target| target.role() == Some(Role::Node) && fault.kind != Kind::Drain);
        let nodes: Vec<String> = nodes.map(|node| node.name.clone()).collect();
        self.disturbed.borrow_mut().extend(nodes.iter().cloned());
        let result = self.hold(&order, &mut victims, injection).await;
        for node in nodes {
            let mut disturbed = self.disturbed.borrow_mut();
            if let Some(index) = disturbed.iter().position(|name| *name == node) {
                disturbed.remove(index);
            }
        }
        result
    }

    async fn hold(&self, order: &Order, victims: &mut Victims<'_>, injection: &mut Injection) -> Result<()> {
        let mut injector = Injector::start(self.cluster, order).await?;
        let mut recorded = None;
        loop {
            let looked_up = async {
                sleep(FOLLOW).await;
                victims.refresh().await
            };
            tokio::select! {
                reply = injector.reply() => match reply? {
                    Reply::Started => {
                        injection.from = self.clock.now();
                        recorded = Some(Recorded::new(injection.kind, &injection.label));
                    }
                    Reply::Effect(effect) => self.report(injection, effect),
                    Reply::Summary(text) => {
                        announce(self.clock, format_args!("{} ended: {text}", injection.label));
                        injection.effect = Effect::Measured(text);
                    }
                    Reply::Load(load) => injection.load = Some(load),
                    Reply::Folders(_) | Reply::Sample(..) => {}
                    Reply::Healed => break,
                },
                sides = looked_up => injector.update(&sides).await,
            }
            if let Some(recorded) = recorded.as_mut().filter(|_| injection.is_measured())
                && recorded.add(&victims.sides())
            {
                recorded.report(self.cluster, order.duration).await;
            }
        }
        if let Some(recorded) = recorded {
            recorded.end(self.cluster).await;
        }
        Ok(())
    }

    async fn delete(&self, fault: &Fault, pods: &Pods, draw: usize, injection: &mut Injection) -> Result<String> {
        let victims = Victims::choose(self.cluster, self.namespace, fault, draw).await?;
        injection.label = victims.label(fault);
        let (sides, mut count) = (victims.sides(), 0);
        let mut recorded = Recorded::new(fault.kind, &injection.label);
        for pod in pods.select(self.cluster, self.namespace).await? {
            let name = pod.metadata.name.unwrap_or_default();
            if sides.targets.iter().any(|process| process.short_name() == name) {
                let uid = pod.metadata.uid.as_deref();
                let deleted = self.cluster.writer().delete::<Pod>(pods.namespace(self.namespace), &name, uid).await;
                let deleted = deleted.tolerate(&[404, 409]).with_context(|| format!("cannot delete pod {name}"))?;
                count += usize::from(deleted.is_some());
            }
        }
        ensure!(count > 0, Unsupported("it is terminating already".to_owned()));
        recorded.add(&sides);
        recorded.report(self.cluster, Duration::ZERO).await;
        Ok(format!("{} terminating", counted(count, "pod")))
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
        let is_managed = Path::new("/run/systemd/system").exists() || engine::own_pid(&site.state).is_some();
        let Some(old) = engine::pid().filter(|_| is_managed && site.endpoint.is_default()) else {
            bail!(Unsupported(
                "the engine is neither systemd's docker.service nor was it started by `up` for this cluster".to_owned()
            ));
        };
        let (began, order) =
            (Instant::now(), Order::new("engine-restart".to_owned(), Action::Fault(Kind::EngineRestart), Vec::new()));
        if engine::own_pid(&site.state).is_some() {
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
            let new = engine::pid().filter(|new| *new != old).context("the engine did not restart")?;
            docker.ping().await.context("the new engine does not answer")?;
            Ok(format!("process {new} replaced {old} and answers after {:.1} s", began.elapsed().as_secs_f64()))
        })
        .await
    }
}
