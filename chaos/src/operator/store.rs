//! The clone's objects as keys of its store. Going around the API server, no finalizer, webhook or validation is in the way.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use balsa_checks::history::etcd::text;
use balsa_keys::prefix_end;
use balsa_proto::etcd::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::request_op::Request;
use balsa_proto::etcd::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use balsa_proto::etcd::mvccpb::KeyValue;
use tonic::transport::Channel;

use crate::cluster::Cluster;

const MAX_MESSAGE: usize = 1 << 30;

/// The revision of each key.
pub type Revisions = BTreeMap<String, i64>;

pub struct Store(KvClient<Channel>);

impl Store {
    pub fn of(clone: &Cluster) -> Result<Self> {
        let (_, channel) = clone.stores.first().context("the clone has no store")?;
        Ok(Self(KvClient::new(channel.clone()).max_decoding_message_size(MAX_MESSAGE)))
    }

    async fn range(&self, prefix: &str, keys_only: bool) -> Result<Vec<KeyValue>> {
        let request =
            RangeRequest { key: prefix.to_owned().into(), range_end: prefix_end(prefix).into(), keys_only, ..Default::default() };
        Ok(self.0.clone().range(request).await.context("cannot read the clone's store")?.into_inner().kvs)
    }

    pub async fn read(&self, prefix: &str) -> Result<Vec<KeyValue>> {
        self.range(prefix, false).await
    }

    pub async fn revisions(&self, prefix: &str) -> Result<Revisions> {
        Ok(self.range(prefix, true).await?.into_iter().map(|entry| (text(&entry.key), entry.mod_revision)).collect())
    }

    /// Returns the key's new revision.
    pub async fn put(&self, entry: &KeyValue) -> Result<i64> {
        let request = PutRequest { key: entry.key.clone(), value: entry.value.clone(), ..Default::default() };
        let response = self.0.clone().put(request).await.context("cannot write to the clone's store")?;
        Ok(response.into_inner().header.unwrap_or_default().revision)
    }

    /// Deletes a key, or with an `end` all keys up to it.
    pub async fn delete(&self, key: &str, end: &str) -> Result<()> {
        let request = DeleteRangeRequest { key: key.to_owned().into(), range_end: end.to_owned().into(), prev_kv: false };
        self.0.clone().delete_range(request).await.map(drop).context("cannot delete from the clone's store")
    }

    /// Writes the same value again, unless it has changed. The object's watchers get an event.
    pub async fn touch(&self, key: &str, revision: i64) -> Result<()> {
        let is_unchanged = Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: key.to_owned().into(),
            target_union: Some(TargetUnion::ModRevision(revision)),
            ..Default::default()
        };
        let put = PutRequest { key: key.to_owned().into(), ignore_value: true, ignore_lease: true, ..Default::default() };
        let success = vec![RequestOp { request: Some(Request::RequestPut(put)) }];
        let request = TxnRequest { compare: vec![is_unchanged], success, failure: Vec::new() };
        self.0.clone().txn(request).await.map(drop).context("cannot write to the clone's store")
    }
}
