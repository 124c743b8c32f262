//! The facts about Kubernetes' built-in types that everything type-driven reads: checking, protobuf, patches, managed
//! fields. The table is `data/types.txt`, derived from the Go types by `tests/peers/follow`.
//!
//! What is *not* here: rules about values (those are in `kinds`).

pub mod check;
pub mod gates;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use rustc_hash::FxHashMap;

static TABLE: &str = include_str!("../../data/types.txt");

/// The type of a field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Type {
    /// Text; the Go name of the type, such as `v1.Protocol`.
    String(&'static str),
    /// `true` or `false`.
    Bool,
    /// A whole number of so many bits; signed unless said.
    Int {
        /// 32 or 64.
        bits: u8,
        /// No negative numbers.
        unsigned: bool,
    },
    /// A floating-point number.
    Float,
    /// Base64 in JSON.
    Bytes,
    /// `100m`, `1Gi`
    Quantity,
    /// A number or text (`25%`).
    IntOrString,
    /// RFC 3339, whole seconds.
    Time,
    /// RFC 3339, microseconds.
    MicroTime,
    /// Go's duration text.
    Duration,
    /// Anything: a whole object of any kind.
    Raw,
    /// The field set of a managed-fields entry.
    Fields,
    /// Another message of the table.
    Message(usize),
    /// A message of the table, or something simpler in its place.
    MessageOr(Instead, usize),
    /// A list. `wrapped`: a message of its own in protobuf (a named list).
    List {
        /// The items' type.
        item: Box<Type>,
        /// In protobuf: inside a message, as its field 1.
        wrapped: bool,
    },
    /// A map with text keys.
    Map(Box<Type>),
}

impl Type {
    /// The index of its message, or of its items' message.
    pub fn message(&self) -> Option<usize> {
        match self {
            Self::Message(index) => Some(*index),
            Self::List { item, .. } | Self::Map(item) => item.message(),
            _ => None,
        }
    }
}

/// What may stand in the place of a message. In protobuf each is a wrapper: (message, the other), a flag first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Instead {
    /// A list of such messages.
    Messages,
    /// True or false.
    Flag,
    /// A list of texts.
    Texts,
}

/// How a list is merged by server-side apply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListType {
    /// Replaced as a whole.
    Atomic,
    /// Scalars, each owned by itself.
    Set,
    /// Items found by these keys.
    Map(Vec<&'static str>),
}

/// One field of a message.
#[derive(Debug, Clone)]
pub struct Field {
    /// Its JSON name; empty where it is inlined.
    pub json: &'static str,
    /// Its protobuf number; 0: not in protobuf.
    pub number: u32,
    /// Its type.
    pub r#type: Type,
    /// Absent and zero are different.
    pub pointer: bool,
    /// Left out of JSON when empty.
    pub omit_empty: bool,
    /// Has to be there, as OpenAPI documents say it.
    pub required: bool,
    /// Left out of JSON when it is a zero struct.
    pub omit_zero: bool,
    /// Its fields stand in the JSON of the message around it.
    pub inline: bool,
    /// Strategic merge patch merges it (lists) instead of replacing.
    pub merge: bool,
    /// Strategic merge patch may name the keys to keep.
    pub retain_keys: bool,
    /// The key that strategic merge patch finds list items by.
    pub merge_key: Option<&'static str>,
    /// How server-side apply merges the list, where said.
    pub list_type: Option<ListType>,
    /// Server-side apply takes the map or struct as one value.
    pub atomic: bool,
    /// Server-side apply takes the struct field by field, although its type is taken as one value elsewhere.
    pub granular: bool,
    /// Its feature gate, if Kubernetes disables that by default.
    pub gate: Option<&'static str>,
}

/// A struct type.
#[derive(Debug)]
pub struct Message {
    /// `core/v1.Pod`
    pub name: &'static str,
    /// Its fields as they stand in protobuf, by number.
    pub fields: Vec<Field>,
    /// The same as they stand in JSON (inlined messages opened up).
    pub json: FxHashMap<&'static str, Field>,
    /// Server-side apply takes it as one value.
    pub atomic: bool,
    /// The fields that Go writes even if they were never set, with their values.
    zeros: std::sync::OnceLock<serde_json::Map<String, serde_json::Value>>,
}

impl Message {
    /// `v1.Pod`, as Go names the type.
    pub fn go_name(&self) -> &'static str {
        self.name.rsplit_once('/').map_or(self.name, |(_, short)| short)
    }

    /// `Pod`
    pub fn short_name(&self) -> &'static str {
        self.name.rsplit_once('.').map_or(self.name, |(_, short)| short)
    }
}

/// All types.
#[derive(Debug)]
pub struct Schema {
    messages: Vec<Message>,
    by_name: FxHashMap<&'static str, usize>,
    enums: BTreeMap<&'static str, Vec<&'static str>>,
}

/// The table, parsed once.
pub fn schema() -> &'static Schema {
    static SCHEMA: OnceLock<Schema> = OnceLock::new();
    SCHEMA.get_or_init(|| Schema::parse(TABLE))
}

/// The folder that a group's types stand in: `apps`, `core`, `rbac`.
fn folder(group: &str) -> &str {
    match group {
        "" => "core",
        "rbac.authorization.k8s.io" => "rbac",
        "flowcontrol.apiserver.k8s.io" => "flowcontrol",
        // Groups of custom resources (`apps.example.com`) are none of these.
        _ => group.strip_suffix(".k8s.io").unwrap_or(group),
    }
}

impl Schema {
    /// A message by number.
    pub fn get(&self, index: usize) -> &Message {
        &self.messages[index]
    }

    /// A message by its name, such as `meta/v1.ObjectMeta`.
    pub fn named(&self, name: &str) -> Option<&Message> {
        self.by_name.get(name).map(|index| &self.messages[*index])
    }

    /// The message of a kind. Kinds of `meta/v1` (such as `DeleteOptions`) are found in every group.
    pub fn of_kind(&self, group: &str, version: &str, kind: &str) -> Option<&Message> {
        let own = [folder(group), "/", version, ".", kind].concat();
        self.named(&own).or_else(|| {
            let meta = matches!(
                kind,
                "DeleteOptions" | "Status" | "ListOptions" | "GetOptions" | "CreateOptions" | "UpdateOptions" | "PatchOptions"
                    | "APIResourceList" | "APIGroup" | "APIGroupList" | "APIVersions" | "Table" | "PartialObjectMetadata"
            );
            meta.then(|| self.named(&format!("meta/v1.{kind}"))).flatten()
        })
    }

    /// The values of a text type (`v1.Protocol`), where it has a fixed set of them.
    pub fn values(&self, go_type: &str) -> Option<&[&'static str]> {
        self.enums.get(go_type).map(Vec::as_slice)
    }

    /// What Go calls the type: `[]v1.Container`, `int32`.
    pub fn go_type(&self, r#type: &Type) -> String {
        match r#type {
            Type::String(name) => (*name).to_owned(),
            Type::Bool => "bool".to_owned(),
            Type::Int { bits, unsigned } => format!("{}int{bits}", if *unsigned { "u" } else { "" }),
            Type::Float => "float64".to_owned(),
            Type::Bytes => "[]uint8".to_owned(),
            Type::Quantity => "resource.Quantity".to_owned(),
            Type::IntOrString => "intstr.IntOrString".to_owned(),
            Type::Time => "v1.Time".to_owned(),
            Type::MicroTime => "v1.MicroTime".to_owned(),
            Type::Duration => "v1.Duration".to_owned(),
            Type::Raw => "runtime.RawExtension".to_owned(),
            Type::Fields => "v1.FieldsV1".to_owned(),
            Type::Message(index) => self.get(*index).go_name().to_owned(),
            Type::MessageOr(instead, index) => {
                let or = match instead {
                    Instead::Messages => "OrArray",
                    Instead::Flag => "OrBool",
                    Instead::Texts => "OrStringArray",
                };
                format!("{}{or}", self.get(*index).go_name())
            }
            Type::List { item, .. } => format!("[]{}", self.go_type(item)),
            Type::Map(value) => format!("map[string]{}", self.go_type(value)),
        }
    }

    fn parse(table: &'static str) -> Self {
        let mut by_name = FxHashMap::default();
        for (index, line) in table.lines().filter(|line| line.starts_with("T ")).enumerate() {
            let name = line[2..].split(' ').next().unwrap_or_default();
            by_name.insert(name, index);
        }
        let mut messages: Vec<Message> = Vec::with_capacity(by_name.len());
        let mut enums = BTreeMap::new();
        for line in table.lines() {
            if let Some((name, values)) = line.strip_prefix("E ").and_then(|line| line.split_once('=')) {
                enums.insert(name, values.split('|').collect());
            } else if let Some(head) = line.strip_prefix("T ") {
                let (name, mark) = head.split_once(' ').unwrap_or((head, ""));
                let (fields, json, zeros) = Default::default();
                messages.push(Message { name, fields, json, atomic: mark == "atomic", zeros });
            } else if let (Some(message), Some(field)) = (messages.last_mut(), parse_field(line, &by_name)) {
                message.fields.push(field);
            }
        }
        for message in &mut messages {
            message.fields.sort_by_key(|field| field.number);
        }
        let opened: Vec<_> = (0..messages.len()).map(|index| open(&messages, index)).collect();
        for (message, json) in messages.iter_mut().zip(opened) {
            message.json = json;
        }
        Self { messages, by_name, enums }
    }
}

fn open(messages: &[Message], index: usize) -> FxHashMap<&'static str, Field> {
    let mut out = FxHashMap::default();
    for field in &messages[index].fields {
        match (&field.r#type, field.inline) {
            (Type::Message(inner), true) => {
                for (name, field) in open(messages, *inner) {
                    out.entry(name).or_insert(field);
                }
            }
            _ => {
                out.insert(field.json, field.clone());
            }
        }
    }
    out
}

fn parse_type(text: &'static str, by_name: &FxHashMap<&'static str, usize>) -> Option<(Type, bool)> {
    if let Some(rest) = text.strip_prefix('*') {
        return parse_type(rest, by_name).map(|(r#type, _)| (r#type, true));
    }
    let parsed = if let Some(name) = text.strip_prefix('@') {
        Type::Message(*by_name.get(name)?)
    } else if let Some(rest) = text.strip_prefix("schemaor:") {
        let instead = match rest {
            "array" => Instead::Messages,
            "bool" => Instead::Flag,
            _ => Instead::Texts,
        };
        Type::MessageOr(instead, *by_name.get("apiextensions/v1.JSONSchemaProps")?)
    } else if let Some(rest) = text.strip_prefix("[]") {
        Type::List { item: Box::new(parse_type(rest, by_name)?.0), wrapped: false }
    } else if let Some(rest) = text.strip_prefix("wrap:[]") {
        Type::List { item: Box::new(parse_type(rest, by_name)?.0), wrapped: true }
    } else if let Some(rest) = text.strip_prefix("map:") {
        Type::Map(Box::new(parse_type(rest, by_name)?.0))
    } else {
        let (base, name) = text.split_once('#').unwrap_or((text, text));
        match base {
            "string" => Type::String(name),
            "bool" => Type::Bool,
            "int32" => Type::Int { bits: 32, unsigned: false },
            "uint32" => Type::Int { bits: 32, unsigned: true },
            "int64" | "int" => Type::Int { bits: 64, unsigned: false },
            "uint64" => Type::Int { bits: 64, unsigned: true },
            "float64" => Type::Float,
            "bytes" => Type::Bytes,
            "quantity" => Type::Quantity,
            "intstr" => Type::IntOrString,
            "time" => Type::Time,
            "microtime" => Type::MicroTime,
            "duration" => Type::Duration,
            "raw" => Type::Raw,
            "fields" => Type::Fields,
            _ => return None,
        }
    };
    Some((parsed, false))
}

fn parse_field(line: &'static str, by_name: &FxHashMap<&'static str, usize>) -> Option<Field> {
    let mut parts = line.splitn(4, '|');
    let (json, number, text, flags) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    let (r#type, pointer) = parse_type(text, by_name)?;
    let mut field = Field {
        json,
        number: number.parse().ok()?,
        r#type,
        pointer,
        omit_empty: false,
        required: false,
        omit_zero: false,
        inline: false,
        merge: false,
        retain_keys: false,
        merge_key: None,
        list_type: None,
        atomic: false,
        granular: false,
        gate: None,
    };
    let has = |wanted: &str| flags.split(';').any(|flag| flag == wanted);
    field.required = has("r") || !has("o") && !has("n") && !has("i");
    for flag in flags.split(';') {
        match flag.split_once(':').unwrap_or((flag, "")) {
            ("o", _) => field.omit_empty = true,
            ("z", _) => field.omit_zero = true,
            ("i", _) => field.inline = true,
            ("p", strategies) => {
                field.merge = strategies.split(',').any(|strategy| strategy == "merge");
                field.retain_keys = strategies.split(',').any(|strategy| strategy == "retainKeys");
            }
            ("g", gate) => field.gate = Some(gate),
            ("k", key) => field.merge_key = Some(key),
            ("l", "atomic") => field.list_type = Some(ListType::Atomic),
            ("l", "set") => field.list_type = Some(ListType::Set),
            ("l", keys) => {
                let keys = keys.strip_prefix("map:").unwrap_or(keys);
                field.list_type = Some(ListType::Map(keys.split(',').collect()));
            }
            ("m" | "s", "atomic") => field.atomic = true,
            ("s", "granular") => field.granular = true,
            _ => {}
        }
    }
    Some(field)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_is_read_whole() {
        let lines = TABLE.lines().filter(|line| line.contains('|') && !line.starts_with("E ")).count();
        let fields: usize = schema().messages.iter().map(|message| message.fields.len()).sum();
        assert_eq!(fields, lines);
        let volume = schema().named("core/v1.Volume").expect("Volume");
        assert!(volume.json.contains_key("hostPath") && volume.json.contains_key("name"));
        let container = schema().named("core/v1.Container").expect("Container");
        assert_eq!(container.json["ports"].merge_key, Some("containerPort"));
        assert_eq!(container.json["ports"].list_type, Some(ListType::Map(vec!["containerPort", "protocol"])));
        assert!(schema().of_kind("rbac.authorization.k8s.io", "v1", "Role").is_some());
    }
}
