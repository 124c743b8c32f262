//! An API object: its kind, the fields by which it is found, and its content.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::content::Content;
use crate::name::Resource;

pub type Labels = BTreeMap<String, String>;

#[derive(Debug, Clone)]
pub struct Object {
    pub resource: Arc<Resource>,
    /// It is the last state of an object that no longer exists.
    pub is_deleted: bool,
    head: Head,
    content: Content,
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
    /// JSON, so that one malformed object does not fail its whole list. Decoding its content reports it.
    labels: Value,
    #[serde(skip)]
    decoded_labels: OnceLock<Labels>,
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
    type Target = Content;

    fn deref(&self) -> &Content {
        &self.content
    }
}

impl Object {
    pub fn new(resource: Arc<Resource>, json: Value) -> Self {
        let head = Head::deserialize(&json).unwrap_or_default();
        Self { content: Content::new(&resource.id, json), resource, is_deleted: false, head }
    }

    pub fn parse(resource: Arc<Resource>, json: &[u8]) -> serde_json::Result<Self> {
        Ok(Self {
            content: Content::unparsed(&resource.id, json),
            resource,
            is_deleted: false,
            head: serde_json::from_slice(json)?,
        })
    }

    /// The items of an API server's list.
    pub fn parse_list(resource: &Arc<Resource>, list: &str) -> serde_json::Result<Vec<Self>> {
        // Serde gives an item's text or its fields, but not both in one pass. So this steps through the array itself.
        let items = list.split_once(r#""items":"#).and_then(|(_, rest)| rest.trim_start().strip_prefix('['));
        let Some(mut rest) = items else { return serde_json::from_str(list).map(|IgnoredAny| Vec::new()) };
        let mut objects = Vec::new();
        while !rest.trim_start().starts_with(']') {
            let mut heads = serde_json::Deserializer::from_str(rest).into_iter();
            let head = heads.next().ok_or_else(|| serde_json::Error::custom("the list is cut off"))??;
            let (item, after) = rest.split_at(heads.byte_offset());
            let content = Content::unparsed(&resource.id, item.as_bytes());
            objects.push(Self { resource: resource.clone(), is_deleted: false, head, content });
            rest = after.trim_start().trim_start_matches(',');
        }
        Ok(objects)
    }

    /// The last state of an object that no longer exists.
    pub fn deleted(resource: Arc<Resource>, last: &Content) -> Self {
        Self { is_deleted: true, ..Self::new(resource, last.json().clone()) }
    }

    pub fn labels(&self) -> &Labels {
        self.head.metadata.decoded_labels.get_or_init(|| Labels::deserialize(&self.head.metadata.labels).unwrap_or_default())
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
        time!(self, metadata.creation_timestamp).unwrap_or(0)
    }

    pub fn reference(&self) -> Reference {
        Reference { kind: self.resource.singular.clone(), namespace: self.namespace().to_owned(), name: self.name().to_owned() }
    }

    /// The arguments that name it for kubectl: `pod web -n shop`.
    pub fn arguments(&self) -> String {
        if self.resource.is_namespaced { format!("{self} -n {}", self.namespace()) } else { self.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::name::Catalog;

    #[test]
    fn a_list_gives_its_items_and_one_that_is_cut_off_is_an_error() {
        let catalog = Catalog::new(&[]);
        let parse = |list: &str| Object::parse_list(catalog.by_id("ConfigMap").expect("a kind"), list);
        let item = |name| json!({"metadata": {"name": name}, "data": {"items": "],"}});
        let list = json!({"apiVersion": "v1", "items": [item("a"), item("b")], "kind": "ConfigMapList"});
        for text in [format!("{list}"), format!("{list:#}")] {
            let objects = parse(&text).expect("a list");
            assert_eq!(Vec::from_iter(objects.iter().map(Object::name)), ["a", "b"]);
            assert_eq!(*objects[1].json(), item("b"));
            for end in 0..=text.rfind(']').expect("an array") {
                assert!(parse(&text[..end]).is_err(), "{}", &text[..end]);
            }
        }
        for empty in ["{}", r#"{"items":null}"#, r#"{"items": [ ]}"#] {
            assert!(parse(empty).expect("a list").is_empty());
        }
    }
}
