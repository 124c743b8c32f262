//! The store's own history of a namespace, recorded by a watch that passes no link and no API server.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use balsa_process::lock::Mutex;
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::watch_client::WatchClient;
use balsa_proto::etcd::etcdserverpb::watch_request::RequestUnion;
use balsa_proto::etcd::etcdserverpb::{CompactionRequest, DeleteRangeRequest, PutRequest, WatchCreateRequest, WatchRequest};
use balsa_proto::etcd::mvccpb::KeyValue;
use futures::{StreamExt as _, stream};
use serde_json::Value;
use tokio::sync::watch;
use tonic::transport::Channel;

use super::cluster::{PATIENCE, channel, until};
use crate::storage::{ROOT, envelope, prefix_end, split_key};

/// One write to an object of the namespace, or to a claim of one of its Services.
#[derive(Debug, Clone)]
pub struct Event {
    pub key: String,
    pub revision: i64,
    /// Null where the key is absent.
    pub before: Value,
    pub after: Value,
}

impl Event {
    pub fn resource(&self) -> &str {
        split_key(&self.key).map_or("", |(resource, _)| resource)
    }

    pub fn name(&self) -> &str {
        self.key.rsplit('/').next().unwrap_or_default()
    }
}

#[derive(Default)]
struct Recorded {
    /// Namespace and value by key.
    present: HashMap<String, (String, Value)>,
    events: BTreeMap<String, Vec<Event>>,
}

impl Recorded {
    fn add(&mut self, written: KeyValue) {
        let key = String::from_utf8_lossy(&written.key).into_owned();
        let object = envelope::decode(written.value.clone(), written.mod_revision.unsigned_abs());
        let after = object.ok().or_else(|| serde_json::from_slice(&written.value).ok()).unwrap_or_default();
        let (namespace, before) = self.present.remove(&key).unwrap_or_else(|| {
            let places = ["/metadata/namespace", "/spec/parentRef/namespace", "/namespace"];
            (places.iter().find_map(|place| after.pointer(place)?.as_str()).unwrap_or_default().to_owned(), Value::Null)
        });
        let Some(events) = self.events.get_mut(&namespace) else { return };
        if !after.is_null() {
            self.present.insert(key.clone(), (namespace, after.clone()));
        }
        events.push(Event { key, revision: written.mod_revision, before, after });
    }
}

pub struct History {
    store: KvClient<Channel>,
    recorded: Arc<Mutex<Recorded>>,
    revision: watch::Receiver<i64>,
}

impl History {
    pub async fn follow(member: &str) -> Self {
        let create = WatchCreateRequest { key: ROOT.into(), range_end: prefix_end(ROOT).into(), ..Default::default() };
        let requests = stream::iter([WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }]);
        let mut client = WatchClient::new(channel(member)).max_decoding_message_size(usize::MAX);
        let mut answers = client.watch(requests.chain(stream::pending())).await.expect("a watch").into_inner();
        assert!(answers.message().await.expect("an answer").is_some_and(|answer| answer.created));
        let (recorded, (reached, revision)) = (Arc::<Mutex<Recorded>>::default(), watch::channel(0));
        let recording = recorded.clone();
        tokio::spawn(async move {
            while let Ok(Some(answer)) = answers.message().await {
                let written: Vec<KeyValue> = answer.events.into_iter().filter_map(|event| event.kv).collect();
                let Some(last) = written.last().map(|last| last.mod_revision) else { continue };
                written.into_iter().for_each(|written| recording.lock().add(written));
                reached.send_replace(last);
            }
        });
        Self { store: KvClient::new(channel(member)), recorded, revision }
    }

    /// Begins to record a namespace.
    pub fn open(&self, namespace: &str) {
        self.recorded.lock().events.insert(namespace.to_owned(), Vec::new());
    }

    /// Waits until all that the store has applied is recorded, and returns the revision.
    async fn catch_up(&self) -> i64 {
        let mut revision = 0;
        until("the store takes a write", async || {
            let put = self.store.clone().put(PutRequest { key: format!("{ROOT}history").into(), ..Default::default() }).await;
            revision = put.ok().and_then(|put| put.into_inner().header).map_or(0, |header| header.revision);
            revision > 0
        })
        .await;
        let mut reached = self.revision.clone();
        let caught_up = tokio::time::timeout(PATIENCE, reached.wait_for(|reached| *reached >= revision)).await;
        assert!(matches!(caught_up, Ok(Ok(_))), "the watch of the store does not reach revision {revision}");
        revision
    }

    /// Compacts all history away. False: the store has not confirmed it.
    pub async fn compact(&self) -> bool {
        let revision = self.catch_up().await;
        self.store.clone().compact(CompactionRequest { revision, physical: false }).await.is_ok()
    }

    /// All events of a namespace so far.
    pub async fn events(&self, namespace: &str) -> Vec<Event> {
        self.catch_up().await;
        self.recorded.lock().events.get(namespace).cloned().unwrap_or_default()
    }

    /// Ends the record of a namespace and removes its keys, so that a long run does not slow down.
    pub async fn remove(&self, namespace: &str) {
        let mut keys: Vec<String> = {
            let mut recorded = self.recorded.lock();
            recorded.events.remove(namespace);
            recorded.present.extract_if(|_, (owner, _)| owner == namespace).map(|(key, _)| key).collect()
        };
        keys.push(format!("{ROOT}namespaces/{namespace}"));
        let deletions = keys.into_iter().map(|key| async move {
            self.store.clone().delete_range(DeleteRangeRequest { key: key.into(), ..Default::default() }).await
        });
        futures::future::join_all(deletions).await;
    }
}
