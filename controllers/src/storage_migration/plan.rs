//! What a migration covers, and the statuses that it writes.

use balsa_api::cursor::{find, list, set_default_text, text};
use balsa_api::meta::GroupVersionResource;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use crate::common::time;
use crate::runtime::definitions::Served;

const MIGRATING: &str = "StorageMigrating";

/// How a migration ended; the error is for its status.
pub type Outcome = Result<(), String>;

/// Where the migration's resource is served, and whether it is a custom one.
pub fn resolve<'a>(migration: &Value, mut custom: impl Iterator<Item = &'a Served>) -> Option<(GroupVersionResource, bool)> {
    let wanted = (text(migration, "spec.resource.group"), text(migration, "spec.resource.resource"));
    let mut kinds = balsa_api::kinds::all().iter().filter(|kind| kind.verbs().contains(&"patch"));
    // The last one has the highest version.
    if let Some(kind) = kinds.rfind(|kind| (kind.names().group, kind.names().plural) == wanted) {
        return Some((kind.gvr(), false));
    }
    let served = custom.find(|served| (served.resource.group.as_str(), served.resource.resource.as_str()) == wanted)?;
    Some((served.resource.clone(), true))
}

fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    list(object, "status.conditions").iter().find(|condition| condition["type"] == kind)
}

/// Whether the migration has succeeded or failed.
pub fn is_finished(migration: &Value) -> bool {
    ["Succeeded", "Failed"].iter().any(|kind| condition(migration, kind).is_some_and(|condition| condition["status"] == "True"))
}

/// Whether the object was last written before the migration began, at revision `start`.
pub fn needs_migration(object: &Value, start: u64) -> bool {
    text(object, "metadata.resourceVersion").parse().is_ok_and(|revision: u64| revision <= start)
}

fn set(object: &mut Value, kind: &str, holds: bool, reason: &str, message: &str, now: Timestamp) {
    let mut conditions = list(object, "status.conditions").to_vec();
    conditions.retain(|condition| condition["type"] != kind);
    conditions.push(json!({"type": kind, "status": if holds { "True" } else { "False" }, "reason": reason, "message": message,
        "lastTransitionTime": time::api(now), "observedGeneration": find(object, "metadata.generation")}));
    object["status"]["conditions"] = conditions.into();
}

/// Marks the migration as running. The status keeps the revision of its first attempt.
pub fn begin(migration: &mut Value, start: u64, now: Timestamp) {
    set(migration, "Running", true, "StorageVersionMigrationInProgress", "The migration is running", now);
    set_default_text(&mut migration["status"], "resourceVersion", &start.to_string());
}

/// Records the outcome in the migration.
pub fn finish(migration: &mut Value, outcome: &Outcome, now: Timestamp) {
    set(migration, "Running", false, "MigrationCompleted", "Migration completed", now);
    match outcome {
        Ok(()) => set(migration, "Succeeded", true, "StorageVersionMigrationSucceeded", "Migration completed", now),
        Err(problem) => set(migration, "Failed", true, "StorageVersionMigrationFailed", problem, now),
    }
}

/// Notes in a definition that `migration` runs, and at which generation it began.
pub fn begin_definition(definition: &mut Value, migration: &str, now: Timestamp) {
    set(definition, MIGRATING, true, "MigrationRunning", &format!("Migration {migration} is running"), now);
}

/// Records the outcome in a definition. Old versions are struck out only if all objects were migrated and the definition did not change.
pub fn finish_definition(definition: &mut Value, outcome: &Outcome, now: Timestamp) {
    let Some(running) = condition(definition, MIGRATING).filter(|condition| condition["status"] == "True") else { return };
    let is_unchanged = running["observedGeneration"] == definition["metadata"]["generation"];
    let (reason, message) = match outcome {
        Err(_) => ("MigrationFailed", "The migration has failed"),
        Ok(()) if is_unchanged => {
            let storage = list(definition, "spec.versions").iter().filter(|version| version["storage"] == true);
            definition["status"]["storedVersions"] = storage.map(|version| version["name"].clone()).collect::<Value>();
            ("MigrationSucceeded", "The migration has succeeded and the stored versions have been updated")
        }
        Ok(()) => (
            "MigrationSucceeded",
            "The migration has succeeded but the stored versions have not been updated due to a generation mismatch",
        ),
    };
    set(definition, MIGRATING, false, reason, message, now);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_versions_stay_after_a_failure_or_a_change_of_the_definition() {
        let stored = |outcome: Outcome, generation: u64| {
            let mut definition = json!({"metadata": {"generation": 2}, "status": {"storedVersions": ["v1", "v2"]},
                "spec": {"versions": [{"name": "v1"}, {"name": "v2", "storage": true}]}});
            begin_definition(&mut definition, "m", Timestamp::UNIX_EPOCH);
            definition["metadata"]["generation"] = generation.into();
            // A retry must not take the new generation for the one at the start.
            finish_definition(&mut definition, &outcome, Timestamp::UNIX_EPOCH);
            finish_definition(&mut definition, &outcome, Timestamp::UNIX_EPOCH);
            list(&definition, "status.storedVersions").len()
        };
        assert_eq!([stored(Ok(()), 2), stored(Ok(()), 3), stored(Err("refused".to_owned()), 2)], [1, 2, 2]);
    }

    #[test]
    fn only_stored_resources_are_found() {
        let version = |group: &str, resource: &str| {
            resolve(&json!({"spec": {"resource": {"group": group, "resource": resource}}}), [].iter())
                .map(|(found, _)| found.version)
        };
        assert_eq!(version("autoscaling", "horizontalpodautoscalers").as_deref(), Some("v2"));
        assert_eq!([version("", "foo"), version("authentication.k8s.io", "tokenreviews")], [None, None]);
    }
}
