//! What the process does for the node as a whole, beside its pods: its groups, eviction, reclaiming, static pods, and
//! the end of the machine. It starts these parts and decides nothing.

pub mod agent;
pub mod evictor;
pub mod reclaimer;
pub mod senses;
pub mod shutdown;
pub mod static_pods;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use balsa_client::events::EventType;
use balsa_client::informer::Informer;
use balsa_process::lock::Mutex;
use balsa_process::tasks::Tasks;
use k8s_openapi::api::core::v1::Pod;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::config::{Config, Engine};
use crate::eviction::signal::Signal;
use crate::node::facts::Machine;
use crate::node::allocatable;
use crate::runtime::Runtime;
use crate::settings::Settings;
use crate::static_pods::statics::Statics;
use crate::upkeep::agent::NodeAgent;
use crate::upkeep::evictor::Evictor;
use crate::upkeep::reclaimer::Reclaimer;
use crate::upkeep::senses::NodeSenses;
use crate::upkeep::static_pods::{Files, Mirrors};

/// Between two settings of the groups' limits.
const GROUPS: Duration = Duration::from_secs(60);

/// What these parts need.
pub(crate) struct Upkeep {
    /// The node's own affairs.
    pub(crate) agent: Arc<NodeAgent>,
    /// The engine.
    pub(crate) runtime: Arc<dyn Runtime>,
    /// The machine as it is reported.
    pub(crate) machine: Machine,
    /// What a person decided.
    pub(crate) settings: Settings,
}

impl Upkeep {
    /// Starts all parts; gives the node's own pods, for the manager.
    pub(crate) fn spawn(
        self,
        config: &Config,
        pods: &Informer<Pod>,
        tasks: &mut Tasks,
        stop: &CancellationToken,
    ) -> Statics {
        let statics = self.statics(config, pods, tasks, stop);
        // A fake engine has nothing that could run low.
        if config.runtime == Engine::Fake {
            return statics;
        }
        let reclaimer = Arc::new(Reclaimer::new(self.agent.shared.clone(), self.settings.images));
        let (agent, own, until) = (self.agent.clone(), reclaimer.clone(), stop.clone());
        tasks.spawn("image-gc", async move { own.run(&agent, until).await });
        let watches_cpu = self.settings.eviction.thresholds.iter().any(|threshold| threshold.signal == Signal::CpuAvailable);
        let senses = NodeSenses {
            runtime: self.runtime.clone(),
            layout: self.agent.shared.layout.clone(),
            state_dir: config.state_dir.clone(),
            memory: self.machine.memory,
            own_memory: config.memory.is_some(),
            pods_memory: allocatable::pods_memory(&self.machine, &self.settings),
            watches_cpu,
            reclaimer,
            cpu: Mutex::default(),
        };
        let evictor = Evictor::new(self.settings.eviction.clone(), senses, self.agent.clone());
        let until = stop.clone();
        tasks.spawn("eviction", async move { evictor.run(until).await });
        let until = stop.clone();
        tasks.spawn("node-cgroups", async move { self.keep_groups(until).await });
        statics
    }

    fn statics(
        &self,
        config: &Config,
        pods: &Informer<Pod>,
        tasks: &mut Tasks,
        stop: &CancellationToken,
    ) -> Statics {
        let Some(path) = self.settings.static_pod_path.clone() else { return Statics::none() };
        // The container that `up` gives to an agent has no files of the user's, so the path is the node's or the machine's.
        let is_in_container = config.state_mount.is_some() || !config.holder.is_empty();
        let path = match &self.agent.shared.storage.files {
            Some(files) => files.path(path),
            None if is_in_container && !path.exists() => crate::runtime::host::on_host(&path),
            None => path,
        };
        let mut files = Files::new(path, config.node_name.clone(), self.settings.file_check);
        // Known before anything is taken for an orphan.
        let (sender, receiver) = watch::channel(files.read().unwrap_or_default());
        let mirrors = Mirrors {
            client: self.agent.client.clone(),
            shown: pods.clone(),
            shared: self.agent.shared.clone(),
            files,
            pods: sender,
        };
        let until = stop.clone();
        tasks.spawn("static-pods", async move { mirrors.run(until).await });
        Statics::new(receiver)
    }

    /// Holds the node's groups to their limits, as pods come and go.
    async fn keep_groups(self, stop: CancellationToken) {
        let mut enforced: Option<bool> = None;
        loop {
            let group = allocatable::group(&self.machine, &self.settings, &self.agent.shared.active());
            let limited = self.settings.enforce_pods;
            match self.runtime.shape_node(&group).await {
                Ok(()) if enforced != Some(true) && limited => {
                    let text = "Updated Node Allocatable limit across pods";
                    self.agent.event(EventType::Normal, "NodeAllocatableEnforced", text);
                    enforced = Some(true);
                }
                Ok(()) => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot set node cgroup limits, retrying");
                    if enforced != Some(false) {
                        let text = format!("Failed to update Node Allocatable Limits: {error}");
                        self.agent.event(EventType::Warning, "FailedNodeAllocatableEnforcement", &text);
                    }
                    enforced = Some(false);
                }
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(GROUPS) => {}
            }
        }
    }
}

/// Waits until the process is asked to stop, and passes it on. Where the machine goes down, pods end first; the process
/// then stays and says that its node is not ready, until it is stopped or the machine is off.
pub(crate) async fn stop_when_asked(
    agent: &NodeAgent,
    shutdown_on_term: bool,
    asked: CancellationToken,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    // A simulated machine has no signals.
    if balsa_process::simulation::current().is_some() {
        stop.cancelled().await;
        return Ok(());
    }
    let power = SignalKind::from_raw(nix::sys::signal::Signal::SIGPWR as i32);
    let mut power = signal(power).context("cannot install the SIGPWR handler")?;
    let enabled = !agent.settings.shutdown.is_empty();
    tokio::select! {
        () = stop.cancelled() => return Ok(()),
        () = asked.cancelled() => {
            if shutdown_on_term && enabled {
                shutdown::carry_out(agent).await;
            }
        }
        Some(()) = power.recv(), if enabled => {
            shutdown::carry_out(agent).await;
            tokio::select! {
                () = stop.cancelled() => {}
                () = asked.cancelled() => {}
            }
        }
    }
    stop.cancel();
    Ok(())
}

#[cfg(test)]
mod tests;
