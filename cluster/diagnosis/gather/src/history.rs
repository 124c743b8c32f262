//! The client of the observer's history.

use anyhow::{Context as _, Result, anyhow, bail};
use balsa_cluster::connect::access::Access;
use balsa_cluster::definition::layout::Layout;
use balsa_explain::time;
use balsa_explain::timeline::{Recorded, Timeline};
use balsa_keys::{envelope, prefix_end};
use balsa_proto::etcd::etcdserverpb::RangeRequest;
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::mvccpb::KeyValue;
use balsa_proto::observer::find_request::Wanted;
use balsa_proto::observer::observer_client::ObserverClient;
use balsa_proto::observer::{
    ChangesRequest, ChangesResponse, FindRequest, FindResponse, HistoryRequest, HistoryResponse, Moment, Step, Version,
};
use bytes::Bytes;
use jiff::tz::TimeZone;
use serde_json::Value;
use tonic::transport::Channel;
use tonic::{Code, Streaming};

use crate::simulated::{self, Run};

/// The largest answer that is accepted, in bytes.
const MAX_ANSWER: usize = 256 << 20;
/// Keys per request.
const PAGE: i64 = 2000;

/// `None` for one that is encrypted.
pub fn object(entry: &KeyValue) -> Option<Value> {
    envelope::decode(entry.value.clone(), entry.mod_revision.unsigned_abs()).ok()
}

/// A moment in the user's time zone.
pub fn shown(moment: &Moment) -> String {
    time::moment(moment, &TimeZone::system())
}

fn message(status: tonic::Status) -> anyhow::Error {
    anyhow!("{}", status.message())
}

/// A connection to a cluster's observer.
pub struct History {
    channel: Channel,
    run: Option<Run>,
}

impl History {
    pub async fn connect(layout: &Layout, access: &Access) -> Result<Self> {
        let channel = access.channel(layout.observer_port()).await;
        let history = channel.map(|channel| Self { channel, run: Run::of(layout) });
        history.with_context(|| format!("the observer is unreachable: is {} running?", layout.container("observer")))
    }

    fn store(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(MAX_ANSWER)
    }

    /// The keys with a prefix that exist at `revision` (0: the newest) and were written later than `after`.
    pub async fn keys(&self, prefix: &str, revision: i64, after: i64, keys_only: bool) -> Result<Vec<KeyValue>> {
        let (key, range_end) = (prefix.to_owned().into(), prefix_end(prefix).into());
        let mut request = RangeRequest {
            key,
            range_end,
            revision,
            // With a filter, each page reads all the values after it.
            min_mod_revision: if after > 0 { after + 1 } else { 0 },
            keys_only,
            limit: PAGE,
            ..RangeRequest::default()
        };
        let mut found: Vec<KeyValue> = Vec::new();
        loop {
            let page = self.store().range(request.clone()).await.map_err(message)?.into_inner();
            found.extend(page.kvs);
            match found.last() {
                Some(last) if page.more => request.key = [&last.key[..], &[0]].concat().into(),
                _ => return Ok(found),
            }
        }
    }

    /// One key at a revision.
    pub async fn get(&self, key: Bytes, revision: i64) -> Result<Option<KeyValue>> {
        let found = self.store().range(RangeRequest { key, revision, ..RangeRequest::default() }).await.map_err(message)?;
        Ok(found.into_inner().kvs.pop())
    }

    fn observer(&self) -> ObserverClient<Channel> {
        ObserverClient::new(self.channel.clone()).max_decoding_message_size(MAX_ANSWER)
    }

    async fn find(&self, wanted: Wanted) -> Result<FindResponse> {
        Ok(self.observer().find(FindRequest { wanted: Some(wanted) }).await.map_err(message)?.into_inner())
    }

    /// The newest recorded moment.
    pub async fn end(&self) -> Result<Option<Moment>> {
        Ok(self.find(Wanted::Revision(0)).await?.last)
    }

    /// The changes of the keys with these prefixes from a revision on, as they are recorded.
    pub async fn follow(&self, from: i64, prefixes: Vec<String>) -> Result<Streaming<ChangesResponse>> {
        Ok(self.observer().follow(ChangesRequest { from, to: 0, prefixes }).await.map_err(message)?.into_inner())
    }

    /// Whether the record has every revision from `since` to `end`.
    pub async fn has_all(&self, since: i64, end: i64) -> Result<bool> {
        let mut request = ChangesRequest { from: since + 1, to: end, prefixes: Vec::new() };
        while (1..=end).contains(&request.from) {
            match self.observer().changes(request.clone()).await {
                Ok(page) => request.from = page.into_inner().next,
                Err(status) if status.code() == Code::OutOfRange => return Ok(false),
                Err(status) => return Err(message(status)),
            }
        }
        Ok(self.find(Wanted::Revision(since)).await?.found.is_some())
    }

    /// The steps of something that has no versions, such as [`balsa_proto::steps::FAULTS`].
    pub async fn steps(&self, object: &str) -> Result<Vec<Step>> {
        Ok(self.of(object.to_owned(), 0, 0).await?.steps)
    }

    /// The oldest recorded moment.
    pub async fn start(&self) -> Result<Option<Moment>> {
        Ok(self.find(Wanted::Revision(0)).await?.first)
    }

    /// The recorded moment for a time or revision as the user typed it.
    pub async fn moment(&self, when: &str) -> Result<Moment> {
        match self.find(time::parse(when, &simulated::now(self.run.as_ref()))?).await? {
            FindResponse { found: Some(found), .. } => Ok(found),
            FindResponse { first: Some(first), last: Some(last), .. } => {
                bail!("no history at {when}; available from {} to {}", shown(&first), shown(&last))
            }
            _ => bail!("nothing is recorded yet"),
        }
    }

    /// The same for a Unix time in milliseconds.
    pub async fn moment_at(&self, at_ms: i64) -> Result<Moment> {
        self.find(Wanted::AtMs(at_ms)).await?.found.context("that time is not in the history")
    }

    /// The steps and the newest `versions` versions (0: all) of `pods/default/web`, up to a revision (0: the newest).
    async fn of(&self, object: String, revision: i64, versions: i64) -> Result<HistoryResponse> {
        let mut history =
            self.observer().history(HistoryRequest { object, revision, versions }).await.map_err(message)?.into_inner();
        // An observer of 561612f may still be running.
        history.steps.iter_mut().for_each(Step::upgrade);
        Ok(history)
    }

    /// The same for the newest object with that name. Versions that cannot be decoded, such as encrypted ones, are left out.
    pub async fn timeline(&self, object: String, revision: i64, versions: i64) -> Result<Option<Timeline>> {
        let history = self.of(object, revision, versions).await?;
        let decode = |Version { revision, at_ms, value }| {
            let object = if value.is_empty() { None } else { Some(envelope::decode(value, i64::unsigned_abs(revision)).ok()?) };
            Some(Recorded { revision, at_ms, object })
        };
        Ok(Timeline::newest(history.versions.into_iter().filter_map(decode).collect(), history.steps))
    }
}
