//! What the server owns in an object's metadata, and what a write may not do to it. Pure.

use balsa_api::decode::stored;
use balsa_api::field::FieldError;
use balsa_api::kind::Kind;
use balsa_api::status::{ApiError, ApiResult};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use crate::request::{Preconditions, Target};
use crate::value;

/// Metadata of a new object: what the creator cannot say is dropped, what the server says is set.
pub fn stamp_new(object: &mut Value, uid: String, now: Timestamp) {
    let metadata = value::metadata(object);
    for key in ["resourceVersion", "selfLink", "deletionTimestamp", "deletionGracePeriodSeconds", "generation"] {
        metadata.remove(key);
    }
    metadata.insert("uid".to_owned(), json!(uid));
    metadata.insert("creationTimestamp".to_owned(), json!(value::timestamp(now)));
}

/// Metadata of a changed object: identity and life cycle stay as they were.
pub fn stamp_changed(new: &mut Value, old: &Value) {
    for key in [
        "name", "namespace", "uid", "creationTimestamp", "deletionGracePeriodSeconds", "generation", "generateName", "selfLink",
        "resourceVersion",
    ] {
        value::keep(new, old, key);
    }
    // Of an object that nobody deleted, validation refuses a time of deletion.
    if value::is_deleting(old) {
        value::keep(new, old, "deletionTimestamp");
    }
}

/// resourceVersion and uid of a submitted object against the present one.
pub fn check_submitted(target: Target<'_>, new: &Value, old: &Value, is_patch: bool) -> ApiResult<()> {
    let kind = target.kind;
    let version = value::text(new, "/metadata/resourceVersion");
    if version.is_empty() || version == "0" {
        if !is_patch && !kind.unconditional_update() {
            let finding = FieldError::invalid("metadata.resourceVersion", 0, "must be specified for an update");
            // Named after the resource, unlike other findings.
            let (names, mut about) = (kind.names(), kind.gvk());
            about.kind = names.plural.to_owned();
            return Err(ApiError::invalid(&about, target.name, &[finding]));
        }
    } else if version.parse::<u64>().is_err() {
        let finding = FieldError::invalid("metadata.resourceVersion", version, "must be an unsigned integer");
        return Err(ApiError::invalid(&kind.gvk(), target.name, &[finding]));
    } else if version != value::text(old, "/metadata/resourceVersion") {
        return Err(ApiError::modified(&kind.gvr(), target.name));
    }
    let uid = value::uid(new);
    if !uid.is_empty() {
        Preconditions { uid: Some(uid.to_owned()), version: None }.check(target, old)?;
    }
    Ok(())
}

/// Finalizers may only go once deletion was asked for.
pub fn check_finalizers(new: &Value, old: &Value) -> Vec<FieldError> {
    if !value::is_deleting(old) {
        return Vec::new();
    }
    let before = value::finalizers(old);
    let added: Vec<String> = value::finalizers(new).into_iter().filter(|name| !before.contains(name)).collect();
    if added.is_empty() {
        return Vec::new();
    }
    let detail = format!(
        "no new finalizers can be added if the object is being deleted, found new finalizers {added:?}"
    );
    vec![FieldError::forbidden("metadata.finalizers", &detail)]
}

/// The members of an object but for these.
fn but<'v>(object: Option<&'v Value>, these: &'static [&'static str]) -> impl Iterator<Item = (&'v String, &'v Value)> {
    let members = object.and_then(Value::as_object).into_iter().flatten();
    members.filter(|(key, _)| !these.contains(&key.as_str()))
}

fn managers(object: &Value) -> &[Value] {
    object.pointer("/metadata/managedFields").and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Whether two states differ in nothing that counts as a write. Times of managers move with every write; they alone are no
/// change.
pub fn is_same(new: &Value, old: &Value) -> bool {
    const MOVING: &[&str] = &["resourceVersion", "managedFields"];
    let same = |one, other, these| but(one, these).eq(but(other, these));
    let (ours, theirs) = (managers(new), managers(old));
    same(Some(new), Some(old), &["metadata"])
        && same(new.get("metadata"), old.get("metadata"), MOVING)
        && ours.len() == theirs.len()
        && ours.iter().zip(theirs).all(|(one, other)| same(Some(one), Some(other), &["time"]))
}

/// Whether this write takes away the last thing that a deleted object waited for.
pub fn is_released(kind: &dyn Kind, new: &Value, old: &Value) -> bool {
    if !value::is_deleting(old) || !value::finalizers(new).is_empty() {
        return false;
    }
    let spec_finalizers = |object: &Value| kind.names().plural == "namespaces" && !value::strings(object, "/spec/finalizers").is_empty();
    if spec_finalizers(new) {
        return false;
    }
    let grace = old.pointer("/metadata/deletionGracePeriodSeconds").and_then(Value::as_i64).unwrap_or_default();
    let waited = !value::finalizers(old).is_empty() || spec_finalizers(old);
    waited && grace == 0
}

/// Refuses an object that would not be read back as it is. One that is so already may stay so, or its finalizers could not go.
pub fn check_readable(new: &Value, old: Option<&Value>) -> ApiResult<()> {
    if stored::has_reserved_key(new) && !old.is_some_and(stored::has_reserved_key) {
        return Err(ApiError::bad_request(format!("the object has the key {:?}, which is reserved", stored::RESERVED_KEY)));
    }
    let depth = stored::depth(new);
    if depth <= stored::MAX_DEPTH || old.is_some_and(|old| depth <= stored::depth(old)) {
        return Ok(());
    }
    let limit = stored::MAX_DEPTH;
    Err(ApiError::bad_request(format!("the object is nested {depth} levels deep with its managedFields; the limit is {limit}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_counts_as_a_write() {
        let object = |version: &str, time: &str, data: &str| json!({"data": {"k": data}, "metadata": {"name": "a",
            "resourceVersion": version, "managedFields": [{"manager": "m", "time": time}]}});
        let old = object("1", "t1", "x");
        assert!(is_same(&object("2", "t2", "x"), &old));
        assert!(!is_same(&object("1", "t1", "y"), &old));
        for (pointer, value) in [("/metadata/name", json!("b")), ("/metadata/managedFields/0/manager", json!("n")), ("/metadata/managedFields", json!([]))] {
            let mut new = old.clone();
            *new.pointer_mut(pointer).unwrap() = value;
            assert!(!is_same(&new, &old), "{pointer}");
        }
    }

    #[test]
    fn a_creator_cannot_choose_what_the_server_owns() {
        let mut object = json!({"metadata": {"name": "a", "uid": "mine", "generation": 9, "resourceVersion": "5",
            "deletionTimestamp": "2020-01-01T00:00:00Z"}});
        stamp_new(&mut object, "u1".into(), "2026-01-01T00:00:00Z".parse().unwrap());
        assert_eq!(
            object,
            json!({"metadata": {"name": "a", "uid": "u1", "creationTimestamp": "2026-01-01T00:00:00Z"}})
        );
    }

    #[test]
    fn a_time_of_deletion_is_kept_or_left_to_validation() {
        let (alive, deleted) = (json!({"metadata": {"name": "a"}}), json!({"metadata": {"deletionTimestamp": "2020-01-01T00:00:00Z"}}));
        for (old, sent, expected) in [(&alive, &deleted, "2020-01-01T00:00:00Z"), (&deleted, &alive, "2020-01-01T00:00:00Z"), (&alive, &alive, "")] {
            let mut new = sent.clone();
            stamp_changed(&mut new, old);
            assert_eq!(value::text(&new, "/metadata/deletionTimestamp"), expected);
        }
    }

    #[test]
    fn finalizers_only_go_while_deleting() {
        let old = json!({"metadata": {"deletionTimestamp": "2020-01-01T00:00:00Z", "finalizers": ["a/b", "c/d"]}});
        assert!(check_finalizers(&json!({"metadata": {"finalizers": ["c/d"]}}), &old).is_empty());
        assert_eq!(check_finalizers(&json!({"metadata": {"finalizers": ["e/f"]}}), &old).len(), 1);
    }
}
