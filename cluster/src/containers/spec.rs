//! What the containers of a cluster are. Pure: `deploy/compose.yaml` and the Docker Engine's requests are both written from this.

pub mod components;
mod machine;

use balsa_api::load_balancer::NodePortMapping;
use balsa_api::machines::OBSERVER_PORT;
use balsa_engine::{Capability, Lacks};
use balsa_process::identity::names::STORE_CLIENTS;

use crate::definition::layout::{BALANCER, Layout, MOUNT, STATE};
use crate::definition::settings::Settings;
use crate::definition::shape::Port;
use crate::definition::stand_in::Connection;
use crate::docker::session::{HOST_GATEWAY, NO_LABELS, NODE_CAPABILITIES, UNCONFINED, root_mount};
use crate::plan::Stores;

/// The TLS flags of real etcd members.
const ETCD_TLS: &str = "--client-cert-auth --trusted-ca-file=/pki/ca.crt --cert-file=/pki/tls.crt --key-file=/pki/tls.key \
    --peer-client-cert-auth --peer-trusted-ca-file=/pki/ca.crt --peer-cert-file=/pki/tls.crt --peer-key-file=/pki/tls.key";

/// Local nodes share the user's disk, so their eviction thresholds are lower, and a full disk does not start image
/// garbage collection. SIGPWR shuts a node down.
const LAPTOP: &str = "--eviction-hard=memory.available<100Mi,nodefs.available<1Gi,nodefs.inodesFree<1%,imagefs.available<1Gi,\
    imagefs.inodesFree<1% --image-gc-high-threshold=100 --shutdown-grace-period=30s --shutdown-grace-period-critical-pods=10s";

/// The first argument of a store that mounts its chaos disk before it starts.
pub const ON_CHAOS_DISK: &str = "--on-chaos-disk";

/// The first argument of an API server's program that runs as their balancer.
pub const BALANCE: &str = "balance";

const TLS: &str = "--tls-ca=/pki/ca.crt --tls-cert=/pki/tls.crt --tls-key=/pki/tls.key";

/// Where a container's network is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Network {
    /// The cluster's, under these further names.
    Cluster(Vec<String>),
    /// None of its own: a node agent joins the one of its node by itself.
    None,
    /// The machine's.
    Host,
}

/// One container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Container {
    /// What it is called in the compose file and in its cluster.
    pub service: String,
    /// Image.
    pub image: String,
    /// Host name, where not the service's.
    pub hostname: String,
    /// Arguments.
    pub command: Vec<String>,
    /// Its network.
    pub network: Network,
    /// One that it shares with the user's containers.
    pub second_network: Option<Connection>,
    /// Ports on 127.0.0.1 and in the container.
    pub ports: Vec<(u16, u16)>,
    /// Further ports, with any address and protocol.
    pub published: Vec<Port>,
    /// `NAME:ADDRESS` for its /etc/hosts.
    pub hosts: Vec<&'static str>,
    /// `SOURCE:TARGET` or `SOURCE:TARGET:ro`.
    pub volumes: Vec<String>,
    /// Linux capabilities besides the engine's own choice.
    pub capabilities: Vec<&'static str>,
    /// It has no other capabilities, and only reads its mount of the machine's root.
    pub is_confined: bool,
    /// Devices that it may open, as rules of its cgroup.
    pub devices: Vec<&'static str>,
    /// Kernel settings of its network.
    pub sysctls: Vec<(&'static str, &'static str)>,
    /// Sees the machine's processes.
    pub host_processes: bool,
    /// The source of its [`root_mount`], if it has one.
    pub root: Option<&'static str>,
    /// Options of security modules.
    pub security: Vec<&'static str>,
    /// What its engine lacks.
    pub lacks: Lacks,
}

impl Container {
    fn new(service: &str, image: &str, arguments: &str) -> Self {
        Self {
            service: service.to_owned(),
            image: format!("balsa/{image}"),
            hostname: service.to_owned(),
            command: arguments.split_whitespace().map(str::to_owned).collect(),
            network: Network::Cluster(Vec::new()),
            second_network: None,
            ports: Vec::new(),
            published: Vec::new(),
            hosts: Vec::new(),
            volumes: vec![format!("{STATE}/pki/{service}:/pki:ro")],
            capabilities: Vec::new(),
            is_confined: false,
            devices: Vec::new(),
            sysctls: Vec::new(),
            host_processes: false,
            root: None,
            security: vec![NO_LABELS],
            lacks: Lacks::default(),
        }
    }

    /// Whether it has the files of `--store-cert`.
    pub fn uses_users_etcd(&self) -> bool {
        self.command.iter().any(|argument| argument.starts_with("--store-cert="))
    }

    /// All that the engine is to publish. A port on all addresses includes the one on 127.0.0.1.
    pub fn bindings(&self) -> Vec<Port> {
        let local = self.ports.iter().map(|&(host_port, node_port)| Port { host_port, node_port, ..Port::default() });
        let local = local.filter(|port| !self.published.iter().any(|other| other.collides_with(port)));
        local.chain(self.published.iter().copied()).collect()
    }

    /// Lets it find the engine's socket and files. A socket that is mounted by itself would stay the old one when the engine restarts.
    fn with_machine(mut self, capabilities: &[&'static str]) -> Self {
        (self.host_processes, self.capabilities) = (true, capabilities.to_vec());
        self.security.push(UNCONFINED);
        self
    }

    /// Adds what a confined container always needs: its keys may belong to the user.
    fn confined(mut self, capabilities: &[&'static str]) -> Self {
        self.is_confined = true;
        self.capabilities.extend(capabilities.iter().chain(&["DAC_OVERRIDE", "NET_BIND_SERVICE"]));
        self
    }

    /// Adds the [`root_mount`] if it is one that reaches the engine's machine.
    #[must_use]
    pub fn with_root(mut self, source: Option<&'static str>) -> Self {
        self.root = source.filter(|_| self.host_processes);
        let mode = if self.is_confined { ":ro" } else { "" };
        self.volumes.extend(self.root.map(|source| root_mount(source) + mode));
        self
    }

    /// Leaves out what the engine would refuse. The containers that reach its machine record what it lacks, for later commands.
    #[must_use]
    pub fn on_engine(mut self, lacks: &Lacks) -> Self {
        if lacks.contains(Capability::HostAddress) {
            self.hosts.retain(|entry| !entry.ends_with(HOST_GATEWAY));
        }
        if self.host_processes {
            self.lacks = lacks.clone();
        }
        self
    }

    /// Mounts all of the state in place of its parts: engines before 26 mount no part of a volume.
    fn with_whole_state(mut self) -> Self {
        let service = &self.service;
        let (parts, others): (Vec<String>, _) = self.volumes.into_iter().partition(|volume| volume.starts_with(STATE));
        let mode = if parts.iter().all(|part| part.ends_with(":ro")) { ":ro" } else { "" };
        self.volumes = others.into_iter().chain(parts.first().map(|_| format!("{STATE}:{MOUNT}{mode}"))).collect();
        let moved = |word: &String| {
            let word = word.replace("=/pki/", &format!("={MOUNT}/pki/{service}/")).replace(STATE, MOUNT);
            word.replace("--data-dir=/data", &format!("--data-dir={MOUNT}/data/{service}"))
        };
        self.command = self.command.iter().map(moved).collect();
        self
    }

    /// Keeps the parts of the state that it has in a folder. Only their sources remain to be placed.
    fn with_parts_of_volume(mut self) -> Self {
        self.command = self.command.iter().map(|word| word.replace(STATE, MOUNT)).collect();
        self.volumes = self.volumes.iter().map(|volume| volume.replace(&format!(":{STATE}"), &format!(":{MOUNT}"))).collect();
        self
    }

    /// The engine mounts the volumes of its pods from its own path, so it needs the volume's. It is root on the machine anyway.
    fn is_agent(&self) -> bool {
        self.image == "balsa/nodeagent" && self.host_processes
    }

    /// Publishes the REST API on 127.0.0.1, and on `--api-address`.
    fn with_api_port(mut self, layout: &Layout, host_port: u16) -> Self {
        self.ports.push((host_port, 6443));
        if layout.api_address.is_some() {
            self.published.push(Port { host_port, node_port: 6443, address: layout.api_address, ..Port::default() });
        }
        self
    }

    /// A process of the control plane.
    fn control(layout: &Layout, name: &str, image: &str, arguments: &str) -> Self {
        Self::new(name, image, &format!("--name={name} {arguments} {}{TLS}", observed(layout)))
    }
}

/// Where processes report what they do.
fn observed(layout: &Layout) -> String {
    let host = layout.machine.as_ref().map_or_else(|| Some("observer".to_owned()), |own| Some(own.founder()?.to_string()));
    host.filter(|_| !layout.no_observer).map(|host| format!("--observer=https://{host}:{OBSERVER_PORT} ")).unwrap_or_default()
}

fn controllers_flags(layout: &Layout) -> String {
    let balancer = if layout.no_load_balancer { "--load-balancer=false" } else { "" };
    let ingress = if layout.no_ingress { "--ingress=false" } else { "" };
    let signing = "--cluster-signing-cert-file=/pki/ca.crt --cluster-signing-key-file=/pki/ca.key";
    format!("--cluster-cidr={} {signing} {balancer} {ingress}", layout.pod_ranges())
}

fn observer_flags(layout: &Layout) -> String {
    let traces = layout.otlp_endpoint.as_ref().map(|url| format!("--otlp-endpoint={url} ")).unwrap_or_default();
    format!("{traces}{}{TLS}", if layout.keep_secrets { "--keep-secrets " } else { "" })
}

fn joined(names: &[String], url: impl Fn(&str) -> String) -> String {
    names.iter().map(|name| url(name)).collect::<Vec<_>>().join(",")
}

/// The certificates of nodes and users are of the same CA, and must not read the store.
fn allowed_clients() -> String {
    format!("--allowed-clients={}", STORE_CLIENTS.join(","))
}

fn store(layout: &Layout, name: &str, initial: &str) -> Container {
    if layout.etcd.is_some() {
        let arguments = format!(
            "--name={name} --data-dir=/data/etcd --listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls=https://{name}:2379 \
             --listen-peer-urls=https://0.0.0.0:2380 --initial-advertise-peer-urls=https://{name}:2380 \
             --initial-cluster={initial} --log-level=warn {ETCD_TLS}"
        );
        return Container::new(name, "etcd", &arguments);
    }
    let arguments = format!(
        "--data-dir=/data --listen-client=0.0.0.0:2379 --listen-peer=0.0.0.0:2380 --listen-metrics=0.0.0.0:2381 \
         --advertise-client=https://{name}:2379 --advertise-peer=https://{name}:2380 --initial-cluster={initial} {}",
        allowed_clients()
    );
    let mut container = Container::control(layout, name, "store", &arguments);
    if layout.chaos_disks {
        container.command.insert(0, ON_CHAOS_DISK.to_owned());
        container.capabilities.extend(["SYS_ADMIN", "MKNOD"]);
        container.devices.extend(balsa_disk::DEVICE_RULES);
        container.security.push(UNCONFINED);
    }
    container
}

fn balancer(flags: &str) -> Container {
    Container::new(BALANCER, "apiserver", &format!("{BALANCE} {flags} {TLS}")).confined(&[])
}

/// The agent's flag with the API servers that need routes to its pods.
fn routed_apiservers(layout: &Layout, node: &str) -> Option<String> {
    let mut direct = Vec::new();
    let mut own = Vec::new();
    for (index, name) in layout.apiserver_names().iter().enumerate() {
        match layout.node_of_apiserver(index) {
            None => direct.push(layout.container(name)),
            Some(gateway) if gateway == node => own.push(layout.container(name)),
            Some(_) => {}
        }
    }
    // Either all have a node, or none has.
    let (flag, containers) = if own.is_empty() { ("routed-apiservers", direct) } else { ("own-apiservers", own) };
    (layout.routes_api_servers() && !containers.is_empty()).then(|| format!("--{flag}={}", containers.join(",")))
}

fn control_plane(layout: &Layout, started: &Stores) -> Vec<Container> {
    let (stores, apiservers) = (layout.store_names(), layout.apiserver_names());
    // Once the Raft group exists, no store may bootstrap another.
    let (numbers, state): (Vec<u8>, _) = match started {
        Stores::Bootstrap => ((1..=layout.stores).collect(), ""),
        Stores::Existing(numbers) => (numbers.iter().copied().collect(), " --initial-cluster-state=existing"),
    };
    let members: Vec<String> = numbers.iter().map(|number| format!("store{number}")).collect();
    let initial = joined(&members, |name| format!("{name}=https://{name}:2380")) + state;
    let store_endpoints = joined(&stores, |name| format!("https://{name}:2379"));
    let api_endpoints = joined(&apiservers, |name| format!("https://{name}:6444"));
    let service_cidr = layout.service_ranges();
    let mut all = Vec::new();
    for (number, name) in numbers.iter().zip(&members) {
        let mut container = store(layout, name, &initial);
        container.ports.push((layout.store_port_of(usize::from(number - 1)), 2379));
        container.volumes.push(format!("{STATE}/data/{name}:/data"));
        all.push(container);
    }
    for (index, name) in apiservers.iter().enumerate() {
        // As on kind, /readyz and /version need no credentials. API servers that other machines can reach do not get this flag.
        let anonymous = if layout.api_address.is_none_or(|address| address.is_loopback()) { "--anonymous-auth=true" } else { "" };
        let arguments = format!(
            "--store-endpoints={store_endpoints} --listen=0.0.0.0:6443 --listen-grpc=0.0.0.0:6444 \
             --service-account-key=/pki/sa.key --service-cidr={service_cidr} {anonymous}"
        );
        let mut container = Container::control(layout, name, "apiserver", &arguments);
        container.command.extend(layout.private_files.then(|| "--standard-storage-class".to_owned()));
        if layout.routes_api_servers() {
            container.command.push("--pod-network".to_owned());
            container
                .command
                .extend(layout.node_of_apiserver(index).map(|node| format!("--pod-network-node={}", layout.name_of(&node))));
        }
        all.push(container.with_api_port(layout, layout.api_port_of(index)));
    }
    if let Some(port) = layout.balancer_port() {
        let flags = format!("--listen=0.0.0.0:6443 --servers={}", joined(&apiservers, |name| format!("{name}:6443")));
        let second_network = layout.stand_in.as_ref().zip(layout.internal_api_host()).map(|(own, host)| own.connection(&host));
        all.push(Container { second_network, ..balancer(&flags).with_api_port(layout, port) });
    }
    for (name, port) in &layout.scheduler_ports() {
        let arguments = format!("--apiservers={api_endpoints} --listen=0.0.0.0:10259 --listen-grpc=0.0.0.0:10260");
        let mut container = Container::control(layout, name, "scheduler", &arguments);
        container.ports.push((*port, 10260));
        all.push(container);
    }
    for name in &layout.controllers_names() {
        let arguments = format!("--apiservers={api_endpoints} --listen=0.0.0.0:10257 {}", controllers_flags(layout));
        all.push(Container::control(layout, name, "controllers", &arguments));
    }
    if !layout.no_observer {
        let arguments = format!(
            "--store-endpoints={store_endpoints} --data-dir=/data --listen=0.0.0.0:10262 --listen-grpc=0.0.0.0:10261 {}",
            observer_flags(layout)
        );
        let mut container = Container::new("observer", "observer", &arguments);
        container.ports.push((layout.observer_port(), 10261));
        container.volumes.push(format!("{STATE}/data/observer:/data"));
        all.push(container);
    }
    // Docker switches IPv6 off for further interfaces, such as the one that the fault `delay` adds.
    for container in all.iter_mut().filter(|_| layout.dual_stack) {
        container.sysctls.push(("net.ipv6.conf.default.disable_ipv6", "0"));
    }
    all
}

/// The agent's flags for a node's size, taints and ports.
fn shape_flags(layout: &Layout, name: &str) -> String {
    let shape = layout.shape_of(name);
    let mut flags = Vec::from_iter(layout.memory_of(name).map(|amount| format!("--memory={amount} ")));
    flags.extend(shape.cpus.iter().map(|amount| format!("--cpu-limit={} ", amount.0)));
    // `up` sets them too, but pods could be scheduled to a new node before that.
    flags.extend(shape.taint_texts().iter().map(|taint| format!("--register-with-taints={taint} ")));
    if !layout.no_ingress && shape.ports.iter().any(|port| [80, 443].contains(&port.node_port)) {
        flags.push("--ingress-service=balsa-ingress ".to_owned());
    }
    if shape.name.is_some_and(|name| layout.api_nodes().contains(&name)) {
        flags.push("--forward-api ".to_owned());
    }
    flags.concat()
}

/// An agent alone, without access to the engine.
fn fake_node(layout: &Layout, name: &str, apiservers: &str) -> Container {
    let arguments = format!(
        "--node-name={} --apiservers={apiservers} --listen=0.0.0.0:10250 --state-dir={STATE}/nodes/{name} --cluster={} \
         --runtime=fake --cluster-cidr={} --service-cidr={} {LAPTOP} {}{}{TLS}",
        layout.name_of(name),
        layout.cluster,
        layout.pod_ranges(),
        layout.service_ranges(),
        shape_flags(layout, name),
        observed(layout)
    );
    let mut agent = Container::new(name, "nodeagent", &arguments);
    agent.network = Network::Cluster(Vec::from_iter(layout.shape_of(name).name));
    agent.volumes.push(format!("{STATE}/nodes/{name}:{STATE}/nodes/{name}"));
    // Packets for its pods would otherwise leave the cluster by its default route.
    agent.sysctls.push(("net.ipv4.ip_forward", "0"));
    agent
}

/// A node: the container that holds its network, so that killing the agent leaves the pods' traffic alone, and the agent.
fn node(layout: &Layout, name: &str) -> [Container; 2] {
    let api_endpoints = joined(&layout.apiserver_names(), |name| format!("https://{name}:6444"));
    let cluster = &layout.cluster;
    let service = format!("{name}-net");
    let node_name = layout.name_of(name);
    let holder = Container {
        hostname: node_name.to_owned(),
        network: Network::Cluster(std::iter::once(name.to_owned()).chain(layout.shape_of(name).name).collect()),
        second_network: layout.stand_in.as_ref().map(|own| own.connection(node_name)),
        volumes: Vec::new(),
        published: layout.shape_of(name).ports,
        // Pods are routed, and reached by hostPorts on the node's 127.0.0.1.
        sysctls: vec![("net.ipv4.ip_forward", "1"), ("net.ipv4.conf.all.route_localnet", "1")],
        ..Container::new(&service, "pause", "")
    };
    let (cluster_cidr, service_cidr) = (layout.pod_ranges(), layout.service_ranges());
    let cni = super::cni::arguments(layout, name);
    let shape = shape_flags(layout, name);
    let mount = if layout.in_volume { format!("--state-mount={MOUNT}") } else { String::new() };
    let balancers = if layout.no_load_balancer { "" } else { "--announce-load-balancers" };
    let arguments = format!(
        "--node-name={node_name} --apiservers={api_endpoints} --listen=0.0.0.0:10250 {mount} --state-dir={STATE}/nodes/{name} \
         --shared-dir={STATE}/shared --cluster={cluster} --holder={} --runtime=docker \
         {cni} --cluster-cidr={cluster_cidr} --service-cidr={service_cidr} {balancers} {LAPTOP} {shape}{}{TLS} --docker-socket=auto",
        layout.container(&service),
        observed(layout)
    );
    let mut agent = Container::new(name, "nodeagent", &arguments).with_machine(&NODE_CAPABILITIES);
    agent.command.extend(super::private_files::arguments(layout, name));
    agent.command.extend(routed_apiservers(layout, name));
    agent.network = Network::None;
    agent.hosts.push("host.balsa.internal:host-gateway");
    // The engine mounts volumes into pods, so the node's folders have the path that they have on its machine.
    let own = [format!("{STATE}/nodes/{name}:{STATE}/nodes/{name}"), format!("{STATE}/shared:{STATE}/shared")];
    agent.volumes.extend(own.into_iter().chain(super::cni::volumes(layout, name)));
    [holder, agent]
}

/// It listens on the ports that it publishes.
fn door(layout: &Layout, flags: &str) -> Option<Container> {
    let Layout { cluster, pod_cidr, .. } = layout;
    let (http, https) = layout.http_port.zip(layout.https_port)?;
    let (by_number, by_name): (Vec<_>, _) = layout.port.iter().cloned().partition(|word| word.parse::<NodePortMapping>().is_ok());
    let list =
        |flag: &str, words: Vec<String>| if words.is_empty() { String::new() } else { format!("{flag}={} ", words.join(",")) };
    let more = list("--port", by_name) + &list("--node-port", by_number);
    let arguments =
        format!("{flags} --cluster={cluster} --cluster-cidr={pod_cidr} --http-port={http} --https-port={https} {more} {TLS}");
    let ports = layout.door_ports().into_iter().map(|(_, port)| (port, port)).collect();
    let door = Container { ports, ..Container::new("door", "door", &arguments) };
    // On a machine of several, the node has the routes and the load balancers.
    Some(if layout.machine.is_some() { door.confined(&[]) } else { door.with_machine(&["SYS_PTRACE"]).confined(&["NET_ADMIN"]) })
}

/// It finds the engine as the door does, to start the injectors of faults.
fn page(layout: &Layout, address: &str, flags: &str) -> Option<Container> {
    let (port, Layout { cluster, stores, apiservers, api_port, store_port, .. }) = (layout.served_page_port()?, layout);
    let arguments = format!(
        "--listen={address}:{port} {flags} --token-file=/pki/token --cluster={cluster} --stores={stores} --apiservers={apiservers} \
         --api-port={api_port} --store-port={store_port} {}{TLS}",
        crate::definition::published::flags(layout)
    );
    let mut page = Container { ports: vec![(port, port)], ..Container::new("page", "page", &arguments) };
    // Only what differs from the defaults: the image of a Compose file may be older than the file.
    let Settings { schedulers, controllers, .. } = layout.settings();
    page.command.extend(schedulers.map(|count| format!("--schedulers={count}")));
    page.command.extend(controllers.map(|count| format!("--controllers={count}")));
    if layout.named_nodes().next().is_some() {
        page.command.push(format!("--node-names={}", layout.node_objects(layout.nodes).join(",")));
    }
    Some(page.with_machine(&["SYS_PTRACE"]).confined(&[]))
}

fn on_one_engine(layout: &Layout, stores: &Stores) -> Vec<Container> {
    let (nodes, apiservers) = (layout.node_names(), joined(&layout.apiserver_names(), |name| format!("https://{name}:6444")));
    let of_node = |name: &String| {
        if layout.shape_of(name).fake { vec![fake_node(layout, name, &apiservers)] } else { node(layout, name).into() }
    };
    let all = control_plane(layout, stores).into_iter().chain(nodes.iter().flat_map(of_node));
    all.chain(door(layout, &format!("--apiservers={apiservers}"))).chain(page(layout, "0.0.0.0", "")).collect()
}

fn with_parts(layout: &Layout, stores: &Stores) -> impl Iterator<Item = Container> {
    let all =
        layout.machine.as_ref().map_or_else(|| on_one_engine(layout, stores), |own| machine::containers(layout, own, stores));
    all.into_iter().map(|container| container.with_settings(layout))
}

/// The folders in the state's `data` that containers mount.
pub fn data_folders(layout: &Layout, stores: &Stores) -> Vec<String> {
    let volumes = with_parts(layout, stores).filter(|container| !container.is_agent()).flat_map(|container| container.volumes);
    let folder = |volume: String| Some(volume.strip_prefix(STATE)?.strip_prefix('/')?.split(':').next()?.to_owned());
    volumes.filter_map(folder).filter(|folder| folder.starts_with("data/")).collect()
}

/// All of a cluster, from the images with this tag. The holders of the nodes' networks use the shared one, so that another
/// installation of the program does not replace them.
pub fn containers(layout: &Layout, stores: &Stores, tag: &str) -> Vec<Container> {
    containers_with(layout, stores, tag, false)
}

/// [`containers`] for an engine that may have `subpaths`: each service then sees only its own part of the volume.
pub fn containers_with(layout: &Layout, stores: &Stores, tag: &str, subpaths: bool) -> Vec<Container> {
    with_parts(layout, stores)
        .map(|mut container| {
            if layout.in_volume {
                let has_parts = subpaths && !container.is_agent();
                container = if has_parts { container.with_parts_of_volume() } else { container.with_whole_state() };
            }
            let tag = if container.image == "balsa/pause" { crate::docker::images::SHARED_TAG } else { tag };
            Container { image: format!("{}:{tag}", container.image), ..container }
        })
        .collect()
}
