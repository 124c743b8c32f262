//! The cluster as one cycle sees it: nodes with their pods, who was promised which node, volumes, owners.
//!
//! There is one, changed in place between cycles by the one task that runs them, so nothing is copied per pod and
//! nothing is counted twice: a change costs what it touches, whatever the size of the cluster.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Node;

use super::budgets::Budgets;
use super::crowd::{Crowd, Crowds};
use super::demands::{Carried, Demands};
use super::gangs::Gangs;
use super::images::Images;
use super::node::NodeInfo;
use super::owners::Owners;
use super::places::{ByDomain, Counts, NOWHERE, Spots, Topologies, Topology};
use super::pod::PodInfo;
use super::promises::Promises;
use super::storage::Storage;
use crate::cycle::Known;

/// A pod and the node that it is on.
#[derive(Debug, Clone)]
pub struct Assigned {
    /// The node.
    pub node: Arc<str>,
    /// Its number.
    pub slot: u32,
    /// Its place among the pods of its namespace.
    at: u32,
    /// The pod.
    pub pod: Arc<PodInfo>,
}

/// See the module.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// By slot; a free slot holds a node without name.
    nodes: Vec<NodeInfo>,
    free: Vec<u32>,
    by_name: HashMap<Arc<str>, u32>,
    /// By slot: when something about the node changed last, as `clock` had it.
    versions: Vec<u64>,
    clock: u64,
    /// Known nodes in the order of the search: zone by zone in turn. Stale while `unordered`.
    order: Vec<u32>,
    /// By slot: the node's place in `order`.
    ranks: Vec<u32>,
    unordered: bool,
    /// Known nodes with taints that can keep a pod away.
    repelling: usize,
    known: usize,
    /// Known nodes with taints that make them less wanted.
    discouraging: usize,
    pods: HashMap<Arc<str>, Assigned>,
    /// How many pods on nodes have which priority.
    priorities: BTreeMap<i32, usize>,
    /// Pods on nodes, each with its node, by namespace.
    by_namespace: HashMap<String, Vec<(u32, Arc<PodInfo>)>>,
    namespaces: BTreeMap<String, BTreeMap<String, String>>,
    /// Where images are.
    pub images: Images,
    topologies: Topologies,
    /// Pods on nodes that rules of others are about.
    pub(crate) crowds: Crowds,
    /// Terms of pods on nodes.
    pub demands: Demands,
    /// Nodes that were promised to pods.
    pub promises: Promises,
    /// Volumes and claims.
    pub storage: Storage,
    /// Who is behind which pods.
    pub owners: Owners,
    /// Groups of pods that run together.
    pub gangs: Gangs,
    /// How many pods of whom may be taken away.
    pub budgets: Budgets,
    /// What nodes said to pods before, for the cycle.
    pub(crate) verdicts: Known,
}

const ZONE: &str = "topology.kubernetes.io/zone";

impl Snapshot {
    fn entry(&mut self, name: &str) -> u32 {
        if let Some(slot) = self.by_name.get(name) {
            return *slot;
        }
        let slot = self.free.pop().unwrap_or_else(|| {
            self.nodes.push(NodeInfo::default());
            self.versions.push(0);
            u32::try_from(self.nodes.len() - 1).unwrap_or(u32::MAX)
        });
        let node = NodeInfo::named(name, slot);
        self.by_name.insert(node.name.clone(), slot);
        self.nodes[slot as usize] = node;
        slot
    }

    /// Something about the node is no longer as it was.
    fn touch(&mut self, slot: u32) {
        self.clock += 1;
        self.versions[slot as usize] = self.clock;
    }

    /// A number that no node had before and none has after anything about this one changes.
    pub fn version(&self, slot: u32) -> u64 {
        self.versions[slot as usize]
    }

    /// Numbers of nodes are below this.
    pub fn slots(&self) -> usize {
        self.nodes.len()
    }

    /// The node in a slot, if its object is known.
    pub fn at(&self, slot: u32) -> Option<&NodeInfo> {
        self.nodes.get(slot as usize).filter(|node| node.object.is_some())
    }

    /// A node, if its object is known.
    pub fn node(&self, name: &str) -> Option<&NodeInfo> {
        self.at(*self.by_name.get(name)?)
    }

    /// All known nodes, in no order that means anything.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeInfo> {
        self.nodes.iter().filter(|node| node.object.is_some())
    }

    /// Brings the order of the search up to date: to be called before a cycle.
    pub fn settle(&mut self) {
        if !self.unordered {
            return;
        }
        self.unordered = false;
        let mut zones: BTreeMap<&str, Vec<(&str, u32)>> = BTreeMap::new();
        for node in self.nodes.iter().filter(|node| node.object.is_some()) {
            let zone = node.labels.get(ZONE).map_or("", String::as_str);
            zones.entry(zone).or_default().push((&node.name, node.slot));
        }
        let mut zones: Vec<_> = zones.into_values().collect();
        zones.iter_mut().for_each(|nodes| nodes.sort_unstable());
        let longest = zones.iter().map(Vec::len).max().unwrap_or(0);
        let turns = (0..longest).flat_map(|turn| zones.iter().filter_map(move |nodes| nodes.get(turn)));
        self.order = turns.map(|(_, slot)| *slot).collect();
        self.ranks = vec![NOWHERE; self.nodes.len()];
        for (rank, slot) in (0..).zip(&self.order) {
            self.ranks[*slot as usize] = rank;
        }
    }

    /// All known nodes in the order of the search, as of the last [`Snapshot::settle`], each with its number.
    pub fn in_order(&self) -> impl Iterator<Item = (u32, &NodeInfo)> {
        self.order.iter().map(|slot| (*slot, &self.nodes[*slot as usize]))
    }

    /// The node at a place of that order.
    pub fn ranked(&self, rank: usize) -> Option<(u32, &NodeInfo)> {
        let slot = *self.order.get(rank)?;
        Some((slot, &self.nodes[slot as usize]))
    }

    /// The place of a node in that order.
    pub fn rank(&self, slot: u32) -> Option<usize> {
        self.ranks.get(slot as usize).filter(|rank| **rank != NOWHERE).map(|rank| *rank as usize)
    }

    /// How many nodes are known.
    pub fn len(&self) -> usize {
        self.known
    }

    /// Whether no node is known.
    pub fn is_empty(&self) -> bool {
        self.known == 0
    }

    /// Whether some node has a taint that can keep a pod away.
    pub fn has_taints(&self) -> bool {
        self.repelling > 0
    }

    /// Whether some node has a taint that makes it less wanted.
    pub fn has_soft_taints(&self) -> bool {
        self.discouraging > 0
    }

    /// The domains of a topology key.
    pub fn topology(&self, key: &str) -> Arc<Topology> {
        self.topologies.get(key, self.nodes().map(|node| (node.slot, &*node.labels)))
    }

    /// The domains of a label that somebody merely would like to find nodes by. `None`: too many are followed already.
    pub fn spare_topology(&self, key: &str) -> Option<Arc<Topology>> {
        self.topologies.has_spare(key).then(|| self.topology(key))
    }

    /// The node's labels are these now: everything that is counted per domain follows.
    fn place(&mut self, slot: u32) {
        let node = &self.nodes[slot as usize];
        let labels = node.object.is_some().then_some(&*node.labels);
        let moved = self.topologies.set(slot, labels);
        if !moved.is_empty() && !node.pods.is_empty() {
            self.crowds.moved(slot, &moved);
            self.demands.moved(slot, &moved);
        }
    }

    /// A node is new or changed.
    pub fn set_node(&mut self, node: Arc<Node>) {
        let Some(name) = node.metadata.name.clone() else { return };
        let slot = self.entry(&name);
        let info = &mut self.nodes[slot as usize];
        let new = info.object.is_none();
        let zone = info.labels.get(ZONE).cloned();
        let before = [info.repels && !new, info.discourages && !new].map(usize::from);
        let images = node.status.as_ref().and_then(|status| status.images.as_ref());
        info.images = self.images.set(slot, &info.images, images).into();
        info.set_object(node);
        self.unordered |= new || info.labels.get(ZONE) != zone.as_ref();
        self.repelling = self.repelling + usize::from(info.repels) - before[0];
        self.discouraging = self.discouraging + usize::from(info.discourages) - before[1];
        self.known += usize::from(new);
        self.touch(slot);
        self.place(slot);
    }

    /// A node is gone. Its pods stay counted until they are gone too.
    pub fn remove_node(&mut self, name: &str) {
        let Some(slot) = self.by_name.get(name).copied() else { return };
        let info = &mut self.nodes[slot as usize];
        if info.object.take().is_none() {
            return;
        }
        self.known -= 1;
        self.unordered = true;
        self.repelling -= usize::from(info.repels);
        self.discouraging -= usize::from(info.discourages);
        info.images = self.images.set(slot, &info.images, None).into();
        self.touch(slot);
        self.place(slot);
        self.reap(slot);
    }

    /// Frees the slot of a node of which nothing is known any more.
    fn reap(&mut self, slot: u32) {
        let node = &mut self.nodes[slot as usize];
        if node.object.is_none() && node.pods.is_empty() && self.by_name.remove(&node.name).is_some() {
            *node = NodeInfo::default();
            self.free.push(slot);
        }
    }

    fn count(&mut self, pod: &PodInfo, slot: u32, up: bool) {
        self.touch(slot);
        let alike = self.priorities.entry(pod.priority).or_insert(0);
        *alike = if up { *alike + 1 } else { *alike - 1 };
        if *alike == 0 {
            self.priorities.remove(&pod.priority);
        }
        let labels = self.namespaces.get(&pod.namespace);
        self.crowds.change(pod, labels, (slot, up), &mut self.topologies);
        self.demands.change(pod, slot, up, &mut self.topologies);
        self.storage.used(pod, up);
        self.gangs.place(pod, up);
    }

    /// The pod is on `node` now; it is taken off any other.
    pub fn assign(&mut self, node: &str, pod: Arc<PodInfo>) {
        self.unassign(&pod.uid);
        let slot = self.entry(node);
        let info = &mut self.nodes[slot as usize];
        let name = info.name.clone();
        info.add(pod.clone());
        self.count(&pod, slot, true);
        if !self.by_namespace.contains_key(&pod.namespace) {
            self.by_namespace.insert(pod.namespace.clone(), Vec::new());
        }
        let mut at = 0;
        if let Some(pods) = self.by_namespace.get_mut(&pod.namespace) {
            at = u32::try_from(pods.len()).unwrap_or(u32::MAX);
            pods.push((slot, pod.clone()));
        }
        self.pods.insert(pod.uid.clone(), Assigned { node: name, slot, at, pod });
    }

    /// A newer state of a pod on a node that is the same to others: it takes the place of the one before.
    pub fn refresh(&mut self, pod: Arc<PodInfo>) {
        let Some(assigned) = self.pods.get_mut(&pod.uid) else { return };
        let pods = self.by_namespace.get_mut(&pod.namespace);
        if let Some((_, kept)) = pods.and_then(|pods| pods.get_mut(assigned.at as usize)) {
            *kept = pod.clone();
        }
        if let Some(kept) = self.nodes[assigned.slot as usize].pods.get_mut(&pod.uid) {
            *kept = pod.clone();
        }
        assigned.pod = pod;
    }

    /// The pod uses nothing any more.
    pub fn unassign(&mut self, uid: &str) -> Option<Assigned> {
        let assigned = self.pods.remove(uid)?;
        self.nodes[assigned.slot as usize].remove(uid);
        self.count(&assigned.pod, assigned.slot, false);
        if let Some(pods) = self.by_namespace.get_mut(&assigned.pod.namespace) {
            pods.swap_remove(assigned.at as usize);
            // The last one has its place now.
            let moved = pods.get(assigned.at as usize).and_then(|(_, pod)| self.pods.get_mut(&pod.uid));
            if let Some(moved) = moved {
                moved.at = assigned.at;
            }
            if pods.is_empty() {
                self.by_namespace.remove(&assigned.pod.namespace);
            }
        }
        self.reap(assigned.slot);
        Some(assigned)
    }

    /// Finds the pods of a crowd.
    fn gather(&self, crowd: &Crowd) -> Spots {
        let of = |(name, pods): (&String, &Vec<(u32, Arc<PodInfo>)>)| -> Vec<u32> {
            let labels = self.namespaces.get(name);
            pods.iter().filter(|(_, pod)| crowd.takes(pod, labels)).map(|(slot, _)| *slot).collect()
        };
        match crowd.namespaces() {
            Some(names) => Spots::on(names.iter().filter_map(|name| self.by_namespace.get_key_value(name)).flat_map(of)),
            None => Spots::on(self.by_namespace.iter().flat_map(of)),
        }
    }

    /// How many pods of a crowd are in each domain of a topology key.
    pub fn in_domains(&self, crowd: &Arc<Crowd>, key: &str) -> ByDomain {
        let topology = self.topology(key);
        let counts = self.crowds.look(crowd, || self.gather(crowd), |spots| spots.per_domain(key, &topology));
        ByDomain { topology, counts }
    }

    /// How many pods of a crowd are on each node that has any, by its number.
    pub fn on_nodes(&self, crowd: &Arc<Crowd>) -> Arc<Counts> {
        self.crowds.look(crowd, || self.gather(crowd), |spots| spots.nodes().clone())
    }

    /// How many pods that carry a term are in each domain of its topology key.
    pub fn carriers(&self, carried: &Carried) -> ByDomain {
        let topology = self.topology(&carried.term.topology_key);
        let counts = carried.spots.per_domain(&carried.term.topology_key, &topology);
        ByDomain { topology, counts }
    }

    /// Whether some pod on a node is less important than this.
    pub fn has_lesser(&self, priority: i32) -> bool {
        self.priorities.first_key_value().is_some_and(|(least, _)| *least < priority)
    }

    /// Where a pod is.
    pub fn assigned(&self, uid: &str) -> Option<&Assigned> {
        self.pods.get(uid)
    }

    /// All pods that are somewhere, in no order that means anything.
    pub fn pods(&self) -> impl Iterator<Item = &Assigned> {
        self.pods.values()
    }

    /// A namespace's labels.
    pub fn set_namespace(&mut self, name: &str, labels: BTreeMap<String, String>) {
        if self.namespaces.get(name) != Some(&labels) {
            self.namespaces.insert(name.to_owned(), labels);
            self.crowds.renamed();
        }
    }

    /// A namespace is gone.
    pub fn remove_namespace(&mut self, name: &str) {
        if self.namespaces.remove(name).is_some() {
            self.crowds.renamed();
        }
    }

    /// A namespace's labels.
    pub fn namespace(&self, name: &str) -> Option<&BTreeMap<String, String>> {
        self.namespaces.get(name)
    }
}
