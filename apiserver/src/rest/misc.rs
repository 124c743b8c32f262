//! Documents about the server itself: discovery, version, health, OpenAPI, metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use balsa_api::apiextensions::Registry;
use balsa_api::openapi;
use balsa_api::status::{ApiError, ApiResult};
use bytes::Bytes;
use http::{StatusCode, header};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::answer::Answer;
use super::route::Route;
use super::{Exchange, Rest, discovery, negotiate};
use crate::aggregation::{Learned, openapi as openapi_of_others};
use crate::apiextensions::Kinds;
use crate::resource_metrics::{self, document};

/// The Kubernetes version that is spoken.
pub const GIT_VERSION: &str = "v1.36.3";

const ROOT_PATHS: [&str; 14] = [
    "/.well-known/openid-configuration", "/api", "/api/v1", "/apis", "/healthz", "/healthz/ping", "/livez", "/metrics",
    "/openapi/v2", "/openapi/v3", "/openid/v1/jwks", "/readyz", "/readyz/store", "/version",
];

/// OpenAPI documents, made when first asked for: of what is built in once, of custom resources and of other servers'
/// whenever these change.
#[derive(Default)]
pub struct OpenApi {
    v2: OnceLock<BuiltIn>,
    v2_protobuf: OnceLock<Bytes>,
    v3: OnceLock<Documents>,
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
    fn with(&self, paths: &Value, definitions: &Value) -> Bytes {
        let mut out = Vec::with_capacity(self.paths.len() + self.definitions.len() + 4096);
        out.push(b'{');
        for (name, own, more) in [("paths", &self.paths, inside(paths)), ("definitions", &self.definitions, inside(definitions))] {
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
type Documents = BTreeMap<String, (String, Bytes)>;

/// What was made for one state of the custom resources and of what other servers show.
#[derive(Default)]
struct Custom {
    /// The serials of the kinds, and of the others' documents.
    of: (Vec<u64>, u64),
    v2: Option<Bytes>,
    v2_protobuf: Option<Bytes>,
    v3: Option<Arc<Documents>>,
}

/// What is not built in, as it is now.
struct More<'a> {
    kinds: &'a Kinds,
    registry: Arc<Registry>,
    serial: u64,
    remote: Vec<Learned>,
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

    fn v2(&self, more: &More<'_>) -> Bytes {
        let built_in = self.v2.get_or_init(BuiltIn::new);
        let make = || {
            let part = more.v2();
            built_in.with(&Value::Object(part.paths), &Value::Object(part.definitions))
        };
        self.with_custom(more, |custom| custom.v2.get_or_insert_with(make).clone())
    }

    fn v2_protobuf(&self, more: &More<'_>) -> Bytes {
        let built_in = self.v2_protobuf.get_or_init(|| openapi::gnostic::encode(&openapi::v2()).into());
        let make = || {
            let part = more.v2();
            let mut bytes = built_in.to_vec();
            bytes.extend(openapi::gnostic::encode_part(&part.paths, &part.definitions));
            Bytes::from(bytes)
        };
        self.with_custom(more, |custom| custom.v2_protobuf.get_or_insert_with(make).clone())
    }

    fn v3(&self, more: &More<'_>) -> Arc<Documents> {
        let make = || {
            let mut all = self.built_in_v3().clone();
            for ((group, version), kinds) in more.kinds.custom_versions() {
                let mut document = openapi::custom::v3(kinds.iter().map(Arc::as_ref));
                if let Some(built_in) = openapi::v3(&group, &version) {
                    merge_v3(&mut document, built_in);
                }
                let bytes = Bytes::from(serde_json::to_vec(&document).unwrap_or_default());
                all.insert(openapi::prefix(&group, &version), (openapi::hash(&bytes), bytes));
            }
            let others = more.remote.iter().filter_map(|learned| learned.v3.clone());
            all.extend(others.map(|(name, bytes)| (name, (openapi::hash(&bytes), bytes))));
            Arc::new(all)
        };
        self.with_custom(more, |custom| custom.v3.get_or_insert_with(make).clone())
    }

    fn built_in_v3(&self) -> &Documents {
        self.v3.get_or_init(|| {
            openapi::group_versions()
                .into_iter()
                .filter_map(|(group, version)| {
                    let document = openapi::v3(group, version)?;
                    let bytes = Bytes::from(serde_json::to_vec(&document).unwrap_or_default());
                    Some((openapi::prefix(group, version), (openapi::hash(&bytes), bytes)))
                })
                .collect()
        })
    }

    fn v3_index(&self, more: &More<'_>) -> Value {
        let hashes: Vec<(String, String)> =
            self.v3(more).iter().map(|(path, (hash, _))| (path.clone(), hash.clone())).collect();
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

fn version() -> Value {
    json!({"major": "1", "minor": "36", "emulationMajor": "1", "emulationMinor": "36", "minCompatibilityMajor": "1",
        "minCompatibilityMinor": "35", "gitVersion": GIT_VERSION, "gitCommit": "balsa", "gitTreeState": "clean",
        "buildDate": "2026-01-01T00:00:00Z", "goVersion": "none", "compiler": "rustc", "platform": "linux/amd64"})
}

impl Rest {
    /// Answers whatever is about no object.
    pub(super) async fn document(&self, exchange: &Exchange, route: &Route, known: &str) -> ApiResult<Answer> {
        match route {
            Route::Groups { core } => Ok(self.groups(exchange, *core, known).await),
            Route::Group(group) if group == document::GROUP && self.aggregated_group(group, None).is_none() => {
                Ok(Answer::value(StatusCode::OK, document::group()))
            }
            Route::Version(group, version) if resource_metrics::is_ours(group, version) => {
                Ok(Answer::value(StatusCode::OK, document::resources()))
            }
            Route::Group(group) => match self.aggregated_group(group, discovery::group(&self.api.kinds.all(), group)) {
                Some(value) => Ok(Answer::value(StatusCode::OK, value)),
                None => Ok(no_page()),
            },
            Route::Version(group, version) => match discovery::resources(&self.api.kinds.all(), group, version) {
                Some(value) => Ok(Answer::value(StatusCode::OK, value)),
                None if discovery::has_group(&self.api.kinds.all(), group) => Err(ApiError::no_such_path()),
                None => Ok(no_page()),
            },
            Route::Resource(_) => Err(ApiError::no_such_path()),
            Route::Other => self.other(exchange, known).await,
        }
    }

    async fn groups(&self, exchange: &Exchange, core: bool, known: &str) -> Answer {
        let Some(form) = negotiate::aggregated_discovery(&exchange.accept) else {
            let kinds = self.api.kinds.all();
            let value = if core { discovery::core_versions(&self.address) } else { document::join_groups(self.aggregated_groups(discovery::groups(&kinds))) };
            return Answer::value(StatusCode::OK, value).with(header::VARY, "Accept");
        };
        let document = discovery::aggregated(&self.api.kinds.all(), core, form);
        let document =
            if core { document } else { document::join_document(self.aggregated_document(document).await) };
        let body = Bytes::from(serde_json::to_vec(&document).unwrap_or_default());
        let etag = format!("\"{}\"", openapi::hash(&body));
        let content_type = match form {
            "v2" => "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList",
            _ => "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList",
        };
        let mut answer = Answer::json(StatusCode::OK, body);
        answer.content_type = content_type;
        cached(answer, &etag, known).with(header::VARY, "Accept")
    }

    async fn other(&self, exchange: &Exchange, known: &str) -> ApiResult<Answer> {
        let path = exchange.path.trim_end_matches('/');
        Ok(match path {
            "" => Answer::value(StatusCode::OK, json!({"paths": ROOT_PATHS})),
            "/version" => Answer::value(StatusCode::OK, version()),
            "/metrics" => {
                let mut answer = Answer::text(StatusCode::OK, self.metrics.text(self.api.flow.seats()));
                answer.content_type = "text/plain; version=0.0.4; charset=utf-8";
                answer
            }
            "/openapi/v2" => self.openapi_v2(exchange, known)?,
            "/openapi/v3" => {
                let body = Bytes::from(serde_json::to_vec(&self.openapi.v3_index(&self.not_built_in())).unwrap_or_default());
                let etag = format!("\"{}\"", openapi::hash(&body));
                cached(Answer::json(StatusCode::OK, body), &etag, known)
            }
            "/openid/v1/jwks" => {
                let mut answer = Answer::value(StatusCode::OK, self.api.signer.jwks());
                answer.content_type = "application/jwk-set+json";
                answer.with(header::CACHE_CONTROL, "public, max-age=3600")
            }
            "/.well-known/openid-configuration" => {
                let issuer = self.api.signer.issuer();
                let below = format!("{}/openid/v1/jwks", issuer.trim_end_matches('/'));
                let jwks_uri = if self.jwks_uri.is_empty() { &below } else { &self.jwks_uri };
                let document = json!({"issuer": issuer, "jwks_uri": jwks_uri, "response_types_supported": ["id_token"],
                    "subject_types_supported": ["public"], "id_token_signing_alg_values_supported": ["ES256"]});
                Answer::value(StatusCode::OK, document).with(header::CACHE_CONTROL, "public, max-age=3600")
            }
            _ => match path.strip_prefix("/openapi/v3/") {
                Some(name) => self.openapi_v3(exchange, name, known),
                None => match health_check(path) {
                    Some((of, check)) => self.health(of, check, exchange.query.has("verbose")).await,
                    None => Answer::value(StatusCode::NOT_FOUND, json!({"paths": ROOT_PATHS})),
                },
            },
        })
    }

    fn not_built_in(&self) -> More<'_> {
        let (serial, remote) = self.aggregation.learned();
        More { kinds: &self.api.kinds, registry: self.api.kinds.custom(), serial, remote }
    }

    fn openapi_v2(&self, exchange: &Exchange, known: &str) -> ApiResult<Answer> {
        let more = self.not_built_in();
        let (document, content_type) = if negotiate::openapi_protobuf(&exchange.accept)? {
            (self.openapi.v2_protobuf(&more), openapi::gnostic::MEDIA_TYPE)
        } else {
            (self.openapi.v2(&more), "application/json")
        };
        let etag = format!("\"{}\"", openapi::hash(&document));
        let mut answer = Answer::json(StatusCode::OK, document);
        answer.content_type = content_type;
        Ok(cached(answer, &etag, known).with(header::VARY, "Accept"))
    }

    fn openapi_v3(&self, exchange: &Exchange, name: &str, known: &str) -> Answer {
        let documents = self.openapi.v3(&self.not_built_in());
        let Some((hash, body)) = documents.get(name) else { return no_page() };
        let asked = exchange.query.get("hash");
        if !asked.is_empty() && asked != hash {
            let target = format!("/openapi/v3/{name}?hash={hash}");
            return Answer::text(StatusCode::MOVED_PERMANENTLY, "").with(header::LOCATION, target);
        }
        let mut answer = cached(Answer::json(StatusCode::OK, body.clone()), &format!("\"{hash}\""), known);
        if !asked.is_empty() {
            answer = answer.with(header::CACHE_CONTROL, "public, immutable, max-age=31536000");
        }
        answer
    }

    /// `/healthz`, `/livez`, `/readyz`: whether the store answers and the state is loaded.
    async fn health(&self, of: &str, only: &str, verbose: bool) -> Answer {
        let store = crate::component_status::store_health(&*self.api.store).await;
        let loaded = if self.api.caches.is_loaded() { Ok(()) } else { Err("the state is not loaded yet".to_owned()) };
        let complete = self.api.authorizer.is_complete();
        let roles = if complete { Ok(()) } else { Err("the bootstrap roles are not in place yet".to_owned()) };
        let live = of == "livez";
        let all = [
            ("ping", Ok(())),
            ("store", store.clone()),
            ("etcd", store),
            ("informer-sync", loaded),
            ("poststarthook/rbac/bootstrap-roles", roles),
        ];
        let checks: Vec<(&str, Result<(), String>)> = all
            .into_iter()
            // A process is alive although its store is not.
            .filter(|(name, _)| !live || *name == "ping")
            .filter(|(name, _)| only.is_empty() || *name == only)
            .collect();
        if checks.is_empty() {
            return no_page();
        }
        let failed = checks.iter().any(|(_, outcome)| outcome.is_err());
        let mut text = String::new();
        for (name, outcome) in &checks {
            match outcome {
                Ok(()) => text.push_str(&format!("[+]{name} ok\n")),
                Err(reason) => text.push_str(&format!("[-]{name} failed: {reason}\n")),
            }
        }
        text.push_str(&format!("{of} check {}\n", if failed { "failed" } else { "passed" }));
        match (failed, verbose) {
            (true, _) => Answer::text(StatusCode::INTERNAL_SERVER_ERROR, text),
            (false, true) => Answer::text(StatusCode::OK, text),
            (false, false) => Answer::text(StatusCode::OK, "ok"),
        }
    }
}

/// `/readyz/store` → (`readyz`, `store`).
fn health_check(path: &str) -> Option<(&str, &str)> {
    let mut parts = path.trim_start_matches('/').splitn(2, '/');
    let of = parts.next()?;
    matches!(of, "healthz" | "livez" | "readyz").then(|| (of, parts.next().unwrap_or_default()))
}

/// As Kubernetes answers a path that no group is behind.
fn no_page() -> Answer {
    Answer::text(StatusCode::NOT_FOUND, "404 page not found\n")
}

/// 304 where the client has the document already.
fn cached(answer: Answer, etag: &str, known: &str) -> Answer {
    let mut answer = answer.with(header::ETAG, etag);
    if !known.is_empty() && known == etag {
        answer.status = StatusCode::NOT_MODIFIED;
        answer.body = Bytes::new().into();
    }
    answer
}

