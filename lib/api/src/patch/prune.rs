//! What goes from an object when it goes from an applied configuration: what only its manager owned.
//!
//! The steps are those of Kubernetes' structured-merge-diff, so that the same things are left.

use serde_json::{Map, Value};

use super::fields::{self, Set, Shape};

/// `merged` without what is in `last` (owned by the last configuration) and not in `managed` (owned by the new one and by others).
/// Fields without an owner stay, unless they lie within something that goes.
pub fn prune(merged: &Value, last: &Set, managed: &Set, shape: Shape<'_>) -> Value {
    let owned = |value: &Value| with_holders(&fields::of_value(value, shape), shape);
    let (all, last) = (owned(merged), with_holders(last, shape));
    let bare = without(merged, &last, shape);
    let with_owned = without(merged, &all.minus(&owned(&bare)).minus(&with_holders(managed, shape)), shape);
    without(merged, &all.minus(&owned(&with_owned)).common(&last), shape)
}

/// The set and each named field that something of it lies in.
fn with_holders(set: &Set, shape: Shape<'_>) -> Set {
    let children = set.children.iter().map(|(key, below)| {
        let name = key.strip_prefix("f:");
        let inner = match name {
            Some(name) => fields::member(shape, name),
            None => shape.keyed().map_or(Shape::Atomic, |(_, item)| item),
        };
        let mut holder = with_holders(below, inner);
        holder.member |= !below.children.is_empty() && name.is_some_and(|name| fields::is_named(shape, name));
        (key.clone(), holder)
    });
    Set { member: set.member, children: children.collect() }
}

/// A value without what is in a set; null where nothing is left.
fn without(value: &Value, gone: &Set, shape: Shape<'_>) -> Value {
    // What is left of a child; `None`: nothing.
    let left = |key: &str, child: &Value, inner: Shape<'_>| match gone.children.get(key) {
        Some(below) if below.member => None,
        Some(below) if !below.is_empty() => Some(without(child, below, inner)),
        _ => Some(child.clone()),
    };
    match value {
        Value::Object(map) if shape.has_members() => {
            let kept = map.iter().filter_map(|(name, child)| {
                Some((name.clone(), left(&format!("f:{name}"), child, fields::member(shape, name))?))
            });
            let kept: Map<String, Value> = kept.collect();
            if kept.is_empty() { Value::Null } else { Value::Object(kept) }
        }
        Value::Array(items) => {
            let kept: Vec<Value> = match shape.keyed() {
                Some((keys, inner)) => items
                    .iter()
                    .filter_map(|item| match fields::item_key(item, keys) {
                        Some(key) => left(&key, item, inner),
                        None => Some(item.clone()),
                    })
                    .collect(),
                None => items.iter().filter_map(|item| left(&format!("v:{item}"), item, Shape::Atomic)).collect(),
            };
            if kept.is_empty() { Value::Null } else { Value::Array(kept) }
        }
        _ => value.clone(),
    }
}
