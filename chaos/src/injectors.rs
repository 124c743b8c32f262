//! The injectors' containers: starts one and reads its replies; lists them; ends them all.

use std::fs::{File, TryLockError};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_cluster::containers::faults::INJECTOR;
use balsa_cluster::definition::layout::MOUNT;
use balsa_cluster::docker::engine::force_remove;
use balsa_cluster::docker::session::{Session, helper, like_an_agent, with_all_devices};
use balsa_rest::drain::Drain;
use bollard::models::{ContainerSummary, ContainerSummaryStateEnum, HostConfig, HostConfigCgroupnsModeEnum};
use bollard::query_parameters::KillContainerOptionsBuilder;
use k8s_openapi::api::core::v1::Node;
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout_at;

use crate::cluster::{Cluster, POD_CLUSTER, Process, Role, is_running, is_sandbox, label, retry};
use crate::order::{Action, Effect, Order, Reply, Sides, Update};
use crate::unsupported::Unsupported;

/// The label with an injector's order.
const ORDER: &str = "balsa.order";
/// How much longer than its fault an injector may take.
pub const GRACE: Duration = Duration::from_secs(120);

/// `heal` removes all that faults have made, so no fault may start meanwhile. They lock a folder that every cluster has, which needs
/// no right to write. The web page goes on without the lock if it lacks the folder.
async fn await_turn(cluster: &Cluster, lock: fn(&File) -> Result<(), TryLockError>) -> Option<File> {
    let folder = File::open(cluster.site.state.join("pki")).ok()?;
    let is_taken = || matches!(lock(&folder), Err(TryLockError::WouldBlock));
    retry(GRACE, async || (!is_taken()).then_some(()).context("it is taken")).await.ok()?;
    Some(folder)
}

/// A running injector. Dropping it ends the fault.
pub struct Injector<'a> {
    cluster: &'a Cluster,
    pub session: Session,
    sides: Sides,
    deadline: Instant,
    has_reported: bool,
    is_prolonged: bool,
}

impl<'a> Injector<'a> {
    pub async fn start(cluster: &'a Cluster, order: &Order) -> Result<Self> {
        let _turn =
            if matches!(order.action, Action::Fault(_)) { await_turn(cluster, File::try_lock_shared).await } else { None };
        let session = Self::start_container(cluster, order).await.context("cannot start the injector's container")?;
        let deadline = Instant::now() + order.duration + GRACE;
        Ok(Self { cluster, session, sides: order.sides.clone(), deadline, has_reported: false, is_prolonged: false })
    }

    async fn start_container(cluster: &Cluster, order: &Order) -> Result<Session> {
        let Cluster { site, docker, .. } = cluster;
        // A node agent's image and rights are what the injector needs. By identifier: the name may belong to another version.
        let node = cluster.with_role(Role::Node).next().map(|node| node.container.clone());
        let node = node.or_else(|| Some(site.machines.as_ref()?.container(balsa_cluster::definition::machine::AGENT)));
        let agent = docker.inspect_container(&node.context("the cluster has no node")?, None).await?;
        let mounted = agent.mounts.into_iter().flatten().find(|mount| mount.destination.as_deref() == Some(MOUNT));
        let mut of_agent = agent.config.and_then(|config| config.labels).unwrap_or_default();
        let labelled = of_agent.remove(balsa_cluster::definition::owner::STATE);
        let folder = mounted.and_then(|mount| mount.source).or(labelled).map_or_else(|| site.state.clone(), PathBuf::from);
        let text = serde_json::to_string(&Order { folder, subnet: cluster.subnet.clone(), ..order.clone() })?;
        let host = HostConfig {
            // For the paths of the targets' cgroups.
            cgroupns_mode: Some(HostConfigCgroupnsModeEnum::HOST),
            ..like_an_agent(of_agent.get(balsa_cluster::definition::owner::ROOT).is_some_and(|source| source == "/"))
        };
        let labels = [INJECTOR, (POD_CLUSTER, &site.name), (ORDER, &text)];
        let body = helper(&agent.image.unwrap_or_default(), &["inject", &text], &labels, with_all_devices(host));
        Ok(Session::start(docker, Some(format!("{}-fault-{}", site.name, order.id)), body).await?)
    }

    /// Tells it the processes that its fault is about now.
    pub async fn update(&mut self, sides: &Sides) {
        if self.sides != *sides {
            self.sides = sides.clone();
            self.send(&Update::Sides(sides.clone())).await;
        }
    }

    /// Tells it whether to keep its fault when the time is over.
    pub async fn prolong(&mut self, is_prolonged: bool) {
        if self.is_prolonged != is_prolonged {
            self.is_prolonged = is_prolonged;
            self.send(&Update::Prolonged(is_prolonged)).await;
        }
    }

    async fn send(&mut self, update: &Update) {
        // If it has exited, its replies say why.
        self.session.input.write_all(format!("{}\n", serde_json::json!(update)).as_bytes()).await.ok();
        self.session.input.flush().await.ok();
    }

    pub async fn has_exited(&self) -> bool {
        self.cluster.has_exited(&self.session.id).await
    }

    /// Cancel safe.
    pub async fn reply(&mut self) -> Result<Reply> {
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
                Reply::Effect(Effect::Measured(text)) => return Ok(text),
                Reply::Effect(Effect::Skipped(reason)) => bail!(Unsupported(reason)),
                Reply::Effect(Effect::Failed(reason)) => bail!(reason),
                Reply::Healed => bail!("it was healed before it took effect"),
                _ => {}
            }
        }
    }
}

/// The cgroups and folders that pods have on the engine's machine.
pub async fn folders_of_pods(cluster: &Cluster) -> Result<Vec<PathBuf>> {
    let mut injector = Injector::start(cluster, &Order::new("list".to_owned(), Action::List, Vec::new())).await?;
    loop {
        match injector.reply().await? {
            Reply::Folders(folders) => return Ok(folders),
            Reply::Effect(effect) => bail!("{effect}"),
            Reply::Healed => bail!("the injector listed nothing"),
            _ => {}
        }
    }
}

/// The containers of the injectors with a fault, with their orders.
async fn injectors(cluster: &Cluster) -> Result<Vec<(ContainerSummary, Order)>> {
    let all = cluster.containers(&[INJECTOR, (POD_CLUSTER, &cluster.site.name)]).await?;
    let all = all.into_iter().filter_map(|found| serde_json::from_str(label(&found, ORDER)).ok().map(|order| (found, order)));
    Ok(all
        .filter(|(found, order): &(_, Order)| {
            !is_running(found) || !matches!(order.action, Action::List | Action::Probe | Action::Stop)
        })
        .collect())
}

/// The faults that are in effect, also those of other commands.
pub async fn active(cluster: &Cluster) -> Result<Vec<Order>> {
    Ok(injectors(cluster).await?.into_iter().filter(|(found, _)| is_running(found)).map(|(_, order)| order).collect())
}

/// What [`heal`] has done.
pub struct Healed {
    pub ended: Vec<Order>,
    /// Also says what killed injectors had left.
    pub sentence: String,
}

/// Ends all faults, also those of an injector that was killed.
pub async fn heal(cluster: &Cluster) -> Result<Healed> {
    let _turn = await_turn(cluster, File::try_lock).await;
    let ended = active(cluster).await?;
    retry(Duration::from_secs(15), async || {
        let all = injectors(cluster).await?;
        for (id, state) in all.iter().filter_map(|(injector, _)| injector.id.as_ref().zip(injector.state)) {
            if state == ContainerSummaryStateEnum::CREATED {
                force_remove(&cluster.docker, id).await?;
            } else {
                // It may have exited meanwhile.
                cluster.docker.kill_container(id, Some(KillContainerOptionsBuilder::default().signal("TERM").build())).await.ok();
            }
        }
        ensure!(
            !all.iter().any(|(injector, _)| is_running(injector)),
            "an injector does not exit: see `docker ps --filter label={}`",
            INJECTOR.0
        );
        Ok(())
    })
    .await?;
    // Not those that the user has paused: the engine does not list them as running.
    let pods = cluster.containers(&[(POD_CLUSTER, &cluster.site.name)]).await?;
    let pods = pods.iter().filter(|found| is_running(found) && !label(found, "balsa.pod.name").is_empty()).map(|found| {
        let id = found.id.clone().unwrap_or_default();
        let (container, network) = if is_sandbox(found) { (String::new(), id) } else { (id, String::new()) };
        Process { container, network, node: Some(String::new()), ..Process::default() }
    });
    // The injector of an older cluster reads only the order. The list of all pods is too long for an argument.
    let mut injector = Injector::start(cluster, &Order::new("heal".to_owned(), Action::Heal, cluster.processes.clone())).await?;
    injector.update(&Sides { targets: pods.collect(), peers: Vec::new() }).await;
    let left = injector.measurement().await?;
    let mut uncordoned = String::new();
    for node in cluster.list::<Node>("").await.unwrap_or_default() {
        if Drain::Fault.mark(&node).is_some() {
            Drain::Fault.uncordon(&cluster.writer(), &node).await?;
            uncordoned += &format!("; {} is uncordoned", node.metadata.name.unwrap_or_default());
        }
    }
    let sentence = format!("{} ended; {left}{uncordoned}", balsa_checks::counted(ended.len(), "active fault"));
    Ok(Healed { ended, sentence })
}
