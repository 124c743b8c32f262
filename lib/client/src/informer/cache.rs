//! The copy itself: objects by key, by namespace and by one optional index.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::ops::Bound;
use std::sync::Arc;

use balsa_process::lock::RwLock;

use crate::informer::erased::{Erased, typed};
use crate::object::{Decode, Identity};

/// `NAMESPACE/NAME`; `/NAME` for cluster-scoped objects.
pub type Key = Arc<str>;

/// The key of an object, by its metadata or what else names it.
pub fn key_of<'a>(object: impl Into<Identity<'a>>) -> Key {
    let Identity { namespace, name, .. } = object.into();
    key(namespace, name)
}

fn key(namespace: &str, name: &str) -> Key {
    format!("{namespace}/{name}").into()
}

/// A change of one object, as one subscriber sees it: `old` is what it was told last.
///
/// Not both are `None`. With both set, the object may have been deleted and created again in between: compare UIDs
/// where that matters.
#[derive(Debug, Clone)]
pub struct Change<K> {
    /// Before; `None` where the object is new to the subscriber.
    pub old: Option<Arc<K>>,
    /// After; `None` where the object is gone.
    pub new: Option<Arc<K>>,
    /// Several changes in one. Whoever reads the cache may have seen what lay between, and has to look again even where
    /// `old` and `new` say the same.
    pub merged: bool,
}

impl<K> Change<K> {
    /// Whether there is nothing new for a reader of the cache, who looks at what `same` compares.
    pub fn is_same(&self, same: impl FnOnce(&K, &K) -> bool) -> bool {
        match (&self.old, &self.new) {
            (Some(old), Some(new)) => !self.merged && same(old, new),
            _ => false,
        }
    }

    /// The object as it is, or as it was last.
    pub fn object(&self) -> Option<&Arc<K>> {
        self.new.as_ref().or(self.old.as_ref())
    }
}

pub(super) type IndexFn = Box<dyn Fn(&Erased) -> Vec<String> + Send + Sync>;

pub(super) struct Store {
    objects: BTreeMap<Key, Erased>,
    index: Option<IndexFn>,
    indexed: BTreeMap<String, BTreeSet<Key>>,
    /// See [`Cache::revision`].
    pub(super) revision: u64,
}

impl Store {
    pub(super) fn new(index: Option<IndexFn>) -> Self {
        Self { objects: BTreeMap::new(), index, indexed: BTreeMap::new(), revision: 0 }
    }

    pub(super) fn keys(&self) -> Vec<Key> {
        self.objects.keys().cloned().collect()
    }

    pub(super) fn get(&self, key: &str) -> Option<&Erased> {
        self.objects.get(key)
    }

    pub(super) fn keys_not_in(&self, seen: &BTreeSet<Key>) -> Vec<Key> {
        self.objects.keys().filter(|key| !seen.contains(*key)).cloned().collect()
    }

    /// `None` where nothing changed: the same object at the same revision.
    pub(super) fn set(&mut self, object: Erased) -> Option<(Key, Option<Erased>)> {
        let identity = object.id();
        let key = key_of(identity);
        if let Some(old) = self.objects.get(&key)
            && identity.revision != 0
            && old.id() == identity
        {
            return None;
        }
        let old = self.objects.insert(key.clone(), object.clone());
        if let Some(old) = &old {
            self.unindex(&key, old);
        }
        if let Some(index) = &self.index {
            for value in index(&object) {
                self.indexed.entry(value).or_default().insert(key.clone());
            }
        }
        Some((key, old))
    }

    pub(super) fn remove(&mut self, key: &Key) -> Option<Erased> {
        let old = self.objects.remove(key)?;
        self.unindex(key, &old);
        Some(old)
    }

    fn unindex(&mut self, key: &Key, old: &Erased) {
        let Some(index) = &self.index else { return };
        for value in index(old) {
            if let Some(keys) = self.indexed.get_mut(&value) {
                keys.remove(key);
                if keys.is_empty() {
                    self.indexed.remove(&value);
                }
            }
        }
    }
}

/// A view of the copy: always the present state. Cheap to clone.
pub struct Cache<K> {
    store: Arc<RwLock<Store>>,
    kind: PhantomData<K>,
}

impl<K> Clone for Cache<K> {
    fn clone(&self) -> Self {
        Self { store: self.store.clone(), kind: PhantomData }
    }
}

impl<K: Decode> Cache<K> {
    pub(super) fn new(store: Arc<RwLock<Store>>) -> Self {
        Self { store, kind: PhantomData }
    }

    /// One object; `ns` is empty for cluster-scoped kinds.
    pub fn get(&self, ns: &str, name: &str) -> Option<Arc<K>> {
        self.get_key(&key(ns, name))
    }

    /// One object by its key.
    pub fn get_key(&self, key: &str) -> Option<Arc<K>> {
        self.store.read().get(key).cloned().map(typed)
    }

    /// All objects, in the order of their keys.
    pub fn list(&self) -> Vec<Arc<K>> {
        self.store.read().objects.values().cloned().map(typed).collect()
    }

    /// The objects of one namespace, in the order of their names.
    pub fn by_namespace(&self, ns: &str) -> Vec<Arc<K>> {
        let (from, to) = (format!("{ns}/"), format!("{ns}0")); // '0' follows '/'
        let range = (Bound::Included(from.as_str()), Bound::Excluded(to.as_str()));
        self.store.read().objects.range::<str, _>(range).map(|(_, object)| typed(object.clone())).collect()
    }

    /// The objects that the informer's index function put under `value`, in the order of their keys.
    pub fn by_index(&self, value: &str) -> Vec<Arc<K>> {
        let store = self.store.read();
        let Some(keys) = store.indexed.get(value) else { return Vec::new() };
        keys.iter().filter_map(|key| store.objects.get(key)).cloned().map(typed).collect()
    }

    /// The copy includes every change up to this revision, deletions too. It is 0 before the first list is complete.
    pub fn revision(&self) -> u64 {
        self.store.read().revision
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.store.read().objects.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
