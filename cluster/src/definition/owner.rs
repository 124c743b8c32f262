//! Which containers and networks of the engine are Balsa's. Pure.
//!
//! Compose's labels prove nothing: a user's project may have a cluster's name, and containers inherit the labels of their image.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// Compose's label with the project's name.
pub const PROJECT: &str = "com.docker.compose.project";
/// Compose's label with the service's name.
pub const SERVICE: &str = "com.docker.compose.service";
/// Our label with the cluster's name, on its processes and its network.
pub const CLUSTER: &str = "balsa.project";
/// The same on its pods' containers.
pub const POD_CLUSTER: &str = "balsa.cluster";
/// Our label with the cluster's folder, or with Compose's name of its volume.
pub const STATE: &str = "balsa.state";
/// Our label for what a container was made from.
pub const CONFIG: &str = "balsa.config";
/// Our label with the value `/` on containers that mount it. The source of a mount does not tell: Docker Desktop rewrites that.
pub const ROOT: &str = "balsa.root";
/// Our label on the volume of a cluster that `kind create cluster` has made, with kind's name of it, and on a network that
/// was made for such clusters.
pub const STAND_IN: &str = "balsa.kind";
/// Our label with the capabilities that the engine lacked when the container was made.
pub const LACKS: &str = "balsa.lacks";

/// A container as the engine lists it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Container {
    pub id: String,
    pub name: String,
    pub labels: BTreeMap<String, String>,
    /// Entry point and arguments.
    pub command: String,
    /// The folder that is mounted at `/pki`.
    pub pki: Option<PathBuf>,
    /// What is mounted as the cluster's whole state, as the engine's machine names it.
    pub state: Option<PathBuf>,
    /// Its ports on the host, while it runs.
    pub ports: Vec<u16>,
    pub runs: bool,
    /// Whether it has run, and the engine will not start it again by itself.
    pub has_exited: bool,
    /// Whether it mounts a path of the engine's machine.
    pub has_binds: bool,
}

impl Container {
    /// A label; empty if it has none.
    pub fn label(&self, name: &str) -> &str {
        self.labels.get(name).map_or("", String::as_str)
    }

    /// `store1`, `node2-net`, …
    pub fn service(&self) -> &str {
        self.label(SERVICE)
    }

    /// The cluster of which this is a process.
    pub fn cluster(&self) -> Option<&str> {
        // Compose makes a replacement as `ID_NAME` and then renames it, unless it is interrupted.
        let cluster = self.name.rsplit('_').next()?.strip_suffix(self.service())?.strip_suffix('-')?;
        // Version 0.1's Compose file set no label of ours.
        let program = self.command.split(' ').next().unwrap_or_default();
        let is_our_program = program == "/balsa"
            || program.starts_with("/balsa-")
            || (program == "/pause" && self.service().ends_with("-net"))
            || self.name == "balsa-busybox";
        (self.label(CLUSTER) == cluster || self.labels.contains_key(CONFIG) || is_our_program).then_some(cluster)
    }

    /// Whether it is a node agent of some cluster.
    pub fn is_agent(&self) -> bool {
        let service = self.service();
        self.cluster().is_some()
            && (service == crate::definition::machine::AGENT || crate::definition::layout::number_of(service, "node").is_some())
    }

    /// Its process as faults and diagnoses call it: a node agent by the name of its node.
    pub fn process(&self) -> &str {
        let is_local_agent = crate::definition::layout::number_of(self.service(), "node").is_some();
        let node = self.command.split(' ').find_map(|word| word.strip_prefix("--node-name="));
        node.filter(|_| is_local_agent).unwrap_or_else(|| self.service())
    }

    /// Whether its cluster's state is in a volume.
    pub fn is_in_volume(&self) -> bool {
        self.label(STATE) == crate::definition::layout::VOLUME
    }

    /// The folder of its cluster, where the container tells and the state is not in a volume.
    pub fn folder(&self) -> Option<PathBuf> {
        if self.is_in_volume() {
            return None;
        }
        self.labels.get(STATE).map(PathBuf::from).or_else(|| Some(self.pki.as_ref()?.parent()?.parent()?.to_owned()))
    }
}

/// The owner of the network that has a cluster's network name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Network {
    Ours,
    /// Made by hand for the cluster, for example with another MTU: it is used, and never removed.
    Provided,
    /// Of a user's Compose project.
    Foreign,
}

/// Judges a network by its labels, and by whether the cluster has containers.
pub fn network(labels: &BTreeMap<String, String>, has_containers: bool) -> Network {
    // Version 0.1 set Compose's labels alone; unlike Compose, without a version.
    let by_compose = labels.contains_key("com.docker.compose.version");
    match (labels.contains_key(CLUSTER), labels.contains_key(PROJECT)) {
        (true, _) => Network::Ours,
        (false, true) if has_containers || !by_compose => Network::Ours,
        (false, true) => Network::Foreign,
        (false, false) => Network::Provided,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn composes_labels_do_not_make_a_container_ours() {
        for (case, name, service, command, more, ours) in [
            ("ours", "shop-store1", "store1", "/etcd", &[(CLUSTER, "shop")][..], true),
            ("half replaced by Compose", "0123456789ab_shop-store1", "store1", "/etcd", &[(CLUSTER, "shop")], true),
            ("by 0.1's up", "shop-store1", "store1", "/etcd", &[(CONFIG, "1f")], true),
            ("by 0.1's Compose file", "shop-store1", "store1", "/balsa-store --name=store1", &[], true),
            ("its network holder", "shop-node1-net", "node1-net", "/pause", &[], true),
            ("a user's database", "shop-db-1", "db", "postgres", &[], false),
            ("with one of our names", "shop-store1", "store1", "redis-server", &[], false),
            ("a user's own Balsa store", "shop-store1-1", "store1", "/balsa-store", &[], false),
            ("a pod with its image's labels", "k8s_POD_web_default_u_0", "node1-net", "/pause", &[], false),
        ] {
            let labels = labels(&[&[(PROJECT, "shop"), (SERVICE, service)], more].concat());
            let container = Container { name: name.into(), labels, command: command.into(), ..Container::default() };
            assert_eq!(container.cluster(), ours.then_some("shop"), "{case}");
        }
    }

    #[test]
    fn only_our_network_is_ours() {
        let by_compose = labels(&[(PROJECT, "shop"), ("com.docker.compose.version", "2.29")]);
        assert_eq!([false, true].map(|containers| network(&by_compose, containers)), [Network::Foreign, Network::Ours]);
        assert_eq!(network(&labels(&[(PROJECT, "shop")]), false), Network::Ours);
        assert_eq!(network(&labels(&[]), true), Network::Provided);
    }
}
