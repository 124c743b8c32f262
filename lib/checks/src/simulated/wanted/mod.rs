//! The differences between a cluster and its wanted state.
//!
//! Each is something that one component has to do next. So a rollout that waits for a pod is no difference; the pod is one, unless it
//! fits on no node. The rules also hold while nodes are lost.

pub mod placement;
mod pods;
mod services;
mod workloads;

use std::collections::BTreeMap;

use super::state::State;
use crate::record::{Change, Container, Difference, Micros, SECOND};

/// The cluster at one moment.
pub struct Look<'a> {
    pub state: State<'a>,
    /// What the engines run.
    pub running: &'a [Container],
    /// When each Lease was last written, by name.
    pub renewals: &'a BTreeMap<String, Micros>,
    pub at: Micros,
    /// The same as Unix time.
    pub unix_seconds: i64,
}

impl Difference {
    fn new(object: &Change, what: &str) -> Self {
        let pod = object.pod_name().map(str::to_owned);
        Self { text: format!("{} {what}", object.title()), revision: object.revision, pod, node: None, wait: 0 }
    }

    fn at_node(self, node: Option<&str>) -> Self {
        Self { node: node.map(str::to_owned), ..self }
    }

    fn after_seconds(self, seconds: u64) -> Self {
        Self { wait: seconds * SECOND, ..self }
    }
}

/// An object as it should be, or its first difference.
type Compared = Result<(), Difference>;

fn require(holds: bool, object: &Change, otherwise: &str) -> Compared {
    if holds { Ok(()) } else { Err(Difference::new(object, otherwise)) }
}

fn require_number(object: &Change, path: &str, wanted: usize) -> Compared {
    let found = object.number(path);
    if found == wanted { Ok(()) } else { Err(Difference::new(object, &format!("has {path} {found} instead of {wanted}"))) }
}

pub fn differences(look: &Look<'_>) -> Vec<Difference> {
    let mut found = Vec::from_iter(look.state.0.values().filter_map(|object| compare(look, object).err()));
    found.extend(pods::strays(look));
    found
}

fn compare(look: &Look<'_>, object: &Change) -> Compared {
    let state = &look.state;
    if object.is_deleting() {
        return if object.kind() == "Pod" { pods::terminating(state, object) } else { deleting(state, object) };
    }
    if state.is_namespace_ending(object) {
        // Its pods go first.
        let waits = object.kind() != "Pod" && !state.pods_in(object.namespace()).is_empty();
        return require(waits, object, "outlives its namespace");
    }
    let has_owner = |uid| state.with_uid(uid).is_some_and(|owner| !owner.is_deleting() || owner.kind() == "Pod");
    require(object.owner().is_none_or(has_owner), object, "outlives its owner")?;
    match object.kind() {
        "Pod" => pods::pod(look, object),
        "Node" => pods::node(look, object),
        "ReplicaSet" => workloads::replica_set(state, object),
        "Deployment" => workloads::deployment(state, object),
        "StatefulSet" => workloads::stateful_set(state, object),
        "DaemonSet" => workloads::daemon_set(state, object),
        "Job" => workloads::job(state, object),
        "CronJob" => workloads::cron_job(look, object),
        "Service" => services::service(state, object),
        "PodDisruptionBudget" => services::budget(state, object),
        "ResourceQuota" => services::quota(state, object),
        "Endpoints" => require(state.get("Service", object.namespace(), object.name()).is_some(), object, "outlives its Service"),
        "PersistentVolume" => require(state.with_uid(object.text("spec.claimRef.uid")).is_some(), object, "outlives its claim"),
        "PersistentVolumeClaim" => {
            let is_bound = object.text("status.phase") == "Bound"
                && state.get("PersistentVolume", "", object.text("spec.volumeName")).is_some();
            require(is_bound || state.users_of(object).is_empty(), object, "is in use without a volume")
        }
        _ => Ok(()),
    }
}

fn deleting(state: &State<'_>, object: &Change) -> Compared {
    let awaited = match object.kind() {
        "PersistentVolumeClaim" => state.users_of(object),
        "Namespace" => state.select(&|other| other.namespace() == object.name()),
        _ => state.select(&|other| other.owner() == Some(object.uid())),
    };
    require(!awaited.is_empty(), object, "is still being deleted")
}
