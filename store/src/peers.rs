//! The peer port's service. It answers only members of this cluster, and only calls that are meant for this member.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use balsa_process::identity::Actor;
use balsa_proto::raft::raft_server::Raft as RaftService;
use balsa_proto::raft::{AppendRequest, AppendResponse, ForwardRequest, Payload, SnapshotChunk};
use futures::stream::{BoxStream, Stream, StreamExt as _};
use tokio::sync::watch;
use tonic::{Code, Request, Response, Status, Streaming};

use crate::disk::checkpoint::SnapshotDir;
use crate::raft::network::{CLUSTER_HEADER, Rare, TARGET_HEADER};
use crate::raft::server::{self, encoded, install, invalid, receive, snapshot_header, stopped};
use crate::raft::{codec, inspector};
use crate::replica::Replica;
use crate::{disk, rt};

/// The group in a peer's certificate.
pub const STORES: &str = "balsa:stores";

/// The code with which a member without data answers `Describe`.
pub const NO_DATA: Code = Code::NotFound;

/// How far the start of a member is. The peer port is served from the beginning.
#[derive(Clone)]
pub enum Phase {
    /// It has no data, and asks its peers whether it may start.
    Empty,
    /// It opens its disk.
    Opening,
    /// It runs.
    Running(Arc<Replica>),
}

/// The peer port's service.
pub struct PeerService {
    phase: watch::Receiver<Phase>,
    uses_tls: bool,
    snapshots: AtomicU64,
}

impl PeerService {
    /// Serves for a member that is starting.
    pub fn new(phase: watch::Receiver<Phase>, uses_tls: bool) -> Self {
        Self { phase, uses_tls, snapshots: AtomicU64::new(0) }
    }

    /// Waits until the replica runs: a vote that was refused instead would cost a new cluster an election timeout.
    async fn replica(&self) -> Result<Arc<Replica>, Status> {
        let mut phase = self.phase.clone();
        loop {
            if let Phase::Running(replica) = &*phase.borrow_and_update() {
                return Ok(replica.clone());
            }
            phase.changed().await.map_err(|_| stopped("it did not start"))?;
        }
    }

    async fn rare(&self, request: Request<Payload>, call: Rare) -> Result<Response<Payload>, Status> {
        let replica = self.admit(&request)?.await?;
        let request = request.into_inner().data;
        let answer = rare(&replica, call, &request).await?;
        if let Some(inspector) = inspector::current() {
            inspector.served(call, &request, &answer);
        }
        Ok(Response::new(Payload { data: answer.into() }))
    }

    fn admit_peer<T>(&self, request: &Request<T>) -> Result<(), Status> {
        if self.uses_tls {
            let certificates = request.peer_certs();
            let leaf = certificates.as_ref().and_then(|chain| chain.first());
            let actor = leaf.and_then(|leaf| Actor::from_certificate(leaf).ok());
            if !actor.is_some_and(|actor| actor.is_in(STORES)) {
                return Err(Status::permission_denied(format!("only members of {STORES} may use the peer port")));
            }
        }
        Ok(())
    }

    /// Checks the caller at once, and that the call is meant for this replica once it runs.
    fn admit<T>(&self, request: &Request<T>) -> Result<impl Future<Output = Result<Arc<Replica>, Status>> + use<'_, T>, Status> {
        self.admit_peer(request)?;
        let number = |name: &str| request.metadata().get(name)?.to_str().ok()?.parse::<u64>().ok();
        let meant_for = (number(CLUSTER_HEADER), number(TARGET_HEADER));
        Ok(async move {
            let replica = self.replica().await?;
            match meant_for {
                (Some(cluster), Some(target)) if cluster == replica.cluster_id() && target == replica.id() => Ok(replica),
                (Some(cluster), _) if cluster != replica.cluster_id() => {
                    Err(Status::failed_precondition("this replica belongs to another cluster"))
                }
                _ => Err(Status::failed_precondition("this replica is not the member that the call is meant for")),
            }
        })
    }
}

/// Serves a stream of appends. Failover learns of each accepted append, and of the stream's end.
fn appends(
    replica: &Replica,
    requests: impl Stream<Item = AppendRequest> + Send + 'static,
) -> BoxStream<'static, Result<AppendResponse, Status>> {
    let open = replica.append_stream_opened();
    let clients = replica.clients().clone();
    let answers = server::appends(replica.raft(), requests, move || open.accepted());
    answers.map(move |answer| Ok(AppendResponse { has_no_clients: clients.is_empty(), ..answer? })).boxed()
}

/// Serves a rare call.
pub async fn rare(replica: &Replica, call: Rare, data: &[u8]) -> Result<Vec<u8>, Status> {
    match call {
        Rare::Suspect => encoded(&replica.opinion(codec::from_json(data).map_err(invalid)?).await),
        Rare::Vote => server::vote(replica.raft(), replica.network().recorder(), data).await,
        Rare::PreVote => server::pre_vote(replica.raft(), data).await,
        Rare::TransferLeader => server::transfer_leader(replica.raft(), data).await,
    }
}

#[tonic::async_trait]
impl RaftService for PeerService {
    type AppendStream = BoxStream<'static, Result<AppendResponse, Status>>;

    async fn append(&self, request: Request<Streaming<AppendRequest>>) -> Result<Response<Self::AppendStream>, Status> {
        let replica = self.admit(&request)?.await?;
        // A peer that has nothing to send would keep the stream, and with it this replica's databases, open.
        let stop = replica.stop().clone();
        let received = request.into_inner().take_until(stop.cancelled_owned());
        let requests = tokio_stream::StreamExt::map_while(received, Result::ok);
        Ok(Response::new(appends(&replica, requests)))
    }

    async fn vote(&self, request: Request<Payload>) -> Result<Response<Payload>, Status> {
        self.rare(request, Rare::Vote).await
    }

    async fn pre_vote(&self, request: Request<Payload>) -> Result<Response<Payload>, Status> {
        self.rare(request, Rare::PreVote).await
    }

    async fn transfer_leader(&self, request: Request<Payload>) -> Result<Response<Payload>, Status> {
        self.rare(request, Rare::TransferLeader).await
    }

    async fn suspect(&self, request: Request<Payload>) -> Result<Response<Payload>, Status> {
        self.rare(request, Rare::Suspect).await
    }

    async fn snapshot(&self, request: Request<Streaming<SnapshotChunk>>) -> Result<Response<Payload>, Status> {
        let replica = self.admit(&request)?.await?;
        let mut pieces = request.into_inner();
        let first = pieces.message().await?.ok_or_else(|| Status::invalid_argument("a snapshot without a header"))?;
        let (vote, meta) = snapshot_header(&first.header)?;
        let number = self.snapshots.fetch_add(1, Ordering::Relaxed);
        let path = replica.state().root().join(format!("incoming-{number}"));
        let dir = rt::blocking_io(move || disk::make_dir(&path).map(|()| SnapshotDir::adopt(path))).await?;
        tracing::info!(index = meta.last_log_id.map(|id| id.index()), "receiving a snapshot");
        tokio::select! {
            received = receive(&mut pieces, dir.path()) => received?,
            () = replica.stop().cancelled() => return Err(stopped("in the middle of a snapshot")),
        }
        let data = install(replica.raft(), vote, meta, dir).await?.into();
        Ok(Response::new(Payload { data }))
    }

    async fn forward(&self, request: Request<ForwardRequest>) -> Result<Response<Payload>, Status> {
        let replica = self.admit(&request)?.await?;
        let ForwardRequest { kind, body } = request.into_inner();
        let data = replica.serve_forwarded(kind, body).await?;
        Ok(Response::new(Payload { data }))
    }

    async fn describe(&self, request: Request<Payload>) -> Result<Response<Payload>, Status> {
        self.admit_peer(&request)?;
        if matches!(*self.phase.borrow(), Phase::Empty) {
            return Err(Status::new(NO_DATA, "this member has no data and belongs to no cluster yet"));
        }
        let data = encoded(&self.replica().await?.description())?.into();
        Ok(Response::new(Payload { data }))
    }
}
