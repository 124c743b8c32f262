//! Hollow nodes: many in one process, with containers that exist in memory only. For the benchmarks of the scheduler, the
//! controllers and the API server.
//!
//! Everything between the API and the engine is the real agent's: admission, one worker per pod with the same planner and
//! statuses, events, leases. What is different: one watch for the pods of all nodes (`deal`), one list of all nodes,
//! one clock for all heartbeats (`rounds`), the engine is the fake one and is listed seldom, since it loses no event.
//! Nothing serves logs or exec: the port that their Node objects name is 0. What a node looks like is in [`shape`].
//!
//! Pods of nodes that an earlier process played are started again, as after a reboot of their nodes.

mod deal;
mod rounds;
pub mod shape;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use balsa_client::events::EventRecorder;
use balsa_client::informer::{Change, Informer, Scope, Subscription};
use balsa_client::{Client, ClientConfig};
use balsa_process::lock::Mutex;
use balsa_process::tls::TlsFiles;
use balsa_process::tasks::Tasks;
use balsa_process::task::JoinSet;
use k8s_openapi::api::core::v1::{Node, Pod, Service};
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use self::shape::Shape;
use crate::api::RealApi;
use crate::config::{Config, Watches};
use crate::env::files::Dns;
use crate::node::facts::Machine;
use crate::pod::manager::Manager;
use crate::pod::shared::{Facts, Shared};
use crate::pod::observed::NodeFacts;
use crate::pod::restart::Limits;
use crate::pod::source::PodSource;
use crate::runtime::fake::{FakeConfig, FakeRuntime, Pool};
use crate::run::{first_facts, labels};
use crate::settings::Settings;
use crate::upkeep::agent::{NodeAgent, Standing};
use crate::volume::Layout;

/// Nodes that share a connection: a server takes a bounded number of streams on each, and a watch is one.
const PER_CONNECTION: usize = 500;
/// Changes that wait for one node.
const QUEUE: usize = 64;
/// Between two renewals of a node's lease, as the kubelet's.
const LEASE_PERIOD: Duration = Duration::from_secs(10);
/// Between two looks at a node's object. Nothing about a hollow node changes by itself.
const STATUS_PERIOD: Duration = Duration::from_secs(60);
/// Between two listings of a node's fake engine.
const RELIST: Duration = Duration::from_secs(120);
/// After a failed registration.
const RETRY: Duration = Duration::from_secs(1);

/// One node.
struct Hollow {
    agent: NodeAgent,
    standing: tokio::sync::Mutex<Standing>,
    /// There is a Node object and a lease.
    registered: AtomicBool,
}

impl Hollow {
    /// Until the node is registered and has a lease.
    async fn register(&self, stop: &CancellationToken) {
        let mut standing = self.standing.lock().await;
        while !stop.is_cancelled() {
            let done = async {
                self.agent.report(&mut standing).await?;
                self.agent.renew(&mut standing).await
            };
            match done.await {
                Ok(()) => return self.registered.store(true, Ordering::Relaxed),
                Err(error) => tracing::warn!(node = self.agent.name, %error, "cannot register node, retrying"),
            }
            tokio::select! {
                () = stop.cancelled() => {}
                () = tokio::time::sleep(RETRY) => {}
            }
        }
    }

    async fn renew(&self) {
        if !self.registered.load(Ordering::Relaxed) {
            return;
        }
        if let Err(error) = self.agent.renew(&mut *self.standing.lock().await).await {
            tracing::warn!(node = self.agent.name, %error, "cannot renew node lease, retrying");
        }
    }

    async fn report(&self) {
        if !self.registered.load(Ordering::Relaxed) {
            return;
        }
        if let Err(error) = self.agent.report(&mut *self.standing.lock().await).await {
            tracing::warn!(node = self.agent.name, %error, "cannot update node status, retrying");
        }
    }
}

/// What all nodes of the process share.
struct Common<'a> {
    config: &'a Config,
    settings: Settings,
    clients: Vec<Client>,
    events: Vec<EventRecorder>,
    nodes: Informer<Node>,
    services: Informer<Service>,
    dns: Dns,
    machine: Machine,
    labels: BTreeMap<String, String>,
}

impl<'a> Common<'a> {
    fn new(config: &'a Config, count: u32, stop: &CancellationToken) -> anyhow::Result<Self> {
        let identity = config.tls.as_ref().map(TlsFiles::load).transpose().context("cannot load the TLS identity")?;
        let connections = (count as usize).div_ceil(PER_CONNECTION);
        let client = || {
            Client::new(ClientConfig {
                apiservers: config.apiservers.clone(),
                identity: identity.clone(),
                component: "kubelet".to_owned(),
            })
        };
        // One more for the watches that all share.
        let mut clients = (0..=connections).map(|_| client()).collect::<anyhow::Result<Vec<_>>>().context("invalid --apiservers")?;
        let watching = clients.pop().context("no client")?;
        let machine = shape::machine(config.cpus, config.memory);
        let settings = config.settings()?;
        Ok(Self {
            config,
            events: clients.iter().map(|client| EventRecorder::new(client.clone(), "kubelet", "")).collect(),
            nodes: Informer::start(watching.clone(), Scope::all(), stop.clone()),
            services: Informer::start(watching, Scope::all(), stop.clone()),
            dns: first_facts(config, &settings, &machine, false).dns,
            settings,
            labels: labels(&config.node_labels),
            clients,
            machine,
        })
    }

    /// Node `number` and its manager.
    fn node(&self, number: u32, count: u32) -> (Hollow, Manager) {
        let Shape { name, address, first_pod_ip, pod_ips, labels } =
            shape::shape(&self.config.node_name, number, count, self.config.hollow_zones);
        let connection = number as usize / PER_CONNECTION;
        let (client, events) = (self.clients[connection].clone(), self.events[connection].on_host(name.clone()));
        let runtime = FakeRuntime::new(FakeConfig {
            pool: Pool { first: first_pod_ip, size: pod_ips },
            has_every_image: true,
            ..FakeConfig::default()
        });
        let restarts = Limits::with_max(self.settings.longest_restart);
        let node = NodeFacts {
            name: name.clone(),
            host_ips: vec![address],
            runtime: "fake".to_owned(),
            network_problem: None,
            restarts,
        };
        let memory_bytes = i64::try_from(self.machine.memory).unwrap_or(i64::MAX);
        let facts = Facts { node, dns: self.dns.clone(), memory_bytes, ..Facts::default() };
        let api = Arc::new(RealApi::new(client.clone(), events.clone(), self.services.cache()));
        let mut shared = Shared::new(Arc::new(runtime), api, Layout::new(&self.config.state_dir), true, facts);
        shared.relist_after = RELIST;
        let shared = Arc::new(shared);
        let agent = NodeAgent {
            shared: shared.clone(),
            client,
            events,
            nodes: self.nodes.clone(),
            network: None,
            name,
            addresses: vec![address],
            port: 0,
            settings: self.settings.clone(),
            machine: self.machine.clone(),
            labels: labels.into_iter().chain(self.labels.clone()).collect(),
            taints: Vec::new(),
            changed: Notify::new(),
            network_problem: Mutex::new(None),
        };
        (Hollow { agent, standing: tokio::sync::Mutex::default(), registered: AtomicBool::new(false) }, Manager::new(shared))
    }
}

/// Plays `count` nodes until `stop`.
pub async fn run(config: &Config, count: u32, stop: CancellationToken) -> anyhow::Result<()> {
    let started = Instant::now();
    let common = Common::new(config, count, &stop)?;
    let shared = (config.hollow_watches == Watches::One).then(|| {
        let index = |pod: &Pod| vec![deal::node_of(pod).to_owned()];
        Informer::<Pod>::start_indexed(common.clients[0].clone(), Scope::fields("spec.nodeName!="), index, stop.clone())
    });
    let mut tasks = Tasks::new(&stop);
    let mut queues: BTreeMap<String, mpsc::Sender<Change<Pod>>> = BTreeMap::new();
    let mut all = Vec::new();
    for number in 0..count {
        let (node, manager) = common.node(number, count);
        let name = node.agent.name.clone();
        let source = match &shared {
            Some(informer) => {
                let (queue, dealt) = mpsc::channel(QUEUE);
                queues.insert(name.clone(), queue);
                PodSource::shared(informer.clone(), name, dealt)
            }
            None => {
                let own = Scope::fields(format!("spec.nodeName={name}"));
                PodSource::own(Informer::start(node.agent.client.clone(), own, stop.clone()))
            }
        };
        tasks.spawn("pod-manager", manager.run(source, stop.clone()));
        all.push(Arc::new(node));
    }
    let all: Arc<[Arc<Hollow>]> = all.into();
    if let Some(informer) = shared {
        tasks.spawn("pod-dispatch", deal::deal(informer.subscribe(), queues));
    }
    tasks.spawn("node-watch", show_objects(common.nodes.subscribe(), all.clone()));
    let (registering, known, until) = (all.clone(), common.nodes.clone(), stop.clone());
    tasks.spawn_finite("node-registration", async move {
        // An agent looks for its node among those that are known before it asks.
        tokio::select! {
            () = until.cancelled() => return,
            () = known.synced() => {}
        }
        register(&registering, &until).await;
        let seconds = started.elapsed().as_secs_f64();
        tracing::info!(nodes = registering.len(), seconds, "all hollow nodes are registered");
    });
    let beat = keep(&all, LEASE_PERIOD, &stop, |node| async move { node.renew().await });
    let look = keep(&all, STATUS_PERIOD, &stop, |node| async move { node.report().await });
    let (result, (), ()) = tokio::join!(tasks.join(), beat, look);
    result
}

/// Does `work` for each node once per period, until `stop`.
async fn keep<Work, Done>(all: &[Arc<Hollow>], period: Duration, stop: &CancellationToken, work: Work)
where
    Work: Fn(Arc<Hollow>) -> Done,
    Done: Future<Output = ()> + Send + 'static,
{
    rounds::rounds(all.len(), period, stop, |number| work(all[number].clone())).await;
}

/// Registers all, a bounded number at a time.
async fn register(all: &Arc<[Arc<Hollow>]>, stop: &CancellationToken) {
    const AT_ONCE: usize = 64;
    let mut working = JoinSet::new();
    for node in all.iter() {
        if working.len() >= AT_ONCE {
            working.join_next().await;
        }
        let (node, stop) = (node.clone(), stop.clone());
        working.spawn(async move { node.register(&stop).await });
    }
    while working.join_next().await.is_some() {}
}

/// Keeps what pods see of their Node objects as fresh as the watch.
async fn show_objects(mut changes: Subscription<Node>, all: Arc<[Arc<Hollow>]>) {
    let by_name: BTreeMap<&str, &Hollow> = all.iter().map(|node| (node.agent.name.as_str(), node.as_ref())).collect();
    while let Some(change) = changes.recv().await {
        let name = change.new.as_ref().and_then(|node| node.metadata.name.clone()).unwrap_or_default();
        if let (Some(hollow), Some(object)) = (by_name.get(name.as_str()), change.new) {
            hollow.agent.shared.set_facts(|facts| facts.object = object);
        }
    }
}
