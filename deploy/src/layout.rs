//! Which cluster: its name, its size, its ports, and where its files are.
//!
//! Two clusters of different names, state folders and ports live side by side on one machine; the tests use that.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use clap::Args;

/// What a person can choose about a cluster. The same flags go with `up`, `down` and `status`.
#[derive(Args, Clone, Debug)]
pub struct Layout {
    /// Name of the cluster: the compose project, the kubectl context and the prefix of every container.
    #[arg(long, default_value = "balsa", env = "BALSA_CLUSTER")]
    pub cluster: String,
    /// Directory for certificates, data and kubeconfig [default: in a checkout .balsa at its root, elsewhere
    /// ~/.local/share/balsa/CLUSTER].
    #[arg(long, env = "BALSA_STATE_DIR")]
    pub state: Option<PathBuf>,
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=50))]
    pub nodes: u8,
    /// Number of store replicas: 1, 3 or 5.
    #[arg(long, default_value_t = 3, value_parser = parse_stores)]
    pub stores: u8,
    /// Number of apiservers.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=5))]
    pub apiservers: u8,
    /// Port of the first apiserver on 127.0.0.1; the second one's is 10000 higher, and so on.
    #[arg(long, default_value_t = 6443)]
    pub api_port: u16,
    /// Client port of the first store on 127.0.0.1; the others' are 20000, 30000, … higher.
    #[arg(long, default_value_t = 2379)]
    pub store_port: u16,
    /// Memory limit for the pods of each node, or of one: `1Gi`, `node2=512Mi`. Lets you test memory pressure
    /// without exhausting the host [default: the host's memory].
    #[arg(long, value_name = "[NODE=]AMOUNT", value_delimiter = ',')]
    pub node_memory: Vec<String>,
    /// Disable the built-in load balancer, to use another such as MetalLB.
    #[arg(long)]
    pub no_load_balancer: bool,
    /// Disable the built-in ingress controller, to use another such as ingress-nginx or Traefik.
    #[arg(long)]
    pub no_ingress: bool,
    /// Use a custom pod network: every node gets the CNI configuration in DIR and the plugins in DIR/bin. DIR may be
    /// empty if a DaemonSet installs them, as Flannel's does.
    #[arg(long, value_name = "DIR")]
    pub cni_conf: Option<PathBuf>,
    /// Give nodes, pods and Services IPv6 addresses too. A cluster keeps this choice until its data is deleted.
    #[arg(long)]
    pub dual_stack: bool,
    /// Disable the observer, which records the history for `story`, `at` and `diff`.
    #[arg(long)]
    pub no_observer: bool,
    /// Send traces of pods by OTLP over gRPC to this address, which has to be reachable from containers: http://HOST:4317.
    #[arg(long, value_name = "URL", conflicts_with = "no_observer")]
    pub otlp_endpoint: Option<String>,
    /// Run this etcd program in place of Balsa's store: static, 3.5 or newer.
    #[arg(long, value_name = "PROGRAM", env = "BALSA_ETCD")]
    pub etcd: Option<PathBuf>,
}

fn parse_stores(text: &str) -> Result<u8, String> {
    match text {
        "1" => Ok(1),
        "3" => Ok(3),
        "5" => Ok(5),
        _ => Err("must be 1, 3 or 5: an even number of replicas adds no fault tolerance".to_owned()),
    }
}

/// The observer's port in a cluster with its first apiserver at `api_port`.
pub fn observer_port(api_port: u16) -> u16 {
    api_port.saturating_add(3818)
}

/// The checkout that the current folder is in.
pub fn repository() -> Result<PathBuf> {
    balsa_start::repository().context("the current folder is not inside a checkout of Balsa")
}

/// Where clusters are kept outside a checkout, as the XDG Base Directory Specification has it.
fn data_folder(data_home: Option<OsString>, home: Option<OsString>) -> Result<PathBuf> {
    // The specification ignores relative paths.
    let named = data_home.map(PathBuf::from).filter(|path| path.is_absolute());
    let folder = named.or_else(|| home.map(|home| Path::new(&home).join(".local/share")));
    Ok(folder.context("no home directory: set --state")?.join("balsa"))
}

impl Layout {
    /// Where the cluster's files are; absolute.
    pub fn state_dir(&self) -> Result<PathBuf> {
        match &self.state {
            Some(path) => std::path::absolute(path).with_context(|| format!("{}", path.display())),
            None => match balsa_start::repository() {
                Some(checkout) => Ok(checkout.join(".balsa")),
                None => Ok(data_folder(std::env::var_os("XDG_DATA_HOME"), std::env::var_os("HOME"))?.join(&self.cluster)),
            },
        }
    }

    /// The kubeconfig that reaches this cluster and nothing else.
    pub fn kubeconfig(&self) -> Result<PathBuf> {
        Ok(self.state_dir()?.join("kubeconfig"))
    }

    /// Addresses of pods; each node gets a /24 and a /64.
    pub fn cluster_cidr(&self) -> &'static str {
        if self.dual_stack { "10.244.0.0/16,fd00:10:244::/56" } else { "10.244.0.0/16" }
    }

    /// Addresses of Services.
    pub fn service_cidr(&self) -> &'static str {
        if self.dual_stack { "10.96.0.0/16,fd00:10:96::/112" } else { "10.96.0.0/16" }
    }

    /// `store1`, `store2`, …
    pub fn store_names(&self) -> Vec<String> {
        (1..=self.stores).map(|number| format!("store{number}")).collect()
    }

    /// `apiserver1`, …
    pub fn apiserver_names(&self) -> Vec<String> {
        (1..=self.apiservers).map(|number| format!("apiserver{number}")).collect()
    }

    /// `node1`, …
    pub fn node_names(&self) -> Vec<String> {
        (1..=self.nodes).map(|number| format!("node{number}")).collect()
    }

    /// What `--node-memory` says of a node: of itself before of all.
    pub fn memory_of(&self, node: &str) -> Option<&str> {
        let own = self.node_memory.iter().rev().find_map(|word| word.strip_prefix(node)?.strip_prefix('='));
        own.or_else(|| self.node_memory.iter().rev().find(|word| !word.contains('=')).map(String::as_str))
    }

    /// Client port on 127.0.0.1 of the store with this index, from 0: 2379, 22379, 32379, 42379, 52379.
    pub fn store_port_of(&self, index: usize) -> u16 {
        let offset = if index == 0 { 0 } else { (index as u16 + 1) * 10_000 };
        self.store_port.saturating_add(offset)
    }

    /// Port on 127.0.0.1 of the apiserver with this index, from 0: 6443, 16443, …
    pub fn api_port_of(&self, index: usize) -> u16 {
        self.api_port.saturating_add(index as u16 * 10_000)
    }

    /// Port on 127.0.0.1 where the scheduler with this index, from 0, explains itself: 3817 above an apiserver's, which
    /// is 10260 and 20260 by default.
    pub fn scheduler_port_of(&self, index: usize) -> u16 {
        self.api_port_of(index).saturating_add(3817)
    }

    /// Port on 127.0.0.1 where the observer shows the past: next to the first scheduler's, 10261 by default.
    pub fn observer_port(&self) -> u16 {
        observer_port(self.api_port)
    }

    /// The name of the container that runs `process`.
    pub fn container(&self, process: &str) -> String {
        format!("{}-{process}", self.cluster)
    }

    /// Refuses names that Docker, compose or a path could not carry.
    pub fn check(&self) -> Result<()> {
        let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if self.cluster.is_empty() || self.cluster.len() > 40 || !self.cluster.chars().all(fits) || self.cluster.starts_with('-')
        {
            bail!("--cluster {:?}: use up to 40 of a-z, 0-9 and -, not starting with -", self.cluster);
        }
        for word in &self.node_memory {
            let (node, amount) = word.split_once('=').map_or((None, word.as_str()), |(node, amount)| (Some(node), amount));
            if let Some(node) = node.filter(|node| !self.node_names().iter().any(|name| name == node)) {
                bail!("--node-memory {word:?}: there is no {node}");
            }
            let digits = amount.trim_end_matches(|c: char| c.is_ascii_alphabetic());
            let suffix = &amount[digits.len()..];
            if digits.parse::<u64>().is_err() || !["", "k", "M", "G", "T", "Ki", "Mi", "Gi", "Ti"].contains(&suffix) {
                bail!("--node-memory {word:?}: {amount:?} is not a memory quantity such as 1Gi");
            }
        }
        let top = self.store_port_of(usize::from(self.stores) - 1);
        let last_api = self.api_port_of(usize::from(self.apiservers) - 1);
        if [top, last_api, self.scheduler_port_of(1)].contains(&u16::MAX) {
            bail!("--store-port or --api-port is too high: the last replica's port would exceed 65535");
        }
        Ok(())
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        layout: Layout,
    }

    /// What these flags ask for.
    pub fn layout(words: &[&str]) -> Layout {
        Line::parse_from([&["x"], words].concat()).layout
    }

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
    fn clusters_outside_a_checkout_are_the_users() {
        let folder = |data: Option<&str>, home: Option<&str>| data_folder(data.map(Into::into), home.map(Into::into)).ok();
        assert_eq!(folder(None, Some("/home/u")), Some("/home/u/.local/share/balsa".into()));
        assert_eq!(folder(Some("/data"), Some("/home/u")), Some("/data/balsa".into()));
        assert_eq!(folder(Some("data"), Some("/home/u")), Some("/home/u/.local/share/balsa".into()));
        assert_eq!(folder(None, None), None);
    }

    #[test]
    fn odd_names_and_even_quorums_are_refused() {
        assert!(layout(&["--cluster", "a b"]).check().is_err());
        assert!(Line::try_parse_from(["x", "--stores", "2"]).is_err());
    }
}
