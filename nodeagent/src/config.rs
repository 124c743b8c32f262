//! Flags of the node agent.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use balsa_api::cidr::Cidr;
use balsa_process::tls::TlsFiles;

use crate::quantity;
use crate::settings::Settings;
use crate::settings::file::{CrashLoop, Fields};
use crate::settings::flags::NodeFlags;

/// Which engine runs the containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Engine {
    /// The Docker Engine.
    Docker,
    /// None: containers exist in memory only. For tests and for hollow nodes.
    Fake,
}

/// How hollow nodes hear of their pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Watches {
    /// One watch of all pods that have a node.
    One,
    /// A watch for each node, as real agents have.
    PerNode,
}

/// Everything that the process is told. Each flag is an environment variable too, `BALSA_` before its name.
#[derive(Debug, Clone, clap::Parser)]
#[command(name = "balsa-nodeagent", about = "Runs the pods of one node", version)]
pub struct Config {
    /// Name of the Node object; what names of hollow nodes begin with.
    #[arg(long, env = "BALSA_NODE_NAME")]
    pub node_name: String,
    /// gRPC addresses of the apiservers, comma-separated.
    #[arg(long, env = "BALSA_APISERVERS", value_delimiter = ',', required = true)]
    pub apiservers: Vec<String>,
    /// Where the apiserver reaches this agent.
    #[arg(long, env = "BALSA_LISTEN", default_value = "0.0.0.0:10250")]
    pub listen: SocketAddr,
    /// Volumes, addresses, records. The same path on the engine's host.
    #[arg(long, env = "BALSA_STATE_DIR")]
    pub state_dir: PathBuf,
    /// A directory that all nodes see, at the same path on the engine's host: for volumes that several nodes may have.
    #[arg(long, env = "BALSA_SHARED_DIR")]
    pub shared_dir: Option<PathBuf>,
    /// What storage drivers call /var/lib/kubelet; the same path on the engine's host [default: `kubelet` in the state
    /// directory].
    #[arg(long, env = "BALSA_KUBELET_DIR")]
    pub kubelet_dir: Option<PathBuf>,
    /// What pods see as /var/log, with links to the logs of all containers; the same path on the engine's host [default:
    /// `log` in the state directory].
    #[arg(long, env = "BALSA_LOG_DIR")]
    pub log_dir: Option<PathBuf>,
    /// Label on everything that is made in the engine.
    #[arg(long, env = "BALSA_CLUSTER", default_value = "balsa")]
    pub cluster: String,
    /// Container that owns the node's network namespace; empty for the host's network.
    #[arg(long, env = "BALSA_HOLDER", default_value = "")]
    pub holder: String,
    /// Engine.
    #[arg(long, env = "BALSA_RUNTIME", value_enum, default_value = "docker")]
    pub runtime: Engine,
    /// Socket of the Docker Engine.
    #[arg(long, env = "BALSA_DOCKER_SOCKET", default_value = "/var/run/docker.sock")]
    pub docker_socket: PathBuf,
    /// Where the host's control groups are mounted.
    #[arg(long, env = "BALSA_CGROUP_ROOT", default_value = "/sys/fs/cgroup")]
    pub cgroup_root: PathBuf,
    /// Directories with CNI plugins, comma-separated.
    #[arg(long, env = "BALSA_CNI_BIN", value_delimiter = ',', default_value = "/opt/cni/bin,/usr/lib/cni")]
    pub cni_bin: Vec<PathBuf>,
    /// Directory with CNI configuration lists; without one each pod has a routed link to its node.
    #[arg(long, env = "BALSA_CNI_CONF")]
    pub cni_conf: Option<PathBuf>,
    /// Paths of which this node has a copy of its own, comma-separated: a hostPath volume at or below one of them is taken
    /// from `host` in the state directory. For nodes that share a machine.
    #[arg(long, env = "BALSA_OWN_HOST_PATHS", value_delimiter = ',')]
    pub own_host_paths: Vec<PathBuf>,
    /// Addresses of all pods.
    #[arg(long, env = "BALSA_CLUSTER_CIDR", default_value = "10.244.0.0/16")]
    pub cluster_cidr: String,
    /// Addresses of services.
    #[arg(long, env = "BALSA_SERVICE_CIDR", default_value = "10.96.0.0/16")]
    pub service_cidr: String,
    /// Name servers for pods, comma-separated [default: the tenth address of services, where this agent answers].
    #[arg(long, env = "BALSA_CLUSTER_DNS", value_delimiter = ',')]
    pub cluster_dns: Vec<IpAddr>,
    /// Do not answer at the name servers' addresses: a Service with pods behind it does.
    #[arg(long, env = "BALSA_DNS_ELSEWHERE")]
    pub dns_elsewhere: bool,
    /// Domain of the cluster's names.
    #[arg(long, env = "BALSA_CLUSTER_DOMAIN", default_value = "cluster.local")]
    pub cluster_domain: String,
    /// Most pods at a time [default: 110].
    #[arg(long, env = "BALSA_MAX_PODS")]
    pub max_pods: Option<u32>,
    /// Address to report; by default that of the interface of the default route.
    #[arg(long, env = "BALSA_NODE_IP")]
    pub node_ip: Option<IpAddr>,
    /// CPUs to report, where not the machine's: for hollow nodes.
    #[arg(long, env = "BALSA_CPUS")]
    pub cpus: Option<u64>,
    /// Memory of the node where it is not the machine's, `1Gi`: its pods together are held to it.
    #[arg(long, env = "BALSA_MEMORY", value_parser = bytes)]
    pub memory: Option<u64>,
    /// Labels for the Node object, `key=value`, comma-separated.
    #[arg(long, env = "BALSA_NODE_LABELS", value_delimiter = ',')]
    pub node_labels: Vec<String>,
    /// Play this many nodes, NODE_NAME-0 and up, on the fake runtime. The identity must be one that may speak for all of
    /// them, such as the administrator's. For benchmarks.
    #[arg(long, env = "BALSA_HOLLOW", value_name = "N", value_parser = clap::value_parser!(u32).range(1..=65_536))]
    pub hollow: Option<u32>,
    /// Zones that hollow nodes are spread over.
    #[arg(long, env = "BALSA_HOLLOW_ZONES", value_name = "N", default_value_t = 3)]
    pub hollow_zones: u32,
    /// Watches of hollow nodes.
    #[arg(long, env = "BALSA_HOLLOW_WATCHES", value_enum, default_value = "one")]
    pub hollow_watches: Watches,
    /// Take all pods' containers away when asked to stop.
    #[arg(long, env = "BALSA_DRAIN_ON_TERM")]
    pub drain_on_term: bool,
    /// Images that are fetched at a time; 1: one after the other [default: 4].
    #[arg(long, env = "BALSA_MAX_PARALLEL_IMAGE_PULLS")]
    pub max_parallel_image_pulls: Option<i64>,
    /// Sysctls that pods may set although they are not safe, comma-separated; `*` at the end for all that begin so.
    #[arg(long, env = "BALSA_ALLOWED_UNSAFE_SYSCTLS", value_delimiter = ',')]
    pub allowed_unsafe_sysctls: Vec<String>,
    /// Longest wait before a container that crashes is started again, 1s to 5m; without a unit seconds [default: 5m].
    #[arg(long, env = "BALSA_MAX_CONTAINER_RESTART_PERIOD", value_parser = balsa_api::duration::parse_or_seconds)]
    pub max_container_restart_period: Option<std::time::Duration>,
    /// Bytes of one file of a container's log, after which the next begins [default: 10Mi].
    #[arg(long, env = "BALSA_CONTAINER_LOG_MAX_BYTES")]
    pub container_log_max_bytes: Option<u64>,
    /// Files of a container's log that are kept [default: 5].
    #[arg(long, env = "BALSA_CONTAINER_LOG_MAX_FILES")]
    pub container_log_max_files: Option<i64>,
    /// What a KubeletConfiguration says elsewhere.
    #[command(flatten)]
    pub node: NodeFlags,
    /// Where it reports what it does.
    #[command(flatten)]
    pub steps: balsa_process::steps::Flags,
    /// Identity; without one plaintext, loopback only.
    #[command(flatten)]
    pub tls: Option<TlsFiles>,
}

/// A quantity in bytes.
fn bytes(text: &str) -> Result<u64, String> {
    let amount = quantity::whole(text).and_then(|amount| u64::try_from(amount).ok()).filter(|amount| *amount > 0);
    amount.ok_or_else(|| format!("{text:?} is no amount of memory, such as 1Gi"))
}

impl Config {
    /// What flags and file say of the node, checked.
    ///
    /// # Errors
    /// What is wrong, and where.
    pub fn settings(&self) -> anyhow::Result<Settings> {
        let restarts = self.max_container_restart_period.map(|period| format!("{}s", period.as_secs_f64()));
        self.node.settings(Fields {
            max_pods: self.max_pods.map(i64::from),
            max_parallel_image_pulls: self.max_parallel_image_pulls,
            allowed_unsafe_sysctls: Some(self.allowed_unsafe_sysctls.clone()).filter(|list| !list.is_empty()),
            crash_loop_back_off: restarts.map(|period| CrashLoop { max_container_restart_period: Some(period) }),
            container_log_max_size: self.container_log_max_bytes.map(|bytes| bytes.to_string()),
            container_log_max_files: self.container_log_max_files,
            ..Fields::default()
        })
    }

    /// Name servers for pods: those given, else the tenth address of services. None where there are no services.
    pub fn name_servers(&self) -> Vec<IpAddr> {
        if !self.cluster_dns.is_empty() {
            return self.cluster_dns.clone();
        }
        let range: Option<Cidr> = self.service_cidr.parse().ok();
        let tenth = range.map(|range| (range, Ipv4Addr::from(u32::from(range.address()).saturating_add(10))));
        tenth.filter(|(range, ip)| range.contains(*ip)).map(|(_, ip)| IpAddr::V4(ip)).into_iter().collect()
    }

    /// Those of the name servers that this agent is: the ones among the addresses of services.
    pub fn own_name_servers(&self) -> Vec<Ipv4Addr> {
        let Ok(range) = self.service_cidr.parse::<Cidr>() else { return Vec::new() };
        let all = self.name_servers().into_iter().filter_map(|ip| match ip {
            IpAddr::V4(ip) => Some(ip),
            IpAddr::V6(_) => None,
        });
        all.filter(|ip| !self.dns_elsewhere && range.contains(*ip)).collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn the_tenth_address_answers_for_names() {
        let shown = |words: &str| {
            let base = ["x", "--node-name=n", "--apiservers=http://a:1", "--state-dir=/s"];
            let config = Config::parse_from(base.into_iter().chain(words.split_whitespace()));
            (format!("{:?}", config.name_servers()), format!("{:?}", config.own_name_servers()))
        };
        let pair = |all: &str, own: &str| (all.to_owned(), own.to_owned());
        assert_eq!(shown(""), pair("[10.96.0.10]", "[10.96.0.10]"));
        assert_eq!(shown("--service-cidr=172.20.0.0/14"), pair("[172.20.0.10]", "[172.20.0.10]"));
        assert_eq!(shown("--dns-elsewhere"), pair("[10.96.0.10]", "[]"));
        assert_eq!(shown("--cluster-dns=8.8.8.8,10.96.0.53"), pair("[8.8.8.8, 10.96.0.53]", "[10.96.0.53]"));
        assert_eq!(shown("--service-cidr="), pair("[]", "[]"));
        assert_eq!(shown("--service-cidr=10.96.0.0/29"), pair("[]", "[]"));
    }
}
