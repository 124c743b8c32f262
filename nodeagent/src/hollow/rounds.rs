//! One thing to be done for each of many, again and again, spread evenly over the period.
//!
//! Decides when whose turn is. If the turns take longer than the period has time for, they follow each other without a
//! pause; never more than a bounded number at once.

use std::sync::Arc;
use std::time::Duration;

use balsa_process::task::JoinSet;
use tokio::sync::Semaphore;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

/// Turns at once.
const AT_ONCE: usize = 128;

/// Calls `turn` with 0, 1, … `count` - 1 once per `period`, over and over, until `stop`. The first turn is a period away.
pub async fn rounds<Turn, Work>(count: usize, period: Duration, stop: &CancellationToken, turn: Turn)
where
    Turn: Fn(usize) -> Work,
    Work: Future<Output = ()> + Send + 'static,
{
    if count == 0 {
        return stop.cancelled().await;
    }
    let step = (period / u32::try_from(count).unwrap_or(u32::MAX)).max(Duration::from_nanos(1));
    let mut clock = tokio::time::interval_at(Instant::now() + period, step);
    clock.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let places = Arc::new(Semaphore::new(AT_ONCE));
    let mut working = JoinSet::new();
    let mut next = 0;
    loop {
        let place = async {
            clock.tick().await;
            places.clone().acquire_owned().await
        };
        let place = tokio::select! {
            () = stop.cancelled() => return,
            place = place => place,
        };
        // Nobody closes it.
        let Ok(place) = place else { return };
        let work = turn(next);
        working.spawn(async move {
            work.await;
            drop(place);
        });
        while working.try_join_next().is_some() {}
        next = (next + 1) % count;
    }
}

#[cfg(test)]
mod tests {
    use balsa_process::lock::Mutex;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn everybody_has_one_turn_per_period_and_never_too_many_at_once() {
        let stop = CancellationToken::new();
        let turns: Arc<Mutex<Vec<(usize, Duration)>>> = Arc::default();
        let start = Instant::now();
        let (log, until) = (turns.clone(), stop.clone());
        let task = tokio::spawn(async move {
            let turn = |number| {
                let log = log.clone();
                async move { log.lock().push((number, start.elapsed())) }
            };
            rounds(4, Duration::from_secs(8), &until, turn).await;
        });
        // Turns at 8, 10, 12, 14, 16 s.
        tokio::time::sleep(Duration::from_millis(17_500)).await;
        stop.cancel();
        task.await.unwrap();
        let seen: Vec<_> = turns.lock().iter().map(|(number, at)| (*number, at.as_secs())).collect();
        assert_eq!(seen, [(0, 8), (1, 10), (2, 12), (3, 14), (0, 16)]);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_turns_queue_up_and_stop_is_heard() {
        let stop = CancellationToken::new();
        let started = Arc::new(Mutex::new(0_usize));
        let (count, until) = (started.clone(), stop.clone());
        let task = tokio::spawn(async move {
            let turn = |_| {
                *count.lock() += 1;
                tokio::time::sleep(Duration::from_secs(1000))
            };
            rounds(1000, Duration::from_secs(1), &until, turn).await;
        });
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(*started.lock(), AT_ONCE);
        stop.cancel();
        task.await.unwrap();
    }
}
