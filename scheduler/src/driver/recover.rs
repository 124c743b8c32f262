//! A panic in the driver fails one object. Snapshot and queue may be half changed, so a new driver builds them again from the
//! informers, as after an election, and leaves that object out for a while.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use balsa_process::backoff::Backoff;
use balsa_process::panic::{self, Panic, Unit};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::inputs::Event;
use super::{Driver, Outputs};
use crate::conditions::Waiting;
use crate::config::Settings;
use crate::queue::Queued;

/// The pause before a new driver starts, in which the old one's last bindings are stored.
const RESTART_PAUSE: Duration = Duration::from_millis(500);
/// Each attempt that panics again holds up all pods for [`RESTART_PAUSE`], so attempts are rare.
const FIRST_RETRY: Duration = Duration::from_secs(10);
const LAST_RETRY: Duration = Duration::from_secs(300);

/// What the driver does with the object of this UID.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Change(Arc<str>),
    Cycle(Arc<str>),
}

struct Failure {
    panic: Panic,
    backoff: Backoff,
    retry_at: Instant,
}

/// The work that caused panics.
#[derive(Default)]
pub(super) struct Failures {
    in_progress: Option<Work>,
    failed: BTreeMap<Work, Failure>,
}

impl Failures {
    /// Blames the work in progress.
    fn note(&mut self, panic: Panic) {
        let Some(work) = self.in_progress.take() else { return };
        let earlier = self.failed.remove(&work);
        let mut backoff = earlier.map_or_else(|| Backoff::new(FIRST_RETRY, LAST_RETRY), |failure| failure.backoff);
        let retry_at = Instant::now() + backoff.next_delay();
        self.failed.insert(work, Failure { panic, backoff, retry_at });
    }

    /// The panic that `work` caused, until it may be tried again.
    fn recent(&self, work: &Work) -> Option<&Panic> {
        self.failed.get(work).filter(|failure| Instant::now() < failure.retry_at).map(|failure| &failure.panic)
    }
}

/// Schedules until leadership is `lost`.
pub(crate) async fn lead(out: Outputs, settings: Settings, lost: CancellationToken) {
    let mut failures = Failures::default();
    loop {
        let driver_ends = lost.child_token();
        let Some(mut driver) = Driver::new(out.clone(), &settings, driver_ends.clone(), failures) else { return };
        let Err(panic) = panic::contain(Unit::Scheduler, Box::pin(driver.run())).await else { return };
        driver_ends.cancel();
        failures = std::mem::take(&mut driver.failures);
        drop(driver);
        tracing::error!(work = ?failures.in_progress, %panic, "scheduling failed, rebuilding the snapshot");
        failures.note(panic);
        tokio::time::sleep(RESTART_PAUSE).await;
    }
}

impl Driver {
    /// [`Self::event`], unless a change of this object has just caused a panic.
    pub(super) fn try_event(&mut self, event: Event) {
        let (uid, exists) = event.subject();
        let work = Work::Change(uid.clone());
        if !exists {
            self.failures.failed.remove(&work);
            self.failures.failed.remove(&Work::Cycle(uid));
        }
        if self.failures.recent(&work).is_some() {
            return;
        }
        self.failures.in_progress = Some(work);
        self.event(event);
        self.failures.in_progress = None;
    }

    /// [`Self::cycle`], unless this pod has just caused a panic. Then its condition says so.
    pub(super) fn try_cycle(&mut self, queued: Queued) {
        let work = Work::Cycle(queued.pod.uid.clone());
        if let Some(panic) = self.failures.recent(&work) {
            self.failed(&queued.pod, Waiting { reason: "SchedulerError", message: panic.to_string(), nominated: None });
            let now = self.now();
            return self.queue.retry(queued, now);
        }
        self.failures.in_progress = Some(work);
        let _span =
            tracing::error_span!("schedule", pod = %format_args!("{}/{}", queued.pod.namespace, queued.pod.name)).entered();
        panic::planted(Unit::Scheduler, &queued.pod.name);
        self.cycle(queued);
        self.failures.in_progress = None;
    }
}
