//! Strategic merge patch: like a merge patch, but lists of objects are merged by a key that the type names, and
//! directives (`$patch`, `$retainKeys`, `$setElementOrder`, `$deleteFromPrimitiveList`) say what else to do.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::kind::Kind;
use crate::schema::{Field, Message, Schema, schema};
use crate::status::ApiError;

const DIRECTIVE: &str = "$patch";
const RETAIN: &str = "$retainKeys";
const ORDER: &str = "$setElementOrder/";
const DELETE: &str = "$deleteFromPrimitiveList/";

/// Applies a strategic merge patch to an object of a built-in kind.
pub fn apply(kind: &dyn Kind, object: &Value, patch: &Value) -> Result<Value, ApiError> {
    let names = kind.names();
    let Some(message) = schema().of_kind(names.group, names.version, names.kind) else {
        return Err(ApiError::unsupported_media_type(
            "strategic merge patch is not supported for this resource".to_owned(),
        ));
    };
    if !patch.is_object() {
        return Err(ApiError::bad_request("error decoding patch: json: cannot unmarshal into a JSON object"));
    }
    let merger = Merger { schema: schema() };
    let merged = merger.object(object.clone(), patch, Some(message), 0)?;
    Ok(merged.unwrap_or_else(|| Value::Object(Map::new())))
}

struct Merger {
    schema: &'static Schema,
}

type Merged<T> = Result<T, ApiError>;

fn refused<T>(message: impl Into<String>) -> Merged<T> {
    Err(ApiError::bad_request(message.into()))
}

impl Merger {
    /// Merges a patch into an object. `None`: the patch deletes it.
    fn object(&self, target: Value, patch: &Value, message: Option<&'static Message>, depth: usize) -> Merged<Option<Value>> {
        if depth > 128 {
            return refused("the patch is nested too deeply");
        }
        let Value::Object(patch) = patch else { return Ok(Some(patch.clone())) };
        match patch.get(DIRECTIVE).and_then(Value::as_str) {
            Some("replace") => {
                let mut replaced = patch.clone();
                replaced.remove(DIRECTIVE);
                return Ok(Some(Value::Object(replaced)));
            }
            Some("delete") => return Ok(None),
            Some("merge") | None => {}
            Some(other) => return refused(format!("Unknown patch type found: {other}")),
        }
        let mut map = match target {
            Value::Object(map) => map,
            _ => Map::new(),
        };
        if let Some(Value::Array(keep)) = patch.get(RETAIN) {
            map.retain(|key, _| keep.iter().any(|kept| kept.as_str() == Some(key)));
        }
        for (key, value) in patch {
            if key == DIRECTIVE || key == RETAIN || key.starts_with(ORDER) || key.starts_with(DELETE) {
                continue;
            }
            if value.is_null() {
                map.remove(key);
                continue;
            }
            let field = message.and_then(|message| message.json.get(key.as_str()));
            let before = map.remove(key).unwrap_or(Value::Null);
            let order = patch.get(&format!("{ORDER}{key}"));
            let after = match (value, field) {
                (Value::Object(_), _) => {
                    let inner = field.and_then(|field| field.r#type.message()).map(|index| self.schema.get(index));
                    self.object(before, value, inner, depth + 1)?
                }
                (Value::Array(items), Some(field)) if field.merge => {
                    Some(self.list(before, items, field, order, depth + 1)?)
                }
                _ => Some(strip(value)),
            };
            if let Some(after) = after {
                map.insert(key.clone(), after);
            }
        }
        self.leftovers(&mut map, patch, message)?;
        Ok(Some(Value::Object(map)))
    }

    /// Directives about lists that the patch itself does not hold.
    fn leftovers(&self, map: &mut Map<String, Value>, patch: &Map<String, Value>, message: Option<&'static Message>) -> Merged<()> {
        for (key, value) in patch {
            if let (Some(name), Value::Array(gone)) = (key.strip_prefix(DELETE), value) {
                if let Some(Value::Array(items)) = map.get_mut(name) {
                    items.retain(|item| !gone.contains(item));
                }
            }
        }
        for (key, value) in patch {
            let (Some(name), Value::Array(order)) = (key.strip_prefix(ORDER), value) else { continue };
            if patch.contains_key(name) {
                continue;
            }
            let field = message.and_then(|message| message.json.get(name));
            if let (Some(field), Some(Value::Array(items))) = (field, map.get_mut(name)) {
                let was = places(items, field.merge_key);
                *items = ordered(std::mem::take(items), order, &was, field.merge_key);
            }
        }
        Ok(())
    }

    fn list(&self, before: Value, patch: &[Value], field: &'static Field, order: Option<&Value>, depth: usize) -> Merged<Value> {
        let mut items = match before {
            Value::Array(items) => items,
            _ => Vec::new(),
        };
        if patch.iter().any(|item| directive(item) == Some("replace")) {
            let kept = patch.iter().filter(|item| directive(item) != Some("replace") || item.as_object().is_some_and(|map| map.len() > 1));
            let replaced = kept.filter(|item| directive(item) != Some("delete")).map(strip).collect();
            return Ok(Value::Array(replaced));
        }
        let was = places(&items, field.merge_key);
        let own: Vec<Value> = patch.iter().filter(|item| directive(item) != Some("delete")).cloned().collect();
        let order = order.and_then(Value::as_array).unwrap_or(&own);
        let Some(key) = field.merge_key else {
            // Plain values: a set.
            for item in patch {
                if !items.contains(item) {
                    items.push(item.clone());
                }
            }
            return Ok(Value::Array(ordered(items, order, &was, None)));
        };
        let message = field.r#type.message().map(|index| self.schema.get(index));
        for item in patch {
            let Some(name) = item.get(key) else {
                return refused(format!("map: {item} does not contain declared merge key: {key}"));
            };
            let found = items.iter().position(|known| known.get(key) == Some(name));
            if directive(item) == Some("delete") {
                items.retain(|known| known.get(key) != Some(name));
                continue;
            }
            match found {
                Some(at) => {
                    let known = items[at].take();
                    match self.object(known, item, message, depth)? {
                        Some(merged) => items[at] = merged,
                        None => {
                            items.remove(at);
                        }
                    }
                }
                None => {
                    if let Some(new) = self.object(Value::Object(Map::new()), item, message, depth)? {
                        items.push(new);
                    }
                }
            }
        }
        Ok(Value::Array(ordered(items, order, &was, Some(key))))
    }
}

fn directive(item: &Value) -> Option<&str> {
    item.get(DIRECTIVE).and_then(Value::as_str)
}

/// What tells the items of a list apart, as text, because values have no order.
fn identity(item: &Value, key: Option<&str>) -> Option<String> {
    match key {
        Some(key) => item.get(key).map(Value::to_string),
        None => Some(item.to_string()),
    }
}

/// The first place of each identity.
fn places(items: &[Value], key: Option<&str>) -> BTreeMap<String, usize> {
    items.iter().enumerate().rev().filter_map(|(place, item)| Some((identity(item, key)?, place))).collect()
}

/// Items in the order that the patch asks for. Those that it does not name keep their order among themselves; each goes
/// before the first named item that stood behind it in the list as it was, and behind those that are new. As
/// `mergeSortedSlice` of Kubernetes' `strategicpatch` does it: what a patch adds comes first.
fn ordered(items: Vec<Value>, order: &[Value], was: &BTreeMap<String, usize>, key: Option<&str>) -> Vec<Value> {
    let asked = places(order, key);
    let place = |places: &BTreeMap<String, usize>, item: &Value| places.get(&identity(item, key)?).copied();
    let (mut named, mut free): (Vec<Value>, Vec<Value>) = items.into_iter().partition(|item| place(&asked, item).is_some());
    named.sort_by_cached_key(|item| place(&asked, item));
    free.sort_by_cached_key(|item| place(was, item));
    let mut out: Vec<Value> = Vec::with_capacity(named.len() + free.len());
    let mut free = free.into_iter().peekable();
    for item in named {
        let before = |other: &Value| matches!((place(was, other), place(was, &item)), (Some(other), Some(own)) if other < own);
        while let Some(other) = free.next_if(before) {
            out.push(other);
        }
        out.push(item);
    }
    out.extend(free);
    out
}

/// A new value without directives and nulls.
fn strip(value: &Value) -> Value {
    match value {
        Value::Object(map) => {
            let kept = map.iter().filter(|(key, value)| !key.starts_with('$') && !value.is_null());
            Value::Object(kept.map(|(key, value)| (key.clone(), strip(value))).collect())
        }
        Value::Array(items) => {
            items.iter().filter(|item| directive(item) != Some("delete")).map(strip).collect::<Vec<_>>().into()
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn patched(object: Value, patch: Value) -> Value {
        let kind = crate::kinds::find_kind("", "v1", "Pod").expect("pod");
        apply(kind, &object, &patch).expect("patch")
    }

    #[test]
    fn lists_are_merged_by_key() {
        let pod = json!({"spec": {"containers": [
            {"name": "a", "image": "x", "env": [{"name": "E", "value": "1"}], "ports": [{"containerPort": 80}]}, {"name": "b", "image": "y"}]}});
        let out = patched(pod.clone(), json!({"spec": {"containers": [{"name": "a", "image": "z", "env": [{"name": "F", "value": "2"}]}, {"name": "c", "image": "w"}]}}));
        assert_eq!(out["spec"]["containers"], json!([
            {"name": "a", "image": "z", "env": [{"name": "F", "value": "2"}, {"name": "E", "value": "1"}], "ports": [{"containerPort": 80}]},
            {"name": "c", "image": "w"}, {"name": "b", "image": "y"}]), "what the patch adds follows what it names");
        let out = patched(pod.clone(), json!({"spec": {"containers": [{"name": "new", "image": "n"}]}}));
        assert_eq!(out["spec"]["containers"][0]["name"], "new", "the conformance suite patches a StatefulSet so, and looks at the first");
        let out = patched(pod.clone(), json!({"spec": {"containers": [{"name": "b", "image": "z"}]}}));
        assert_eq!(out["spec"]["containers"][0]["name"], "a");
        let out = patched(pod.clone(), json!({"spec": {"containers": [{"name": "b", "$patch": "delete"}]}}));
        assert_eq!(out["spec"]["containers"].as_array().map(Vec::len), Some(1));
        let out = patched(pod.clone(), json!({"spec": {"$setElementOrder/containers": [{"name": "b"}, {"name": "a"}], "containers": [{"name": "a", "image": "q"}]}}));
        assert_eq!(out["spec"]["containers"][0]["name"], "b");
        let out = patched(pod.clone(), json!({"spec": {"containers": [{"$patch": "replace"}, {"name": "n", "image": "i"}]}}));
        assert_eq!(out["spec"]["containers"], json!([{"name": "n", "image": "i"}]));
        let kind = crate::kinds::find_kind("", "v1", "Pod").expect("pod");
        assert_eq!(apply(kind, &pod, &json!({"spec": {"containers": [{"image": "x"}]}})).expect_err("no key").code, 400);
    }

    #[test]
    fn directives() {
        let meta = json!({"metadata": {"finalizers": ["a", "b"], "labels": {"x": "1", "y": "2"}}});
        let out = patched(meta.clone(), json!({"metadata": {"$deleteFromPrimitiveList/finalizers": ["a"], "labels": {"x": null, "z": "3"}}}));
        assert_eq!(out, json!({"metadata": {"finalizers": ["b"], "labels": {"y": "2", "z": "3"}}}));
        let out = patched(meta.clone(), json!({"metadata": {"finalizers": ["c", "a"]}}));
        assert_eq!(out["metadata"]["finalizers"], json!(["c", "a", "b"]));
        let out = patched(meta, json!({"metadata": {"labels": {"$patch": "replace", "n": "1"}}}));
        assert_eq!(out["metadata"]["labels"], json!({"n": "1"}));
        let volume = json!({"spec": {"volumes": [{"name": "v", "emptyDir": {}}], "tolerations": [{"key": "a"}]}});
        let out = patched(volume, json!({"spec": {"volumes": [{"name": "v", "$retainKeys": ["name", "hostPath"], "hostPath": {"path": "/x"}}], "tolerations": [{"key": "b"}]}}));
        assert_eq!(out["spec"], json!({"volumes": [{"name": "v", "hostPath": {"path": "/x"}}], "tolerations": [{"key": "b"}]}));
    }
}
