//! `StorageVersionMigration`: a request to store all objects of a resource again, in the current version and encryption.

use serde_json::Value;

use super::definition::{Definition, PLAIN, column, names, status_of};
use super::show;
use crate::cursor::{At, list, text};
use crate::field::FieldError;
use crate::kind::Part;
use crate::validate::text::{dns1035_problems, subdomain_problems};
use crate::validate::{IMMUTABLE, conditions, fixed};

/// The kind.
pub static STORAGE_VERSION_MIGRATION: Definition = Definition {
    names: names!(
        "storagemigration.k8s.io",
        "v1",
        "StorageVersionMigration",
        "storageversionmigrations",
        "storageversionmigration"
    ),
    namespaced: false,
    subresources: &[status_of("storagemigration.k8s.io", "v1", "StorageVersionMigration")],
    status: true,
    unconditional_update: false,
    status_keeps_metadata: true,
    validate,
    validate_update: |new, old, part| {
        if part == Part::Status {
            return status(new, old);
        }
        fixed(new, old, &["spec"])
    },
    columns: &[column("Name"), column("Resource"), column("Status")],
    cells: |object, _| {
        let resource = format!("{}.{}", text(object, "spec.resource.resource"), text(object, "spec.resource.group"));
        let state = ["Succeeded", "Failed", "Running"].into_iter().find(|kind| holds(object, kind));
        vec![show::name(object), resource.trim_end_matches('.').into(), state.unwrap_or("Unknown").into()]
    },
    ..PLAIN
};

fn holds(object: &Value, kind: &str) -> bool {
    list(object, "status.conditions").iter().any(|condition| condition["type"] == kind && condition["status"] == "True")
}

fn validate(object: &Value) -> Vec<FieldError> {
    let [resource, group] = ["resource", "group"].map(|field| At::root(object).at("spec.resource").get(field));
    let invalid = |at: &At<'_>, problems: Vec<String>| (!problems.is_empty()).then(|| at.invalid(&problems.join(",")));
    let of_resource = match resource.str() {
        "" => Some(resource.required("resource is required to be set")),
        name => invalid(&resource, dns1035_problems(name)),
    };
    let of_group = invalid(&group, subdomain_problems(group.str())).filter(|_| !group.is_empty());
    of_resource.into_iter().chain(of_group).collect()
}

fn status(new: &Value, old: &Value) -> Vec<FieldError> {
    let status = At::root(new).get("status");
    let (version, all) = (status.get("resourceVersion"), status.get("conditions"));
    let mut findings = Vec::new();
    if version.str().starts_with('0') || !version.str().bytes().all(|digit| digit.is_ascii_digit()) {
        findings.push(version.invalid(&format!("resource version is not well formed: {}", version.str())));
    }
    conditions(&mut findings, &all);
    if !["", version.str()].contains(&text(old, "status.resourceVersion")) {
        findings.push(version.invalid(IMMUTABLE));
    }
    if holds(new, "Succeeded") && holds(new, "Failed") {
        findings.push(all.invalid("Both success and failed conditions cannot be true at the same time"));
    }
    for (kind, name) in [("Succeeded", "Success"), ("Failed", "Failed")] {
        if holds(old, kind) && !holds(new, kind) {
            findings.push(all.invalid(&format!("{name} condition cannot be set to false once it is true")));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn with(version: &str, kinds: &[&str]) -> Value {
        let condition =
            |kind| json!({"type": kind, "status": "True", "reason": "R", "lastTransitionTime": "2026-01-01T00:00:00Z"});
        json!({"status": {"resourceVersion": version, "conditions": kinds.iter().map(condition).collect::<Value>()}})
    }

    #[test]
    fn the_resource_is_named() {
        let count = |resource: Value| validate(&json!({"spec": {"resource": resource}})).len();
        assert_eq!(
            [count(json!({"resource": "pods"})), count(json!({})), count(json!({"resource": "A", "group": "B"}))],
            [0, 1, 2]
        );
    }

    #[test]
    fn the_version_and_the_outcome_are_final() {
        assert_eq!(status(&with("7", &["Succeeded"]), &with("", &["Running"])), []);
        let wrong = [
            ("x", "", &[][..], &[][..]),
            ("8", "7", &[], &[]),
            ("", "", &[], &["Failed"]),
            ("", "", &["Failed", "Succeeded"], &[]),
        ];
        for (version, old_version, kinds, old_kinds) in wrong {
            assert_eq!(status(&with(version, kinds), &with(old_version, old_kinds)).len(), 1, "{version} {kinds:?}");
        }
    }
}
