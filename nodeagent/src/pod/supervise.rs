//! A panic in a pod's worker, or in one of its tasks, fails that pod alone. Its containers run on. After a back-off a new worker
//! takes them over from the engine's listing, as after a restart of the agent.

use std::sync::Arc;

use balsa_process::panic::{self, Panic, Unit};
use balsa_process::task::JoinSet;
use tokio::task::{AbortHandle, JoinError};
use tokio::time::Instant;
use tracing::Instrument as _;

use super::shared::Shared;
use super::worker::{Inbox, Worker};
use crate::view;

/// The tasks of one worker. Dropping this aborts them.
#[derive(Default)]
pub(super) struct Subtasks(JoinSet<Result<(), Panic>>);

impl Subtasks {
    pub(super) fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        self.0.spawn(panic::contain(Unit::PodWorker, Box::pin(task).in_current_span()))
    }

    /// Waits until one has ended or was aborted. Its panic becomes the worker's.
    pub(super) async fn join_next(&mut self) -> Option<Result<(), JoinError>> {
        let joined = self.0.join_next().await?;
        Some(joined.map(|outcome| outcome.unwrap_or_else(|panic| panic.resume())))
    }
}

/// Keeps a worker for the pod until nothing is left of it, or the agent stops.
pub(super) async fn run(shared: Arc<Shared>, mut inbox: Inbox) {
    let mut backoff = panic::backoff();
    loop {
        let pod = inbox.desired.borrow().pod.clone();
        let span = tracing::error_span!("sync", pod = %view::full_name(&pod));
        let working = Box::pin(async {
            panic::planted(Unit::PodWorker, &view::name(&pod));
            let worker = Box::new(Worker::new(shared.clone(), pod.clone(), &inbox.listed.borrow()));
            worker.run(&mut inbox).await;
        });
        let Err(panic) = panic::contain(Unit::PodWorker, working.instrument(span.clone())).await else { return };
        tracing::error!(parent: &span, %panic, "pod worker failed, retrying");
        shared.api.event(&pod, "", true, "FailedSync", &panic.to_string());
        let is_gone = tokio::time::timeout(backoff.next_delay(), inbox.desired.wait_for(|desired| desired.gone)).await.is_ok();
        if is_gone || !wait_for_listing(&shared, view::uid(&pod), &mut inbox).await {
            // Without a worker, what is left of the pod is removed as an orphan.
            return shared.forget(view::uid(&pod));
        }
    }
}

/// Waits for a listing that has all that the failed worker started. `false` if the agent stops.
async fn wait_for_listing(shared: &Shared, uid: &str, inbox: &mut Inbox) -> bool {
    let asked = Instant::now();
    while inbox.listed.borrow_and_update().began < asked {
        shared.ask_again(uid);
        shared.relist.notify_one();
        if inbox.listed.changed().await.is_err() {
            return false;
        }
    }
    true
}
