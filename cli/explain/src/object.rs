//! An API object as JSON, with its kind. A missing field reads as empty.

use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use balsa_api::cursor::{find, list, text};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::name::Resource;

#[derive(Debug, Clone)]
pub struct Object {
    pub resource: Arc<Resource>,
    /// It is the last state of an object that no longer exists.
    pub is_deleted: bool,
    head: Head,
    /// Parsed into `json` on first use: a question looks at few objects of a list.
    unparsed: Box<[u8]>,
    json: OnceLock<Value>,
}

/// The fields by which objects are found.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Head {
    metadata: Metadata,
    involved_object: Value,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    name: Option<String>,
    namespace: Option<String>,
    uid: Option<String>,
    labels: Value,
    owner_references: Option<Vec<Owner>>,
}

#[derive(Debug, Clone, Deserialize)]
struct Owner {
    uid: Option<String>,
}

/// Names an object, which need not exist.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Reference {
    /// The singular, as in kubectl.
    pub kind: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    pub name: String,
}

/// `pod default/web`
impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, namespace, name } = self;
        if namespace.is_empty() { write!(f, "{kind} {name}") } else { write!(f, "{kind} {namespace}/{name}") }
    }
}

/// `pod web`
impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.resource.singular, self.name())
    }
}

impl Deref for Object {
    type Target = Value;

    fn deref(&self) -> &Value {
        self.json()
    }
}

impl Object {
    pub fn new(resource: Arc<Resource>, json: Value) -> Self {
        let head = Head::deserialize(&json).unwrap_or_default();
        Self { resource, is_deleted: false, head, unparsed: Box::default(), json: json.into() }
    }

    pub fn parse(resource: Arc<Resource>, json: &[u8]) -> serde_json::Result<Self> {
        Ok(Self {
            resource,
            is_deleted: false,
            head: serde_json::from_slice(json)?,
            unparsed: json.into(),
            json: OnceLock::new(),
        })
    }

    /// The items of an API server's list.
    pub fn parse_list(resource: &Arc<Resource>, list: &str) -> serde_json::Result<Vec<Self>> {
        #[derive(Deserialize)]
        struct List<'a> {
            #[serde(borrow)]
            items: Option<Vec<&'a RawValue>>,
        }
        let items = serde_json::from_str::<List<'_>>(list)?.items.into_iter().flatten();
        items.map(|item| Self::parse(resource.clone(), item.get().as_bytes())).collect()
    }

    /// The last state of an object that no longer exists.
    pub fn deleted(resource: Arc<Resource>, json: Value) -> Self {
        Self { is_deleted: true, ..Self::new(resource, json) }
    }

    pub fn json(&self) -> &Value {
        self.json.get_or_init(|| serde_json::from_slice(&self.unparsed).unwrap_or_default())
    }

    pub fn labels(&self) -> &Value {
        &self.head.metadata.labels
    }

    /// The uids of its owners; for an Event, that of its object.
    pub fn owner_uids(&self) -> impl Iterator<Item = &str> {
        let owners = self.head.metadata.owner_references.iter().flatten().filter_map(|owner| owner.uid.as_deref());
        owners.chain(self.head.involved_object["uid"].as_str())
    }

    /// [`Resource::id`]
    pub fn kind(&self) -> &str {
        self.resource.id.as_str()
    }

    pub fn name(&self) -> &str {
        self.head.metadata.name.as_deref().unwrap_or_default()
    }

    pub fn namespace(&self) -> &str {
        self.head.metadata.namespace.as_deref().unwrap_or_default()
    }

    pub fn uid(&self) -> &str {
        self.head.metadata.uid.as_deref().unwrap_or_default()
    }

    pub fn created_us(&self) -> i64 {
        self.time("metadata.creationTimestamp").unwrap_or(0)
    }

    pub fn reference(&self) -> Reference {
        Reference { kind: self.resource.singular.clone(), namespace: self.namespace().to_owned(), name: self.name().to_owned() }
    }

    /// The arguments that name it for kubectl: `pod web -n shop`.
    pub fn arguments(&self) -> String {
        if self.resource.is_namespaced { format!("{self} -n {}", self.namespace()) } else { self.to_string() }
    }
}

/// Reads fields by paths such as `status.phase`.
pub trait Fields {
    fn at(&self, path: &str) -> &Value;
    fn text(&self, path: &str) -> &str;
    fn list(&self, path: &str) -> &[Value];

    fn number(&self, path: &str) -> i64 {
        self.at(path).as_i64().unwrap_or(0)
    }

    /// Unix time in microseconds.
    fn time(&self, path: &str) -> Option<i64> {
        self.text(path).parse().ok().map(Timestamp::as_microsecond)
    }

    /// The strings of a list.
    fn texts(&self, path: &str) -> Vec<&str> {
        self.list(path).iter().filter_map(Value::as_str).collect()
    }

    /// A string or a number without quotes, such as a port.
    fn scalar(&self, path: &str) -> String {
        match self.at(path) {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        }
    }

    /// The condition of this type; null if there is none.
    fn condition(&self, kind: &str) -> &Value {
        self.list("status.conditions").iter().find(|one| one["type"] == kind).unwrap_or(&Value::Null)
    }

    fn has_condition(&self, kind: &str) -> bool {
        self.condition(kind)["status"] == "True"
    }

    fn is_terminating(&self) -> bool {
        !self.text("metadata.deletionTimestamp").is_empty()
    }

    /// The statuses of a pod's init containers, then those of its containers.
    fn container_statuses(&self) -> impl Iterator<Item = &Value> {
        self.list("status.initContainerStatuses").iter().chain(self.list("status.containerStatuses"))
    }

    /// The init containers of a pod, then its containers.
    fn containers(&self) -> impl Iterator<Item = &Value> {
        self.list("spec.initContainers").iter().chain(self.list("spec.containers"))
    }

    /// The volumes of a pod that a container mounts. Nodes do not set up the others.
    fn mounted_volumes(&self) -> Vec<&Value> {
        let mounts: Vec<&Value> = self.containers().flat_map(|container| container.list("volumeMounts")).collect();
        self.list("spec.volumes").iter().filter(|volume| mounts.iter().any(|mount| mount["name"] == volume["name"])).collect()
    }
}

impl Fields for Value {
    fn at(&self, path: &str) -> &Value {
        find(self, path)
    }

    fn text(&self, path: &str) -> &str {
        text(self, path)
    }

    fn list(&self, path: &str) -> &[Value] {
        list(self, path)
    }
}
