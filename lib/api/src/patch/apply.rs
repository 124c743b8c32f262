//! Server-side apply.
//!
//! The configuration counts as it was sent: what a decoder would fill in is not owned by the one who applies.

use serde_json::{Map, Value, json};

use super::fields::{self, Set, Shape};
use super::managed::{Entry, Writer, blank, entries, entry, ignored, stripped, write};
use super::prune::prune;
use crate::cursor::{list, text};
use crate::kind::Kind;
use crate::status::ApiError;

/// Owns what was there before any owner was noted.
const BEFORE_FIRST: &str = "before-first-apply";
/// What `kubectl apply` applied last; without `--server-side` it is all that kubectl knows of it.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// Applies of this manager take over the fields of `kubectl apply` without `--server-side`.
const KUBECTL: &str = "kubectl";
/// Annotations of one object have at most so many bytes.
const MAX_ANNOTATIONS: usize = 256 << 10;

/// The part of a configuration that this way of writing can touch.
fn touchable(kind: &dyn Kind, config: &Value, subresource: &str) -> Value {
    let mut out = config.clone();
    if kind.custom().is_some() {
        // Otherwise 3.0 would conflict with the stored 3.
        crate::apiextensions::defaulting::whole_numbers(&mut out);
    }
    if let Value::Object(map) = &mut out {
        ignored(kind, subresource).iter().for_each(|name| drop(map.remove(*name)));
        if subresource == "status" {
            map.retain(|key, _| matches!(key.as_str(), "apiVersion" | "kind" | "metadata" | "status"));
        }
    }
    out
}

/// What a configuration owns.
fn owned(config: &Value, shape: Shape<'_>) -> Set {
    const META: [&str; 9] = [
        "name", "namespace", "creationTimestamp", "selfLink", "uid", "clusterName", "generation", "managedFields", "resourceVersion",
    ];
    let mut set = fields::of_value(config, shape);
    set.children.remove("f:apiVersion");
    set.children.remove("f:kind");
    if let Some(metadata) = set.children.get_mut("f:metadata") {
        metadata.member = false;
        metadata.children.retain(|key, _| !META.iter().any(|name| key.strip_prefix("f:") == Some(name)));
        if metadata.children.is_empty() {
            set.children.remove("f:metadata");
        }
    }
    set
}

/// Applies a configuration, which [`super::typed`] has checked. `live` is absent where the object is to be created. The answer has
/// not been brought into its normal form, defaulted or validated yet.
pub fn apply(
    kind: &dyn Kind,
    live: Option<&Value>,
    config: &Value,
    writer: Writer<'_>,
    force: bool,
) -> Result<Value, ApiError> {
    if writer.manager.is_empty() {
        let finding = crate::field::FieldError::required("fieldManager", "is required for apply patch");
        let kind = crate::meta::GroupVersionKind::new("meta.k8s.io", "", "PatchOptions");
        return Err(ApiError::invalid(&kind, "", &[finding]));
    }
    if !list(config, "metadata.managedFields").is_empty() {
        return Err(ApiError::bad_request("metadata.managedFields must be nil"));
    }
    let shape = fields::of_kind(kind);
    let api_version = text(config, "apiVersion").to_owned();
    let given = touchable(kind, config, writer.subresource);
    let config_set = owned(&given, shape);
    let Some(live) = live else {
        let mut created = config.clone();
        if let Value::Object(map) = &mut created {
            map.entry("metadata").or_insert_with(|| json!({}));
        }
        write(&mut created, vec![entry(&writer, "Apply", &api_version, config_set)]);
        return Ok(created);
    };
    let mut entries = entries(live);
    if entries.is_empty() {
        let first = Writer { manager: BEFORE_FIRST, subresource: "", ..writer };
        let known = |object: &Value| stripped(&touchable(kind, object, ""));
        let set = fields::changed(&known(live), &known(&blank(kind)), shape);
        entries.push(entry(&first, "Update", &api_version, set));
    }
    let own = entries.iter().position(|entry| {
        entry.manager == writer.manager && entry.operation == "Apply" && entry.subresource == writer.subresource
    });
    let before = own.map(|at| entries.remove(at));
    let mut merged = fields::merge(live, &given, shape);
    if let Some(before) = before.as_ref().filter(|before| !before.set.is_empty()) {
        let managed = entries.iter().fold(config_set.clone(), |all, entry| all.union(&entry.set));
        let system = system_metadata(&merged);
        merged = prune(&merged, &before.set, &managed, shape);
        let metadata = merged.as_object_mut().map(|map| map.entry("metadata").or_insert(Value::Null));
        if let Some(metadata) = metadata {
            let mut all = metadata.as_object().cloned().unwrap_or_default();
            all.extend(system);
            *metadata = Value::Object(all);
        }
    }
    let (old, new) = (stripped(live), stripped(&merged));
    let taken_over = match writer.manager {
        KUBECTL => last_applied(live, &api_version, shape),
        _ => Set::default(),
    };
    settle_conflicts(&mut entries, &fields::changed(&new, &old, shape), &taken_over, force)?;
    let removed = fields::of_new(&old, shape).minus(&fields::of_new(&new, shape));
    entries.iter_mut().for_each(|entry| entry.set = entry.set.minus(&removed));
    let mut mine = entry(&writer, "Apply", &api_version, config_set);
    if new == old {
        // Nothing was written, so nothing happened at this time.
        mine.time = before.map_or(Value::Null, |before| before.time);
    }
    entries.push(mine);
    write(&mut merged, entries);
    if writer.manager == KUBECTL {
        note_last_applied(&mut merged, config);
    }
    Ok(merged)
}

/// What the server keeps in an object's metadata: that goes with no configuration.
fn system_metadata(object: &Value) -> Map<String, Value> {
    const OWNED: [&str; 4] = ["annotations", "finalizers", "labels", "ownerReferences"];
    let metadata = object.get("metadata").and_then(Value::as_object).into_iter().flatten();
    metadata.filter(|(key, _)| !OWNED.contains(&key.as_str())).map(|(key, value)| (key.clone(), value.clone())).collect()
}

fn annotations(object: &Value) -> Option<&Map<String, Value>> {
    object.pointer("/metadata/annotations")?.as_object()
}

/// What `kubectl apply` without `--server-side` applied last and has not been changed since: `kubectl apply --server-side` takes it
/// over without a conflict.
fn last_applied(live: &Value, api_version: &str, shape: Shape<'_>) -> Set {
    let text = annotations(live).and_then(|annotations| annotations.get(LAST_APPLIED)?.as_str());
    let Some(config) = text.and_then(|text| serde_json::from_str::<Value>(text).ok()) else { return Set::default() };
    if self::text(&config, "apiVersion") != api_version {
        return Set::default();
    }
    let (set, kept) = (fields::of_value(&config, shape), fields::of_new(live, shape));
    set.common(&kept).minus(&fields::changed(live, &config, shape))
}

/// Notes the configuration where a later `kubectl apply` without `--server-side` looks for it.
fn note_last_applied(object: &mut Value, config: &Value) {
    let known = annotations(object).and_then(|annotations| annotations.get(LAST_APPLIED)?.as_str());
    if known.is_none_or(str::is_empty) {
        return;
    }
    let mut config = config.clone();
    if let Some(Value::Object(annotations)) = config.pointer_mut("/metadata/annotations") {
        annotations.remove(LAST_APPLIED);
    }
    let Some(Value::Object(annotations)) = object.pointer_mut("/metadata/annotations") else { return };
    annotations.insert(LAST_APPLIED.to_owned(), format!("{config}\n").into());
    let size: usize = annotations.iter().map(|(key, value)| key.len() + value.as_str().map_or(0, str::len)).sum();
    if size > MAX_ANNOTATIONS {
        annotations.remove(LAST_APPLIED);
    }
}

fn named(entry: &Entry) -> String {
    let mut out = format!("{:?}", entry.manager);
    if !entry.subresource.is_empty() {
        out.push_str(&format!(" with subresource {:?}", entry.subresource));
    }
    if entry.operation == "Update" {
        out.push_str(&format!(" using {}", entry.api_version));
    }
    out
}

/// Refuses the write where others own what it changes and it may not take over; with `force`, takes all of it.
fn settle_conflicts(entries: &mut [Entry], touched: &Set, taken_over: &Set, force: bool) -> Result<(), ApiError> {
    let mut found: Vec<(String, String)> = Vec::new();
    let clashes: Vec<Set> = entries.iter().map(|entry| entry.set.common(touched)).collect();
    for (entry, clash) in entries.iter().zip(&clashes).filter(|_| !force) {
        let name = named(entry);
        found.extend(clash.minus(taken_over).paths().into_iter().map(|path| (name.clone(), path)));
    }
    // Within one manager in the order of its fields.
    found.sort_by(|one, other| one.0.cmp(&other.0));
    let message = match found.as_slice() {
        [] => {
            entries.iter_mut().zip(&clashes).for_each(|(entry, clash)| entry.set = entry.set.minus(clash));
            return Ok(());
        }
        [(manager, path)] => format!("Apply failed with 1 conflict: conflict with {manager}: {path}"),
        several => {
            let mut lines: Vec<String> = Vec::new();
            let mut last = "";
            for (manager, path) in several {
                if manager != last {
                    lines.push(format!("conflicts with {manager}:"));
                    last = manager;
                }
                lines.push(format!("- {path}"));
            }
            format!("Apply failed with {} conflicts: {}", several.len(), lines.join("\n"))
        }
    };
    let error = ApiError::new(409, "Conflict", message);
    Err(found.into_iter().fold(error, |error, (manager, path)| {
        error.with_cause("FieldManagerConflict", format!("conflict with {manager}"), &path)
    }))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::jiff::Timestamp;

    use super::super::managed::track;
    use super::*;

    fn kind() -> &'static dyn Kind {
        crate::kinds::find_kind("", "v1", "ConfigMap").expect("kind")
    }

    fn writer(manager: &str) -> Writer<'_> {
        Writer { manager, subresource: "", now: Timestamp::UNIX_EPOCH }
    }

    fn config(data: Value) -> Value {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c", "namespace": "n"}, "data": data})
    }

    #[test]
    fn creates_changes_and_removes() {
        let one = apply(kind(), None, &config(json!({"a": "1", "b": "2"})), writer("m1"), false).expect("created");
        assert_eq!(one["metadata"]["managedFields"], json!([{"manager": "m1", "operation": "Apply", "apiVersion": "v1",
            "time": "1970-01-01T00:00:00Z", "fieldsType": "FieldsV1", "fieldsV1": {"f:data": {"f:a": {}, "f:b": {}}}}]));
        let two = apply(kind(), Some(&one), &config(json!({"a": "1", "c": "3"})), writer("m1"), false).expect("applied");
        assert_eq!(two["data"], json!({"a": "1", "c": "3"}));
    }

    #[test]
    fn conflicts() {
        let one = apply(kind(), None, &config(json!({"a": "1", "b": "2"})), writer("m1"), false).expect("created");
        let error = apply(kind(), Some(&one), &config(json!({"a": "9"})), writer("m2"), false).expect_err("conflict");
        assert_eq!(error.message, "Apply failed with 1 conflict: conflict with \"m1\": .data.a");
        assert_eq!((error.code, error.details.causes[0].field.as_str()), (409, ".data.a"));
        let forced = apply(kind(), Some(&one), &config(json!({"a": "9"})), writer("m2"), true).expect("forced");
        assert_eq!(forced["data"], json!({"a": "9", "b": "2"}));
        // The same value is shared, not fought over.
        let shared = apply(kind(), Some(&one), &config(json!({"a": "1"})), writer("m2"), false).expect("shared");
        let gone = apply(kind(), Some(&shared), &config(json!({"b": "2"})), writer("m1"), false).expect("given up");
        assert_eq!(gone["data"], json!({"a": "1", "b": "2"}));
        let mut updated = one.clone();
        updated["data"]["a"] = "7".into();
        track(kind(), Some(&one), &mut updated, writer("kubectl"));
        let error = apply(kind(), Some(&updated), &config(json!({"a": "1", "b": "2"})), writer("m1"), false).expect_err("conflict");
        assert_eq!(error.message, "Apply failed with 1 conflict: conflict with \"kubectl\" using v1: .data.a");
    }

    #[test]
    fn lists_by_key() {
        let pods = crate::kinds::find_kind("", "v1", "Pod").expect("kind");
        let pod = |containers: Value| json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"containers": containers}});
        let one = apply(pods, None, &pod(json!([{"name": "a", "image": "x", "ports": [{"containerPort": 80}]}, {"name": "b", "image": "y"}])), writer("m"), false).expect("created");
        assert_eq!(
            one["metadata"]["managedFields"][0]["fieldsV1"]["f:spec"]["f:containers"]["k:{\"name\":\"a\"}"],
            json!({".": {}, "f:name": {}, "f:image": {}, "f:ports": {"k:{\"containerPort\":80,\"protocol\":\"TCP\"}": {".": {}, "f:containerPort": {}}}})
        );
        let two = apply(pods, Some(&one), &pod(json!([{"name": "b", "image": "z"}])), writer("m"), false).expect("applied");
        assert_eq!(two["spec"]["containers"], json!([{"name": "b", "image": "z"}]));
    }
}
