//! What the scheduler follows, as one stream of changes.

use std::sync::Arc;

use balsa_client::informer::{Change, Informer, Scope};
use balsa_client::{Client, Decode, Identity, resource_of};
use futures::stream::{BoxStream, SelectAll, StreamExt as _, select_all};
use k8s_openapi::api::apps::v1::{ReplicaSet, StatefulSet};
use k8s_openapi::api::core::v1::{
    Namespace, Node, PersistentVolume, PersistentVolumeClaim, Pod, ReplicationController, Service,
};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::storage::v1::{CSIDriver, CSINode, CSIStorageCapacity, StorageClass, VolumeAttachment};
use tokio_util::sync::CancellationToken;

use crate::model::PodInfo;

/// Makes the informers, their events and what is done with all of them.
macro_rules! inputs {
    ($($field:ident: $kind:ident),* $(,)?) => {
        /// A change of something that scheduling looks at.
        pub(super) enum Event {
            /// Of a Pod.
            Pod(Box<Change<PodInfo>>),
            $(#[doc = concat!("Of a ", stringify!($kind), ".")] $kind(Box<Change<$kind>>),)*
        }

        impl Event {
            /// The UID of the object, and whether the object still exists.
            pub(super) fn subject(&self) -> (Arc<str>, bool) {
                match self {
                    Self::Pod(change) => subject(change),
                    $(Self::$kind(change) => subject(change),)*
                }
            }
        }

        /// What the scheduler follows.
        pub(super) struct Inputs {
            pods: Informer<PodInfo>,
            $($field: Informer<$kind>,)*
        }

        impl Inputs {
            /// Starts to follow everything.
            pub(super) fn start(client: &Client, stop: &CancellationToken) -> Self {
                Self {
                    pods: Informer::start_as(client.clone(), resource_of::<Pod>(), Scope::fields(RUNNING), stop.clone()),
                    $($field: Informer::start(client.clone(), Scope::all(), stop.clone()),)*
                }
            }

            /// Returns when everything is known.
            pub(super) async fn synced(&self) {
                $(self.$field.synced().await;)*
                self.pods.synced().await;
            }

            /// The present state, and every change from now on.
            pub(super) fn events(&self) -> SelectAll<BoxStream<'static, Event>> {
                let pods = self.pods.subscribe().map(|change| Event::Pod(Box::new(change))).boxed();
                let others = [$(self.$field.subscribe().map(|change| Event::$kind(Box::new(change))).boxed(),)*];
                select_all(others.into_iter().chain([pods]))
            }
        }
    };
}

fn subject<K: Decode>(change: &Change<K>) -> (Arc<str>, bool) {
    let uid = change.object().map_or("", |object| object.identity().uid);
    (uid.into(), change.new.is_some())
}

/// Pods that are over use nothing and are not followed: they are gone for the scheduler.
const RUNNING: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// Pods are kept parsed: the object of one that has a node is not kept at all.
impl Decode for PodInfo {
    fn decode(body: &[u8]) -> balsa_client::Result<Self> {
        Pod::decode(body).map(|pod| Self::new(Arc::new(pod)))
    }

    fn identity(&self) -> Identity<'_> {
        self.into()
    }
}

impl<'a> From<&'a PodInfo> for Identity<'a> {
    fn from(pod: &'a PodInfo) -> Self {
        Self { namespace: &pod.namespace, name: &pod.name, uid: &pod.uid, revision: pod.revision }
    }
}

inputs! {
    namespaces: Namespace,
    nodes: Node,
    volumes: PersistentVolume,
    claims: PersistentVolumeClaim,
    classes: StorageClass,
    csi_nodes: CSINode,
    drivers: CSIDriver,
    capacities: CSIStorageCapacity,
    attachments: VolumeAttachment,
    services: Service,
    replica_sets: ReplicaSet,
    stateful_sets: StatefulSet,
    replication_controllers: ReplicationController,
    budgets: PodDisruptionBudget,
}
