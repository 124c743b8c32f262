//! Sends the transactions that are ready at the same moment in one call, if the store is Balsa's.
//!
//! They stay independent: each has its own revision, outcome and retries.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use balsa_process::lock::Mutex;
use balsa_process::task;
use balsa_proto::etcd::etcdserverpb::{TxnRequest, TxnResponse};
use balsa_proto::store::batch_client::BatchClient;
use balsa_proto::store::{TxnOutcome, TxnsRequest};
use prost::Message as _;
use tokio::sync::oneshot;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::etcd::{MAX_MESSAGE_BYTES, kv_client};

/// A batch of this size leaves at once, so that the store works on it while the next is prepared.
const FULL: usize = 16;
/// How long a batch that is not full waits for the response to the previous one. That may never come, as when the leader fails.
const MAX_DELAY: Duration = Duration::from_millis(2);
/// A larger transaction gets a call of its own. A full batch stays below the 512 KiB that every store accepts.
const MAX_BYTES: usize = 16 << 10;

type Outcome = Result<TxnResponse, Status>;
type Waiting = (TxnRequest, oneshot::Sender<Reply>);

enum Reply {
    Done(Outcome),
    /// The store has not carried it out.
    SendAlone(TxnRequest),
}

/// The transactions of one connection.
pub struct Batcher {
    channel: Channel,
    waiting: Mutex<Vec<Waiting>>,
    /// Held while a batch that was not full is at the store. The next one grows meanwhile, which saves syncs and Raft messages.
    in_flight: tokio::sync::Mutex<()>,
    /// The store is etcd or an older release of Balsa.
    is_unsupported: AtomicBool,
}

impl Batcher {
    pub fn new(channel: Channel) -> Self {
        Self { channel, waiting: Mutex::default(), in_flight: Default::default(), is_unsupported: AtomicBool::new(false) }
    }

    /// One attempt of a transaction.
    pub async fn txn(self: &Arc<Self>, mut request: TxnRequest) -> Outcome {
        if !self.is_unsupported.load(Ordering::Relaxed) && request.encoded_len() <= MAX_BYTES {
            match self.enqueue(request).await {
                Ok(Reply::Done(outcome)) => return outcome,
                Ok(Reply::SendAlone(returned)) => request = returned,
                Err(_) => return Err(Status::unavailable("the store did not answer a transaction of a batch")),
            }
        }
        let mut client = kv_client(self.channel.clone());
        // Boxed, so that the futures of batched writes stay small.
        Ok(Box::pin(client.txn(request)).await?.into_inner())
    }

    fn enqueue(self: &Arc<Self>, request: TxnRequest) -> oneshot::Receiver<Reply> {
        let (sender, receiver) = oneshot::channel();
        let mut waiting = self.waiting.lock();
        waiting.push((request, sender));
        if waiting.len() >= FULL {
            task::spawn(self.clone().send(std::mem::take(&mut *waiting)));
        } else if waiting.len() == 1 {
            let this = self.clone();
            task::spawn(async move {
                // Requests that are ready to run add their transactions first.
                tokio::task::yield_now().await;
                let _in_flight = tokio::time::timeout(MAX_DELAY, this.in_flight.lock()).await;
                let batch = std::mem::take(&mut *this.waiting.lock());
                this.clone().send(batch).await;
            });
        }
        receiver
    }

    async fn send(self: Arc<Self>, batch: Vec<Waiting>) {
        let (requests, mut callers): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let all_given_up = async {
            for caller in &mut callers {
                caller.closed().await;
            }
        };
        let replies = tokio::select! {
            biased;
            () = all_given_up => return,
            replies = self.call(requests) => replies,
        };
        for (caller, reply) in callers.into_iter().zip(replies) {
            caller.send(reply).ok();
        }
    }

    async fn call(&self, requests: Vec<TxnRequest>) -> Vec<Reply> {
        if requests.len() > 1 {
            let mut client = BatchClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
            match client.txns(TxnsRequest { requests: requests.clone() }).await {
                Ok(response) => return response.into_inner().outcomes.into_iter().map(reply_of).collect(),
                // A proxy in front of etcd may deny the methods that it does not know.
                Err(status) if matches!(status.code(), Code::Unimplemented | Code::PermissionDenied) => {
                    self.is_unsupported.store(true, Ordering::Relaxed);
                }
                Err(status) => return requests.iter().map(|_| Reply::Done(Err(status.clone()))).collect(),
            }
        }
        requests.into_iter().map(Reply::SendAlone).collect()
    }
}

fn reply_of(outcome: TxnOutcome) -> Reply {
    Reply::Done(outcome.into_result())
}
