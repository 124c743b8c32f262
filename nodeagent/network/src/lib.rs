//! The network of one node and its pods.
//!
//! Each pod has its own network namespace. A CNI plugin connects it to the *node's* namespace with a veth pair, allocates an
//! address from the node's pod CIDR and routes it. On a local cluster a dedicated container (the *holder*) owns the node's
//! namespace, so agent restarts do not affect traffic. Without a holder (a single-process cluster, or a real machine) it is the
//! host's.
//!
//! ```text
//!  pod eth0 ──veth── routing ── the node's interface ── other nodes: one route per pod CIDR, no encapsulation
//!                      │                │
//!                      └ gateway .1     └ masquerade for what leaves the cluster range; hostPort DNAT
//! ```
//!
//! - [`cni`] and [`cni_config`]: plugins and their configuration. A directory of configuration lists replaces the built-in `ptp`
//!   and `host-local`; the plugins then also route between nodes, unless they request the node's range. `reload` watches that
//!   directory.
//! - [`nft`]: all rules are in our own tables, each replaced or updated in one transaction ([`tables`]): hostPorts and
//!   masquerading, [`service`], [`policy`]. Other tables are never touched: Docker's DNS uses one of them.
//! - [`routes`]: routes carry our protocol number, and only those are removed with a peer. The cluster range is unreachable by
//!   default, so that packets to unallocated addresses do not take the default route.
//! - [`api_server`]: routes to the pods, in the network namespace of an API server on the same engine.
//! - `outcomes`, `observe`: what becomes of the connections that pods open.
//! - [`cable`]: whether a pod's veth pair still ends on this node.
//! - [`netns`]: entering and comparing network namespaces.
//! - [`records`]: one file per attached sandbox, written before its address is reported.
//!
//! **If the node's namespace is lost** (the holder restarted), [`check`](Network::check) cannot help: the agent is in the old one
//! and must exit. After its restart, [`repair`](Network::repair) finds that a pod's veth has no peer and runs DEL, then ADD with
//! the old address. ADD alone would fail, because the address is still allocated.
//!
//! Interfaces of the node are never named: after `docker network disconnect` and `connect` the node's `eth0` is
//! `eth1`, and its routes are gone. So routes are put back every few seconds, by next hop.
//!
//! # Limits
//! IPv4, or dual-stack with IPv4 first. Except on a [`machine`], nodes must reach each other without a router between them.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "tests"))]

pub mod api_server;
pub mod cable;
pub mod cni;
pub mod cni_config;
pub mod machine;
pub mod netns;
mod nfnetlink;
pub mod nft;
mod observe;
mod outcomes;
pub mod policy;
pub mod probe;
pub mod records;
mod reload;
pub mod routes;
pub mod service;
pub mod sysctl;
pub mod tables;

#[cfg(test)]
mod kernel_tests;
#[cfg(test)]
mod reload_tests;
mod relocate;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;

use balsa_api::cidr::{Cidr, Cidrs, Family};
use balsa_api::network_policy::{DNS_LISTEN_PORT, DNS_PORT};
use balsa_nodeagent_runtime::{HostPort, PodRef, RuntimeError, RuntimeResult};
use parking_lot::Mutex;
use tokio::sync::Mutex as AsyncMutex;

use cni::Plugins;
use policy::LocalPod;
use records::{Record, Records};
use tables::Tables;

/// Interface of a pod.
pub const POD_INTERFACE: &str = "eth0";

/// Configuration of a node's network.
#[derive(Debug, Clone)]
pub struct NetworkConfig {
    /// Where records and addresses in use are kept; must outlive the agent.
    pub state_dir: PathBuf,
    /// Directories with CNI plugins, the first that has one wins.
    pub cni_bin: Vec<PathBuf>,
    /// Directory with CNI configuration lists; the first by name counts. Missing or empty: the built-in one.
    pub cni_conf: Option<PathBuf>,
    /// Without the built-in network, pods get no address until that directory has a list.
    pub has_built_in: bool,
    /// Name of our nftables table.
    pub table: String,
    /// Addresses of all pods; what leaves it is masqueraded, what is unknown in it is dropped.
    pub cluster_cidr: Cidrs,
    /// Addresses of services. What is not translated before is refused instead of leaving by the default route.
    pub service_cidr: Option<Cidrs>,
    /// Addresses of the cluster's DNS that the node answers itself: its loopback interface gets them.
    pub dns: Vec<Ipv4Addr>,
    /// Whether the node's namespace is the host's, whose firewall may drop what is forwarded.
    pub shares_host: bool,
    /// Set if the node is a machine of its own.
    pub machine: Option<machine::Uplink>,
    /// MTU of the pods' links on the built-in network [default: 1500].
    pub mtu: Option<u32>,
    /// The ranges in which this node answers for load balancers.
    pub balancer_ranges: Vec<Cidr>,
    /// Learns the pods' addresses; `None` if outcomes are not kept.
    pub outcomes: Option<Arc<balsa_outcomes::Recorder>>,
}

impl NetworkConfig {
    /// The port on which the agent answers DNS queries. On the host's network it is 53, which the host's firewall has to know.
    pub fn dns_port(&self) -> u16 {
        if self.shares_host { DNS_PORT } else { DNS_LISTEN_PORT }
    }

    /// From port 53 of each DNS address to [`Self::dns_port`].
    fn dns_forwards(&self, family: Family) -> Vec<nft::Forward> {
        let addresses = self.dns.iter().filter(|_| family == Family::V4).map(|address| IpAddr::V4(*address));
        let forward = |ip: IpAddr, protocol| nft::Forward {
            host_ip: Some(ip),
            protocol,
            host_port: DNS_PORT,
            pod_ip: ip,
            pod_port: self.dns_port(),
        };
        addresses.flat_map(|ip| [forward(ip, "udp"), forward(ip, "tcp")]).collect()
    }

    /// Defaults for a node with its own namespace.
    pub fn new(state_dir: impl Into<PathBuf>) -> Self {
        Self {
            state_dir: state_dir.into(),
            cni_bin: vec![PathBuf::from("/opt/cni/bin"), PathBuf::from("/usr/lib/cni")],
            cni_conf: None,
            has_built_in: true,
            table: "balsa".to_owned(),
            cluster_cidr: "10.244.0.0/16".parse().expect("a valid range"),
            service_cidr: None,
            dns: Vec::new(),
            shares_host: false,
            machine: None,
            mtu: None,
            balancer_ranges: Vec::new(),
            outcomes: None,
        }
    }
}

/// The pods of another node, in one IP family.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// One of `Node.spec.podCIDRs`.
    pub pod_cidr: Cidr,
    /// Its InternalIP of the same family.
    pub node_ip: IpAddr,
}

/// A sandbox to be wired.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attachment {
    /// The engine's identifier of the sandbox.
    pub id: String,
    pub pod: PodRef,
    /// Process on this machine whose network namespace it is.
    pub pid: i32,
    /// Forwards from the node.
    pub host_ports: Vec<HostPort>,
    /// The pod's annotations.
    pub annotations: BTreeMap<String, String>,
}

/// The network of one node.
#[derive(Debug)]
pub struct Network {
    config: NetworkConfig,
    records: Records,
    state: Mutex<State>,
    /// One writer of rules and routes at a time.
    applying: AsyncMutex<Tables>,
    /// Shared while a sandbox is attached, exclusive while the configuration changes. Taken before a sandbox's turn.
    switching: tokio::sync::RwLock<()>,
    /// One plugin chain per sandbox at a time: a repeated call waits for the first.
    attaching: AsyncMutex<BTreeMap<String, std::sync::Arc<AsyncMutex<()>>>>,
}

#[derive(Debug, Default)]
struct State {
    pod_cidr: Option<Cidrs>,
    plugins: Option<Plugins>,
    peers: BTreeSet<Peer>,
    /// The Service plans; while `None`, existing rules are kept.
    services: Option<Arc<BTreeMap<Family, service::plan::Plan>>>,
    /// The addresses of load balancers that this node answers for; while `None`, existing ones are kept.
    announced: Option<BTreeSet<IpAddr>>,
    /// The policy inputs; while `None`, existing rules are kept.
    policies: Option<Arc<policy::Inputs>>,
    /// The addresses of the API servers that count as this node; while `None`, existing rules are kept.
    own_api_servers: Option<BTreeSet<IpAddr>>,
    /// The group of the kernel's packet log that this agent reads.
    log_group: Option<u16>,
}

impl Network {
    /// Does nothing yet but read the records.
    pub fn new(config: NetworkConfig) -> Self {
        let records = Records::open(config.state_dir.join("sandboxes"));
        let (state, applying, switching, attaching) = Default::default();
        Self { config, records, state, applying, switching, attaching }
    }

    /// Sets the node up for pods with addresses of `pod_cidr`: one range per IP family, comma-separated. May be repeated.
    ///
    /// # Errors
    /// [`RuntimeError::Network`] where the range is none, plugins are missing or the kernel refuses.
    pub async fn start(&self, pod_cidr: &str) -> RuntimeResult<()> {
        let mut pod_cidr: Cidrs = pod_cidr.parse().map_err(RuntimeError::Network)?;
        pod_cidr.v6 = pod_cidr.v6.filter(|_| self.config.cluster_cidr.v6.is_some());
        sysctl::prepare_node();
        if pod_cidr.v6.is_some() {
            sysctl::forward_ipv6();
        }
        if self.config.shares_host {
            for range in pod_cidr.iter().filter(|_| self.config.machine.is_none()) {
                sysctl::let_pods_through(range).await;
            }
        } else {
            sysctl::let_localhost_through("all");
            sysctl::keep_half_closed_connections();
            if pod_cidr.v6.is_some() {
                sysctl::prepare_ipv6_interfaces();
            }
        }
        self.state.lock().pod_cidr = Some(pod_cidr);
        self.check().await
    }

    fn pod_cidr(&self) -> RuntimeResult<Cidrs> {
        self.state.lock().pod_cidr.ok_or_else(|| RuntimeError::Network("the node has no pod CIDR yet".to_owned()))
    }

    fn former_bridge(&self) -> &str {
        if self.config.shares_host { &self.config.table } else { "cni0" }
    }

    /// Whether pods can have addresses yet.
    pub fn is_started(&self) -> bool {
        self.state.lock().plugins.is_some()
    }

    /// Replaces what is known of the other nodes, and with it the routes to their pods. A node that has no route yet
    /// (its interface is down) gets it by a later [`check`](Network::check).
    pub async fn set_peers(&self, peers: BTreeSet<Peer>) -> RuntimeResult<()> {
        self.state.lock().peers = peers;
        if self.is_started() { self.check().await } else { Ok(()) }
    }

    /// Follows the CNI configuration and puts back what is missing: routes, rules. Cheap when all is well.
    pub async fn check(&self) -> RuntimeResult<()> {
        // Services work without a configuration too: the pod that installs one needs the API's.
        let reloaded = self.reload().await;
        let mut tables = self.applying.lock().await;
        let generation = nfnetlink::nftables_generation();
        let look = generation.is_none() || generation != tables.checked_generation;
        self.apply_rules(&mut tables, look).await?;
        tables.checked_generation = generation;
        routes::hold(&self.config.dns).await.map_err(RuntimeError::Network)?;
        self.announce().await?;
        if self.is_started() {
            self.apply_routes().await?;
        }
        reloaded.map_err(RuntimeError::Network)
    }

    async fn apply_routes(&self) -> RuntimeResult<()> {
        let (mut wanted, mut tunnel) = (self.wanted_routes(), None);
        if let Some(uplink) = self.config.machine {
            uplink.check().await.map_err(RuntimeError::Network)?;
            let connected = machine::vxlan::connect(uplink, self.pod_cidr()?.v4, &uplink.reroute(&mut wanted)).await;
            tunnel = connected.map_err(|error| RuntimeError::Network(format!("{error:#}")))?;
        }
        routes::apply_with_tunnel(&wanted, tunnel).await.map_err(RuntimeError::Network)
    }

    /// Replaces and applies the Service plans.
    pub async fn set_services(&self, plans: BTreeMap<Family, service::plan::Plan>) -> RuntimeResult<()> {
        self.state.lock().services = Some(Arc::new(plans));
        let mut tables = self.applying.lock().await;
        self.apply_rules(&mut tables, false).await
    }

    /// Replaces the addresses of load balancers that this node answers for.
    pub async fn set_announced(&self, addresses: BTreeSet<IpAddr>) -> RuntimeResult<()> {
        if self.state.lock().announced.replace(addresses.clone()) == Some(addresses) {
            return Ok(());
        }
        let _one_writer = self.applying.lock().await;
        self.announce().await
    }

    async fn announce(&self) -> RuntimeResult<()> {
        let Some(wanted) = self.state.lock().announced.clone() else { return Ok(()) };
        service::neighbours::answer_for(&wanted, &self.config.balancer_ranges).await.map_err(RuntimeError::Network)
    }

    /// Replaces the policy inputs and applies the resulting rules.
    pub async fn set_policies(&self, inputs: policy::Inputs) -> RuntimeResult<()> {
        self.state.lock().policies = Some(Arc::new(inputs));
        let mut tables = self.applying.lock().await;
        self.apply_rules(&mut tables, false).await
    }

    /// The node's network configuration.
    pub fn config(&self) -> &NetworkConfig {
        &self.config
    }

    fn wanted_routes(&self) -> Vec<routes::Route> {
        let state = self.state.lock();
        let own_plugins = state.plugins.as_ref().is_some_and(|plugins| plugins.list.uses_node_routes());
        let own = state.pod_cidr.filter(|_| own_plugins).into_iter().flat_map(Cidrs::iter);
        self.config.cluster_cidr.iter().zip(own).flat_map(|(cluster, own)| routes::wanted(cluster, own, &state.peers)).collect()
    }

    /// Writes the tables that differ from what was written last; with `look` also those that are not there any more.
    async fn apply_rules(&self, tables: &mut Tables, look: bool) -> RuntimeResult<()> {
        let (forwarded, services, policies) = {
            let state = self.state.lock();
            if state.pod_cidr.is_none() {
                return Ok(());
            }
            let current = state.plugins.as_ref().map(|plugins| &plugins.list);
            let ours = |record: &Record| !record.list.as_ref().or(current).is_some_and(|list| list.maps_ports());
            let forwarded: Vec<Record> = self.records.all().into_values().filter(ours).collect();
            (forwarded, state.services.clone(), state.policies.clone())
        };
        self.apply_outcomes(tables, look).await;
        let pod_range = self.pod_cidr()?.v4;
        let without_dns = policies.as_ref().map(|inputs| policy::plan::without_dns(inputs, &self.local_pods(), pod_range));
        let policies = policies.map(|inputs| policy::plan::plan(&inputs, &self.local_pods()));
        let write = async {
            if self.config.machine.is_some() {
                let (table, ranges) = ([&self.config.table, machine::firewall::GUARD].concat(), &self.config);
                let nodes = BTreeSet::from_iter(self.state.lock().peers.iter().map(|peer| peer.node_ip)).into_iter();
                let text = machine::firewall::guard(&table, ranges.cluster_cidr.v4, ranges.service_cidr.map(|own| own.v4), nodes);
                tables.replace(Family::V4, &table, "input", Some(text), look).await?;
            }
            if let Some(denied) = without_dns.filter(|_| !self.config.dns.is_empty()) {
                let table = self.dns_policy_table();
                let text = (!denied.is_empty()).then(|| policy::text::dns_table(&table, &self.config.dns, &denied));
                tables.replace(Family::V4, &table, "input", text, look).await?;
            }
            self.apply_own_api_servers(tables, look).await?;
            let mut own = routes::own_addresses(&routes::connect()?).await?;
            own.retain(|address| !self.config.balancer_ranges.iter().any(|range| range.contains(*address)));
            for cluster_cidr in self.config.cluster_cidr.iter() {
                let (family, table) = (cluster_cidr.family(), self.config.table.as_str());
                let service_cidr = self.config.service_cidr.and_then(|ranges| ranges.of(family));
                let forwards = nft::forwards(forwarded.iter(), family);
                // Link-local addresses come and go with every container.
                let is_link_local = |address: &IpAddr| matches!(address, IpAddr::V6(address) if address.is_unicast_link_local());
                let local: BTreeSet<IpAddr> =
                    own.iter().copied().filter(|own| Family::of(*own) == family && !is_link_local(own)).collect();
                let dns = self.config.dns_forwards(family);
                let rules = nft::Rules { table, cluster_cidr, service_cidr, forwards, dns, local: local.clone() };
                tables.replace(family, table, "postrouting", Some(nft::table(&rules)), look).await?;
                tables.forget_host_port_flows(&rules).await;
                if let Some(plan) = &policies {
                    let (table, plan) = (self.policy_table(), policy::plan::of_family(plan, family));
                    let text = (!plan.is_empty()).then(|| policy::text::table(family, &table, &plan));
                    tables.replace(family, &table, "forward", text, look).await?;
                }
                if let Some(plan) = services.as_ref().and_then(|plans| plans.get(&family)) {
                    tables
                        .serve(&self.service_table(), &service::plan::Plan { local, ..plan.clone() }, cluster_cidr, look)
                        .await?;
                }
            }
            Ok(())
        };
        write.await.map_err(RuntimeError::Network)
    }

    fn service_table(&self) -> String {
        format!("{}-services", self.config.table)
    }

    fn policy_table(&self) -> String {
        format!("{}-policies", self.config.table)
    }

    fn dns_policy_table(&self) -> String {
        format!("{}-dns-policies", self.config.table)
    }

    /// The pods that have been given an address, as policies see them.
    fn local_pods(&self) -> Vec<LocalPod> {
        let with_address = self.records.all().into_values().filter(|record| !record.ips.is_empty());
        let local =
            with_address.map(|record| LocalPod { namespace: record.pod.namespace, name: record.pod.name, ips: record.ips });
        local.collect()
    }

    /// Gives a sandbox its interface and addresses. A second call for the same sandbox returns the same ones.
    pub async fn attach(&self, attachment: &Attachment) -> RuntimeResult<Vec<IpAddr>> {
        let _same_configuration = self.switching.read().await;
        let turn = self.turn(&attachment.id).await;
        let _turn = turn.lock().await;
        if let Some(record) = self.records.get(&attachment.id)
            && self.is_wired(&record, attachment.pid).await
        {
            return Ok(record.ips);
        }
        let plugins = self.ready_plugins()?;
        let record = Record {
            id: attachment.id.clone(),
            pod: (&attachment.pod).into(),
            ips: self.records.get(&attachment.id).map(|record| record.ips).unwrap_or_default(),
            host_ports: balsa_nodeagent_runtime::ports::encode_ports(&attachment.host_ports),
            list: None,
            capabilities: plugins.list.capabilities(self.pod_cidr()?, &attachment.annotations).map_err(RuntimeError::Network)?,
        };
        self.wire(&plugins, record, attachment.pid).await
    }

    /// Runs the plugins and writes the record, requesting any addresses that it already has.
    async fn wire(&self, plugins: &Plugins, mut record: Record, pid: i32) -> RuntimeResult<Vec<IpAddr>> {
        let mut request = cni::Request::new(&record, Some(pid));
        // Clean up after a failed attempt or a lost namespace; the first attempt can skip this.
        if let Some(earlier) = self.records.get(&record.id) {
            self.release(&earlier, Some(pid)).await.map_err(RuntimeError::Network)?;
        }
        record.list = Some(plugins.list.clone());
        self.records.put(record.clone()).map_err(RuntimeError::Network)?;
        if self.pod_cidr()?.v6.is_some() {
            netns::run_in(pid, || {
                sysctl::prepare_ipv6_interfaces();
                Ok(())
            })
            .await?;
        }
        let mut answer = plugins.add(&request).await;
        if answer.is_err() && !request.wanted_ips.is_empty() {
            // The old address may have been reallocated.
            plugins.del(&request).await.map_err(RuntimeError::Network)?;
            request.wanted_ips.clear();
            answer = plugins.add(&request).await;
        }
        let cni::Added { ips, node_interfaces } = match answer {
            Ok(added) => added,
            Err(error) => {
                if let Err(del) = plugins.del(&request).await {
                    tracing::warn!(sandbox = record.id, %del, "CNI cleanup failed");
                }
                return Err(RuntimeError::Network(error));
            }
        };
        record.ips.clone_from(&ips);
        self.records.put(record).map_err(RuntimeError::Network)?;
        let mut tables = self.applying.lock().await;
        if self.config.shares_host {
            node_interfaces.iter().for_each(|interface| sysctl::let_localhost_through(interface));
        }
        self.apply_rules(&mut tables, false).await?;
        Ok(ips)
    }

    /// Removes a sandbox's interface and releases its addresses. Without a process, only plugin state is released.
    pub async fn detach(&self, id: &str, pid: Option<i32>) -> RuntimeResult<()> {
        let turn = self.turn(id).await;
        let held = turn.lock().await;
        let Some(record) = self.records.get(id) else {
            drop(held);
            self.attaching.lock().await.remove(id);
            return Ok(());
        };
        self.release(&record, pid).await.map_err(RuntimeError::Network)?;
        self.records.remove(id).map_err(RuntimeError::Network)?;
        self.attaching.lock().await.remove(id);
        let mut tables = self.applying.lock().await;
        self.apply_rules(&mut tables, false).await?;
        Ok(())
    }

    /// Recreates a sandbox's broken network with the same addresses.
    pub async fn repair(&self, id: &str, pid: i32) -> RuntimeResult<()> {
        let _same_configuration = self.switching.read().await;
        let turn = self.turn(id).await;
        let _turn = turn.lock().await;
        let Some(record) = self.records.get(id) else { return Ok(()) };
        if self.is_wired(&record, pid).await {
            return Ok(());
        }
        tracing::info!(pod = record.pod.name, namespace = record.pod.namespace, ips = ?record.ips, "repairing the pod's network");
        let plugins = self.ready_plugins()?;
        self.wire(&plugins, record, pid).await.map(|_| ())
    }

    /// Releases the resources of sandboxes that are not in `alive`.
    pub async fn forget_all_but(&self, alive: &BTreeSet<String>) {
        for id in self.records.all().into_keys().filter(|id| !alive.contains(id)) {
            if let Err(error) = self.detach(&id, None).await {
                tracing::warn!(sandbox = id, %error, "cannot tear down the network of a removed sandbox");
            }
        }
    }

    /// A sandbox's addresses; `None` while it has none.
    pub fn addresses(&self, id: &str) -> Option<Vec<IpAddr>> {
        self.records.get(id).map(|record| record.ips).filter(|ips| !ips.is_empty())
    }

    /// Whether the sandbox's veth exists, has its address, and has its peer in this namespace.
    async fn is_wired(&self, record: &Record, pid: i32) -> bool {
        if record.ips.is_empty() {
            return false;
        }
        let built_in = self.state.lock().plugins.as_ref().is_some_and(|plugins| plugins.list.built_in);
        let Ok(namespace) = netns::open(pid) else { return false };
        let Ok(end) = cable::pod_end(&namespace, POD_INTERFACE).await else { return false };
        let has_addresses = record.ips.iter().all(|ip| end.addresses.contains(ip));
        has_addresses && (!built_in || cable::leads_here(&namespace, &end).await)
    }

    fn ready_plugins(&self) -> RuntimeResult<Plugins> {
        self.pod_cidr()?;
        let plugins = self.state.lock().plugins.clone();
        plugins.ok_or_else(|| RuntimeError::Network("cni config uninitialized".to_owned()))
    }

    async fn turn(&self, id: &str) -> std::sync::Arc<AsyncMutex<()>> {
        self.attaching.lock().await.entry(id.to_owned()).or_default().clone()
    }
}
