//! The bookkeeping of who set which field: `metadata.managedFields`.

use k8s_openapi::jiff::Timestamp;
use serde_json::{Map, Value, json};

use super::fields::{self, Set};
use crate::cursor::{list, text};
use crate::kind::Kind;
use crate::schema::check::time_text;

/// More managers than this that only update are put together.
const MAX_UPDATE_MANAGERS: usize = 10;
const ANCIENT: &str = "ancient-changes";

/// Who writes, and how.
#[derive(Debug, Clone, Copy)]
pub struct Writer<'a> {
    /// `fieldManager`, or what the User-Agent says.
    pub manager: &'a str,
    /// Empty for the object itself.
    pub subresource: &'a str,
    /// The time to note.
    pub now: Timestamp,
}

/// What one manager owns.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) manager: String,
    pub(super) operation: String,
    pub(super) api_version: String,
    pub(super) subresource: String,
    pub(super) time: Value,
    pub(super) set: Set,
}

/// The object without the fields that never have an owner.
pub(super) fn stripped(object: &Value) -> Value {
    stripped_without(object, &[])
}

/// The same, also without these members.
fn stripped_without(object: &Value, skipped: &[&str]) -> Value {
    const META: [&str; 11] = [
        "name",
        "namespace",
        "creationTimestamp",
        "selfLink",
        "uid",
        "clusterName",
        "generation",
        "managedFields",
        "resourceVersion",
        "deletionTimestamp",
        "deletionGracePeriodSeconds",
    ];
    let without = |map: &Map<String, Value>, names: &[&str]| -> Map<String, Value> {
        let mut kept = Map::new();
        for (name, value) in map.iter().filter(|(name, _)| !names.contains(&name.as_str())) {
            kept.insert(name.clone(), value.clone());
        }
        kept
    };
    let Value::Object(map) = object else { return object.clone() };
    let mut out = without(map, &[&["apiVersion", "kind", "metadata"], skipped].concat());
    match map.get("metadata") {
        Some(Value::Object(meta)) => {
            let meta = without(meta, &META);
            if !meta.is_empty() {
                out.insert("metadata".to_owned(), Value::Object(meta));
            }
        }
        Some(other) => drop(out.insert("metadata".to_owned(), other.clone())),
        None => {}
    }
    Value::Object(out)
}

/// Fields without managed-fields entries for this kind of write: they are not taken from the client.
pub(super) fn ignored(kind: &dyn Kind, subresource: &str) -> &'static [&'static str] {
    let has_status = kind.subresources().iter().any(|sub| sub.name == "status");
    match (kind.names().plural, subresource) {
        // What is requested is settled with the creation.
        ("certificatesigningrequests", "") => &["spec", "status"],
        (_, "") if has_status => &["status"],
        (_, "status") => &["spec"],
        _ => &[],
    }
}

/// The entries of an object.
pub(super) fn entries(object: &Value) -> Vec<Entry> {
    let read = |entry: &Value| Entry {
        manager: text(entry, "manager").to_owned(),
        operation: text(entry, "operation").to_owned(),
        api_version: text(entry, "apiVersion").to_owned(),
        subresource: text(entry, "subresource").to_owned(),
        time: entry.get("time").cloned().unwrap_or(Value::Null),
        set: Set::from_json(entry.get("fieldsV1").unwrap_or(&Value::Null)),
    };
    list(object, "metadata.managedFields").iter().map(read).filter(|entry| !entry.operation.is_empty()).collect()
}

/// Puts them into an object, in the order that Kubernetes keeps.
pub(super) fn write(object: &mut Value, mut entries: Vec<Entry>) {
    entries.retain(|entry| !entry.set.is_empty());
    collapse(&mut entries);
    // Apply before Update, then by time: the order that Kubernetes keeps.
    entries.sort_by(|a, b| {
        let key =
            |entry: &Entry| (entry.operation.clone(), entry.time.as_str().unwrap_or_default().to_owned(), entry.manager.clone());
        key(a).cmp(&key(b))
    });
    let written: Vec<Value> = entries
        .into_iter()
        .map(|entry| {
            let mut map = Map::new();
            map.insert("manager".to_owned(), entry.manager.into());
            map.insert("operation".to_owned(), entry.operation.into());
            map.insert("apiVersion".to_owned(), entry.api_version.into());
            if !entry.time.is_null() {
                map.insert("time".to_owned(), entry.time);
            }
            map.insert("fieldsType".to_owned(), "FieldsV1".into());
            map.insert("fieldsV1".to_owned(), entry.set.into_json());
            if !entry.subresource.is_empty() {
                map.insert("subresource".to_owned(), entry.subresource.into());
            }
            Value::Object(map)
        })
        .collect();
    if let Some(Value::Object(meta)) = object.get_mut("metadata") {
        if written.is_empty() {
            meta.remove("managedFields");
        } else {
            meta.insert("managedFields".to_owned(), Value::Array(written));
        }
    }
}

/// Puts the oldest updaters together where there are too many.
fn collapse(entries: &mut Vec<Entry>) {
    let updaters = |entries: &[Entry]| entries.iter().filter(|entry| entry.operation == "Update").count();
    while updaters(entries) > MAX_UPDATE_MANAGERS {
        let oldest = entries
            .iter()
            .enumerate()
            .filter(|(_, entry)| entry.operation == "Update" && entry.manager != ANCIENT)
            .min_by_key(|(_, entry)| entry.time.as_str().unwrap_or_default().to_owned())
            .map(|(at, _)| at);
        let Some(oldest) = oldest else { return };
        let old = entries.remove(oldest);
        let home = entries.iter_mut().find(|entry| {
            entry.manager == ANCIENT && entry.api_version == old.api_version && entry.subresource == old.subresource
        });
        match home {
            Some(home) => {
                home.set = home.set.union(&old.set);
                home.time = old.time;
            }
            None => {
                entries.push(Entry { manager: ANCIENT.to_owned(), ..old });
                if updaters(entries) > MAX_UPDATE_MANAGERS {
                    continue;
                }
                return;
            }
        }
    }
}

/// A new entry of a writer.
pub(super) fn entry(writer: &Writer<'_>, operation: &str, api_version: &str, set: Set) -> Entry {
    Entry {
        manager: writer.manager.to_owned(),
        operation: operation.to_owned(),
        api_version: api_version.to_owned(),
        subresource: writer.subresource.to_owned(),
        time: time_text(writer.now).into(),
        set,
    }
}

/// An empty object of the kind, with the fields that every object of it has.
pub(super) fn blank(kind: &dyn Kind) -> Value {
    let mut object = json!({});
    // An object without fields has none of a wrong type.
    kind.check(&mut object).ok();
    object
}

/// Notes who changed what in an ordinary write (create, update, patch): call it after all defaulting, with the stored
/// object (`None` on create). A write of `managedFields: [{}]` forgets all owners.
pub fn track(kind: &dyn Kind, old: Option<&Value>, new: &mut Value, writer: Writer<'_>) {
    let shape = fields::of_kind(kind);
    let sent = list(new, "metadata.managedFields");
    let reset = matches!(sent, [only] if only.as_object().is_some_and(Map::is_empty));
    // After a reset of managedFields an object has no entries until the next apply.
    if old.is_some_and(|old| list(old, "metadata.managedFields").is_empty()) && sent.is_empty() {
        return;
    }
    let mut entries = match old {
        _ if reset => Vec::new(),
        // Leaving the list out keeps it; sending one (with entries) sets it.
        Some(old) if sent.is_empty() => entries(old),
        _ => entries(new),
    };
    if reset {
        write(new, Vec::new());
        return;
    }
    let api_version = text(new, "apiVersion").to_owned();
    let mut skipped = ignored(kind, writer.subresource).to_vec();
    if let Some(old) = old {
        // Most updates leave one of these as it is, and then none of its fields changes its owner.
        skipped.extend(["spec", "status", "data"].into_iter().filter(|name| old.get(name) == new.get(name)));
    }
    // The spec is most of an object, so it is moved to `after` and back instead of being copied.
    let spec = new.get_mut("spec").map(Value::take);
    let mut after = stripped_without(new, &skipped);
    let mut before = match old {
        Some(old) => stripped_without(old, &skipped),
        None => stripped_without(&blank(kind), &skipped),
    };
    if let Some(spec) = spec {
        *after.get_mut("spec").unwrap_or_else(|| &mut new["spec"]) = spec;
    }
    // Every object has metadata, whatever it says: to write a label is not to own what holds all of them.
    for state in [&mut after, &mut before] {
        if let Value::Object(state) = state {
            state.entry("metadata").or_insert_with(|| json!({}));
        }
    }
    let touched = fields::changed(&after, &before, shape);
    let gone = match old {
        Some(_) => fields::of_new(&before, shape).minus(&fields::of_new(&after, shape)),
        None => Set::default(),
    };
    if let Some(spec) = after.get_mut("spec") {
        new["spec"] = spec.take();
    }
    if !touched.is_empty() || !gone.is_empty() {
        let own = entries.iter().position(|entry| {
            entry.manager == writer.manager
                && entry.operation == "Update"
                && entry.api_version == api_version
                && entry.subresource == writer.subresource
        });
        for (at, entry) in entries.iter_mut().enumerate() {
            entry.set = entry.set.minus(&gone);
            if Some(at) != own {
                entry.set = entry.set.minus(&touched);
            }
        }
        match own {
            Some(at) => {
                entries[at].set = entries[at].set.union(&touched);
                entries[at].time = time_text(writer.now).into();
            }
            None => entries.push(entry(&writer, "Update", &api_version, touched)),
        }
    }
    write(new, entries);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_new_is_owned_with_what_holds_it() {
        let kind = crate::kinds::find_kind("", "v1", "ConfigMap").expect("kind");
        let writer = |manager: &'static str| Writer { manager, subresource: "", now: Timestamp::UNIX_EPOCH };
        let mut made =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c", "namespace": "n"}, "data": {"a": "1"}});
        made["metadata"]["labels"] = json!({"l": "1"});
        track(kind, None, &mut made, writer("m"));
        let holders = json!({"f:data": {".": {}, "f:a": {}}, "f:metadata": {"f:labels": {".": {}, "f:l": {}}}});
        assert_eq!(made["metadata"]["managedFields"][0]["fieldsV1"], holders);
        let mut bare = made.clone();
        bare["metadata"].as_object_mut().expect("metadata").remove("labels");
        track(kind, Some(&made), &mut bare, writer("n"));
        assert_eq!(bare["metadata"]["managedFields"][0]["fieldsV1"], json!({"f:data": {".": {}, "f:a": {}}}), "{bare}");
    }
}
