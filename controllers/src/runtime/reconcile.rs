//! The loop that every controller is: keys from informers into a queue, workers that reconcile one key at a time.
//!
//! It decides what an outcome means for the key: a conflict is looked at again soon, a failure after a growing
//! back-off, a success when the plan asked for it.

use std::fmt::Display;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use balsa_client::{Decode, Object};
use balsa_client::informer::{Change, Informer};
use balsa_client::workqueue::WorkQueue;
use balsa_process::panic::{self, Unit};
use balsa_process::planted;
use balsa_process::task::JoinSet;
use futures::FutureExt as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use crate::common::Key;
use crate::metrics::Metrics;

/// Longest back-off of a key that keeps failing.
const LONGEST_BACKOFF: Duration = Duration::from_secs(60);

/// A reconcile that has failed after its plan asked for a requeue. That requeue must not wait for the back-off: a pod becomes
/// available, or a Job reaches its deadline, also while a quota refuses each create.
pub struct Failed {
    error: balsa_client::Error,
    requeue_after: Option<Duration>,
}

impl From<balsa_client::Error> for Failed {
    fn from(error: balsa_client::Error) -> Self {
        Self { error, requeue_after: None }
    }
}

/// The result of a reconcile that has tried the actions of its plan.
pub fn requeue(error: Option<balsa_client::Error>, requeue_after: Option<Duration>) -> Result<Option<Duration>, Failed> {
    match error {
        Some(error) => Err(Failed { error, requeue_after }),
        None => Ok(requeue_after),
    }
}

/// One controller: brings the object behind a key a step closer to what it should be.
pub trait Reconciler<E: Into<Failed> = balsa_client::Error>: Send + Sync + 'static {
    /// What the queue holds.
    type Key: Ord + Clone + Display + Send + Sync + 'static;

    /// For logs, metrics and causes.
    const NAME: &'static str;

    /// Observes, plans, executes. `Ok(Some(delay))`: look again after that long although nothing changed.
    fn reconcile(&self, key: &Self::Key) -> impl Future<Output = Result<Option<Duration>, E>> + Send;

    /// How many objects each reconcile reads, if one key stands for all of them. The worker then pauses after each.
    fn objects_scanned(&self) -> usize {
        0
    }
}

/// Without a pause, a stream of changes to thousands of nodes would keep a core busy with one scan for each change.
fn pause_after_scan(objects: usize) -> Option<Duration> {
    const PER_HUNDRED: Duration = Duration::from_millis(20);
    const LONGEST: Duration = Duration::from_secs(2);
    let hundreds = u32::try_from(objects / 100).unwrap_or(u32::MAX);
    (hundreds > 0).then(|| LONGEST.min(PER_HUNDRED * hundreds))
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
    pub async fn run<R, E>(self, reconciler: Arc<R>, workers: usize, metrics: &Metrics, stop: &CancellationToken)
    where
        R: Reconciler<E, Key = T>,
        E: Into<Failed> + 'static,
    {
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
                    if let Some(pause) = pause_after_scan(reconciler.objects_scanned()) {
                        stop.run_until_cancelled(tokio::time::sleep(pause)).await;
                    }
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

impl Workers<Key> {
    /// Queues each object of an informer that changes. `forget` first gets the UID and metadata of one that is gone.
    pub fn feed_own<K: Object>(&mut self, informer: &Informer<K>, forget: impl Fn(&str, &ObjectMeta) + Send + 'static) {
        self.feed(informer, move |change| {
            if let (Some(old), None) = (&change.old, &change.new) {
                forget(old.metadata().uid.as_deref().unwrap_or_default(), old.metadata());
            }
            change.object().map(|object| Key::of(object.metadata())).into_iter().collect()
        });
    }
}

/// Boxed, so that tokio's task is compiled once and not for every closure.
fn spawn(tasks: &mut JoinSet<()>, task: impl Future<Output = ()> + Send + 'static) {
    tasks.spawn(task.boxed());
}

async fn reconcile_one<R: Reconciler<E>, E: Into<Failed>>(reconciler: &R, queue: &WorkQueue<R::Key>, key: &R::Key, metrics: &Metrics) {
    let start = Instant::now();
    let reconciling = pin!(async {
        panic::planted(Unit::Reconciler, key);
        reconciler.reconcile(key).await.map_err(E::into)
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
        Ok(Err(Failed { error, requeue_after })) => {
            planted!(FailedReconcileDropped if !error.is_conflict(), return queue.forget(key));
            if error.is_conflict() {
                tracing::debug!(%error, "write conflict, requeueing");
            } else {
                tracing::warn!(%error, "reconcile failed, retrying");
            }
            queue.add_rate_limited(key.clone());
            if let Some(delay) = requeue_after {
                queue.add_after(key.clone(), delay);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use prometheus_client::registry::Registry;

    use super::*;

    struct Scanner {
        objects: usize,
        scans: AtomicUsize,
    }

    impl Reconciler for Scanner {
        type Key = u8;
        const NAME: &'static str = "scanner";

        async fn reconcile(&self, _: &u8) -> Result<Option<Duration>, balsa_client::Error> {
            self.scans.fetch_add(1, Ordering::Relaxed);
            Ok(None)
        }

        fn objects_scanned(&self) -> usize {
            self.objects
        }
    }

    #[tokio::test(start_paused = true)]
    async fn changes_share_a_scan_only_in_a_large_cluster() {
        // The changes take 2.5 s, and one scan follows the last of them.
        for (objects, expected) in [(99, 250), (5_000, 4), (1_000_000, 3)] {
            let scanner = Arc::new(Scanner { objects, scans: AtomicUsize::new(0) });
            let metrics = Metrics::register(&mut Registry::default());
            let stop = CancellationToken::new();
            let workers = Workers::default();
            let queue = workers.queue.clone();
            let changes = async {
                for _ in 0..250 {
                    queue.add(0);
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                tokio::time::sleep(Duration::from_secs(10)).await;
                stop.cancel();
            };
            tokio::join!(workers.run(scanner.clone(), 1, &metrics, &stop), changes);
            assert_eq!(scanner.scans.load(Ordering::Relaxed), expected, "{objects} objects");
        }
    }

    /// Always fails, and always wants to look again within a second.
    struct Refused(AtomicUsize);

    impl Reconciler<Failed> for Refused {
        type Key = u8;
        const NAME: &'static str = "refused";

        async fn reconcile(&self, _: &u8) -> Result<Option<Duration>, Failed> {
            self.0.fetch_add(1, Ordering::Relaxed);
            requeue(Some(balsa_client::ApiError::unavailable("busy").into()), Some(Duration::from_secs(1)))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_plans_requeue_does_not_wait_for_the_backoff() {
        let refused = Arc::new(Refused(AtomicUsize::new(0)));
        let metrics = Metrics::register(&mut Registry::default());
        let stop = CancellationToken::new();
        let workers = Workers::default();
        workers.queue.add(0);
        let running = workers.run(refused.clone(), 1, &metrics, &stop);
        tokio::time::timeout(Duration::from_secs(100), running).await.expect_err("it runs until it is stopped");
        assert!(refused.0.load(Ordering::Relaxed) >= 100);
    }
}
