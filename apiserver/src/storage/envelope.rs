//! How an object lies in the store: `balsa.api.v1.Object` with revision 0, whose body is JSON without resourceVersion,
//! followed by the id of the write.

use balsa_proto::api;
use bytes::Bytes;
use prost::Message as _;
use serde::{Serialize, Serializer};
use serde_json::Value;

use super::StoreError;

/// Makes the values of two writes differ, as [`super::Store::put`] requires. To a reader of `Object` it is an unknown field.
#[derive(prost::Message)]
struct WriteId {
    #[prost(fixed64, tag = "100")]
    random: u64,
}

/// Encodes an object for one write to the store.
pub fn encode(group: &str, version: &str, kind: &str, namespace: &str, name: &str, object: &Value) -> Bytes {
    let body = serde_json::to_vec(&Unversioned(object)).unwrap_or_default();
    let envelope = api::Object {
        group: group.to_owned(),
        version: version.to_owned(),
        kind: kind.to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        revision: 0,
        body: body.into(),
    };
    let id = WriteId { random: rand::random() }.encode_to_vec();
    let mut value = Vec::with_capacity(envelope.encoded_len() + id.len());
    // Fails only where a buffer cannot grow.
    envelope.encode(&mut value).ok();
    value.extend(id);
    value.into()
}

/// An object without its resourceVersion, which the store gives it.
struct Unversioned<'a>(&'a Value);

impl Serialize for Unversioned<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Object(members) => serializer.collect_map(members.iter().map(|(key, value)| (key, Member { key, value }))),
            other => other.serialize(serializer),
        }
    }
}

struct Member<'a> {
    key: &'a str,
    value: &'a Value,
}

impl Serialize for Member<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.value {
            Value::Object(metadata) if self.key == "metadata" => {
                serializer.collect_map(metadata.iter().filter(|(key, _)| *key != "resourceVersion"))
            }
            other => other.serialize(serializer),
        }
    }
}

/// Decodes what the store holds and adds its revision as resourceVersion.
pub fn decode(value: Bytes, revision: u64) -> Result<Value, StoreError> {
    let malformed = |what: String| StoreError::Refused(format!("a stored object cannot be read: {what}"));
    let envelope = api::Object::decode(value).map_err(|error| malformed(error.to_string()))?;
    let mut object: Value = serde_json::from_slice(&envelope.body).map_err(|error| malformed(error.to_string()))?;
    set_revision(&mut object, revision);
    Ok(object)
}

/// Writes metadata.resourceVersion.
pub fn set_revision(object: &mut Value, revision: u64) {
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.insert("resourceVersion".to_owned(), Value::String(revision.to_string()));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_revision_is_the_stores() {
        let object = json!({"kind": "K", "metadata": {"name": "a", "resourceVersion": "7"}, "spec": {"metadata": {"resourceVersion": "8"}}});
        let stored = encode("g", "v1", "K", "", "a", &object);
        let body = api::Object::decode(stored.clone()).unwrap().body;
        let expected = json!({"kind": "K", "metadata": {"name": "a"}, "spec": {"metadata": {"resourceVersion": "8"}}});
        assert_eq!(serde_json::from_slice::<Value>(&body).unwrap(), expected);
        assert_ne!(encode("g", "v1", "K", "", "a", &object), stored, "two writes of one object");
        assert_eq!(decode(stored, 7).unwrap(), object);
    }
}
