//! How often each probe gave which answer: for `/metrics/probes`.

use std::collections::BTreeMap;

use balsa_process::lock::Mutex;
use k8s_openapi::api::core::v1::Pod;

use super::Kind;
use crate::view;

/// One probe of one container, and one kind of answer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// `metadata.uid` of the pod.
    pub uid: String,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub pod: String,
    /// The container.
    pub container: String,
    /// Which probe.
    pub kind: Kind,
    /// `successful`, `failed` or `unknown`
    pub answer: &'static str,
}

/// A probe with how often it gave the answer.
pub type Counted = (Key, u64);

/// The counts of all pods that are here.
#[derive(Debug, Default)]
pub struct Counts {
    counts: Mutex<BTreeMap<Key, u64>>,
}

impl Counts {
    /// One more answer.
    pub fn note(&self, pod: &Pod, container: &str, kind: Kind, answer: &'static str) {
        let key = Key {
            uid: view::uid(pod).to_owned(),
            namespace: view::namespace(pod).to_owned(),
            pod: view::name(pod).to_owned(),
            container: container.to_owned(),
            kind,
            answer,
        };
        *self.counts.lock().entry(key).or_default() += 1;
    }

    /// A pod is gone.
    pub fn forget(&self, uid: &str) {
        self.counts.lock().retain(|key, _| key.uid != uid);
    }

    /// All of them.
    pub fn all(&self) -> Vec<Counted> {
        self.counts.lock().iter().map(|(key, count)| (key.clone(), *count)).collect()
    }
}
