//! Custom resources in the apiserver: which kinds there are now, and how their objects are shown.
//!
//! [`Kinds`] follows the store: definitions are objects like others, and the kinds that they make are built anew when
//! the watch cache has heard of a change. So several apiservers agree as soon as they have heard the same, and a
//! restart forgets nothing. Objects lie in the store in their definition's storage version; the cache holds them so,
//! and [`present`] shows them in the version that was asked for.

pub mod convert;
#[cfg(test)]
mod encoding_tests;
#[cfg(test)]
mod limits_tests;
pub mod present;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_api::apiextensions::kind::of_definition;
use balsa_api::apiextensions::{CustomKind, Registry};
use balsa_api::kind::{Kind as _, KindRef};
use balsa_process::blocking;
use balsa_process::lock::{Mutex, RwLock};
use balsa_process::panic::{self, Unit};

use crate::watch_cache::object::Object;
use crate::watch_cache::{Caches, ResourceCache};

/// The group of definitions.
pub const GROUP: &str = "apiextensions.k8s.io";
/// Definitions.
pub const PLURAL: &str = "customresourcedefinitions";

/// The kinds that are served: those built in, and those that definitions make.
pub struct Kinds {
    caches: Arc<Caches>,
    definitions: Option<Arc<ResourceCache>>,
    current: RwLock<Arc<State>>,
    /// Held while `current` is replaced, so that kinds are built once.
    building: Mutex<()>,
}

#[derive(Default)]
struct State {
    /// Of the definitions' cache.
    version: (u64, u64),
    registry: Arc<Registry>,
}

/// The kinds of one definition, and the versions that cannot be served.
fn kinds_of(definition: &Object) -> (Vec<CustomKind>, Vec<String>) {
    let built = panic::catch(Unit::Decoder, || of_definition(&definition.value()));
    built.unwrap_or_else(|panic| (Vec::new(), vec![format!("{}: {panic}", definition.name)]))
}

impl Kinds {
    /// Follows the definitions in `caches`.
    pub fn new(caches: Arc<Caches>) -> Self {
        let definitions = caches.resource(GROUP, PLURAL).cloned();
        Self { caches, definitions, current: RwLock::default(), building: Mutex::default() }
    }

    /// The cache of the definitions.
    pub fn definitions(&self) -> Option<&Arc<ResourceCache>> {
        self.definitions.as_ref()
    }

    /// The custom kinds, as of the newest definitions that this apiserver has heard of.
    pub fn custom(&self) -> Arc<Registry> {
        let Some(definitions) = &self.definitions else { return Arc::default() };
        let up_to_date = || {
            let current = self.current.read();
            (current.version == definitions.version()).then(|| current.registry.clone())
        };
        // A large schema takes seconds to compile. That also goes for waiting until another caller has done it.
        up_to_date().unwrap_or_else(|| {
            blocking::run(|| {
                let _building = self.building.lock();
                up_to_date().unwrap_or_else(|| self.build(definitions))
            })
        })
    }

    fn build(&self, definitions: &ResourceCache) -> Arc<Registry> {
        let version = definitions.version();
        let snapshot = definitions.snapshot();
        let listed = snapshot.objects.values().map(|object| (object.name.as_str(), object.revision, || kinds_of(object)));
        let before = self.current.read().registry.clone();
        let (registry, problems) = Registry::build(listed, &before);
        problems.iter().for_each(|problem| tracing::error!(problem, "a version of a custom resource cannot be served"));
        let registry = Arc::new(registry);
        *self.current.write() = Arc::new(State { version, registry: registry.clone() });
        self.follow(&snapshot.objects);
        registry
    }

    /// Caches of resources without a definition are not kept.
    fn follow(&self, definitions: &crate::watch_cache::Objects) {
        self.caches.drop_custom(|name| definitions.contains_key(name));
    }

    /// A kind as URLs name it.
    pub fn find(&self, group: &str, version: &str, plural: &str) -> Option<KindRef> {
        match balsa_api::kinds::find(group, version, plural) {
            Some(kind) => Some(kind.into()),
            // Groups of custom resources have a dot.
            None if group.contains('.') => self.custom().find(group, version, plural),
            None => None,
        }
    }

    /// A kind as objects name it.
    pub fn find_kind(&self, group: &str, version: &str, kind: &str) -> Option<KindRef> {
        match balsa_api::kinds::find_kind(group, version, kind) {
            Some(kind) => Some(kind.into()),
            None => self.custom().find_kind(group, version, kind),
        }
    }

    /// Every kind, built in or not.
    pub fn all(&self) -> Vec<KindRef> {
        let built_in = balsa_api::kinds::all().iter().map(|kind| KindRef::BuiltIn(*kind));
        built_in.chain(self.custom().all().cloned().map(KindRef::Custom)).collect()
    }

    /// Whether this kind is still what is served under its name.
    pub fn is_current(&self, kind: &CustomKind) -> bool {
        let names = kind.names();
        let now = self.custom().find(names.group, names.version, names.plural);
        now.is_some_and(|now| now.custom().is_some_and(|now| now.serial == kind.serial))
    }

    /// Custom kinds by group and version.
    pub fn custom_versions(&self) -> BTreeMap<(String, String), Vec<Arc<CustomKind>>> {
        let mut out: BTreeMap<(String, String), Vec<Arc<CustomKind>>> = BTreeMap::new();
        for kind in self.custom().all() {
            let names = kind.names();
            out.entry((names.group.to_owned(), names.version.to_owned())).or_default().push(kind.clone());
        }
        out
    }
}
