//! The store's endpoints: which one a call goes to, and when it goes to the next.
//!
//! A call goes to the endpoint that answered last; when that one does not answer, the next is tried after a short back-off, until
//! the call's deadline. One that hangs is left as soon as the next serves in a later term.
//! No call is sent on a connection before [`super::pin`] has verified it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use balsa_process::backoff::Backoff;
use balsa_process::lock::RwLock;
use balsa_process::tls::TlsIdentity;
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader, TxnRequest, TxnResponse};
use balsa_proto::etcd::mvccpb::KeyValue;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::connection::{Address, Connection};
use super::etcd::{Timeouts, is_retryable, is_wrong_member, kv_client, revision_request, translate};
use super::identity::Position;
use super::newest::Newest;
use super::pin::Pin;
use super::{StoreError, StoreResult};

/// How often a call is repeated that an overloaded store rejects.
const OVERLOAD_RETRIES: u32 = 3;
/// When an attempt has taken this long, the next endpoint is asked whether there was an election.
const SLOW: Duration = Duration::from_millis(500);
/// How much later than that endpoint the slow one may answer.
const LAG: Duration = Duration::from_millis(25);
/// The pause between two such questions.
const RECHECK: Duration = Duration::from_millis(100);

/// See the module. Clones share everything.
#[derive(Clone)]
pub struct Endpoints(Arc<Shared>);

struct Shared {
    pin: Pin,
    /// In the order of the pin's addresses.
    slots: Vec<Slot>,
    current: AtomicUsize,
    timeouts: Timeouts,
}

#[derive(Default)]
struct Slot {
    verified: RwLock<Option<Arc<Connection>>>,
    connecting: Newest<Result<Arc<Connection>, String>>,
    /// The newest Raft term in its answers.
    term: AtomicU64,
    checking: Newest<()>,
}

impl Slot {
    fn open(&self) -> Option<Arc<Connection>> {
        self.verified.read().clone().filter(|connection| !connection.is_closed())
    }
}

/// How a call ended.
pub struct Called<T> {
    /// The last attempt's.
    pub result: StoreResult<T>,
    /// Whether an attempt may have been carried out without its answer arriving.
    pub unanswered: bool,
}

impl Endpoints {
    /// Never waits for a server.
    pub fn new(urls: &[String], identity: Option<&TlsIdentity>, timeouts: Timeouts) -> anyhow::Result<Self> {
        anyhow::ensure!(!urls.is_empty(), "--store-endpoints is empty");
        let addresses = urls.iter().map(|url| Address::new(url, identity)).collect::<anyhow::Result<_>>()?;
        let (pin, slots) = (Pin::new(addresses, timeouts.attempt), urls.iter().map(|_| Slot::default()).collect());
        Ok(Self(Arc::new(Shared { pin, slots, current: AtomicUsize::new(0), timeouts })))
    }

    /// What is known of the store's identity.
    pub fn pin(&self) -> &Pin {
        &self.0.pin
    }

    /// How long the store is waited for.
    pub fn timeouts(&self) -> Timeouts {
        self.0.timeouts
    }

    /// A revision that the store has reached. Sends nothing once an endpoint has answered.
    pub async fn revision_seen(&self) -> StoreResult<u64> {
        match self.pin().position() {
            Some(known) => Ok(known.revision),
            None => Box::pin(self.call(|member| std::future::ready(Ok(member.known.revision)))).await.result,
        }
    }

    /// Moves on from an endpoint, unless another caller already has.
    fn leave(&self, index: usize) {
        let next = (index + 1) % self.0.slots.len();
        self.0.current.compare_exchange(index, next, Ordering::Relaxed, Ordering::Relaxed).ok();
    }

    /// A verified connection to the current endpoint. After an error the next endpoint is the current one.
    pub async fn connect(&self) -> Result<Member, String> {
        let index = self.0.current.load(Ordering::Relaxed);
        let slot = &self.0.slots[index];
        let connection = match slot.open() {
            Some(connection) => connection,
            // Boxed, so that the futures of the many calls that never get here stay small.
            None => Box::pin(slot.connecting.ask(|| self.reconnect(index))).await?,
        };
        let known = self.pin().position().ok_or("the store's cluster id is not known")?;
        Ok(Member { endpoints: self.clone(), index, connection, known })
    }

    async fn reconnect(&self, index: usize) -> Result<Arc<Connection>, String> {
        let slot = &self.0.slots[index];
        if let Some(connection) = slot.open() {
            return Ok(connection);
        }
        if self.0.current.load(Ordering::Relaxed) != index {
            return Err(format!("{} is not usable", self.pin().url(index)));
        }
        let verified = self.pin().connect(index).await.map(Arc::new).inspect_err(|_| self.leave(index));
        *slot.verified.write() = verified.clone().ok();
        verified
    }

    /// Calls until an endpoint answers.
    pub async fn call<T, F: Future<Output = Result<T, Status>>>(&self, what: impl Fn(Member) -> F) -> Called<T> {
        let (start, timeouts) = (Instant::now(), self.timeouts());
        let mut backoff = Backoff::connection();
        let (mut unanswered, mut overloads, mut has_stayed) = (false, 0, false);
        let result = loop {
            let mut has_closed = false;
            let failure = match self.connect().await {
                Err(failure) => failure,
                Ok(member) => {
                    let index = member.index;
                    // Pinned here, or each future around it would hold a copy.
                    let attempt = std::pin::pin!(what(member.clone()));
                    let status = match tokio::time::timeout(timeouts.attempt, member.unless_left_behind(attempt)).await {
                        Ok(Ok(answer)) => break Ok(answer),
                        Ok(Err(status)) => status,
                        Err(_) => Status::deadline_exceeded("request timed out"),
                    };
                    match classify(&status) {
                        Failure::NotServed => {}
                        Failure::Unanswered => unanswered = true,
                        Failure::Overloaded if overloads < OVERLOAD_RETRIES || unanswered => overloads += 1,
                        Failure::Overloaded => break Err(StoreError::Overloaded(status.message().to_owned())),
                        Failure::Refused => break Err(translate(&status)),
                        Failure::Unexplained => {
                            unanswered = true;
                            break Err(translate(&status));
                        }
                    }
                    // A member that reports an election is up, and the next one may be the old leader.
                    if !status.message().contains("leader changed") || std::mem::replace(&mut has_stayed, true) {
                        self.leave(index);
                    }
                    has_closed = member.connection.is_closed();
                    status.message().to_owned()
                }
            };
            let delay = backoff.next_delay();
            if start.elapsed() + delay > timeouts.call {
                break Err(StoreError::Unavailable(self.pin().refusal().unwrap_or(failure)));
            }
            tracing::debug!(failure, "retrying the store request");
            // One lost connection is no reason to spare the next member.
            if !has_closed || backoff.failures() > 1 {
                tokio::time::sleep(delay).await;
            }
        };
        Called { result, unanswered }
    }

    /// Reads from the first endpoint that answers.
    pub async fn read(&self, request: RangeRequest) -> StoreResult<RangeResponse> {
        self.call(|member| member.range(request.clone())).await.result
    }
}

/// What a failed attempt means.
#[derive(Debug, PartialEq, Eq)]
enum Failure {
    /// Nothing was done, and another member may do it.
    NotServed,
    /// Nothing was done; the store has too many requests.
    Overloaded,
    /// Nothing was done, and no member will.
    Refused,
    /// It may have been done; another member may answer.
    Unanswered,
    /// It may have been done, and the error is none that another attempt would avoid.
    Unexplained,
}

fn classify(status: &Status) -> Failure {
    let was_never_sent = balsa_process::errors::causes(status).any(|cause| cause.is::<tonic::ConnectError>());
    if was_never_sent || is_wrong_member(status) {
        Failure::NotServed
    } else if status.message().contains("too many requests") {
        Failure::Overloaded
    } else if is_retryable(status) {
        Failure::Unanswered
    } else if matches!(status.code(), Code::Unknown | Code::Internal) {
        Failure::Unexplained
    } else {
        Failure::Refused
    }
}

/// The verified connection that a call or a watch uses.
#[derive(Clone)]
pub struct Member {
    endpoints: Endpoints,
    index: usize,
    connection: Arc<Connection>,
    /// What was known of the store before anything was sent.
    known: Position,
}

impl Member {
    /// For calls whose answers say nothing about the store's state.
    pub fn channel(&self) -> Channel {
        self.connection.channel.clone()
    }

    /// As in `--store-endpoints`.
    pub fn url(&self) -> &str {
        self.endpoints.pin().url(self.index)
    }

    /// How long the store is waited for.
    pub fn timeouts(&self) -> Timeouts {
        self.endpoints.timeouts()
    }

    /// Moves on from this endpoint, unless another caller already has.
    pub fn leave(&self) {
        self.endpoints.leave(self.index);
    }

    /// Returns once the connection is not to be used any more.
    pub async fn closed(&self) {
        self.connection.closed().await;
    }

    /// Ends an attempt early if this member is paused or cut off, and the others have elected a leader without it.
    async fn unless_left_behind<T>(&self, attempt: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        let left_behind = async {
            tokio::time::sleep(SLOW).await;
            while !self.connection.is_closed() {
                // Boxed, so that the futures of the many calls that never get here stay small.
                Box::pin(self.slot().checking.ask(|| self.close_if_left_behind())).await;
            }
        };
        tokio::select! {
            biased;
            answer = attempt => answer,
            () = left_behind => Err(Status::unavailable(format!("{} does not answer after an election", self.url()))),
        }
    }

    async fn close_if_left_behind(&self) {
        let next_has_later_term = async {
            let (next, known) = (self.next().await?, self.slot().term.load(Ordering::Relaxed));
            let term = next.range(revision_request()).await.ok()?.header?.raft_term;
            tokio::time::sleep(LAG).await;
            (known != 0 && term > known).then_some(())
        };
        let is_left_behind = tokio::select! {
            biased;
            _ = self.clone().range(revision_request()) => false,
            later = next_has_later_term => later.is_some(),
        };
        if is_left_behind { self.connection.close() } else { tokio::time::sleep(RECHECK).await }
    }

    /// The endpoint after this one, without making it the current one.
    async fn next(&self) -> Option<Self> {
        let slots = &self.endpoints.0.slots;
        let index = Some((self.index + 1) % slots.len()).filter(|index| *index != self.index)?;
        let connection = match slots[index].open() {
            Some(connection) => connection,
            None => {
                let connection = self.endpoints.pin().connect(index).await.ok()?;
                slots[index].verified.write().insert(Arc::new(connection)).clone()
            }
        };
        Some(Self { index, connection, ..self.clone() })
    }

    fn slot(&self) -> &Slot {
        &self.endpoints.0.slots[self.index]
    }

    /// Checks and notes an answer with the newest write in it. Behind a proxy the store can change while the connection stays.
    pub fn accept(
        &self,
        header: Option<&ResponseHeader>,
        is_linearizable: bool,
        newest: Option<&KeyValue>,
    ) -> Result<(), Status> {
        self.slot().term.fetch_max(header.map_or(0, |header| header.raft_term), Ordering::Relaxed);
        self.endpoints.pin().accept(self.known, header, is_linearizable, newest).map_err(|mismatch| {
            self.connection.close();
            Status::unavailable(format!("{} {mismatch}", self.url()))
        })
    }

    /// One attempt of a read.
    pub async fn range(self, request: RangeRequest) -> Result<RangeResponse, Status> {
        let (is_linearizable, mut client) = (!request.serializable, self.kv());
        let response = client.range(request).await?.into_inner();
        self.accept(response.header.as_ref(), is_linearizable, response.kvs.iter().max_by_key(|kv| kv.mod_revision))?;
        Ok(response)
    }

    /// One attempt of a transaction that writes.
    pub async fn txn(self, request: TxnRequest) -> Result<TxnResponse, Status> {
        let response = self.connection.batcher.txn(request).await?;
        self.accept(response.header.as_ref(), true, None)?;
        Ok(response)
    }

    fn kv(&self) -> KvClient<Channel> {
        kv_client(self.channel())
    }
}
