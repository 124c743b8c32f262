//! Cordons nodes and evicts their pods, as `kubectl drain --ignore-daemonsets --delete-emptydir-data` does. A cordon leaves an
//! annotation, so that a later command can undo it after this one was killed. The caller repeats the evictions as long as it needs.

use std::collections::BTreeSet;

use balsa_api::pod::{controller_of, is_mirror, is_terminal};
use k8s_openapi::api::core::v1::{Node, Pod};
use serde_json::{Value, json};

use crate::client::Client;
use crate::message::{Error, Result, Tolerate as _};

/// The purpose of a drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drain {
    /// The node is to be deleted, so all its pods have to go.
    Removal,
    /// The node comes back, so finished pods and pods without a controller stay.
    Fault,
}

/// What one round of evictions has left on the nodes. Pods are named `NAMESPACE/NAME`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Remaining {
    pub terminating: Vec<String>,
    /// Kept by a disruption budget or a webhook; with the server's message.
    pub refused: Vec<(String, String)>,
    /// The number of pods that stay because of [`is_unmanaged`].
    pub unmanaged: usize,
}

pub fn full_name(pod: &Pod) -> String {
    format!("{}/{}", pod.metadata.namespace.as_deref().unwrap_or_default(), pod.metadata.name.as_deref().unwrap_or_default())
}

/// Such a pod would come back on the same node. Like kubectl, this tells a mirror pod by its annotation and not by its owner.
fn belongs_to_node(pod: &Pod) -> bool {
    is_mirror(pod) || controller_of(&pod.metadata).is_some_and(|owner| owner.kind == "DaemonSet")
}

/// Whether an eviction would end a pod that nothing creates again.
pub fn is_unmanaged(pod: &Pod) -> bool {
    controller_of(&pod.metadata).is_none() && !is_mirror(pod) && !is_terminal(pod) && pod.metadata.deletion_timestamp.is_none()
}

impl Drain {
    fn annotation(self) -> &'static str {
        match self {
            // On every node that is drained; the value is what `spec.unschedulable` was before.
            Self::Removal => "balsa.dev/draining",
            // Only on nodes that were schedulable before.
            Self::Fault => "balsa.dev/cordoned-by-fault",
        }
    }

    /// The value of this drain's annotation on a node.
    pub fn mark(self, node: &Node) -> Option<&str> {
        node.metadata.annotations.as_ref()?.get(self.annotation()).map(String::as_str)
    }

    fn patch(self, mark: Option<&str>, unschedulable: bool) -> Value {
        json!({"metadata": {"annotations": {self.annotation(): mark}}, "spec": {"unschedulable": unschedulable.then_some(true)}})
    }

    pub async fn cordon(self, api: &Client, name: &str) -> Result<()> {
        let node: Node = api.get("", name).await?;
        let is_cordoned = node.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true));
        let mark = match self {
            Self::Removal => self.mark(&node).unwrap_or(if is_cordoned { "true" } else { "false" }),
            Self::Fault if is_cordoned => return Ok(()),
            Self::Fault => "true",
        };
        api.patch::<Node>("", name, &self.patch(Some(mark), true)).await
    }

    /// Undoes [`Self::cordon`]. A node that the user had cordoned stays so.
    pub async fn uncordon(self, api: &Client, node: &Node) -> Result<()> {
        let Some(mark) = self.mark(node) else { return Ok(()) };
        let patch = self.patch(None, self == Self::Removal && mark == "true");
        api.patch::<Node>("", node.metadata.name.as_deref().unwrap_or_default(), &patch).await.tolerate(&[404]).map(drop)
    }

    /// Asks once for the eviction of each pod on these nodes. `evicted` collects uids, also in a round that fails later.
    pub async fn evict(self, api: &Client, nodes: &[String], evicted: &mut BTreeSet<String>) -> Result<Remaining> {
        let mut pods: Vec<Pod> = Vec::new();
        for node in nodes {
            pods.extend(api.list_where("", &format!("fieldSelector=spec.nodeName%3D{node}")).await?);
        }
        self.evict_pods(api, &pods, evicted).await
    }

    /// The same for pods that the caller has listed.
    pub async fn evict_pods(self, api: &Client, pods: &[Pod], evicted: &mut BTreeSet<String>) -> Result<Remaining> {
        let mut remaining = Remaining::default();
        for pod in pods.iter().filter(|pod| !belongs_to_node(pod)) {
            if self == Self::Fault && (is_terminal(pod) || is_unmanaged(pod)) {
                remaining.unmanaged += usize::from(is_unmanaged(pod));
                continue;
            }
            if pod.metadata.deletion_timestamp.is_none() {
                match api.evict(pod).await {
                    Ok(()) => evicted.extend(pod.metadata.uid.clone()),
                    // Deleted or replaced since the list; the next round shows which.
                    Err(Error::Status { code: 404 | 409, .. }) => {}
                    Err(Error::Status { message, .. }) => {
                        remaining.refused.push((full_name(pod), message));
                        continue;
                    }
                    Err(error) => return Err(error),
                }
            }
            remaining.terminating.push(full_name(pod));
        }
        Ok(remaining)
    }
}
