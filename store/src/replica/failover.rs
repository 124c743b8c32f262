//! Replaces a leader that is gone, without waiting for its lease and an election timeout.
//!
//! A follower probes its leader when an append stream ends, or after an election timeout of silence. If the probe finds the leader
//! gone, it asks the other voters, who probe for themselves. When a quorum agrees, the one with the longest log campaigns at once.
//!
//! This only decides when an ordinary election starts, so a wrong verdict costs a term and nothing else. Where no quorum
//! agrees, or the election fails, openraft's own timers take over.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tonic::Code;

use super::silence::Heard;
use super::{Leadership, Replica};
use crate::raft::handle;
use crate::raft::network::{Rare, To, was_refused};
use crate::raft::recording::Event;
use crate::rt::{self, Instant};

/// The pause before a probe is retried on a broken connection.
const RETRY: Duration = Duration::from_millis(5);

/// The leader of one term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspect {
    leader: u64,
    term: u64,
}

/// What a member says of a [`Suspect`]. The suspect itself says that it is gone once it no longer leads in that term.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Opinion {
    is_gone: bool,
    /// Term and index of the member's newest entry, if `is_gone`.
    last_log: (u64, u64),
    /// An election has begun since: a second successor would split the vote.
    #[serde(default)]
    is_in_later_term: bool,
}

/// What a probe of the leader found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Probe {
    Leads,
    /// It has restarted, or stepped down.
    Resigned,
    /// Nothing listens on its port.
    Refused,
    Unanswered,
}

/// The intervals of a configuration. Pure.
#[derive(Debug, Clone, Copy)]
struct Timeouts {
    election: Duration,
}

impl Timeouts {
    /// How long a leader may take to answer a probe.
    fn probe(self) -> Duration {
        self.election / 4
    }

    /// `silence` is the age of the leader's last message when the probe has ended.
    fn is_gone(self, probe: Probe, silence: Duration) -> bool {
        match probe {
            Probe::Leads => false,
            Probe::Resigned | Probe::Refused => true,
            Probe::Unanswered => silence >= self.election + self.probe(),
        }
    }

    /// Until the next look at the leader's silence.
    fn wait(self, silence: Duration) -> Duration {
        match self.election.checked_sub(silence).filter(|rest| !rest.is_zero()) {
            Some(rest) => rest,
            None if silence < self.election * 2 => self.election / 8,
            None => self.election,
        }
    }
}

/// The member that is to campaign, if a quorum of `voters` finds the leader gone. Its log is long enough for the votes of them all.
fn successor(voters: usize, opinions: &[(u64, Opinion)]) -> Option<u64> {
    let agreeing = || opinions.iter().filter(|(_, opinion)| opinion.is_gone);
    let (best, _) = agreeing().max_by_key(|(id, opinion)| (opinion.last_log, Reverse(*id)))?;
    let has_begun = opinions.iter().any(|(_, opinion)| opinion.is_in_later_term);
    (agreeing().count() > voters / 2 && !has_begun).then_some(*best)
}

/// What a follower knows against its leader.
#[derive(Default)]
pub(super) struct Suspicion {
    stream_ended: Arc<Notify>,
    /// Held during a probe, so that concurrent callers share its verdict.
    probing: tokio::sync::Mutex<()>,
    /// The leader that the last probe found gone, and when.
    gone: Mutex<Option<(Suspect, Instant)>>,
}

/// Reports the end of an append stream when it is dropped.
pub struct OpenStream {
    ended: Arc<Notify>,
    heard: Arc<Heard>,
}

impl OpenStream {
    /// Reports that an append or a heartbeat was accepted.
    pub fn accepted(&self) {
        self.heard.record();
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.ended.notify_one();
    }
}

impl Replica {
    /// To be kept as long as the stream is served.
    pub fn append_stream_opened(&self) -> OpenStream {
        OpenStream { ended: self.suspicion.stream_ended.clone(), heard: self.heard.clone() }
    }

    /// Runs until the replica stops.
    pub(super) async fn watch_leader(self: Arc<Self>) {
        let mut leadership = self.leadership();
        loop {
            let suspect = self.followed();
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                _ = leadership.changed() => {}
                () = self.watch(suspect) => {}
            }
        }
    }

    /// Returns when another member leads instead of `leader`, which this replica found gone and which may never answer.
    pub(super) async fn replaced(&self, leader: u64) {
        let is_replaced = |now: &Leadership| {
            let found_gone =
                || self.suspicion.gone.lock().is_some_and(|(gone, _)| gone.leader == leader && gone.term + 1 == now.term);
            now.leader.is_some_and(|id| id != leader) && found_gone()
        };
        let mut leadership = self.leadership();
        // A call that is not for the leader asks that member as it is now.
        if leadership.borrow().leader != Some(leader) || leadership.wait_for(is_replaced).await.is_err() {
            std::future::pending().await
        }
    }

    /// This member's own view, after a probe of its own.
    pub async fn opinion(&self, suspect: Suspect) -> Opinion {
        if suspect.leader == self.id {
            return Opinion { is_gone: !handle::leads_in(&self.raft, suspect.term).await, ..Opinion::default() };
        }
        if self.followed() != Some(suspect) || !self.voters().contains(&self.id) || !self.finds_gone(suspect).await {
            return Opinion { is_in_later_term: self.leadership.borrow().term > suspect.term, ..Opinion::default() };
        }
        let gone = |last_log| Opinion { is_gone: true, last_log, is_in_later_term: false };
        handle::last_log(&self.raft).await.map_or_else(Opinion::default, gone)
    }

    fn followed(&self) -> Option<Suspect> {
        let Leadership { leader, term } = *self.leadership.borrow();
        leader.filter(|leader| *leader != self.id).map(|leader| Suspect { leader, term })
    }

    fn timeouts(&self) -> Timeouts {
        Timeouts { election: Duration::from_millis(self.config.election_timeout) }
    }

    /// None while the membership is joint: that needs two quorums, and is left to openraft.
    pub(super) fn voters(&self) -> Vec<u64> {
        handle::look(&self.raft, |seen| if seen.is_between_memberships() { Vec::new() } else { seen.newest_members().1 })
    }

    fn address(&self, id: u64) -> Option<To> {
        handle::look(&self.raft, |seen| seen.newest_members().0.remove(&id)).map(|peer| To { id, url: peer.peer_url })
    }

    async fn silence(&self) -> Duration {
        handle::lease_renewed(&self.raft).await.map_or(Duration::ZERO, |at| at.elapsed())
    }

    async fn watch(&self, suspect: Option<Suspect>) {
        let Some(suspect) = suspect else { return std::future::pending().await };
        let (timeouts, mut has_ended) = (self.timeouts(), false);
        loop {
            let silence = self.silence().await;
            if has_ended || silence >= timeouts.election {
                self.replace_if_gone(suspect).await;
            }
            has_ended = tokio::select! {
                biased;
                () = self.suspicion.stream_ended.notified() => true,
                () = self.heard.sleep(timeouts.wait(silence), timeouts.election) => false,
            };
        }
    }

    async fn replace_if_gone(&self, suspect: Suspect) {
        let own = self.opinion(suspect).await;
        if !own.is_gone {
            return;
        }
        let (voters, limit) = (self.voters(), self.timeouts().probe() * 2);
        let others = voters.iter().filter(|id| ![self.id, suspect.leader].contains(id)).filter_map(|id| self.address(*id));
        let ask = async |to: To| (to.id, self.network.ask(&to, Rare::Suspect, &suspect, limit).await.unwrap_or_default());
        let mut opinions = join_all(others.map(ask).collect::<Vec<_>>()).await;
        opinions.push((self.id, own));
        let Some(to) = successor(voters.len(), &opinions).and_then(|id| self.address(id)) else { return };
        tracing::info!(term = suspect.term, successor = to.url, "a quorum finds the leader gone");
        self.network.recorder().election(suspect.term + 1, Event::Nominated, to.id);
        let succession = handle::succession(suspect.leader, suspect.term, to.id);
        if to.id == self.id {
            handle::campaign(&self.raft, succession).await;
        } else if let Err(status) = self.network.ask::<IgnoredAny>(&to, Rare::TransferLeader, &succession, limit).await {
            tracing::debug!(%status, "the successor does not answer");
        }
    }

    async fn finds_gone(&self, suspect: Suspect) -> bool {
        let (_alone, timeouts) = (self.suspicion.probing.lock().await, self.timeouts());
        if self.suspicion.gone.lock().is_some_and(|(gone, at)| gone == suspect && at.elapsed() < timeouts.probe()) {
            return true;
        }
        let probe = self.probe(suspect, Instant::now() + timeouts.probe()).await;
        let is_gone = timeouts.is_gone(probe, self.silence().await);
        *self.suspicion.gone.lock() = is_gone.then(|| (suspect, Instant::now()));
        if is_gone {
            let event = match probe {
                Probe::Refused => Event::LeaderDown,
                Probe::Resigned => Event::LeaderResigned,
                Probe::Leads | Probe::Unanswered => Event::LeaderSilent,
            };
            self.network.recorder().election(suspect.term + 1, event, suspect.leader);
        }
        is_gone
    }

    /// Whether a member answers a probe about itself, whatever it says.
    pub(super) async fn answers(&self, id: u64) -> bool {
        if id == self.id {
            return true;
        }
        let Some(to) = self.address(id) else { return false };
        let itself = Suspect { leader: id, term: 0 };
        self.network.ask::<Opinion>(&to, Rare::Suspect, &itself, self.timeouts().probe()).await.is_ok()
    }

    async fn probe(&self, suspect: Suspect, deadline: Instant) -> Probe {
        let Some(to) = self.address(suspect.leader) else { return Probe::Unanswered };
        while Instant::now() < deadline {
            match self.network.ask::<Opinion>(&to, Rare::Suspect, &suspect, deadline - Instant::now()).await {
                Ok(own) => return if own.is_gone { Probe::Resigned } else { Probe::Leads },
                Err(status) if was_refused(&status) => return Probe::Refused,
                // Version 0.1, which relies on its lease.
                Err(status) if status.code() == Code::Unimplemented => return Probe::Leads,
                // The first call after its death goes out on the old connection.
                Err(_) => rt::sleep_until(Instant::now() + RETRY).await,
            }
        }
        Probe::Unanswered
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_that_is_only_slow_is_not_gone() {
        let (timeouts, ms) = (Timeouts { election: Duration::from_millis(800) }, Duration::from_millis);
        assert!(timeouts.is_gone(Probe::Refused, ms(0)) && timeouts.is_gone(Probe::Resigned, ms(0)));
        assert!(!timeouts.is_gone(Probe::Leads, ms(5_000)), "it answers");
        assert!(!timeouts.is_gone(Probe::Unanswered, ms(999)), "its messages arrive");
        assert!(timeouts.is_gone(Probe::Unanswered, ms(1_000)));
        assert_eq!([300, 800, 1_600].map(|silence| timeouts.wait(ms(silence))), [500, 100, 800].map(ms));
    }

    #[test]
    fn the_longest_log_of_a_quorum_campaigns() {
        let gone = |id, term, index| (id, Opinion { is_gone: true, last_log: (term, index), is_in_later_term: false });
        assert_eq!(successor(3, &[gone(1, 1, 9), (2, Opinion::default())]), None);
        assert_eq!(successor(4, &[gone(1, 1, 9), gone(2, 1, 9)]), None);
        assert_eq!(successor(3, &[gone(1, 1, 9), gone(2, 2, 5)]), Some(2));
        assert_eq!(successor(5, &[gone(3, 1, 9), gone(2, 1, 9), gone(1, 1, 8)]), Some(2), "all name the same");
        let candidate = (1, Opinion { is_in_later_term: true, ..Opinion::default() });
        assert_eq!(successor(5, &[candidate, gone(2, 1, 9), gone(3, 1, 9), gone(4, 1, 9)]), None);
    }
}
