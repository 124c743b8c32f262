//! The cluster's objects at one revision, and one way to read objects of all kinds.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use balsa_api::cursor::{find, text};
use balsa_api::pod::{self as rules, controller_of};
use balsa_api::quantity::Quantity;
use k8s_openapi::api::core::v1::{Node, Pod, PodSpec, PodStatus, Taint, Toleration};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use crate::record::{Change, Object, short};

/// The annotation in which the templates of one workload differ.
pub const VERSION: &str = "turn";
/// The finalizer of a pod that its Job has yet to count.
pub const JOB_TRACKING: &str = "batch.kubernetes.io/job-tracking";

static NO_METADATA: LazyLock<ObjectMeta> = LazyLock::new(ObjectMeta::default);
static NO_SPEC: LazyLock<PodSpec> = LazyLock::new(PodSpec::default);
static NO_STATUS: LazyLock<PodStatus> = LazyLock::new(PodStatus::default);

/// What an object lacks is empty, zero or false.
impl Change {
    /// Empty for a deletion, a Lease and the clients' keys.
    pub fn kind(&self) -> &str {
        match &self.object {
            Object::Pod(_) => "Pod",
            Object::Node(_) => "Node",
            Object::Budget(_) => "PodDisruptionBudget",
            Object::Other { kind, .. } => kind,
            _ => "",
        }
    }

    pub fn metadata(&self) -> &ObjectMeta {
        match &self.object {
            Object::Pod(pod) => &pod.metadata,
            Object::Node(node) => &node.metadata,
            Object::Budget(budget) => &budget.metadata,
            Object::Other { metadata, .. } => metadata,
            _ => &NO_METADATA,
        }
    }

    pub fn name(&self) -> &str {
        short(&self.key)
    }

    /// `Pod web-1`
    pub fn title(&self) -> String {
        format!("{} {}", self.kind(), self.name())
    }

    pub fn namespace(&self) -> &str {
        self.metadata().namespace.as_deref().unwrap_or_default()
    }

    pub fn uid(&self) -> &str {
        self.metadata().uid.as_deref().unwrap_or_default()
    }

    pub fn label(&self, key: &str) -> Option<&str> {
        self.metadata().labels.as_ref()?.get(key).map(String::as_str)
    }

    pub fn annotation(&self, key: &str) -> Option<&str> {
        balsa_api::volume_matching::annotation(self.metadata(), key)
    }

    pub fn has_finalizer(&self, name: &str) -> bool {
        self.metadata().finalizers.iter().flatten().any(|finalizer| finalizer == name)
    }

    /// The UID of its controller.
    pub fn owner(&self) -> Option<&str> {
        controller_of(self.metadata()).map(|owner| owner.uid.as_str())
    }

    pub fn is_deleting(&self) -> bool {
        self.metadata().deletion_timestamp.is_some()
    }

    /// Of an [`Object::Other`].
    pub fn body(&self) -> &Value {
        if let Object::Other { body, .. } = &self.object { body } else { &Value::Null }
    }

    pub fn text(&self, path: &str) -> &str {
        text(self.body(), path)
    }

    pub fn number(&self, path: &str) -> usize {
        find(self.body(), path).as_u64().unwrap_or(0) as usize
    }

    pub fn is(&self, path: &str) -> bool {
        find(self.body(), path) == true
    }

    /// The [`VERSION`] of a pod, or of a workload's template.
    pub fn version(&self) -> Option<&str> {
        self.annotation(VERSION).or_else(|| find(self.body(), "spec.template.metadata.annotations")[VERSION].as_str())
    }

    pub fn pod(&self) -> Option<&Pod> {
        if let Object::Pod(pod) = &self.object { Some(pod) } else { None }
    }

    pub fn node(&self) -> Option<&Node> {
        if let Object::Node(node) = &self.object { Some(node) } else { None }
    }

    /// Of a pod or a node.
    pub fn is_ready(&self) -> bool {
        self.pod().is_some_and(rules::is_ready) || self.node().is_some_and(rules::is_node_ready)
    }

    pub fn taints(&self) -> &[Taint] {
        self.node().and_then(|node| node.spec.as_ref()?.taints.as_deref()).unwrap_or_default()
    }

    /// What a node has, or a pod requests, in thousandths.
    pub fn amount(&self, resource: &str) -> i64 {
        match self.node().and_then(|node| node.status.as_ref()?.allocatable.as_ref()) {
            Some(allocatable) => allocatable.get(resource).map_or(0, |amount| Quantity::lenient(&amount.0).millis()),
            None if resource == "pods" => 1000,
            None => rules::effective_requests(self.spec()).get(resource).map_or(0, Quantity::millis),
        }
    }
}

/// Of pods.
impl Change {
    pub fn spec(&self) -> &PodSpec {
        self.pod().and_then(|pod| pod.spec.as_ref()).unwrap_or(&NO_SPEC)
    }

    pub fn status(&self) -> &PodStatus {
        self.pod().and_then(|pod| pod.status.as_ref()).unwrap_or(&NO_STATUS)
    }

    pub fn phase(&self) -> &str {
        self.status().phase.as_deref().unwrap_or_default()
    }

    pub fn node_name(&self) -> Option<&str> {
        self.spec().node_name.as_deref()
    }

    pub fn tolerations(&self) -> &[Toleration] {
        self.spec().tolerations.as_deref().unwrap_or_default()
    }

    pub fn is_finished(&self) -> bool {
        rules::is_terminal_phase(self.phase())
    }

    pub fn is_active(&self) -> bool {
        !self.is_finished() && !self.is_deleting()
    }

    pub fn is_serving(&self) -> bool {
        self.is_active() && self.is_ready()
    }

    pub fn restarts(&self) -> usize {
        let status = self.status();
        let all = status.container_statuses.iter().chain(&status.init_container_statuses).flatten();
        all.map(|container| container.restart_count as usize).sum()
    }

    /// The reason of its condition `DisruptionTarget`.
    pub fn disruption(&self) -> Option<&str> {
        rules::condition(self.pod()?, "DisruptionTarget")?.reason.as_deref()
    }

    /// Within its StatefulSet.
    pub fn ordinal(&self) -> usize {
        self.key.rsplit('-').next().and_then(|digits| digits.parse().ok()).unwrap_or(0)
    }

    /// The node for which a DaemonSet has made it.
    pub fn daemon_node(&self) -> &str {
        let pinned = || {
            let affinity = self.spec().affinity.as_ref()?.node_affinity.as_ref()?;
            let term = affinity.required_during_scheduling_ignored_during_execution.as_ref()?.node_selector_terms.first()?;
            term.match_fields.as_ref()?.first()?.values.as_ref()?.first().map(String::as_str)
        };
        self.node_name().or_else(pinned).unwrap_or_default()
    }

    /// Within an indexed Job.
    pub fn index(&self) -> Option<&str> {
        self.annotation("batch.kubernetes.io/job-completion-index")
    }

    /// Whether it is another pod with the same index.
    pub fn is_twin_of(&self, other: &Self) -> bool {
        self.index().is_some() && self.index() == other.index() && self.uid() != other.uid()
    }

    pub fn claims(&self) -> Vec<String> {
        let mut names = Vec::new();
        for volume in self.spec().volumes.iter().flatten() {
            names.extend(volume.persistent_volume_claim.as_ref().map(|claim| claim.claim_name.clone()));
            names.extend(volume.ephemeral.as_ref().map(|_| format!("{}-{}", self.name(), volume.name)));
        }
        names
    }

    /// For how many seconds it may stay on a node with this taint; `None` for ever.
    pub fn tolerates_for(&self, taint: &Taint) -> Option<u64> {
        if taint.effect != "NoExecute" {
            return None;
        }
        let toleration = self.tolerations().iter().find(|toleration| rules::tolerates(toleration, taint));
        toleration.map_or(Some(0), |toleration| toleration.toleration_seconds.map(i64::unsigned_abs))
    }
}

/// How many of these objects pass a test.
pub fn count(objects: &[&Change], test: fn(&Change) -> bool) -> usize {
    objects.iter().filter(|object| test(object)).count()
}

/// The objects that have a [`Change::kind`], by key.
#[derive(Clone, Default)]
pub struct State<'a>(pub BTreeMap<&'a str, &'a Change>);

impl<'a> State<'a> {
    pub fn select(&self, test: &dyn Fn(&Change) -> bool) -> Vec<&'a Change> {
        self.0.values().copied().filter(|object| test(object)).collect()
    }

    pub fn all(&self, kind: &str) -> Vec<&'a Change> {
        self.select(&|object| object.kind() == kind)
    }

    pub fn get(&self, kind: &str, namespace: &str, name: &str) -> Option<&'a Change> {
        self.0.values().copied().find(|object| object.kind() == kind && object.name() == name && object.namespace() == namespace)
    }

    pub fn with_uid(&self, uid: &str) -> Option<&'a Change> {
        self.0.values().copied().find(|object| object.uid() == uid)
    }

    pub fn owner_of(&self, object: &Change) -> Option<&'a Change> {
        self.with_uid(object.owner()?)
    }

    pub fn children(&self, owner: &Change, kind: &str) -> Vec<&'a Change> {
        self.select(&|object| object.kind() == kind && object.owner() == Some(owner.uid()))
    }

    pub fn pods_in(&self, namespace: &str) -> Vec<&'a Change> {
        self.select(&|object| object.pod().is_some() && object.namespace() == namespace)
    }

    /// The pods that take up room on a node.
    pub fn pods_on(&self, node: &Change) -> Vec<&'a Change> {
        let name = node.name();
        self.select(&|pod| pod.node_name() == Some(name) && !pod.is_finished())
    }

    pub fn node_of(&self, pod: &Change) -> Option<&'a Change> {
        self.0.get(format!("/registry/nodes/{}", pod.node_name()?).as_str()).copied()
    }

    /// The pods that keep a claim from being deleted.
    pub fn users_of(&self, claim: &Change) -> Vec<&'a Change> {
        let mut pods = self.pods_in(claim.namespace());
        pods.retain(|pod| pod.node_name().is_some() && pod.claims().iter().any(|name| name == claim.name()));
        pods
    }

    /// Whether an object's namespace is gone or being deleted.
    pub fn is_namespace_ending(&self, object: &Change) -> bool {
        let namespace = object.namespace();
        !namespace.is_empty()
            && self.0.get(format!("/registry/namespaces/{namespace}").as_str()).is_none_or(|own| own.is_deleting())
    }
}
