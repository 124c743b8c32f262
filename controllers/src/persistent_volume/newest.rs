//! The newest version known of each object: the cache's, or what became of our own last write where the cache is behind.
//! What we saw go stays gone.

use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_client::{Object, revision_of};
use balsa_process::lock::Mutex;

use crate::common::Key as Name;

/// What we know of an object beyond the cache.
enum Own<K> {
    /// What the server made of our write.
    Written(Arc<K>),
    /// The one with this UID is gone.
    Gone(String),
}

/// What we wrote, by `namespace/name` (a name alone for what is in no namespace); only what the cache does not show yet
/// stays.
pub struct Newest<K>(Mutex<BTreeMap<String, Own<K>>>);

impl<K> Default for Newest<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

fn key<K: Object>(object: &K) -> String {
    Name::of(object.metadata()).to_string()
}

fn uid<K: Object>(object: &K) -> &str {
    object.metadata().uid.as_deref().unwrap_or_default()
}

impl<K: Object> Newest<K> {
    /// We wrote it, and this is what the server made of it.
    pub fn wrote(&self, object: K) {
        self.0.lock().insert(key(&object), Own::Written(Arc::new(object)));
    }

    /// The server says that this very object is gone.
    pub fn gone(&self, object: &K) {
        self.0.lock().insert(key(object), Own::Gone(uid(object).to_owned()));
    }

    /// The cache changed: what it shows at least as new need not be kept, nor what it saw go.
    pub fn seen(&self, old: Option<&Arc<K>>, new: Option<&Arc<K>>) {
        let mut own = self.0.lock();
        let Some(shown) = new.or(old) else { return };
        let key = key(&**shown);
        let over = match own.get(&key) {
            Some(Own::Written(written)) => {
                let went = new.is_none() && uid(&**written) == uid(&**shown);
                went || revision_of(written.metadata()) <= revision_of(shown.metadata())
            }
            Some(Own::Gone(gone)) => new.is_none_or(|new| uid(&**new) != gone),
            None => false,
        };
        if over {
            own.remove(&key);
        }
    }

    /// Forgets our writes up to the cache's `revision`. The caller must call this before each reconcile reads the cache.
    ///
    /// [`Self::seen`] is not enough: an object's deletion may be delivered before the response to our write, may be merged
    /// with that of an older object of the same name, or may fall between two lists.
    pub fn forget_up_to(&self, revision: u64) {
        self.0.lock().retain(|_, own| match own {
            Own::Written(written) => revision_of(written.metadata()) > revision,
            Own::Gone(_) => true,
        });
    }

    /// Whether an object that we wrote still takes the place of the cache's version.
    pub fn is_ahead(&self) -> bool {
        self.0.lock().values().any(|own| matches!(own, Own::Written(_)))
    }

    /// The newer one of the cache's version and ours.
    pub fn of(&self, key: &str, cached: Option<Arc<K>>) -> Option<Arc<K>> {
        newer(self.0.lock().get(key), cached)
    }

    /// A list of the cache's with what we know better.
    pub fn over(&self, cached: Vec<Arc<K>>) -> Vec<Arc<K>> {
        let own = self.0.lock();
        if own.is_empty() {
            return cached;
        }
        let mut ours: BTreeMap<&String, &Own<K>> = own.iter().collect();
        let mut all: Vec<Arc<K>> = cached.into_iter().filter_map(|shown| newer(ours.remove(&key(&*shown)), Some(shown))).collect();
        all.extend(ours.into_values().filter_map(|own| newer(Some(own), None)));
        all
    }
}

fn newer<K: Object>(own: Option<&Own<K>>, cached: Option<Arc<K>>) -> Option<Arc<K>> {
    match own {
        None => cached,
        Some(Own::Gone(gone)) => cached.filter(|cached| uid(&**cached) != gone),
        Some(Own::Written(own)) => {
            let behind = |cached: &Arc<K>| revision_of(own.metadata()) > revision_of(cached.metadata());
            Some(cached.filter(|cached| !behind(cached)).unwrap_or_else(|| own.clone()))
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PersistentVolume;

    use super::*;

    fn volume(revision: &str, uid: &str) -> PersistentVolume {
        let mut volume = PersistentVolume::default();
        volume.metadata.name = Some("v".to_owned());
        volume.metadata.uid = Some(uid.to_owned());
        volume.metadata.resource_version = Some(revision.to_owned());
        volume
    }

    #[test]
    fn a_write_is_forgotten_if_its_response_arrives_after_the_deletion() {
        let newest = Newest::default();
        newest.seen(Some(&Arc::new(volume("10", "u"))), None);
        newest.wrote(volume("10", "u"));
        newest.forget_up_to(11);
        assert!(newest.over(Vec::new()).is_empty());
        assert!(!newest.is_ahead());
    }

    #[test]
    fn what_the_cache_has_not_reached_is_kept() {
        let newest = Newest::default();
        newest.wrote(volume("10", "u"));
        newest.forget_up_to(9);
        assert!(newest.of("v", None).is_some());
        assert!(newest.is_ahead());
        newest.gone(&volume("10", "u"));
        newest.forget_up_to(10);
        assert!(newest.of("v", Some(Arc::new(volume("10", "u")))).is_none());
    }

    #[test]
    fn the_newer_version_counts() {
        let newest = Newest::default();
        let shown = |cached: Option<&str>| {
            let cached = cached.map(|revision| Arc::new(volume(revision, "u")));
            newest.of("v", cached).and_then(|volume| volume.metadata.resource_version.clone())
        };
        assert_eq!(shown(Some("9")).as_deref(), Some("9"));
        newest.wrote(volume("10", "u"));
        assert_eq!(shown(Some("9")).as_deref(), Some("10"), "numbers, not text");
        assert_eq!(shown(Some("11")).as_deref(), Some("11"));
        assert_eq!(shown(None).as_deref(), Some("10"), "made, and not seen yet");
        assert_eq!(newest.over(vec![Arc::new(volume("9", "u"))])[0].metadata.resource_version.as_deref(), Some("10"));
        assert_eq!(newest.over(Vec::new()).len(), 1);
        newest.seen(Some(&Arc::new(volume("12", "other"))), None);
        assert_eq!(shown(None), None, "what the cache shows later than our write is what is so");
        newest.wrote(volume("10", "u"));
        newest.seen(None, Some(&Arc::new(volume("9", "u"))));
        assert_eq!(shown(None).as_deref(), Some("10"));
        newest.seen(Some(&Arc::new(volume("10", "u"))), None);
        assert_eq!(shown(None), None);
        newest.gone(&volume("10", "u"));
        assert_eq!(shown(Some("9")), None, "the cache has not seen it go");
        assert!(newest.over(vec![Arc::new(volume("9", "u"))]).is_empty());
        newest.seen(Some(&Arc::new(volume("9", "u"))), Some(&Arc::new(volume("12", "other"))));
        assert_eq!(shown(Some("12")).as_deref(), Some("12"));
    }
}
