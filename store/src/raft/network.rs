//! This replica's way to its peers, as openraft wants it: pipelined appends, votes, snapshots, and forwarded client
//! requests. What carries them is `super::transport`.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use balsa_process::tls::TlsIdentity;
use balsa_proto::raft as wire;
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt as _};
use futures::stream::{BoxStream, Stream, StreamExt as _};
use openraft::OptionalSend;
use openraft::error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::exchange::{Appended, Exchange};
use super::recorder::Recorder;
use super::recording::Event;
use super::transport::Transport;
pub use super::transport::{describe, never_sent, was_refused};
use super::{Members, Peer, TypeConfig, Vote, codec};
use crate::disk::checkpoint::SnapshotDir;

/// Metadata that names the cluster and the member a call is meant for.
pub const CLUSTER_HEADER: &str = "balsa-cluster";
/// See [`CLUSTER_HEADER`].
pub const TARGET_HEADER: &str = "balsa-target";

/// Largest message between peers, bytes: an append may carry many of the largest requests.
pub const MAX_MESSAGE: usize = 512 << 20;

/// A peer as it is reached.
#[derive(Debug, Clone)]
pub struct To {
    /// Its member id.
    pub id: u64,
    /// Its peer URL, as far as is known here.
    pub url: String,
}

/// What must not wait for what.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Appends and snapshots.
    Bulk,
    /// Heartbeats, votes and forwarded requests.
    Quick,
}

/// Calls between replicas that are rare and small: JSON both ways.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rare {
    /// To be elected.
    Vote,
    /// Whether one would be elected.
    PreVote,
    /// To take over.
    TransferLeader,
    /// Whether the leader is gone.
    Suspect,
}

/// The way to all peers; cheap to clone.
#[derive(Clone)]
pub struct Network {
    me: u64,
    transport: Transport,
    /// Peers that did not take the last append stream.
    silent: Arc<Mutex<BTreeSet<u64>>>,
    /// Whether appends, heartbeats and new snapshots wait.
    is_paused: watch::Sender<bool>,
    recorder: Recorder,
}

impl Network {
    /// Connects to nobody yet.
    pub fn new(me: u64, cluster: u64, identity: Option<TlsIdentity>) -> Self {
        let transport = Transport::new(me, cluster, identity);
        Self { me, transport, silent: Arc::default(), is_paused: watch::Sender::new(false), recorder: Recorder::default() }
    }

    /// Holds back every message that would renew this leader's lease at a peer, or lets them pass again.
    pub fn pause_replication(&self, is_paused: bool) {
        self.is_paused.send_replace(is_paused);
    }

    /// Returns when replication is not paused.
    fn resumed(&self) -> impl Future<Output = ()> + use<> {
        let mut is_paused = self.is_paused.subscribe();
        async move { drop(is_paused.wait_for(|is_paused| !is_paused).await) }
    }

    /// The same with a recorder, which knows these members to begin with.
    #[must_use]
    pub fn recorded(self, members: &Members) -> Self {
        Self { recorder: Recorder::new(members), ..self }
    }

    /// Where this replica reports elections and traced writes.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Uses the addresses of this membership from now on.
    pub fn addressed(&self, members: &Members) {
        self.transport.addressed(members);
    }

    /// Says once that a peer is gone, and once that it is back.
    fn heard(&self, target: u64, peer: &str, error: Option<&RPCError<TypeConfig>>) {
        let mut silent = self.silent.lock();
        match error {
            Some(error) if silent.insert(target) => tracing::warn!(peer, %error, "peer unreachable"),
            None if silent.remove(&target) => tracing::info!(peer, "peer reachable again"),
            _ => {}
        }
    }

    /// Makes a rare call. Takes no longer than `limit`.
    pub async fn ask<A: DeserializeOwned>(&self, to: &To, call: Rare, message: &impl Serialize, limit: Duration) -> Result<A, Status> {
        let data = codec::to_json(message).map_err(|fault| Status::internal(fault.0))?;
        let answer = tokio::time::timeout(limit, self.transport.rare(to, call, data, limit)).await;
        let answer = answer.map_err(|_| Status::deadline_exceeded("the peer did not answer"))??;
        codec::from_json(&answer).map_err(|fault| Status::internal(fault.0))
    }

    /// Passes a client's request on to `target`; the status is the target's, or `Unavailable` from the transport.
    pub async fn forward(
        &self,
        target: u64,
        peer: &Peer,
        kind: wire::forward_request::Kind,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, Status> {
        self.transport.forward(&To { id: target, url: peer.peer_url.clone() }, kind, body, limit).await
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &Peer) -> Link {
        Link::new(self, target, node, Lane::Bulk)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Peer) -> Link {
        Link::new(self, target, node, Lane::Quick)
    }
}

/// The way to one peer.
pub struct Link {
    network: Network,
    to: To,
    name: String,
    lane: Lane,
    /// The stream of the last heartbeat, with no request unanswered. The lock only makes the link `Sync`.
    heartbeats: Mutex<Option<Heartbeats>>,
}

type Heartbeats = (mpsc::Sender<AppendEntriesRequest<TypeConfig>>, BoxStream<'static, Appended>);

/// Why there is no answer.
pub fn unreachable(problem: impl std::fmt::Display) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::from_string(problem.to_string()))
}

fn closed() -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::from_string("the peer closed the append stream"))
}

impl Link {
    fn new(network: &Network, target: u64, node: &Peer, lane: Lane) -> Self {
        let to = To { id: target, url: node.peer_url.clone() };
        Self { network: network.clone(), to, name: node.name.clone(), lane, heartbeats: Mutex::default() }
    }

    fn record(&self, term: u64, event: Event) {
        self.network.recorder.election(term, event, self.to.id);
    }

    async fn rare<A: DeserializeOwned>(
        &self,
        call: Rare,
        message: &impl Serialize,
        option: &RPCOption,
    ) -> Result<A, RPCError<TypeConfig>> {
        let limit = option.soft_ttl().max(Duration::from_millis(250));
        self.network.ask(&self.to, call, message, limit).await.map_err(unreachable)
    }

    /// Appends, and their answers in the same order. The call is made with the first request: openraft paces the
    /// requests after failures, so that a peer which is down is not asked in a busy loop.
    fn append<S>(&self, input: S) -> BoxStream<'static, Appended>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let network = self.network.clone();
        let mut input = input.then(move |request| network.resumed().map(|()| request)).boxed();
        let (network, to, name, lane) = (self.network.clone(), self.to.clone(), self.name.clone(), self.lane);
        let begun = async move {
            let Some(first) = input.next().await else { return futures::stream::empty().boxed() };
            let peer = Some(to.id);
            let recorder = network.recorder.clone();
            let requests = futures::stream::iter([first]).chain(input).inspect(move |request| {
                if let Some((first, last)) = request.entries.first().zip(request.entries.last()) {
                    recorder.with(|recording| recording.entries(&(first.log_id.index()..=last.log_id.index()), Event::Sent, peer));
                }
            });
            let recorder = network.recorder.clone();
            let answers = Exchange::new(&network.transport, network.me, (&to, lane), requests.boxed()).answers().inspect(move |answer| {
                if let (Lane::Bulk, Ok(Ok(Some(matched)))) = (lane, answer) {
                    recorder.with(|recording| recording.entries(&(0..=matched.index()), Event::Acknowledged, peer));
                }
            });
            let mut answers = answers.boxed();
            let first = answers.next().await;
            network.heard(to.id, &name, first.as_ref().and_then(|answer| answer.as_ref().err()));
            futures::stream::iter(first).chain(answers).boxed()
        };
        futures::stream::once(begun).flatten().boxed()
    }

    /// Sends one heartbeat. Every linearizable read waits for one, so they share a stream instead of opening a call each.
    /// A heartbeat that is cancelled drops the stream: its late answer must not confirm the next one.
    async fn heartbeat(&mut self, request: AppendEntriesRequest<TypeConfig>) -> Appended {
        if let Some(stream) = self.heartbeats.get_mut().take()
            // The peer may have restarted since.
            && let Ok(answer) = self.heartbeat_on(stream, request.clone()).await
        {
            return Ok(answer);
        }
        let (sender, receiver) = mpsc::channel(1);
        let answers = self.append(ReceiverStream::new(receiver));
        self.heartbeat_on((sender, answers), request).await
    }

    async fn heartbeat_on(&mut self, (sender, mut answers): Heartbeats, request: AppendEntriesRequest<TypeConfig>) -> Appended {
        sender.try_send(request).map_err(|_| closed())?;
        let answer = answers.next().await.ok_or_else(closed)??;
        if answer.is_ok() {
            *self.heartbeats.get_mut() = Some((sender, answers));
        }
        Ok(answer)
    }
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = Arc<SnapshotDir>;

    async fn append_entries(&mut self, rpc: AppendEntriesRequest<TypeConfig>, _option: RPCOption) -> Appended {
        self.append(futures::stream::iter([rpc])).next().await.ok_or_else(closed)?
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let limit = option.hard_ttl();
        let answers = match self.lane {
            Lane::Bulk => self.append(input),
            Lane::Quick => futures::stream::unfold((self, input), move |(link, mut input)| async move {
                let request = input.next().await?;
                // openraft cancels no call, and sends no further heartbeat while this one is pending.
                let answer = tokio::time::timeout(limit, link.heartbeat(request)).await;
                Some((answer.map_err(unreachable).flatten(), (link, input)))
            })
            .boxed(),
        };
        Box::pin(std::future::ready(Ok(answers)))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let term = rpc.vote.leader_id.term;
        self.record(term, Event::VoteAsked);
        let answer = self.rare(Rare::Vote, &codec::wire_vote_request(rpc), &option).await;
        let answer: VoteResponse<TypeConfig> = answer.inspect_err(|_| self.record(term, Event::Unanswered))?;
        self.record(term, if answer.vote_granted { Event::VoteWon } else { Event::VoteLost });
        Ok(answer)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let term = rpc.vote.leader_id.term;
        self.record(term, Event::PreVoteAsked);
        let answer: VoteResponse<TypeConfig> = self.rare(Rare::PreVote, &codec::wire_vote_request(rpc), &option).await?;
        self.record(term, if answer.vote_granted { Event::PreVoteWon } else { Event::PreVoteLost });
        Ok(answer)
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.rare(Rare::TransferLeader, &req, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: openraft::type_config::alias::SnapshotOf<TypeConfig, Arc<SnapshotDir>>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let header = codec::to_json(&(vote, &snapshot.meta)).map_err(unreachable)?;
        let call = self.network.transport.snapshot(&self.to, self.lane, header, snapshot.snapshot.clone());
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            answer = self.network.resumed().then(|()| call) => Ok(SnapshotResponse::new(codec::from_json(&answer.map_err(unreachable)?).map_err(unreachable)?)),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(Duration::from_millis(100))))
    }
}
