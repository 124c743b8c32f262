//! One stream of appends to a peer: openraft's requests go out, the peer's answers come back in the same order.
//!
//! openraft follows each commit with a request that carries only the commit index. While writes come back to back, that request
//! is deferred for a moment, and the next append replaces it: half the messages.

use std::time::Duration;

use balsa_proto::raft as wire;
use futures::stream::{BoxStream, Stream, StreamExt as _, TryStreamExt as _, once};
use openraft::RPCTypes::AppendEntries;
use openraft::error::{RPCError, Timeout};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::mpsc::{self, OwnedPermit, Sender};
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::network::{Lane, To, unreachable};
use super::transport::Transport;
use super::{TypeConfig, codec};

/// How long a peer may leave an append unanswered; its disk may be slow.
const PATIENCE: Duration = Duration::from_secs(3);
/// Requests that may wait for the connection.
const WAITING: usize = 2;
/// How long a commit notice is deferred, if the one before it was followed by an append this soon.
const DEFER: Duration = Duration::from_millis(1);
/// The same for a peer without clients, where no watch or read waits for the notice.
const DEFER_WITHOUT_CLIENTS: Duration = Duration::from_millis(10);

type Request = AppendEntriesRequest<TypeConfig>;
type Requests = BoxStream<'static, Request>;
/// What openraft is told of one request.
pub type Appended = Result<codec::AppendResult, RPCError<TypeConfig>>;

/// Requests on their way to a peer, and its answers.
pub struct Exchange {
    me: u64,
    target: u64,
    requests: Requests,
    /// None when no further request will come.
    sender: Option<Sender<wire::AppendRequest>>,
    answers: BoxStream<'static, Result<wire::AppendResponse, Status>>,
    unanswered: Unanswered,
    notices: Notices,
}

/// A request that has room in the connection's queue.
struct Taken {
    room: OwnedPermit<wire::AppendRequest>,
    request: wire::AppendRequest,
}

impl Taken {
    fn send(self) {
        drop(self.room.send(self.request));
    }
}

/// Commit notices: requests without entries which say that everything sent is committed.
#[derive(Default)]
struct Notices {
    /// When the last one was taken.
    last: Option<Instant>,
    /// Whether the last append came within [`Self::delay`] of a notice.
    is_busy: bool,
    /// From the peer's last answer.
    has_no_clients: bool,
    deferred: Option<Taken>,
}

impl Notices {
    fn delay(&self) -> Duration {
        if self.has_no_clients { DEFER_WITHOUT_CLIENTS } else { DEFER }
    }

    /// Sends or defers a request.
    fn pass(&mut self, taken: Taken) {
        let is_notice = taken.request.entries.is_empty() && taken.request.leader_commit == taken.request.previous;
        if is_notice {
            self.last = Some(Instant::now());
        } else if let Some(last) = self.last.take() {
            self.is_busy = last.elapsed() < self.delay();
        }
        if is_notice && self.is_busy { self.deferred = Some(taken) } else { taken.send() }
    }

    /// Returns when the deferred notice has to go out.
    async fn due(&self) {
        match self.last.filter(|_| self.deferred.is_some()) {
            Some(last) => sleep_until(last + self.delay()).await,
            None => std::future::pending().await,
        }
    }

    fn flush(&mut self) {
        if let Some(taken) = self.deferred.take() {
            taken.send();
        }
    }
}

impl Exchange {
    /// Calls the peer, when the answers are asked for.
    pub fn new(transport: &Transport, me: u64, (to, lane): (&To, Lane), requests: Requests) -> Self {
        let (sender, receiver) = mpsc::channel(WAITING);
        let call = transport.append(to, lane, ReceiverStream::new(receiver).boxed());
        let unanswered = Unanswered { count: 0, since: Instant::now() };
        let answers = once(call).try_flatten().boxed();
        Self { me, target: to.id, requests, sender: Some(sender), answers, unanswered, notices: Notices::default() }
    }

    /// All answers, until the first that ends the exchange. There may be none: a peer that stops says nothing.
    pub fn answers(self) -> impl Stream<Item = Appended> {
        futures::stream::unfold(Some(self), async |exchange| exchange?.next().await).fuse()
    }

    /// The next answer, and the exchange if it goes on.
    async fn next(mut self) -> Option<(Appended, Option<Self>)> {
        loop {
            tokio::select! {
                biased;
                answer = self.answers.next() => {
                    let answer = match answer? {
                        Ok(answer) => answer,
                        Err(status) => return Some((Err(unreachable(status)), None)),
                    };
                    self.notices.has_no_clients = answer.has_no_clients;
                    let answer = codec::from_wire_append_result(answer);
                    self.unanswered.answered();
                    let rest = answer.is_ok().then_some(self);
                    return Some((Ok(answer), rest));
                }
                taken = take(&mut self.requests, self.sender.clone()), if self.sender.is_some() => match taken {
                    Some(taken) => {
                        // This request is newer than the deferred one, so its answer stands for both.
                        if self.notices.deferred.take().is_none() {
                            self.unanswered.sent();
                        }
                        self.notices.pass(taken);
                    }
                    None => {
                        self.notices.flush();
                        self.sender = None;
                    }
                },
                () = self.notices.due() => self.notices.flush(),
                () = self.unanswered.too_long() => return Some((Err(silent(self.me, self.target)), None)),
            }
        }
    }
}

/// The next request, when there is room for it. None when there will be none.
async fn take(requests: &mut Requests, sender: Option<Sender<wire::AppendRequest>>) -> Option<Taken> {
    let room = sender?.reserve_owned().await.ok()?;
    let request = requests.next().await?;
    Some(Taken { room, request: codec::wire_append(request).ok()? })
}

/// The requests that are on their way.
struct Unanswered {
    count: usize,
    /// When the peer answered last, or had nothing to answer.
    since: Instant,
}

impl Unanswered {
    fn sent(&mut self) {
        if self.count == 0 {
            self.since = Instant::now();
        }
        self.count += 1;
    }

    fn answered(&mut self) {
        self.count = self.count.saturating_sub(1);
        self.since = Instant::now();
    }

    /// Returns when the peer has left something unanswered for too long.
    async fn too_long(&self) {
        if self.count == 0 {
            std::future::pending().await
        }
        sleep_until(self.since + PATIENCE).await;
    }
}

fn silent(id: u64, target: u64) -> RPCError<TypeConfig> {
    RPCError::Timeout(Timeout { action: AppendEntries, id, target, timeout: PATIENCE })
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    /// A request with the entries after the first index, up to the second.
    fn request(previous: u64, last: u64) -> Request {
        let entries = (previous + 1..=last).map(|index| wire::Entry { term: 1, index, payload: None });
        let previous = Some(wire::LogId { term: 1, index: previous });
        let vote = Some(wire::Vote { term: 1, node: 1, committed: true });
        codec::from_wire_append(wire::AppendRequest { vote, previous, entries: entries.collect(), leader_commit: None }).unwrap()
    }

    type Answer = Result<wire::AppendResponse, Status>;

    fn matched(index: u64) -> Answer {
        Ok(wire::AppendResponse { matched: Some(wire::LogId { term: 1, index }), ..Default::default() })
    }

    /// An exchange, with openraft's requests to it, the peer's inbox and the peer's answers.
    fn exchange() -> (Exchange, Sender<Request>, mpsc::Receiver<wire::AppendRequest>, Sender<Answer>) {
        let (ask, asked) = mpsc::channel(4);
        let (sender, sent) = mpsc::channel(WAITING);
        let (answer, answers) = mpsc::channel(4);
        let exchange = Exchange {
            me: 1,
            target: 2,
            requests: ReceiverStream::new(asked).boxed(),
            sender: Some(sender),
            answers: ReceiverStream::new(answers).boxed(),
            unanswered: Unanswered { count: 0, since: Instant::now() },
            notices: Notices::default(),
        };
        (exchange, ask, sent, answer)
    }

    #[tokio::test(start_paused = true)]
    async fn between_quick_writes_the_next_append_replaces_a_commit_notice() {
        let (exchange, ask, mut sent, answer) = exchange();
        let notice = |index| Request { leader_commit: request(index, index).prev_log_id, ..request(index, index) };
        let mut told = Box::pin(exchange.answers());
        // Hands over a request, answers what reaches the peer, and returns how many messages those were.
        let mut messages = |next: Option<Request>| {
            next.into_iter().for_each(|request| ask.try_send(request).unwrap());
            assert!(told.next().now_or_never().is_none());
            let Ok(message) = sent.try_recv() else { return 0 };
            let end = message.previous.unwrap().index + message.entries.len() as u64;
            answer.try_send(matched(end)).unwrap();
            assert_eq!(told.next().now_or_never().unwrap().unwrap().unwrap().unwrap().unwrap().index(), end);
            1
        };
        let quick = [request(4, 5), notice(5), request(5, 6), notice(6), request(6, 7), notice(7)];
        assert_eq!(quick.map(|request| messages(Some(request))), [1, 1, 1, 0, 1, 0]);
        tokio::time::sleep(3 * DEFER).await;
        assert_eq!(messages(None), 1, "the last notice is only late");
        assert_eq!([request(7, 8), notice(8)].map(|request| messages(Some(request))), [1, 1], "after a pause none is deferred");
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_peer_without_clients_gets_no_notices_between_slower_writes() {
        for (has_no_clients, expected) in [(false, 8), (true, 5)] {
            let (exchange, ask, mut sent, answer) = exchange();
            let mut told = Box::pin(exchange.answers());
            let mut messages = 0;
            for index in 5..9 {
                let notice = Request { leader_commit: request(index, index).prev_log_id, ..request(index, index) };
                for (next, pause) in [(request(index - 1, index), Duration::ZERO), (notice, 4 * DEFER)] {
                    ask.try_send(next).unwrap();
                    assert!(tokio::time::timeout(pause, told.next()).await.is_err());
                    if sent.try_recv().is_ok() {
                        messages += 1;
                        answer.try_send(Ok(wire::AppendResponse { has_no_clients, ..matched(index).unwrap() })).unwrap();
                        assert!(told.next().await.is_some());
                    }
                }
            }
            assert_eq!(messages, expected);
        }
    }

    #[tokio::test]
    async fn each_answer_is_passed_on_in_order_until_the_peer_ends_the_stream() {
        let (exchange, ask, mut sent, answer) = exchange();
        let mut told = Box::pin(exchange.answers());
        let mut hear = || told.next().now_or_never().map(|answer| answer.unwrap().unwrap().unwrap().unwrap().index());
        // Entry 5, and on its heels that it is committed: both end at 5.
        ask.try_send(request(4, 5)).unwrap();
        ask.try_send(request(5, 5)).unwrap();
        assert_eq!(hear(), None);
        assert!(sent.try_recv().is_ok() && sent.try_recv().is_ok());
        answer.try_send(matched(5)).unwrap();
        assert_eq!(hear(), Some(5));
        answer.try_send(matched(5)).unwrap();
        assert_eq!(hear(), Some(5));
        // An answer that is there comes before whatever openraft would ask next.
        ask.try_send(request(5, 6)).unwrap();
        assert_eq!(hear(), None);
        assert!(sent.try_recv().is_ok());
        ask.try_send(request(6, 6)).unwrap();
        answer.try_send(matched(6)).unwrap();
        assert_eq!(hear(), Some(6));
        assert!(sent.try_recv().is_err());
        drop(answer);
        for _ in 0..2 {
            assert!(told.next().await.is_none(), "also when it is asked again");
        }
    }
}
