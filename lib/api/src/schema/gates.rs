//! Fields of features that Kubernetes disables by default. A write drops them, unless the stored object uses the feature.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use serde_json::Value;

use super::{Field, Message, Type, schema};

/// Disabled in Kubernetes, but implemented here.
const ENABLED_HERE: [&str; 1] = ["ContainerStopSignals"];

/// Removes the disabled fields of `new`. `old` is the stored object, or null.
pub fn drop_disabled(new: &mut Value, old: &Value, message: &'static Message) {
    if used(new, message).is_empty() {
        return;
    }
    let kept = used(old, message);
    retain(new, message, &|gate| kept.contains(gate));
}

fn gate(field: &Field) -> Option<&'static str> {
    field.gate.filter(|gate| !ENABLED_HERE.contains(gate))
}

/// The message of a field, if a disabled field is somewhere in it. No other part of an object is visited.
fn gated_inner(field: &Field) -> Option<&'static Message> {
    static GATED: OnceLock<Vec<bool>> = OnceLock::new();
    let gated = GATED.get_or_init(|| {
        let messages = &schema().messages;
        let mut gated = vec![false; messages.len()];
        loop {
            let leads_to_one = |field: &Field| gate(field).is_some() || field.r#type.message().is_some_and(|index| gated[index]);
            let next: Vec<bool> = messages.iter().map(|message| message.json.values().any(leads_to_one)).collect();
            if next == gated {
                return gated;
            }
            gated = next;
        }
    });
    field.r#type.message().filter(|index| gated[*index]).map(|index| schema().get(index))
}

/// The disabled features that an object uses.
fn used(value: &Value, message: &Message) -> BTreeSet<&'static str> {
    let mut gates = BTreeSet::new();
    add_used(&mut gates, value, message);
    gates
}

fn add_used(gates: &mut BTreeSet<&'static str>, value: &Value, message: &Message) {
    for (name, child) in value.as_object().into_iter().flatten() {
        let Some(field) = message.json.get(name.as_str()) else { continue };
        gates.extend(gate(field));
        let Some(inner) = gated_inner(field) else { continue };
        match (&field.r#type, child) {
            (Type::List { .. }, Value::Array(items)) => items.iter().for_each(|item| add_used(gates, item, inner)),
            (Type::Map(_), Value::Object(entries)) => entries.values().for_each(|entry| add_used(gates, entry, inner)),
            _ => add_used(gates, child, inner),
        }
    }
}

fn retain(value: &mut Value, message: &Message, keep: &dyn Fn(&str) -> bool) {
    let Value::Object(members) = value else { return };
    members.retain(|name, child| {
        let Some(field) = message.json.get(name.as_str()) else { return true };
        if let Some(inner) = gated_inner(field) {
            match (&field.r#type, child) {
                (Type::List { .. }, Value::Array(items)) => items.iter_mut().for_each(|item| retain(item, inner, keep)),
                (Type::Map(_), Value::Object(entries)) => entries.values_mut().for_each(|entry| retain(entry, inner, keep)),
                (_, child) => retain(child, inner, keep),
            }
        }
        gate(field).is_none_or(keep)
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn dropped(kind: &str, mut new: Value, old: &Value) -> Value {
        drop_disabled(&mut new, old, schema().named(kind).unwrap());
        new
    }

    #[test]
    fn a_disabled_field_stays_only_where_its_feature_was_used() {
        let pod = |volume: Value| json!({"spec": {"volumes": [volume], "containers": [{"name": "c"}]}});
        let (plain, with_mode) = (pod(json!({"emptyDir": {}})), pod(json!({"emptyDir": {"mode": 448}})));
        assert_eq!(dropped("core/v1.Pod", with_mode.clone(), &Value::Null), plain);
        assert_eq!(dropped("core/v1.Pod", with_mode.clone(), &pod(json!({"secret": {"defaultUser": 1}}))), plain);
        assert_eq!(dropped("core/v1.Pod", with_mode.clone(), &pod(json!({"emptyDir": {"mode": 1}}))), with_mode);
    }

    #[test]
    fn templates_and_maps_are_searched() {
        let deployment = |spec: Value| json!({"spec": {"template": {"spec": spec}}});
        assert_eq!(
            dropped("apps/v1.Deployment", deployment(json!({"schedulingGroup": {}})), &Value::Null),
            deployment(json!({}))
        );
        let slice = |attribute: Value| json!({"spec": {"devices": [{"attributes": {"ints": attribute}}]}});
        assert_eq!(
            dropped("resource/v1.ResourceSlice", slice(json!({"ints": [1], "int": 1})), &Value::Null),
            slice(json!({"int": 1}))
        );
    }

    #[test]
    fn a_feature_that_is_implemented_here_stays() {
        let pod = json!({"status": {"containerStatuses": [{"stopSignal": "SIGUSR1"}]}});
        assert_eq!(dropped("core/v1.Pod", pod.clone(), &Value::Null), pod);
    }
}
