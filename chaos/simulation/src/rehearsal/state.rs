//! The objects that a rehearsal looks at, kept up to date from the journal. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::Result;
use balsa_api::cursor::{list, text};
use balsa_api::pod::{condition, controller_of};
use balsa_checks::record::Micros;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use prost::Message as _;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::journal::Write;

/// The kinds that stand for pods.
pub const WORKLOADS: [&str; 7] = ["DaemonSet", "Deployment", "Job", "Pod", "ReplicaSet", "ReplicationController", "StatefulSet"];
const OTHER_KINDS: [&str; 11] = [
    "EndpointSlice",
    "Event",
    "Ingress",
    "Namespace",
    "NetworkPolicy",
    "Node",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "PodDisruptionBudget",
    "Service",
    "StorageClass",
];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Id {
    pub kind: String,
    pub namespace: String,
    pub name: String,
}

impl Id {
    pub fn new(kind: &str, namespace: &str, name: &str) -> Self {
        Self { kind: kind.to_owned(), namespace: namespace.to_owned(), name: name.to_owned() }
    }

    pub fn of(object: &Value) -> Self {
        let metadata = &object["metadata"];
        let name = metadata["name"].as_str().unwrap_or_else(|| text(metadata, "generateName"));
        Self::new(text(object, "kind"), text(metadata, "namespace"), name)
    }

    /// From a reference with `kind` and `name`.
    pub fn referred(reference: &Value, namespace: &str) -> Self {
        Self::new(text(reference, "kind"), namespace, text(reference, "name"))
    }

    /// `NAMESPACE/NAME`
    pub fn place(&self) -> String {
        balsa_keys::place(&self.namespace, &self.name)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.place())
    }
}

/// Empty before it is scheduled.
pub fn node_of(pod: &Pod) -> &str {
    pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or_default()
}

pub fn is_on(pod: &Pod, nodes: &[String]) -> bool {
    nodes.iter().any(|node| node == node_of(pod))
}

#[derive(Default)]
pub struct State {
    pub pods: BTreeMap<Id, Pod>,
    pub budgets: BTreeMap<Id, PodDisruptionBudget>,
    /// The other kinds, as JSON: the six controllers of pods are read alike.
    objects: BTreeMap<Id, Value>,
    /// The message of the last Warning event about each object. A Deployment has those of its ReplicaSets.
    pub warnings: BTreeMap<Id, String>,
    /// The workloads that have lost a pod by preemption.
    pub preempted: BTreeSet<Id>,
    /// By key, since a deletion has no value.
    ids: BTreeMap<String, Id>,
    /// Events do not count, because they repeat while nothing changes.
    pub changed_at: Micros,
}

impl State {
    /// Returns whether one of its objects has changed.
    pub fn apply(&mut self, write: &Write) -> Result<bool> {
        if let Some(value) = &write.value {
            // Not every key holds an object.
            let Ok(stored) = balsa_proto::api::Object::decode(value.clone()) else { return Ok(false) };
            let kind = stored.kind.as_str();
            let is_wanted = WORKLOADS.contains(&kind) || OTHER_KINDS.contains(&kind);
            if !is_wanted || balsa_api::kinds::find_kind(&stored.group, &stored.version, kind).is_none() {
                return Ok(false);
            }
            let id = Id::new(kind, &stored.namespace, &stored.name);
            match kind {
                "Event" => {
                    self.add_event(&serde_json::from_slice(&stored.body)?);
                    return Ok(false);
                }
                // Only its labels are read, and its heartbeats are no change.
                "Node" => {
                    self.objects.insert(id, serde_json::from_slice(&stored.body)?);
                    return Ok(false);
                }
                "Pod" => self.add_pod(id.clone(), serde_json::from_slice(&stored.body)?),
                "PodDisruptionBudget" => drop(self.budgets.insert(id.clone(), serde_json::from_slice(&stored.body)?)),
                _ => drop(self.objects.insert(id.clone(), serde_json::from_slice(&stored.body)?)),
            }
            self.ids.insert(write.key.clone(), id);
        } else {
            let Some(id) = self.ids.remove(&write.key) else { return Ok(false) };
            self.pods.remove(&id);
            self.budgets.remove(&id);
            self.objects.remove(&id);
            self.warnings.remove(&id);
        }
        self.changed_at = write.at;
        Ok(true)
    }

    fn add_pod(&mut self, id: Id, pod: Pod) {
        if condition(&pod, "DisruptionTarget").is_some_and(|mark| mark.reason.as_deref() == Some("PreemptionByScheduler")) {
            self.preempted.insert(self.workload_of(&pod));
        }
        self.pods.insert(id, pod);
    }

    /// The object of the manifests that a pod comes from.
    pub fn workload_of(&self, pod: &Pod) -> Id {
        let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
        let Some(owner) = controller_of(&pod.metadata) else {
            return Id::new("Pod", namespace, pod.metadata.name.as_deref().unwrap_or_default());
        };
        let controller = Id::new(&owner.kind, namespace, &owner.name);
        self.owner_of(&controller).unwrap_or(controller)
    }

    fn add_event(&mut self, event: &Value) {
        // The scheduler's message is in the pod's status for as long as it holds.
        if event["type"] == "Warning" && event["reason"] != "FailedScheduling" {
            let about = Id::referred(&event["involvedObject"], text(event, "involvedObject.namespace"));
            for id in self.owner_of(&about).into_iter().chain([about]) {
                self.warnings.insert(id, text(event, "message").to_owned());
            }
        }
    }

    /// Null if it does not exist.
    pub fn get(&self, id: &Id) -> &Value {
        self.objects.get(id).unwrap_or(&Value::Null)
    }

    pub fn all<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = (&'a Id, &'a Value)> {
        self.objects.range(Id::new(kind, "", "")..).take_while(move |(id, _)| id.kind == kind)
    }

    fn owner_of(&self, id: &Id) -> Option<Id> {
        list(self.get(id), "metadata.ownerReferences").first().map(|owner| Id::referred(owner, &id.namespace))
    }

    /// Each pod is listed under itself, its controller, and that one's owner.
    pub fn pods_by_workload(&self) -> BTreeMap<Id, Vec<(&Id, &Pod)>> {
        let mut all: BTreeMap<Id, Vec<_>> = BTreeMap::new();
        for (id, pod) in &self.pods {
            let controller = controller_of(&pod.metadata).map(|owner| Id::new(&owner.kind, &id.namespace, &owner.name));
            let above = controller.as_ref().and_then(|controller| self.owner_of(controller));
            for workload in [Some(id.clone()), controller, above].into_iter().flatten() {
                all.entry(workload).or_default().push((id, pod));
            }
        }
        all
    }
}
