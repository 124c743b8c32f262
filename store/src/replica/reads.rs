//! Making reads linearizable: many waiting reads share one confirmation that the leader still leads.

use std::sync::Arc;
use std::time::Duration;

use balsa_process::planted;
use balsa_proto::raft::forward_request::Kind;
use bytes::Bytes;
use prost::Message as _;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tonic::Status;

use super::{Leadership, Replica};
use crate::error::Refusal;
use crate::raft::handle;

impl Replica {
    /// Waits until this replica has applied everything that was acknowledged before the call.
    pub async fn linearize(&self) -> Result<(), Status> {
        planted!(SkipReadIndex, return Ok(()));
        let (sender, receiver) = oneshot::channel();
        let deadline = Instant::now() + self.config.request_timeout();
        let asked = async {
            self.reads.send(sender).await.map_err(|_| Refusal::Stopped)?;
            receiver.await.map_err(|_| Refusal::Stopped)
        };
        match tokio::time::timeout_at(deadline, asked).await {
            Ok(Ok(confirmed)) => confirmed,
            Ok(Err(refusal)) => Err(refusal.into()),
            Err(_) => Err(Refusal::Timeout.into()),
        }
    }

    /// Returns when there was no leader for so long that an election should have ended long ago.
    pub async fn leaderless(&self) {
        let patience = Duration::from_millis(3 * self.config.election_timeout);
        let mut leadership = self.leadership.subscribe();
        loop {
            if leadership.wait_for(|now| now.leader.is_none()).await.is_err() {
                return;
            }
            if tokio::time::timeout(patience, leadership.wait_for(|now| now.leader.is_some())).await.is_err() {
                return;
            }
        }
    }

    /// One round confirms all reads that wait when it begins.
    pub(super) async fn confirm_reads(self: Arc<Self>, mut waiting: mpsc::Receiver<oneshot::Sender<Result<(), Status>>>) {
        let mut round = Vec::new();
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                received = waiting.recv_many(&mut round, 16_384) => if received == 0 { return },
            }
            let deadline = Instant::now() + self.config.request_timeout();
            let confirmed = self.confirm(deadline).await;
            for reader in round.drain(..) {
                let _gone = reader.send(confirmed.clone());
            }
        }
    }

    async fn confirm(&self, deadline: Instant) -> Result<(), Status> {
        loop {
            let asked_under = *self.leadership.borrow();
            let index = self.read_index(deadline).await?;
            match tokio::time::timeout_at(deadline, self.await_read_index(index, asked_under)).await {
                Ok(Err(Refusal::LeaderChanged)) => {}
                Ok(applied) => return Ok(applied?),
                Err(_) => return Err(Refusal::Timeout.into()),
            }
        }
    }

    /// Waits until a read index is applied, or leadership has changed since it was asked for: the index may be a leader's
    /// uncommitted first entry, which the next leader's log does not reach while there are no writes.
    async fn await_read_index(&self, index: u64, asked_under: Leadership) -> Result<(), Refusal> {
        let (mut applied, mut leadership) = (self.hub().applied(), self.leadership.subscribe());
        let reached = async { applied.wait_for(|now| now.index >= index).await.map(drop) };
        let changed = async { leadership.wait_for(|now| *now != asked_under).await.map(drop) };
        tokio::select! {
            biased;
            reached = reached => reached.map_err(|_| Refusal::Stopped),
            _ = changed => Err(Refusal::LeaderChanged),
        }
    }

    /// At the leader: confirms that it leads, and waits until it has applied all that is committed.
    pub(super) async fn confirm_here(&self) -> Result<(), Status> {
        let asked_under = *self.leadership.borrow();
        let index = self.read_index_here().await?;
        Ok(self.await_read_index(index, asked_under).await?)
    }

    /// A read changes nothing: it can always be tried again.
    async fn read_index(&self, deadline: Instant) -> Result<u64, Status> {
        // A round trip to a leader that just died must not take the whole time of a read.
        let patience = Duration::from_millis(2 * self.config.election_timeout);
        let decode = |data| balsa_proto::raft::LogId::decode(data).map(|id| id.index);
        self.at_leader((Kind::ReadIndex, Bytes::new()), (deadline, patience), || self.read_index_here(), decode).await
    }

    pub(super) async fn read_index_here(&self) -> Result<u64, Status> {
        Ok(handle::read_index(&self.raft).await?)
    }
}
