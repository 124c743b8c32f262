//! The leader's heartbeats.
//!
//! openraft's timer would wake every member once per heartbeat interval. Here the leader triggers a heartbeat only when a
//! member has acknowledged nothing for a while.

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
}

impl Timers {
    fn new(heartbeat: Duration, lease: Duration) -> Self {
        Self { heartbeat, idle_heartbeat: (lease / 3).min(MAX_IDLE_HEARTBEAT).max(heartbeat) }
    }

    /// Whether the leader sends a heartbeat now, and when it checks again. `silence` is the age of the oldest acknowledgement.
    fn lead(&self, silence: Duration) -> (bool, Duration) {
        if silence < self.idle_heartbeat * 3 / 4 {
            return (false, self.idle_heartbeat - silence);
        }
        (true, if silence < self.idle_heartbeat * 3 / 2 { self.idle_heartbeat } else { self.heartbeat })
    }
}

impl Replica {
    /// Runs until the replica stops.
    pub(super) async fn run_timers(self: Arc<Self>) {
        let timers = Timers::new(Duration::from_millis(self.config.heartbeat_interval), handle::leader_lease(&self.raft));
        let mut leadership = self.leadership();
        loop {
            let leads = self.leads();
            let (is_due, wait) = timers.lead(handle::look(&self.raft, |seen| seen.longest_silence(self.id)));
            if leads && is_due {
                handle::heartbeat(&self.raft).await;
            }
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                _ = leadership.changed() => {}
                () = rt::sleep_until(Instant::now() + wait), if leads => {}
            }
        }
    }
}

#[cfg(test)]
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
}
