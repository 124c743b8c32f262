//! Leases: renewed and asked for at the leader, counted by [`crate::lease::table`].

use std::time::Duration;

use balsa_process::planted;
use futures::FutureExt as _;
use balsa_proto::etcd::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseRevokeRequest, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use balsa_proto::raft::forward_request::Kind;
use balsa_proto::store::{Checkpoint, checkpoint};
use bytes::Bytes;
use prost::Message as _;
use tokio::time::Instant;
use tonic::{Code, Status};

use super::{Replica, internal, is_not_leader};
use crate::command::Command;
use crate::error::Refusal;
use crate::lease::table::Table;
use crate::ledger::admit::Asker;
use crate::mvcc::View as _;

impl Replica {
    /// Renews a lease at the leader. A lease that is gone has the time 0.
    pub async fn keep_alive(&self, request: LeaseKeepAliveRequest) -> Result<LeaseKeepAliveResponse, Status> {
        let call = (Kind::LeaseKeepAlive, request.encode_to_vec().into());
        let here = || self.keep_alive_here(request);
        let mut answer = self.at_leader(call, self.lease_limits(), here, LeaseKeepAliveResponse::decode).await?;
        answer.header = Some(self.header_now());
        Ok(answer)
    }

    /// How long a lease lives, from the leader.
    pub async fn time_to_live(&self, request: LeaseTimeToLiveRequest) -> Result<LeaseTimeToLiveResponse, Status> {
        let call = (Kind::LeaseTimeToLive, request.encode_to_vec().into());
        let here = || self.time_to_live_here(request);
        let mut answer = self.at_leader(call, self.lease_limits(), here, LeaseTimeToLiveResponse::decode).await?;
        answer.header = Some(self.header_now());
        Ok(answer)
    }

    /// The deadline of a call about a lease, and the time for one round trip.
    fn lease_limits(&self) -> (Instant, Duration) {
        (Instant::now() + self.config.request_timeout(), Duration::from_secs(2))
    }

    /// Does something that only the leader can do, and that may be done twice, wherever the leader is.
    /// One round trip takes at most `patience`, since the leader may just have died.
    pub(super) async fn at_leader<T, F: Future<Output = Result<T, Status>>>(
        &self,
        (kind, body): (Kind, Bytes),
        (deadline, patience): (Instant, Duration),
        here: impl Fn() -> F,
        decode: impl Fn(Bytes) -> Result<T, prost::DecodeError>,
    ) -> Result<T, Status> {
        loop {
            let leader = self.await_leader(deadline).await?;
            let answer = if leader == self.id {
                match tokio::time::timeout_at(deadline, here()).await {
                    Ok(answer) => answer,
                    Err(_) => return Err(Refusal::Timeout.into()),
                }
            } else {
                let soon = deadline.min(Instant::now() + patience);
                let forwarded = self.forward(leader, kind, body.clone(), soon).await;
                forwarded.and_then(|data| decode(data).map_err(|error| Status::internal(error.to_string())))
            };
            match answer {
                Err(status) if status.code() == Code::Unavailable || is_not_leader(&status) => {
                    self.pause(leader, deadline).await?;
                }
                answer => return answer,
            }
        }
    }

    pub(super) async fn keep_alive_here(&self, request: LeaseKeepAliveRequest) -> Result<LeaseKeepAliveResponse, Status> {
        // A leader that was deposed without noticing must not promise time that its successor does not know of.
        let confirmed = self.confirm_here().boxed();
        planted!(RenewUnconfirmed, let confirmed = std::future::ready(Ok(())).boxed());
        confirmed.await?;
        let id = request.id;
        let renew = |leases: &mut Table| leases.renew(id, self.applied.now()).unwrap_or(0);
        let renewed = {
            let mut leases = self.applied.leases.lock();
            (!leases.is_checkpointed(id)).then(|| renew(&mut leases))
        };
        let ttl = match renewed {
            Some(ttl) => ttl,
            None => {
                // First taken back: a successor must not give it less time than it is promised here. After what is on its
                // way to the log, and before the next, which counts from this renewal.
                let _after = self.checkpointing.read().await;
                self.checkpoint_leases(vec![(id, 0)]).await?;
                renew(&mut self.applied.leases.lock())
            }
        };
        Ok(LeaseKeepAliveResponse { header: None, id, ttl })
    }

    pub(super) async fn time_to_live_here(&self, request: LeaseTimeToLiveRequest) -> Result<LeaseTimeToLiveResponse, Status> {
        self.confirm_here().await?;
        let found = self.applied.leases.lock().time_to_live(request.id, self.applied.now());
        let Some((granted_ttl, ttl)) = found else {
            return Ok(LeaseTimeToLiveResponse { id: request.id, ttl: -1, ..Default::default() });
        };
        let keys = if request.keys { self.state().read(|view| view.lease_keys(request.id)).map_err(internal)? } else { vec![] };
        Ok(LeaseTimeToLiveResponse { header: None, id: request.id, ttl, granted_ttl, keys })
    }

    /// All leases.
    pub fn lease_ids(&self) -> Vec<i64> {
        self.applied.leases.lock().ids()
    }

    /// Leases to revoke now; none unless this replica leads.
    pub fn expired_leases(&self, limit: usize) -> Vec<i64> {
        self.applied.leases.lock().expired(self.applied.now(), limit)
    }

    /// Time until a lease expires or needs a checkpoint.
    pub fn next_lease_due(&self) -> Option<Duration> {
        let due = self.applied.leases.lock().next_due()?;
        Some(Duration::from_millis(due.saturating_sub(self.applied.now())))
    }

    /// Follows in the lease table who leads.
    pub fn lead_leases(&self) {
        let mut leases = self.applied.leases.lock();
        planted!(ExpireEarly if self.leads(), {
            leases.promote_as_granted();
            return;
        });
        if self.leads() {
            leases.promote(self.applied.now(), 2 * self.config.election_timeout);
        } else {
            leases.demote();
        }
    }

    /// Revokes what has expired, if this replica leads. Never passed on: whether a lease has expired is the leader's
    /// own count, and a successor counts anew.
    pub async fn revoke_expired(&self, id: i64) -> Result<(), Status> {
        let command = Box::new(Command::Revoke(LeaseRevokeRequest { id }));
        let command = Command::Signed { asker: Asker::System, command }.encode();
        let deadline = Instant::now() + self.config.request_timeout();
        self.propose_here(command, deadline).await.map(drop)
    }

    /// Notes how much time is left to leases for which that is due, if this replica leads.
    pub async fn checkpoint_due(&self, limit: usize) -> Result<(), Status> {
        let _alone = self.checkpointing.write().await;
        let due = self.applied.leases.lock().checkpoints(self.applied.now(), limit);
        if due.is_empty() { Ok(()) } else { self.checkpoint_leases(due).await }
    }

    /// Notes through the log how much time is left to leases: id and seconds.
    async fn checkpoint_leases(&self, leases: Vec<(i64, i64)>) -> Result<(), Status> {
        let leases = leases.into_iter().map(|(id, remaining)| checkpoint::Lease { id, remaining });
        let command = Command::Checkpoint(Checkpoint { leases: leases.collect() }).encode();
        let deadline = Instant::now() + self.config.request_timeout();
        self.propose_here(command, deadline).await.map(drop)
    }
}
