//! What a ReplicaSet or ReplicationController asks for and what there is, as plain data.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::apps::v1::{ReplicaSet, ReplicaSetCondition, ReplicaSetStatus};
use k8s_openapi::api::core::v1::{
    ReplicationController, ReplicationControllerCondition, ReplicationControllerStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;

use super::plan::{Desired, Failure, Observed};
use crate::common::owners::{self, Owner};
use crate::common::{pods, selector};
use crate::runtime::context::controlled_by;
use crate::runtime::{Context, PodControl};

/// What a ReplicaSet asks for.
pub fn replica_set(set: &ReplicaSet) -> Desired {
    let spec = set.spec.clone();
    Desired {
        owner: Owner::of(set),
        generation: set.metadata.generation,
        replicas: spec.replicas.unwrap_or(1),
        min_ready_seconds: spec.min_ready_seconds.unwrap_or(0),
        selector: spec.selector,
        template: spec.template.unwrap_or_default(),
        deleting: set.metadata.deletion_timestamp.is_some(),
        status: set.status.clone().unwrap_or_default(),
    }
}

/// What a ReplicationController asks for, in the words of a ReplicaSet.
pub fn replication_controller(controller: &ReplicationController) -> Desired {
    let spec = controller.spec.clone().unwrap_or_default();
    let status = controller.status.clone().unwrap_or_default();
    let condition = |condition: ReplicationControllerCondition| ReplicaSetCondition {
        type_: Some(condition.type_),
        status: Some(condition.status),
        reason: condition.reason,
        message: condition.message,
        last_transition_time: condition.last_transition_time,
    };
    let template = spec.template.unwrap_or_default();
    let labels = template.metadata.as_ref().and_then(|meta| meta.labels.clone());
    Desired {
        owner: Owner::of(controller),
        generation: controller.metadata.generation,
        replicas: spec.replicas.unwrap_or(1),
        min_ready_seconds: spec.min_ready_seconds.unwrap_or(0),
        selector: selector::exactly(&spec.selector.or(labels).unwrap_or_default()),
        template,
        deleting: controller.metadata.deletion_timestamp.is_some(),
        status: ReplicaSetStatus {
            replicas: status.replicas,
            available_replicas: status.available_replicas,
            fully_labeled_replicas: status.fully_labeled_replicas,
            ready_replicas: status.ready_replicas,
            observed_generation: status.observed_generation,
            terminating_replicas: None,
            conditions: status.conditions.map(|conditions| conditions.into_iter().map(condition).collect()),
        },
    }
}

/// The status of a ReplicationController from that of a ReplicaSet.
pub fn controller_status(status: ReplicaSetStatus) -> ReplicationControllerStatus {
    let condition = |condition: ReplicaSetCondition| ReplicationControllerCondition {
        type_: condition.type_.unwrap_or_default(),
        status: condition.status.unwrap_or_default(),
        reason: condition.reason,
        message: condition.message,
        last_transition_time: condition.last_transition_time,
    };
    ReplicationControllerStatus {
        replicas: status.replicas,
        available_replicas: status.available_replicas,
        fully_labeled_replicas: status.fully_labeled_replicas,
        ready_replicas: status.ready_replicas,
        observed_generation: status.observed_generation,
        conditions: status.conditions.map(|conditions| conditions.into_iter().map(condition).collect()),
    }
}

/// The UIDs of all sets with the same controller as this one. Without a controller there are none, not even its own.
fn related_sets(meta: &ObjectMeta, sets: impl FnOnce() -> Vec<Arc<ReplicaSet>>) -> BTreeSet<String> {
    let Some(controller) = owners::controller_of(meta) else { return BTreeSet::new() };
    let siblings = sets().into_iter().filter(|set| owners::is_controlled_by(&set.metadata, &controller.uid));
    siblings.filter_map(|set| set.metadata.uid.clone()).chain(meta.uid.clone()).collect()
}

/// Active pods per node of the related sets.
fn related_per_node(context: &Context, meta: &ObjectMeta) -> BTreeMap<String, usize> {
    let uids = related_sets(meta, || context.replica_sets.cache().by_namespace(meta.namespace.as_deref().unwrap_or_default()));
    let mut per_node = BTreeMap::new();
    for pod in uids.iter().flat_map(|uid| context.pods.cache().by_index(&controlled_by(uid))) {
        if pods::is_active(&pod) && !pods::node(&pod).is_empty() {
            *per_node.entry(pods::node(&pod).to_owned()).or_default() += 1;
        }
    }
    per_node
}

/// Looks at the caches, and live at creations that stay unconfirmed.
pub async fn observe(
    control: &PodControl,
    desired: &Desired,
    meta: &ObjectMeta,
    failure: Option<Failure>,
    now: Timestamp,
) -> Result<Observed, balsa_client::Error> {
    let owner = &desired.owner;
    let (own, creates_in_flight, deletes_in_flight) = control.observe(&owner.namespace, &owner.uid, &desired.selector, now).await?;
    let related_per_node = related_per_node(&control.context, meta);
    Ok(Observed { pods: own, creates_in_flight, deletes_in_flight, related_per_node, failure })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::pod;

    #[test]
    fn only_a_set_with_a_controller_has_relatives() {
        assert!(related_sets(&pod("alone").arc().metadata, Vec::new).is_empty());
        let owned = pod("owned").owned_by("deployment").arc();
        assert_eq!(related_sets(&owned.metadata, Vec::new), BTreeSet::from(["uid-owned".to_owned()]));
    }
}
