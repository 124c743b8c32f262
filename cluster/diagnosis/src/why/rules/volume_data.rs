//! Built-in volumes without their directory, and directories without their volume, by what agents report in their CSINodes.

use std::collections::BTreeSet;

use balsa_api::builtin_storage::{HELD, INITIALIZED, NODE_ATTRIBUTE, PRESENT, handles, missing_data_remedy};

use crate::object::{Object, Reference};
use crate::why::engine::Check::Many;
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::Finding;
use crate::why::pods;

const MISSING: &str = "volume-data-missing";

pub const RULES: &[Rule] = &[
    rule(MISSING, &["PersistentVolume", "PersistentVolumeClaim", "Pod"], "", Many(missing)),
    rule("volume-data-orphaned", &["CSINode"], "", Many(orphaned)),
];

/// `None` if the agent does not report it.
fn reported(node: &Object, key: &str) -> Option<BTreeSet<String>> {
    map!(node, metadata.annotations).get(key).map(|text| handles(text))
}

/// The cause is in the volume. Its claim and the claim's pods pass it on.
fn missing(cx: &Context, object: &Object) -> Vec<Finding> {
    let claims = match object.kind() {
        "PersistentVolume" => return Vec::from_iter(missing_directory(cx, object)),
        "Pod" if object.is_finished() => Vec::new(),
        "Pod" => pods::claims(object).filter_map(|name| cx.get("PersistentVolumeClaim", object.namespace(), &name)).collect(),
        _ => vec![object],
    };
    let bound = claims.into_iter().filter(|claim| claim.phase() == "Bound");
    let volumes = bound.filter_map(|claim| cx.get("PersistentVolume", "", text!(claim, PersistentVolumeClaim.spec.volume_name)));
    volumes.flat_map(|volume| cx.findings(volume)).filter(|finding| finding.rule == MISSING).collect()
}

fn missing_directory(cx: &Context, volume: &Object) -> Option<Finding> {
    if volume.phase() != "Bound" || map!(volume, metadata.annotations).get(INITIALIZED)? != "true" {
        return None;
    }
    let csi = get!(volume, PersistentVolume.spec.csi)?;
    let handle = &csi.volume_handle;
    let has = |node: &Object, key| reported(node, key).map(|all| all.contains(handle));
    let should_have = |node: &&Object| match map!(csi.volume_attributes).get(NODE_ATTRIBUTE) {
        Some(home) => home == node.name(),
        None => has(node, HELD) == Some(true),
    };
    // The report of a node that is not ready may be out of date.
    let is_ready = |node: &&Object| cx.get("Node", "", node.name()).is_some_and(|node| node.is_ready());
    let nodes = Vec::from_iter(cx.list("CSINode", "").iter().filter(should_have).filter(is_ready));
    if !nodes.iter().all(|node| has(node, PRESENT) == Some(false)) {
        return None;
    }
    let node = nodes.first()?.name();
    let claim = text!(volume, PersistentVolume.spec.claim_ref.name);
    let finding = problem!("the data of claim {claim} is missing, because {node} no longer finds the directory {handle}");
    Some(finding.remedy(missing_data_remedy(volume.name())))
}

fn orphaned(cx: &Context, node: &Object) -> Vec<Finding> {
    let mut orphans = reported(node, PRESENT).unwrap_or_default();
    let gaps = cx.gap_count();
    for volume in cx.list("PersistentVolume", "") {
        orphans.remove(text!(volume, PersistentVolume.spec.csi.volume_handle));
    }
    if cx.gap_count() > gaps {
        return Vec::new();
    }
    let finding = |handle: String| {
        note!("{} finds the volume directory {handle}, which has no PersistentVolume and is kept", node.name())
            .remedy("create a PersistentVolume with that volumeHandle, or delete the directory")
            // Every node reports a shared directory, and this makes them one finding.
            .about(Reference { kind: "persistentvolume".to_owned(), namespace: String::new(), name: handle })
    };
    orphans.into_iter().map(finding).collect()
}
