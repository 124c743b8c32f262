//! How an object lies in the store: `balsa.api.v1.Object` with revision 0, whose body is JSON without resourceVersion,
//! followed by the id of the write.

use std::collections::BTreeMap;

use balsa_api::decode::stored;
use balsa_proto::api;
use bytes::Bytes;
use prost::Message as _;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

/// A value that is not an envelope with JSON in it.
#[derive(Debug, thiserror::Error)]
#[error("a stored object cannot be read: {0}")]
pub struct Malformed(String);

const VERSION: &str = "resourceVersion";

/// Makes the values of two writes differ, as the API server's `Store::put` requires. To a reader of `Object` it is an unknown field.
#[derive(prost::Message)]
struct WriteId {
    #[prost(fixed64, tag = "100")]
    random: u64,
}

/// Encodes an object for one write to the store.
pub fn encode(group: &str, version: &str, kind: &str, namespace: &str, name: &str, object: &Value) -> Bytes {
    wrap(group, version, kind, namespace, name, &Unversioned::of(object))
}

/// As [`encode`], for an object that is text already.
pub fn wrap(group: &str, version: &str, kind: &str, namespace: &str, name: &str, body: &Unversioned) -> Bytes {
    let envelope = api::Object {
        group: group.to_owned(),
        version: version.to_owned(),
        kind: kind.to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        revision: 0,
        body: body.text.clone(),
    };
    let id = WriteId { random: balsa_chance::random() }.encode_to_vec();
    let mut value = Vec::with_capacity(envelope.encoded_len() + id.len());
    // Fails only where a buffer cannot grow.
    envelope.encode(&mut value).ok();
    value.extend(id);
    value.into()
}

/// The JSON of an object without its resourceVersion, which the store gives it.
#[derive(Clone)]
pub struct Unversioned {
    text: Bytes,
    /// The end of the metadata's members that sort before the resourceVersion.
    gap: Option<usize>,
}

impl Unversioned {
    /// Serializes `object`.
    pub fn of(object: &Value) -> Self {
        let Value::Object(members) = object else { return Self { text: object.to_string().into(), gap: None } };
        let (mut text, mut gap) = (Vec::with_capacity(8 << 10), None);
        text.push(b'{');
        for (key, value) in members {
            let Some(metadata) = value.as_object().filter(|_| key == "metadata") else {
                write_member(&mut text, key, value);
                continue;
            };
            write_key(&mut text, key);
            text.push(b'{');
            gap = Some(text.len());
            for (key, value) in metadata.iter().filter(|(key, _)| *key != VERSION) {
                write_member(&mut text, key, value);
                if key.as_str() < VERSION {
                    gap = Some(text.len());
                }
            }
            text.push(b'}');
        }
        text.push(b'}');
        Self { text: text.into(), gap }
    }

    /// The text of the object after [`set_revision`].
    pub fn at(&self, revision: u64) -> Bytes {
        let Some((before, after)) = self.gap.map(|gap| self.text.split_at(gap)) else { return self.text.clone() };
        let mut text = Vec::with_capacity(self.text.len() + 64);
        text.extend(before);
        write_member(&mut text, VERSION, &revision.to_string().into());
        text.extend(after.starts_with(b"\"").then_some(b','));
        text.extend(after);
        text.into()
    }
}

fn write_key(text: &mut Vec<u8>, key: &str) {
    text.extend((!text.ends_with(b"{")).then_some(b','));
    // Writing JSON into a vector cannot fail.
    serde_json::to_writer(&mut *text, key).ok();
    text.push(b':');
}

fn write_member(text: &mut Vec<u8>, key: &str, value: &Value) {
    write_key(text, key);
    serde_json::to_writer(text, value).ok();
}

/// Decodes what the store holds and adds its revision as resourceVersion.
pub fn decode(value: Bytes, revision: u64) -> Result<Value, Malformed> {
    let envelope = api::Object::decode(value).map_err(malformed)?;
    let mut object = stored::read(&envelope.body).map_err(malformed)?;
    set_revision(&mut object, revision);
    Ok(object)
}

fn malformed(error: impl std::fmt::Display) -> Malformed {
    Malformed(error.to_string())
}

/// The only list that a field selector reads.
const SELECTED_LIST: &str = "podIPs";

/// The members of a JSON object, not parsed further.
type Members<'a> = BTreeMap<String, &'a RawValue>;

/// The text of what [`decode`] returns, and an outline for selectors: the object without the lists directly in its metadata, spec
/// and status. Those are most of an object, and are copied without being parsed.
pub fn outline(value: Bytes, revision: u64) -> Result<(Bytes, Value), Malformed> {
    let body = api::Object::decode(value).map_err(malformed)?.body;
    outline_of_json(&body, revision)
}

/// As [`outline`], for an object without its envelope.
pub fn outline_of_json(body: &[u8], revision: u64) -> Result<(Bytes, Value), Malformed> {
    let read = || {
        let mut members: Members<'_> = stored::parse(body)?;
        let (version, mut outline, mut metadata) = (to_raw_value(&revision.to_string())?, serde_json::Map::new(), None);
        for (name, text) in &members {
            if !matches!(name.as_str(), "metadata" | "spec" | "status") || !text.get().starts_with('{') {
                outline.insert(name.clone(), stored::read(text.get().as_bytes())?);
                continue;
            }
            let mut inner: Members<'_> = serde_json::from_str(text.get())?;
            if name == "metadata" {
                inner.insert(VERSION.to_owned(), &version);
                metadata = Some(to_raw_value(&inner)?);
            }
            let kept = inner.into_iter().filter(|(name, text)| name == SELECTED_LIST || !text.get().starts_with('['));
            let parsed = kept.map(|(name, text)| Ok((name, stored::read(text.get().as_bytes())?)));
            outline.insert(name.clone(), Value::Object(parsed.collect::<serde_json::Result<_>>()?));
        }
        members.extend(metadata.as_deref().map(|text| ("metadata".to_owned(), text)));
        let mut json = Vec::with_capacity(body.len() + r#""resourceVersion":,"#.len() + version.get().len());
        serde_json::to_writer(&mut json, &members).map(|()| (json.into(), Value::Object(outline)))
    };
    read().map_err(malformed)
}

/// Writes metadata.resourceVersion.
pub fn set_revision(object: &mut Value, revision: u64) {
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.insert(VERSION.to_owned(), Value::String(revision.to_string()));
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

    #[test]
    fn the_revision_goes_into_the_text_as_into_the_value() {
        let keys = ["a\"{", "name", VERSION, "selfLink", "uid"];
        let subsets = (0..32).map(|bits| (0..5).filter(|at| bits >> at & 1 == 1).map(|at| (keys[at], "{")).collect::<Value>());
        let objects = subsets.map(|metadata| json!({"data": {"metadata": {}}, "metadata": metadata, "spec": {}}));
        for mut object in objects.chain([json!({}), json!([1]), json!({"metadata": 1}), json!({"metadata": {"labels": {}}})]) {
            let text = Unversioned::of(&object).at(7);
            set_revision(&mut object, 7);
            assert_eq!(text, object.to_string());
        }
    }

    #[test]
    fn an_outline_comes_with_the_text_of_the_decoded_object() {
        let pod = serde_json::json!({
            "metadata": {"name": "a", "uid": "u", "labels": {"x": "y"}, "finalizers": ["f"]},
            "spec": {"nodeName": "n", "containers": [{"name": "c"}]}, "status": {"podIPs": [{"ip": "::1"}], "conditions": []},
        });
        let odd = serde_json::json!({"metadata": {}, "spec": [1.5, null], "a\"\n": {"metadata": {}}});
        let read = |object: &Value| {
            let stored = encode("", "v1", "Pod", "", "a", object);
            let (json, outline) = outline(stored.clone(), 7).unwrap();
            assert_eq!(json, decode(stored, 7).unwrap().to_string());
            outline
        };
        assert_eq!(read(&odd)["spec"], odd["spec"]);
        let expected = serde_json::json!({
            "metadata": {"name": "a", "uid": "u", "labels": {"x": "y"}, "resourceVersion": "7"},
            "spec": {"nodeName": "n"}, "status": {"podIPs": [{"ip": "::1"}]},
        });
        assert_eq!(read(&pod), expected);
    }
}
