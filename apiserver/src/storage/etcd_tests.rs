//! The etcd client and the cache's feed against members that refuse, hang or report progress too early.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use balsa_process::lock::Mutex;
use balsa_proto::etcd::etcdserverpb::kv_server::{Kv, KvServer};
use balsa_proto::etcd::etcdserverpb::lease_server::{Lease, LeaseServer};
use balsa_proto::etcd::etcdserverpb::watch_server::{Watch, WatchServer};
use balsa_proto::etcd::etcdserverpb::*;
use balsa_proto::store::batch_server::{Batch, BatchServer};
use balsa_proto::store::{TxnOutcome, TxnsRequest, TxnsResponse};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::{Server, TcpIncoming};
use tonic::{Request, Response, Status, Streaming};

use super::Store as _;
use super::etcd::{EtcdStore, Timeouts};
use crate::request::store_error;
use crate::watch_cache::{Caches, feed};

type Answer<T> = Result<Response<T>, Status>;

/// An empty member at revision 5.
#[derive(Default)]
struct Member {
    /// Answers to the next transactions, the last one first.
    refusals: Mutex<Vec<Status>>,
    /// Reads and batches wait while this is held.
    quorum: tokio::sync::Mutex<()>,
    watches: Mutex<Vec<Opened>>,
    leases: AtomicI64,
    /// Elections after the first.
    elections: AtomicU64,
    /// The size of each batch that has arrived.
    batches: Mutex<Vec<usize>>,
    /// The answer to every batch.
    batch_failure: Mutex<Option<Status>>,
}

struct Opened {
    start: i64,
    requires_leader: bool,
    answers: mpsc::Sender<Result<WatchResponse, Status>>,
    _requests: Streaming<WatchRequest>,
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..Default::default() })
}

#[async_trait]
impl Kv for Member {
    async fn range(&self, _: Request<RangeRequest>) -> Answer<RangeResponse> {
        let _quorum = self.quorum.lock().await;
        let header = header(5).map(|header| ResponseHeader { raft_term: 1 + self.elections.load(Ordering::SeqCst), ..header });
        Ok(Response::new(RangeResponse { header, ..Default::default() }))
    }

    async fn txn(&self, _: Request<TxnRequest>) -> Answer<TxnResponse> {
        let done = Response::new(TxnResponse { header: header(5), succeeded: true, ..Default::default() });
        self.refusals.lock().pop().map_or(Ok(done), Err)
    }

    type RangeStreamStream = tokio_stream::Empty<Result<RangeStreamResponse, Status>>;

    async fn range_stream(&self, _: Request<RangeRequest>) -> Answer<Self::RangeStreamStream> {
        Err(Status::unimplemented("range_stream"))
    }

    async fn put(&self, _: Request<PutRequest>) -> Answer<PutResponse> {
        Err(Status::unimplemented("put"))
    }

    async fn delete_range(&self, _: Request<DeleteRangeRequest>) -> Answer<DeleteRangeResponse> {
        Err(Status::unimplemented("delete_range"))
    }

    async fn compact(&self, _: Request<CompactionRequest>) -> Answer<CompactionResponse> {
        Err(Status::unimplemented("compact"))
    }
}

#[async_trait]
impl Batch for Member {
    /// A write gets the revision after the one that it expects.
    async fn txns(&self, request: Request<TxnsRequest>) -> Answer<TxnsResponse> {
        let requests = request.into_inner().requests;
        self.batches.lock().push(requests.len());
        let _quorum = self.quorum.lock().await;
        if let Some(status) = self.batch_failure.lock().clone() {
            return Err(status);
        }
        let outcome = |request: &TxnRequest| {
            let Some(compare::TargetUnion::ModRevision(expected)) = request.compare[0].target_union else { panic!("no guard") };
            let response = TxnResponse { header: header(expected + 1), succeeded: true, ..Default::default() };
            TxnOutcome { response: Some(response), ..Default::default() }
        };
        Ok(Response::new(TxnsResponse { outcomes: requests.iter().map(outcome).collect() }))
    }
}

#[async_trait]
impl Lease for Member {
    type LeaseKeepAliveStream = ReceiverStream<Result<LeaseKeepAliveResponse, Status>>;

    async fn lease_grant(&self, _: Request<LeaseGrantRequest>) -> Answer<LeaseGrantResponse> {
        Ok(Response::new(LeaseGrantResponse { id: self.leases.fetch_add(1, Ordering::SeqCst) + 1, ..Default::default() }))
    }

    async fn lease_keep_alive(&self, _: Request<Streaming<LeaseKeepAliveRequest>>) -> Answer<Self::LeaseKeepAliveStream> {
        Err(Status::unimplemented("lease_keep_alive"))
    }

    async fn lease_revoke(&self, _: Request<LeaseRevokeRequest>) -> Answer<LeaseRevokeResponse> {
        Err(Status::unimplemented("lease_revoke"))
    }

    async fn lease_time_to_live(&self, _: Request<LeaseTimeToLiveRequest>) -> Answer<LeaseTimeToLiveResponse> {
        Err(Status::unimplemented("lease_time_to_live"))
    }

    async fn lease_leases(&self, _: Request<LeaseLeasesRequest>) -> Answer<LeaseLeasesResponse> {
        Err(Status::unimplemented("lease_leases"))
    }
}

#[async_trait]
impl Watch for Member {
    type WatchStream = ReceiverStream<Result<WatchResponse, Status>>;

    async fn watch(&self, request: Request<Streaming<WatchRequest>>) -> Answer<Self::WatchStream> {
        let requires_leader = request.metadata().get("hasleader").is_some_and(|value| value == "true");
        let mut requests = request.into_inner();
        let first = requests.message().await?.and_then(|first| first.request_union);
        let Some(watch_request::RequestUnion::CreateRequest(create)) = first else { panic!("a watch begins with its creation") };
        let (answers, stream) = mpsc::channel(4);
        self.watches.lock().push(Opened { start: create.start_revision, requires_leader, answers, _requests: requests });
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

impl Member {
    async fn next_watch(&self) -> Opened {
        for _ in 0..2_000 {
            if let Some(opened) = self.watches.lock().pop() {
                return opened;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("no watch is opened at this member");
    }
}

fn cluster<const N: usize>() -> ([Arc<Member>; N], EtcdStore) {
    cluster_with(Timeouts::default())
}

fn cluster_with<const N: usize>(timeouts: Timeouts) -> ([Arc<Member>; N], EtcdStore) {
    let members: [Arc<Member>; N] = std::array::from_fn(|_| Arc::default());
    let urls = members.clone().map(|member| {
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).expect("a port").with_nodelay(Some(true));
        let url = format!("http://{}", incoming.local_addr().expect("an address"));
        let server = Server::builder()
            .add_service(KvServer::from_arc(member.clone()))
            .add_service(BatchServer::from_arc(member.clone()))
            .add_service(LeaseServer::from_arc(member.clone()))
            .add_service(WatchServer::from_arc(member));
        tokio::spawn(server.serve_with_incoming(incoming));
        url
    });
    (members, EtcdStore::new(&urls, None, timeouts).expect("a client"))
}

fn watched_cluster<const N: usize>() -> [Arc<Member>; N] {
    let (members, store) = cluster();
    tokio::spawn(feed::run(Caches::new(&[]), Arc::new(store), CancellationToken::new()));
    members
}

#[tokio::test]
async fn the_watch_leaves_a_member_without_a_leader() {
    let [first, second] = watched_cluster();
    let watch = first.next_watch().await;
    assert!(watch.requires_leader);
    watch.answers.send(Err(Status::unavailable("etcdserver: no leader"))).await.expect("sent");
    assert_eq!(second.next_watch().await.start, 6);
}

#[tokio::test]
async fn the_watch_leaves_a_member_that_is_cut_off_and_does_not_say_so() {
    let [first, second] = watched_cluster();
    let _silent = first.next_watch().await;
    let _lost = first.quorum.lock().await;
    assert_eq!(second.next_watch().await.start, 6);
}

#[tokio::test]
async fn calls_and_watches_leave_a_member_that_hangs_once_the_others_have_elected() {
    let never = Duration::from_secs(3_600);
    let ([first, second], store) = cluster_with(Timeouts { attempt: never, call: never });
    store.revision().await.expect("read at the first member");
    let mut watch = store.watch("/", 6).await.expect("a watch");
    let _paused = first.quorum.lock().await;
    let mut read = Box::pin(store.revision());
    assert!(tokio::time::timeout(Duration::from_secs(1), &mut read).await.is_err(), "a member that is only slow is kept");
    second.elections.store(1, Ordering::SeqCst);
    let followed = tokio::time::timeout(Duration::from_secs(20), async { (read.await.ok(), watch.told.recv().await.is_none()) });
    assert_eq!(followed.await, Ok((Some(5), true)));
}

#[tokio::test]
async fn a_member_that_reports_an_election_gets_one_more_attempt() {
    for (elections, is_kept) in [(1, true), (2, false)] {
        let ([first, second], store) = cluster();
        *first.refusals.lock() = vec![Status::unavailable("etcdserver: leader changed"); elections];
        second.refusals.lock().push(Status::unavailable("etcdserver: request timed out"));
        store.put("/k", "v".into(), 0, None).await.expect("written");
        assert_eq!(second.refusals.lock().len() == 1, is_kept);
    }
}

#[tokio::test]
async fn a_broken_watch_resumes_after_the_last_change_whatever_progress_was_reported() {
    let [member] = watched_cluster();
    let Opened { answers, _requests, .. } = member.next_watch().await;
    answers.send(Ok(WatchResponse { header: header(10), ..Default::default() })).await.expect("sent");
    drop(answers);
    assert_eq!(member.next_watch().await.start, 6);
}

#[tokio::test]
async fn overload_a_full_store_and_a_large_value_have_answers_of_their_own() {
    let ([member], store) = cluster();
    for (refusal, code, words) in [
        ("grpc: received message larger than max (3000000 vs. 2097152)", 413, "too large"),
        ("etcdserver: mvcc: database space exceeded", 500, "the store is full"),
        ("etcdserver: too many requests", 429, "overloaded"),
    ] {
        *member.refusals.lock() = vec![Status::resource_exhausted(refusal); 1_000];
        let error = store_error(store.put("k", "v".into(), 0, None).await.expect_err("refused"));
        assert!(error.code == code && error.message.contains(words), "{error:?}");
    }
}

#[tokio::test]
async fn a_call_that_one_member_cannot_serve_goes_to_the_next() {
    for refusal in [
        Status::failed_precondition("etcdserver: rpc not supported for learner"),
        Status::failed_precondition("etcdserver: not leader"),
        Status::failed_precondition("etcdserver: not capable"),
        Status::resource_exhausted("etcdserver: too many requests"),
    ] {
        let ([first, _second], store) = cluster();
        *first.refusals.lock() = vec![refusal; 1_000];
        store.put("k", "v".into(), 0, None).await.expect("written at the second member");
    }
}

#[tokio::test]
async fn a_lease_is_shared_by_a_thousand_writes_at_most() {
    let ([member], store) = cluster();
    for write in 0..1_001 {
        store.put("k", "v".into(), 0, Some(3_600)).await.expect("written");
        assert_eq!(member.leases.load(Ordering::SeqCst), 1 + write / 1_000);
    }
}

/// Writes that are ready at the same moment, and expect these revisions.
async fn put_together(store: &EtcdStore, expected: std::ops::Range<u64>) -> Vec<super::StoreResult<super::Written>> {
    store.revision().await.expect("a connection");
    futures::future::join_all(expected.map(|revision| store.put("k", "v".into(), revision, None))).await
}

#[tokio::test]
async fn writes_of_one_moment_share_calls_and_get_their_own_outcomes() {
    let ([member], store) = cluster();
    for (written, next) in put_together(&store, 10..30).await.into_iter().zip(11..) {
        assert!(matches!(written, Ok(super::Written::Done(revision)) if revision == next), "{written:?}");
    }
    assert_eq!(*member.batches.lock(), [16, 4]);
}

#[tokio::test]
async fn a_batch_without_a_response_does_not_block_later_writes() {
    let ([member], store) = cluster();
    store.revision().await.expect("a connection");
    let _no_quorum = member.quorum.lock().await;
    let stuck = futures::future::join_all([1, 2].map(|revision| store.put("k", "v".into(), revision, None)));
    let later = async {
        while member.batches.lock().is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        store.put("later", "v".into(), 1, None).await
    };
    tokio::select! {
        outcomes = stuck => panic!("the batch has ended first: {outcomes:?}"),
        written = later => assert!(written.is_ok(), "{written:?}"),
    }
    assert_eq!(*member.batches.lock(), [2], "the batch has not timed out");
}

#[tokio::test]
async fn a_store_without_batches_is_asked_for_one_only_once() {
    let ([member], store) = cluster();
    *member.batch_failure.lock() = Some(Status::unimplemented("unknown service"));
    for _ in 0..2 {
        assert!(put_together(&store, 1..4).await.iter().all(Result::is_ok));
    }
    assert_eq!(*member.batches.lock(), [3]);
}

#[tokio::test]
async fn a_batch_that_fails_leaves_the_outcome_of_each_write_unknown() {
    let ([member], store) = cluster();
    *member.batch_failure.lock() = Some(Status::internal("a panic"));
    for written in put_together(&store, 1..4).await {
        assert!(matches!(written, Err(super::StoreError::OutcomeUnknown(_))), "{written:?}");
    }
}
