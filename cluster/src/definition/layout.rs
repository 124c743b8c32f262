//! A cluster with every setting decided: its name, its size, its ports, and where its files are.

mod api_servers;
mod checks;
pub mod node_names;
pub(crate) mod shapes;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, ensure};
use balsa_api::load_balancer::PortMapping;

use crate::definition::components::{self, Setting};
use crate::definition::kind_file::KindFile;
use crate::definition::machine::{AGENT, FOUNDER, Machine, Membership};
use crate::definition::name::{MAX_NAME_LENGTH, is_name};
use crate::definition::settings::{DEFAULT_REPLICAS, Settings};
use crate::definition::shape::{Shape, Shapes};
use crate::definition::stand_in::StandIn;

/// Stands for the state folder in the containers' specifications, as in a Compose file.
pub const STATE: &str = "${BALSA_STATE}";

/// Compose's name of a cluster's volume.
pub const VOLUME: &str = "state";
/// Where containers have that volume.
pub const MOUNT: &str = "/state";

/// The first choices of a new cluster, which Compose has too.
pub const HTTP_PORT: u16 = 8080;
pub const HTTPS_PORT: u16 = 8443;
pub const PAGE_PORT: u16 = 10270;
pub const NODE_CIDR: &str = "172.16.213.0/24";

/// The service in front of several API servers.
pub const BALANCER: &str = "balancer";

/// The name of a cluster that was given none.
pub const DEFAULT_NAME: &str = "balsa";

/// [`Settings`] has the meaning of each field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    pub cluster: String,
    /// Absolute. For a cluster in a volume it holds a copy of the record and the keys.
    pub state: PathBuf,
    /// Where the state is; the only field that is no setting.
    pub in_volume: bool,
    pub nodes: u8,
    pub stores: u8,
    pub apiservers: u8,
    pub schedulers: u8,
    pub controllers: u8,
    pub api_port: u16,
    /// `None` until `up` has chosen it.
    pub api_balancer_port: Option<u16>,
    /// `None` for 127.0.0.1 alone.
    pub api_address: Option<IpAddr>,
    pub api_names: Vec<String>,
    pub store_port: u16,
    pub moved_ports: BTreeMap<String, u16>,
    /// `None` until `up` has chosen it: the cluster of an earlier version has no door.
    pub http_port: Option<u16>,
    pub https_port: Option<u16>,
    pub page_port: Option<u16>,
    pub port: Vec<String>,
    pub pod_cidr: String,
    pub service_cidr: String,
    /// `None` where the network has a subnet that `up` did not choose.
    pub node_cidr: Option<String>,
    pub node_memory: Vec<String>,
    pub node_shapes: Shapes,
    pub private_files: bool,
    pub no_pod_network: bool,
    pub no_load_balancer: bool,
    pub no_ingress: bool,
    pub cni_conf: Option<PathBuf>,
    pub dual_stack: bool,
    pub no_observer: bool,
    pub no_page: bool,
    pub keep_secrets: bool,
    pub chaos_disks: bool,
    pub otlp_endpoint: Option<String>,
    pub etcd: Option<PathBuf>,
    pub set: Vec<Setting>,
    pub audit_folder: Option<PathBuf>,
    /// Of this command; it is not recorded.
    pub kind_file: KindFile,
    pub stand_in: Option<StandIn>,
    /// Set in a cluster of several machines.
    pub machine: Option<Machine>,
}

impl Default for Layout {
    fn default() -> Self {
        Self::new(Settings::default())
    }
}

/// The observer's port in a cluster with its first apiserver at `api_port`.
pub fn observer_port(api_port: u16) -> u16 {
    api_port.saturating_add(3818)
}

/// The number of `store2` or `node3`, given `store` or `node`.
pub fn number_of(name: &str, role: &str) -> Option<u8> {
    let digits = name.strip_prefix(role)?;
    digits.parse::<u8>().ok().filter(|number| *number > 0 && number.to_string() == digits)
}

pub fn check_name(name: &str) -> Result<()> {
    ensure!(is_name(name), "--cluster {name:?}: use up to {MAX_NAME_LENGTH} of a-z, 0-9 and -, not starting with -");
    Ok(())
}

impl Layout {
    /// Defaults take the place of what is left out or empty.
    pub fn new(settings: Settings) -> Self {
        let needs_private_files = settings.needs_private_files();
        let path = |path: Option<PathBuf>| path.filter(|path| path != Path::new(""));
        let text = |text: Option<String>| text.filter(|text| !text.is_empty());
        let list = |words: Option<Vec<String>>| words.into_iter().flatten().filter(|word| !word.is_empty()).collect();
        Self {
            cluster: settings.cluster.unwrap_or_else(|| DEFAULT_NAME.to_owned()),
            state: settings.state.unwrap_or_default(),
            nodes: settings.nodes.unwrap_or(3),
            stores: settings.stores.unwrap_or(3),
            apiservers: settings.apiservers.unwrap_or(2),
            schedulers: settings.schedulers.unwrap_or(DEFAULT_REPLICAS),
            controllers: settings.controllers.unwrap_or(DEFAULT_REPLICAS),
            api_port: settings.api_port.unwrap_or(6443),
            api_balancer_port: settings.api_balancer_port,
            api_address: settings.api_address.filter(|address| *address != Ipv4Addr::LOCALHOST),
            api_names: list(settings.api_names),
            store_port: settings.store_port.unwrap_or(2379),
            moved_ports: settings.moved_ports.unwrap_or_default(),
            in_volume: false,
            http_port: settings.http_port,
            https_port: settings.https_port,
            page_port: settings.page_port,
            port: list(settings.port),
            pod_cidr: text(settings.pod_cidr).unwrap_or_else(|| "10.244.0.0/16".to_owned()),
            service_cidr: text(settings.service_cidr).unwrap_or_else(|| "10.96.0.0/16".to_owned()),
            node_cidr: text(settings.node_cidr),
            node_memory: list(settings.node_memory),
            node_shapes: settings.node_shapes.into_iter().flatten().filter(|(_, shape)| *shape != Shape::default()).collect(),
            private_files: settings.private_files.unwrap_or(needs_private_files),
            no_pod_network: settings.no_pod_network.unwrap_or_default(),
            no_load_balancer: settings.no_load_balancer.unwrap_or_default(),
            no_ingress: settings.no_ingress.unwrap_or_default(),
            cni_conf: path(settings.cni_conf),
            dual_stack: settings.dual_stack.unwrap_or_default(),
            no_observer: settings.no_observer.unwrap_or_default(),
            no_page: settings.no_page.unwrap_or_default(),
            keep_secrets: settings.keep_secrets.unwrap_or_default(),
            chaos_disks: settings.chaos_disks.unwrap_or_default(),
            otlp_endpoint: text(settings.otlp_endpoint),
            etcd: path(settings.etcd),
            set: components::in_effect(settings.set),
            audit_folder: path(settings.audit_folder),
            kind_file: settings.kind_file.unwrap_or_default(),
            stand_in: settings.stand_in,
            machine: settings.advertise.map(|address| Machine {
                address,
                node: settings.node_name.unwrap_or_default(),
                store_endpoints: list(settings.store_endpoints),
                membership: settings.membership.unwrap_or_else(|| Membership::new(Some(FOUNDER), [(FOUNDER, address)].into())),
            }),
        }
    }

    /// The settings that give this layout.
    pub fn settings(&self) -> Settings {
        let machine = self.machine.as_ref();
        Settings {
            cluster: Some(self.cluster.clone()),
            state: Some(self.state.clone()),
            nodes: Some(self.nodes),
            stores: Some(self.stores),
            apiservers: Some(self.apiservers),
            // Earlier versions refuse a record with these fields.
            schedulers: Some(self.schedulers).filter(|count| *count != DEFAULT_REPLICAS),
            controllers: Some(self.controllers).filter(|count| *count != DEFAULT_REPLICAS),
            api_port: Some(self.api_port),
            api_balancer_port: self.api_balancer_port,
            api_address: self.api_address,
            api_names: Some(self.api_names.clone()).filter(|names| !names.is_empty()),
            store_port: Some(self.store_port),
            moved_ports: Some(self.moved_ports.clone()).filter(|moved| !moved.is_empty()),
            http_port: self.http_port,
            https_port: self.https_port,
            page_port: self.page_port,
            port: Some(self.port.clone()),
            pod_cidr: Some(self.pod_cidr.clone()),
            service_cidr: Some(self.service_cidr.clone()),
            node_cidr: self.node_cidr.clone(),
            node_memory: Some(self.node_memory.clone()),
            node_shapes: Some(self.node_shapes.clone()).filter(|shapes| !shapes.is_empty()),
            private_files: self.private_files.then_some(true),
            no_pod_network: self.no_pod_network.then_some(true),
            no_load_balancer: Some(self.no_load_balancer),
            no_ingress: Some(self.no_ingress),
            cni_conf: self.cni_conf.clone(),
            dual_stack: Some(self.dual_stack),
            no_observer: Some(self.no_observer),
            no_page: Some(self.no_page),
            keep_secrets: Some(self.keep_secrets),
            // Earlier versions refuse a record with this field.
            chaos_disks: self.chaos_disks.then_some(true),
            otlp_endpoint: self.otlp_endpoint.clone(),
            etcd: self.etcd.clone(),
            set: Some(self.set.clone()).filter(|all| !all.is_empty()),
            audit_folder: self.audit_folder.clone(),
            kind_file: None,
            stand_in: self.stand_in.clone(),
            advertise: machine.map(|own| own.address),
            node_name: machine.map(|own| own.node.clone()),
            store_endpoints: machine.map(|own| own.store_endpoints.clone()).filter(|all| !all.is_empty()),
            membership: machine.map(|own| own.membership.clone()),
        }
    }

    /// This machine; an error in a cluster on one engine.
    pub fn joined(&self) -> Result<&Machine> {
        let hint = || format!("`{}` creates one that is", Self::default().hint("up --advertise ADDRESS --cluster NAME"));
        self.machine.as_ref().ok_or_else(|| anyhow!("the cluster {:?} is not open to other machines: {}", self.cluster, hint()))
    }

    /// Whether this is a machine that runs only a node.
    pub fn is_worker(&self) -> bool {
        self.machine.as_ref().is_some_and(|own| own.number().is_none())
    }

    /// The numbers of a service's replicas: `count` on one engine, else those of the control-plane machines.
    fn numbers(&self, count: u8) -> Vec<u8> {
        self.machine.as_ref().map_or_else(|| (1..=count).collect(), |own| own.membership.control_planes.keys().copied().collect())
    }

    /// None on the user's etcd.
    pub fn store_numbers(&self) -> Vec<u8> {
        if self.machine.as_ref().is_some_and(|own| !own.store_endpoints.is_empty()) {
            Vec::new()
        } else {
            self.numbers(self.stores)
        }
    }

    /// The name and the published port of each API server.
    pub fn apiserver_ports(&self) -> Vec<(String, u16)> {
        let of = |number: u8| (format!("apiserver{number}"), self.api_port_of(usize::from(number - 1)));
        self.numbers(self.apiservers).into_iter().map(of).collect()
    }

    /// The name and the published port of each scheduler.
    pub fn scheduler_ports(&self) -> Vec<(String, u16)> {
        let of = |number: u8| (format!("scheduler{number}"), self.scheduler_port_of(usize::from(number - 1)));
        self.numbers(self.schedulers).into_iter().map(of).collect()
    }

    /// `controllers1`, …
    pub fn controllers_names(&self) -> Vec<String> {
        self.numbers(self.controllers).into_iter().map(|number| format!("controllers{number}")).collect()
    }

    /// The name of the nearest API server.
    pub fn own_apiserver(&self) -> String {
        format!("apiserver{}", self.machine.as_ref().and_then(Machine::number).unwrap_or(1))
    }

    /// What selects this cluster at the end of a command: nothing, or ` --cluster NAME`.
    pub fn flag(&self) -> String {
        if self.cluster == DEFAULT_NAME { String::new() } else { format!(" --cluster {}", self.cluster) }
    }

    /// `balsa VERB` for this cluster, as a hint.
    pub fn hint(&self, verb: &str) -> String {
        format!("{} {verb}{}", crate::support::shell::command(), self.flag())
    }

    /// The same with the folder, which is needed where several clusters have the name.
    pub fn exact_hint(&self, verb: &str) -> String {
        format!("{} --state {}", self.hint(verb), crate::support::shell::shell_word(&self.state.to_string_lossy()))
    }

    /// The name of its context in the user's kubeconfig.
    pub fn context(&self) -> String {
        self.stand_in.as_ref().map_or_else(|| self.cluster.clone(), StandIn::context)
    }

    /// The kubeconfig that reaches this cluster and nothing else.
    pub fn kubeconfig(&self) -> PathBuf {
        self.state.join("kubeconfig")
    }

    /// The name of its volume, if it is `in_volume`.
    pub fn volume(&self) -> String {
        format!("{}_{VOLUME}", self.cluster)
    }

    /// Where its state is, for messages.
    pub fn place(&self) -> String {
        if self.in_volume { format!("the volume {}", self.volume()) } else { self.state.display().to_string() }
    }

    /// Addresses of pods; each node gets a /24 and a /64.
    pub fn pod_ranges(&self) -> String {
        format!("{}{}", self.pod_cidr, if self.dual_stack { ",fd00:10:244::/56" } else { "" })
    }

    /// Addresses of Services.
    pub fn service_ranges(&self) -> String {
        format!("{}{}", self.service_cidr, if self.dual_stack { ",fd00:10:96::/112" } else { "" })
    }

    /// Those of `--port` that name a Service.
    pub fn mappings(&self) -> Vec<PortMapping> {
        self.port.iter().filter_map(|word| word.parse().ok()).collect()
    }

    /// `store1`, `store2`, …
    pub fn store_names(&self) -> Vec<String> {
        self.store_numbers().into_iter().map(|number| format!("store{number}")).collect()
    }

    /// `apiserver1`, …
    pub fn apiserver_names(&self) -> Vec<String> {
        self.apiserver_ports().into_iter().map(|(name, _)| name).collect()
    }

    /// `node1`, …: the agents' services. [`Self::name_of`] gives the names of their Node objects.
    pub fn node_names(&self) -> Vec<String> {
        (1..=self.nodes).map(|number| format!("node{number}")).collect()
    }

    /// What its shape or `--node-memory` says of a node: of itself before of all.
    pub fn memory_of(&self, node: &str) -> Option<&str> {
        let own = self.node_memory.iter().rev().find_map(|word| word.strip_prefix(node)?.strip_prefix('='));
        let own = own.or_else(|| Some(self.node_shapes.get(node)?.memory.as_ref()?.0.as_str()));
        own.or_else(|| self.node_memory.iter().rev().find(|word| !word.contains('=')).map(String::as_str))
    }

    /// The port of a service, unless it was moved.
    fn moved_or(&self, service: &str, usual: u16) -> u16 {
        self.moved_ports.get(service).copied().unwrap_or(usual)
    }

    /// The published port of each service that follows from `api_port` and `store_port`, unless it was moved.
    pub fn derived_ports(&self) -> Vec<(String, u16)> {
        let stores = (1..usize::from(self.stores)).map(|index| (format!("store{}", index + 1), self.store_port_of(index)));
        let schedulers = self.scheduler_ports();
        let observer = ("observer".to_owned(), self.observer_port());
        self.apiserver_ports().into_iter().skip(1).chain(stores).chain(schedulers).chain([observer]).collect()
    }

    /// Client port on 127.0.0.1 of the store with this index, from 0: 2379, 22379, 32379, 42379, 52379.
    pub fn store_port_of(&self, index: usize) -> u16 {
        if index == 0 {
            return self.store_port;
        }
        self.moved_or(&format!("store{}", index + 1), self.store_port.saturating_add((index as u16 + 1) * 10_000))
    }

    /// Port on 127.0.0.1 of the apiserver with this index, from 0: 6443, 16443, …
    pub fn api_port_of(&self, index: usize) -> u16 {
        if index == 0 {
            return self.api_port;
        }
        self.moved_or(&format!("apiserver{}", index + 1), self.api_port.saturating_add(index as u16 * 10_000))
    }

    /// Port on 127.0.0.1 where the scheduler with this index, from 0, explains itself: 3817 above an apiserver's, which
    /// is 10260 and 20260 by default.
    pub fn scheduler_port_of(&self, index: usize) -> u16 {
        self.moved_or(&format!("scheduler{}", index + 1), self.api_port.saturating_add(index as u16 * 10_000 + 3817))
    }

    /// Port on 127.0.0.1 where the observer shows the past: next to the first scheduler's, 10261 by default.
    pub fn observer_port(&self) -> u16 {
        self.moved_or("observer", observer_port(self.api_port))
    }

    /// Port on 127.0.0.1 of the web page, if the cluster has one.
    pub fn served_page_port(&self) -> Option<u16> {
        self.page_port.filter(|_| !self.no_page && !self.no_observer)
    }

    /// The name of the container that runs `process`.
    pub fn container(&self, process: &str) -> String {
        format!("{}-{}", self.cluster, self.service_of(process))
    }

    /// The name of the cluster's Docker network, as Compose would choose it.
    pub fn network(&self) -> String {
        format!("{}_cluster", self.cluster)
    }

    /// The ports that follow from `api_port`.
    pub fn api_ports(&self) -> Vec<u16> {
        let apiservers = (0..usize::from(self.apiservers)).map(|index| self.api_port_of(index));
        let observer = (!self.no_observer).then(|| self.observer_port());
        let schedulers = (0..usize::from(self.schedulers)).map(|index| self.scheduler_port_of(index));
        apiservers.chain(schedulers).chain(observer).collect()
    }

    /// The ports that follow from `store_port`.
    pub fn store_ports(&self) -> Vec<u16> {
        (0..usize::from(self.stores)).map(|index| self.store_port_of(index)).collect()
    }

    /// The ports of the door, each with the flag that sets it.
    pub fn door_ports(&self) -> Vec<(&'static str, u16)> {
        let own = [("--http-port", self.http_port), ("--https-port", self.https_port)]
            .into_iter()
            .filter_map(|(flag, port)| Some((flag, port?)));
        let own = own.chain(self.mappings().into_iter().map(|mapping| ("--port", mapping.host)));
        own.chain(self.node_port_mappings().into_iter().map(|mapping| ("--port", mapping.host))).collect()
    }

    /// Every port that the cluster has on 127.0.0.1, with the flag that sets it.
    pub fn flagged_ports(&self) -> Vec<(&'static str, u16)> {
        let of = |flag, ports: Vec<u16>| ports.into_iter().map(move |port| (flag, port));
        let own = of("--store-port", self.store_ports()).chain(of("--api-port", self.api_ports()));
        let own = own.filter(|_| self.machine.is_none()).chain(self.door_ports());
        let own = own.chain(self.balancer_port().map(|port| ("--api-balancer-port", port)));
        let own = own.chain(of("host-port", self.loopback_ports_of_nodes()));
        own.chain(self.served_page_port().map(|port| ("--page-port", port))).collect()
    }

    /// The same without the flags.
    pub fn ports(&self) -> Vec<u16> {
        self.flagged_ports().into_iter().map(|(_, port)| port).collect()
    }

    /// The names of its processes on this engine, with the holders of the nodes' networks.
    pub fn services(&self) -> Vec<String> {
        let elected = self.scheduler_ports().into_iter().map(|(name, _)| name).chain(self.controllers_names()).collect();
        let of_node = |node: String| if self.shape_of(&node).fake { vec![node] } else { vec![format!("{node}-net"), node] };
        let nodes = self.node_names().into_iter().flat_map(of_node).collect();
        let observer = if self.no_observer { Vec::new() } else { vec!["observer".to_owned()] };
        let door = self.http_port.iter().map(|_| "door".to_owned()).collect();
        let page = self.served_page_port().iter().map(|_| "page".to_owned()).collect();
        let balancer = self.balancer_port().iter().map(|_| BALANCER.to_owned()).collect();
        match &self.machine {
            None => [self.store_names(), self.apiserver_names(), balancer, elected, observer, nodes, door, page].concat(),
            Some(own) if own.is_founder() => {
                [own.control_plane(), balancer, vec![AGENT.to_owned()], observer, door, page].concat()
            }
            Some(own) => [own.control_plane(), balancer, vec![AGENT.to_owned()]].concat(),
        }
    }
}

#[cfg(test)]
pub(crate) mod testing {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    pub struct Line {
        #[command(flatten)]
        settings: Settings,
    }

    pub fn settings(words: &[&str]) -> Settings {
        Line::parse_from([&["x"], words].concat()).settings
    }

    /// What these flags ask for.
    pub fn layout(words: &[&str]) -> Layout {
        Layout::new(settings(words))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::testing::{Line, layout, settings};
    use super::*;

    #[test]
    fn default_ports_are_those_that_etcd_users_know() {
        let layout = layout(&[]);
        assert_eq!([0, 1, 2].map(|index| layout.store_port_of(index)), [2379, 22379, 32379]);
        assert_eq!([0, 1].map(|index| layout.api_port_of(index)), [6443, 16443]);
        assert!(layout.check().is_ok());
    }

    #[test]
    fn memory_is_for_all_nodes_or_for_one() {
        let both = layout(&["--node-memory", "1Gi,node2=512Mi"]);
        assert_eq!((both.memory_of("node1"), both.memory_of("node2")), (Some("1Gi"), Some("512Mi")));
        assert!(both.check().is_ok());
        assert_eq!(layout(&["--node-memory", "node2=512Mi"]).memory_of("node1"), None);
        assert!(layout(&["--node-memory", "node9=1Gi"]).check().is_err());
        assert!(layout(&["--node-memory", "much"]).check().is_err());
        assert!(layout(&["--node-memory", "1 Gi"]).check().is_err());
    }

    #[test]
    fn odd_names_even_quorums_and_clashing_ports_are_refused() {
        assert!(layout(&["--cluster", "a b"]).check().is_err());
        assert!(Line::try_parse_from(["x", "--stores", "2"]).is_err());
        assert!(Layout { stores: 2, ..Layout::default() }.check().is_err());
        assert!(layout(&["--store-port", "6443"]).check().is_err());
    }

    #[test]
    fn bad_ranges_and_port_mappings_are_named() {
        for (flags, cause) in [
            ("--pod-cidr=10.96.0.0/12", "--pod-cidr 10.96.0.0/12 and --service-cidr 10.96.0.0/16 overlap"),
            ("--pod-cidr=10.1.0.0/22 --nodes=5", "use an IPv4 range of /8 to /21"),
            ("--service-cidr=fd00::/20", "use an IPv4 range"),
            ("--node-cidr=172.16.0.5/24", "by its first address, 172.16.0.0/24"),
            ("--node-cidr=lan", "is not an IP range"),
            ("--port=81:80", "use HOST:SERVICE:PORT"),
            ("--port=6443:web:80", "--api-port and --port both lead to port 6443"),
            ("--http-port=0", "--http-port cannot be 0"),
        ] {
            let error = layout(&flags.split(' ').collect::<Vec<_>>()).check().unwrap_err().to_string();
            assert!(error.contains(cause), "{flags}: {error}");
        }
    }

    #[test]
    fn every_choice_can_be_taken_back() {
        let chosen = layout(&["--no-ingress", "--node-memory", "1Gi", "--cni-conf", "/c", "--otlp-endpoint", "http://h:1"]);
        let undo = settings(&["--no-ingress=false", "--node-memory=", "--cni-conf=", "--otlp-endpoint="]);
        assert_eq!(Layout::new(Settings::default().or(chosen.settings())), chosen);
        assert_eq!(Layout::new(undo.or(chosen.settings())), Layout::default());
    }
}
