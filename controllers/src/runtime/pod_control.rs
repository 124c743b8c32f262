//! Writes of pods on behalf of an owner: each is remembered until the cache shows it, and told as an event. No policy.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use balsa_client::informer::Change;
use balsa_client::{Cause, DeleteOptions, Error, Object, Optional as _, Patch};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::jiff::Timestamp;

use super::context::{controlled_by, uncontrolled_in};
use super::slow_start::slow_start;
use super::{Context, Flights};
use crate::common::owners::Transfer;
use crate::common::{Key, Note, owners, pods, selector};

/// The hands of one controller.
#[derive(Clone)]
pub struct PodControl {
    /// The way out.
    pub context: Context,
    /// What the cache may not show yet, by UID of the owner.
    pub flights: Flights,
}

fn parts<K: Object>(owner: &K) -> (&str, &str, &str) {
    let meta = owner.metadata();
    (
        meta.namespace.as_deref().unwrap_or_default(),
        meta.name.as_deref().unwrap_or_default(),
        meta.uid.as_deref().unwrap_or_default(),
    )
}

impl PodControl {
    /// With nothing in flight.
    pub fn new(context: &Context) -> Self {
        Self { context: context.clone(), flights: Flights::default() }
    }

    /// Creates a pod. That its namespace is going is told by the error alone, not by an event.
    pub async fn create<K: Object>(&self, owner: &K, pod: &Pod, why: &Cause) -> Result<(), Error> {
        let (namespace, _, uid) = parts(owner);
        match self.context.client.create(namespace, pod, why).await {
            Ok(created) => {
                self.flights.created(uid, &created.metadata, self.context.now());
                let text = format!("Created pod: {}", pods::name(&created));
                self.context.note(owner, &Note::normal("SuccessfulCreate", text));
                Ok(())
            }
            Err(error) => {
                if !error.is_namespace_terminating() {
                    self.context.note(owner, &Note::warning("FailedCreate", format!("Error creating: {error}")));
                }
                Err(error)
            }
        }
    }

    /// Creates pods, in batches that grow while they succeed.
    pub async fn create_all<K: Object>(&self, owner: &K, pods: &[Pod], why: &Cause) -> Result<(), Error> {
        let next = AtomicUsize::new(0);
        let create = || self.create(owner, &pods[next.fetch_add(1, Ordering::Relaxed)], why);
        let (_, failure) = slow_start(pods.len(), create).await;
        // The namespace controller removes the owner in a moment.
        failure.filter(|error| !error.is_namespace_terminating()).map_or(Ok(()), Err)
    }

    /// Deletes the pod of this name and UID; one that is gone already is fine.
    pub async fn delete<K: Object>(&self, owner: &K, pod: &str, pod_uid: &str, why: &Cause) -> Result<(), Error> {
        let (namespace, _, uid) = parts(owner);
        let options = DeleteOptions { uid: Some(pod_uid.to_owned()), ..DeleteOptions::default() };
        match self.context.client.delete::<Pod>(namespace, pod, options, why).await {
            Ok(_) => {
                self.flights.deleted(uid, pod_uid, self.context.now());
                self.context.note(owner, &Note::normal("SuccessfulDelete", format!("Deleted pod: {pod}")));
                Ok(())
            }
            Err(error) if error.is_not_found() => {
                self.flights.deleted(uid, pod_uid, self.context.now());
                Ok(())
            }
            Err(error) => {
                self.context.note(owner, &Note::warning("FailedDelete", format!("Error deleting: {error}")));
                Err(error)
            }
        }
    }

    /// Patches a pod of the owner's namespace; one that is gone needs none.
    pub async fn patch(&self, namespace: &str, pod: &str, patch: Patch, why: &Cause) -> Result<(), Error> {
        self.context.client.patch::<Pod>(namespace, pod, "", patch, why).await.optional()?;
        Ok(())
    }

    /// Releases a pod, or adopts it after [`Context::check_adopter`].
    pub async fn transfer<K: Object>(&self, owner: &K, transfer: Transfer, why: &Cause) -> Result<(), Error> {
        let (namespace, ..) = parts(owner);
        if transfer.adopts {
            self.context.check_adopter(owner).await?;
        }
        self.patch(namespace, &transfer.pod, Patch::Merge(transfer.patch), why).await
    }

    /// The pods of an owner and the orphans that it selects, by name; the number of its unconfirmed creations; and the UIDs of
    /// its unconfirmed deletions.
    pub async fn observe(
        &self,
        namespace: &str,
        owner_uid: &str,
        wanted: &LabelSelector,
        now: Timestamp,
    ) -> Result<(Vec<Arc<Pod>>, usize, BTreeSet<String>), Error> {
        self.look_at_doubtful(namespace, owner_uid, now).await?;
        let (created, deletes_in_flight) = self.flights.of(owner_uid, now);
        let cache = self.context.pods.cache();
        let mut own: Vec<Arc<Pod>> = cache.by_index(&controlled_by(owner_uid));
        for pod in &own {
            self.flights.seen(&pod.metadata, false);
        }
        let creates_in_flight = created.iter().filter(|uid| !own.iter().any(|pod| pods::uid(pod) == uid.as_str())).count();
        let orphans = cache.by_index(&uncontrolled_in(namespace));
        own.extend(orphans.into_iter().filter(|pod| selector::matches(wanted, pod.metadata.labels.as_ref())));
        own.sort_by(|a, b| pods::name(a).cmp(pods::name(b)));
        Ok((own, creates_in_flight, deletes_in_flight))
    }

    /// Looks live at creations that stay unconfirmed for long.
    pub async fn look_at_doubtful(&self, namespace: &str, owner_uid: &str, now: Timestamp) -> Result<(), Error> {
        let is_ours = |pod: &Pod| owners::is_controlled_by(&pod.metadata, owner_uid);
        self.flights.look_at_doubtful(&self.context.client, (namespace, owner_uid), now, is_ours).await
    }
}

/// The keys of owners of `kind` that a change of a pod concerns; `orphan` finds those that may want a pod of nobody's.
/// What the change confirms of our writes is noted.
pub fn owners_of(change: &Change<Pod>, kind: &str, flights: &Flights, orphan: impl Fn(&str, &Pod) -> Vec<Key>) -> Vec<Key> {
    let mut keys = Vec::new();
    for (pod, gone) in [(&change.old, change.new.is_none()), (&change.new, false)] {
        let Some(pod) = pod else { continue };
        if gone || change.new.as_ref().is_some_and(|new| Arc::ptr_eq(new, pod)) {
            flights.seen(&pod.metadata, gone);
        }
        let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
        match owners::controller_of(&pod.metadata) {
            Some(reference) if reference.kind == kind => keys.push(Key::new(namespace, &reference.name)),
            Some(_) => {}
            None => keys.extend(orphan(namespace, pod)),
        }
    }
    keys
}
