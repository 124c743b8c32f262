//! What of an object depends on who writes it and when, and therefore is no kind's own rule. Pure.

use balsa_api::cursor::{find, list, text};
use serde_json::{Map, Value, json};

use crate::request::{Operation, Review};
use crate::value;

/// Fills it in, after the kind has prepared the object.
pub fn stamp(review: &Review<'_>, object: &mut Value) {
    let names = review.target.kind.names();
    let now = value::timestamp(review.call.now);
    match (names.group, names.plural, review.operation) {
        ("certificates.k8s.io", "certificatesigningrequests", Operation::Create) => requestor(review, object),
        ("certificates.k8s.io", "certificatesigningrequests", Operation::Update) => {
            condition_times(object, review.old.unwrap_or(&Value::Null), &now);
        }
        ("apiregistration.k8s.io", "apiservices", Operation::Create) => {
            if !balsa_api::kinds::api_service::is_remote(object) {
                object["status"] = json!({"conditions": [balsa_api::kinds::api_service::locally_available(&now)]});
            }
        }
        // A new pod's only condition says that it has scheduling gates.
        ("", "pods", Operation::Create) => {
            if let Some(time) = object.pointer_mut("/status/conditions/0/lastTransitionTime") {
                *time = json!(now);
            }
        }
        ("", "persistentvolumes", Operation::Create) => {
            value::member(object, "status").insert("lastPhaseTransitionTime".to_owned(), json!(now));
        }
        ("", "persistentvolumes", Operation::Update) if review.subresource == "status" => {
            phase_time(object, review.old.unwrap_or(&Value::Null), &now);
        }
        ("resource.k8s.io", "resourceslices", Operation::Create | Operation::Update) => taint_times(object, &now),
        ("resource.k8s.io", "devicetaintrules", Operation::Create | Operation::Update) => {
            rule_time(object, review.old.unwrap_or(&Value::Null), &now);
        }
        _ => {}
    }
}

/// A request for a certificate says who asked; nobody says it for himself.
fn requestor(review: &Review<'_>, object: &mut Value) {
    let caller = &review.call.caller;
    let spec = value::member(object, "spec");
    for field in ["username", "uid", "groups", "extra"] {
        spec.remove(field);
    }
    spec.insert("username".to_owned(), json!(caller.user));
    if !caller.uid.is_empty() {
        spec.insert("uid".to_owned(), json!(caller.uid));
    }
    if !caller.groups.is_empty() {
        spec.insert("groups".to_owned(), json!(caller.groups));
    }
    if !caller.extra.is_empty() {
        spec.insert("extra".to_owned(), json!(caller.extra));
    }
}

/// Conditions without times get them; the time of the transition stays where the status does.
fn condition_times(object: &mut Value, old: &Value, now: &str) {
    let Some(conditions) = object.pointer_mut("/status/conditions").and_then(Value::as_array_mut) else { return };
    for condition in conditions {
        let same = |other: &&Value| ["type", "status"].iter().all(|field| text(other, field) == text(condition, field));
        let before = list(old, "status.conditions").iter().find(same).map(|other| find(other, "lastTransitionTime").clone());
        for (field, time) in [("lastUpdateTime", None), ("lastTransitionTime", before)] {
            if find(condition, field).is_null() {
                condition[field] = time.filter(|time| !time.is_null()).unwrap_or_else(|| json!(now));
            }
        }
    }
}

/// A volume's phase moves with a time, unless whoever moved it gave one.
fn phase_time(object: &mut Value, old: &Value, now: &str) {
    const TIME: &str = "status.lastPhaseTransitionTime";
    let moved = text(object, "status.phase") != text(old, "status.phase");
    let (given, before) = (find(object, TIME).clone(), find(old, TIME).clone());
    let time = match (moved, given.is_null()) {
        (true, true) => json!(now),
        (true, false) if given == before => json!(now),
        (false, true) if !before.is_null() => before,
        _ => return,
    };
    value::member(object, "status").insert("lastPhaseTransitionTime".to_owned(), time);
}

/// Another effect makes it a new taint, unless the writer gives it another time too.
fn rule_time(rule: &mut Value, old: &Value, now: &str) {
    let (taint, before) = (&mut rule["spec"]["taint"], find(old, "spec.taint"));
    if taint["timeAdded"].is_null() || (taint["effect"] != before["effect"] && taint["timeAdded"] == before["timeAdded"]) {
        taint["timeAdded"] = json!(now);
    }
}

fn taint_times(slice: &mut Value, now: &str) {
    let Some(devices) = slice.pointer_mut("/spec/devices").and_then(Value::as_array_mut) else { return };
    let taints = devices.iter_mut().filter_map(|device| device.get_mut("taints").and_then(Value::as_array_mut)).flatten();
    for taint in taints.filter_map(Value::as_object_mut) {
        let taint: &mut Map<String, Value> = taint;
        if taint.get("timeAdded").is_none_or(Value::is_null) {
            taint.insert("timeAdded".to_owned(), json!(now));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phase_moves_with_its_time() {
        let volume = |phase: &str, time: Option<&str>| json!({"status": {"phase": phase, "lastPhaseTransitionTime": time}});
        let table = [
            (volume("Bound", None), volume("Available", Some("1")), "2"),
            (volume("Bound", Some("1")), volume("Available", Some("1")), "2"),
            (volume("Bound", Some("9")), volume("Available", Some("1")), "9"),
            (volume("Bound", None), volume("Bound", Some("1")), "1"),
        ];
        for (mut new, old, time) in table {
            phase_time(&mut new, &old, "2");
            assert_eq!(text(&new, "status.lastPhaseTransitionTime"), time, "{old}");
        }
    }

    #[test]
    fn times_move_with_the_status() {
        let old = json!({"status": {"conditions": [{"type": "A", "status": "True", "lastTransitionTime": "1"}]}});
        let mut new = json!({"status": {"conditions": [{"type": "A", "status": "True"}, {"type": "B", "status": "True"}]}});
        condition_times(&mut new, &old, "2");
        assert_eq!(new["status"]["conditions"], json!([
            {"type": "A", "status": "True", "lastTransitionTime": "1", "lastUpdateTime": "2"},
            {"type": "B", "status": "True", "lastTransitionTime": "2", "lastUpdateTime": "2"}]));
        let mut slice = json!({"spec": {"devices": [{"taints": [{"key": "a"}, {"key": "b", "timeAdded": "1"}]}]}});
        taint_times(&mut slice, "2");
        assert_eq!(slice["spec"]["devices"][0]["taints"], json!([{"key": "a", "timeAdded": "2"}, {"key": "b", "timeAdded": "1"}]));
    }
}
