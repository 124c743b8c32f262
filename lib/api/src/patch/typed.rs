//! What an applied configuration may not say, whatever the field validation: fields that its type does not have, and items of a
//! keyed list that cannot be told apart.

use std::collections::BTreeSet;

use serde_json::Value;

use super::fields::{self, Shape};
use crate::kind::{Kind, TypeMismatch};

/// The problems of a configuration, in the words of Kubernetes.
pub fn problems(kind: &dyn Kind, config: &Value) -> Result<Vec<String>, TypeMismatch> {
    let unknown = kind.check(&mut config.clone())?;
    let mut found: Vec<String> = unknown.iter().map(|path| format!(".{path}: field not declared in schema")).collect();
    look(config, fields::of_kind(kind), "", &mut found);
    Ok(found)
}

fn look(value: &Value, shape: Shape<'_>, path: &str, found: &mut Vec<String>) {
    match value {
        Value::Object(map) if shape.has_members() => {
            map.iter().for_each(|(name, child)| look(child, fields::member(shape, name), &format!("{path}.{name}"), found));
        }
        Value::Array(items) => {
            let mut seen = BTreeSet::new();
            for (index, item) in items.iter().enumerate() {
                let (key, inner) = match (shape, shape.keyed()) {
                    (_, Some((keys, inner))) => {
                        if let Some(missing) = fields::missing_key(item, keys) {
                            let text = "associative list with keys has an element that omits key field";
                            found.push(format!("{path}: element {index}: {text} {missing:?} (and doesn't have default value)"));
                            return;
                        }
                        (fields::item_key(item, keys).unwrap_or_default(), inner)
                    }
                    (Shape::ListSet, None) => (format!("v:{item}"), Shape::Atomic),
                    _ => return,
                };
                let place = fields::shown(&key);
                look(item, inner, &format!("{path}{place}"), found);
                if !seen.insert(key) {
                    found.push(format!("{path}: duplicate entries for key {place}"));
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn found(spec: Value) -> Vec<String> {
        let pod = crate::kinds::find_kind("", "v1", "Pod").expect("kind");
        problems(pod, &json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec})).expect("typed")
    }

    #[test]
    fn items_that_cannot_be_told_apart() {
        let container = json!({"name": "c", "env": [{"name": "A", "value": "1"}, {"name": "B"}, {"name": "A", "value": "2"}]});
        assert_eq!(
            found(json!({"containers": [container]})),
            [".spec.containers[name=\"c\"].env: duplicate entries for key [name=\"A\"]"]
        );
        // A port's protocol has a default.
        let ports =
            json!([{"containerPort": 80}, {"containerPort": 80, "protocol": "UDP"}, {"containerPort": 80, "protocol": "TCP"}]);
        assert_eq!(found(json!({"containers": [{"name": "c", "ports": ports}]})).len(), 1);
        // Arguments are one value: they may repeat.
        assert!(found(json!({"containers": [{"name": "c", "args": ["x", "x"]}]})).is_empty());
    }

    #[test]
    fn fields_that_the_type_does_not_have() {
        assert_eq!(found(json!({"containers": [], "bogus": 1})), [".spec.bogus: field not declared in schema"]);
    }
}
