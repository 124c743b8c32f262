//! Waits for the leader's silence with a timer that each heartbeat replaces, so that an idle follower wakes only for heartbeats.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::rt::{self, Instant};

/// Under load, timers are replaced no more often than this.
const RESOLUTION: Duration = Duration::from_millis(100);

/// The appends and heartbeats that this replica accepts.
#[derive(Default)]
pub(super) struct Heard {
    last_reset: Mutex<Option<Instant>>,
    reset: Notify,
}

impl Heard {
    pub(super) fn record(&self) {
        let (now, mut last) = (Instant::now(), self.last_reset.lock());
        if last.is_none_or(|last| now - last >= RESOLUTION) {
            *last = Some(now);
            self.reset.notify_waiters();
        }
    }

    /// Sleeps for `wait`. If the leader is heard meanwhile, sleeps until it has been silent for `silence` instead, or for up to
    /// [`RESOLUTION`] less.
    pub(super) async fn sleep(&self, mut wait: Duration, silence: Duration) {
        loop {
            tokio::select! {
                biased;
                () = self.reset.notified() => wait = silence,
                () = rt::sleep_until(Instant::now() + wait) => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn heartbeats_extend_the_sleep() {
        let ms = Duration::from_millis;
        for (gaps, expected) in [(&[][..], 600), (&[500, 500, 500], 2_300), (&[500, 50], 1_300)] {
            let (heard, started) = (Heard::default(), Instant::now());
            let heartbeats = async {
                for gap in gaps {
                    tokio::time::sleep(ms(*gap)).await;
                    heard.record();
                }
            };
            tokio::join!(heard.sleep(ms(600), ms(800)), heartbeats);
            assert_eq!(started.elapsed(), ms(expected), "{gaps:?}");
        }
    }
}
