//! Undoes a run on its clone, which is much quicker than a new clone.
//!
//! That is exact only if the store has all of the state. So the operator is stopped, no other pod of the user runs, and no volume
//! exists. Then the rollback restores every key, and kills the containers of the run's pods.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use balsa_api::pod::is_terminal;
use balsa_checks::history::etcd::text;
use balsa_keys::{ROOT, prefix_end, resource_prefix, split_key};
use balsa_proto::etcd::mvccpb::KeyValue;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod};
use tokio::time::sleep;

use super::store::{Revisions, Store};
use super::workload::kill_containers;
use crate::cluster::{Cluster, POD_CLUSTER, is_running, label};

/// Kubernetes' controllers have done their work when no key has changed for this long.
const AT_REST: Duration = Duration::from_secs(1);
/// The same after a rollback, to which they react at once.
const POLL: Duration = Duration::from_millis(250);
const LIMIT: Duration = Duration::from_secs(30);
const SYSTEM: &str = "kube-system";

/// The state from which each run starts.
pub struct Start {
    /// `mod_revision` is that of the last time at which the key had this value.
    keys: BTreeMap<String, KeyValue>,
    nodes: Vec<Node>,
}

/// Whether a key is an object, or a claim of a node port. The API servers' other keys serve their own writes and locks. Pure.
fn is_state(key: &str) -> bool {
    split_key(key)
        .is_some_and(|(resource, _)| resource != "events" && (!resource.starts_with("balsa-") || resource == "balsa-nodeports"))
}

/// Whether a running process keeps a key of the start up to date, so that it must stay as it is. Pure.
fn is_live(key: &str) -> bool {
    let Some((resource, place)) = split_key(key) else { return false };
    let namespace = place.split('/').next().unwrap_or_default();
    match resource {
        "nodes" | "pods" => true,
        "leases.coordination.k8s.io" => [SYSTEM, "kube-node-lease"].contains(&namespace),
        _ => false,
    }
}

/// What the steps or the operator may change of the nodes.
async fn nodes(clone: &Cluster) -> Result<Vec<Node>> {
    let mut nodes = clone.list::<Node>("").await?;
    for node in &mut nodes {
        node.status = None;
        node.metadata.resource_version = None;
        node.metadata.managed_fields = None;
    }
    Ok(nodes)
}

/// Refuses a clone that has state outside its store.
async fn check_state_is_in_store(clone: &Cluster) -> Result<()> {
    for pod in clone.list::<Pod>("").await? {
        let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
        let name = pod.metadata.name.as_deref().unwrap_or_default();
        ensure!(namespace == SYSTEM || is_terminal(&pod), "the pod {namespace}/{name} runs beside the operator");
    }
    ensure!(clone.list::<PersistentVolume>("").await?.is_empty(), "the cluster has persistent volumes");
    Ok(())
}

impl Start {
    /// The operator has to be stopped. An error says why runs on this clone cannot be rolled back.
    pub async fn save(clone: &Cluster, store: &Store) -> Result<Self> {
        check_state_is_in_store(clone).await?;
        let began = Instant::now();
        let revisions = async || {
            let mut all = store.revisions(ROOT).await?;
            all.retain(|key, _| is_state(key) && !is_live(key));
            anyhow::Ok(all)
        };
        loop {
            let before = revisions().await?;
            let entries = store.read(ROOT).await?;
            sleep(AT_REST).await;
            if revisions().await? == before {
                let keys = entries.into_iter().map(|entry| (text(&entry.key), entry)).filter(|(key, _)| is_state(key)).collect();
                return Ok(Self { keys, nodes: nodes(clone).await? });
            }
            ensure!(began.elapsed() < LIMIT, "the cluster's objects keep changing while the operator is stopped");
        }
    }

    /// After an error, the clone is of no further use.
    pub async fn restore(&mut self, clone: &Cluster, store: &Store) -> Result<()> {
        let began = Instant::now();
        // Kubernetes' controllers react to the first changes while the others are made, so it takes several rounds.
        while self.restore_keys(store, store.revisions(ROOT).await?).await? | self.kill_pods(clone).await? {
            ensure!(began.elapsed() < LIMIT, "its objects keep changing");
            sleep(POLL).await;
        }
        let events = resource_prefix("", "events");
        store.delete(&events, &prefix_end(&events)).await?;
        ensure!(nodes(clone).await? == self.nodes, "it has changed a node");
        Ok(())
    }

    /// Returns whether any key differed.
    async fn restore_keys(&mut self, store: &Store, present: Revisions) -> Result<bool> {
        let mut has_changed = false;
        for (key, entry) in &mut self.keys {
            if is_live(key) {
                ensure!(present.contains_key(key), "it has deleted {}", key.trim_start_matches(ROOT));
            } else if present.get(key) != Some(&entry.mod_revision) {
                entry.mod_revision = store.put(entry).await?;
                has_changed = true;
            }
        }
        let mut new = Vec::from_iter(present.keys().filter(|key| is_state(key) && !self.keys.contains_key(*key)));
        // Else their controllers would replace them.
        new.sort_by_key(|key| key.starts_with(&resource_prefix("", "pods")));
        for key in new {
            store.delete(key, "").await?;
            has_changed = true;
        }
        Ok(has_changed)
    }

    /// Returns whether a container of the run's pods was still running. The node agents stop the sandboxes.
    async fn kill_pods(&self, clone: &Cluster) -> Result<bool> {
        let mut containers = clone.containers(&[(POD_CLUSTER, &clone.site.name)]).await?;
        containers.retain(|found| {
            let name = label(found, "balsa.pod.name");
            let key = resource_prefix("", "pods") + &balsa_keys::place(label(found, "balsa.pod.namespace"), name);
            is_running(found) && !name.is_empty() && !self.keys.contains_key(&key)
        });
        kill_containers(clone, &containers).await;
        Ok(!containers.is_empty())
    }
}
