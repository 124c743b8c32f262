//! A leader that has lost its quorum pauses replication, and resumes as soon as a quorum answers again.
//!
//! Every append and heartbeat renews the leader's lease at a follower, which then votes for no other member. Without the pause, a leader
//! that still reaches one follower could keep a connected majority from electing. openraft has such a pause too, but cannot end it early.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;

use super::Replica;
use crate::raft::handle;
use crate::rt::{self, Instant};

/// The longest pause, in election timeouts. A follower's lease and its timer take up to four, and the election gets one.
const PAUSE: u32 = 5;

impl Replica {
    /// Runs until the replica stops.
    pub(super) async fn watch_quorum(self: Arc<Self>) {
        let mut leadership = self.leadership();
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                _ = leadership.changed() => self.network.pause_replication(false),
                () = self.pause_without_quorum(), if self.leads() => {}
            }
        }
    }

    /// Never returns.
    async fn pause_without_quorum(&self) {
        let lease = handle::leader_lease(&self.raft);
        let pause = Duration::from_millis(self.config.election_timeout) * PAUSE;
        let mut wait = lease;
        let mut has_resumed_early = false;
        loop {
            rt::sleep_until(Instant::now() + wait).await;
            let silence = handle::look(&self.raft, |seen| seen.silence_of_quorum(self.id));
            if silence < lease {
                wait = lease - silence;
                has_resumed_early = false;
                continue;
            }

            self.network.pause_replication(true);
            has_resumed_early = tokio::select! {
                biased;
                // A member with a stuck disk answers but acknowledges nothing. It must not end every pause.
                () = self.quorum_answers(), if !has_resumed_early => true,
                // Only the answer to an append tells a leader of a later term.
                () = rt::sleep_until(Instant::now() + pause) => false,
            };
            self.network.pause_replication(false);
            handle::heartbeat(&self.raft).await;
            wait = lease;
        }
    }

    /// Returns when a quorum answers one round of probes, which renew no lease.
    async fn quorum_answers(&self) {
        loop {
            let next_round = Instant::now() + Duration::from_millis(self.config.heartbeat_interval);
            let voters = self.voters();
            let mut probes = FuturesUnordered::from_iter(voters.iter().map(|id| self.answers(*id)));
            let mut answered = 0;
            while let Some(has_answered) = probes.next().await {
                answered += usize::from(has_answered);
                if answered > voters.len() / 2 {
                    return;
                }
            }
            rt::sleep_until(next_round).await;
        }
    }
}
