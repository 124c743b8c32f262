//! Who names whom as owner. Pure: fed with changes, answers with objects that deserve a look.
//!
//! It also remembers, as long as somebody names them, which owners the apiserver did not know under the name and in the place
//! that a reference says: no UID comes twice, so that stays so.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use balsa_api::meta::split_api_version;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};

use crate::runtime::definitions::Served;

/// Finalizer of foreground deletion.
pub const FOREGROUND: &str = "foregroundDeletion";
/// Finalizer of orphaning deletion.
pub const ORPHAN: &str = "orphan";

/// Whether an object is going, but only after its dependents.
pub fn waits_for_dependents(meta: &ObjectMeta) -> bool {
    meta.deletion_timestamp.is_some() && meta.finalizers.iter().flatten().any(|own| own == FOREGROUND)
}

/// An object as the graph knows it.
#[derive(Debug, Clone, PartialEq)]
pub struct Vertex {
    /// What it is, and where it is served.
    pub served: Arc<Served>,
    /// Empty for cluster-scoped kinds.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// Its resourceVersion: whoever writes because of what stands here demands that it still is this one.
    pub version: String,
    /// Its owners.
    pub owners: Vec<OwnerReference>,
    /// Its deletion was asked for.
    pub deleting: bool,
    /// Its finalizers.
    pub finalizers: Vec<String>,
}

impl Vertex {
    /// From an object's metadata.
    pub fn new(served: &Arc<Served>, meta: &ObjectMeta) -> Self {
        Self {
            served: served.clone(),
            namespace: meta.namespace.clone().unwrap_or_default(),
            name: meta.name.clone().unwrap_or_default(),
            uid: meta.uid.clone().unwrap_or_default(),
            version: meta.resource_version.clone().unwrap_or_default(),
            owners: meta.owner_references.clone().unwrap_or_default(),
            deleting: meta.deletion_timestamp.is_some(),
            finalizers: meta.finalizers.clone().unwrap_or_default(),
        }
    }

    /// Whether it has this finalizer.
    pub fn has(&self, finalizer: &str) -> bool {
        self.finalizers.iter().any(|own| own == finalizer)
    }

    /// It is going, but only after its dependents.
    pub fn waits_for_dependents(&self) -> bool {
        self.deleting && self.has(FOREGROUND)
    }

    /// It is going, and its dependents are to stay.
    pub fn is_orphaning(&self) -> bool {
        self.deleting && self.has(ORPHAN)
    }

    /// Whether it holds back a foreground deletion of `owner`.
    pub fn blocks(&self, owner: &str) -> bool {
        self.owners.iter().any(|reference| reference.uid == owner && reference.block_owner_deletion == Some(true))
    }

    /// Whether it is out of reach for an owner reference in an object of `namespace`.
    pub fn is_elsewhere(&self, namespace: &str) -> bool {
        self.served.namespaced && self.namespace != namespace
    }

    /// Whether a reference with its UID, in an object of `namespace`, also says rightly what it is and where.
    pub fn is_called(&self, reference: &OwnerReference, namespace: &str) -> bool {
        let (group, version) = split_api_version(&reference.api_version);
        self.name == reference.name && self.served.is(group, version, &reference.kind) && !self.is_elsewhere(namespace)
    }
}

/// An object that deserves a look.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Look {
    /// Should it be deleted, or may it go now? By UID.
    Collect(String),
    /// Its dependents are to be set free. By UID.
    Orphan(String),
}

/// An owner as a reference describes it: UID, API version, kind, name, and the namespace of the object that has the reference.
pub type Description = [String; 5];

/// How an object of `namespace` describes its owner.
pub fn description(reference: &OwnerReference, namespace: &str) -> Description {
    let OwnerReference { uid, api_version, kind, name, .. } = reference;
    let parts: [&str; 5] = [uid, api_version, kind, name, namespace];
    parts.map(str::to_owned)
}

/// Somebody who is named as owner, whether known or not.
#[derive(Debug, Default)]
struct Named {
    /// By whom: UIDs. Nobody is its own dependent.
    by: BTreeSet<String>,
    /// Its end was heard of.
    ended: bool,
    /// The apiserver knows nobody who is described so.
    absent: BTreeSet<Description>,
}

/// The graph.
#[derive(Debug, Default)]
pub struct Graph {
    vertices: BTreeMap<String, Vertex>,
    named: BTreeMap<String, Named>,
}

impl Graph {
    /// An object by UID.
    pub fn get(&self, uid: &str) -> Option<&Vertex> {
        self.vertices.get(uid)
    }

    /// The UIDs of everything that is known of a kind.
    pub fn of_kind(&self, served: &Served) -> Vec<String> {
        self.vertices.values().filter(|vertex| *vertex.served == *served).map(|vertex| vertex.uid.clone()).collect()
    }

    /// Who names this object as owner.
    pub fn dependents<'a>(&'a self, uid: &str) -> impl Iterator<Item = &'a Vertex> + use<'a> {
        let uids = self.named.get(uid).map(|named| &named.by);
        uids.into_iter().flatten().filter_map(|uid| self.vertices.get(uid))
    }

    /// Whether the apiserver has said that the owner that an object of `namespace` names is no more, or never was.
    pub fn is_absent(&self, reference: &OwnerReference, namespace: &str) -> bool {
        let named = self.named.get(&reference.uid);
        named.is_some_and(|named| named.absent.contains(&description(reference, namespace)))
    }

    /// Whether the end of an owner was heard of.
    pub fn has_ended(&self, uid: &str) -> bool {
        self.named.get(uid).is_some_and(|named| named.ended)
    }

    /// The apiserver does not know the owner that an object of `namespace` names.
    pub fn not_found(&mut self, reference: &OwnerReference, namespace: &str) {
        if let Some(named) = self.named.get_mut(&reference.uid) {
            named.absent.insert(description(reference, namespace));
        }
    }

    /// How many objects are known.
    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.vertices.len()
    }

    fn unlink<'r>(&mut self, uid: &str, owners: impl Iterator<Item = &'r OwnerReference>) {
        for reference in owners {
            if let Some(named) = self.named.get_mut(&reference.uid) {
                named.by.remove(uid);
                if named.by.is_empty() {
                    self.named.remove(&reference.uid);
                }
            }
        }
    }

    fn relink(&mut self, vertex: &Vertex, old_owners: &[OwnerReference]) {
        for reference in vertex.owners.iter().filter(|reference| reference.uid != vertex.uid) {
            self.named.entry(reference.uid.clone()).or_default().by.insert(vertex.uid.clone());
        }
        let is_left = |old: &&OwnerReference| !vertex.owners.iter().any(|new| new.uid == old.uid);
        self.unlink(&vertex.uid, old_owners.iter().filter(is_left));
    }

    /// An object names other owners than before: it deserves a look unless all are known and stay, and so does an owner
    /// that leaves its dependents and has one more.
    fn joined(&self, vertex: &Vertex, old_owners: &[OwnerReference], looks: &mut BTreeSet<Look>) {
        for reference in &vertex.owners {
            let owner = self.vertices.get(&reference.uid);
            if !owner.is_some_and(|owner| owner.is_called(reference, &vertex.namespace) && !owner.waits_for_dependents()) {
                looks.insert(Look::Collect(vertex.uid.clone()));
            }
            let is_new = !old_owners.iter().any(|old| old.uid == reference.uid);
            looks.extend(owner.filter(|owner| is_new && owner.is_orphaning()).map(|owner| Look::Orphan(owner.uid.clone())));
        }
    }

    /// A dependent let go of some of these owners, or no longer blocks them: those who wait for that may go on.
    fn let_go(&self, owners: &[OwnerReference], looks: &mut BTreeSet<Look>) {
        for owner in owners.iter().filter_map(|reference| self.vertices.get(&reference.uid)) {
            if owner.waits_for_dependents() {
                looks.insert(Look::Collect(owner.uid.clone()));
            }
            if owner.is_orphaning() && !self.named.contains_key(&owner.uid) {
                looks.insert(Look::Orphan(owner.uid.clone()));
            }
        }
    }

    /// An object is seen for the first time: what was concluded from its absence is void, and those who name it wrongly
    /// deserve a look.
    fn appeared(&mut self, vertex: &Vertex, looks: &mut BTreeSet<Look>) {
        let Some(named) = self.named.get_mut(&vertex.uid) else { return };
        named.ended = false;
        named.absent.clear();
        let wrongly = |dependent: &&Vertex| {
            let mut references = dependent.owners.iter().filter(|reference| reference.uid == vertex.uid);
            references.any(|reference| !vertex.is_called(reference, &dependent.namespace))
        };
        looks.extend(self.dependents(&vertex.uid).filter(wrongly).map(|dependent| Look::Collect(dependent.uid.clone())));
    }

    /// An object is new or has changed.
    pub fn upsert(&mut self, vertex: Vertex) -> BTreeSet<Look> {
        let mut looks = BTreeSet::new();
        let uid = vertex.uid.clone();
        if uid.is_empty() {
            return looks;
        }
        let before = self.vertices.remove(&uid);
        let old_owners = before.as_ref().map_or(&[][..], |before| before.owners.as_slice());
        if before.is_none() || old_owners != vertex.owners {
            self.relink(&vertex, old_owners);
            self.joined(&vertex, old_owners, &mut looks);
            self.let_go(old_owners, &mut looks);
        }
        if before.is_none() {
            self.appeared(&vertex, &mut looks);
        }
        if vertex.waits_for_dependents() && !before.as_ref().is_some_and(Vertex::waits_for_dependents) {
            looks.insert(Look::Collect(uid.clone()));
            looks.extend(self.dependents(&uid).map(|dependent| Look::Collect(dependent.uid.clone())));
        }
        if vertex.is_orphaning() && !before.as_ref().is_some_and(Vertex::is_orphaning) {
            looks.insert(Look::Orphan(uid.clone()));
        }
        self.vertices.insert(uid, vertex);
        looks
    }

    /// An object is gone for good. It may never have been known: it came and went too quickly.
    pub fn remove(&mut self, uid: &str) -> BTreeSet<Look> {
        if let Some(named) = self.named.get_mut(uid) {
            named.ended = true;
        }
        self.forget(uid)
    }

    /// An object is no longer followed, which says nothing of whether it exists.
    pub fn forget(&mut self, uid: &str) -> BTreeSet<Look> {
        let mut looks: BTreeSet<Look> = self.dependents(uid).map(|dependent| Look::Collect(dependent.uid.clone())).collect();
        if let Some(vertex) = self.vertices.remove(uid) {
            self.unlink(uid, vertex.owners.iter());
            self.let_go(&vertex.owners, &mut looks);
        }
        looks
    }
}
