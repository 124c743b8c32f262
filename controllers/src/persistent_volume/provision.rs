//! What a built-in class makes of a claim. Pure.

use std::collections::BTreeMap;

use balsa_api::builtin_storage::{CHAOS_DISK, INITIALIZED, NODE_ATTRIBUTE, NODE_LOCAL, SHARED};
use k8s_openapi::api::core::v1::{
    CSIPersistentVolumeSource, Node, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PersistentVolume,
    PersistentVolumeClaim, PersistentVolumeSpec, VolumeNodeAffinity,
};
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::matching::reference;
use super::{BOUND_BY_CONTROLLER, DATA_FINALIZER, PROVISIONED_BY, SELECTED_NODE, annotation, matching};

const HOSTNAME: &str = "kubernetes.io/hostname";

/// The name of the volume that is provisioned for a claim.
pub fn name(claim: &PersistentVolumeClaim) -> String {
    format!("pvc-{}", claim.metadata.uid.as_deref().unwrap_or_default())
}

/// The volume for a claim of a built-in class. `node`: the one that the scheduler named, if it exists. An `Err` says what
/// is wrong with the claim or its class.
pub fn volume(claim: &PersistentVolumeClaim, class: &StorageClass, node: Option<&Node>) -> Result<PersistentVolume, String> {
    let spec = claim.spec.clone().unwrap_or_default();
    if spec.selector.is_some() {
        return Err("claim.Spec.Selector is not supported".to_owned());
    }
    if spec.volume_mode.as_deref() == Some("Block") {
        return Err(format!("{} does not support block volume provisioning", class.provisioner));
    }
    if spec.data_source.is_some() || spec.data_source_ref.is_some() {
        return Err(format!("{} cannot fill a volume from a data source", class.provisioner));
    }
    let options = class.mount_options.as_deref().unwrap_or_default();
    if !options.is_empty() {
        return Err(format!("directories take no mount options, but the class has [{}]", options.join(" ")));
    }
    let modes = spec.access_modes.unwrap_or_default();
    let name = name(claim);
    let (mut attributes, affinity) = match class.provisioner.as_str() {
        NODE_LOCAL => on_node(claim, &modes, node)?,
        SHARED => (BTreeMap::new(), None),
        other => return Err(format!("no volume plugin matched name: {other}")),
    };
    if let Some(value) = class.parameters.as_ref().and_then(|parameters| parameters.get(CHAOS_DISK)) {
        if class.provisioner != NODE_LOCAL || value.parse::<bool>().is_err() {
            return Err(format!("the parameter {CHAOS_DISK} is true or false, and only for {NODE_LOCAL}"));
        }
        if class.allow_volume_expansion == Some(true) && value == "true" {
            return Err("a chaos disk cannot grow: remove allowVolumeExpansion from the class".to_owned());
        }
        attributes.insert(CHAOS_DISK.to_owned(), value.clone());
    }
    let mut annotations = BTreeMap::new();
    annotations.insert(BOUND_BY_CONTROLLER.to_owned(), "yes".to_owned());
    annotations.insert(PROVISIONED_BY.to_owned(), class.provisioner.clone());
    annotations.insert(INITIALIZED.to_owned(), false.to_string());
    let policy = class.reclaim_policy.clone().unwrap_or_else(|| "Delete".to_owned());
    let finalizers = (policy == "Delete").then(|| vec![DATA_FINALIZER.to_owned()]);
    let size = spec.resources.and_then(|resources| resources.requests?.remove("storage")).unwrap_or_default();
    Ok(PersistentVolume {
        metadata: ObjectMeta {
            name: Some(name.clone()),
            annotations: Some(annotations),
            finalizers,
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeSpec {
            access_modes: Some(modes),
            capacity: Some([("storage".to_owned(), size)].into()),
            claim_ref: Some(reference(claim)),
            csi: Some(CSIPersistentVolumeSource {
                driver: class.provisioner.clone(),
                volume_handle: name,
                volume_attributes: Some(attributes).filter(|attributes| !attributes.is_empty()),
                ..CSIPersistentVolumeSource::default()
            }),
            node_affinity: affinity,
            persistent_volume_reclaim_policy: Some(policy),
            storage_class_name: Some(matching::class_of_claim(claim).to_owned()),
            volume_attributes_class_name: spec.volume_attributes_class_name,
            volume_mode: Some("Filesystem".to_owned()),
            ..PersistentVolumeSpec::default()
        }),
        status: None,
    })
}

type Placed = (BTreeMap<String, String>, Option<VolumeNodeAffinity>);

fn on_node(claim: &PersistentVolumeClaim, modes: &[String], node: Option<&Node>) -> Result<Placed, String> {
    if let Some(mode) = modes.iter().find(|mode| !matches!(mode.as_str(), "ReadWriteOnce" | "ReadWriteOncePod")) {
        return Err(format!("a volume on one node cannot be {mode}: ReadWriteOnce and ReadWriteOncePod work"));
    }
    let Some(selected) = annotation(&claim.metadata, SELECTED_NODE) else {
        return Err("a volume on a node needs a class with volumeBindingMode WaitForFirstConsumer".to_owned());
    };
    let Some(node) = node else { return Err(format!("node {selected:?} not found")) };
    let label = node.metadata.labels.as_ref().and_then(|labels| labels.get(HOSTNAME)).map_or(selected, String::as_str);
    let requirement =
        NodeSelectorRequirement { key: HOSTNAME.to_owned(), operator: "In".to_owned(), values: Some(vec![label.to_owned()]) };
    let term = NodeSelectorTerm { match_expressions: Some(vec![requirement]), match_fields: None };
    let affinity = VolumeNodeAffinity { required: Some(NodeSelector { node_selector_terms: vec![term] }) };
    Ok(([(NODE_ATTRIBUTE.to_owned(), selected.to_owned())].into(), Some(affinity)))
}
