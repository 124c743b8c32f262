//! Objects with extreme values, made from a sample and the table of types. Pure.

use balsa_api::schema::{Message, Type, schema};
use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};

/// Types that many kinds share. Their fields are all tried in a pod, and elsewhere by chance. So are those of a
/// schema within a schema.
const SHARED: [&str; 2] = ["core/v1.PodTemplateSpec", "meta/v1.ObjectMeta"];
const CHANCE_IF_SHARED: f64 = 0.02;

const TIMES: [&str; 4] = ["0001-01-01T00:00:01Z", "1969-12-31T23:59:59Z", "9999-12-30T00:00:00Z", "9999-12-31T23:59:59Z"];

/// The values to try for a type, the largest last. Empty if it is no number, quantity, duration or time.
pub fn extremes(r#type: &Type) -> Vec<Value> {
    match r#type {
        Type::Int { bits: 32, .. } => vec![json!(i32::MIN), json!(-1), json!(0), json!(i32::MAX)],
        // Twelve nines are a usual "never": too many for a calendar, but not for 64 bits.
        Type::Int { .. } => vec![json!(i64::MIN), json!(-1), json!(0), json!(999_999_999_999_i64), json!(i64::MAX)],
        Type::Float => vec![json!(f64::MIN), json!(f64::MIN_POSITIVE), json!(f64::MAX)],
        Type::IntOrString => {
            vec![json!(i32::MIN), json!("0%"), json!("9223372036854775807%"), json!("2147483647%"), json!(i32::MAX)]
        }
        Type::Quantity => ["-9223372036854775808", "0", "1n", "1e400", "8Ei", "9223372036854775807"].map(Value::from).into(),
        Type::Duration => ["-2562047h", "1ns", "2562047h"].map(Value::from).into(),
        Type::Time => TIMES.map(Value::from).into(),
        Type::MicroTime => TIMES.map(|time| time.replace('Z', ".999999Z").into()).into(),
        _ => Vec::new(),
    }
}

/// One value in one field.
#[derive(Debug, Clone)]
pub struct Case {
    /// A JSON pointer.
    pub path: String,
    pub value: Value,
    /// Whether no other case of this field has a larger value.
    pub is_largest: bool,
    is_shared: bool,
    /// What to put at each path on the way, the outermost first, if the object has nothing there.
    parents: Vec<(String, Value)>,
}

impl Case {
    pub fn is_of_status(&self) -> bool {
        self.path.starts_with("/status/")
    }

    /// Whether a run with this generator tries it, for a sample of this kind.
    pub fn is_drawn(&self, kind: &str, random: &mut StdRng) -> bool {
        !self.is_shared || kind == "Pod" || random.random_bool(CHANCE_IF_SHARED)
    }

    pub fn put_into(&self, object: &mut Value) {
        for (path, empty) in &self.parents {
            if object.pointer(path).is_none_or(Value::is_null) {
                set(object, path, empty.clone());
            }
        }
        set(object, &self.path, self.value.clone());
    }
}

fn set(object: &mut Value, path: &str, value: Value) {
    let (parent, last) = path.rsplit_once('/').expect("a JSON pointer");
    match object.pointer_mut(parent).expect("parents come first") {
        Value::Array(items) => match items.get_mut(last.parse::<usize>().expect("an index")) {
            Some(item) => *item = value,
            None => items.push(value),
        },
        members => members[last.replace("~1", "/")] = value,
    }
}

/// Every extreme in every field of the type, whether the sample has that field or not.
pub fn of(sample: &Value, message: &'static Message) -> Vec<Case> {
    let mut walk = Walk { sample, open: Vec::new(), parents: Vec::new(), cases: Vec::new() };
    walk.message("", message);
    walk.cases
}

struct Walk<'a> {
    sample: &'a Value,
    /// The messages around the present path.
    open: Vec<&'static str>,
    parents: Vec<(String, Value)>,
    cases: Vec<Case>,
}

impl Walk<'_> {
    fn message(&mut self, path: &str, message: &'static Message) {
        // A schema holds schemas. Follow that only as far as the sample does.
        if self.open.contains(&message.name) && self.sample.pointer(path).is_none() {
            return;
        }
        self.open.push(message.name);
        let mut fields: Vec<_> = message.json.iter().collect();
        fields.sort_by_key(|(name, _)| **name);
        for (name, field) in fields {
            self.typed(format!("{path}/{name}"), &field.r#type);
        }
        self.open.pop();
    }

    fn typed(&mut self, path: String, r#type: &'static Type) {
        let present = self.sample.pointer(&path).unwrap_or(&Value::Null);
        self.parents.push((path.clone(), least(r#type)));
        match r#type {
            Type::Message(index) | Type::MessageOr(_, index) => self.message(&path, schema().get(*index)),
            Type::List { item, .. } => {
                for index in 0..present.as_array().map_or(1, |items| items.len().max(1)) {
                    self.typed(format!("{path}/{index}"), item);
                }
            }
            Type::Map(item) => {
                let keys: Vec<&str> = match present.as_object() {
                    Some(members) => members.keys().map(String::as_str).collect(),
                    None => vec!["cpu", "memory"],
                };
                for key in keys {
                    self.typed(format!("{path}/{}", key.replace('/', "~1")), item);
                }
            }
            scalar => self.scalar(&path, extremes(scalar)),
        }
        self.parents.pop();
    }

    fn scalar(&mut self, path: &str, values: Vec<Value>) {
        let is_nested = self.open.iter().enumerate().any(|(index, name)| self.open[..index].contains(name));
        let is_shared = is_nested || self.open.iter().any(|name| SHARED.contains(name));
        for value in &values {
            let is_largest = Some(value) == values.last();
            self.cases.push(Case {
                path: path.to_owned(),
                value: value.clone(),
                is_largest,
                is_shared,
                parents: self.parents.clone(),
            });
        }
    }
}

/// A value of the type with plausible required fields, so that validation lets many cases through.
fn least(r#type: &Type) -> Value {
    match r#type {
        Type::Message(index) | Type::MessageOr(_, index) => {
            let required = schema().get(*index).json.iter().filter(|(_, field)| field.required);
            required.map(|(name, field)| (*name, if *name == "status" { json!("True") } else { least(&field.r#type) })).collect()
        }
        Type::List { .. } => json!([]),
        Type::Map(_) => json!({}),
        Type::String(name) => json!(schema().values(name).and_then(<[_]>::first).unwrap_or(&"c")),
        Type::Int { .. } | Type::IntOrString | Type::Quantity => json!(1),
        Type::Time => json!("2026-01-01T00:00:00Z"),
        _ => Value::Null,
    }
}
