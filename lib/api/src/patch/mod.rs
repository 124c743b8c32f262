//! Patches: JSON patch, merge patch, strategic merge patch, server-side apply. All pure: a stored object and a patch in,
//! the patched object out (not yet defaulted or validated).

pub mod apply;
pub mod fields;
pub mod managed;
mod prune;
pub mod strategic;
pub mod typed;

use serde_json::Value;

use crate::decode::MAX_DEPTH;
use crate::status::ApiError;

/// More operations than this in one JSON patch are refused.
const MAX_OPERATIONS: usize = 10_000;
/// How many values all operations of a JSON patch may move or compare.
const MAX_WORK: usize = 20_000_000;
/// How many bytes a JSON patch may copy within the object.
const MAX_COPIED: usize = 3 * 1024 * 1024;

/// Applies a JSON patch (RFC 6902). A failed `test` or a missing path is 422, a malformed patch 400.
pub fn json(object: &Value, patch: &Value) -> Result<Value, ApiError> {
    json_if_tests_hold(object, patch)?.ok_or_else(rejected)
}

/// Kubernetes says no more than this about an operation that fails.
fn rejected() -> ApiError {
    ApiError::new(422, "Invalid", "the server rejected our request due to an error in our request")
}

/// As [`json`], but `None` if a `test` finds another value.
pub fn json_if_tests_hold(object: &Value, patch: &Value) -> Result<Option<Value>, ApiError> {
    if let Some(operations) = patch.as_array() {
        if operations.len() > MAX_OPERATIONS {
            let message = format!(
                "The allowed maximum operations in a JSON patch is {MAX_OPERATIONS}, got {}",
                operations.len()
            );
            return Err(ApiError::too_large(message));
        }
    }
    let patch: json_patch::Patch =
        serde_json::from_value(patch.clone()).map_err(|error| ApiError::new(422, "Invalid", format!("error decoding patch: {error}")))?;
    let mut out = object.clone();
    let (mut copied, mut work) = (0usize, 0usize);
    for operation in &patch.0 {
        work = work.saturating_add(work_of(operation, &out));
        if work > MAX_WORK {
            return Err(ApiError::too_large("the JSON patch asks for more work than is allowed"));
        }
        use json_patch::PatchOperation::{Copy, Move};
        let from = match operation {
            Copy(copy) => Some(&copy.from),
            Move(moved) => Some(&moved.from),
            _ => None,
        };
        if let Some(value) = from.and_then(|from| from.resolve(&out).ok()) {
            // A few copies of copies would otherwise fill all memory, and moves could nest without end.
            copied = copied.saturating_add(value.to_string().len());
            if copied > MAX_COPIED || deeper_than(value, MAX_DEPTH) {
                return Err(ApiError::too_large("the JSON patch copies more than is allowed"));
            }
        }
        if operation.path().tokens().count() > MAX_DEPTH {
            return Err(ApiError::bad_request("the JSON patch reaches deeper than is allowed"));
        }
        if let json_patch::PatchOperation::Test(test) = operation {
            if *tested(&test.path, &out).ok_or_else(rejected)? != test.value {
                return Ok(None);
            }
            continue;
        }
        let lenient = replace_as_add(operation, &out);
        json_patch::patch(&mut out, std::slice::from_ref(lenient.as_ref().unwrap_or(operation))).map_err(|_| rejected())?;
    }
    Ok(Some(out))
}

/// The value that a `test` compares. As in Kubernetes, a member that an object lacks is null.
fn tested<'a>(path: &json_patch::jsonptr::Pointer, object: &'a Value) -> Option<&'a Value> {
    if let Ok(value) = path.resolve(object) {
        return Some(value);
    }
    let parent = path.parent()?.resolve(object).ok()?;
    parent.is_object().then_some(&Value::Null)
}

/// Unlike RFC 6902, Kubernetes lets `replace` set a member that an object does not have.
fn replace_as_add(operation: &json_patch::PatchOperation, object: &Value) -> Option<json_patch::PatchOperation> {
    let json_patch::PatchOperation::Replace(replace) = operation else { return None };
    let is_member = replace.path.parent()?.resolve(object).is_ok_and(Value::is_object);
    is_member.then(|| json_patch::PatchOperation::Add(json_patch::AddOperation { path: replace.path.clone(), value: replace.value.clone() }))
}

/// About how many values an operation moves or compares: an item in front of a long list moves all others, a test looks
/// at everything below it.
fn work_of(operation: &json_patch::PatchOperation, object: &Value) -> usize {
    use json_patch::PatchOperation::{Add, Copy, Move, Remove, Replace, Test};
    let moved = |path: &json_patch::jsonptr::PointerBuf| {
        let list = path.parent().and_then(|parent| parent.resolve(object).ok()).and_then(Value::as_array);
        list.map_or(1, Vec::len)
    };
    match operation {
        Add(add) => moved(&add.path),
        Remove(remove) => moved(&remove.path),
        Move(move_to) => moved(&move_to.from).saturating_add(moved(&move_to.path)),
        Copy(copy) => moved(&copy.path),
        Replace(_) => 1,
        Test(test) => size(&test.value),
    }
}

/// Values within a value, texts by their length.
fn size(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(size).sum::<usize>() + 1,
        Value::Object(map) => map.values().map(size).sum::<usize>() + map.len() + 1,
        Value::String(text) => text.len() / 16 + 1,
        _ => 1,
    }
}

fn deeper_than(value: &Value, levels: usize) -> bool {
    let below = |value: &Value| levels == 0 || deeper_than(value, levels - 1);
    match value {
        Value::Array(items) => items.iter().any(below),
        Value::Object(map) => map.values().any(below),
        _ => false,
    }
}

/// Applies a merge patch (RFC 7386).
pub fn merge(object: &Value, patch: &Value) -> Value {
    let mut out = object.clone();
    json_patch::merge(&mut out, patch);
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn json_patch() {
        let object = json!({"a": 1, "l": [1, 2]});
        let patched = json(&object, &serde_json::json!([{"op": "replace", "path": "/a", "value": 2}, {"op": "add", "path": "/l/-", "value": 3}]));
        assert_eq!(patched.expect("patch"), json!({"a": 2, "l": [1, 2, 3]}));
        assert_eq!(json(&object, &json!([{"op": "replace", "path": "/b", "value": 2}])).expect("patch")["b"], 2);
        for (patch, code) in [
            (json!([{"op": "test", "path": "/a", "value": 2}]), 422),
            (json!([{"op": "remove", "path": "/b"}]), 422),
            (json!([{"op": "nope", "path": "/b"}]), 422),
            (json!([{"op": "replace", "path": "/l/2", "value": 3}]), 422),
        ] {
            assert_eq!(super::json(&object, &patch).expect_err("refused").code, code, "{patch}");
        }
        let missing = super::json(&object, &json!([{"op": "remove", "path": "/b"}])).expect_err("refused");
        let shown: Value = serde_json::from_slice(&missing.to_json()).expect("json");
        // With details, so that kubectl shows the message; without causes, so that it shows nothing else.
        assert_eq!(shown["details"], json!({}));
        assert_eq!(shown["message"], "the server rejected our request due to an error in our request");
    }

    #[test]
    fn patches_that_would_take_for_ever_are_refused() {
        let list: Vec<Value> = (0..100_000).map(Value::from).collect();
        let object = json!({"l": list, "t": "x".repeat(1 << 20)});
        let first = vec![json!({"op": "add", "path": "/l/0", "value": 1}); 10_000];
        let twice = vec![json!({"op": "copy", "from": "/l", "path": "/l/-"}); 40];
        let tests = vec![json!({"op": "test", "path": "/t", "value": "x".repeat(1 << 12)}); 10_000];
        for patch in [first, twice] {
            assert_eq!(super::json(&object, &Value::from(patch)).expect_err("refused").code, 413);
        }
        assert_eq!(super::json(&object, &Value::from(tests)).expect_err("refused").code, 422);
    }

    #[test]
    fn merge_patch() {
        assert_eq!(merge(&json!({"a": {"b": 1, "c": 2}, "l": [1]}), &json!({"a": {"b": null, "d": {"e": null}}, "l": [2]})), json!({"a": {"c": 2, "d": {}}, "l": [2]}));
    }

    #[test]
    fn a_test_that_does_not_hold_is_told_from_a_wrong_path() {
        let object = json!({"data": {"size": "large"}});
        let outcome = |path: &str, value: Value| {
            let patch = json!([{"op": "test", "path": path, "value": value}]);
            json_if_tests_hold(&object, &patch).map(|patched| patched.is_some()).map_err(|error| error.code)
        };
        assert_eq!(outcome("/data/size", json!("large")), Ok(true));
        assert_eq!(outcome("/data/size", json!("small")), Ok(false));
        assert_eq!(outcome("/data/colour", json!("green")), Ok(false));
        assert_eq!(outcome("/data/colour", Value::Null), Ok(true));
        assert_eq!(outcome("/spec/size", json!("small")), Err(422));
    }
}
