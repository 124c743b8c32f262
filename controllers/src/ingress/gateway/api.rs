//! The fields of the Gateway API that Balsa reads. The CustomResourceDefinitions have validated them and filled in defaults.

use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_api::classes::GATEWAY_CONTROLLER;
use balsa_client::DynamicObject;
use k8s_openapi::api::core::v1::{Namespace, ObjectReference, Secret, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::common::Key;

pub const GROUP: &str = "gateway.networking.k8s.io";
pub const ROUTES: [&str; 2] = ["HTTPRoute", "GRPCRoute"];
/// The kinds that are watched.
pub const KINDS: [&str; 7] =
    ["GatewayClass", "Gateway", "ListenerSet", ROUTES[0], ROUTES[1], "ReferenceGrant", "BackendTLSPolicy"];

/// Why a condition is false.
#[derive(Debug, Clone)]
pub struct Problem {
    pub reason: &'static str,
    pub message: String,
}

pub fn problem(reason: &'static str, message: impl Into<String>) -> Problem {
    Problem { reason, message: message.into() }
}

pub struct Object<Spec> {
    pub kind: &'static str,
    pub key: Key,
    pub spec: Spec,
    pub whole: Arc<DynamicObject>,
}

impl<Spec> Object<Spec> {
    pub fn status(&self) -> &Value {
        &self.whole.value["status"]
    }

    /// For an event about it.
    pub fn reference(&self) -> ObjectReference {
        ObjectReference {
            api_version: self.whole.value["apiVersion"].as_str().map(str::to_owned),
            kind: Some(self.kind.to_owned()),
            namespace: Some(self.key.namespace.clone()),
            name: Some(self.key.name.clone()),
            uid: self.whole.metadata.uid.clone(),
            ..ObjectReference::default()
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Class {
    pub controller_name: String,
    pub parameters_ref: Option<Reference>,
}

/// What has listeners: a Gateway or a ListenerSet.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Parent {
    pub listeners: Vec<Listener>,
    /// Only a ListenerSet has this field, and only a Gateway the following ones.
    pub parent_ref: Reference,
    pub gateway_class_name: String,
    pub addresses: Vec<Address>,
    pub infrastructure: Infrastructure,
    pub allowed_listeners: Option<Allowed>,
    pub tls: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Address {
    pub r#type: String,
    pub value: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Infrastructure {
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    pub parameters_ref: Option<Reference>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Listener {
    pub name: String,
    pub hostname: String,
    pub port: u16,
    pub protocol: String,
    pub tls: Tls,
    pub allowed_routes: Allowed,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Tls {
    pub certificate_refs: Vec<Reference>,
    pub options: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Allowed {
    pub namespaces: Namespaces,
    pub kinds: Vec<Reference>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Namespaces {
    pub from: Option<String>,
    pub selector: Option<LabelSelector>,
}

/// Any of the API's references; each sort has some of the fields.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Reference {
    pub group: String,
    pub kind: String,
    pub namespace: Option<String>,
    pub name: String,
    pub section_name: Option<String>,
    pub port: Option<u16>,
}

impl Reference {
    pub fn is(&self, group: &str, kind: &str) -> bool {
        self.group == group && self.kind == kind
    }

    /// What it names, as a part of the object `from`.
    pub fn key(&self, from: &Key) -> Key {
        Key::new(self.namespace.as_ref().unwrap_or(&from.namespace), &self.name)
    }

    pub fn names(&self, from: &Key, parent: &Object<Parent>) -> bool {
        self.is(GROUP, parent.kind) && self.key(from) == parent.key
    }
}

/// An HTTPRoute or a GRPCRoute.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Route {
    pub parent_refs: Vec<Reference>,
    pub hostnames: Vec<String>,
    /// Read later, so that a value of a newer API version ends in the route's status.
    pub rules: Vec<Value>,
}

#[derive(Deserialize)]
pub struct Grant {
    from: Vec<Reference>,
    to: Vec<Reference>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Policy {
    pub target_refs: Vec<Reference>,
}

/// An object as it was read, and a merge patch for its status.
pub type StatusPatch = (Arc<DynamicObject>, Value);

/// What the decisions depend on. Lists have the oldest object first, and include the objects of other controllers.
#[derive(Default)]
pub struct Observed {
    pub classes: Vec<Object<Class>>,
    pub gateways: Vec<Object<Parent>>,
    pub sets: Vec<Object<Parent>>,
    pub routes: Vec<Object<Route>>,
    pub grants: Vec<Object<Grant>>,
    pub tls_policies: Vec<Object<Policy>>,
    pub namespaces: Vec<Arc<Namespace>>,
    pub services: BTreeMap<Key, Arc<Service>>,
    pub secrets: BTreeMap<Key, Arc<Secret>>,
}

fn of_kinds<Spec: DeserializeOwned>(all: &[Arc<DynamicObject>], kinds: &[&'static str]) -> Vec<Object<Spec>> {
    let read = |whole: &Arc<DynamicObject>| {
        let kind = *kinds.iter().find(|kind| whole.value["kind"] == **kind)?;
        let key = Key::of(&whole.metadata);
        let spec = Spec::deserialize(&whole.value["spec"]);
        let spec = spec.inspect_err(|error| tracing::warn!(kind, %key, %error, "cannot read the spec, skipping")).ok()?;
        Some(Object { kind, key, spec, whole: whole.clone() })
    };
    all.iter().filter_map(read).collect()
}

impl Observed {
    /// From objects of the [`KINDS`].
    pub fn new(mut all: Vec<Arc<DynamicObject>>) -> Self {
        all.retain(|object| object.metadata.deletion_timestamp.is_none());
        all.sort_by_cached_key(|object| (object.metadata.creation_timestamp.clone(), Key::of(&object.metadata)));
        Self {
            classes: of_kinds(&all, &["GatewayClass"]),
            gateways: of_kinds(&all, &["Gateway"]),
            sets: of_kinds(&all, &["ListenerSet"]),
            routes: of_kinds(&all, &ROUTES),
            grants: of_kinds(&all, &["ReferenceGrant"]),
            tls_policies: of_kinds(&all, &["BackendTLSPolicy"]),
            ..Self::default()
        }
    }

    pub fn class(&self, name: &str) -> Option<&Class> {
        self.classes.iter().find(|class| class.key.name == name).map(|class| &class.spec)
    }

    /// The Gateways that Balsa serves.
    pub fn ours(&self) -> impl Iterator<Item = &Object<Parent>> {
        self.gateways.iter().filter(|own| {
            self.class(&own.spec.gateway_class_name).is_some_and(|class| class.controller_name == GATEWAY_CONTROLLER)
        })
    }

    /// What a reference names, if it is in the same namespace or a ReferenceGrant permits it.
    pub fn permitted<Spec>(&self, from: &Object<Spec>, to: &Reference) -> Result<Key, Problem> {
        let key = to.key(&from.key);
        let grants = |grant: &Object<Grant>| {
            grant.key.namespace == key.namespace
                && grant
                    .spec
                    .from
                    .iter()
                    .any(|own| own.is(GROUP, from.kind) && own.namespace.as_ref() == Some(&from.key.namespace))
                && grant.spec.to.iter().any(|own| own.is(&to.group, &to.kind) && (own.name.is_empty() || own.name == to.name))
        };
        if key.namespace == from.key.namespace || self.grants.iter().any(grants) {
            return Ok(key);
        }
        let text = format!("no ReferenceGrant lets {}s in {} use the {} {key}", from.kind, from.key.namespace, to.kind);
        Err(problem("RefNotPermitted", text))
    }
}
