//! The store over etcd v3 gRPC: Balsa's own replicas or a real etcd, with fail-over between endpoints.
//!
//! A call goes to the endpoint that answered last; when that one does not answer, the next is tried after a short
//! back-off, until the call's deadline. A write that is tried again may find its own first attempt: equal bytes under a
//! later revision are taken for that.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use balsa_process::backoff::Backoff;
use balsa_process::tls::{self, TlsIdentity};
use balsa_proto::etcd::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::lease_client::LeaseClient;
use balsa_proto::etcd::etcdserverpb::maintenance_client::MaintenanceClient;
use balsa_proto::etcd::etcdserverpb::watch_client::WatchClient;
use balsa_proto::etcd::etcdserverpb::{
    self as pb, Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, request_op, response_op,
    watch_request,
};
use balsa_proto::etcd::mvccpb::{KeyValue, event::EventType};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::newest::Newest;
use super::{Change, Entry, Page, Store, StoreError, StoreResult, Told, Watch, Written, prefix_end};

/// How long one attempt may take before the next endpoint is tried.
const ATTEMPT: Duration = Duration::from_secs(4);
/// How long a call may take in all.
const DEADLINE: Duration = Duration::from_secs(15);
/// How often a call is repeated that an overloaded store rejects.
const OVERLOAD_RETRIES: u32 = 3;
/// After so long without a change, the watched member has to show that it still has a quorum. Leaders renew their Leases more often.
const QUIET: Duration = Duration::from_millis(4_500);
/// Writes that share a lease: the store deletes all keys of a lease in one transaction.
const LEASE_WRITES: u32 = 1_000;
/// The largest answer accepted: a full range of a large cluster.
const MAX_MESSAGE_BYTES: usize = 512 << 20;

/// See the module.
pub struct EtcdStore {
    channels: Vec<Channel>,
    current: Arc<AtomicUsize>,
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

/// The endpoint that a call or a watch uses.
#[derive(Clone)]
struct Member {
    channel: Channel,
    index: usize,
    next: usize,
    current: Arc<AtomicUsize>,
}

impl Member {
    /// Moves on from this endpoint, unless another caller already has.
    fn leave(&self) {
        self.current.compare_exchange(self.index, self.next, Ordering::Relaxed, Ordering::Relaxed).ok();
    }

    /// Returns when a linearizable read fails here. A member that is cut off from its peers keeps its connections, and may
    /// still take itself for the leader: its watch looks like that of a quiet cluster.
    async fn lost_quorum(&self) {
        loop {
            tokio::time::sleep(QUIET).await;
            let mut client = KvClient::new(self.channel.clone());
            match tokio::time::timeout(ATTEMPT, client.range(revision_request())).await {
                Ok(Err(status)) if is_retryable(&status) => return,
                Ok(_) => {}
                Err(_) => return,
            }
        }
    }

    async fn warn_if_old(self) {
        let mut client = MaintenanceClient::new(self.channel);
        let Ok(Ok(status)) = tokio::time::timeout(ATTEMPT, client.status(pb::StatusRequest {})).await else { return };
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
fn revision_request() -> RangeRequest {
    RangeRequest { key: Bytes::from_static(super::compactor::KEY.as_bytes()), count_only: true, ..RangeRequest::default() }
}

impl EtcdStore {
    /// Never waits for a server. `endpoints` are URLs (`https://store1:2379`).
    pub fn new(endpoints: &[String], identity: Option<&TlsIdentity>) -> anyhow::Result<Self> {
        anyhow::ensure!(!endpoints.is_empty(), "--store-endpoints is empty");
        let channels = endpoints.iter().map(|url| channel(url, identity)).collect::<anyhow::Result<Vec<_>>>()?;
        Ok(Self { channels, current: Arc::default(), lease: Mutex::new(None), newest: Newest::default() })
    }

    fn pick(&self) -> Member {
        let index = self.current.load(Ordering::Relaxed);
        let next = (index + 1) % self.channels.len();
        Member { channel: self.channels[index].clone(), index, next, current: self.current.clone() }
    }

    /// Calls until an endpoint answers. Says whether an earlier attempt may have gone through.
    async fn call<T, F, Fut>(&self, what: F) -> StoreResult<(T, bool)>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<T, Status>>,
    {
        let start = Instant::now();
        let mut backoff = Backoff::connection();
        let mut repeated = false;
        let mut overloads = 0;
        loop {
            let member = self.pick();
            let status = match tokio::time::timeout(ATTEMPT, what(member.channel.clone())).await {
                Ok(Ok(answer)) => return Ok((answer, repeated)),
                Ok(Err(status)) => status,
                Err(_) => Status::deadline_exceeded("request timed out"),
            };
            if status.message().contains("too many requests") {
                overloads += 1;
                // After an attempt of unknown outcome the caller must not hear that nothing was written.
                if overloads > OVERLOAD_RETRIES && !repeated {
                    return Err(StoreError::Overloaded(status.message().to_owned()));
                }
            } else if is_retryable(&status) {
                repeated = true;
            } else if !is_wrong_member(&status) {
                return Err(translate(&status));
            }
            member.leave();
            let delay = backoff.next_delay();
            if start.elapsed() + delay > DEADLINE {
                return Err(StoreError::Unavailable(status.message().to_owned()));
            }
            tracing::debug!(endpoint = member.index, code = ?status.code(), message = status.message(), "retrying the store request");
            tokio::time::sleep(delay).await;
        }
    }

    async fn txn(&self, request: TxnRequest) -> StoreResult<(pb::TxnResponse, bool)> {
        self.call(|channel| {
            let request = request.clone();
            async move {
                let mut client = KvClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
                client.txn(request).await.map(tonic::Response::into_inner)
            }
        })
        .await
    }

    async fn read(&self, request: RangeRequest) -> StoreResult<pb::RangeResponse> {
        let call = self.call(|channel| {
            let request = request.clone();
            async move {
                let mut client = KvClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
                client.range(request).await.map(tonic::Response::into_inner)
            }
        });
        Ok(call.await?.0)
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
        let (granted, _) = self
            .call(|channel| async move {
                LeaseClient::new(channel).lease_grant(request).await.map(tonic::Response::into_inner)
            })
            .await?;
        *self.lease.lock() = Some(SharedLease { id: granted.id, ttl, until: Instant::now() + Duration::from_secs(60), writes: 1 });
        Ok(granted.id)
    }

    fn forget_lease(&self) {
        *self.lease.lock() = None;
    }
}

fn channel(url: &str, identity: Option<&TlsIdentity>) -> anyhow::Result<Channel> {
    let endpoint = tls::endpoint("--store-endpoints", url, identity)?;
    Ok(endpoint.initial_stream_window_size(4 << 20).initial_connection_window_size(16 << 20).connect_lazy())
}

fn is_retryable(status: &Status) -> bool {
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
fn is_wrong_member(status: &Status) -> bool {
    ["not supported for learner", "not leader", "not capable"].iter().any(|part| status.message().contains(part))
}

fn translate(status: &Status) -> StoreError {
    let text = status.message();
    if text.contains("has been compacted") {
        StoreError::Compacted
    } else if text.contains("future revision") {
        StoreError::Future
    } else if text.contains("database space exceeded") {
        StoreError::Refused(format!("the store is full: compact and defragment it, then disarm its alarm ({text})"))
    } else if text.contains("too large") || text.contains("larger than max") {
        StoreError::TooLarge(text.to_owned())
    } else {
        StoreError::Refused(format!("{:?}: {text}", status.code()))
    }
}

fn entry(kv: KeyValue) -> Option<Entry> {
    let key = String::from_utf8(kv.key.to_vec()).ok()?;
    Some(Entry { key, value: kv.value, revision: u64::try_from(kv.mod_revision).unwrap_or_default() })
}

fn revision_of(header: Option<&pb::ResponseHeader>) -> u64 {
    header.map_or(0, |header| u64::try_from(header.revision).unwrap_or_default())
}

fn signed(revision: u64) -> i64 {
    i64::try_from(revision).unwrap_or(i64::MAX)
}

fn modified_at(key: &str, revision: u64) -> Compare {
    Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: Bytes::copy_from_slice(key.as_bytes()),
        target_union: Some(TargetUnion::ModRevision(signed(revision))),
        range_end: Bytes::new(),
    }
}

fn read_op(key: &str) -> RequestOp {
    let range = RangeRequest { key: Bytes::copy_from_slice(key.as_bytes()), ..RangeRequest::default() };
    RequestOp { request: Some(request_op::Request::RequestRange(range)) }
}

fn found(response: pb::TxnResponse) -> Option<Entry> {
    response.responses.into_iter().find_map(|op| match op.response {
        Some(response_op::Response::ResponseRange(range)) => range.kvs.into_iter().next().and_then(entry),
        _ => None,
    })
}

#[async_trait]
impl Store for EtcdStore {
    async fn get(&self, key: &str) -> StoreResult<(Option<Entry>, u64)> {
        let request = RangeRequest { key: Bytes::copy_from_slice(key.as_bytes()), ..RangeRequest::default() };
        let response = self.read(request).await?;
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
        let response = self.read(request).await?;
        Ok(Page {
            more: response.more,
            count: u64::try_from(response.count).unwrap_or_default(),
            revision: revision_of(response.header.as_ref()),
            entries: response.kvs.into_iter().filter_map(entry).collect(),
        })
    }

    async fn put(&self, key: &str, value: Bytes, expected: u64, ttl: Option<u32>) -> StoreResult<Written> {
        for fresh_lease in [false, true] {
            let lease = match ttl {
                Some(ttl) => self.lease(ttl).await?,
                None => 0,
            };
            let put = PutRequest {
                key: Bytes::copy_from_slice(key.as_bytes()),
                value: value.clone(),
                lease,
                ..PutRequest::default()
            };
            let request = TxnRequest {
                compare: vec![modified_at(key, expected)],
                success: vec![RequestOp { request: Some(request_op::Request::RequestPut(put)) }],
                failure: vec![read_op(key)],
            };
            match self.txn(request).await {
                Ok((response, _)) if response.succeeded => {
                    return Ok(Written::Done(revision_of(response.header.as_ref())));
                }
                Ok((response, repeated)) => {
                    let current = found(response);
                    return Ok(match current {
                        Some(own) if repeated && own.value == value && own.revision > expected => {
                            Written::Done(own.revision)
                        }
                        other => Written::Conflict(other),
                    });
                }
                // The shared lease is gone (a store that was restored, say): once more with a new one.
                Err(StoreError::Refused(text)) if ttl.is_some() && !fresh_lease && text.contains("lease") => {
                    self.forget_lease();
                }
                Err(error) => return Err(error),
            }
        }
        Err(StoreError::Refused("cannot grant a lease".to_owned()))
    }

    async fn delete(&self, key: &str, expected: u64) -> StoreResult<Written> {
        let delete = DeleteRangeRequest { key: Bytes::copy_from_slice(key.as_bytes()), ..DeleteRangeRequest::default() };
        let request = TxnRequest {
            compare: vec![modified_at(key, expected)],
            success: vec![RequestOp { request: Some(request_op::Request::RequestDeleteRange(delete)) }],
            failure: vec![read_op(key)],
        };
        let (response, repeated) = self.txn(request).await?;
        let revision = revision_of(response.header.as_ref());
        if response.succeeded {
            return Ok(Written::Done(revision));
        }
        match found(response) {
            // An attempt of ours that went unanswered did it.
            None if repeated => Ok(Written::Done(revision)),
            current => Ok(Written::Conflict(current)),
        }
    }

    async fn watch(&self, prefix: &str, start_revision: u64) -> StoreResult<Watch> {
        let member = self.pick();
        let opened = tokio::time::timeout(ATTEMPT, open_watch(member.clone(), prefix, start_revision)).await;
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
        let compacted = self
            .call(|channel| async move {
                KvClient::new(channel).compact(request).await.map(tonic::Response::into_inner)
            })
            .await;
        match compacted {
            Ok(_) | Err(StoreError::Compacted) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn revision(&self) -> StoreResult<u64> {
        let confirmed = || async { Ok(revision_of(self.read(revision_request()).await?.header.as_ref())) };
        self.newest.ask(confirmed).await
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
    let mut client = WatchClient::new(member.channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let mut request = tonic::Request::new(tokio_stream::wrappers::ReceiverStream::new(receiver));
    // Only then does a member without a leader refuse or end the watch.
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    let stream = client.watch(request).await?.into_inner();
    let (sender, told) = mpsc::channel(64);
    let (ask_progress, asked) = mpsc::channel(1);
    tokio::spawn(member.clone().warn_if_old());
    tokio::spawn(pump(member, stream, requests, asked, sender));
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
    let mut lost_quorum = Box::pin(member.lost_quorum());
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
                tracing::warn!(endpoint = member.index, "the watched store member has no quorum: watching the next one");
                return member.leave();
            }
            Some(()) = asked.recv() => {
                let progress = watch_request::RequestUnion::ProgressRequest(pb::WatchProgressRequest {});
                if requests.send(pb::WatchRequest { request_union: Some(progress) }).await.is_err() {
                    return;
                }
                continue;
            }
            () = sender.closed() => return,
        };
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
