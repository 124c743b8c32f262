//! Aggregation: versions of API groups that servers in the cluster serve, as APIService objects say.
//!
//! [`local`] says which objects stand for what this server serves itself, [`condition`] whether a server in the cluster
//! is available, [`merge`] how its groups join ours in discovery, [`openapi`] how its documents do: all four are pure.
//! [`keeper`] looks and writes, `ask` asks; [`forward`] passes requests on, with the caller's identity in headers that
//! only our certificate may send.

mod ask;
pub mod condition;
mod discovery;
pub mod forward;
pub mod keeper;
pub mod local;
pub mod merge;
pub mod openapi;
pub mod trust;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use balsa_api::cursor::{find, text};
use balsa_process::lock::Mutex;
use balsa_process::tls::TlsIdentity;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::dial::Trust;

/// A server in the cluster that serves one version of a group.
#[derive(Debug, Clone)]
pub struct Remote {
    /// Of the APIService: `v1beta1.metrics.k8s.io`
    pub name: String,
    /// `metrics.k8s.io`
    pub group: String,
    /// `v1beta1`
    pub version: String,
    /// Namespace of the Service.
    pub namespace: String,
    /// The Service.
    pub service: String,
    /// The Service's port.
    pub port: u16,
    /// Whose certificate the server may show.
    pub trust: Trust,
    /// Whether the last look found it available.
    pub available: bool,
}

impl Remote {
    /// From an APIService; `None` where this server serves the version itself. Pure.
    pub fn of(object: &Value) -> Option<Self> {
        balsa_api::kinds::api_service::is_remote(object).then(|| {
            let port = find(object, "spec.service.port").as_u64().and_then(|port| u16::try_from(port).ok());
            let skips = find(object, "spec.insecureSkipTLSVerify") == &Value::Bool(true);
            let bundle = STANDARD.decode(text(object, "spec.caBundle")).unwrap_or_default();
            Self {
                name: text(object, "metadata.name").to_owned(),
                group: text(object, "spec.group").to_owned(),
                version: text(object, "spec.version").to_owned(),
                namespace: text(object, "spec.service.namespace").to_owned(),
                service: text(object, "spec.service.name").to_owned(),
                port: port.unwrap_or(443),
                trust: if skips { Trust::Anybody } else { Trust::Bundle(bundle) },
                available: condition::is_available(object),
            }
        })
    }

    /// The name that the server's certificate must bear.
    pub fn host(&self) -> String {
        format!("{}.{}.svc", self.service, self.namespace)
    }

    /// `/apis/metrics.k8s.io/v1beta1`
    pub fn path(&self) -> String {
        format!("/apis/{}/{}", self.group, self.version)
    }
}

/// All APIServices as of one state of the cache.
#[derive(Default)]
pub struct Table {
    /// The state: (generation, revision).
    version: (u64, u64),
    /// The objects themselves.
    pub objects: Vec<Value>,
    /// Those that lead elsewhere, by group and version.
    pub remotes: BTreeMap<(String, String), Arc<Remote>>,
}

/// What is known of the servers in the cluster.
pub struct Aggregation {
    identity: Option<TlsIdentity>,
    table: Mutex<Arc<Table>>,
    /// What each said it serves, by APIService: an entry of an aggregated discovery document.
    discovered: Mutex<BTreeMap<String, Value>>,
    /// The OpenAPI documents of each, by APIService.
    documents: Mutex<Documents>,
}

/// OpenAPI documents of servers in the cluster.
#[derive(Default)]
struct Documents {
    /// One more with every change.
    serial: u64,
    by_service: BTreeMap<String, Learned>,
}

/// What a server's OpenAPI documents say of its version of a group.
#[derive(Clone, Default)]
pub(crate) struct Learned {
    /// The tag of its v2 document.
    etag: String,
    /// Where its v3 document was; empty where it was made from v2.
    address: String,
    /// The part of its v2 document.
    pub v2: Option<Arc<openapi::Part>>,
    /// Its name in the index of v3 documents, and its text.
    pub v3: Option<(String, bytes::Bytes)>,
}

impl Aggregation {
    /// `identity`: what servers in the cluster are shown; without one they cannot know that it is us.
    pub fn new(identity: Option<TlsIdentity>) -> Self {
        Self { identity, table: Mutex::default(), discovered: Mutex::default(), documents: Mutex::default() }
    }

    /// The certificate that we show, and its key.
    pub fn identity(&self) -> Option<&TlsIdentity> {
        self.identity.as_ref()
    }

    fn discovered(&self) -> BTreeMap<String, Value> {
        self.discovered.lock().clone()
    }

    /// The documents, with the number of their state.
    pub(crate) fn learned(&self) -> (u64, Vec<Learned>) {
        let documents = self.documents.lock();
        (documents.serial, documents.by_service.values().cloned().collect())
    }

    fn learn(&self, service: &str, learned: Learned) {
        let mut documents = self.documents.lock();
        documents.serial += 1;
        documents.by_service.insert(service.to_owned(), learned);
    }

    /// Forgets what is known of other servers than these.
    fn retain(&self, known: &BTreeSet<String>) {
        self.discovered.lock().retain(|name, _| known.contains(name));
        let mut documents = self.documents.lock();
        let before = documents.by_service.len();
        documents.by_service.retain(|name, _| known.contains(name));
        documents.serial += u64::from(documents.by_service.len() != before);
    }
}
