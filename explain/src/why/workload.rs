//! `why` for objects that are not pods: which pods belong to them, and which of those needs explaining.

use std::collections::BTreeSet;

use balsa_api::cursor::{list, text};
use serde_json::Value;

use super::pod::Event;
use crate::json::conditions;

/// Events that are shown, the newest ones.
const EVENTS: usize = 5;

/// The pods that a Service selects.
pub fn selected<'p>(service: &Value, pods: &'p [Value]) -> Vec<&'p Value> {
    let Some(selector) = service["spec"]["selector"].as_object() else { return Vec::new() };
    pods.iter().filter(|pod| selector.iter().all(|(key, value)| pod["metadata"]["labels"].get(key) == Some(value))).collect()
}

/// The pods that an object owns, directly or through one of the ReplicaSets and Jobs in `between`.
pub fn owned<'p>(object: &Value, between: &[Value], pods: &'p [Value]) -> Vec<&'p Value> {
    let is_owned = |one: &Value, owners: &BTreeSet<&str>| {
        list(one, "metadata.ownerReferences").iter().any(|reference| owners.contains(text(reference, "uid")))
    };
    let top = BTreeSet::from([text(object, "metadata.uid")]);
    let mut owners = top.clone();
    owners.extend(between.iter().filter(|one| is_owned(one, &top)).map(|one| text(one, "metadata.uid")));
    pods.iter().filter(|pod| is_owned(pod, &owners)).collect()
}

/// The first line for an object with pods, and the pod to explain below it. `kind` is the singular, as in kubectl.
pub fn worst<'p>(kind: &str, object: &Value, pods: &[&'p Value]) -> Option<(String, &'p Value)> {
    let worst = pods.iter().max_by_key(|pod| severity(pod))?;
    let healthy = pods.iter().filter(|pod| severity(pod) == 0).count();
    Some((format!("{kind} {}: {healthy} of {} pods are healthy.\n", text(object, "metadata.name"), pods.len()), worst))
}

/// The answer for an object without pods: its conditions and its events.
pub fn without_pods(kind: &str, object: &Value, events: &[Event]) -> String {
    let mut out = format!("{kind} {}\n", text(object, "metadata.name"));
    for condition in conditions(object) {
        let [kind, status, reason, message] = ["type", "status", "reason", "message"].map(|field| text(condition, field));
        out += &format!("  {kind}={status} {reason} {message}\n");
    }
    if kind == "service" {
        out += &format!("  no pod matches its selector: {}\n", object["spec"]["selector"]);
    }
    out.extend(events.iter().rev().take(EVENTS).map(|event| format!("  {}: {}\n", event.reason, event.message)));
    out
}

/// 0 for a healthy pod.
fn severity(pod: &Value) -> u8 {
    match text(pod, "status.phase") {
        "Succeeded" => 0,
        "Running" if balsa_api::pod::is_ready_json(pod) => 0,
        "Failed" => 1,
        "Running" => 2,
        _ => 3,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_worst_pod_is_one_that_does_not_run() {
        let pod =
            |phase: &str, ready: &str| json!({"status": {"phase": phase, "conditions": [{"type": "Ready", "status": ready}]}});
        let pods = [pod("Running", "True"), pod("Pending", "False"), pod("Running", "False"), pod("Succeeded", "False")];
        let found = worst("job", &json!({"metadata": {"name": "j"}}), &Vec::from_iter(&pods));
        assert_eq!(found, Some(("job j: 2 of 4 pods are healthy.\n".to_owned(), &pods[1])));
    }

    #[test]
    fn pods_are_found_through_their_owners() {
        let object = |uid: &str, owner: &str| json!({"metadata": {"uid": uid, "ownerReferences": [{"uid": owner}]}});
        let pods = [object("a", "set"), object("b", "other set"), object("c", "top")];
        let between = [object("set", "top"), object("other set", "other")];
        assert_eq!(owned(&object("top", ""), &between, &pods), [&pods[0], &pods[2]]);
    }
}
