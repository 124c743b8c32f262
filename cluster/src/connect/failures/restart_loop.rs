//! Whether a process that runs at this moment is in a restart loop. Pure.
//!
//! The engine's count of restarts cannot tell, because it includes kills and retries of long ago.

use k8s_openapi::jiff::{SignedDuration, Timestamp};

/// A loop has at least this many short runs in a row.
pub const EXITS: usize = 3;
/// A run of this length ends a loop.
const LONG_RUN: SignedDuration = SignedDuration::from_secs(30);
const MARGIN: SignedDuration = SignedDuration::from_secs(2);
/// The engine doubles its delay of 0.1 s after each run that is shorter than this.
const ENGINES_SHORT_RUN: SignedDuration = SignedDuration::from_secs(10);
/// A delay that takes six such runs.
const LONG_DELAY: SignedDuration = SignedDuration::from_secs(3);

#[derive(Debug, Clone, Copy)]
pub enum Event {
    Started(Timestamp),
    Ended(Timestamp),
}

pub struct Restarts {
    /// The oldest first. The engine keeps only the last 256 events of all its containers.
    pub events: Vec<Event>,
    pub uptime: SignedDuration,
    /// From the end of the last run to the start of this one.
    pub last_delay: SignedDuration,
}

impl Restarts {
    /// True if the last runs were short, and this one has not clearly outlasted them yet. `None` if only watching it can tell.
    pub fn is_loop(&self) -> Option<bool> {
        let lengths = self.events.windows(2).rev().filter_map(|pair| match pair {
            [Event::Started(start), Event::Ended(end)] => Some(end.duration_since(*start)),
            _ => None,
        });
        let lengths: Vec<SignedDuration> = lengths.take(EXITS).collect();
        let longest = lengths.iter().copied().max().unwrap_or_default();
        if longest >= LONG_RUN {
            return Some(false);
        }
        // A busy engine has dropped the older runs. Two are still more than one kill.
        if lengths.len() < EXITS - 1 {
            if self.uptime >= ENGINES_SHORT_RUN {
                return Some(false);
            }
            return if self.last_delay >= LONG_DELAY { Some(true) } else { None };
        }
        Some(self.uptime < LONG_RUN.min(longest * 2 + MARGIN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_short_runs_that_go_on_are_a_loop() {
        for (case, runs, delay, uptime, is_loop) in [
            ("ends at once", &[0, 0, 0][..], 1, 0, Some(true)),
            ("ends at each retried request", &[900, 12, 15, 12], 0, 14, Some(true)),
            ("the engine has dropped the events", &[], 60, 1, Some(true)),
            ("the engine has dropped some events", &[12, 12], 0, 1, Some(true)),
            ("retries at the start", &[0, 0, 0, 0], 1, 2, Some(false)),
            ("one kill after such retries", &[0, 0, 0, 40], 0, 0, Some(false)),
            ("one kill or a loop, without events", &[], 0, 0, None),
            ("it was one kill", &[], 0, 10, Some(false)),
            ("has recovered", &[25, 25, 25], 0, 30, Some(false)),
        ] {
            let mut events = Vec::new();
            let mut now = Timestamp::UNIX_EPOCH;
            for seconds in runs {
                events.push(Event::Started(now));
                now += SignedDuration::from_secs(*seconds);
                events.push(Event::Ended(now));
            }
            events.push(Event::Started(now));
            let restarts =
                Restarts { events, uptime: SignedDuration::from_secs(uptime), last_delay: SignedDuration::from_secs(delay) };
            assert_eq!(restarts.is_loop(), is_loop, "{case}");
        }
    }
}
