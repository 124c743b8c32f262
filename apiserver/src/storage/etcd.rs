//! The store over etcd v3 gRPC: Balsa's own replicas or a real etcd.
//!
//! Reads, leases and watches are here. Fail-over is in `super::endpoints`, guarded writes are in `super::write`.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use balsa_process::lock::Mutex;
use balsa_process::tls::TlsIdentity;
use balsa_process::task;
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::lease_client::LeaseClient;
use balsa_proto::etcd::etcdserverpb::maintenance_client::MaintenanceClient;
use balsa_proto::etcd::etcdserverpb::watch_client::WatchClient;
use balsa_proto::etcd::etcdserverpb::{self as pb, RangeRequest, watch_request};
use balsa_proto::etcd::mvccpb::{KeyValue, event::EventType};
use bytes::Bytes;
use tokio::sync::mpsc;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::conditions::Conditions;
use super::endpoints::{Endpoints, Member};
use super::newest::Newest;
use super::{Change, Entry, Page, Store, StoreError, StoreResult, Told, Watch, Written, prefix_end};

/// After so long without a change, the watched member has to show that it still has a quorum. Leaders renew their Leases more often.
const QUIET: Duration = Duration::from_millis(4_500);
/// Writes that share a lease: the store deletes all keys of a lease in one transaction.
const LEASE_WRITES: u32 = 1_000;
/// The largest answer accepted: a full range of a large cluster.
pub(super) const MAX_MESSAGE_BYTES: usize = 512 << 20;

pub(super) fn kv_client(channel: Channel) -> KvClient<Channel> {
    KvClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES)
}

/// How long the store is waited for.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// One attempt, before the next endpoint is tried.
    pub attempt: Duration,
    /// A call with all its attempts.
    pub call: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self { attempt: Duration::from_secs(4), call: Duration::from_secs(15) }
    }
}

/// See the module.
pub struct EtcdStore {
    endpoints: Endpoints,
    lease: Mutex<Option<SharedLease>>,
    newest: Newest<StoreResult<u64>>,
}

/// The lease that keys with a time to live share for a minute.
struct SharedLease {
    id: i64,
    ttl: u32,
    until: Instant,
    writes: u32,
}

impl Member {
    /// Returns when a linearizable read fails here. A member that is cut off from its peers keeps its connections, and may
    /// still take itself for the leader: its watch looks like that of a quiet cluster.
    async fn lost_quorum(&self) {
        loop {
            tokio::time::sleep(QUIET).await;
            match tokio::time::timeout(self.timeouts().attempt, self.clone().range(revision_request())).await {
                Ok(Err(status)) if is_retryable(&status) => return,
                Ok(_) => {}
                Err(_) => return,
            }
        }
    }

    async fn warn_if_old(self) {
        let mut client = MaintenanceClient::new(self.channel());
        let Ok(Ok(status)) = tokio::time::timeout(self.timeouts().attempt, client.status(pb::StatusRequest {})).await else { return };
        let version = status.into_inner().version;
        if reports_progress_early(&version) {
            tracing::warn!(version, "with this etcd a list can miss the newest writes: use 3.4.31, 3.5.13 or later");
        }
    }
}

/// Whether this etcd may report a watch's progress before the changes up to there (etcd-io/etcd#15220, #17507).
fn reports_progress_early(version: &str) -> bool {
    let numbers: Vec<u32> = version.split(['.', '-']).map_while(|number| number.parse().ok()).collect();
    matches!(numbers[..], [3, 0..4, _] | [3, 4, 0..31] | [3, 5, 0..13])
}

/// The cheapest linearizable read.
pub(super) fn revision_request() -> RangeRequest {
    RangeRequest { key: Bytes::from_static(super::compactor::KEY.as_bytes()), count_only: true, ..RangeRequest::default() }
}

impl EtcdStore {
    /// Never waits for a server. `endpoints` are URLs (`https://store1:2379`).
    pub fn new(endpoints: &[String], identity: Option<&TlsIdentity>, timeouts: Timeouts) -> anyhow::Result<Self> {
        Ok(Self { endpoints: Endpoints::new(endpoints, identity, timeouts)?, lease: Mutex::new(None), newest: Newest::default() })
    }

    /// Returns the cause once the endpoints lead to another store, such as a restored backup. `suspended` is called whenever
    /// [`Store::refusal`] begins, also before the return.
    pub async fn until_replaced(&self, suspended: impl Fn()) -> String {
        self.endpoints.pin().until_replaced(suspended).await
    }

    /// Limits a write, which may take several calls.
    async fn in_time(&self, write: impl Future<Output = StoreResult<Written>>) -> StoreResult<Written> {
        let written = tokio::time::timeout(2 * self.endpoints.timeouts().call, write).await;
        written.unwrap_or_else(|_| Err(StoreError::OutcomeUnknown("the store did not answer in time".to_owned())))
    }

    /// A lease of at least `ttl` seconds, shared by the writes of one minute.
    async fn lease(&self, ttl: u32) -> StoreResult<i64> {
        if let Some(shared) = &mut *self.lease.lock()
            && shared.ttl == ttl
            && shared.writes < LEASE_WRITES
            && Instant::now() < shared.until
        {
            shared.writes += 1;
            return Ok(shared.id);
        }
        let request = pb::LeaseGrantRequest { ttl: i64::from(ttl) + 60, id: 0 };
        let grant = |member: Member| async move { LeaseClient::new(member.channel()).lease_grant(request).await };
        let granted = self.endpoints.call(grant).await.result?.into_inner();
        *self.lease.lock() = Some(SharedLease { id: granted.id, ttl, until: Instant::now() + Duration::from_secs(60), writes: 1 });
        Ok(granted.id)
    }

    fn forget_lease(&self) {
        *self.lease.lock() = None;
    }
}

pub(super) fn is_retryable(status: &Status) -> bool {
    match status.code() {
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Aborted => true,
        // A connection that broke below gRPC.
        Code::Unknown | Code::Internal | Code::ResourceExhausted => {
            let text = status.message();
            ["transport", "connection", "h2 protocol", "no leader", "leader changed", "broken pipe"]
                .iter()
                .any(|part| text.contains(part))
        }
        _ => false,
    }
}

/// The member did nothing, and another one may serve the call.
pub(super) fn is_wrong_member(status: &Status) -> bool {
    ["not supported for learner", "not leader", "not capable"].iter().any(|part| status.message().contains(part))
}

pub(super) fn translate(status: &Status) -> StoreError {
    let text = status.message();
    if text.contains("has been compacted") {
        StoreError::Compacted
    } else if text.contains("future revision") {
        StoreError::Future
    } else if text.contains("database space exceeded") {
        StoreError::Full(text.to_owned())
    } else if text.contains("too large") || text.contains("larger than max") {
        StoreError::TooLarge(text.to_owned())
    } else {
        StoreError::Refused(format!("{:?}: {text}", status.code()))
    }
}

pub(super) fn entry(kv: KeyValue) -> Option<Entry> {
    let key = String::from_utf8(kv.key.to_vec()).ok()?;
    Some(Entry { key, value: kv.value, revision: u64::try_from(kv.mod_revision).unwrap_or_default() })
}

pub(super) fn revision_of(header: Option<&pb::ResponseHeader>) -> u64 {
    header.map_or(0, |header| u64::try_from(header.revision).unwrap_or_default())
}

pub(super) fn signed(revision: u64) -> i64 {
    i64::try_from(revision).unwrap_or(i64::MAX)
}

#[async_trait]
impl Store for EtcdStore {
    async fn get(&self, key: &str) -> StoreResult<(Option<Entry>, u64)> {
        let request = RangeRequest { key: Bytes::copy_from_slice(key.as_bytes()), ..RangeRequest::default() };
        let response = self.endpoints.read(request).await?;
        let revision = revision_of(response.header.as_ref());
        Ok((response.kvs.into_iter().next().and_then(entry), revision))
    }

    async fn range(&self, start: &str, end: &str, limit: u64, revision: u64) -> StoreResult<Page> {
        let request = RangeRequest {
            key: Bytes::copy_from_slice(start.as_bytes()),
            range_end: Bytes::copy_from_slice(end.as_bytes()),
            limit: signed(limit),
            revision: signed(revision),
            ..RangeRequest::default()
        };
        let response = self.endpoints.read(request).await?;
        Ok(Page {
            more: response.more,
            count: u64::try_from(response.count).unwrap_or_default(),
            revision: revision_of(response.header.as_ref()),
            entries: response.kvs.into_iter().filter_map(entry).collect(),
        })
    }

    async fn put_if(&self, key: &str, value: Bytes, expected: u64, ttl: Option<u32>, conditions: &Conditions<'_>) -> StoreResult<Written> {
        for fresh_lease in [false, true] {
            let lease = match ttl {
                Some(ttl) => Box::pin(self.lease(ttl)).await?,
                None => 0,
            };
            match self.in_time(std::pin::pin!(self.endpoints.put(key, value.clone(), expected, lease, conditions))).await {
                // The shared lease is gone (a store that was restored, say): once more with a new one.
                Err(StoreError::Refused(text)) if ttl.is_some() && !fresh_lease && text.contains("lease") => {
                    self.forget_lease();
                }
                written => return written,
            }
        }
        Err(StoreError::Refused("cannot grant a lease".to_owned()))
    }

    async fn delete_if(&self, key: &str, expected: u64, conditions: &Conditions<'_>) -> StoreResult<Written> {
        self.in_time(self.endpoints.delete(key, expected, conditions)).await
    }

    async fn watch(&self, prefix: &str, start_revision: u64) -> StoreResult<Watch> {
        let member = self.endpoints.connect().await.map_err(StoreError::Unavailable)?;
        let opened = tokio::time::timeout(member.timeouts().attempt, open_watch(member.clone(), prefix, start_revision)).await;
        match opened {
            Ok(Ok(watch)) => Ok(watch),
            Ok(Err(status)) => {
                member.leave();
                Err(StoreError::Unavailable(status.message().to_owned()))
            }
            Err(_) => {
                member.leave();
                Err(StoreError::Unavailable("watch creation timed out".to_owned()))
            }
        }
    }

    async fn compact(&self, revision: u64) -> StoreResult<()> {
        let request = pb::CompactionRequest { revision: signed(revision), physical: false };
        let compact = |member: Member| async move { KvClient::new(member.channel()).compact(request).await };
        match self.endpoints.call(compact).await.result {
            Ok(_) | Err(StoreError::Compacted) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn revision(&self) -> StoreResult<u64> {
        let confirmed = || async { Ok(revision_of(self.endpoints.read(revision_request()).await?.header.as_ref())) };
        self.newest.ask(confirmed).await
    }

    fn refusal(&self) -> Option<String> {
        self.endpoints.pin().refusal()
    }
}

async fn open_watch(member: Member, prefix: &str, start_revision: u64) -> Result<Watch, Status> {
    let (requests, receiver) = mpsc::channel(16);
    let create = pb::WatchCreateRequest {
        key: Bytes::copy_from_slice(prefix.as_bytes()),
        range_end: Bytes::from(prefix_end(prefix)),
        start_revision: signed(start_revision),
        progress_notify: true,
        ..pb::WatchCreateRequest::default()
    };
    let create = pb::WatchRequest { request_union: Some(watch_request::RequestUnion::CreateRequest(create)) };
    requests.send(create).await.map_err(|_| Status::internal("watch request channel closed"))?;
    let mut client = WatchClient::new(member.channel()).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let mut request = tonic::Request::new(tokio_stream::wrappers::ReceiverStream::new(receiver));
    // Only then does a member without a leader refuse or end the watch.
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    let stream = client.watch(request).await?.into_inner();
    let (sender, told) = mpsc::channel(64);
    let (ask_progress, asked) = mpsc::channel(1);
    task::spawn(member.clone().warn_if_old());
    task::spawn(pump(member, stream, requests, asked, sender));
    Ok(Watch { told, ask_progress })
}

/// Carries a watch stream over to its reader until either side ends.
async fn pump(
    member: Member,
    mut stream: tonic::Streaming<pb::WatchResponse>,
    requests: mpsc::Sender<pb::WatchRequest>,
    mut asked: mpsc::Receiver<()>,
    sender: mpsc::Sender<Told>,
) {
    let (mut lost_quorum, mut closed) = (Box::pin(member.lost_quorum()), Box::pin(member.closed()));
    loop {
        let response = tokio::select! {
            message = stream.message() => match message {
                Ok(Some(response)) => response,
                Ok(None) => return member.leave(),
                Err(status) => {
                    tracing::debug!(message = status.message(), "store watch failed");
                    return member.leave();
                }
            },
            () = &mut lost_quorum => {
                tracing::warn!(endpoint = member.url(), "the watched store member has no quorum: watching the next one");
                return member.leave();
            }
            () = &mut closed => return member.leave(),
            Some(()) = asked.recv() => {
                let progress = watch_request::RequestUnion::ProgressRequest(pb::WatchProgressRequest {});
                if requests.send(pb::WatchRequest { request_union: Some(progress) }).await.is_err() {
                    return;
                }
                continue;
            }
            () = sender.closed() => return,
        };
        let newest_put = response.events.iter().rfind(|event| event.r#type() == EventType::Put).and_then(|event| event.kv.as_ref());
        if member.accept(response.header.as_ref(), false, newest_put).is_err() {
            return member.leave();
        }
        if !response.events.is_empty() {
            lost_quorum.set(member.lost_quorum());
        }
        let Some(told) = understand(response) else { continue };
        let last = matches!(told, None | Some(Told::Compacted));
        if let Some(told) = told
            && sender.send(told).await.is_err()
        {
            return;
        }
        if last {
            return;
        }
    }
}

/// `None`: nothing to tell. `Some(None)`: store cancelled the watch.
fn understand(response: pb::WatchResponse) -> Option<Option<Told>> {
    if response.canceled {
        let compacted = response.compact_revision > 0;
        tracing::debug!(reason = response.cancel_reason, compacted, "store cancelled the watch");
        return Some(compacted.then_some(Told::Compacted));
    }
    if response.created {
        return None;
    }
    let header = revision_of(response.header.as_ref());
    let changes: Vec<Change> = response
        .events
        .into_iter()
        .filter_map(|event| {
            let deleted = event.r#type() == EventType::Delete;
            let entry = entry(event.kv?)?;
            Some(Change { key: entry.key, revision: entry.revision, value: (!deleted).then_some(entry.value) })
        })
        .collect();
    // The header may be ahead of the last event while more events of between are still to come; only an answer
    // without events promises that nothing is missing up to its header.
    let progress = changes.last().map_or(header, |change| change.revision);
    Some(Some(Told::Changes(changes, progress)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_versions_of_etcd_are_recognised() {
        for version in ["3.3.27", "3.4.30", "3.5.0-rc.1", "3.5.12"] {
            assert!(reports_progress_early(version), "{version}");
        }
        for version in ["3.4.31", "3.5.13", "3.6.0", "4.0.0", ""] {
            assert!(!reports_progress_early(version), "{version}");
        }
    }
}
