//! Volumes, claims, classes and drivers as scheduling sees them.
//!
//! What was decided about a volume or a claim but is not in the API yet is *assumed*: it covers the object until the
//! API says something newer or the decision is undone, so that two pods never get one volume.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use balsa_api::volume_matching::{BIND_COMPLETED, BOUND_BY_CONTROLLER, SELECTED_NODE, annotation, class_of_claim, volume_of_claim};
use balsa_api::volume_matching::{capacity, class_of_volume};
use balsa_client::revision_of;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::{CSIDriver, CSINode, CSIStorageCapacity, StorageClass, VolumeAttachment};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::node::NodeInfo;
use super::{NodeTerm, PodInfo, node_term};

/// (namespace, name)
pub type Key = (String, String);

/// A volume, parsed.
#[derive(Debug, Clone)]
pub struct Volume {
    /// As it is, or is about to be.
    pub object: Arc<PersistentVolume>,
    /// Where it can be used: one of these must match; `None`: everywhere.
    pub terms: Option<Vec<NodeTerm>>,
    /// Its size in billionths of a byte.
    pub capacity: i128,
}

impl Volume {
    fn new(object: Arc<PersistentVolume>) -> Self {
        let spec = object.spec.as_ref();
        let affinity = spec.and_then(|spec| spec.node_affinity.as_ref()?.required.as_ref());
        let terms = affinity.map(|required| required.node_selector_terms.iter().filter_map(node_term).collect());
        let capacity = capacity(&object).nanos();
        Self { terms, capacity, object }
    }

    /// Whether it can be used on a node.
    pub fn reaches(&self, node: &NodeInfo) -> bool {
        self.terms.as_ref().is_none_or(|terms| terms.iter().any(|term| node.matches(term)))
    }

    /// Its storage class; empty for none.
    pub fn class(&self) -> &str {
        class_of_volume(&self.object)
    }
}

/// Whether a claim has its volume for good.
pub fn is_bound(claim: &PersistentVolumeClaim) -> bool {
    !volume_of_claim(claim).is_empty() && annotation(&claim.metadata, BIND_COMPLETED).is_some()
}

#[derive(Debug)]
struct Kept<K> {
    real: K,
    assumed: Option<K>,
}

impl<K> Kept<K> {
    fn now(&self) -> &K {
        self.assumed.as_ref().unwrap_or(&self.real)
    }
}

/// What was decided about a pod's volumes and is on its way to the API.
#[derive(Debug, Clone, Default)]
pub struct Reservation {
    /// The node.
    pub node: String,
    /// Volumes, each with the claim that it is given to.
    pub volumes: Vec<(Arc<PersistentVolume>, Key)>,
    /// Claims, each with the node that its volume is to be provisioned for.
    pub claims: Vec<Arc<PersistentVolumeClaim>>,
    /// Whether everything was written.
    pub written: bool,
}

/// See the module.
#[derive(Debug, Default)]
pub struct Storage {
    volumes: BTreeMap<String, Kept<Volume>>,
    by_class: BTreeMap<String, BTreeSet<String>>,
    claims: BTreeMap<Key, Kept<Arc<PersistentVolumeClaim>>>,
    classes: BTreeMap<String, Arc<StorageClass>>,
    csi_nodes: BTreeMap<String, Arc<CSINode>>,
    drivers: BTreeMap<String, Arc<CSIDriver>>,
    capacities: BTreeMap<Key, Arc<CSIStorageCapacity>>,
    attachments: BTreeMap<String, Arc<VolumeAttachment>>,
    /// Names of attachments by node.
    attached_to: BTreeMap<String, BTreeSet<String>>,
    /// How many pods on nodes mount a claim.
    users: BTreeMap<Key, usize>,
    reservations: BTreeMap<Arc<str>, Reservation>,
}

impl Storage {
    /// A volume is new or changed.
    pub fn set_volume(&mut self, object: Arc<PersistentVolume>) {
        let Some(name) = object.metadata.name.clone() else { return };
        self.remove_from_class(&name);
        let real = Volume::new(object);
        self.by_class.entry(real.class().to_owned()).or_default().insert(name.clone());
        let assumed = self.volumes.remove(&name).and_then(|kept| kept.assumed);
        // What is newer in the API than what was assumed upon replaces it.
        let assumed = assumed.filter(|assumed| revision_of(&assumed.object.metadata) >= revision_of(&real.object.metadata));
        self.volumes.insert(name, Kept { real, assumed });
    }

    fn remove_from_class(&mut self, name: &str) {
        let Some(class) = self.volumes.get(name).map(|kept| kept.real.class().to_owned()) else { return };
        if let Some(names) = self.by_class.get_mut(&class) {
            names.remove(name);
            if names.is_empty() {
                self.by_class.remove(&class);
            }
        }
    }

    /// A volume is gone.
    pub fn remove_volume(&mut self, name: &str) {
        self.remove_from_class(name);
        self.volumes.remove(name);
    }

    /// A claim is new or changed.
    pub fn set_claim(&mut self, object: Arc<PersistentVolumeClaim>) {
        let key = key_of(&object.metadata);
        let assumed = self.claims.remove(&key).and_then(|kept| kept.assumed);
        let assumed = assumed.filter(|assumed| revision_of(&assumed.metadata) >= revision_of(&object.metadata));
        self.claims.insert(key, Kept { real: object, assumed });
    }

    /// A claim is gone.
    pub fn remove_claim(&mut self, key: &Key) {
        self.claims.remove(key);
    }

    /// A volume as it is, or is about to be.
    pub fn volume(&self, name: &str) -> Option<&Volume> {
        self.volumes.get(name).map(Kept::now)
    }

    /// A volume as the API has it.
    pub fn real_volume(&self, name: &str) -> Option<&Volume> {
        self.volumes.get(name).map(|kept| &kept.real)
    }

    /// The volumes of a class, as they are or are about to be, by name.
    pub fn volumes_of(&self, class: &str) -> impl Iterator<Item = &Volume> {
        let names = self.by_class.get(class).into_iter().flatten();
        names.filter_map(|name| self.volume(name))
    }

    /// A claim as it is, or is about to be.
    pub fn claim(&self, namespace: &str, name: &str) -> Option<&Arc<PersistentVolumeClaim>> {
        self.claims.get(&(namespace.to_owned(), name.to_owned())).map(Kept::now)
    }

    /// A claim as the API has it.
    pub fn real_claim(&self, key: &Key) -> Option<&Arc<PersistentVolumeClaim>> {
        self.claims.get(key).map(|kept| &kept.real)
    }

    /// A storage class is there, or gone.
    pub fn set_class(&mut self, name: &str, class: Option<Arc<StorageClass>>) {
        put(&mut self.classes, name.to_owned(), class);
    }

    /// A storage class.
    pub fn class(&self, name: &str) -> Option<&Arc<StorageClass>> {
        self.classes.get(name)
    }

    /// What CSI drivers a node has; `None`: gone.
    pub fn set_csi_node(&mut self, name: &str, node: Option<Arc<CSINode>>) {
        put(&mut self.csi_nodes, name.to_owned(), node);
    }

    /// What CSI drivers a node has.
    pub fn csi_node(&self, name: &str) -> Option<&Arc<CSINode>> {
        self.csi_nodes.get(name)
    }

    /// A CSI driver is there, or gone.
    pub fn set_driver(&mut self, name: &str, driver: Option<Arc<CSIDriver>>) {
        put(&mut self.drivers, name.to_owned(), driver);
    }

    /// A CSI driver.
    pub fn driver(&self, name: &str) -> Option<&Arc<CSIDriver>> {
        self.drivers.get(name)
    }

    /// What a driver has left somewhere; `None`: gone.
    pub fn set_capacity(&mut self, key: Key, capacity: Option<Arc<CSIStorageCapacity>>) {
        put(&mut self.capacities, key, capacity);
    }

    /// What drivers have left.
    pub fn capacities(&self) -> impl Iterator<Item = &Arc<CSIStorageCapacity>> {
        self.capacities.values()
    }

    /// A volume is attached to a node; `None`: not any more.
    pub fn set_attachment(&mut self, name: &str, attachment: Option<Arc<VolumeAttachment>>) {
        if let Some(old) = self.attachments.get(name)
            && let Some(names) = self.attached_to.get_mut(&old.spec.node_name)
        {
            names.remove(name);
            if names.is_empty() {
                self.attached_to.remove(&old.spec.node_name);
            }
        }
        if let Some(new) = &attachment {
            self.attached_to.entry(new.spec.node_name.clone()).or_default().insert(name.to_owned());
        }
        put(&mut self.attachments, name.to_owned(), attachment);
    }

    /// What is attached to a node.
    pub fn attachments(&self, node: &str) -> impl Iterator<Item = &Arc<VolumeAttachment>> {
        let names = self.attached_to.get(node).into_iter().flatten();
        names.filter_map(|name| self.attachments.get(name))
    }

    /// A pod came to be on a node, or left it.
    pub(super) fn used(&mut self, pod: &PodInfo, up: bool) {
        for claim in pod.claims.iter().filter(|claim| !claim.ephemeral) {
            let key = (pod.namespace.clone(), claim.name.clone());
            if up {
                *self.users.entry(key).or_insert(0) += 1;
            } else if let Some(count) = self.users.get_mut(&key) {
                *count -= 1;
                if *count == 0 {
                    self.users.remove(&key);
                }
            }
        }
    }

    /// How many pods on nodes mount a claim.
    pub fn users_of(&self, namespace: &str, claim: &str) -> usize {
        self.users.get(&(namespace.to_owned(), claim.to_owned())).copied().unwrap_or(0)
    }

    /// Assumes what was decided about the volumes of the pod with this uid.
    pub fn reserve(&mut self, uid: Arc<str>, reservation: Reservation) {
        for (object, _) in &reservation.volumes {
            if let Some(kept) = object.metadata.name.as_ref().and_then(|name| self.volumes.get_mut(name)) {
                kept.assumed = Some(Volume::new(object.clone()));
            }
        }
        for claim in &reservation.claims {
            if let Some(kept) = self.claims.get_mut(&key_of(&claim.metadata)) {
                kept.assumed = Some(claim.clone());
            }
        }
        self.reservations.insert(uid, reservation);
    }

    /// What was decided about a pod's volumes.
    pub fn reservation(&self, uid: &str) -> Option<&Reservation> {
        self.reservations.get(uid)
    }

    /// What was decided was written: these are the objects as they were written.
    pub fn written(
        &mut self,
        uid: &str,
        volumes: impl IntoIterator<Item = PersistentVolume>,
        claims: impl IntoIterator<Item = PersistentVolumeClaim>,
    ) {
        let Some(mut reservation) = self.reservations.remove(uid) else { return };
        let objects: Vec<_> = volumes.into_iter().map(Arc::new).collect();
        for (kept, object) in reservation.volumes.iter_mut().zip(objects) {
            kept.0 = object;
        }
        reservation.claims = claims.into_iter().map(Arc::new).collect();
        reservation.written = true;
        // Unless the API told something newer meanwhile, this is what is known of them.
        for (object, _) in &reservation.volumes {
            let known = object.metadata.name.as_ref().and_then(|name| self.real_volume(name));
            if known.is_some_and(|known| revision_of(&known.object.metadata) < revision_of(&object.metadata)) {
                self.set_volume(object.clone());
            }
        }
        for claim in &reservation.claims {
            let known = self.real_claim(&key_of(&claim.metadata));
            if known.is_some_and(|known| revision_of(&known.metadata) < revision_of(&claim.metadata)) {
                self.set_claim(claim.clone());
            }
        }
        self.reservations.insert(uid.into(), reservation);
    }

    /// The decision is undone, or stands in the API: nothing is assumed because of it any more.
    pub fn release(&mut self, uid: &str) {
        let Some(reservation) = self.reservations.remove(uid) else { return };
        for (object, _) in &reservation.volumes {
            if let Some(kept) = object.metadata.name.as_ref().and_then(|name| self.volumes.get_mut(name)) {
                kept.assumed = None;
            }
        }
        for claim in &reservation.claims {
            if let Some(kept) = self.claims.get_mut(&key_of(&claim.metadata)) {
                kept.assumed = None;
            }
        }
    }
}

fn put<I: Ord, K>(map: &mut BTreeMap<I, K>, key: I, value: Option<K>) {
    match value {
        Some(value) => drop(map.insert(key, value)),
        None => drop(map.remove(&key)),
    }
}

/// Namespace and name of an object.
pub fn key_of(meta: &ObjectMeta) -> Key {
    (meta.namespace.clone().unwrap_or_default(), meta.name.clone().unwrap_or_default())
}
