//! What there is for a StatefulSet: pods, revisions and claims, as the caches show them.

use std::collections::BTreeMap;

use balsa_client::Error;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::jiff::Timestamp;

use super::identity::{claim_name, first_wanted, ordinal};
use super::plan::Observed;
use crate::common::{owners, pods};
use crate::runtime::PodControl;

/// Looks at the caches, and live at creations that stay unconfirmed.
pub async fn observe(control: &PodControl, set: &StatefulSet, now: Timestamp) -> Result<Observed, Error> {
    let uid = set.metadata.uid.as_deref().unwrap_or_default();
    let name = set.metadata.name.as_deref().unwrap_or_default();
    let namespace = set.metadata.namespace.as_deref().unwrap_or_default();
    let spec = set.spec.clone();
    let (own, creates_in_flight, deletes_in_flight) = control.observe(namespace, uid, &spec.selector, now).await?;

    let mut revisions = control.context.controller_revisions.cache().by_namespace(namespace);
    revisions.retain(|revision| owners::is_own_or_selected(uid, &spec.selector, &revision.metadata));

    let mut claims = BTreeMap::new();
    let templates = spec.volume_claim_templates.as_deref().unwrap_or_default();
    if !templates.is_empty() {
        let wanted = first_wanted(&spec, own.len());
        let known = own.iter().filter_map(|pod| ordinal(name, pods::name(pod)));
        let cache = control.context.volume_claims.cache();
        for at in wanted.clone().chain(known.filter(|at| !wanted.contains(at))) {
            for claim in templates.iter().filter_map(|one| cache.get(namespace, &claim_name(name, one, at))) {
                claims.insert(claim.metadata.name.clone().unwrap_or_default(), claim);
            }
        }
    }
    Ok(Observed { pods: own, revisions, claims, creates_in_flight, deletes_in_flight })
}
