//! The cache of OpenAPI documents: built-in kinds, custom resources and aggregated APIs.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, OnceLock};

use balsa_api::apiextensions::Registry;
use balsa_api::openapi;
use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::Value;

use crate::aggregation::{Learned, openapi as openapi_of_others};
use crate::apiextensions::Kinds;

/// OpenAPI documents, made when first asked for: of what is built in once, of custom resources and of other servers'
/// whenever these change.
#[derive(Default)]
pub struct OpenApi {
    v2: OnceLock<BuiltIn>,
    v2_protobuf: OnceLock<Bytes>,
    v3: OnceLock<Documents>,
    /// A plain mutex: each document in it is whole or absent, also after a panic.
    custom: Mutex<Custom>,
}

/// The v2 document of what is built in, in parts that more can be put behind: the inside of two of its objects, and the
/// rest of it.
struct BuiltIn {
    paths: Vec<u8>,
    definitions: Vec<u8>,
    rest: Vec<u8>,
}

impl BuiltIn {
    fn new() -> Self {
        let mut document = openapi::v2();
        let mut part = |name: &str| inside(&document.as_object_mut().and_then(|map| map.remove(name)).unwrap_or_default());
        let (paths, definitions) = (part("paths"), part("definitions"));
        Self { paths, definitions, rest: inside(&document) }
    }

    /// The whole document, with more paths and definitions.
    fn with(&self, [paths, definitions]: &[Vec<u8>; 2]) -> Bytes {
        let mut out = Vec::with_capacity(self.paths.len() + self.definitions.len() + paths.len() + definitions.len() + 4096);
        out.push(b'{');
        for (name, own, more) in [("paths", &self.paths, paths), ("definitions", &self.definitions, definitions)] {
            out.extend(format!("\"{name}\":{{").bytes());
            out.extend(own);
            if !more.is_empty() {
                out.push(b',');
                out.extend(more);
            }
            out.extend(b"},");
        }
        out.extend(&self.rest);
        out.push(b'}');
        out.into()
    }
}

/// The text of an object without its braces.
fn inside(object: &Value) -> Vec<u8> {
    let text = object.to_string();
    text.strip_prefix('{').and_then(|text| text.strip_suffix('}')).unwrap_or_default().as_bytes().to_vec()
}

/// Documents by path (`api/v1`, `apis/apps/v1`) with their hashes.
pub(super) type Documents = BTreeMap<String, (String, Document)>;

/// A v3 document. Clients read few of the built-in ones, so their text is kept only from the first request on.
pub(super) type Document = Arc<LazyLock<Bytes, Box<dyn FnOnce() -> Bytes + Send>>>;

/// Calls `text` now for the hash, and again when the document is first read.
fn hashed(text: impl Fn() -> Bytes + Send + 'static) -> (String, Document) {
    (openapi::hash(&text()), Arc::new(LazyLock::new(Box::new(text))))
}

/// JSON without spare capacity.
fn encoded(document: &Value) -> Bytes {
    Bytes::copy_from_slice(document.to_string().as_bytes())
}

/// What was made for one state of the custom resources and of what other servers show.
#[derive(Default)]
struct Custom {
    /// The serials of the kinds, and of the others' documents.
    of: (Vec<u64>, u64),
    /// Only what is added to the built-in document, which is megabytes: the two are joined for each request.
    v2: Option<[Vec<u8>; 2]>,
    v2_protobuf: Option<Vec<u8>>,
    v3: Option<Arc<Documents>>,
}

/// What is not built in, as it is now.
pub(super) struct More<'a> {
    pub kinds: &'a Kinds,
    pub registry: Arc<Registry>,
    pub serial: u64,
    pub remote: Vec<Learned>,
}

impl More<'_> {
    /// Paths and definitions behind those of the v2 document of what is built in.
    fn v2(&self) -> openapi_of_others::Part {
        let (paths, definitions) = openapi::custom::v2(self.registry.all().map(Arc::as_ref));
        let mut all = openapi_of_others::Part { paths, definitions };
        if self.remote.iter().any(|learned| learned.v2.is_some()) {
            let mut document = openapi::v2();
            let mut own = document.as_object_mut().and_then(|map| map.remove("definitions")).unwrap_or_default();
            let Value::Object(own) = &mut own else { return all };
            own.extend(all.definitions.clone());
            let others = openapi_of_others::join(own, self.remote.iter().filter_map(|learned| learned.v2.as_deref()));
            // What we serve ourselves goes before what others say.
            let ours = std::mem::replace(&mut all.paths, others.paths);
            all.paths.extend(ours);
            all.definitions.extend(others.definitions);
        }
        all
    }
}

impl OpenApi {
    fn with_custom<T>(&self, more: &More<'_>, make: impl FnOnce(&mut Custom) -> T) -> T {
        let of = (more.registry.all().map(|kind| kind.serial).collect(), more.serial);
        let mut custom = self.custom.lock();
        if custom.of != of {
            *custom = Custom { of, ..Custom::default() };
        }
        make(&mut custom)
    }

    /// Frees the documents of kinds that have changed or are gone.
    pub(super) fn drop_stale(&self, more: &More<'_>) {
        // A request that holds the lock may compute for seconds, and has freed them itself.
        if !self.custom.is_locked() {
            self.with_custom(more, |_| ());
        }
    }

    pub(super) fn v2(&self, more: &More<'_>) -> Bytes {
        let built_in = self.v2.get_or_init(BuiltIn::new);
        let make = || {
            let part = more.v2();
            [part.paths, part.definitions].map(|members| inside(&Value::Object(members)))
        };
        self.with_custom(more, |custom| built_in.with(custom.v2.get_or_insert_with(make)))
    }

    pub(super) fn v2_protobuf(&self, more: &More<'_>) -> Bytes {
        let built_in = self.v2_protobuf.get_or_init(|| openapi::gnostic::encode(&openapi::v2()).into());
        let make = || {
            let part = more.v2();
            openapi::gnostic::encode_part(&part.paths, &part.definitions)
        };
        self.with_custom(more, |custom| [&built_in[..], &custom.v2_protobuf.get_or_insert_with(make)[..]].concat().into())
    }

    pub(super) fn v3(&self, more: &More<'_>) -> Arc<Documents> {
        let make = || {
            let mut all = self.built_in_v3().clone();
            for ((group, version), kinds) in more.kinds.custom_versions() {
                let mut document = openapi::custom::v3(kinds.iter().map(Arc::as_ref));
                if let Some(built_in) = openapi::v3(&group, &version) {
                    merge_v3(&mut document, built_in);
                }
                let bytes = encoded(&document);
                all.insert(openapi::prefix(&group, &version), hashed(move || bytes.clone()));
            }
            let others = more.remote.iter().filter_map(|learned| learned.v3.clone());
            all.extend(others.map(|(name, bytes)| (name, hashed(move || bytes.clone()))));
            Arc::new(all)
        };
        self.with_custom(more, |custom| custom.v3.get_or_insert_with(make).clone())
    }

    fn built_in_v3(&self) -> &Documents {
        self.v3.get_or_init(|| {
            openapi::group_versions()
                .into_iter()
                .map(|(group, version)| {
                    let text = move || encoded(&openapi::v3(group, version).unwrap_or_default());
                    (openapi::prefix(group, version), hashed(text))
                })
                .collect()
        })
    }

    pub(super) fn v3_index(&self, more: &More<'_>) -> Value {
        let hashes: Vec<(String, String)> = self.v3(more).iter().map(|(path, (hash, _))| (path.clone(), hash.clone())).collect();
        openapi::v3_index(&hashes)
    }
}

/// Puts what a group's version has built in beside what definitions add to it.
fn merge_v3(document: &mut Value, built_in: Value) {
    for pointer in ["/paths", "/components/schemas"] {
        let more = built_in.pointer(pointer).and_then(Value::as_object).cloned().unwrap_or_default();
        document.pointer_mut(pointer).and_then(Value::as_object_mut).into_iter().for_each(|all| all.extend(more.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_documents_are_kept_once_read_and_match_their_hashes() {
        let cache = OpenApi::default();
        assert!(cache.built_in_v3().contains_key("api/v1"));
        for (path, (hash, document)) in cache.built_in_v3() {
            assert!(LazyLock::get(document).is_none(), "{path}");
            assert!(document.starts_with(b"{"), "{path}");
            assert_eq!(*hash, openapi::hash(document), "{path}");
        }
    }
}
