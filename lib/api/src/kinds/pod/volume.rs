//! What may be wrong with a pod's volumes. Those sources that PersistentVolumes have too are checked in
//! `lib/api/src/kinds/volume_source.rs`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::env::{field_ref, resource_ref};
use crate::cursor::At;
use crate::field::FieldError;
use crate::kinds::volume_source::{self, Holder, descending_path, only_one};
use crate::quantity::Quantity;
use crate::validate::text::label_problems;
use crate::validate::{each, labels, needed, one_of};

type Findings = Vec<FieldError>;

const MODE: &str = "must be a number between 0 and 0777 (octal), both inclusive";

/// In the order in which Kubernetes looks for them.
const SOURCES: [&str; 30] = [
    "emptyDir", "hostPath", "gitRepo", "gcePersistentDisk", "awsElasticBlockStore", "secret", "nfs", "iscsi", "glusterfs",
    "flocker", "persistentVolumeClaim", "rbd", "cinder", "cephfs", "quobyte", "downwardAPI", "fc", "flexVolume", "configMap",
    "azureFile", "vsphereVolume", "photonPersistentDisk", "portworxVolume", "azureDisk", "storageos", "projected", "scaleIO",
    "csi", "ephemeral", "image",
];

/// Checks the volumes; returns those by name with which nothing is wrong.
pub fn volumes<'a>(findings: &mut Findings, list: &At<'a>, is_pod: bool) -> BTreeMap<&'a str, &'a Value> {
    let mut known = BTreeMap::new();
    for volume in list.items() {
        let before = findings.len();
        only_one(findings, &volume, &SOURCES, None, |findings, name, at| one_source(findings, name, at, is_pod));
        let name = volume.get("name");
        if needed(findings, &name) {
            each(findings, &name, &label_problems(name.str()));
        }
        if known.contains_key(name.str()) {
            findings.push(name.duplicate());
        }
        if findings.len() == before {
            known.insert(name.str(), volume.value);
        }
    }
    known
}

fn mode(findings: &mut Findings, at: &At<'_>) {
    if at.int().is_some_and(|mode| !(0..=0o777).contains(&mode)) {
        findings.push(at.invalid(MODE));
    }
}

fn one_source(findings: &mut Findings, name: &str, at: &At<'_>, is_pod: bool) {
    match name {
        "emptyDir" => {
            let limit = at.get("sizeLimit");
            if Quantity::lenient(limit.str()).is_negative() {
                findings.push(limit.forbidden("SizeLimit field must be a valid resource quantity"));
            }
        }
        "secret" | "configMap" => {
            needed(findings, &at.get(if name == "secret" { "secretName" } else { "name" }));
            mode(findings, &at.get("defaultMode"));
            keys(findings, &at.get("items"));
        }
        "gitRepo" => {
            needed(findings, &at.get("repository"));
            let directory = at.get("directory");
            descending_path(findings, &directory, &directory.path);
        }
        "downwardAPI" => {
            mode(findings, &at.get("defaultMode"));
            downward(findings, at);
        }
        "projected" => {
            mode(findings, &at.get("defaultMode"));
            super::projected::sources(findings, at);
        }
        "image" => {
            if is_pod {
                needed(findings, &at.get("reference"));
            }
            let policy = at.get("pullPolicy");
            if needed(findings, &policy) {
                one_of(findings, &policy, &["Always", "IfNotPresent", "Never"]);
            }
        }
        "ephemeral" => {
            let template = at.get("volumeClaimTemplate");
            if template.is_set() {
                template_metadata(findings, &template.get("metadata"));
                crate::kinds::storage::claim_spec(findings, &template.get("spec"));
            } else {
                findings.push(template.required(""));
            }
        }
        _ => volume_source::check(findings, name, at, Holder::Pod),
    }
}

/// The metadata of a claim that is yet to be made: labels and annotations alone.
fn template_metadata(findings: &mut Findings, at: &At<'_>) {
    crate::validate::meta::annotations(findings, &at.get("annotations"));
    labels(findings, &at.get("labels"));
    for field in [
        "name", "generateName", "namespace", "selfLink", "uid", "resourceVersion", "generation", "creationTimestamp",
        "deletionTimestamp", "deletionGracePeriodSeconds", "ownerReferences", "finalizers", "managedFields",
    ] {
        if !at.get(field).is_empty() {
            // Named after the field of the Go type.
            let shown = if field == "uid" { "uID" } else { field };
            findings.push(FieldError::forbidden(at.sub(shown), "cannot be set"));
        }
    }
}

/// Which keys become which files.
pub fn keys(findings: &mut Findings, list: &At<'_>) {
    for item in list.items() {
        needed(findings, &item.get("key"));
        let path = item.get("path");
        if needed(findings, &path) {
            non_reserved(findings, &path);
        }
        mode(findings, &item.get("mode"));
    }
}

/// A relative path that does not start with `..`.
pub fn non_reserved(findings: &mut Findings, path: &At<'_>) {
    descending_path(findings, path, &path.path);
    if path.str().starts_with("..") && !path.str().starts_with("../") {
        findings.push(path.invalid("must not start with '..'"));
    }
}

const FILE_FIELDS: [&str; 5] =
    ["metadata.annotations", "metadata.labels", "metadata.name", "metadata.namespace", "metadata.uid"];

/// The files of a downwardAPI source.
pub fn downward(findings: &mut Findings, at: &At<'_>) {
    for item in at.get("items").items() {
        // Findings leave out which item it is.
        let item = At::new(at.path.clone(), item.value);
        let path = item.get("path");
        needed(findings, &path);
        non_reserved(findings, &path);
        let (field, resource) = (item.get("fieldRef"), item.get("resourceFieldRef"));
        if field.is_set() {
            field_ref(findings, &field, &FILE_FIELDS);
            if resource.is_set() {
                let detail = "fieldRef and resourceFieldRef can not be specified simultaneously";
                findings.push(FieldError::invalid(item.path.clone(), "resource", detail));
            }
        } else if resource.is_set() {
            resource_ref(findings, &resource, true);
        } else {
            findings.push(item.required("one of fieldRef and resourceFieldRef is required"));
        }
        mode(findings, &item.get("mode"));
    }
}
