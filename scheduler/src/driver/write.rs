//! The writes: volumes and claims before a binding, the binding, what preemption does to its victims.

use std::sync::Arc;

use balsa_client::{Cause, Claim, Client, DeleteOptions, Error, Patch};
use balsa_process::backoff::Backoff;
use balsa_process::planted;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::jiff::Timestamp;
use serde_json::json;

use super::bind::Attempt;
use crate::framework::Request;
use crate::model::PodInfo;

/// How a write ended.
pub(super) enum Done {
    /// A binding.
    Bound { pod: Arc<PodInfo>, node: Arc<str>, attempt: Attempt, result: Result<(), Error> },
    /// What had to be written before it: the objects as they are now.
    Written { uid: Arc<str>, result: Result<(Vec<PersistentVolume>, Vec<PersistentVolumeClaim>), Error> },
    /// Room was made for this pod, or not all of it could be.
    Preempted { uid: Arc<str>, ok: bool },
}

/// Writes volumes and claims.
pub(super) async fn before_binding(client: Client, pod: Arc<PodInfo>, node: Arc<str>, requests: Vec<Request>) -> Done {
    let cause = Cause::new(format!("scheduler: binding volumes for pod {} on {node}", pod.key())).seen(&*pod);
    let mut written = (Vec::new(), Vec::new());
    for request in requests {
        let result = match &request {
            Request::Volume(volume) => client.update(&**volume, &cause).await.map(|volume| written.0.push(volume)),
            Request::Claim(claim) => client.update(&**claim, &cause).await.map(|claim| written.1.push(claim)),
            Request::Bind => Ok(()),
        };
        if let Err(error) = result {
            return Done::Written { uid: pod.uid.clone(), result: Err(error) };
        }
    }
    Done::Written { uid: pod.uid.clone(), result: Ok(written) }
}

/// Binds; returns only when the outcome is known.
pub(super) async fn bind(client: Client, pod: Arc<PodInfo>, node: Arc<str>, claims: Vec<Claim>, attempt: Attempt) -> Done {
    planted!(BindingWithoutClaims, let claims = Vec::new());
    // The client's own retries last as long as the Lease, and would hide this bug.
    planted!(LostBindingStaysAssumed, let client = client.with_deadline(std::time::Duration::from_secs(1)));
    let cause = Cause::new(format!("scheduler: chose {node}")).seen(&*pod);
    let mut backoff = Backoff::connection();
    let done = |result| Done::Bound { pod: pod.clone(), node: node.clone(), attempt, result };
    loop {
        let error = match client.bind(&pod.namespace, (&pod.name, &pod.uid), &node, &claims, &cause).await {
            Ok(()) => return done(Ok(())),
            Err(error) => error,
        };
        if error.is_conflict() && backoff.failures() > 0 && is_there(&client, &pod, &node).await {
            return done(Ok(()));
        }
        if !error.is_retryable() {
            return done(Err(error));
        }
        planted!(LostBindingStaysAssumed, return done(Ok(())));
        tracing::info!(pod = pod.key(), %error, "binding outcome unknown, retrying");
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

/// Whether an earlier sending of the binding did happen.
async fn is_there(client: &Client, pod: &PodInfo, node: &str) -> bool {
    client.get::<Pod>(&pod.namespace, &pod.name).await.is_ok_and(|now| {
        now.metadata.uid.as_deref() == Some(&*pod.uid)
            && now.spec.and_then(|spec| spec.node_name).is_some_and(|name| name == node)
    })
}

/// Takes the promise of a node away from pods, and the victims from the node; `Err` where something is left to do.
pub(super) async fn make_room(client: Client, pod: Arc<PodInfo>, outbid: Vec<Arc<PodInfo>>, victims: Vec<Arc<PodInfo>>) -> Done {
    let mut ok = true;
    for other in outbid {
        ok &= withdraw(&client, &pod, &other).await;
    }
    let victims = victims.iter().map(|victim| evict(&client, &pod, victim));
    ok &= futures::future::join_all(victims).await.into_iter().all(|done| done);
    Done::Preempted { uid: pod.uid.clone(), ok }
}

fn settled(what: &str, pod: &PodInfo, result: Result<(), Error>) -> bool {
    match result {
        Ok(()) => true,
        // Gone, or another pod of the same name.
        Err(error) if error.is_not_found() || error.is_conflict() => true,
        Err(error) => {
            tracing::warn!(pod = pod.key(), %error, step = what, "preemption step failed");
            false
        }
    }
}

async fn withdraw(client: &Client, pod: &PodInfo, other: &PodInfo) -> bool {
    let patch = json!({"metadata": {"uid": &*other.uid}, "status": {"nominatedNodeName": null}});
    let cause = Cause::new(format!("scheduler: nomination cleared for higher-priority pod {}", pod.key())).seen(other);
    let patch = Patch::Strategic(patch);
    let result = client.patch::<Pod>(&other.namespace, &other.name, "status", patch, &cause).await;
    settled("withdraw a promise", other, result.map(drop))
}

async fn evict(client: &Client, pod: &PodInfo, victim: &PodInfo) -> bool {
    let cause = Cause::new(format!("scheduler: preempted for pod {}", pod.key())).seen(victim);
    let now = Timestamp::from_second(balsa_process::clock::now().as_second()).unwrap_or_default();
    let patch = json!({
        "metadata": {"uid": &*victim.uid},
        "status": {"conditions": [{
            "type": "DisruptionTarget",
            "status": "True",
            "reason": "PreemptionByScheduler",
            "message": format!("{}: preempting to accommodate a higher priority pod", pod.scheduler_name()),
            "lastProbeTime": null,
            "lastTransitionTime": now.to_string(),
            "observedGeneration": victim.generation,
        }]},
    });
    let patched = client.patch::<Pod>(&victim.namespace, &victim.name, "status", Patch::Strategic(patch), &cause).await;
    if !settled("mark a victim", victim, patched.map(drop)) {
        return false;
    }
    let options = DeleteOptions { uid: Some(victim.uid.to_string()), ..DeleteOptions::default() };
    let deleted = client.delete::<Pod>(&victim.namespace, &victim.name, options, &cause).await;
    settled("delete a victim", victim, deleted.map(drop))
}
