//! A budget's pods, and what their controllers want.

use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_api::pod::budget_selects;
use balsa_client::{DynamicObject, Error};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use tokio::time::Instant;

use super::evictions::Evictions;
use super::plan::{Observed, Scale};
use crate::common::{Key, owners};
use crate::runtime::Context;

/// The budgets that are about the pod.
pub fn budgets_of(context: &Context, pod: &Pod) -> Vec<Key> {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let budgets = context.disruption_budgets.cache().by_namespace(namespace);
    budgets.iter().filter(|budget| budget_selects(budget, pod.metadata.labels.as_ref())).map(|budget| Key::of(&budget.metadata)).collect()
}

/// Looks at the caches; at the API server for controllers that are not cached.
pub async fn observe(context: &Context, budget: &PodDisruptionBudget, evictions: &Evictions) -> Result<Observed, Error> {
    let namespace = budget.metadata.namespace.as_deref().unwrap_or_default();
    let mut pods = context.pods.cache().by_namespace(namespace);
    pods.retain(|pod: &Arc<Pod>| budget_selects(budget, pod.metadata.labels.as_ref()));
    let mut scales = BTreeMap::new();
    for owner in pods.iter().filter_map(|pod| owners::controller_of(&pod.metadata)) {
        if !scales.contains_key(&owner.uid)
            && let Some(scale) = scale(context, namespace, owner).await?
        {
            scales.insert(owner.uid.clone(), scale);
        }
    }
    Ok(Observed { pods, scales, eviction_ages: evictions.ages(budget, Instant::now()), now: context.now() })
}

/// What a controller wants; of a ReplicaSet what its Deployment wants. `None`: it is not there, or has no scale.
async fn scale(context: &Context, namespace: &str, owner: &OwnerReference) -> Result<Option<Scale>, Error> {
    let same = |uid: Option<&String>| uid == Some(&owner.uid);
    let mut uid = owner.uid.clone();
    let replicas = match (owner.kind.as_str(), owner.api_version.split('/').next().unwrap_or_default()) {
        ("ReplicaSet", "apps" | "extensions") => {
            let set = context.replica_sets.cache().get(namespace, &owner.name).filter(|set| same(set.metadata.uid.as_ref()));
            let Some(set) = set else { return Ok(None) };
            let deployment = owners::controller_of(&set.metadata).filter(|above| above.kind == "Deployment").and_then(|above| {
                let deployment = context.deployments.cache().get(namespace, &above.name)?;
                (deployment.metadata.uid.as_ref() == Some(&above.uid)).then_some(deployment)
            });
            match deployment {
                Some(deployment) => {
                    uid = deployment.metadata.uid.clone().unwrap_or_default();
                    Some(deployment.spec.replicas.unwrap_or(1))
                }
                None => Some(set.spec.replicas.unwrap_or(1)),
            }
        }
        ("ReplicationController", "v1") => {
            let found = context.replication_controllers.cache().get(namespace, &owner.name);
            let found = found.filter(|controller| same(controller.metadata.uid.as_ref()));
            found.map(|controller| controller.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or(1))
        }
        ("StatefulSet", "apps") => match context.client.get::<StatefulSet>(namespace, &owner.name).await {
            Ok(set) if same(set.metadata.uid.as_ref()) => Some(set.spec.replicas.unwrap_or(1)),
            Ok(_) => None,
            Err(error) if error.is_not_found() => None,
            Err(error) => return Err(error),
        },
        (kind, group) => custom_scale(context, namespace, owner, (group, kind)).await?,
    };
    Ok(replicas.map(|replicas| Scale { uid, replicas }))
}

/// What a custom resource with a scale wants.
async fn custom_scale(context: &Context, namespace: &str, owner: &OwnerReference, (group, kind): (&str, &str)) -> Result<Option<i32>, Error> {
    let version = owner.api_version.rsplit('/').next().unwrap_or_default();
    let definitions = context.definitions.cache().list();
    let served = definitions.iter().filter_map(|definition| definition.served.as_ref()).find(|served| served.is(group, version, kind));
    let Some(served) = served else { return Ok(None) };
    match context.client.get_subresource::<DynamicObject>(&served.resource, namespace, &owner.name, "scale").await {
        Ok(scale) if scale.metadata.uid.as_ref() == Some(&owner.uid) => {
            let replicas = scale.value.pointer("/spec/replicas").and_then(serde_json::Value::as_i64).unwrap_or(0);
            Ok(Some(i32::try_from(replicas).unwrap_or(i32::MAX)))
        }
        Ok(_) => Ok(None),
        // Gone, or without a scale.
        Err(error) if error.is_not_found() || error.api().is_some_and(|error| error.code == 405) => Ok(None),
        Err(error) => Err(error),
    }
}
