//! Heartbeats and the election timer, without periodic ticks while the cluster is healthy.
//!
//! openraft wakes every member five times per heartbeat interval to check both. Here the leader triggers a heartbeat only when a
//! member has acknowledged nothing for a while, and a follower lets openraft tick only when its leader's lease has run out.

use std::sync::Arc;
use std::time::Duration;

use super::Replica;
use crate::raft::handle;
use crate::rt::{self, Instant};

/// Membership changes take a member that was silent for five seconds for unreachable.
const MAX_IDLE_HEARTBEAT: Duration = Duration::from_secs(1);

/// The intervals of a configuration. Pure.
#[derive(Debug, Clone, Copy)]
struct Timers {
    heartbeat: Duration,
    /// Between heartbeats while every member answers: three fit into a lease.
    idle_heartbeat: Duration,
    /// How long after a leader's message a follower starts no election.
    lease: Duration,
}

impl Timers {
    fn new(heartbeat: Duration, lease: Duration) -> Self {
        Self { heartbeat, idle_heartbeat: (lease / 3).min(MAX_IDLE_HEARTBEAT).max(heartbeat), lease }
    }

    /// Whether the leader sends a heartbeat now, and when it checks again. `silence` is the age of the oldest acknowledgement.
    fn lead(&self, silence: Duration) -> (bool, Duration) {
        if silence < self.idle_heartbeat * 3 / 4 {
            return (false, self.idle_heartbeat - silence);
        }
        (true, if silence < self.idle_heartbeat * 3 / 2 { self.idle_heartbeat } else { self.heartbeat })
    }

    /// Whether a follower needs openraft's ticks, and when it checks again. `silence` is the age of the leader's last message,
    /// if one came since the previous check.
    fn follow(&self, silence: Option<Duration>) -> (bool, Duration) {
        match silence.and_then(|silence| self.lease.checked_sub(silence)) {
            Some(rest) => (false, rest),
            None => (true, self.lease / 2),
        }
    }
}

impl Replica {
    /// Runs until the replica stops.
    pub(super) async fn run_timers(self: Arc<Self>) {
        let timers = Timers::new(Duration::from_millis(self.config.heartbeat_interval), handle::leader_lease(&self.raft));
        let mut leadership = self.leadership();
        // When the leader was last heard, as of the previous check under the same leader.
        let mut heard: Option<Instant> = None;
        loop {
            let (wait, has_lease) = if self.leads() {
                handle::set_ticking(&self.raft, false);
                let (is_due, wait) = timers.lead(handle::look(&self.raft, |seen| seen.longest_silence(self.id)));
                if is_due {
                    handle::heartbeat(&self.raft).await;
                }
                (wait, false)
            } else {
                let before = std::mem::replace(&mut heard, handle::lease_renewed(&self.raft).await);
                let renewed = heard.filter(|heard| before.is_some_and(|before| before < *heard));
                let (ticks, wait) = timers.follow(renewed.map(|at| at.elapsed()));
                handle::set_ticking(&self.raft, ticks);
                (wait, !ticks)
            };
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                _ = leadership.changed() => heard = None,
                () = self.heard.sleep(wait, timers.lease), if has_lease => {}
                () = rt::sleep_until(Instant::now() + wait), if !has_lease => {}
            }
        }
    }
}

#[cfg(test)]
#[cfg(not(balsa_sim))]
mod tests {
    use super::*;

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn heartbeats_are_rare_only_while_every_member_answers() {
        let timers = Timers::new(ms(150), ms(1500));
        assert_eq!(timers.lead(ms(100)), (false, ms(400)), "an acknowledged append replaces the heartbeat");
        assert_eq!(timers.lead(ms(499)), (true, ms(500)));
        assert_eq!(timers.lead(ms(1000)), (true, ms(150)));
        assert_eq!(timers.lead(Duration::MAX), (true, ms(150)));
        assert_eq!(Timers::new(ms(150), ms(60_000)).idle_heartbeat, MAX_IDLE_HEARTBEAT);
        assert_eq!(Timers::new(ms(2000), ms(60_000)).idle_heartbeat, ms(2000));
    }

    #[test]
    fn a_follower_ticks_again_when_the_lease_ends() {
        let timers = Timers::new(ms(150), ms(1500));
        assert_eq!(timers.follow(Some(ms(200))), (false, ms(1300)));
        assert!(timers.follow(Some(ms(1501))).0);
        assert!(timers.follow(None).0);
    }
}
