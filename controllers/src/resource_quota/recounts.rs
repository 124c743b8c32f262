//! The queue of quotas to recount, with the kinds for which each recount may lower the usage.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use balsa_client::informer::Informer;
use balsa_client::workqueue::WorkQueue;
use balsa_process::lock::Mutex;
use k8s_openapi::api::core::v1::ResourceQuota;

use super::plan::{self, Kind};
use crate::common::Key;

/// Admission has nearly always charged a new object, so one recount per burst of creations is enough.
const AFTER_CREATION: Duration = Duration::from_secs(1);

/// Pending recounts; clones share them.
#[derive(Clone)]
pub struct Recounts {
    pub queue: WorkQueue<Key>,
    quotas: Informer<ResourceQuota>,
    released: Arc<Mutex<BTreeMap<Key, BTreeSet<Kind>>>>,
}

impl Recounts {
    pub fn new(queue: WorkQueue<Key>, quotas: Informer<ResourceQuota>) -> Self {
        Self { queue, quotas, released: Arc::default() }
    }

    /// Lets the next recount of a quota lower the usage of these kinds.
    pub fn release(&self, key: &Key, kinds: impl IntoIterator<Item = Kind>) {
        self.released.lock().entry(key.clone()).or_default().extend(kinds);
    }

    /// Like `release`; returns the key to queue.
    pub fn releasing(&self, quota: &ResourceQuota, kinds: impl IntoIterator<Item = Kind>) -> Key {
        let key = Key::of(&quota.metadata);
        self.release(&key, kinds);
        key
    }

    /// Removes and returns the kinds released since the last call.
    pub fn take(&self, key: &Key) -> BTreeSet<Kind> {
        self.released.lock().remove(key).unwrap_or_default()
    }

    /// Records that an object was created, updated or deleted. Returns the keys to queue at once.
    pub fn changed(&self, namespace: &str, kind: &Kind, created: bool) -> Vec<Key> {
        let quotas = self.quotas.cache().by_namespace(namespace);
        let affected = quotas.iter().filter(|quota| plan::kinds(quota).contains(kind));
        if created {
            affected.for_each(|quota| self.queue.add_after(Key::of(&quota.metadata), AFTER_CREATION));
            return Vec::new();
        }
        affected.map(|quota| self.releasing(quota, [kind.clone()])).collect()
    }

    /// Recounts everything periodically, which releases the charges of creations that failed after admission. Never returns.
    pub async fn resync_every(&self, period: Duration) {
        loop {
            tokio::time::sleep(period).await;
            for quota in self.quotas.cache().list() {
                self.queue.add(self.releasing(&quota, plan::kinds(&quota)));
            }
        }
    }
}
