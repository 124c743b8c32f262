//! A `StorageVersionMigration` lets the old version of a custom resource be removed.

use balsa_tests::Cluster;
use serde_json::{Value, json};

const DEFINITION: &str = "crd/notes.migration.example.com";

fn definition(versions: &[&str]) -> String {
    let schema = json!({"openAPIV3Schema": {"type": "object"}});
    let version = |name: &&str| json!({"name": name, "served": true, "storage": Some(name) == versions.last(), "schema": schema});
    let spec = json!({"group": "migration.example.com", "scope": "Cluster", "names": {"plural": "notes", "kind": "Note"},
        "versions": versions.iter().map(version).collect::<Value>()});
    json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "notes.migration.example.com"}, "spec": spec})
    .to_string()
}

#[test]
fn a_migration_stores_objects_again_and_frees_the_old_version() {
    let cluster = Cluster::under_test();
    let remove = || cluster.kubectl_ok(&["delete", "--ignore-not-found", DEFINITION, "storageversionmigration/notes"]);
    remove();
    cluster.apply(&definition(&["v1"]));
    cluster.kubectl_ok(&["wait", "--for=condition=Established", DEFINITION]);
    cluster.apply("{apiVersion: migration.example.com/v1, kind: Note, metadata: {name: old}}");
    let revision = || cluster.get(&["notes.migration.example.com", "old"]).unwrap()["metadata"]["resourceVersion"].clone();
    let before = revision();
    cluster.apply(&definition(&["v1", "v2"]));
    assert!(cluster.kubectl_with_input(&["apply"], &definition(&["v2"])).err.contains("storedVersions"));

    cluster.apply(
        "{apiVersion: storagemigration.k8s.io/v1, kind: StorageVersionMigration, metadata: {name: notes},
          spec: {resource: {group: migration.example.com, resource: notes}}}",
    );
    cluster.kubectl_ok(&["wait", "--for=condition=Succeeded", "--timeout=60s", "storageversionmigration/notes"]);
    assert_ne!(revision(), before);
    cluster.apply(&definition(&["v2"]));
    remove();
}
