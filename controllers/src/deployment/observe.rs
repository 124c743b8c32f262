//! What there is for a Deployment: its ReplicaSets and, per ReplicaSet, the pods that still hold on.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::jiff::Timestamp;

use super::plan::{CreateFailure, Observed};
use crate::common::{owners, pods};
use crate::runtime::context::controlled_by;
use crate::runtime::{Context, Flights};

/// Looks at the caches.
pub async fn observe(
    context: &Context,
    flights: &Flights,
    deployment: &Deployment,
    failure: Option<CreateFailure>,
    now: Timestamp,
) -> Result<Observed, balsa_client::Error> {
    let namespace = deployment.metadata.namespace.as_deref().unwrap_or_default();
    let uid = deployment.metadata.uid.as_deref().unwrap_or_default();
    flights.look_at_doubtful::<ReplicaSet>(&context.client, (namespace, uid), now, |_| true).await?;
    let (created, _) = flights.of(uid, now);
    let wanted = deployment.spec.selector.clone();
    let mut sets: Vec<Arc<ReplicaSet>> = context.replica_sets.cache().by_namespace(namespace);
    sets.retain(|set| owners::is_own_or_selected(uid, &wanted, &set.metadata));
    sets.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
    let seen = |uid: &String| sets.iter().any(|set| set.metadata.uid.as_ref() == Some(uid));
    let create_in_flight = created.iter().any(|uid| !seen(uid));
    let pods_of = |set: &Arc<ReplicaSet>| {
        let uid = set.metadata.uid.clone().unwrap_or_default();
        let pods = context.pods.cache().by_index(&controlled_by(&uid));
        (uid, pods.iter().filter(|pod| !pods::is_finished(pod)).count())
    };
    let pods_per_set = sets.iter().map(pods_of).collect();
    for set in &sets {
        flights.seen(&set.metadata, false);
    }
    Ok(Observed { sets, pods_per_set, create_in_flight, failure })
}
