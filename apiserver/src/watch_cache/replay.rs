//! Reads events that [`super::retention`] dropped back from the store, which keeps them until it is compacted.
//!
//! Clients resume a watch from a resourceVersion that is a minute or two old, and some (client-go's `RetryWatcher`) give up on 410.

use std::sync::Arc;
use std::time::Duration;

use balsa_api::kind::Kind;
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::sync::Semaphore;

use super::ResourceCache;
use super::feed::cached;
use super::window::Event;
use crate::storage::{Change, Entry, Store, StoreError, StoreResult, Told, faces, resource_prefix};

/// Watches that read from the store at a time. Each holds one response of it.
static READERS: Semaphore = Semaphore::const_new(4);
/// Concurrent reads of previous values, per watch.
const CONCURRENT_READS: usize = 16;
/// After this time for one batch, waiting included, a new list is the quicker way.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The history of one resource in the store.
pub struct Replay {
    store: Arc<dyn Store>,
    prefix: String,
}

impl Replay {
    /// For the objects of `kind`.
    pub fn new(store: Arc<dyn Store>, kind: &dyn Kind) -> Self {
        let (group, plural) = faces::stored_as(kind);
        Self { store, prefix: resource_prefix(group, plural) }
    }

    /// The next events after `revision` in `namespace` (empty: in all), and the revision up to which these are all. The resource must
    /// have changed since `revision`. `None`: the store no longer has them, or did not answer in time.
    pub async fn after(&self, cache: &ResourceCache, namespace: &str, revision: u64) -> Option<(Vec<Arc<Event>>, u64)> {
        let outcome = tokio::time::timeout(TIMEOUT, self.read(cache, namespace, revision)).await.ok()?;
        outcome.inspect_err(|error| tracing::debug!(%error, prefix = self.prefix, revision, "cannot replay a watch")).ok()
    }

    async fn read(&self, cache: &ResourceCache, namespace: &str, revision: u64) -> StoreResult<(Vec<Arc<Event>>, u64)> {
        let _permit = READERS.acquire().await;
        let mut changes = self.next_changes(revision).await?;
        let reached = changes.last().map_or(revision, |last| last.revision);
        if !namespace.is_empty() {
            let wanted = format!("{}{namespace}/", self.prefix);
            changes.retain(|change| change.key.starts_with(&wanted));
        }
        let events = futures::stream::iter(changes).map(|change| self.event(cache, change)).buffered(CONCURRENT_READS);
        let events: Vec<Option<Event>> = events.try_collect().await?;
        Ok((events.into_iter().flatten().map(Arc::new).collect(), reached))
    }

    /// The store's first response with changes. It never holds a part of a revision.
    async fn next_changes(&self, revision: u64) -> StoreResult<Vec<Change>> {
        let mut watch = self.store.watch(&self.prefix, revision + 1).await?;
        loop {
            match watch.told.recv().await {
                Some(Told::Changes(changes, _)) if changes.is_empty() => {}
                Some(Told::Changes(changes, _)) => return Ok(changes),
                Some(Told::Compacted) => return Err(StoreError::Compacted),
                None => return Err(StoreError::Unavailable("the watch ended".to_owned())),
            }
        }
    }

    async fn event(&self, cache: &ResourceCache, Change { key, value, revision }: Change) -> StoreResult<Option<Event>> {
        let before = self.store.range(&key, &format!("{key}\0"), 1, revision - 1).await?;
        let previous = before.entries.first().map(|entry| cached(cache, entry)).transpose()?;
        let object = value.map(|value| cached(cache, &Entry { key, value, revision })).transpose()?;
        Ok(Event::new(revision, previous.map(Arc::new), object.map(Arc::new)))
    }
}
