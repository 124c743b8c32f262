//! The running cluster: its processes as the engine lists them, and connections to them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_api::cidr::Cidr;
pub use balsa_api::meta::collection;
use balsa_cluster::connect::access::Access;
pub use balsa_cluster::containers::summary::{POD_CLUSTER, is_running, is_sandbox, label};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::owner::Container;
use balsa_cluster::definition::owner::LACKS;
pub use balsa_cluster::definition::owner::{PROJECT, SERVICE};
pub use balsa_cluster::definition::role::Role;
use balsa_cluster::definition::shape::ZONE;
use balsa_cluster::docker::endpoint::Endpoint;
use balsa_cluster::docker::engine::Engine;
use balsa_engine::{Api, Lacks};
use balsa_process::tls;
use balsa_proto::etcd::etcdserverpb::maintenance_client::MaintenanceClient;
use balsa_proto::etcd::etcdserverpb::{MoveLeaderRequest, StatusRequest, StatusResponse};
use balsa_rest::{Client, Server};
use bollard::models::ContainerSummary;
use bollard::query_parameters::ListContainersOptionsBuilder;
use futures::future::join_all;
use k8s_openapi::ListableResource;
use k8s_openapi::api::core::v1::{Node, Service};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

/// The deadline of one request.
pub const TIMEOUT: Duration = Duration::from_secs(3);

/// The folder of chaos runs within a cluster's folder.
pub const RUNS: &str = balsa_cluster::disk::folder::CHAOS_RUNS;

/// Where a cluster is.
#[derive(Clone)]
pub struct Site {
    pub name: String,
    pub state: PathBuf,
    pub access: Access,
    /// The Docker Engine.
    pub endpoint: Endpoint,
    /// What the user types for this program: `balsa` or `cargo balsa`.
    pub program: String,
    /// Set if it has several machines.
    pub machines: Option<Layout>,
}

impl Site {
    pub fn of(layout: &Layout) -> Result<Self> {
        Ok(Self::at(layout, Access::open(layout)?, Engine::connect()?.endpoint))
    }

    pub fn at(layout: &Layout, access: Access, endpoint: Endpoint) -> Self {
        Self {
            name: layout.cluster.clone(),
            state: layout.state.clone(),
            access,
            endpoint,
            program: balsa_cluster::command().to_owned(),
            machines: layout.machine.as_ref().map(|_| layout.clone()),
        }
    }
}

/// Its processes share the machine's network, and the injectors run on one engine.
pub const ON_MACHINES: &str = "in a cluster of machines, only `fault kill`, `pause` and `delete` work, on the control-plane processes and pods of this machine";

/// A process of the cluster, or a container of a pod.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    pub name: String,
    /// Of a node with a name of its own: its service, such as `node2`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    pub container: String,
    /// The container that owns its network namespace.
    pub network: String,
    /// Of a pod: the container that owns the network namespace of its node.
    pub node: Option<String>,
    /// Addresses that it stands for besides its own, such as a node's pod ranges.
    #[serde(default)]
    pub ranges: Vec<String>,
    /// Of an API server that counts as a node: the container that owns that node's network namespace.
    #[serde(default)]
    pub gateway: Option<String>,
}

impl Process {
    pub fn role(&self) -> Option<Role> {
        Role::of(self.service.as_ref().unwrap_or(&self.name))
    }

    pub fn is_pod(&self) -> bool {
        self.node.is_some()
    }

    /// As a target of `fault`: `store1`, `pod:default/web`.
    pub fn target(&self) -> String {
        if self.is_pod() { format!("pod:{}", self.name) } else { self.name.clone() }
    }

    /// Without a pod's namespace.
    pub fn short_name(&self) -> &str {
        short_name(&self.name)
    }
}

pub fn short_name(full_name: &str) -> &str {
    full_name.rsplit('/').next().unwrap_or_default()
}

pub struct Cluster {
    pub site: Site,
    pub docker: Api,
    /// As `up` has measured it.
    pub lacks: Lacks,
    pub processes: Vec<Process>,
    /// The IPv4 subnet of its network, if an API server runs.
    pub subnet: Option<String>,
    /// The names of the nodes in each zone; empty if the API did not answer at the start.
    pub zones: BTreeMap<String, Vec<String>>,
    pub stores: Vec<(String, Channel)>,
    /// For the recording workload and for health checks: a request to one of these is never repeated.
    pub apiservers: Vec<(String, Server)>,
    /// Reads from whichever apiserver responds.
    pub api: Client,
    pub observer: Option<Channel>,
    /// The engine's identifiers of the commands that checks have started in pods, until they are seen to exit.
    pub execs: Mutex<BTreeSet<String>>,
}

/// The engine's filter for objects with all these labels.
pub fn label_filter(labels: &[(&str, &str)]) -> HashMap<&'static str, Vec<String>> {
    HashMap::from([("label", labels.iter().map(|(name, value)| format!("{name}={value}")).collect())])
}

fn as_container(found: &ContainerSummary) -> Container {
    let name = found.names.iter().flatten().next().map_or("", |name| name.trim_start_matches('/')).to_owned();
    let labels = found.labels.clone().into_iter().flatten().collect();
    Container { name, labels, command: found.command.clone().unwrap_or_default(), ..Container::default() }
}

/// See [`Container::process`].
pub fn process_name(found: &ContainerSummary) -> String {
    as_container(found).process().to_owned()
}

fn subnet(found: &ContainerSummary, network: &str) -> Option<String> {
    let own = found.network_settings.as_ref()?.networks.as_ref()?.get(network)?;
    Some(Cidr::new(own.ip_address.as_ref()?.parse().ok()?, own.ip_prefix_len?.try_into().ok()?)?.to_string())
}

/// Repeats an attempt until it succeeds; after `limit` its last error is returned.
pub async fn retry<T>(limit: Duration, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(250)).await,
            result => return result,
        }
    }
}

/// To a published port. While its container starts, Podman accepts connections there and never answers them.
fn channel(access: &Access, port: u16) -> Result<Channel> {
    let with_deadline = access.identity.tonic_client().timeout(Duration::from_secs(5));
    Ok(tls::endpoint("", &access.url(port), Some(&access.identity))?.tls_config(with_deadline)?.connect_lazy())
}

pub async fn status(store: &Channel) -> Option<StatusResponse> {
    let mut client = MaintenanceClient::new(store.clone());
    Some(timeout(Duration::from_millis(500), client.status(StatusRequest {})).await.ok()?.ok()?.into_inner())
}

/// The term in which a store claims to lead.
pub async fn leading_term(store: &Channel) -> Option<u64> {
    let StatusResponse { header, leader, raft_term, .. } = status(store).await?;
    header.is_some_and(|header| header.member_id == leader && header.raft_term == raft_term).then_some(raft_term)
}

/// The highest term in which a store claims to lead, and that store.
async fn leader_among(stores: &[(String, Channel)]) -> Option<(u64, String)> {
    let claim = async |(name, channel): &(String, Channel)| Some((leading_term(channel).await?, name.clone()));
    join_all(stores.iter().map(claim)).await.into_iter().flatten().max()
}

pub fn store_named<'a>(stores: &'a [(String, Channel)], name: &str) -> Result<&'a Channel> {
    let found = stores.iter().find(|(known, _)| known == name);
    found.map(|(_, channel)| channel).with_context(|| format!("the cluster has no store {name:?}"))
}

pub async fn transfer_leadership(stores: &[(String, Channel)], to: &str) -> Result<()> {
    let (_, leader) = leader_among(stores).await.context("the stores have no leader")?;
    let header = status(store_named(stores, to)?).await.and_then(|status| status.header).context("it does not respond")?;
    let request = MoveLeaderRequest { target_id: header.member_id };
    timeout(TIMEOUT, MaintenanceClient::new(store_named(stores, &leader)?.clone()).move_leader(request)).await??;
    Ok(())
}

impl Cluster {
    /// Knows only the engine.
    pub async fn connect(site: Site) -> Result<Self> {
        let docker = site.endpoint.connect().await?.with_timeout(Duration::from_secs(60));
        Ok(Self {
            site,
            docker,
            lacks: Lacks::default(),
            processes: vec![],
            subnet: None,
            zones: BTreeMap::new(),
            stores: vec![],
            apiservers: vec![],
            api: Client::new([]),
            observer: None,
            execs: Mutex::default(),
        })
    }

    /// Whether the engine says that a container has stopped or is gone.
    pub async fn has_exited(&self, id: &str) -> bool {
        match self.docker.inspect_container(id, None).await {
            Ok(found) => found.state.and_then(|state| state.running) == Some(false),
            Err(error) => matches!(error, bollard::errors::Error::DockerResponseServerError { status_code: 404, .. }),
        }
    }

    /// Asks the engine for the cluster's size and ports.
    pub async fn discover(site: Site) -> Result<Self> {
        let mut cluster = Self::connect(site).await?;
        let mut found = cluster.process_containers().await?;
        found.sort_by(|a, b| label(a, SERVICE).cmp(label(b, SERVICE)));
        cluster.lacks = Lacks::parse(found.iter().map(|own| label(own, LACKS)).find(|text| !text.is_empty()).unwrap_or_default());
        let id_of = |service: &str| found.iter().find(|container| label(container, SERVICE) == service)?.id.clone();
        let service_of = |node: &str| found.iter().find(|own| process_name(own) == node).map(|own| label(own, SERVICE));
        for listed in &found {
            let name = label(listed, SERVICE).to_owned();
            let Some((role, container)) = Role::of(&name).zip(id_of(&name)) else { continue };
            let access = &cluster.site.access;
            let channel = |port| channel(access, port);
            match (role, cluster.published_port(&container).await?) {
                (Role::Store, Some(port)) => cluster.stores.push((name.clone(), channel(port)?)),
                (Role::Apiserver, Some(port)) => cluster.apiservers.push((name.clone(), access.api(port))),
                (Role::Observer, Some(port)) => cluster.observer = Some(channel(port)?),
                _ => {}
            }
            let network = id_of(&format!("{name}-net")).unwrap_or_else(|| container.clone());
            let command = listed.command.as_deref().unwrap_or_default();
            let node = command.split(' ').find_map(|word| word.strip_prefix("--pod-network-node="));
            let gateway = node.and_then(service_of).and_then(|node| id_of(&format!("{node}-net")));
            let service = Some(name).filter(|service| *service != process_name(listed));
            cluster.processes.push(Process {
                name: process_name(listed),
                service,
                container,
                network,
                gateway,
                ..Process::default()
            });
            if role == Role::Apiserver {
                cluster.subnet = subnet(listed, &Layout { cluster: cluster.site.name.clone(), ..Layout::default() }.network());
            }
        }
        if let Site { machines: Some(layout), access, .. } = &cluster.site {
            let channel = |port| channel(access, port);
            let store = |number: u8| Ok((format!("store{number}"), channel(layout.store_port_of(usize::from(number - 1)))?));
            cluster.stores = layout.store_numbers().into_iter().map(store).collect::<Result<_>>()?;
            cluster.apiservers = layout.apiserver_ports().into_iter().map(|(name, port)| (name, access.api(port))).collect();
            cluster.observer = (!layout.no_observer).then(|| channel(layout.observer_port())).transpose()?;
        }
        cluster.api = Client::new(cluster.apiservers.iter().map(|(_, server)| server.clone()));
        if cluster.site.machines.is_some() {
            return Ok(cluster);
        }
        let Site { name, program, .. } = &cluster.site;
        ensure!(
            !cluster.stores.is_empty() && !cluster.apiservers.is_empty(),
            "cluster {name:?} is not running: `{program} up` starts it"
        );
        // Faults can also be injected and healed while the API is down.
        for Node { metadata, spec, .. } in timeout(TIMEOUT, cluster.list("")).await.into_iter().flatten().flatten() {
            if let Some(node) = cluster.processes.iter_mut().find(|process| Some(&process.name) == metadata.name.as_ref()) {
                node.ranges = spec.and_then(|spec| spec.pod_cidrs).unwrap_or_default();
                if let Some(zone) = metadata.labels.and_then(|mut labels| labels.remove(ZONE)) {
                    cluster.zones.entry(zone).or_default().push(node.name.clone());
                }
            }
        }
        Ok(cluster)
    }

    /// The cluster IP of one of the cluster's own Services.
    pub async fn service_address(&self, namespace: &str, name: &str) -> Result<IpAddr> {
        let service: Service = self.api.get(namespace, name).await?;
        service.spec.and_then(|spec| spec.cluster_ip?.parse().ok()).with_context(|| format!("the Service {name} has no address"))
    }

    async fn published_port(&self, container: &str) -> Result<Option<u16>> {
        let bindings = self.docker.inspect_container(container, None).await?.host_config.and_then(|host| host.port_bindings);
        Ok(bindings
            .into_iter()
            .flat_map(HashMap::into_values)
            .flatten()
            .flatten()
            .find_map(|binding| binding.host_port?.parse().ok()))
    }

    /// The folder of the lock and the reports.
    pub fn folder(&self) -> PathBuf {
        self.site.state.join(RUNS)
    }

    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &Process> {
        self.processes.iter().filter(move |process| process.role() == Some(role))
    }

    /// The nodes that route Services. A fake one does not, and has no container that holds its network.
    pub fn real_nodes(&self) -> impl Iterator<Item = &Process> {
        self.with_role(Role::Node).filter(|node| node.network != node.container)
    }

    /// All containers with these labels, stopped ones too.
    pub async fn containers(&self, labels: &[(&str, &str)]) -> Result<Vec<ContainerSummary>> {
        let options = ListContainersOptionsBuilder::default().all(true).filters(&label_filter(labels)).build();
        self.docker.list_containers(Some(options)).await.context("the Docker Engine does not list containers")
    }

    /// The containers of the cluster's processes, without those of a user's Compose project with the same name.
    pub async fn process_containers(&self) -> Result<Vec<ContainerSummary>> {
        let is_own = |found: &ContainerSummary| as_container(found).cluster() == Some(&self.site.name);
        Ok(self.containers(&[]).await?.into_iter().filter(is_own).collect())
    }

    /// The labels of the containers and volumes of a namespace's pods.
    pub fn pod_labels<'a>(&'a self, namespace: &'a str) -> [(&'a str, &'a str); 2] {
        [(POD_CLUSTER, &self.site.name), ("balsa.pod.namespace", namespace)]
    }

    pub async fn store_leader(&self) -> Option<(u64, String)> {
        leader_among(&self.stores).await
    }

    pub fn store(&self, name: &str) -> Result<&Channel> {
        store_named(&self.stores, name)
    }

    /// For idempotent writes: they go to one apiserver after the other, until one responds without a server error.
    pub fn writer(&self) -> Client {
        self.api.clone().with_limit(TIMEOUT).repeating_writes()
    }

    /// Lists a kind in a namespace, or with `""` in the whole cluster.
    pub async fn list<T: ListableResource + DeserializeOwned>(&self, namespace: &str) -> Result<Vec<T>> {
        Ok(self.api.list(namespace).await?)
    }
}
