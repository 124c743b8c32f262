//! From a value to protobuf, byte for byte as Kubernetes' own servers write it: fields by number, plain fields even when
//! they are zero, maps by key.
//!
//! Messages are written from their end, so that each length is known when its turn comes. A field whose value has
//! another type than the table says (nothing that was checked has one) is written as if it were absent.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint, encoded_len_varint};
use serde_json::{Map, Value};

use super::MAGIC;
use crate::cursor::is_same_key;
use crate::meta::split_api_version;
use crate::time::Time;
use crate::schema::{Field, Instead, Message, Schema, Type, schema};

/// An encoded object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Encoded {
    /// The whole body: envelope and message.
    pub body: Bytes,
    /// Where the message begins in it.
    start: usize,
}

impl Encoded {
    /// The message without its envelope: an item of a list.
    pub fn message(&self) -> &[u8] {
        &self.body[self.start..self.body.len() - ENVELOPE_FOOT.len()]
    }

    /// The same object with this resourceVersion. `None` if it does not begin with an ObjectMeta.
    pub fn at(&self, revision: u64) -> Option<Self> {
        const RESOURCE_VERSION: u32 = 6;
        let (type_meta, _) = split_field(&self.body[MAGIC.len()..], 1)?;
        let (metadata, after_metadata) = split_field(self.message(), 1)?;
        // The fields up to it are strings, which are written even if they are empty.
        let mut from_version = metadata;
        for number in 1..RESOURCE_VERSION {
            (_, from_version) = split_field(from_version, number)?;
        }
        let (_, after_version) = split_field(from_version, RESOURCE_VERSION)?;

        let mut out = Backwards::with_room(self.body.len() + 32);
        out.put(ENVELOPE_FOOT);
        out.put(after_metadata);
        let metadata_end = out.len();
        out.put(after_version);
        out.text(RESOURCE_VERSION, &revision.to_string());
        out.put(&metadata[..metadata.len() - from_version.len()]);
        out.close(1, metadata_end);
        let from_message = out.len();
        out.close(2, ENVELOPE_FOOT.len());
        out.bytes(1, type_meta);
        out.put(MAGIC);
        Some(Self { start: out.len() - from_message, body: out.finish().into() })
    }
}

/// The content of the first field and the bytes after it, if it is a string or message with this number.
fn split_field(mut bytes: &[u8], number: u32) -> Option<(&[u8], &[u8])> {
    if decode_varint(&mut bytes).ok()? != u64::from(number) << 3 | BYTES {
        return None;
    }
    let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
    bytes.split_at_checked(length)
}

/// Behind an envelope's message: no content encoding, no content type.
const ENVELOPE_FOOT: &[u8] = &[0x1a, 0, 0x22, 0];

/// Encodes an object that says its type. `None`: that type has no form in protobuf.
pub fn encode(object: &Value) -> Option<Encoded> {
    let text = |key: &str| object.get(key).and_then(Value::as_str).unwrap_or_default();
    let (api_version, kind) = (text("apiVersion"), text("kind"));
    // Cells of tables are any JSON.
    if kind == "Table" {
        return None;
    }
    let (group, version) = split_api_version(api_version);
    let message = schema().of_kind(group, version, kind)?;
    let mut out = Backwards::with_room(2 << 10);
    out.put(ENVELOPE_FOOT);
    Encoder { schema: schema() }.message(message, object.as_object()?, &mut out);
    let size = out.len() - ENVELOPE_FOOT.len();
    out.envelope_head(api_version, kind, size);
    let start = out.len() - ENVELOPE_FOOT.len() - size;
    Some(Encoded { body: out.finish().into(), start })
}

/// The beginning and the end of a list whose items are encoded already and are preceded by their `item_head`.
/// `size`: of all items with their heads.
pub fn encode_list(api_version: &str, kind: &str, metadata: &Value, size: usize) -> (Vec<u8>, &'static [u8]) {
    let mut out = Backwards::default();
    if let (Some(message), Some(metadata)) = (schema().named("meta/v1.ListMeta"), metadata.as_object()) {
        Encoder { schema: schema() }.message(message, metadata, &mut out);
    }
    out.close(1, 0);
    out.envelope_head(api_version, kind, out.len() + size);
    (out.finish(), ENVELOPE_FOOT)
}

/// What stands before an item of a list.
pub fn item_head(size: usize) -> Vec<u8> {
    let mut out = Backwards::default();
    out.varint(size as u64);
    out.key(2, BYTES);
    out.finish()
}

/// Bytes that an item of a list takes with its `item_head`.
pub fn item_size(size: usize) -> usize {
    1 + encoded_len_varint(size as u64) + size
}

/// A frame of a watch: its length in four bytes, then the event around an object in its envelope.
pub fn encode_event(r#type: &str, object: &[u8]) -> Vec<u8> {
    let mut out = Backwards::default();
    out.bytes(1, object);
    out.close(2, 0);
    out.text(1, r#type);
    let size = u32::try_from(out.len()).unwrap_or(u32::MAX);
    out.put(&size.to_be_bytes());
    out.finish()
}

const VARINT: u64 = 0;
const FIXED64: u64 = 1;
const BYTES: u64 = 2;

/// Bytes that are written from their end.
#[derive(Default)]
struct Backwards {
    bytes: Vec<u8>,
    /// Where the written part begins.
    start: usize,
}

impl Backwards {
    fn with_room(room: usize) -> Self {
        Self { bytes: vec![0; room], start: room }
    }

    fn len(&self) -> usize {
        self.bytes.len() - self.start
    }

    fn put(&mut self, piece: &[u8]) {
        if piece.len() > self.start {
            let room = (self.bytes.len() + piece.len()).max(256);
            let mut bytes = vec![0; room + self.len()];
            bytes[room..].copy_from_slice(&self.bytes[self.start..]);
            (self.bytes, self.start) = (bytes, room);
        }
        let end = self.start;
        self.start -= piece.len();
        self.bytes[self.start..end].copy_from_slice(piece);
    }

    fn varint(&mut self, value: u64) {
        if value < 0x80 && self.start > 0 {
            self.start -= 1;
            self.bytes[self.start] = value as u8;
            return;
        }
        let mut bytes = [0u8; 10];
        encode_varint(value, &mut &mut bytes[..]);
        self.put(&bytes[..encoded_len_varint(value)]);
    }

    fn key(&mut self, number: u32, wire: u64) {
        self.varint(u64::from(number) << 3 | wire);
    }

    fn number(&mut self, number: u32, value: u64) {
        self.varint(value);
        self.key(number, VARINT);
    }

    fn bytes(&mut self, number: u32, content: &[u8]) {
        self.put(content);
        self.varint(content.len() as u64);
        self.key(number, BYTES);
    }

    fn text(&mut self, number: u32, content: &str) {
        self.bytes(number, content.as_bytes());
    }

    /// Makes a field of what was written since there were `end` bytes.
    fn close(&mut self, number: u32, end: usize) {
        self.varint((self.len() - end) as u64);
        self.key(number, BYTES);
    }

    /// What stands before the message of an envelope.
    fn envelope_head(&mut self, api_version: &str, kind: &str, size: usize) {
        self.varint(size as u64);
        self.key(2, BYTES);
        let end = self.len();
        self.text(2, kind);
        self.text(1, api_version);
        self.close(1, end);
        self.put(MAGIC);
    }

    fn finish(self) -> Vec<u8> {
        self.bytes[self.start..].to_vec()
    }
}

struct Encoder {
    schema: &'static Schema,
}

impl Encoder {
    fn message(&self, message: &Message, map: &Map<String, Value>, out: &mut Backwards) {
        // Most fields are absent. A scan rejects nearly every member by its length, while the map would compare bytes.
        let members = Vec::from_iter(map.iter().map(|(name, value)| (name.as_str(), value)));
        for field in message.fields.iter().rev().filter(|field| field.number != 0) {
            if let (true, Type::Message(index)) = (field.inline, &field.r#type) {
                let end = out.len();
                self.message(self.schema.get(*index), map, out);
                out.close(field.number, end);
                continue;
            }
            let member = members.iter().find(|(name, _)| is_same_key(name, field.json));
            self.field(field, member.map_or(&Value::Null, |(_, value)| value), out);
        }
    }

    fn field(&self, field: &Field, value: &Value, out: &mut Backwards) {
        match (&field.r#type, value) {
            (Type::List { item, wrapped: false }, Value::Array(items)) => {
                items.iter().rev().for_each(|each| self.value(field.number, item, each, out));
            }
            (Type::Map(item), Value::Object(map)) => {
                for (key, value) in map.iter().rev() {
                    let end = out.len();
                    self.value(2, item, value, out);
                    out.text(1, key);
                    out.close(field.number, end);
                }
            }
            // What Go holds as a slice, a map or a pointer is nil, and nil is not written.
            (Type::List { .. } | Type::Map(_) | Type::Bytes, Value::Null) => {}
            (_, Value::Null) if field.pointer => {}
            (r#type, value) => self.value(field.number, r#type, value, out),
        }
    }

    /// One value as a field. `Null` is Go's zero value.
    fn value(&self, number: u32, r#type: &Type, value: &Value, out: &mut Backwards) {
        let end = out.len();
        match r#type {
            Type::Bool => return out.number(number, value.as_bool().unwrap_or_default().into()),
            Type::Int { .. } => return out.number(number, whole(value)),
            Type::Float => {
                out.put(&value.as_f64().unwrap_or_default().to_bits().to_le_bytes());
                return out.key(number, FIXED64);
            }
            Type::String(_) => return out.text(number, value.as_str().unwrap_or_default()),
            Type::Bytes => return out.bytes(number, &STANDARD.decode(value.as_str().unwrap_or_default()).unwrap_or_default()),
            Type::Quantity => match value {
                Value::String(text) => out.text(1, text),
                Value::Number(number) => out.text(1, &number.to_string()),
                _ => out.text(1, "0"),
            },
            Type::IntOrString => {
                let text = value.as_str();
                out.text(3, text.unwrap_or_default());
                out.number(2, whole(value));
                out.number(1, text.is_some().into());
            }
            Type::Time => time(value, false, out),
            Type::MicroTime => time(value, true, out),
            Type::Duration => {
                let nanoseconds = value.as_str().and_then(balsa_cel::parse_duration).unwrap_or_default();
                out.number(1, nanoseconds.cast_unsigned());
            }
            Type::Raw | Type::Fields if value.is_null() => {}
            Type::Raw | Type::Fields => out.bytes(1, &serde_json::to_vec(value).unwrap_or_default()),
            Type::Message(index) => self.inner(*index, value, out),
            Type::MessageOr(instead, index) => self.message_or(*instead, *index, value, out),
            Type::List { item, .. } => {
                value.as_array().into_iter().flatten().rev().for_each(|each| self.value(1, item, each, out));
            }
            // Maps of maps are in no type.
            Type::Map(_) => return,
        }
        out.close(number, end);
    }

    fn inner(&self, index: usize, value: &Value, out: &mut Backwards) {
        let empty = Map::new();
        self.message(self.schema.get(index), value.as_object().unwrap_or(&empty), out);
    }

    /// A message, or what stands in its place: the wrappers of apiextensions' `JSONSchemaPropsOr…`.
    fn message_or(&self, instead: Instead, index: usize, value: &Value, out: &mut Backwards) {
        let end = out.len();
        match (instead, value) {
            (Instead::Flag, Value::Object(_)) => {
                self.inner(index, value, out);
                out.close(2, end);
                out.number(1, 1);
            }
            (Instead::Flag, _) => out.number(1, value.as_bool().unwrap_or_default().into()),
            (_, Value::Object(_)) => {
                self.inner(index, value, out);
                out.close(1, end);
            }
            (Instead::Texts, _) => {
                let texts = value.as_array().into_iter().flatten().rev();
                texts.for_each(|text| out.text(2, text.as_str().unwrap_or_default()));
            }
            (Instead::Messages, _) => {
                for item in value.as_array().into_iter().flatten().rev() {
                    let end = out.len();
                    self.inner(index, item, out);
                    out.close(2, end);
                }
            }
        }
    }
}

/// A whole number as its varint: negative ones as 64 bits, whatever their own width.
fn whole(value: &Value) -> u64 {
    value.as_u64().or_else(|| value.as_i64().map(i64::cast_unsigned)).unwrap_or_default()
}

/// A point in time. None at all is an empty message.
fn time(value: &Value, micro: bool, out: &mut Backwards) {
    let Some(time) = value.as_str().and_then(|text| text.parse::<Time>().ok()) else { return };
    // Protobuf counts the fraction forward, also before 1970.
    let seconds = i64::try_from(time.as_nanosecond().div_euclid(1_000_000_000)).unwrap_or_default();
    let nanoseconds = i64::from(time.utc().subsec_nanosecond());
    let fraction = if micro { nanoseconds / 1000 * 1000 } else { 0 };
    out.number(2, fraction.cast_unsigned());
    out.number(1, seconds.cast_unsigned());
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::decode;
    use super::*;

    fn round(object: Value) {
        let encoded = encode(&object).expect("a built-in type");
        assert_eq!(decode(&encoded.body).expect("decodes"), object);
    }

    #[test]
    fn a_revision_goes_into_the_bytes_as_into_the_value() {
        for kind in crate::kinds::all().iter().filter(|kind| kind.verbs().contains(&"watch")) {
            // The lengths of metadata and message pass 127, and then take another byte.
            for length in 0..130 {
                let metadata = serde_json::json!({"name": "n".repeat(length), "uid": "u", "labels": {"a": "b"}});
                let mut object = serde_json::json!({"metadata": metadata});
                kind.check(&mut object).expect("an object of its kind");
                let unversioned = encode(&object).expect("a built-in kind");
                for revision in [7, u64::MAX] {
                    object["metadata"]["resourceVersion"] = revision.to_string().into();
                    assert_eq!(unversioned.at(revision), encode(&object), "{object}");
                }
            }
        }
    }

    #[test]
    fn what_is_encoded_is_decoded_again() {
        round(json!({"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "a", "creationTimestamp": "2026-01-02T03:04:05Z", "labels": {"x": "", "y": "z"}, "generation": 3,
                "managedFields": [{"manager": "m", "operation": "Update", "fieldsV1": {"f:spec": {}}}]},
            "spec": {"containers": [{"name": "c", "image": "i", "resources": {"limits": {"cpu": "100m"}},
                "env": [{"name": "E", "value": "x".repeat(300)}],
                "livenessProbe": {"httpGet": {"port": "http"}}, "readinessProbe": {"tcpSocket": {"port": 80}}}],
                "volumes": [{"name": "v", "secret": {"secretName": "s", "defaultMode": 420}}],
                "hostNetwork": true, "terminationGracePeriodSeconds": 0},
            "status": {}}));
        round(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "data": {"a": "AP8=", "b": ""}, "type": "Opaque"}));
        round(json!({"apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Failure", "reason": "NotFound", "code": 404}));
        let schema = json!({"type": "object", "properties": {
            "m": {"type": "object", "additionalProperties": {"type": "integer", "minimum": -1.5}},
            "o": {"type": "object", "additionalProperties": true},
            "l": {"type": "array", "items": {"type": "string"}, "default": ["x", null]}}});
        let encoded = encode(&json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "spec": {"versions": [{"name": "v1", "schema": {"openAPIV3Schema": schema}}]}})).expect("built in");
        assert_eq!(decode(&encoded.body).expect("decodes")["spec"]["versions"][0]["schema"]["openAPIV3Schema"], schema);
    }

    #[test]
    fn what_has_no_form_in_protobuf() {
        for (version, kind) in [("example.com/v1", "Pod"), ("meta.k8s.io/v1", "Table"), ("", "")] {
            assert_eq!(encode(&json!({"apiVersion": version, "kind": kind})), None, "{version} {kind}");
        }
    }

    #[test]
    fn lists_are_put_together() {
        let maps = [json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}),
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "b"}, "data": {"k": "v".repeat(200)}})];
        let metadata = json!({"resourceVersion": "7", "remainingItemCount": 2});
        let mut items = Vec::new();
        for map in &maps {
            let encoded = encode(map).expect("built in");
            items.extend(item_head(encoded.message().len()));
            items.extend_from_slice(encoded.message());
            assert_eq!(item_size(encoded.message().len()), item_head(encoded.message().len()).len() + encoded.message().len());
        }
        let (head, foot) = encode_list("v1", "ConfigMapList", &metadata, items.len());
        let whole = encode(&json!({"apiVersion": "v1", "kind": "ConfigMapList", "metadata": metadata, "items": maps})).expect("built in");
        assert_eq!([head, items, foot.to_vec()].concat(), whole.body);
    }

    #[test]
    fn events_are_framed() {
        let frame = encode_event("ADDED", b"k8s\0");
        let event = [&[10, 5][..], b"ADDED", &[18, 6, 10, 4], b"k8s\0"].concat();
        assert_eq!(frame, [&15u32.to_be_bytes()[..], &event].concat());
    }

    /// Against the bytes that Kubernetes' own types give. `cargo balsa test` sets `BALSA_TESTDATA` to `testdata/HEAD` of the
    /// Go module k8s.io/api.
    #[balsa_mark::mark(core)]
    #[test]
    fn byte_for_byte() {
        let Ok(folder) = std::env::var("BALSA_TESTDATA") else {
            return balsa_skip::skip("BALSA_TESTDATA does not name the test data of the Go module k8s.io/api");
        };
        let (mut same, mut different) = (0, Vec::new());
        for entry in std::fs::read_dir(folder).expect("the folder").flatten() {
            let path = entry.path();
            let Ok(json) = std::fs::read(path.with_extension("json")) else { continue };
            if path.extension().is_none_or(|extension| extension != "pb") {
                continue;
            }
            let object: Value = serde_json::from_slice(&json).expect("json");
            let Some(encoded) = encode(&object) else { continue };
            if encoded.body == std::fs::read(&path).expect("bytes") {
                same += 1;
            } else {
                different.push(path.file_name().map(|name| name.to_string_lossy().into_owned()));
            }
        }
        assert!(different.is_empty() && same > 50, "{same} are the same, these are not: {different:#?}");
    }
}
