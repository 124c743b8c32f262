//! Where a manager hears of its node's pods: a watch of its own, or a watch that the nodes of one process share.
//!
//! It decides nothing about pods.

use std::sync::Arc;

use balsa_client::informer::{Cache, Change, Informer, Subscription};
use k8s_openapi::api::core::v1::Pod;
use tokio::sync::mpsc;

enum Changes {
    Own(Subscription<Pod>),
    Dealt(mpsc::Receiver<Change<Pod>>),
}

/// The pods of one node.
pub struct PodSource {
    informer: Informer<Pod>,
    cache: Cache<Pod>,
    changes: Changes,
    /// Of a shared watch: the index value under which this node's pods are.
    node: Option<String>,
}

impl PodSource {
    /// A watch that brings this node's pods only.
    pub fn own(informer: Informer<Pod>) -> Self {
        let (cache, changes) = (informer.cache(), Changes::Own(informer.subscribe()));
        Self { informer, cache, changes, node: None }
    }

    /// A part of a watch whose index is the node's name; somebody deals out its changes.
    pub fn shared(informer: Informer<Pod>, node: String, dealt: mpsc::Receiver<Change<Pod>>) -> Self {
        let cache = informer.cache();
        Self { informer, cache, changes: Changes::Dealt(dealt), node: Some(node) }
    }

    /// The next change; `None` where there will be none any more.
    pub async fn next(&mut self) -> Option<Change<Pod>> {
        match &mut self.changes {
            Changes::Own(changes) => changes.recv().await,
            Changes::Dealt(changes) => changes.recv().await,
        }
    }

    /// Returns when all pods have been heard of once; holds nothing of this.
    pub fn known(&self) -> impl Future<Output = ()> + use<> {
        let informer = self.informer.clone();
        async move { informer.synced().await }
    }

    /// One of them.
    pub fn get(&self, namespace: &str, name: &str) -> Option<Arc<Pod>> {
        self.cache.get(namespace, name)
    }

    /// The node's pods now.
    pub fn list(&self) -> Vec<Arc<Pod>> {
        match &self.node {
            Some(node) => self.cache.by_index(node),
            None => self.cache.list(),
        }
    }
}
