//! The tool's side of a fault: resolves its targets, starts an injector, and follows its replies.

use std::collections::HashMap;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_checks::record::Micros;
use bollard::errors::Error::DockerResponseServerError;
use bollard::models::{ContainerCreateBody, ContainerSummaryStateEnum, DeviceMapping, HostConfig};
use bollard::query_parameters::{CreateContainerOptionsBuilder, RemoveContainerOptions};
use serde::Serialize;
use tokio::time::sleep;

use crate::cluster::{Cluster, POD_CLUSTER, PROJECT, Process, is_running, label, retry};
use crate::fault::{Fault, Kind};
use crate::inject::{TUN, Unsupported, engine};
use crate::target::{Choice, Role, Target, names};
use crate::ticket::{self, Action, Effect, Order, Reply, Ticket};
use crate::workload::Clock;

/// The label of injectors' containers.
const INJECTOR: (&str, &str) = ("balsa.injector", "true");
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
    ticket: Ticket,
    container: Option<String>,
    deadline: Instant,
}

impl<'a> Injector<'a> {
    pub async fn start(cluster: &'a Cluster, order: &Order) -> Result<Self> {
        let ticket = Ticket::issue(&cluster.folder(), order)?;
        let mut injector = Self { cluster, ticket, container: None, deadline: Instant::now() + order.duration + GRACE };
        if order.action == Action::Fault(Kind::EngineRestart) && engine::own_pid(&cluster.site.state).is_some() {
            // An engine cannot be started from one of its containers.
            let mut command = tokio::process::Command::new(std::env::current_exe()?);
            command.arg("inject").arg(&injector.ticket.path).process_group(0);
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        } else {
            injector.container = Some(injector.start_container().await.context("cannot start the injector's container")?);
        }
        Ok(injector)
    }

    async fn start_container(&self) -> Result<String> {
        let Cluster { site, docker, .. } = self.cluster;
        let ticket = Path::new("/chaos").join(self.ticket.path.file_name().unwrap_or_default());
        let labels = [INJECTOR, (POD_CLUSTER, &site.name)].map(|(name, value)| (name.to_owned(), value.to_owned()));
        // A node agent's image and capabilities are what the injector needs. By identifier: the name may belong to another version.
        let node = self.cluster.with_role(Role::Node).next().context("the cluster has no node")?;
        let agent = docker.inspect_container(&node.container, None).await?;
        let HostConfig { cap_add, security_opt, .. } = agent.host_config.unwrap_or_default();
        let tun = DeviceMapping {
            path_on_host: Some(TUN.to_owned()),
            path_in_container: Some(TUN.to_owned()),
            cgroup_permissions: Some("rw".to_owned()),
        };
        let body = ContainerCreateBody {
            image: agent.image,
            entrypoint: Some(vec!["/balsa".to_owned(), "inject".to_owned(), ticket.display().to_string()]),
            labels: Some(HashMap::from(labels)),
            host_config: Some(HostConfig {
                cap_add,
                security_opt,
                devices: Path::new(TUN).exists().then(|| vec![tun]),
                // For the targets' network settings in /proc/sys.
                readonly_paths: Some(Vec::new()),
                auto_remove: Some(true),
                pid_mode: Some("host".to_owned()),
                network_mode: Some("none".to_owned()),
                binds: Some(vec![format!("{}:/chaos", self.cluster.folder().display())]),
                ..HostConfig::default()
            }),
            ..ContainerCreateBody::default()
        };
        let options = CreateContainerOptionsBuilder::default().name(&format!("{}-fault-{}", site.name, self.ticket.id())).build();
        let id = docker.create_container(Some(options), body).await?.id;
        docker.start_container(&id, None).await?;
        Ok(id)
    }

    async fn has_exited(&self) -> bool {
        let Some(id) = &self.container else { return false };
        matches!(self.cluster.docker.inspect_container(id, None).await, Err(DockerResponseServerError { status_code: 404, .. }))
    }

    async fn reply(&mut self) -> Result<Reply> {
        let program = &self.cluster.site.program;
        for round in (1..=40).cycle() {
            let is_lost = Instant::now() > self.deadline || (round == 40 && self.has_exited().await);
            match self.ticket.next_reply()? {
                Some(reply) => return Ok(reply),
                None if is_lost => break,
                None => sleep(Duration::from_millis(25)).await,
            }
        }
        bail!(
            "the injector ended without a reply: run `{program} fault heal`, or `{program} up` if the cluster is of an older version"
        )
    }

    /// Waits for the measurement; the fault goes on.
    pub async fn measurement(&mut self) -> Result<String> {
        loop {
            match self.reply().await? {
                Reply::Started => {}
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
            if !hunt.as_ref().is_ok_and(|hunt| ticket::is_held(&hunt.ticket.path)) {
                return kills;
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
        let is_default = site.socket.canonicalize().ok() == Path::new("/var/run/docker.sock").canonicalize().ok();
        let Some(old) = engine::pid().filter(|_| is_managed && is_default) else {
            bail!(Unsupported(
                "the engine is neither systemd's docker.service nor was it started by `up` for this cluster".to_owned()
            ));
        };
        let (began, order) =
            (Instant::now(), Order::new("engine-restart".to_owned(), Action::Fault(Kind::EngineRestart), Vec::new()));
        Injector::start(self.cluster, &order).await?.measurement().await?;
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

/// Ends all faults, also those of an injector that was killed. Returns a sentence.
pub async fn heal(cluster: &Cluster) -> Result<String> {
    let active = ticket::active(&cluster.folder()).len();
    for path in ticket::list(&cluster.folder()) {
        std::fs::remove_file(path).ok();
    }
    retry(Duration::from_secs(15), async || {
        for injector in cluster.containers(&[INJECTOR, (POD_CLUSTER, &cluster.site.name)]).await? {
            ensure!(!is_running(&injector), "an injector does not exit: see `docker ps --filter label={}`", INJECTOR.0);
            if let (Some(id), Some(ContainerSummaryStateEnum::CREATED)) = (&injector.id, injector.state) {
                cluster.docker.remove_container(id, None::<RemoveContainerOptions>).await?;
            }
        }
        Ok(())
    })
    .await?;
    let order = Order::new("heal".to_owned(), Action::Heal, cluster.processes.clone());
    Ok(format!("{active} active faults ended; {}", Injector::start(cluster, &order).await?.measurement().await?))
}
