//! A pod, parsed for scheduling.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use balsa_api::pod::{NodeTerm, is_terminal, node_term, running_containers};
use balsa_api::selector::Operator;
use balsa_client::revision_of;
use k8s_openapi::api::core::v1::{
    ObjectReference, Pod, PodAffinityTerm, PodSpec, PodStatus,
    PreferredSchedulingTerm, Toleration, TopologySpreadConstraint, Volume, WeightedPodAffinityTerm,
};

use super::crowd::{Crowd, Named};
use super::labels::{Labelled as _, Labels};
use super::resources::{Compute, Resources, pod_requests};
use super::selector::{Selector, word};

/// A port of the node that a pod wants for itself.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// The number.
    pub port: i32,
    /// `TCP`, `UDP` or `SCTP`.
    pub protocol: String,
    /// `0.0.0.0` for every address.
    pub ip: String,
}

impl HostPort {
    /// Whether both cannot be on one node.
    pub fn conflicts(&self, other: &Self) -> bool {
        let any = |ip: &str| ip == "0.0.0.0";
        self.port == other.port
            && self.protocol == other.protocol
            && (self.ip == other.ip || any(&self.ip) || any(&other.ip))
    }
}

/// A [`NodeTerm`] that is only wished for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreferredTerm {
    /// 1 to 100.
    pub weight: i64,
    /// The conditions.
    pub term: NodeTerm,
}

/// Which pods a pod wants, or does not want, beside itself, and how near.
#[derive(Debug, Clone, PartialEq)]
pub struct PodTerm {
    /// All of it as text: equal terms have equal keys.
    pub key: Arc<str>,
    /// Which pods.
    pub crowd: Arc<Crowd>,
    /// Two nodes are beside each other where this label of theirs is equal.
    pub topology_key: String,
    /// 1 to 100 for wishes; 0 for demands.
    pub weight: i64,
}

impl PodTerm {
    /// Which pods, in words: a term's crowd is named once.
    pub fn named(&self) -> &Named {
        &self.crowd.named()[0]
    }
}

/// How evenly pods have to be spread.
#[derive(Debug, Clone, PartialEq)]
pub struct Spread {
    /// Largest allowed difference.
    pub max_skew: i64,
    /// Domains are the values of this label.
    pub topology_key: String,
    /// Which pods count.
    pub selector: Option<Selector>,
    /// Those of the pod's namespace.
    pub crowd: Arc<Crowd>,
    /// Fewer domains count as an empty one.
    pub min_domains: i64,
    /// Whether it must hold (`DoNotSchedule`).
    pub required: bool,
    /// Whether nodes that the pod's affinity excludes are left out.
    pub honor_affinity: bool,
    /// Whether nodes with untolerated taints are left out.
    pub honor_taints: bool,
}

/// A claim that a pod mounts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimUse {
    /// The claim's name.
    pub name: String,
    /// Whether it is made for this pod (an ephemeral volume).
    pub ephemeral: bool,
}

/// A group of pods that wants to run whole or not at all, as labels of its pods say.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gang {
    /// Its name, within the namespace.
    pub name: String,
    /// So many of its pods have to find a place before any of them is bound.
    pub min_available: usize,
}

/// Label that names a pod's gang; the name is that of the coscheduling plugin of Kubernetes' scheduling group.
pub const GANG_NAME: &str = "pod-group.scheduling.sigs.k8s.io/name";
/// Label with the least number of pods that a gang runs with.
pub const GANG_MIN_AVAILABLE: &str = "pod-group.scheduling.sigs.k8s.io/min-available";

/// What a pod wants of its node, and nobody asks about once it has one.
#[derive(Debug, Clone, Default)]
pub struct Wants {
    /// All of the pod.
    pub object: Option<Arc<Pod>>,
    /// Taints that it bears.
    pub tolerations: Vec<Toleration>,
    /// Labels that the node must have.
    pub node_selector: BTreeMap<String, String>,
    /// One of these must match, where there are any.
    pub node_terms: Option<Vec<NodeTerm>>,
    /// These are wished for.
    pub preferred_nodes: Vec<PreferredTerm>,
    /// How evenly it has to be spread.
    pub spread: Vec<Spread>,
    /// What its node must be able to do, by the names that nodes declare.
    pub features: Vec<&'static str>,
    /// Images of its containers and volumes, each with a tag or digest.
    pub images: Vec<String>,
}

/// Which pods a pod wants, or does not want, beside itself.
#[derive(Debug, Clone, Default)]
pub struct Neighbours {
    /// Must be beside each of these.
    pub affinity: Box<[PodTerm]>,
    /// The pods that all of them name: one of these has to be there.
    pub company: Option<Arc<Crowd>>,
    /// Must not be beside any of these.
    pub anti_affinity: Box<[PodTerm]>,
    /// Wants to be beside (weight above 0) or not (below 0).
    pub preferred: Box<[PodTerm]>,
}

/// A pod, parsed once. There are many that have a node already: of them only what others ask about is kept, in lists without
/// room to grow.
#[derive(Debug, Clone, Default)]
pub struct PodInfo {
    /// Its resourceVersion.
    pub revision: u64,
    /// `metadata.generation`
    pub generation: Option<i64>,
    /// What it wants, while it has no node; then one that is empty and everybody's.
    pub wants: Arc<Wants>,
    /// The node that its spec names.
    pub node: Option<Arc<str>>,
    /// The node that it was promised, as its status says.
    pub promised: Option<Box<str>>,
    /// Whether it uses nothing any more.
    pub over: bool,
    /// Whether it is being deleted.
    pub deleting: bool,
    /// Whether it is going because a more urgent pod needs its place.
    pub preempted: bool,
    /// Its uid.
    pub uid: Arc<str>,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: Box<str>,
    /// Its labels.
    pub labels: Labels,
    /// Larger is more urgent.
    pub priority: i32,
    /// Nanoseconds since 1970 when its node took it; the largest number where none has yet.
    pub started: i64,
    /// Who schedules it, if not [`DEFAULT`].
    scheduler: Option<Box<str>>,
    /// Claims that it mounts.
    pub claims: Box<[ClaimUse]>,
    /// Volumes of a kind that not everybody may share, as its manifest names them.
    pub disks: Box<[Volume]>,
    /// The group that it runs with.
    pub gang: Option<Box<Gang>>,
    /// What it needs.
    pub requests: Resources,
    /// What scores assume that it needs.
    pub assumed: Compute,
    /// Ports that it needs of the node.
    pub host_ports: Box<[HostPort]>,
    /// Which pods it wants beside itself; one that is empty and everybody's where it does not say.
    pub neighbours: Arc<Neighbours>,
}

// There may be 50,000: the allocator has 320 bytes for it and its counters, and the next larger piece is a fifth more.
const _: () = assert!(size_of::<PodInfo>() <= 304);

/// The API server has put `matchLabelKeys` and `mismatchLabelKeys` into the selector, with the values of the pod's creation.
fn pod_term(term: &PodAffinityTerm, weight: i64, namespace: &str) -> PodTerm {
    let mut namespaces = term.namespaces.clone().unwrap_or_default();
    if namespaces.is_empty() && term.namespace_selector.is_none() {
        namespaces.push(namespace.to_owned());
    }
    namespaces.sort();
    namespaces.dedup();
    let crowd = Crowd::of(vec![Named {
        namespaces,
        namespace_selector: term.namespace_selector.as_ref().and_then(Selector::new),
        selector: term.label_selector.as_ref().and_then(Selector::new),
    }]);
    let mut key = format!("{weight}");
    word(&mut key, &term.topology_key);
    key.push_str(crowd.id());
    PodTerm { key: key.into(), crowd, topology_key: term.topology_key.clone(), weight }
}

/// A constraint's selector with the pod's present values of `matchLabelKeys`, which kube-scheduler adds here too.
fn with_label_keys(constraint: &TopologySpreadConstraint, labels: &Labels) -> Option<Selector> {
    let mut selector = Selector::new(constraint.label_selector.as_ref()?)?;
    for key in constraint.match_label_keys.iter().flatten() {
        if let Some(value) = labels.value(key) {
            selector = selector.with(key, Operator::In, value);
        }
    }
    Some(selector)
}

fn own_spread(constraint: &TopologySpreadConstraint, namespace: &str, labels: &Labels) -> Spread {
    let selector = with_label_keys(constraint, labels);
    let crowd = Crowd::staying(namespace, selector.as_ref());
    spread(constraint, selector, crowd)
}

/// A constraint about these pods.
pub fn spread(constraint: &TopologySpreadConstraint, selector: Option<Selector>, crowd: Arc<Crowd>) -> Spread {
    Spread {
        max_skew: i64::from(constraint.max_skew),
        topology_key: constraint.topology_key.clone(),
        selector,
        crowd,
        min_domains: i64::from(constraint.min_domains.unwrap_or(1)),
        required: constraint.when_unsatisfiable == "DoNotSchedule",
        honor_affinity: constraint.node_affinity_policy.as_deref() != Some("Ignore"),
        honor_taints: constraint.node_taints_policy.as_deref() == Some("Honor"),
    }
}

fn claims(spec: &PodSpec, pod: &str) -> Box<[ClaimUse]> {
    let used = |volume: &Volume| match (&volume.persistent_volume_claim, &volume.ephemeral) {
        (Some(claim), _) => Some(ClaimUse { name: claim.claim_name.clone(), ephemeral: false }),
        (None, Some(_)) => Some(ClaimUse { name: format!("{pod}-{}", volume.name), ephemeral: true }),
        (None, None) => None,
    };
    spec.volumes.iter().flatten().filter_map(used).collect()
}

fn gang(labels: &Labels) -> Option<Box<Gang>> {
    let name = labels.value(GANG_NAME)?.to_owned();
    let min_available = labels.value(GANG_MIN_AVAILABLE)?.parse().ok().filter(|number| *number > 1)?;
    Some(Box::new(Gang { name, min_available }))
}

fn host_ports(spec: &PodSpec) -> Box<[HostPort]> {
    let ports = running_containers(spec).flat_map(|container| container.ports.iter().flatten());
    ports
        .filter_map(|port| {
            let number = port.host_port.filter(|number| *number > 0)?;
            let or = |text: &Option<String>, default: &str| {
                text.clone().filter(|text| !text.is_empty()).unwrap_or_else(|| default.to_owned())
            };
            Some(HostPort { port: number, protocol: or(&port.protocol, "TCP"), ip: or(&port.host_ip, "0.0.0.0") })
        })
        .collect()
}

/// What Kubernetes lets nodes declare, as far as it matters where a pod starts.
fn features(spec: &PodSpec) -> Vec<&'static str> {
    let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let mut rules = containers.flat_map(|container| container.restart_policy_rules.iter().flatten());
    let mut features = Vec::new();
    if rules.any(|rule| rule.action == "RestartAllContainers") {
        features.push("RestartAllContainersOnContainerExits");
    }
    if spec.host_network == Some(true) && spec.host_users == Some(false) {
        features.push("UserNamespacesHostNetworkSupport");
    }
    features
}

/// Images as nodes list them: with a tag.
fn images(spec: &PodSpec) -> Vec<String> {
    let containers = spec.init_containers.iter().flatten().chain(&spec.containers);
    let mounted = spec.volumes.iter().flatten().filter_map(|volume| volume.image.as_ref()?.reference.clone());
    let images = containers.filter_map(|container| container.image.clone()).chain(mounted);
    images
        .map(|image| {
            let name = image.rsplit('/').next().unwrap_or(&image);
            if name.contains(':') { image } else { format!("{image}:latest") }
        })
        .collect()
}

/// The scheduler of pods that name none.
pub const DEFAULT: &str = "default-scheduler";

/// Volumes of which only one node, or only readers, may have one at a time.
fn is_exclusive(volume: &Volume) -> bool {
    volume.gce_persistent_disk.is_some()
        || volume.aws_elastic_block_store.is_some()
        || volume.iscsi.is_some()
        || volume.rbd.is_some()
}

fn is_preempted(status: &PodStatus) -> bool {
    let target = status.conditions.iter().flatten().find(|condition| condition.type_ == "DisruptionTarget");
    target.is_some_and(|condition| {
        condition.status == "True" && condition.reason.as_deref() == Some("PreemptionByScheduler")
    })
}

static NOTHING: LazyLock<Arc<Wants>> = LazyLock::new(Arc::default);
static NOBODY: LazyLock<Arc<Neighbours>> = LazyLock::new(Arc::default);

/// What its affinity says about other pods.
fn neighbours(spec: &PodSpec, namespace: &str) -> Arc<Neighbours> {
    let affinity = spec.affinity.as_ref();
    let near = affinity.and_then(|affinity| affinity.pod_affinity.as_ref());
    let apart = affinity.and_then(|affinity| affinity.pod_anti_affinity.as_ref());
    if near.is_none() && apart.is_none() {
        return NOBODY.clone();
    }
    let demands = |terms: Option<&Vec<PodAffinityTerm>>| -> Box<[PodTerm]> {
        terms.into_iter().flatten().map(|term| pod_term(term, 0, namespace)).collect()
    };
    let wishes = |terms: Option<&Vec<WeightedPodAffinityTerm>>, sign: i64| -> Vec<PodTerm> {
        let wish = |wish: &WeightedPodAffinityTerm| {
            pod_term(&wish.pod_affinity_term, sign * i64::from(wish.weight), namespace)
        };
        terms.into_iter().flatten().map(wish).collect()
    };
    let mut preferred = wishes(near.and_then(|near| near.preferred_during_scheduling_ignored_during_execution.as_ref()), 1);
    preferred.extend(wishes(apart.and_then(|apart| apart.preferred_during_scheduling_ignored_during_execution.as_ref()), -1));
    let affinity = demands(near.and_then(|near| near.required_during_scheduling_ignored_during_execution.as_ref()));
    Arc::new(Neighbours {
        company: match &*affinity {
            [] => None,
            [only] => Some(only.crowd.clone()),
            many => Some(Crowd::of(many.iter().map(|term| term.named().clone()).collect())),
        },
        affinity,
        anti_affinity: demands(apart.and_then(|apart| apart.required_during_scheduling_ignored_during_execution.as_ref())),
        preferred: preferred.into(),
    })
}

impl PodInfo {
    /// Parses a pod.
    pub fn new(object: Arc<Pod>) -> Self {
        let none = (PodSpec::default(), PodStatus::default());
        let (spec, status) = (object.spec.as_ref().unwrap_or(&none.0), object.status.as_ref().unwrap_or(&none.1));
        let meta = &object.metadata;
        let node = spec.node_name.as_deref().filter(|name| !name.is_empty());
        let labels = Labels::new(meta.labels.as_ref());
        let info = Self {
            revision: revision_of(meta),
            generation: meta.generation,
            uid: meta.uid.as_deref().unwrap_or_default().into(),
            namespace: meta.namespace.clone().unwrap_or_default(),
            name: meta.name.as_deref().unwrap_or_default().into(),
            node: node.map(Into::into),
            promised: status.nominated_node_name.as_deref().filter(|name| !name.is_empty()).map(Into::into),
            over: is_terminal(&object),
            deleting: meta.deletion_timestamp.is_some(),
            preempted: meta.deletion_timestamp.is_some() && is_preempted(status),
            priority: spec.priority.unwrap_or(0),
            started: status.start_time.as_ref().map_or(i64::MAX, |time| {
                i64::try_from(time.0.as_nanosecond()).unwrap_or(i64::MAX)
            }),
            scheduler: spec.scheduler_name.as_deref().filter(|name| !matches!(*name, "" | DEFAULT)).map(Into::into),
            claims: claims(spec, meta.name.as_deref().unwrap_or_default()),
            disks: spec.volumes.iter().flatten().filter(|volume| is_exclusive(volume)).cloned().collect(),
            requests: pod_requests(&object, false),
            assumed: pod_requests(&object, true).compute(),
            host_ports: host_ports(spec),
            neighbours: neighbours(spec, meta.namespace.as_deref().unwrap_or_default()),
            gang: gang(&labels),
            labels,
            wants: NOTHING.clone(),
        };
        if info.node.is_some() {
            return info;
        }
        Self { wants: Arc::new(info.wants(spec, &object)), ..info }
    }

    /// Who schedules it.
    pub fn scheduler_name(&self) -> &str {
        self.scheduler.as_deref().unwrap_or(DEFAULT)
    }

    fn wants(&self, spec: &PodSpec, object: &Arc<Pod>) -> Wants {
        let nodes = spec.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref());
        let required = nodes.and_then(|nodes| nodes.required_during_scheduling_ignored_during_execution.as_ref());
        let preferred = nodes.and_then(|nodes| nodes.preferred_during_scheduling_ignored_during_execution.as_ref());
        let wish = |wish: &PreferredSchedulingTerm| {
            Some(PreferredTerm { weight: i64::from(wish.weight), term: node_term(&wish.preference)? })
        };
        let constraints = spec.topology_spread_constraints.iter().flatten();
        Wants {
            object: Some(object.clone()),
            tolerations: spec.tolerations.clone().unwrap_or_default(),
            node_selector: spec.node_selector.clone().unwrap_or_default(),
            node_terms: required.map(|required| required.node_selector_terms.iter().filter_map(node_term).collect()),
            preferred_nodes: preferred.into_iter().flatten().filter_map(wish).collect(),
            spread: constraints.map(|constraint| own_spread(constraint, &self.namespace, &self.labels)).collect(),
            features: features(spec),
            images: images(spec),
        }
    }

    /// `NAMESPACE/NAME`
    pub fn key(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }

    /// Its spec, while it has no node.
    pub fn spec(&self) -> Option<&PodSpec> {
        self.wants.object.as_ref()?.spec.as_ref()
    }

    /// How events name it.
    pub fn reference(&self) -> ObjectReference {
        ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some("Pod".to_owned()),
            namespace: Some(self.namespace.clone()),
            name: Some(self.name.to_string()),
            uid: Some(self.uid.to_string()),
            resource_version: Some(self.revision.to_string()),
            field_path: None,
        }
    }

    /// Whether somebody still holds it back from scheduling.
    pub fn is_gated(&self) -> bool {
        self.spec().is_some_and(|spec| spec.scheduling_gates.as_ref().is_some_and(|gates| !gates.is_empty()))
    }

    /// Whether it makes no difference to other pods that this one on a node became that.
    pub fn is_same_to_others(&self, new: &Self) -> bool {
        self.requests == new.requests
            && self.assumed == new.assumed
            && self.labels == new.labels
            && self.deleting == new.deleting
            && self.namespace == new.namespace
    }

    /// Whether a node that looks at these two alone has to say the same of both.
    pub fn is_like(&self, other: &Self) -> bool {
        self.requests == other.requests
            && self.assumed == other.assumed
            && self.wants.tolerations == other.wants.tolerations
            && self.wants.node_selector == other.wants.node_selector
            && self.wants.node_terms == other.wants.node_terms
            && self.wants.preferred_nodes == other.wants.preferred_nodes
            && self.host_ports == other.host_ports
            && self.node == other.node
    }
}
