//! Reads objects from the watch caches and the store, and converts between stored and served versions.

use std::sync::Arc;
use std::time::Duration;

use balsa_api::kind::{Kind, KindRef};
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::lock::Mutex;
use bytes::Bytes;
use serde_json::Value;
use tokio::time::Instant;

use crate::apiextensions::convert::Converter;
use crate::apiextensions::present::{Lens, show, show_values};
use crate::apiextensions::{self, Kinds};
use crate::request::{Found, Target, store_error};
use crate::storage::{Entry, Store, StoreError, envelope, faces};
use crate::value;
use crate::watch_cache::object::Object;
use crate::watch_cache::{Caches, Objects, ResourceCache};

/// How long a reader waits until the cache has reached the revision it asked for.
pub const FRESHNESS: Duration = Duration::from_secs(3);

/// How long the writer of a definition waits until it is in force here.
const DEFINITION_TIMEOUT: Duration = Duration::from_secs(1);

/// The cluster's state, as the pipeline, admission and allocation read it.
pub struct Reader {
    /// The etcd v3 store.
    pub store: Arc<dyn Store>,
    /// The watch caches.
    pub caches: Arc<Caches>,
    /// The served kinds, built-in and custom.
    pub kinds: Arc<Kinds>,
    /// Converts custom resources between versions.
    pub converter: Arc<Converter>,
    /// The caches have every write that the store had acknowledged by then.
    caught_up: Mutex<Option<Instant>>,
}

impl Reader {
    /// A reader over a store and its caches.
    pub fn new(store: Arc<dyn Store>, caches: Arc<Caches>) -> Self {
        Self {
            store,
            kinds: Arc::new(Kinds::new(caches.clone())),
            caches,
            converter: Arc::default(),
            caught_up: Mutex::default(),
        }
    }

    /// The cache of a kind's objects.
    pub fn cache(&self, kind: &dyn Kind) -> ApiResult<Arc<ResourceCache>> {
        let (group, plural) = faces::cached_as(kind);
        if kind.custom().is_some() {
            return Ok(self.caches.custom(group, plural));
        }
        self.caches.resource(group, plural).cloned().ok_or_else(ApiError::no_such_path)
    }

    /// The kind behind a resource's name; 404 where nothing is served there. Every request for a resource starts here, and gets 503
    /// until the caches are loaded: with empty ones it would pass every budget, quota, limit and webhook.
    pub async fn kind(&self, group: &str, version: &str, plural: &str) -> ApiResult<KindRef> {
        if let Some(cause) = self.store.refusal() {
            return Err(store_error(StoreError::Unavailable(cause)));
        }
        if !self.caches.is_loaded() && !self.caches.wait_for(1, FRESHNESS).await {
            return Err(ApiError::unavailable("this apiserver has not loaded the cluster's state yet; retry"));
        }
        if let Some(kind) = self.kinds.find(group, version, plural) {
            return Ok(kind);
        }
        if !group.contains('.') {
            return Err(ApiError::no_such_path());
        }
        // Another apiserver may have established it just now, and the client seen that there.
        self.catch_up().await?;
        self.kinds.find(group, version, plural).ok_or_else(ApiError::no_such_path)
    }

    /// The object as the store has it now.
    pub async fn fetch(&self, target: Target<'_>) -> ApiResult<Option<Found>> {
        let (entry, _) = self.store.get(&target.key()).await.map_err(store_error)?;
        match entry {
            Some(entry) => Ok(Some(self.open(target.kind, &entry).await?)),
            None => Ok(None),
        }
    }

    /// The object as the cache has it, else as the store has it.
    pub async fn lookup(&self, target: Target<'_>) -> ApiResult<Option<Found>> {
        if let Some(object) = self.cache(target.kind)?.get(target.namespace, target.name) {
            return self.show_one(target.kind, object).await.map(Some);
        }
        self.fetch(target).await
    }

    /// As [`Self::lookup`], by [`Object::shared_value`].
    pub async fn lookup_shared(&self, target: Target<'_>) -> ApiResult<Option<Arc<Value>>> {
        match self.cache(target.kind)?.get(target.namespace, target.name) {
            Some(object) => Ok(Some(self.shown(target.kind, object).await?.shared_value())),
            None => Ok(self.fetch(target).await?.map(|found| Arc::new(found.value))),
        }
    }

    /// Waits until the caches have all that the store has now.
    pub async fn catch_up(&self) -> ApiResult<()> {
        let now = self.store.revision().await.map_err(store_error)?;
        self.wait_until_fresh(now).await
    }

    /// Waits until the caches have all that the store had `max_lag` ago. Under load, most calls return without a read.
    pub async fn catch_up_within(&self, max_lag: Duration) -> ApiResult<()> {
        let started = Instant::now();
        if self.caught_up.lock().is_some_and(|then| started < then + max_lag) {
            return Ok(());
        }
        self.catch_up().await?;
        let mut caught_up = self.caught_up.lock();
        *caught_up = caught_up.max(Some(started));
        Ok(())
    }

    /// Waits until the caches have reached `revision`.
    pub async fn wait_until_fresh(&self, revision: u64) -> ApiResult<()> {
        if self.caches.wait_for(revision, FRESHNESS).await {
            return Ok(());
        }
        Err(too_large(revision, self.caches.progress()))
    }

    /// How readers of this kind see what the cache holds; `None`: as it is.
    pub fn lens(&self, kind: &KindRef) -> Option<Lens> {
        match kind {
            KindRef::BuiltIn(_) => None,
            KindRef::Custom(kind) => {
                Some(Lens { kind: kind.clone(), converter: self.converter.clone(), kinds: self.kinds.clone() })
            }
        }
    }

    /// Cached objects as this kind shows them.
    pub async fn show_all(&self, kind: &dyn Kind, objects: Objects, namespace: &str) -> ApiResult<Objects> {
        let Some(custom) = kind.custom() else { return Ok(objects) };
        let (places, stored): (Vec<String>, Vec<Arc<Object>>) = crate::watch_cache::select_namespace(&objects, namespace)
            .map(|(place, object)| (place.clone(), object.clone()))
            .unzip();
        let shown = show(&self.converter, custom, &stored).await?;
        Ok(places.into_iter().zip(shown).collect())
    }

    /// A cached object as this kind shows it.
    pub async fn show_one(&self, kind: &dyn Kind, object: Arc<Object>) -> ApiResult<Found> {
        let object = self.shown(kind, object).await?;
        Ok(Found::new(object.value(), object.revision))
    }

    /// A cached object as this kind shows it, encoded.
    pub async fn shown(&self, kind: &dyn Kind, object: Arc<Object>) -> ApiResult<Arc<Object>> {
        match kind.custom() {
            None => Ok(object),
            Some(custom) => show(&self.converter, custom, &[object]).await?.pop().ok_or_else(lost),
        }
    }

    /// What the store holds as this kind shows it.
    pub async fn open(&self, kind: &dyn Kind, entry: &Entry) -> ApiResult<Found> {
        let Some(custom) = kind.custom() else { return decode(kind, entry) };
        let value = envelope::decode(entry.value.clone(), entry.revision).map_err(|error| store_error(error.into()))?;
        let value = show_values(&self.converter, custom, vec![value]).await?.pop().ok_or_else(lost)?;
        Ok(Found::new(value, entry.revision))
    }

    /// An object of this kind as the store holds it.
    pub async fn close(&self, kind: &dyn Kind, object: &Value) -> ApiResult<Bytes> {
        let Some(custom) = kind.custom() else { return Ok(encode(kind, object)) };
        let stored = self.converter.convert(custom, vec![object.clone()], &custom.storage_api_version()).await?;
        let stored = stored.into_iter().next().ok_or_else(lost)?;
        let (names, version) = (kind.names(), &custom.shared.storage_version);
        Ok(envelope::encode(names.group, version, names.kind, value::namespace(&stored), value::name(&stored), &stored))
    }

    /// After a write of a definition: waits briefly until it is in the cache, so that the caller can use it at once.
    pub async fn hear_definition(&self, kind: &dyn Kind, revision: u64) {
        if kind.names().group == apiextensions::GROUP {
            self.caches.wait_for(revision, DEFINITION_TIMEOUT).await;
        }
    }

    /// Whether an object is stored in another version than its definition wants now: a write that changes nothing
    /// brings it into that version.
    pub async fn is_stored_otherwise(&self, target: Target<'_>) -> ApiResult<bool> {
        let Some(custom) = target.kind.custom() else { return Ok(false) };
        let (entry, _) = self.store.get(&target.key()).await.map_err(store_error)?;
        let Some(entry) = entry else { return Ok(false) };
        let stored = envelope::decode(entry.value, entry.revision).map_err(|error| store_error(error.into()))?;
        Ok(value::text(&stored, "/apiVersion") != custom.storage_api_version())
    }
}

fn lost() -> ApiError {
    ApiError::internal("conversion returned no object")
}

/// 504: the revision asked for lies in the future.
pub fn too_large(asked: u64, current: u64) -> ApiError {
    ApiError::timeout(format!("Too large resource version: {asked}, current: {current}"), 1).with_cause(
        "ResourceVersionTooLarge",
        "Too large resource version",
        "",
    )
}

/// Decodes what the store holds, as the kind shows it.
pub fn decode(kind: &dyn Kind, entry: &Entry) -> ApiResult<Found> {
    let value = envelope::decode(entry.value.clone(), entry.revision).map_err(|error| store_error(error.into()))?;
    Ok(Found::new(faces::from_stored(kind, value), entry.revision))
}

/// Encodes an object for the store.
pub fn encode(kind: &dyn Kind, object: &Value) -> Bytes {
    let names = kind.names();
    let (namespace, name) = (value::namespace(object), value::name(object));
    match faces::to_stored(kind, object) {
        Some(stored) => {
            let (group, version) = faces::stored_version(kind);
            envelope::encode(group, version, names.kind, namespace, name, &stored)
        }
        None => envelope::encode(names.group, names.version, names.kind, namespace, name, object),
    }
}
