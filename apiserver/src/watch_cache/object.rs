//! An object as the cache holds it: encoded once, with what selectors ask of it beside the bytes.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use balsa_api::decode::lean::without_managed_fields;
use balsa_api::decode::stored;
use balsa_api::kind::Kind;
use balsa_api::protobuf::{self, Encoded};
use balsa_process::lock::Mutex;
use bytes::Bytes;
use serde_json::Value;

use crate::storage::{Entry, StoreError, envelope, faces};
use crate::value;

/// One object at one revision. Its bytes are shared by every reader.
#[derive(Debug)]
pub struct Object {
    /// Empty for cluster-scoped kinds.
    pub namespace: String,
    /// metadata.name
    pub name: String,
    /// metadata.resourceVersion
    pub revision: u64,
    /// The object as JSON, resourceVersion included.
    pub json: Bytes,
    /// metadata.labels
    pub labels: BTreeMap<String, String>,
    /// What field selectors may ask, in the order of the kind's `selectable_fields`.
    pub fields: Vec<String>,
    /// Of a custom resource as it is stored: how versions show it, by their serials.
    shown: Mutex<Vec<(u64, Arc<Object>)>>,
    protobuf: OnceLock<Option<Encoded>>,
    decoded: OnceLock<Arc<Value>>,
}

/// Versions of one object that are kept beside it.
const SHOWN: usize = 4;

/// Copied to its exact size: the encoder's buffer grows by doubling.
fn encoded(value: &Value) -> Bytes {
    Bytes::copy_from_slice(&serde_json::to_vec(value).unwrap_or_default())
}

fn labels_of(labels: Option<&serde_json::Map<String, Value>>) -> BTreeMap<String, String> {
    let text = |(key, value): (&String, &Value)| (key.clone(), value.as_str().unwrap_or_default().to_owned());
    labels.into_iter().flatten().map(text).collect()
}

impl Object {
    /// From a decoded object that carries its resourceVersion.
    pub fn from_value(kind: &dyn Kind, value: &Value, revision: u64) -> Self {
        Self::new(Some(kind), encoded(value), value, revision)
    }

    fn new(kind: Option<&dyn Kind>, json: Bytes, outline: &Value, revision: u64) -> Self {
        let fields = |kind: &dyn Kind| kind.selectable_fields().iter().map(|field| kind.selectable(outline, field)).collect();
        Self {
            namespace: value::namespace(outline).to_owned(),
            name: value::name(outline).to_owned(),
            revision,
            json,
            labels: labels_of(outline["metadata"]["labels"].as_object()),
            fields: kind.map(fields).unwrap_or_default(),
            shown: Mutex::default(),
            protobuf: OnceLock::new(),
            decoded: OnceLock::new(),
        }
    }

    /// Names, labels and fields of an object that has neither a revision nor a text yet.
    pub fn for_selectors(kind: Option<&dyn Kind>, value: &Value) -> Self {
        Self::new(kind, Bytes::new(), value, 0)
    }

    /// For an answer only: selectors find neither labels nor fields in it.
    pub fn answer(namespace: &str, name: &str, revision: u64, json: Bytes, protobuf: Option<Encoded>) -> Self {
        let protobuf = if protobuf.is_some() { OnceLock::from(protobuf) } else { OnceLock::new() };
        Self { namespace: namespace.to_owned(), name: name.to_owned(), protobuf, ..Self::new(None, json, &Value::Null, revision) }
    }

    /// From what the store holds.
    pub fn from_entry(kind: &dyn Kind, entry: &Entry) -> Result<Self, StoreError> {
        if faces::is_converted(kind) {
            let value = faces::from_stored(kind, envelope::decode(entry.value.clone(), entry.revision)?);
            return Ok(Self::from_value(kind, &value, entry.revision));
        }
        let (json, outline) = envelope::outline(entry.value.clone(), entry.revision)?;
        Ok(Self::new(Some(kind), json, &outline, entry.revision))
    }

    /// A custom resource's object as the store holds it, in whatever version that is.
    pub fn as_stored(entry: &Entry) -> Result<Self, StoreError> {
        let (json, outline) = envelope::outline(entry.value.clone(), entry.revision)?;
        Ok(Self::new(None, json, &outline, entry.revision))
    }

    /// How the version with this serial shows it, if that is known.
    pub fn shown(&self, serial: u64) -> Option<Arc<Self>> {
        self.shown.lock().iter().find(|(known, _)| *known == serial).map(|(_, object)| object.clone())
    }

    /// Remembers how a version shows it.
    pub fn remember(&self, serial: u64, mut object: Self) -> Arc<Self> {
        if object.json == self.json {
            object.json = self.json.clone();
        }
        let object = Arc::new(object);
        let mut shown = self.shown.lock();
        if shown.len() >= SHOWN {
            shown.remove(0);
        }
        shown.push((serial, object.clone()));
        object
    }

    /// The object in protobuf, encoded when it is first asked for. `None`: custom resources have no such form.
    pub fn protobuf(&self) -> Option<&Encoded> {
        self.protobuf.get_or_init(|| protobuf::encode(&self.value())).as_ref()
    }

    /// The object decoded once and kept, at several times the size of its text: for the few that many writes look at.
    pub fn shared_value(&self) -> Arc<Value> {
        self.decoded.get_or_init(|| Arc::new(self.value())).clone()
    }

    /// The object decoded.
    pub fn value(&self) -> Value {
        stored::read(&self.json).unwrap_or_default()
    }

    /// The same without its managed fields, which take up to half of the time.
    pub fn lean_value(&self) -> Value {
        stored::read(&without_managed_fields(&self.json)).unwrap_or_default()
    }

    /// The same state under another revision: what a deletion or the leaving of a selection shows.
    pub fn at(&self, revision: u64) -> Self {
        Self {
            namespace: self.namespace.clone(),
            name: self.name.clone(),
            revision,
            json: envelope::outline_of_json(&self.json, revision).map_or_else(|_| self.json.clone(), |(json, _)| json),
            labels: self.labels.clone(),
            fields: self.fields.clone(),
            shown: Mutex::default(),
            protobuf: OnceLock::new(),
            decoded: OnceLock::new(),
        }
    }

    /// A value that a field selector asks for.
    pub fn field(&self, kind: &dyn Kind, field: &str) -> &str {
        match field {
            "metadata.name" => &self.name,
            "metadata.namespace" => &self.namespace,
            other => kind
                .selectable_fields()
                .iter()
                .position(|known| *known == other)
                .and_then(|index| self.fields.get(index))
                .map_or("", String::as_str),
        }
    }

    #[cfg(test)]
    pub(crate) fn for_test(namespace: &str, name: &str, revision: u64) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            revision,
            json: Bytes::from(format!(r#"{{"metadata":{{"name":"{name}","resourceVersion":"{revision}"}}}}"#)),
            labels: BTreeMap::new(),
            fields: Vec::new(),
            shown: Mutex::default(),
            protobuf: OnceLock::new(),
            decoded: OnceLock::new(),
        }
    }
}
