//! Keeps the condition `Unused` of claims, which tells since when no pod has needed one.

use std::sync::Arc;
use std::time::Duration;

use balsa_client::{Error, Patch};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::common::{Key, claims, pods, time};
use crate::runtime::context::{cause, uses_claim};
use crate::runtime::{Context, Reconciler, Workers, synced};

/// The controller.
pub struct UnusedClaims {
    context: Context,
}

/// The condition to write, if the claim does not have it. `users` name the claim; a pending one counts.
fn condition(claim: &PersistentVolumeClaim, users: &[Arc<Pod>], now: Timestamp) -> Option<Value> {
    let (status, reason, message) = if users.iter().all(|pod| pods::is_finished(pod)) {
        ("True", "NoPodsUsingPVC", "No pods are currently referencing this PVC")
    } else {
        ("False", "PodUsingPVC", "A pod is currently referencing this PVC")
    };
    let mut present = claim.status.iter().flat_map(|status| status.conditions.iter().flatten());
    // An earlier write would conflict with those that bind the claim.
    let is_bound = claim.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Bound"));
    let is_due = is_bound
        && claim.metadata.deletion_timestamp.is_none()
        && !present.any(|one| one.type_ == "Unused" && one.status == status);
    is_due.then(|| json!({"type": "Unused", "status": status, "reason": reason, "message": message, "lastTransitionTime": time::api(now)}))
}

impl UnusedClaims {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [pods]).await {
            return;
        }
        let mut workers = Workers::default();
        workers.feed(&context.volume_claims, |change| change.new.iter().map(|claim| Key::of(&claim.metadata)).collect());
        workers.feed(&context.pods, |change| {
            let Some(pod) = change.new.as_ref().or(change.old.as_ref()) else { return Vec::new() };
            let key = |(_, name)| Key { namespace: pod.metadata.namespace.clone().unwrap_or_default(), name };
            claims::of_pod(pod).into_iter().map(key).collect()
        });
        workers.run(Arc::new(Self { context: context.clone() }), 1, &context.metrics, &stop).await;
    }
}

impl Reconciler for UnusedClaims {
    type Key = Key;
    const NAME: &'static str = "unused-claims";

    async fn reconcile(&self, Key { namespace, name }: &Key) -> Result<Option<Duration>, Error> {
        let Some(claim) = self.context.volume_claims.cache().get(namespace, name) else { return Ok(None) };
        let users = self.context.pods.cache().by_index(&uses_claim(&format!("{namespace}/{name}")));
        let Some(condition) = condition(&claim, &users, self.context.now()) else { return Ok(None) };
        let why = cause(Self::NAME, "updating the condition Unused", &claim.metadata);
        let patch =
            json!({"metadata": {"resourceVersion": claim.metadata.resource_version}, "status": {"conditions": [condition]}});
        match self.context.client.patch::<PersistentVolumeClaim>(namespace, name, "status", Patch::Strategic(patch), &why).await {
            // The claim's next version queues it again.
            Err(error) if !error.is_not_found() && !error.is_conflict() => Err(error),
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::from_value;

    use super::*;

    #[test]
    fn a_claim_is_used_until_its_pods_have_finished() {
        let written = |present: &str, phases: &[&str]| {
            let claim =
                from_value(json!({"status": {"phase": "Bound", "conditions": [{"type": "Unused", "status": present}]}})).unwrap();
            let users: Vec<_> =
                phases.iter().map(|phase| Arc::new(from_value(json!({"status": {"phase": phase}})).unwrap())).collect();
            condition(&claim, &users, Timestamp::UNIX_EPOCH).map(|condition| condition["status"].clone())
        };
        assert_eq!([written("True", &[]), written("False", &["Pending", "Failed"])], [None, None]);
        assert_eq!(
            [written("False", &["Succeeded"]), written("True", &["Running"])],
            [Some(json!("True")), Some(json!("False"))]
        );
    }

    #[test]
    fn a_pending_claim_gets_no_condition() {
        let claim = from_value(json!({"status": {"phase": "Pending"}})).unwrap();
        assert_eq!(condition(&claim, &[], Timestamp::UNIX_EPOCH), None);
    }
}
