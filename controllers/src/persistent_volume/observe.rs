//! What a claim or a volume needs to be decided: from the caches, with our own later writes in front, and live where a
//! stale cache could cost data.

use std::collections::BTreeSet;
use std::sync::Arc;

use balsa_api::classes::{DEFAULT_STORAGE, is_default, preferred};
use balsa_api::builtin_storage::{self, HELD, NODE_ATTRIBUTE, NODE_LOCAL, PRESENT};
use balsa_client::informer::key_of;
use balsa_client::{Error, ListParams, Optional as _};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::{CSINode, StorageClass};

use super::initialized::{self, Reports};
use super::newest::Newest;
use super::plan::{ClaimView, VolumeView, phase, volume_name};
use super::{BIND_COMPLETED, PROVISIONED_BY, SELECTED_NODE, annotation, matching};
use crate::common::pods;
use crate::runtime::Context;
use crate::runtime::context::uses_claim;

/// Our later writes.
#[derive(Default)]
pub struct Writes {
    /// Of volumes.
    pub volumes: Newest<PersistentVolume>,
    /// Of claims.
    pub claims: Newest<PersistentVolumeClaim>,
}

/// The handles in an annotation of a CSINode.
pub fn handles(node: &CSINode, key: &str) -> BTreeSet<String> {
    builtin_storage::handles(annotation(&node.metadata, key).unwrap_or_default())
}

/// A volume as it is known.
pub fn volume(context: &Context, writes: &Writes, name: &str) -> Option<Arc<PersistentVolume>> {
    writes.volumes.of(name, context.volumes.cache().get("", name))
}

/// A claim as it is known.
pub fn claim(context: &Context, writes: &Writes, namespace: &str, name: &str) -> Option<Arc<PersistentVolumeClaim>> {
    writes.claims.of(&format!("{namespace}/{name}"), context.volume_claims.cache().get(namespace, name))
}

/// The class that is the default: marked so, the newest, then the first by name.
pub fn default_class(classes: &[Arc<StorageClass>]) -> Option<String> {
    let all = classes.iter().map(|class| &class.metadata);
    let marked = all.filter(|class| is_default(&DEFAULT_STORAGE, |key| annotation(class, key)));
    preferred(marked.filter_map(|class| Some((&class.creation_timestamp, class.name.as_deref()?))))
}

/// What a claim needs to be decided.
pub fn of_claim(context: &Context, writes: &Writes, claim: Arc<PersistentVolumeClaim>) -> ClaimView {
    let named = volume_name(&claim);
    let open = named.is_empty() && annotation(&claim.metadata, BIND_COMPLETED).is_none();
    let classes = if open { context.storage_classes.cache().list() } else { Vec::new() };
    let wanted = matching::class_of_claim(&claim);
    let key = key_of(&claim.metadata);
    let waiting = |pod: &Arc<_>| pods::is_active(pod) && pods::node(pod).is_empty();
    let users = if open { context.pods.cache().by_index(&uses_claim(&key)) } else { Vec::new() };
    let mut waiting_pods: Vec<String> = users.iter().filter(|pod| waiting(pod)).map(|pod| pods::name(pod).to_owned()).collect();
    waiting_pods.sort();
    ClaimView {
        named: if named.is_empty() { None } else { volume(context, writes, named) },
        volumes: if open { writes.volumes.over(context.volumes.cache().list()) } else { Vec::new() },
        class: classes.iter().find(|class| class.metadata.name.as_deref() == Some(wanted)).cloned(),
        default_class: default_class(&classes),
        waiting_pods,
        has_machines: open && context.nodes.cache().list().iter().any(|node| balsa_api::machines::address(node).is_some()),
        node: annotation(&claim.metadata, SELECTED_NODE).and_then(|node| context.nodes.cache().get("", node)),
        claim,
    }
}

/// What a volume needs to be decided.
pub async fn of_volume(context: &Context, writes: &Writes, volume: Arc<PersistentVolume>) -> Result<VolumeView, Error> {
    let reference = volume.spec.as_ref().and_then(|spec| spec.claim_ref.clone()).unwrap_or_default();
    let (namespace, name) = (reference.namespace.unwrap_or_default(), reference.name.unwrap_or_default());
    let uid = reference.uid.filter(|uid| !uid.is_empty());
    let mut claim = claim(context, writes, &namespace, &name);
    let is_it = |claim: &PersistentVolumeClaim| claim.metadata.uid == uid;
    let settled = matches!(phase(&volume), "Released" | "Failed");
    if uid.is_some() && !claim.as_deref().is_some_and(is_it) {
        // Once released it stays so; before that the cache may be behind.
        claim = if settled { None } else { live_claim(context, &namespace, &name).await?.filter(|claim| is_it(claim)).map(Arc::new) };
    }
    let over = claim.is_none() || volume.metadata.deletion_timestamp.is_some();
    let holders = if over { holders(context, &volume).await? } else { Vec::new() };
    let users = if over { context.pods.cache().by_index(&uses_claim(&format!("{namespace}/{name}"))) } else { Vec::new() };
    let mut used_by: Vec<String> =
        users.iter().filter(|pod| !pods::is_finished(pod)).map(|pod| format!("{namespace}/{}", pods::name(pod))).collect();
    used_by.sort();
    let reports = reports(context, &volume);
    Ok(VolumeView { volume, claim, holders, used_by, reports })
}

fn reports(context: &Context, volume: &PersistentVolume) -> Reports {
    let mut reports = Reports::default();
    let Some(handle) = initialized::unmarked(volume) else { return reports };
    let home = volume.spec.as_ref().and_then(|spec| spec.csi.as_ref()?.volume_attributes.as_ref()?.get(NODE_ATTRIBUTE));
    for node in context.csi_nodes.cache().list() {
        let name = node.metadata.name.as_deref().unwrap_or_default();
        if home.is_none_or(|home| home == name) {
            let is_ready = context.nodes.cache().get("", name).is_some_and(|node| balsa_api::pod::is_node_ready(&node));
            reports.is_held |= handles(&node, HELD).contains(handle);
            reports.is_present |= is_ready && handles(&node, PRESENT).contains(handle);
        }
    }
    reports
}

/// The built-in volumes that are not marked as initialized although a node finds their directories.
pub fn to_mark(context: &Context, node: &str) -> Vec<Arc<PersistentVolume>> {
    let present = context.csi_nodes.cache().get("", node).map(|node| handles(&node, PRESENT)).unwrap_or_default();
    let mut volumes = if present.is_empty() { Vec::new() } else { context.volumes.cache().list() };
    volumes.retain(|volume| initialized::unmarked(volume).is_some_and(|handle| present.contains(handle)));
    volumes
}

async fn live_claim(context: &Context, namespace: &str, name: &str) -> Result<Option<PersistentVolumeClaim>, Error> {
    context.client.get::<PersistentVolumeClaim>(namespace, name).await.optional()
}

/// Nodes that say that they have data of a built-in volume. A node that is gone has taken its data with it.
async fn holders(context: &Context, volume: &PersistentVolume) -> Result<Vec<String>, Error> {
    if !annotation(&volume.metadata, PROVISIONED_BY).is_some_and(builtin_storage::is_builtin) {
        return Ok(Vec::new());
    }
    let Some(csi) = volume.spec.as_ref().and_then(|spec| spec.csi.as_ref()) else { return Ok(Vec::new()) };
    let handle = &csi.volume_handle;
    let holds = |node: &CSINode| handles(node, HELD).contains(handle);
    let name = |node: &CSINode| node.metadata.name.clone().unwrap_or_default();
    let exists = |node: &String| context.nodes.cache().get("", node).is_some();
    let mut found: Vec<String> = context.csi_nodes.cache().list().iter().filter(|node| holds(node)).map(|node| name(node)).collect();
    found.retain(exists);
    if !found.is_empty() {
        return Ok(found);
    }
    let named = csi.volume_attributes.as_ref().and_then(|attributes| attributes.get(NODE_ATTRIBUTE));
    if csi.driver == NODE_LOCAL && let Some(node) = named {
        match context.client.get::<CSINode>("", node).await {
            Ok(live) if holds(&live) => found.push(name(&live)),
            Err(error) if !error.is_not_found() => return Err(error),
            _ => {}
        }
    } else {
        let live = context.client.list::<CSINode>("", &ListParams::default()).await?;
        found.extend(live.items.iter().filter(|node| holds(node)).map(name));
    }
    found.retain(exists);
    Ok(found)
}
