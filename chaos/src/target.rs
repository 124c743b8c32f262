//! Targets of faults: the cluster's processes by name, by role or at random, and [`Pods`].

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_api::validate::text::label_value_problems;
use balsa_cluster::definition::layout::node_names::is_reserved;
use clap::ValueEnum;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::cluster::{Cluster, Process, Role, retry};
use crate::naming::Object;
use crate::pods::{By, Fields, Name, Part, Pods};
use crate::unsupported::Missing;
use crate::values::word;

/// What comes before the name of a node that has one of its own.
pub const NAMED_NODE: &str = "node/";

/// How long a fault waits for its target to be elected or scheduled.
const WAIT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Choice {
    Leader,
    Follower,
    Followers,
    Random,
    All,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    Named(String),
    /// Without a role: among all processes but the observer.
    Chosen(Option<Role>, Choice),
    NodeOf(String),
    /// All nodes of this zone, or of one at random.
    Zone(Option<String>),
    Pods(Pods),
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(pods) = Pods::parse(text) {
            return pods.map(Self::Pods);
        }
        let is_pod = |pod: &str| pod.splitn(2, '/').all(|part| part.parse::<Name>().is_ok());
        let object = |text: &str, kind: &str| Object::parse(text).filter(|object| object.kind == kind);
        let chosen = |role: &str, choice: &str| {
            let (role, choice) = (<Role as ValueEnum>::from_str(role, false).ok()?, ValueEnum::from_str(choice, false).ok()?);
            let has_leader = role == Role::Store || role.lease().is_some();
            (has_leader || matches!(choice, Choice::Random | Choice::All)).then_some(Self::Chosen(Some(role), choice))
        };
        let target = match text.split_once(':') {
            Some(("node-of", pod)) if is_pod(pod) => Some(Self::NodeOf(pod.to_owned())),
            Some(("node-of", pod)) => object(pod, "pod").map(|Object { namespace, name, .. }| {
                Self::NodeOf(namespace.map_or_else(|| name.to_string(), |namespace| format!("{namespace}/{name}")))
            }),
            Some(("zone", "random")) => Some(Self::Zone(None)),
            Some(("zone", zone)) if !zone.is_empty() && label_value_problems(zone).is_empty() => {
                Some(Self::Zone(Some(zone.to_owned())))
            }
            Some((role, choice)) => chosen(role, choice),
            None if text == "random" => Some(Self::Chosen(None, Choice::Random)),
            None if text == "observer" => Some(Self::Named(text.to_owned())),
            None if text == "all" => Some(Self::Chosen(None, Choice::All)),
            None => chosen(text, "random").or_else(|| Role::of(text).map(|_| Self::Named(text.to_owned()))),
        };
        let node = || object(text, "node").filter(|node| node.namespace.is_none()).map(|node| node.name.0);
        let of_kind = || Some(text.to_owned()).filter(|name| is_node_of_kind(name) && name.parse::<Name>().is_ok());
        target.or_else(|| node().or_else(of_kind).and_then(|name| Self::node(name, text))).ok_or_else(|| {
            format!(
                "{text:?} is not a target: use a process (store1, node2), node/NAME, ROLE:random or ROLE:all (store, apiserver, scheduler, \
                 controllers, node), ROLE:leader, :follower or :followers (store, scheduler, controllers), random, all, zone:NAME, \
                 node-of:NAMESPACE/POD, pod:NAMESPACE/POD, pods:LABEL=VALUE, or deployment/, statefulset/, daemonset/, service/ or \
                 serviceaccount/NAME"
            )
        })
    }
}

impl TryFrom<Fields> for Target {
    type Error = &'static str;

    fn try_from(fields: Fields) -> Result<Self, &'static str> {
        fields.try_into().map(Self::Pods)
    }
}

impl<'de> Deserialize<'de> for Target {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        crate::yaml::text_or_map::<_, Fields, _>(deserializer)
    }
}

/// As text, unless that would lose a part.
impl Serialize for Target {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Pods(pods) if self.to_string().parse().as_ref() != Ok(self) => Fields::from(pods.clone()).serialize(serializer),
            _ => serializer.collect_str(self),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => f.write_str(name),
            Self::Chosen(Some(role), choice) => write!(f, "{}:{}", word(role), word(choice)),
            Self::Chosen(None, choice) => f.write_str(&word(choice)),
            Self::NodeOf(pod) => write!(f, "node-of:{pod}"),
            Self::Zone(zone) => write!(f, "zone:{}", zone.as_deref().unwrap_or("random")),
            Self::Pods(pods) => pods.fmt(f),
        }
    }
}

/// Such a name says by itself that it is a node's.
fn is_node_of_kind(name: &str) -> bool {
    let name = name.trim_end_matches(|c: char| c.is_ascii_digit());
    name.ends_with("-control-plane") || name.ends_with("-worker")
}

impl Target {
    /// The node that `text` calls by this name.
    fn node(name: String, text: &str) -> Option<Self> {
        if Role::of(&name) == Some(Role::Node) {
            return Some(Self::Named(name));
        }
        // `node:leader` is a wrong choice, and no name.
        (!text.contains(':') && !is_reserved(&name)).then(|| Self::Named(format!("{NAMED_NODE}{name}")))
    }

    /// The role of every process that it can stand for.
    pub fn role(&self) -> Option<Role> {
        match self {
            Self::Named(name) if name.starts_with(NAMED_NODE) => Some(Role::Node),
            Self::Named(name) => Role::of(name),
            Self::Chosen(role, _) => *role,
            Self::NodeOf(_) | Self::Zone(_) => Some(Role::Node),
            Self::Pods(_) => None,
        }
    }

    pub fn pods(&self) -> Option<&Pods> {
        if let Self::Pods(pods) = self { Some(pods) } else { None }
    }

    /// Whether it is about pods and does not name their namespace.
    pub fn lacks_namespace(&self) -> bool {
        matches!(self, Self::NodeOf(pod) if !pod.contains('/')) || self.pods().is_some_and(|pods| pods.namespace.is_none())
    }

    /// Whether its text already says which processes or pods it stands for.
    pub fn is_exact(&self) -> bool {
        matches!(self, Self::Named(_) | Self::Chosen(_, Choice::All) | Self::Pods(Pods { by: By::Name(_), .. }))
    }

    /// The processes that it stands for now; `draw` decides a random choice.
    pub async fn resolve(&self, cluster: &Cluster, namespace: &str, part: Part, draw: usize) -> Result<Vec<Process>> {
        let mut found = match self {
            Self::Named(name) => vec![named(cluster, name)?],
            Self::Chosen(None, _) => {
                cluster.processes.iter().filter(|process| process.role() != Some(Role::Observer)).cloned().collect()
            }
            Self::Chosen(Some(role), Choice::Random | Choice::All) => cluster.with_role(*role).cloned().collect(),
            Self::Chosen(Some(role), choice) => {
                let leader = retry(WAIT, async || leader(cluster, *role).await).await?;
                cluster
                    .with_role(*role)
                    .filter(|process| (process.name == leader) == (*choice == Choice::Leader))
                    .cloned()
                    .collect()
            }
            Self::NodeOf(pod) => {
                let (namespace, name) = pod.split_once('/').unwrap_or((namespace, pod));
                let pods = retry(WAIT, async || cluster.list::<Pod>(namespace).await).await?;
                let node =
                    pods.into_iter().find(|pod| pod.metadata.name.as_deref() == Some(name)).and_then(|pod| pod.spec?.node_name);
                vec![named(
                    cluster,
                    &node.ok_or_else(|| Missing(format!("pod {namespace}/{name} does not exist or has no node")))?,
                )?]
            }
            Self::Zone(zone) => in_zone(cluster, zone.as_ref(), draw)?,
            Self::Pods(pods) => {
                let mut found = pods.find(cluster, namespace, part).await?;
                pods.pick(&mut found, draw);
                found
            }
        };
        ensure!(!found.is_empty(), "cluster {:?} has no running {self}", cluster.site.name);
        if matches!(self, Self::Chosen(_, Choice::Random | Choice::Follower)) {
            found = vec![found.swap_remove(draw % found.len())];
        }
        Ok(found)
    }
}

/// For a network fault without `from` on processes with these roles; `None` stands for all. A store is cut from the other stores
/// only, so that clients can ask it for stale data.
pub fn role_of_peers(targets: &[Option<Role>], stores: usize) -> Option<Role> {
    let are_some_stores = targets.len() < stores && targets.iter().all(|role| *role == Some(Role::Store));
    are_some_stores.then_some(Role::Store)
}

/// `store1, store2`; a pod once, and without its namespace.
pub fn names(processes: &[Process]) -> String {
    let mut names: Vec<&str> = processes.iter().map(Process::short_name).collect();
    names.dedup();
    names.join(", ")
}

fn named(cluster: &Cluster, name: &str) -> Result<Process> {
    let is_meant = |process: &&Process| match name.strip_prefix(NAMED_NODE) {
        Some(node) => process.name == node && process.role() == Some(Role::Node),
        None => process.name == name || process.service.as_deref() == Some(name),
    };
    match cluster.processes.iter().find(is_meant) {
        Some(process) => Ok(process.clone()),
        None if cluster.site.machines.is_some() => bail!("{name} is not among this machine's {}", names(&cluster.processes)),
        None => bail!("cluster {:?} has no {name}, only {}", cluster.site.name, names(&cluster.processes)),
    }
}

fn in_zone(cluster: &Cluster, zone: Option<&String>, draw: usize) -> Result<Vec<Process>> {
    let known = Vec::from_iter(cluster.zones.keys().cloned());
    ensure!(
        !known.is_empty(),
        "no node has a zone, or the API does not answer: `node-shapes` in the file of `up --config` sets zones"
    );
    let zone = zone.unwrap_or(&known[draw % known.len()]);
    let nodes = cluster.zones.get(zone).with_context(|| format!("there is no zone {zone}, only {}", known.join(", ")))?;
    nodes.iter().map(|node| named(cluster, node)).collect()
}

/// A Lease of kube-system.
pub async fn leader_lease(cluster: &Cluster, name: &str) -> Result<Lease> {
    Ok(cluster.api.get("kube-system", name).await?)
}

async fn leader(cluster: &Cluster, role: Role) -> Result<String> {
    let Some(name) = role.lease() else { return Ok(cluster.store_leader().await.context("the stores have no leader")?.1) };
    holder(&leader_lease(cluster, name).await?).with_context(|| format!("Lease {name} has no holder"))
}

/// The process that holds a leader's Lease.
pub fn holder(lease: &Lease) -> Option<String> {
    // `scheduler1_UUID`
    Some(lease.spec.as_ref()?.holder_identity.as_ref()?.split_once('_')?.0.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_is_named_as_for_why() {
        let target = |text: &str| text.parse::<Target>().unwrap();
        for (text, same) in [
            ("shop/pod/web", "pod:shop/web"),
            ("pod/shop/web", "pod:shop/web"),
            ("shop/web", "pod:shop/web"),
            ("pods/web", "pod:web"),
            ("pod/jobs/web", "pod:jobs/web"),
            ("shop/deploy/web", "deployment.apps:shop/web"),
            ("shop/svc/db", "service:shop/db"),
            ("node/node1", "node1"),
            ("node:node1", "node1"),
            ("nodes/gpu.lab", "node/gpu.lab"),
            ("shop-worker2", "node/shop-worker2"),
            ("node-of:shop/pod/web", "node-of:shop/web"),
        ] {
            assert_eq!(target(text), target(same), "{text}");
        }
        assert_eq!(target("shop/deploy/web").pods().unwrap().namespace("default"), "shop");
    }

    #[test]
    fn targets_round_trip_and_wrong_ones_are_refused() {
        let processes =
            ["store2", "store:leader", "controllers:follower", "node:all", "random", "node-of:shop/web-0", "node/gpu"];
        let pods = ["pod:web", "pod:shop/web", "pods:a.io/b=c,d", "statefulset/db", "service/db", "serviceaccount/operator"];
        for text in processes.into_iter().chain(pods).chain(["zone:eu-west-1a", "zone:random"]) {
            assert_eq!(text.parse::<Target>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "etcd1",
            "node:leader",
            "store:boss",
            "zone:",
            "zone:a b",
            "pod:",
            "pod:a/b/c",
            "pod:../x",
            "node-of:a?b",
            "job/x",
            "service/a/b/c",
        ] {
            assert!(text.parse::<Target>().unwrap_err().contains("is not a target"), "{text}");
        }
    }
}
