//! What a change of a volume, an owner or a budget means for snapshot and queue.

use balsa_client::informer::Change;
use k8s_openapi::Metadata;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};

use super::Driver;
use super::inputs::Event;
use crate::framework::ClusterChange;
use crate::model::storage::{Key, key_of};

fn key<K: Metadata<Ty = ObjectMeta>>(change: &Change<K>) -> Key {
    change.new.as_ref().or(change.old.as_ref()).map(|object| key_of(object.metadata())).unwrap_or_default()
}

impl Driver {
    pub(super) fn object_changed(&mut self, event: Event) {
        match event {
            Event::PersistentVolume(_) | Event::PersistentVolumeClaim(_) => {
                self.volume_changed(event);
                self.look_for_effects();
            }
            Event::StorageClass(_)
            | Event::CSINode(_)
            | Event::CSIDriver(_)
            | Event::CSIStorageCapacity(_)
            | Event::VolumeAttachment(_) => self.driver_changed(event),
            other => self.owner_changed(other),
        }
    }

    fn volume_changed(&mut self, event: Event) {
        let storage = &mut self.core.snapshot.storage;
        match event {
            Event::PersistentVolume(change) => match &change.new {
                Some(volume) => {
                    storage.set_volume(volume.clone());
                    self.changed(&ClusterChange::Volume(volume));
                }
                None => storage.remove_volume(&key(&change).1),
            },
            Event::PersistentVolumeClaim(change) => match &change.new {
                Some(claim) => {
                    storage.set_claim(claim.clone());
                    self.changed(&ClusterChange::Claim(claim, change.old.as_deref()));
                }
                None => storage.remove_claim(&key(&change)),
            },
            _ => {}
        }
    }

    fn driver_changed(&mut self, event: Event) {
        let storage = &mut self.core.snapshot.storage;
        match event {
            Event::StorageClass(change) => {
                storage.set_class(&key(&change).1, change.new.clone());
                if let Some(class) = &change.new {
                    self.changed(&ClusterChange::StorageClass(class, change.old.as_deref()));
                }
            }
            Event::CSINode(change) => {
                storage.set_csi_node(&key(&change).1, change.new.clone());
                if let Some(node) = &change.new {
                    self.changed(&ClusterChange::CsiNode(node, change.old.as_deref()));
                }
            }
            Event::CSIDriver(change) => {
                storage.set_driver(&key(&change).1, change.new.clone());
                if let Some(driver) = &change.new {
                    self.changed(&ClusterChange::CsiDriver(driver));
                }
            }
            Event::CSIStorageCapacity(change) => {
                storage.set_capacity(key(&change), change.new.clone());
                if let Some(capacity) = &change.new {
                    self.changed(&ClusterChange::Capacity(capacity));
                }
            }
            Event::VolumeAttachment(change) => {
                storage.set_attachment(&key(&change).1, change.new.clone());
                if let (None, Some(gone)) = (&change.new, &change.old) {
                    self.changed(&ClusterChange::Detached(gone));
                }
            }
            _ => {}
        }
    }

    fn owner_changed(&mut self, event: Event) {
        let snapshot = &mut self.core.snapshot;
        let mut owner = |kind: &'static str, key: Key, selector: Option<&LabelSelector>| {
            snapshot.owners.set_controller(kind, key, selector);
        };
        match event {
            Event::ReplicaSet(change) => {
                owner("ReplicaSet", key(&change), change.new.as_ref().map(|set| &set.spec.selector));
            }
            Event::StatefulSet(change) => {
                owner("StatefulSet", key(&change), change.new.as_ref().map(|set| &set.spec.selector));
            }
            Event::ReplicationController(change) => {
                let spec = change.new.as_ref().and_then(|object| object.spec.as_ref());
                let labels = spec.and_then(|spec| spec.selector.clone());
                let selector = labels.map(|labels| LabelSelector { match_labels: Some(labels), ..LabelSelector::default() });
                owner("ReplicationController", key(&change), selector.as_ref());
            }
            Event::Service(change) => {
                let spec = change.new.as_ref().and_then(|object| object.spec.as_ref());
                let (namespace, name) = key(&change);
                let selector = spec.and_then(|spec| spec.selector.as_ref()).filter(|selector| !selector.is_empty());
                snapshot.owners.set_service(&namespace, &name, selector);
            }
            Event::PodDisruptionBudget(change) => snapshot.budgets.set(key(&change), change.new.as_deref()),
            _ => {}
        }
    }
}
