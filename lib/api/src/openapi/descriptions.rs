//! What the types' fields mean, for people: taken from the schemas of `k8s-openapi`.

use std::sync::LazyLock;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use k8s_openapi::schemars::SchemaGenerator;
use k8s_openapi::schemars::generate::SchemaSettings;
use rustc_hash::FxHashMap;
use serde_json::{Map, Value};

/// The description of a type (`io.k8s.api.core.v1.Pod`) and of its properties.
pub(super) fn of(name: &str) -> Option<Value> {
    // One text with a line for each type: as trees they would keep several MiB resident.
    static TEXT: LazyLock<String> =
        LazyLock::new(|| collect().iter().map(|(name, schema)| format!("{name} {schema}\n")).collect());
    static BY_NAME: LazyLock<FxHashMap<&str, &str>> =
        LazyLock::new(|| TEXT.lines().filter_map(|line| line.split_once(' ')).collect());
    serde_json::from_str(BY_NAME.get(name)?).ok()
}

macro_rules! collect {
    ($generator:ident; $($group:ident :: $version:ident :: { $($kind:ident),* $(,)? })*) => {
        $($(let _ = $generator.subschema_for::<k8s_openapi::api::$group::$version::$kind>();)*)*
    };
}

fn collect() -> Map<String, Value> {
    let mut generator: SchemaGenerator = SchemaSettings::default().into_generator();
    collect! { generator;
        core::v1::{Namespace, Node, Pod, ConfigMap, Secret, ServiceAccount, Event, Binding, PodTemplate,
            ReplicationController, Service, Endpoints, PersistentVolume, PersistentVolumeClaim, LimitRange, ResourceQuota,
            ComponentStatus}
        admissionregistration::v1::{MutatingAdmissionPolicy, MutatingAdmissionPolicyBinding, MutatingWebhookConfiguration,
            ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding, ValidatingWebhookConfiguration}
        apps::v1::{Deployment, ReplicaSet, StatefulSet, DaemonSet, ControllerRevision}
        batch::v1::{Job, CronJob}
        coordination::v1::{Lease}
        discovery::v1::{EndpointSlice}
        events::v1::{Event}
        scheduling::v1::{PriorityClass}
        storage::v1::{StorageClass, CSINode, CSIDriver, VolumeAttachment, CSIStorageCapacity, VolumeAttributesClass}
        policy::v1::{Eviction, PodDisruptionBudget}
        rbac::v1::{Role, ClusterRole, RoleBinding, ClusterRoleBinding}
        certificates::v1::{CertificateSigningRequest, ClusterTrustBundle, PodCertificateRequest}
        storagemigration::v1::{StorageVersionMigration}
        flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration}
        networking::v1::{NetworkPolicy, Ingress, IngressClass, IPAddress, ServiceCIDR}
        resource::v1::{DeviceClass, DeviceTaintRule, ResourceClaim, ResourceClaimTemplate, ResourceSlice}
        node::v1::{RuntimeClass}
        autoscaling::v1::{HorizontalPodAutoscaler, Scale}
        autoscaling::v2::{HorizontalPodAutoscaler}
        authentication::v1::{TokenRequest, TokenReview, SelfSubjectReview}
        authorization::v1::{SubjectAccessReview, SelfSubjectAccessReview, SelfSubjectRulesReview, LocalSubjectAccessReview}
    }
    let _ = generator.subschema_for::<CustomResourceDefinition>();
    let _ = generator.subschema_for::<APIService>();
    generator.take_definitions(false)
}
