//! Collects the requests of pods that authorization refused, until `background/refusals.rs` writes them as Events.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use balsa_process::lock::Mutex;
use tokio::sync::Notify;

use super::rbac::Attributes;
use crate::authn::Caller;

/// Different refusals that wait to be written, in all and of one pod. Further ones are dropped.
const PENDING: usize = 64;
const PENDING_PER_POD: usize = 8;
/// A pod chooses what it asks for, so its Events share this many names.
const EVENTS_PER_POD: u64 = 256;
/// The limit of an Event's message.
const MESSAGE_BYTES: usize = 1024;

/// Requests of one pod with the same verb, resource and namespace.
pub struct Refusal {
    pub namespace: String,
    pub pod: String,
    pub pod_uid: String,
    /// The answer to the first of them.
    pub message: String,
    pub count: i64,
}

#[derive(Default)]
pub struct Refusals {
    /// By the name of the Event, which is the same on all API servers.
    pending: Mutex<BTreeMap<String, Refusal>>,
    added: Notify,
}

impl Refusals {
    /// Does nothing unless the caller has a pod's token.
    pub fn record(&self, caller: &Caller, asked: &Attributes, message: &str) {
        let Some(account) = caller.user.strip_prefix("system:serviceaccount:") else { return };
        let Some((namespace, _)) = account.split_once(':') else { return };
        let extra = |key: &str| caller.extra.get(key)?.first();
        let Some(pod) = extra("authentication.kubernetes.io/pod-name") else { return };
        let Some(uid) = extra("authentication.kubernetes.io/pod-uid") else { return };
        if message.len() > MESSAGE_BYTES {
            return;
        }
        let request = [&asked.verb, &asked.group, &asked.resource, &asked.subresource, &asked.namespace];
        let slot = BuildHasherDefault::<DefaultHasher>::default().hash_one(request) % EVENTS_PER_POD;
        let name = format!("forbidden.{uid}.{slot}");
        let mut pending = self.pending.lock();
        if let Some(known) = pending.get_mut(&name) {
            known.count += 1;
        } else if pending.len() < PENDING && pending.values().filter(|one| one.pod_uid == *uid).count() < PENDING_PER_POD {
            let namespace = namespace.to_owned();
            pending.insert(
                name,
                Refusal { namespace, pod: pod.clone(), pod_uid: uid.clone(), message: message.to_owned(), count: 1 },
            );
            self.added.notify_one();
        }
    }

    /// Waits for refusals, and takes all.
    pub async fn take(&self) -> BTreeMap<String, Refusal> {
        self.added.notified().await;
        std::mem::take(&mut *self.pending.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn repetitions_are_counted_and_a_flood_is_bounded() {
        let refusals = Refusals::default();
        let refuse = |pod: usize, resource: usize| {
            let extra = ["name", "uid"].map(|key| (format!("authentication.kubernetes.io/pod-{key}"), vec![pod.to_string()]));
            let caller = Caller { user: "system:serviceaccount:shop:web".into(), extra: extra.into(), ..Caller::default() };
            refusals.record(&caller, &Attributes { resource: resource.to_string(), ..Attributes::default() }, "forbidden");
        };
        refusals.record(&Caller::anonymous(), &Attributes::default(), "forbidden");
        (0..1000).for_each(|_| refuse(0, 0));
        assert_eq!(Vec::from_iter(refusals.take().await.values().map(|one| one.count)), [1000]);
        (0..1000).for_each(|resource| refuse(0, resource));
        assert_eq!(refusals.take().await.len(), PENDING_PER_POD);
        (0..1000).for_each(|pod| refuse(pod, 0));
        assert_eq!(refusals.take().await.len(), PENDING);
    }
}
