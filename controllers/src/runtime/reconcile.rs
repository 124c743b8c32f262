//! The loop that every controller is: keys from informers into a queue, workers that reconcile one key at a time.
//!
//! It decides what an outcome means for the key: a conflict is looked at again soon, a failure after a growing
//! back-off, a success when the plan asked for it.

use std::fmt::Display;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use balsa_client::Decode;
use balsa_client::informer::{Change, Informer};
use balsa_client::workqueue::WorkQueue;
use balsa_process::panic::{self, Unit};
use balsa_process::simulation::is_planted;
use balsa_process::task::JoinSet;
use futures::FutureExt as _;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use crate::metrics::Metrics;

/// Longest back-off of a key that keeps failing.
const LONGEST_BACKOFF: Duration = Duration::from_secs(60);

/// One controller: brings the object behind a key a step closer to what it should be.
pub trait Reconciler: Send + Sync + 'static {
    /// What the queue holds.
    type Key: Ord + Clone + Display + Send + Sync + 'static;

    /// For logs, metrics and causes.
    const NAME: &'static str;

    /// Observes, plans, executes. `Ok(Some(delay))`: look again after that long although nothing changed.
    fn reconcile(&self, key: &Self::Key) -> impl Future<Output = Result<Option<Duration>, balsa_client::Error>> + Send;
}

/// What one controller works on, and who brings it. Dropping it ends them all.
pub struct Workers<T> {
    /// Keys to work on.
    pub queue: WorkQueue<T>,
    tasks: JoinSet<()>,
}

impl<T: Ord + Clone + Display + Send + Sync + 'static> Default for Workers<T> {
    fn default() -> Self {
        Self { queue: WorkQueue::with_backoff(Duration::from_millis(5), LONGEST_BACKOFF), tasks: JoinSet::new() }
    }
}

impl<T: Ord + Clone + Display + Send + Sync + 'static> Workers<T> {
    /// Queues the keys that `keys` finds in each change of an informer.
    pub fn feed<K: Decode>(&mut self, informer: &Informer<K>, keys: impl Fn(&Change<K>) -> Vec<T> + Send + 'static) {
        let (mut changes, queue) = (informer.subscribe(), self.queue.clone());
        spawn(&mut self.tasks, async move {
            while let Some(change) = changes.recv().await {
                match panic::catch(Unit::Reconciler, || keys(&change)) {
                    Ok(keys) => keys.into_iter().for_each(|key| queue.add(key)),
                    Err(panic) => {
                        let object = change.object().map(|object| object.identity());
                        tracing::error!(?object, %panic, "cannot queue a change, skipping");
                    }
                }
            }
        });
    }

    /// Queues a key at once and then at each interval.
    pub fn tick(&mut self, key: T, every: Duration) {
        let queue = self.queue.clone();
        spawn(&mut self.tasks, async move {
            let mut interval = tokio::time::interval(every);
            interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            loop {
                interval.tick().await;
                queue.add(key.clone());
            }
        });
    }

    /// Works until `stop`; what is being reconciled then is finished first.
    pub async fn run<R: Reconciler<Key = T>>(self, reconciler: Arc<R>, workers: usize, metrics: &Metrics, stop: &CancellationToken) {
        let mut working = JoinSet::new();
        for _ in 0..workers {
            let (queue, reconciler, metrics, stop) = (self.queue.clone(), reconciler.clone(), metrics.clone(), stop.clone());
            spawn(&mut working, async move {
                loop {
                    let key = tokio::select! {
                        biased;
                        () = stop.cancelled() => return,
                        key = queue.next() => match key {
                            Some(key) => key,
                            None => return,
                        },
                    };
                    let span = tracing::error_span!("reconcile", controller = R::NAME, %key);
                    reconcile_one(&*reconciler, &queue, &key, &metrics).instrument(span).await;
                    queue.done(&key);
                }
            });
        }
        stop.cancelled().await;
        self.queue.shut_down();
        // Workers end by themselves; whoever feeds them ends with its set.
        let grace = tokio::time::sleep(Duration::from_secs(2));
        tokio::pin!(grace);
        loop {
            tokio::select! {
                () = &mut grace => return,
                ended = working.join_next() => if ended.is_none() { return },
            }
        }
    }
}

/// Boxed, so that tokio's task is compiled once and not for every closure.
fn spawn(tasks: &mut JoinSet<()>, task: impl Future<Output = ()> + Send + 'static) {
    tasks.spawn(task.boxed());
}

async fn reconcile_one<R: Reconciler>(reconciler: &R, queue: &WorkQueue<R::Key>, key: &R::Key, metrics: &Metrics) {
    let start = Instant::now();
    let reconciling = pin!(async {
        panic::planted(Unit::Reconciler, key);
        reconciler.reconcile(key).await
    });
    let outcome = panic::contain(Unit::Reconciler, reconciling).await;
    metrics.reconciled(R::NAME, start.elapsed(), matches!(outcome, Ok(Ok(_))));
    match outcome {
        Err(panic) => {
            tracing::error!(%panic, "reconcile failed, retrying");
            queue.add_rate_limited(key.clone());
        }
        Ok(Ok(again)) => {
            queue.forget(key);
            if let Some(delay) = again {
                queue.add_after(key.clone(), delay);
            }
        }
        Ok(Err(error)) if !error.is_conflict() && is_planted("failed-reconcile-dropped") => queue.forget(key),
        Ok(Err(error)) => {
            if error.is_conflict() {
                tracing::debug!(%error, "write conflict, requeueing");
            } else {
                tracing::warn!(%error, "reconcile failed, retrying");
            }
            queue.add_rate_limited(key.clone());
        }
    }
}
