//! The fields of one version of an object, decoded once and on first use: a question looks at few objects of a list.
//!
//! An object that does not decode keeps only its metadata and conditions, and has an [`Content::error`] that `why` reports.

use std::sync::OnceLock;

use balsa_api::conditions::{self, Conditions};
use balsa_api::cursor::{find, list, text};
use balsa_api::decode::stored;
use balsa_api::duration::timestamp;
use balsa_api::meta::split_api_version;
use jiff::Timestamp;
use k8s_openapi::api::core::v1;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta, OwnerReference};
use k8s_openapi::kube_aggregator::pkg::apis;
use k8s_openapi::{Resource as _, api};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::gateway;

macro_rules! kinds {
    ($($root:ident::$group:ident::$version:ident::{$($kind:ident),+};)+) => {
        /// The built-in kinds that rules read the fields of. Each one adds its decoder to the compile time.
        #[derive(Debug, Clone)]
        pub enum Typed {
            $($($kind(Box<$root::$group::$version::$kind>),)+)+
            Other(Box<Other>),
        }

        impl Typed {
            /// Always from `&Value`: `balsa_api` has compiled the largest part, the pod's spec, for that deserializer.
            fn decode(kind: &str, json: &Value) -> serde_json::Result<Self> {
                // A custom kind may have the name of a built-in one.
                let is_in = |group| json["apiVersion"].as_str().is_none_or(|own| split_api_version(own).0 == group);
                Ok(match kind {
                    $($(stringify!($kind) if is_in($root::$group::$version::$kind::GROUP) => Self::$kind(Box::deserialize(json)?),)+)+
                    _ => other(json, ObjectMeta::deserialize(&json["metadata"])?),
                })
            }

            pub fn metadata(&self) -> &ObjectMeta {
                match self { $($(Self::$kind(one) => &one.metadata,)+)+ Self::Other(one) => &one.metadata }
            }
        }
    };
}

kinds! {
    api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
    api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
    api::autoscaling::v2::{HorizontalPodAutoscaler};
    api::batch::v1::{CronJob, Job};
    api::coordination::v1::{Lease};
    api::core::v1::{ConfigMap, Event, Namespace, Node, PersistentVolume, PersistentVolumeClaim, Pod};
    api::core::v1::{LimitRange, ReplicationController, ResourceQuota, Secret, Service};
    api::discovery::v1::{EndpointSlice};
    api::networking::v1::{Ingress, IngressClass, NetworkPolicy};
    api::policy::v1::{PodDisruptionBudget};
    api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
    api::storage::v1::{StorageClass};
    apis::apiregistration::v1::{APIService};
}

/// What custom resources commonly have. Their schemas are free, so a field of another type counts as absent.
#[derive(Debug, Clone)]
pub struct Other {
    metadata: ObjectMeta,
    pub replicas: Option<i32>,
    pub template: Option<v1::PodTemplateSpec>,
    pub gateway: Option<gateway::Spec>,
    /// Of a CustomResourceDefinition with several versions: the Service of its conversion webhook.
    pub conversion: Option<k8s_openapi::api::admissionregistration::v1::ServiceReference>,
    pub has_status: bool,
    pub phases: [String; 2],
    pub message: String,
    /// The highest of the status and its conditions.
    pub observed_generation: Option<i64>,
}

/// The Gateway API has conditions also for each parent of a route, and for each listener.
fn all_conditions(status: &Value) -> impl Iterator<Item = &Value> {
    let parts = list(status, "parents").iter().chain(list(status, "listeners"));
    std::iter::once(status).chain(parts).flat_map(|part| list(part, "conditions"))
}

fn other(json: &Value, metadata: ObjectMeta) -> Typed {
    let status = &json["status"];
    let observers = all_conditions(status).chain([status]);
    Typed::Other(Box::new(Other {
        metadata,
        replicas: Option::deserialize(find(json, "spec.replicas")).unwrap_or_default(),
        template: Option::deserialize(find(json, "spec.template")).unwrap_or_default(),
        gateway: Option::deserialize(&json["spec"]).unwrap_or_default(),
        conversion: Option::deserialize(find(json, "spec.conversion.webhook.clientConfig.service"))
            .unwrap_or_default()
            .filter(|_| list(json, "spec.versions").len() > 1),
        has_status: !status.is_null(),
        phases: ["phase", "state"].map(|field| text(status, field).to_owned()),
        message: text(status, "message").to_owned(),
        observed_generation: observers.filter_map(|one| one["observedGeneration"].as_i64()).max(),
    }))
}

/// A condition of any kind of object, built in or custom.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Condition {
    pub type_: String,
    pub status: String,
    pub reason: String,
    pub message: String,
    pub changed_us: Option<i64>,
}

fn condition(json: &Value) -> Condition {
    let field = |name: &str| json[name].as_str().unwrap_or_default();
    Condition {
        type_: field("type").to_owned(),
        status: field("status").to_owned(),
        reason: field("reason").to_owned(),
        message: field("message").to_owned(),
        changed_us: field("lastTransitionTime").parse().ok().map(Timestamp::as_microsecond),
    }
}

/// The API accepts times up to the end of the year 9999, and the types end a day earlier.
fn without_far_times(json: &Value) -> Value {
    match json {
        Value::Array(items) => items.iter().map(without_far_times).collect(),
        Value::Object(fields) => fields.iter().map(|(name, field)| (name, without_far_times(field))).collect(),
        Value::String(text) if timestamp(text) == Some(Timestamp::MAX) => Timestamp::MAX.to_string().into(),
        other => other.clone(),
    }
}

/// The JSON with the field sets of `managedFields` emptied. They are a third of a pod, and skipping is much cheaper than parsing.
fn without_field_sets(json: &[u8]) -> Vec<u8> {
    // As the API server writes it; JSON in another layout is left whole. It cannot occur in a string, where quotes are escaped.
    const START: &str = r#""fieldsType":"FieldsV1","fieldsV1":{"#;
    let Ok(mut rest) = str::from_utf8(json) else { return json.to_vec() };
    let mut kept = String::with_capacity(json.len());
    while let Some(position) = rest.find(START) {
        let (before, set) = rest.split_at(position + START.len() - "{".len());
        let mut values = serde_json::Deserializer::from_str(set).into_iter::<IgnoredAny>();
        let Some(Ok(_)) = values.next() else { break };
        kept.push_str(before);
        kept.push_str("{}");
        rest = &set[values.byte_offset()..];
    }
    kept.push_str(rest);
    kept.into_bytes()
}

#[derive(Debug, Clone)]
struct Decoded {
    typed: Typed,
    conditions: Vec<Condition>,
    error: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub struct Content {
    kind: String,
    unparsed: Box<[u8]>,
    json: OnceLock<Value>,
    decoded: OnceLock<Decoded>,
}

impl Conditions for Content {
    fn statuses(&self, kind: &str) -> impl Iterator<Item = &str> {
        self.conditions().iter().filter(move |one| one.type_ == kind).map(|one| one.status.as_str())
    }
}

impl Content {
    /// The kind is given, because the items of a list do not name theirs.
    pub fn new(kind: &str, json: Value) -> Self {
        Self { kind: kind.to_owned(), json: json.into(), ..Self::default() }
    }

    pub(crate) fn unparsed(kind: &str, json: &[u8]) -> Self {
        Self { kind: kind.to_owned(), unparsed: json.into(), ..Self::default() }
    }

    /// For diffs and kubectl's columns. Rules do not use it (`tests/src/rules_once.rs`).
    pub fn json(&self) -> &Value {
        self.json.get_or_init(|| stored::read(&self.unparsed).unwrap_or_default())
    }

    fn decoded(&self) -> &Decoded {
        let decode = |json: &Value| {
            let typed = Typed::decode(&self.kind, json).or_else(|_| Typed::decode(&self.kind, &without_far_times(json)));
            Decoded {
                error: typed.as_ref().err().map(ToString::to_string),
                typed: typed.unwrap_or_else(|_| other(json, ObjectMeta::deserialize(&json["metadata"]).unwrap_or_default())),
                conditions: all_conditions(&json["status"]).map(condition).collect(),
            }
        };
        self.decoded.get_or_init(|| {
            if let Some(json) = self.json.get() {
                return decode(json);
            }
            decode(&stored::read(&without_field_sets(&self.unparsed)).unwrap_or_default())
        })
    }

    pub fn typed(&self) -> &Typed {
        &self.decoded().typed
    }

    /// The managed fields with their field sets, which [`Self::typed`] may lack.
    pub fn field_sets(&self) -> Vec<ManagedFieldsEntry> {
        Vec::deserialize(&self.json()["metadata"]["managedFields"]).unwrap_or_default()
    }

    /// Why it does not decode.
    pub fn error(&self) -> Option<&str> {
        self.decoded().error.as_deref()
    }

    /// The same, but only if one of its fields has been read.
    pub fn error_so_far(&self) -> Option<&str> {
        self.decoded.get()?.error.as_deref()
    }

    pub fn conditions(&self) -> &[Condition] {
        &self.decoded().conditions
    }

    /// The condition of this type; an empty one if there is none.
    pub fn condition(&self, kind: &str) -> &Condition {
        static NONE: OnceLock<Condition> = OnceLock::new();
        self.conditions().iter().find(|one| one.type_ == kind).unwrap_or_else(|| NONE.get_or_init(Condition::default))
    }

    pub fn has_condition(&self, kind: &str) -> bool {
        self.condition(kind).status == "True"
    }

    pub fn is_ready(&self) -> bool {
        conditions::is_ready(self)
    }

    /// Whether it is a pod or a Job that will not run again.
    pub fn is_finished(&self) -> bool {
        get!(self, Pod).is_some_and(balsa_api::pod::is_terminal) || get!(self, Job).is_some_and(conditions::is_finished)
    }

    pub fn is_terminating(&self) -> bool {
        get!(self, metadata.deletion_timestamp).is_some()
    }

    pub fn is_headless(&self) -> bool {
        text!(self, Service.spec.cluster_ip) == "None"
    }

    pub fn controller(&self) -> Option<&OwnerReference> {
        balsa_api::owners::controller_of(self.typed().metadata())
    }

    pub fn phase(&self) -> &str {
        text!(self, [Pod, Namespace, PersistentVolume, PersistentVolumeClaim].status.phase)
    }

    pub fn node_name(&self) -> &str {
        text!(self, Pod.spec.node_name)
    }

    /// How many pods a workload's spec asks for.
    pub fn replicas(&self) -> Option<i64> {
        let built_in = get!(self, [Deployment, StatefulSet, ReplicaSet, ReplicationController].spec.replicas);
        built_in.or_else(|| get!(self, Other.replicas)).copied().map(i64::from)
    }

    /// The pod template of a workload.
    pub fn template(&self) -> Option<&v1::PodTemplateSpec> {
        get!(self, [Deployment, StatefulSet, DaemonSet, Job, ReplicaSet, ReplicationController].spec.template)
            .or_else(|| get!(self, CronJob.spec.job_template.spec.template))
            .or_else(|| get!(self, Other.template))
    }

    /// The statuses of a pod's init containers, then those of its containers.
    pub fn container_statuses(&self) -> impl Iterator<Item = &v1::ContainerStatus> {
        list!(self, Pod.status.init_container_statuses).iter().chain(list!(self, Pod.status.container_statuses))
    }

    /// The init containers of a pod, then its containers.
    pub fn containers(&self) -> impl Iterator<Item = &v1::Container> {
        list!(self, Pod.spec.init_containers).iter().chain(list!(self, Pod.spec.containers))
    }

    /// The volumes of a pod that a container mounts. Nodes do not set up the others.
    pub fn mounted_volumes(&self) -> Vec<&v1::Volume> {
        let mounts = Vec::from_iter(self.containers().flat_map(|container| list!(container.volume_mounts)));
        list!(self, Pod.spec.volumes).iter().filter(|volume| mounts.iter().any(|mount| mount.name == volume.name)).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn field_sets_are_parsed_only_on_request_and_text_that_looks_like_one_is_kept() {
        let entry = json!({"fieldsType": "FieldsV1", "fieldsV1": {"f:data": {"f:}": {}}}, "manager": "kubectl"});
        let data = json!({"copy": entry.to_string(), "fieldsType": "FieldsV1", "fieldsV1": "{}"});
        let object = json!({"metadata": {"managedFields": [entry, entry]}, "data": data});
        let content = Content::unparsed("ConfigMap", object.to_string().as_bytes());
        let emptied = json!({"fieldsType": "FieldsV1", "fieldsV1": {}, "manager": "kubectl"});
        assert_eq!(json!(list!(content, metadata.managed_fields)), json!([emptied, emptied]));
        assert_eq!(json!(map!(content, ConfigMap.data)), data);
        assert_eq!(json!(content.field_sets()), json!([entry, entry]));
    }
}
