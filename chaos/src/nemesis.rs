//! The tool's side of a fault: resolves its targets, starts an injector, and follows its replies.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_checks::record::Micros;
use balsa_cluster::engine::force_remove;
use balsa_cluster::layout::MOUNT;
use balsa_cluster::session::{Session, helper, like_an_agent};
use bollard::errors::Error::DockerResponseServerError;
use bollard::models::{ContainerSummary, ContainerSummaryStateEnum, HostConfig};
use bollard::query_parameters::KillContainerOptionsBuilder;
use serde::Serialize;
use tokio::time::timeout_at;

use crate::cluster::{Cluster, POD_CLUSTER, PROJECT, Process, is_running, label, retry};
use crate::fault::{Fault, Kind};
use crate::inject::{Unsupported, engine};
use crate::order::{Action, Effect, Order, Reply};
use crate::target::{Choice, Role, Target, names};
use crate::workload::Clock;

/// The label of injectors' containers.
const INJECTOR: (&str, &str) = ("balsa.injector", "true");
/// The label with an injector's order.
const ORDER: &str = "balsa.order";
/// How much longer than its fault an injector may take.
const GRACE: Duration = Duration::from_secs(120);

/// A fault as it happened.
#[derive(Debug, Clone, Serialize)]
pub struct Injection {
    pub kind: Kind,
    /// The fault with the names of its targets.
    pub label: String,
    pub from: Micros,
    pub to: Micros,
    pub effect: Effect,
}

pub struct Nemesis<'a> {
    pub cluster: &'a Cluster,
    pub clock: Clock,
    /// The namespace of pods that a target names without one.
    pub namespace: &'a str,
    /// Restart the engine even if it runs containers outside the cluster.
    pub shared_engine: bool,
}

/// A running injector. Dropping it ends the fault.
pub struct Injector<'a> {
    cluster: &'a Cluster,
    session: Session,
    deadline: Instant,
    has_reported: bool,
}

impl<'a> Injector<'a> {
    pub async fn start(cluster: &'a Cluster, order: &Order) -> Result<Self> {
        let session = Self::start_container(cluster, order).await.context("cannot start the injector's container")?;
        Ok(Self { cluster, session, deadline: Instant::now() + order.duration + GRACE, has_reported: false })
    }

    async fn start_container(cluster: &Cluster, order: &Order) -> Result<Session> {
        let Cluster { site, docker, .. } = cluster;
        // A node agent's image and rights are what the injector needs. By identifier: the name may belong to another version.
        let node = cluster.with_role(Role::Node).next().context("the cluster has no node")?;
        let agent = docker.inspect_container(&node.container, None).await?;
        let mounted = agent.mounts.into_iter().flatten().find(|mount| mount.destination.as_deref() == Some(MOUNT));
        let labelled = agent.config.and_then(|config| config.labels?.remove(balsa_cluster::owner::STATE));
        let folder = mounted.and_then(|mount| mount.source).or(labelled).map_or_else(|| site.state.clone(), PathBuf::from);
        let text = serde_json::to_string(&Order { folder, ..order.clone() })?;
        let host = HostConfig {
            // The TUN device.
            device_cgroup_rules: Some(vec!["c 10:200 rwm".to_owned()]),
            // For the targets' network settings in /proc/sys.
            readonly_paths: Some(Vec::new()),
            ..like_an_agent()
        };
        let labels = [INJECTOR, (POD_CLUSTER, &site.name), (ORDER, &text)];
        let body = helper(&agent.image.unwrap_or_default(), &["inject", &text], &labels, host);
        Ok(Session::start(docker, Some(format!("{}-fault-{}", site.name, order.id)), body).await?)
    }

    async fn has_exited(&self) -> bool {
        match self.cluster.docker.inspect_container(&self.session.id, None).await {
            Ok(found) => found.state.and_then(|state| state.running) == Some(false),
            Err(error) => matches!(error, DockerResponseServerError { status_code: 404, .. }),
        }
    }

    async fn reply(&mut self) -> Result<Reply> {
        let program = &self.cluster.site.program;
        let remedy = format!("run `{program} fault heal`, or `{program} up` if the cluster is of an older version");
        let read = timeout_at(self.deadline.into(), self.session.read()).await.unwrap_or(Ok(None));
        if let Some(reply) = read.with_context(|| format!("the injector failed: {remedy}"))? {
            self.has_reported |= matches!(reply, Reply::Effect(_));
            return Ok(reply);
        }
        // A restart of the engine ends the connection, but neither the injector nor its deadline.
        let is_connected = self.cluster.docker.ping().await.is_ok();
        ensure!(self.has_reported && !is_connected, "the injector ended without a reply: {remedy}");
        let left = self.deadline.saturating_duration_since(Instant::now());
        retry(left, async || {
            self.has_exited().await.then_some(Reply::Healed).with_context(|| format!("the injector does not exit: {remedy}"))
        })
        .await
    }

    /// Waits for the measurement; the fault goes on.
    pub async fn measurement(&mut self) -> Result<String> {
        loop {
            match self.reply().await? {
                Reply::Started | Reply::Folders(_) => {}
                Reply::Effect(Effect::Measured(text)) => return Ok(text),
                Reply::Effect(Effect::Skipped(reason)) => bail!(Unsupported(reason)),
                Reply::Effect(Effect::Failed(reason)) => bail!(reason),
                Reply::Healed => bail!("it was healed before it took effect"),
            }
        }
    }
}

impl Nemesis<'_> {
    /// Injects a fault and returns when it is healed. `draw` decides random targets.
    pub async fn inject(&self, fault: &Fault, draw: usize) -> Vec<Injection> {
        if fault.kind != Kind::HuntLeader {
            return vec![self.inject_once(fault, draw).await];
        }
        // Each kill has its own injector; this one lets `fault list` and `fault heal` reach the hunt between them.
        let order = Order { duration: fault.duration(), ..Order::new(fault.to_string(), Action::Wait, Vec::new()) };
        let hunt = Injector::start(self.cluster, &order).await;
        let (end, mut kills) = (Instant::now() + fault.duration(), Vec::new());
        loop {
            let next = Instant::now() + fault.every();
            kills.push(self.inject_once(fault, draw).await);
            if next.max(Instant::now()) >= end {
                return kills;
            }
            tokio::time::sleep_until(next.into()).await;
            match &hunt {
                Ok(hunt) if !hunt.has_exited().await => {}
                _ => return kills,
            }
        }
    }

    async fn inject_once(&self, fault: &Fault, draw: usize) -> Injection {
        let effect = Effect::Failed("it was healed before it took effect".to_owned());
        let mut injection = Injection { kind: fault.kind, label: fault.to_string(), from: self.clock.now(), to: 0, effect };
        let result = match fault.kind {
            Kind::EngineRestart => self.restart_engine().await.map(|text| announce(&mut injection, Effect::Measured(text))),
            _ => self.follow(fault, draw, &mut injection).await,
        };
        if let Err(error) = result {
            announce(&mut injection, error.into());
        }
        Injection { to: self.clock.now(), ..injection }
    }

    async fn follow(&self, fault: &Fault, draw: usize, injection: &mut Injection) -> Result<()> {
        let targets = fault.target().resolve(self.cluster, self.namespace, draw).await?;
        if !matches!(fault.target(), Target::Named(_) | Target::Pod(_) | Target::Chosen(_, Choice::All)) {
            injection.label = format!("{fault} ({})", names(&targets));
        }
        let peers = self.peers(fault, &targets, draw).await?;
        if fault.from.is_some() {
            injection.label += &format!(" from {}", names(&peers));
        }
        let order = Order::new(injection.label.clone(), Action::Fault(fault.kind), targets);
        let order = Order { peers, amount: fault.amount(), duration: fault.duration(), ..order };
        let mut injector = Injector::start(self.cluster, &order).await?;
        loop {
            match injector.reply().await? {
                Reply::Started => injection.from = self.clock.now(),
                Reply::Effect(effect) => announce(injection, effect),
                Reply::Folders(_) => {}
                Reply::Healed => return Ok(()),
            }
        }
    }

    /// The other side of a network fault. A store is cut from the other stores only, so that clients can ask it for stale data.
    async fn peers(&self, fault: &Fault, targets: &[Process], draw: usize) -> Result<Vec<Process>> {
        if !fault.kind.is_network() && fault.kind != Kind::NodeLost {
            return Ok(Vec::new());
        }
        let some_stores =
            targets.len() < self.cluster.stores.len() && targets.iter().all(|target| target.role() == Some(Role::Store));
        let usual = Target::Chosen(some_stores.then_some(Role::Store), Choice::All);
        let mut peers = fault.from.as_ref().unwrap_or(&usual).resolve(self.cluster, self.namespace, draw / 64).await?;
        peers.retain(|peer| !targets.contains(peer));
        ensure!(!peers.is_empty(), "the target and its peers are the same processes");
        Ok(peers)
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

fn announce(injection: &mut Injection, effect: Effect) {
    crate::report::progress(format_args!("{:>7}  {}: {effect}", crate::report::seconds(injection.from), injection.label));
    injection.effect = effect;
}

/// The cgroups and folders that pods have on the engine's machine.
pub async fn folders_of_pods(cluster: &Cluster) -> Result<Vec<PathBuf>> {
    let mut injector = Injector::start(cluster, &Order::new("list".to_owned(), Action::List, Vec::new())).await?;
    loop {
        match injector.reply().await? {
            Reply::Started => {}
            Reply::Folders(folders) => return Ok(folders),
            Reply::Effect(effect) => bail!("{effect}"),
            Reply::Healed => bail!("the injector listed nothing"),
        }
    }
}

async fn injectors(cluster: &Cluster) -> Result<Vec<ContainerSummary>> {
    cluster.containers(&[INJECTOR, (POD_CLUSTER, &cluster.site.name)]).await
}

/// The faults that are in effect, whoever has started them.
pub async fn active(cluster: &Cluster) -> Result<Vec<Order>> {
    let all = injectors(cluster).await?;
    let orders = all.iter().filter(|found| is_running(found)).filter_map(|found| serde_json::from_str(label(found, ORDER)).ok());
    Ok(orders.filter(|order: &Order| order.action != Action::List).collect())
}

/// Ends all faults, also those of an injector that was killed. Returns a sentence.
pub async fn heal(cluster: &Cluster) -> Result<String> {
    let active = active(cluster).await?.len();
    retry(Duration::from_secs(15), async || {
        let all = injectors(cluster).await?;
        for (id, state) in all.iter().filter_map(|injector| injector.id.as_ref().zip(injector.state)) {
            if state == ContainerSummaryStateEnum::CREATED {
                force_remove(&cluster.docker, id).await?;
            } else {
                // It may have exited meanwhile.
                cluster.docker.kill_container(id, Some(KillContainerOptionsBuilder::default().signal("TERM").build())).await.ok();
            }
        }
        ensure!(!all.iter().any(is_running), "an injector does not exit: see `docker ps --filter label={}`", INJECTOR.0);
        Ok(())
    })
    .await?;
    let order = Order::new("heal".to_owned(), Action::Heal, cluster.processes.clone());
    Ok(format!("{active} active faults ended; {}", Injector::start(cluster, &order).await?.measurement().await?))
}
