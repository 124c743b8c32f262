//! An object as a Go client reads it: `null` is what no value at all is, and what a type demands but is not there has its
//! zero value. The Rust types demand it, and would not read such an object. Nor do they reach the last day of the year 9999:
//! such a time becomes their last one. Pure.

use balsa_api::schema::{Message, Schema, Type, schema};
use serde_json::{Map, Value};

/// Messages within messages.
const DEPTH: usize = 64;

/// Go's `time.Time{}`.
const NEVER: &str = "0001-01-01T00:00:00Z";

/// What is missing of an object of this kind is put in; nulls go.
pub(crate) fn complete(value: &mut Value, (group, version, kind): (&str, &str, &str)) {
    if let Some(message) = schema().of_kind(group, version, kind) {
        of_message(value, schema(), message, DEPTH);
    }
}

fn of_message(value: &mut Value, schema: &Schema, message: &Message, depth: usize) {
    let Value::Object(map) = value else { return };
    map.retain(|_, value| !value.is_null());
    if depth == 0 {
        return;
    }
    for (name, field) in &message.json {
        match map.get_mut(*name) {
            Some(present) => of_type(present, schema, &field.r#type, depth - 1),
            None if field.omit_empty || field.omit_zero || field.pointer => {}
            None => {
                if let Some(zero) = zero(schema, &field.r#type, depth - 1) {
                    map.insert((*name).to_owned(), zero);
                }
            }
        }
    }
}

fn of_type(value: &mut Value, schema: &Schema, r#type: &Type, depth: usize) {
    match (r#type, value) {
        (Type::Message(index), value) => of_message(value, schema, schema.get(*index), depth),
        (Type::List { item, .. }, Value::Array(items)) => items.iter_mut().for_each(|one| of_type(one, schema, item, depth)),
        (Type::Map(item), Value::Object(map)) => map.values_mut().for_each(|one| of_type(one, schema, item, depth)),
        (Type::Time | Type::MicroTime, Value::String(text)) => {
            if let Some(nearest) = balsa_api::duration::timestamp(text) {
                *text = nearest.to_string();
            }
        }
        _ => {}
    }
}

fn zero(schema: &Schema, r#type: &Type, depth: usize) -> Option<Value> {
    Some(match r#type {
        Type::String(_) | Type::Bytes => "".into(),
        Type::Bool => false.into(),
        Type::Int { .. } | Type::Float | Type::IntOrString => 0.into(),
        Type::Quantity => "0".into(),
        Type::Time | Type::MicroTime => NEVER.into(),
        Type::Duration => "0s".into(),
        Type::List { .. } => Value::Array(Vec::new()),
        Type::Map(_) | Type::Fields => Value::Object(Map::new()),
        Type::Message(index) => {
            let mut empty = Value::Object(Map::new());
            of_message(&mut empty, schema, schema.get(*index), depth);
            empty
        }
        Type::Raw | Type::MessageOr(..) => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_go_would_have_read() {
        let mut object = json!({"metadata": {"name": "h", "creationTimestamp": null}, "spec": {"maxReplicas": 3, "metrics": null},
            "status": {"conditions": [{"type": "T", "lastTransitionTime": null}]}});
        complete(&mut object, ("autoscaling", "v2", "HorizontalPodAutoscaler"));
        assert_eq!(object["status"]["desiredReplicas"], 0);
        assert_eq!(object["status"]["conditions"][0]["status"], "");
        assert_eq!(object["spec"]["scaleTargetRef"], json!({"kind": "", "name": ""}));
        assert!(object["spec"].get("metrics").is_none() && object["metadata"].get("creationTimestamp").is_none());
        let mut unknown = json!({"a": null});
        complete(&mut unknown, ("example.com", "v1", "Thing"));
        assert_eq!(unknown, json!({"a": null}));
    }
}
