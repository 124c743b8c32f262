//! What all controllers of one leadership share: the client, the event recorder and one informer per kind.

use balsa_client::events::{EventRecorder, EventType};
use balsa_client::informer::{Informer, Scope};
use balsa_client::{Cause, Client, Object, object_reference};
use k8s_openapi::api::apps::v1::{ControllerRevision, DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{
    ConfigMap, Endpoints, Namespace, Node, ObjectReference, PersistentVolume, PersistentVolumeClaim, Pod,
    ReplicationController, ResourceQuota, Service, ServiceAccount,
};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::{Ingress, IngressClass};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::rbac::v1::ClusterRole;
use k8s_openapi::api::storage::v1::{CSIDriver, CSINode, StorageClass, VolumeAttachment, VolumeAttributesClass};
use k8s_openapi::jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use crate::common::{Note, claims, owners, pods};
use super::definitions::{self, Definition};
use crate::metrics::Metrics;
use crate::persistent_volume;

/// Name of the index of pods by node, see [`Context::pods`].
pub fn on_node(node: &str) -> String {
    format!("node:{node}")
}

/// Name of the index of pods by the UID that controls them.
pub fn controlled_by(uid: &str) -> String {
    format!("controller:{uid}")
}

/// Name of the index of pods of a namespace that nobody controls.
pub fn uncontrolled_in(namespace: &str) -> String {
    format!("uncontrolled:{namespace}")
}

/// Name of the index of pods by a claim (`namespace/name`) that a volume of theirs names, or that is made for one.
pub fn uses_claim(claim: &str) -> String {
    format!("claim:{claim}")
}

/// Name of the index of volumes by the claim (`namespace/name`) that they name.
pub fn reserved_for(claim: &str) -> String {
    format!("reserved:{claim}")
}

/// Name of the index of claims of a class whose binding is not complete.
pub fn open_claims(class: &str) -> String {
    format!("open:{class}")
}

fn volume_index(volume: &PersistentVolume) -> Vec<String> {
    let reference = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
    let key = |claim: &ObjectReference| {
        let name = |name: &Option<String>| name.clone().unwrap_or_default();
        reserved_for(&format!("{}/{}", name(&claim.namespace), name(&claim.name)))
    };
    reference.map(key).into_iter().collect()
}

fn claim_index(claim: &PersistentVolumeClaim) -> Vec<String> {
    let done = persistent_volume::annotation(&claim.metadata, persistent_volume::BIND_COMPLETED).is_some();
    if done { Vec::new() } else { vec![open_claims(persistent_volume::matching::class_of_claim(claim))] }
}

fn index(pod: &Pod) -> Vec<String> {
    let mut values = placed(pod);
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    values.extend(claims::of_pod(pod).into_iter().map(|(_, claim)| uses_claim(&format!("{namespace}/{claim}"))));
    values
}

fn placed(pod: &Pod) -> Vec<String> {
    let owner = match owners::controller_of(&pod.metadata) {
        Some(reference) => controlled_by(&reference.uid),
        None => uncontrolled_in(pod.metadata.namespace.as_deref().unwrap_or_default()),
    };
    let node = pods::node(pod);
    if node.is_empty() { vec![owner] } else { vec![owner, on_node(node)] }
}

/// Waits until the named informers of a [`Context`] have listed their objects. False if `stop` comes first.
macro_rules! synced {
    ($context:ident, $stop:ident, [$($informer:ident),+]) => {
        async { $stop.run_until_cancelled(async { $($context.$informer.synced().await;)+ }).await.is_some() }
    };
}
pub(crate) use synced;

/// Shared by all controllers; cheap to clone.
#[derive(Clone)]
pub struct Context {
    /// The way to the apiserver.
    pub client: Client,
    /// Events.
    pub recorder: EventRecorder,
    /// Counters.
    pub metrics: Metrics,
    /// All pods, indexed by [`on_node`], [`controlled_by`], [`uncontrolled_in`] and [`uses_claim`].
    pub pods: Informer<Pod>,
    /// All nodes.
    pub nodes: Informer<Node>,
    /// All ReplicaSets.
    pub replica_sets: Informer<ReplicaSet>,
    /// All ReplicationControllers.
    pub replication_controllers: Informer<ReplicationController>,
    /// All Deployments.
    pub deployments: Informer<Deployment>,
    /// All Jobs.
    pub jobs: Informer<Job>,
    /// All CronJobs.
    pub cron_jobs: Informer<CronJob>,
    /// All StatefulSets.
    pub stateful_sets: Informer<StatefulSet>,
    /// All DaemonSets.
    pub daemon_sets: Informer<DaemonSet>,
    /// All ControllerRevisions.
    pub controller_revisions: Informer<ControllerRevision>,
    /// All PersistentVolumeClaims, indexed by [`open_claims`].
    pub volume_claims: Informer<PersistentVolumeClaim>,
    /// All PersistentVolumes, indexed by [`reserved_for`].
    pub volumes: Informer<PersistentVolume>,
    /// All StorageClasses.
    pub storage_classes: Informer<StorageClass>,
    /// All VolumeAttributesClasses.
    pub attributes_classes: Informer<VolumeAttributesClass>,
    /// All CSINodes.
    pub csi_nodes: Informer<CSINode>,
    /// All CSIDrivers.
    pub csi_drivers: Informer<CSIDriver>,
    /// All VolumeAttachments.
    pub volume_attachments: Informer<VolumeAttachment>,
    /// All namespaces.
    pub namespaces: Informer<Namespace>,
    /// ServiceAccounts named `default`.
    pub default_accounts: Informer<ServiceAccount>,
    /// ConfigMaps named `kube-root-ca.crt`.
    pub root_cas: Informer<ConfigMap>,
    /// All ClusterRoles.
    pub cluster_roles: Informer<ClusterRole>,
    /// Leases of nodes.
    pub node_leases: Informer<Lease>,
    /// Which custom resources there are.
    pub definitions: Informer<Definition>,
    /// All Services.
    pub services: Informer<Service>,
    /// All Endpoints.
    pub endpoints: Informer<Endpoints>,
    /// All EndpointSlices.
    pub endpoint_slices: Informer<EndpointSlice>,
    /// All Ingresses.
    pub ingresses: Informer<Ingress>,
    /// All IngressClasses.
    pub ingress_classes: Informer<IngressClass>,
    /// All ResourceQuotas.
    pub resource_quotas: Informer<ResourceQuota>,
    /// All PodDisruptionBudgets.
    pub disruption_budgets: Informer<PodDisruptionBudget>,
    /// All HorizontalPodAutoscalers.
    pub autoscalers: Informer<HorizontalPodAutoscaler>,
    /// All CertificateSigningRequests.
    pub signing_requests: Informer<CertificateSigningRequest>,
}

impl Context {
    /// Starts the informers; they end with `stop`. Must be called inside a tokio runtime.
    pub fn start(client: &Client, recorder: &EventRecorder, metrics: &Metrics, stop: &CancellationToken) -> Self {
        let named = |name: &str| Scope::fields(format!("metadata.name={name}"));
        let leases = Scope { namespace: "kube-node-lease".to_owned(), ..Scope::default() };
        let (client, stop) = (client.clone(), stop.clone());
        Self {
            recorder: recorder.clone(),
            metrics: metrics.clone(),
            pods: Informer::start_indexed(client.clone(), Scope::all(), index, stop.clone()),
            nodes: Informer::start(client.clone(), Scope::all(), stop.clone()),
            replica_sets: Informer::start(client.clone(), Scope::all(), stop.clone()),
            replication_controllers: Informer::start(client.clone(), Scope::all(), stop.clone()),
            deployments: Informer::start(client.clone(), Scope::all(), stop.clone()),
            jobs: Informer::start(client.clone(), Scope::all(), stop.clone()),
            cron_jobs: Informer::start(client.clone(), Scope::all(), stop.clone()),
            stateful_sets: Informer::start(client.clone(), Scope::all(), stop.clone()),
            daemon_sets: Informer::start(client.clone(), Scope::all(), stop.clone()),
            controller_revisions: Informer::start(client.clone(), Scope::all(), stop.clone()),
            volume_claims: Informer::start_indexed(client.clone(), Scope::all(), claim_index, stop.clone()),
            volumes: Informer::start_indexed(client.clone(), Scope::all(), volume_index, stop.clone()),
            storage_classes: Informer::start(client.clone(), Scope::all(), stop.clone()),
            attributes_classes: Informer::start(client.clone(), Scope::all(), stop.clone()),
            csi_nodes: Informer::start(client.clone(), Scope::all(), stop.clone()),
            csi_drivers: Informer::start(client.clone(), Scope::all(), stop.clone()),
            volume_attachments: Informer::start(client.clone(), Scope::all(), stop.clone()),
            namespaces: Informer::start(client.clone(), Scope::all(), stop.clone()),
            default_accounts: Informer::start(client.clone(), named(crate::service_account::plan::SERVICE_ACCOUNT), stop.clone()),
            root_cas: Informer::start(client.clone(), named(crate::service_account::plan::ROOT_CA), stop.clone()),
            cluster_roles: Informer::start(client.clone(), Scope::all(), stop.clone()),
            node_leases: Informer::start(client.clone(), leases, stop.clone()),
            definitions: Informer::start_as(client.clone(), definitions::resource(), Scope::all(), stop.clone()),
            services: Informer::start(client.clone(), Scope::all(), stop.clone()),
            endpoints: Informer::start(client.clone(), Scope::all(), stop.clone()),
            endpoint_slices: Informer::start(client.clone(), Scope::all(), stop.clone()),
            ingresses: Informer::start(client.clone(), Scope::all(), stop.clone()),
            ingress_classes: Informer::start(client.clone(), Scope::all(), stop.clone()),
            resource_quotas: Informer::start(client.clone(), Scope::all(), stop.clone()),
            autoscalers: Informer::start(client.clone(), Scope::all(), stop.clone()),
            signing_requests: Informer::start(client.clone(), Scope::all(), stop.clone()),
            disruption_budgets: Informer::start(client.clone(), Scope::all(), stop),
            client,
        }
    }

    /// The time. The only clock of the controllers.
    pub fn now(&self) -> Timestamp {
        balsa_process::clock::now()
    }

    /// Fails unless an owner may still adopt: it may be terminating, or another may have taken its name. A plan counts on its
    /// adoptions, so none of its later actions may follow one that has failed.
    pub async fn check_adopter<K: Object>(&self, owner: &K) -> Result<(), balsa_client::Error> {
        let cached = owner.metadata();
        let name = cached.name.as_deref().unwrap_or_default();
        let live: K = self.client.get(cached.namespace.as_deref().unwrap_or_default(), name).await?;
        if live.metadata().uid == cached.uid && live.metadata().deletion_timestamp.is_none() {
            return Ok(());
        }
        Err(balsa_client::Error::Api(balsa_client::ApiError::conflict(&balsa_client::resource_of::<K>(), name, "it has been deleted")))
    }

    /// Records an event about an object.
    pub fn note<K: Object>(&self, about: &K, note: &Note) {
        self.note_reference(&object_reference(about), note);
    }

    /// Records an event about whatever the reference names.
    pub fn note_reference(&self, about: &ObjectReference, note: &Note) {
        let kind = if note.warning { EventType::Warning } else { EventType::Normal };
        self.recorder.event(about, kind, &note.reason, note.message.clone());
    }
}

/// The cause of a write: what the plan says, and the version of the object that it was about.
pub fn cause(controller: &str, reasons: &str, meta: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta) -> Cause {
    let text = if reasons.is_empty() { controller.to_owned() } else { format!("{controller}: {reasons}") };
    Cause::new(text).seen(meta)
}
