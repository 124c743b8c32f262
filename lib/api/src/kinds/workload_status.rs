//! What may be wrong with the numbers that controllers report of the pods they keep.

use serde_json::{Value, json};

use super::show::number;
use crate::cursor::At;
use crate::field::FieldError;
use crate::kind::Part;
use crate::validate::not_negative;

/// Numbers of pods with a property, of which there cannot be more than pods.
struct Counts {
    /// In the order in which they are looked at.
    among: &'static [&'static str],
    /// How findings call the number of ready pods.
    ready: &'static str,
}

const DEPLOYMENT: Counts = Counts { among: &["updatedReplicas", "readyReplicas", "availableReplicas"], ready: "readyReplicas" };
const REPLICAS: Counts = Counts { among: &["fullyLabeledReplicas", "readyReplicas", "availableReplicas"], ready: "readyReplicas" };
const STATEFUL_SET: Counts =
    Counts { among: &["readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas"], ready: "status.readyReplicas" };
const DAEMON_SET: Counts = Counts { among: &[], ready: "" };

/// A Deployment's.
pub fn deployment(new: &Value, old: &Value, part: Part<'_>) -> Vec<FieldError> {
    check(&DEPLOYMENT, new, old, part)
}

/// A ReplicaSet's or ReplicationController's.
pub fn replicas(new: &Value, old: &Value, part: Part<'_>) -> Vec<FieldError> {
    check(&REPLICAS, new, old, part)
}

/// A StatefulSet's.
pub fn stateful_set(new: &Value, old: &Value, part: Part<'_>) -> Vec<FieldError> {
    check(&STATEFUL_SET, new, old, part)
}

/// A DaemonSet's.
pub fn daemon_set(new: &Value, old: &Value, part: Part<'_>) -> Vec<FieldError> {
    check(&DAEMON_SET, new, old, part)
}

fn check(counts: &Counts, new: &Value, old: &Value, part: Part<'_>) -> Vec<FieldError> {
    let mut findings = Vec::new();
    if part != Part::Status {
        return findings;
    }
    let status = At::root(new).get("status");
    // Every number that such a status has is a count.
    for (name, value) in status.value.as_object().into_iter().flatten().filter(|(_, value)| value.is_i64()) {
        not_negative(&mut findings, &At::new(status.sub(name), value));
    }
    let mut most = |name: &str, most: i64, detail: &str| {
        let count = status.get(name);
        if count.int().is_some_and(|count| count > most) {
            findings.push(count.invalid(detail));
        }
    };
    for name in counts.among {
        most(name, number(new, "status.replicas"), "cannot be greater than status.replicas");
    }
    if !counts.among.is_empty() {
        most("availableReplicas", number(new, "status.readyReplicas"), &format!("cannot be greater than {}", counts.ready));
    }
    let count = number(new, "status.collisionCount");
    if count < number(old, "status.collisionCount") {
        findings.push(FieldError::invalid("status.collisionCount", json!(count), "cannot be decremented"));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_more_than_there_are() {
        let old = json!({"status": {"collisionCount": 2}});
        let said = |rule: fn(&Value, &Value, Part<'_>) -> Vec<FieldError>, mut status: Value| {
            status["collisionCount"] = json!(2);
            let found = rule(&json!({ "status": status }), &old, Part::Status);
            found.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        let fine = json!({"replicas": 3, "updatedReplicas": 3, "readyReplicas": 2, "availableReplicas": 2, "unavailableReplicas": 9});
        assert_eq!(said(deployment, fine), Vec::<String>::new());
        assert_eq!(
            said(stateful_set, json!({"replicas": 1, "readyReplicas": 1, "currentReplicas": 2})),
            ["status.currentReplicas: Invalid value: 2: cannot be greater than status.replicas"]
        );
        assert_eq!(
            said(stateful_set, json!({"replicas": 2, "readyReplicas": 1, "availableReplicas": 2})),
            ["status.availableReplicas: Invalid value: 2: cannot be greater than status.readyReplicas"]
        );
        assert_eq!(
            said(replicas, json!({"replicas": 2, "readyReplicas": 1, "availableReplicas": 2})),
            ["status.availableReplicas: Invalid value: 2: cannot be greater than readyReplicas"]
        );
        assert_eq!(said(daemon_set, json!({"numberReady": -1})), ["status.numberReady: Invalid value: -1: must be greater than or equal to 0"]);
        let lower = deployment(&json!({"status": {"collisionCount": 1}}), &old, Part::Status);
        assert_eq!(lower[0].to_string(), "status.collisionCount: Invalid value: 1: cannot be decremented");
    }
}
