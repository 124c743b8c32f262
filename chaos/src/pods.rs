//! A user's pods as a target: by name, label, owner, Service or ServiceAccount; all of them, or some.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_api::owners::is_controlled_by;
use balsa_api::pod::{is_terminal, selector_matches};
use balsa_api::selector::LabelSelector;
use balsa_rest::Tolerate as _;
use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1 as meta;
use rand::SeedableRng as _;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::IteratorRandom as _;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::{Cluster, Process, collection, is_running, is_sandbox, label};
pub use crate::naming::Name;
use crate::naming::Object;
use crate::unsupported::Missing;
use crate::values::{Percent, Words};
use crate::yaml::{as_text, from_text};

from_text!(Labels, Owner, Pick);
as_text!(Labels, Owner, Pick);

const WORKLOADS: [&str; 4] = ["deployment", "statefulset", "daemonset", "replicaset"];

/// A label selector as `kubectl -l` takes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Labels(pub String);

impl FromStr for Labels {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match LabelSelector::parse(text) {
            Ok(selector) if !selector.is_empty() => Ok(Self(text.to_owned())),
            Ok(_) => Err("the label selector is empty: use one like app=web".to_owned()),
            Err(error) => Err(format!("{text:?} is not a label selector: {}", error.message)),
        }
    }
}

impl fmt::Display for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Labels {
    pub fn matches(&self, labels: Option<&BTreeMap<String, String>>) -> bool {
        LabelSelector::parse(&self.0).is_ok_and(|selector| selector.matches_labels(|key| Some(labels?.get(key)?.as_str())))
    }
}

/// A workload: `deployment/web`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    pub kind: &'static str,
    pub name: Name,
}

impl FromStr for Owner {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Object::parse(text).filter(|object| object.namespace.is_none() && WORKLOADS.contains(&object.kind));
        let found = found.map(|Object { kind, name, .. }| Self { kind, name });
        found.ok_or_else(|| format!("{text:?} is not deployment/NAME, statefulset/NAME, daemonset/NAME or replicaset/NAME"))
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind, self.name)
    }
}

/// An object of a namespace; if there is none, the error says so.
pub async fn object<T: DeserializeOwned>(
    cluster: &Cluster,
    version: &str,
    namespace: &str,
    kind: &str,
    name: &Name,
) -> Result<T> {
    let found = cluster.api.read(&collection(version, namespace, &format!("{kind}s/{name}"))).await;
    let found = found.tolerate(&[404]).with_context(|| format!("cannot read {kind}/{name}"))?;
    found.with_context(|| format!("namespace {namespace} has no {kind}/{name}"))
}

impl Owner {
    pub async fn get(&self, cluster: &Cluster, namespace: &str) -> Result<Value> {
        object(cluster, "apps/v1", namespace, self.kind, &self.name).await
    }

    /// Its own of `pods`. Not by its selector, which may also match another workload's pods, or a pod that nothing would replace.
    pub async fn pods_among(&self, cluster: &Cluster, namespace: &str, pods: &[Pod]) -> Result<Vec<Pod>> {
        let controllers = self.controllers(cluster, namespace).await?;
        Ok(pods.iter().filter(|pod| controllers.iter().any(|uid| is_controlled_by(&pod.metadata, uid))).cloned().collect())
    }

    /// The UIDs of the controllers of its pods: a Deployment's ReplicaSets, else its own.
    async fn controllers(&self, cluster: &Cluster, namespace: &str) -> Result<Vec<String>> {
        let object = self.get(cluster, namespace).await?;
        let uid = object["metadata"]["uid"].as_str().unwrap_or_default();
        if self.kind != "deployment" {
            return Ok(vec![uid.to_owned()]);
        }
        let sets = cluster.list::<ReplicaSet>(namespace).await?.into_iter().map(|set| set.metadata);
        Ok(sets.filter(|set| is_controlled_by(set, uid)).filter_map(|set| set.uid).collect())
    }
}

pub fn is_headless(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| spec.cluster_ip.as_deref() == Some("None"))
}

/// Whether a Service sends to pods with these labels.
pub fn service_selects(service: &Service, labels: Option<&BTreeMap<String, String>>) -> bool {
    let wanted = service.spec.as_ref().and_then(|spec| spec.selector.clone()).filter(|wanted| !wanted.is_empty());
    selector_matches(
        wanted.map(|wanted| meta::LabelSelector { match_labels: Some(wanted), ..Default::default() }).as_ref(),
        labels,
    )
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pick {
    Number(usize),
    /// Rounded up.
    Share(Percent),
    All,
}

impl FromStr for Pick {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match (text, text.parse()) {
            ("all", _) => Ok(Self::All),
            (_, Ok(number @ 1..)) => Ok(Self::Number(number)),
            _ if text.ends_with('%') => text.parse().map(Self::Share),
            _ => Err(format!("{text:?} is not a number of pods, a share like 50%, or all")),
        }
    }
}

impl fmt::Display for Pick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Share(percent) => write!(f, "{percent}%"),
            Self::All => f.write_str("all"),
        }
    }
}

impl Pick {
    pub fn count(self, of: usize) -> usize {
        match self {
            Self::Number(number) => number.min(of),
            Self::Share(percent) => (of * usize::from(percent.0)).div_ceil(100),
            Self::All => of,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum By {
    Name(Name),
    Labels(Labels),
    Owner(Owner),
    Service(Name),
    ServiceAccount(Name),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pods {
    pub by: By,
    pub namespace: Option<Name>,
    /// Default: all.
    pub pick: Option<Pick>,
    /// Default: all.
    pub container: Option<Name>,
    /// `where`: only the pods in which this command exits with 0 when the fault starts.
    pub condition: Option<Words>,
}

/// [`Pods`] as a map in an experiment.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Fields {
    pub pod: Option<Name>,
    pub pods: Option<Labels>,
    pub owner: Option<Owner>,
    pub service: Option<Name>,
    pub service_account: Option<Name>,
    pub namespace: Option<Name>,
    pub pick: Option<Pick>,
    pub container: Option<Name>,
    #[serde(rename = "where")]
    pub condition: Option<Words>,
}

impl TryFrom<Fields> for Pods {
    type Error = &'static str;

    fn try_from(fields: Fields) -> Result<Self, &'static str> {
        let Fields { pod, pods, owner, service, service_account: account, namespace, pick, container, condition } = fields;
        let all = [
            pod.map(By::Name),
            pods.map(By::Labels),
            owner.map(By::Owner),
            service.map(By::Service),
            account.map(By::ServiceAccount),
        ];
        let mut given = all.into_iter().flatten();
        match (given.next(), given.next()) {
            (Some(by), None) => Ok(Self { by, namespace, pick, container, condition }),
            _ => Err("name the pods in one way, such as `pod: db-0`, `pods: app=web` or `owner: deployment/web`"),
        }
    }
}

impl From<Pods> for Fields {
    fn from(Pods { by, namespace, pick, container, condition }: Pods) -> Self {
        let fields = Self { namespace, pick, container, condition, ..Self::default() };
        match by {
            By::Name(name) => Self { pod: Some(name), ..fields },
            By::Labels(labels) => Self { pods: Some(labels), ..fields },
            By::Owner(owner) => Self { owner: Some(owner), ..fields },
            By::Service(name) => Self { service: Some(name), ..fields },
            By::ServiceAccount(name) => Self { service_account: Some(name), ..fields },
        }
    }
}

impl fmt::Display for Pods {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.by, &self.namespace) {
            (By::Name(name), Some(namespace)) => write!(f, "pod:{namespace}/{name}"),
            (By::Name(name), None) => write!(f, "pod:{name}"),
            (By::Labels(labels), _) => write!(f, "pods:{}", labels.0),
            (By::Owner(owner), _) => write!(f, "{owner}"),
            (By::Service(name), _) => write!(f, "service/{name}"),
            (By::ServiceAccount(name), _) => write!(f, "serviceaccount/{name}"),
        }?;
        self.container.iter().try_for_each(|container| write!(f, ", container {container}"))
    }
}

/// What of a pod a fault needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Containers,
    Sandbox,
    /// The sandbox, which must not share its node's network.
    Network,
}

impl Pods {
    pub fn all(by: By) -> Self {
        Self { by, namespace: None, pick: None, container: None, condition: None }
    }

    /// `pod:NAMESPACE/POD`, `pods:app=web`, `deployment/web`, … `None` if the text is none of these.
    pub fn parse(text: &str) -> Option<Result<Self, String>> {
        if let Some(labels) = text.strip_prefix("pods:") {
            return Some(labels.parse().map(|labels| Self::all(By::Labels(labels))));
        }
        let Object { namespace, kind, name } = Object::parse(text)?;
        let by = match kind {
            "pod" => By::Name(name),
            "service" => By::Service(name),
            "serviceaccount" => By::ServiceAccount(name),
            _ if WORKLOADS.contains(&kind) => By::Owner(Owner { kind, name }),
            _ => return None,
        };
        Some(Ok(Self { namespace, ..Self::all(by) }))
    }

    /// Its own, else `default`.
    pub fn namespace<'a>(&'a self, default: &'a str) -> &'a str {
        self.namespace.as_ref().map_or(default, |name| &name.0)
    }

    /// The pods that it selects, without those that are terminating or have finished.
    pub async fn select(&self, cluster: &Cluster, default: &str) -> Result<Vec<Pod>> {
        self.select_among(cluster, default, cluster.list(self.namespace(default)).await?).await
    }

    /// [`Self::select`] from a list of the namespace's pods.
    pub async fn select_among(&self, cluster: &Cluster, default: &str, mut pods: Vec<Pod>) -> Result<Vec<Pod>> {
        let namespace = self.namespace(default);
        pods.retain(|pod| pod.metadata.deletion_timestamp.is_none() && !is_terminal(pod));
        match &self.by {
            By::Name(name) => pods.retain(|pod| pod.metadata.name.as_ref() == Some(&name.0)),
            By::Labels(labels) => pods.retain(|pod| labels.matches(pod.metadata.labels.as_ref())),
            By::Owner(owner) => pods = owner.pods_among(cluster, namespace, &pods).await?,
            By::Service(name) => {
                let service = object(cluster, "v1", namespace, "service", name).await?;
                pods.retain(|pod| service_selects(&service, pod.metadata.labels.as_ref()));
            }
            By::ServiceAccount(name) => {
                pods.retain(|pod| pod.spec.as_ref().and_then(|spec| spec.service_account_name.as_ref()) == Some(&name.0));
            }
        }
        Ok(pods)
    }

    /// The same with one container: without `container`, the first of the first pod.
    pub async fn with_one_container(self, cluster: &Cluster, default: &str) -> Result<Self> {
        if self.container.is_some() {
            return Ok(self);
        }
        let first = self.select(cluster, default).await?.into_iter().find_map(|pod| pod.spec?.containers.into_iter().next());
        Ok(Self { container: first.map(|container| Name(container.name)), ..self })
    }

    /// Their names. A pod that is named needs no API server.
    pub async fn names(&self, cluster: &Cluster, default: &str) -> Result<BTreeSet<String>> {
        match &self.by {
            By::Name(name) => Ok([name.0.clone()].into()),
            _ => Ok(self.select(cluster, default).await?.into_iter().filter_map(|pod| pod.metadata.name).collect()),
        }
    }

    /// What runs now of the pods with these names, sorted by pod.
    pub async fn running(&self, cluster: &Cluster, default: &str, names: &BTreeSet<String>, part: Part) -> Result<Vec<Process>> {
        let namespace = self.namespace(default);
        let mut containers = cluster.containers(&cluster.pod_labels(namespace)).await?;
        containers.retain(|found| is_running(found) && names.contains(label(found, "balsa.pod.name")));
        containers.sort_by_key(|found| ["balsa.pod.name", "balsa.container"].map(|key| label(found, key).to_owned()));
        let is_wanted = |name: &str| self.container.as_ref().is_none_or(|wanted| wanted.0 == name);
        let mut processes = Vec::new();
        for found in &containers {
            if is_sandbox(found) == (part == Part::Containers)
                || !(is_sandbox(found) || is_wanted(label(found, "balsa.container")))
            {
                continue;
            }
            let (name, node) = (format!("{namespace}/{}", label(found, "balsa.pod.name")), label(found, "balsa.node"));
            if part == Part::Network && label(found, "balsa.host-network") == "true" {
                bail!("pod {name} uses the network of {node}: target that node");
            }
            let node = cluster.processes.iter().find(|process| process.name == node).map(|node| node.network.clone());
            // Only network faults use it, and a machine takes none.
            let node = node
                .or_else(|| cluster.site.machines.as_ref().map(|_| String::new()))
                .context("its node is not of this cluster")?;
            let container = found.id.clone().unwrap_or_default();
            processes.push(Process { name, network: container.clone(), container, node: Some(node), ..Process::default() });
        }
        Ok(processes)
    }

    /// All that it selects and that runs; an error if that is nothing.
    pub async fn find(&self, cluster: &Cluster, default: &str, part: Part) -> Result<Vec<Process>> {
        let found = self.running(cluster, default, &self.names(cluster, default).await?, part).await?;
        let here = if cluster.site.machines.is_some() { " on this machine" } else { "" };
        ensure!(!found.is_empty(), Missing(format!("namespace {} has no running {self}{here}", self.namespace(default))));
        Ok(found)
    }

    /// Keeps the processes of as many pods as `pick` says. The same draw picks the same pods.
    pub fn pick(&self, processes: &mut Vec<Process>, draw: usize) {
        let pods: BTreeSet<String> = processes.iter().map(|process| process.name.clone()).collect();
        let count = self.pick.unwrap_or(Pick::All).count(pods.len());
        let picked = pods.into_iter().sample(&mut Xoshiro256PlusPlus::seed_from_u64(draw as u64), count);
        processes.retain(|process| picked.contains(&process.name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pick_takes_whole_pods_and_differs_between_draws() {
        let process = |number: usize| Process { name: format!("ns/web-{}", number / 2), ..Process::default() };
        let picked = |pick: &str, draw| {
            let pods = Pods { pick: pick.parse().ok(), ..Pods::parse("deploy/web").unwrap().unwrap() };
            let mut processes = (0..6).map(process).collect();
            pods.pick(&mut processes, draw);
            processes
        };
        assert_eq!(["1", "50%", "9", "all"].map(|pick| picked(pick, 0).len()), [2, 4, 6, 6]);
        assert_eq!((0..30).map(|draw| picked("1", draw).remove(0).name).collect::<BTreeSet<_>>().len(), 3);
    }
}
