//! Repeats a probe that failed while the agent did not run.
//!
//! Saving a snapshot freezes the agent and its pods, but not the clock: a probe in flight times out although its container is well.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Answer;

/// How often the clock is read during an attempt.
const TICK: Duration = Duration::from_millis(100);
/// A longer time between two readings counts as a freeze.
const LONGEST_TICK: Duration = Duration::from_millis(350);
/// Bounded, so that an overloaded agent still notices a container that hangs.
const REPEATS: usize = 2;

/// The answer of `attempt`, asked again if it failed across a freeze.
pub async fn repeat_if_frozen<F: Future<Output = Answer>>(attempt: impl Fn() -> F) -> Answer {
    for _ in 0..REPEATS {
        let mut running = std::pin::pin!(attempt());
        let mut was_frozen = false;
        let mut last = Instant::now();
        let answer = loop {
            let outcome = timeout(TICK, &mut running).await;
            let now = Instant::now();
            was_frozen |= now - last > LONGEST_TICK;
            last = now;
            if let Ok(answer) = outcome {
                break answer;
            }
        };
        if !was_frozen || answer.is_well() != Some(false) {
            return answer;
        }
    }
    attempt().await
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_failure_across_a_freeze_is_repeated() {
        for (freezes, expected) in [(0, 1), (1, 2), (9, 3)] {
            let attempts = Cell::new(0);
            let attempt = || async {
                attempts.set(attempts.get() + 1);
                if attempts.get() <= freezes {
                    tokio::time::advance(Duration::from_secs(5)).await;
                } else {
                    tokio::time::sleep(Duration::from_secs(5)).await;
                }
                Answer::Failure(attempts.get().to_string())
            };
            assert_eq!(repeat_if_frozen(attempt).await, Answer::Failure(expected.to_string()));
        }
    }
}
