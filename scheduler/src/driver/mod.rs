//! The scheduler while it leads: changes in, cycles, bindings and preemptions out.
//!
//! One task owns queue and snapshot. A pod that was given a node is *assumed* there at once, so that the next cycle
//! counts it, while the binding is on its way; a binding that is refused is undone. A binding whose fate is unknown is
//! sent again (to the same node) until it is known: freeing its place before could commit the node twice.
//!
//! | what | where |
//! |---|---|
//! | what is followed | `inputs.rs` |
//! | what a change of a pod or a node means for snapshot and queue | `changes.rs` |
//! | … of a volume, an owner, a budget | `objects.rs` |
//! | from the chosen node to the binding, and back | `bind.rs` |
//! | making room | `preempt.rs` |
//! | the writes themselves | `write.rs` |
//! | what happens after a panic | `recover.rs` |

mod bind;
mod changes;
mod inputs;
mod objects;
mod preempt;
mod recover;
mod write;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use balsa_client::Client;
use balsa_client::events::{EventRecorder, EventType};
use balsa_process::steps::Begun;
use balsa_process::task::JoinSet;
use futures::{FutureExt as _, StreamExt as _};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::bind::Assumed;
use self::inputs::Inputs;
use self::preempt::Preempting;
pub(crate) use self::recover::lead;
use self::recover::Failures;
use self::write::Done;
use crate::conditions::{Waiting, Writer};
use crate::config::Settings;
use crate::core::Core;
use crate::cycle::{self, Diagnosis, Outcome};
use crate::explain::Explanations;
use crate::framework::{ClusterChange, Profile};
use crate::metrics::Metrics;
use crate::model::PodInfo;
use crate::queue::{Queue, Queued};

/// Writes on their way at once.
const WRITES: usize = 128;
/// Cycles between two looks at what changed.
const CYCLES: usize = 64;

/// Where everything goes that the scheduler has to say.
#[derive(Clone)]
pub(crate) struct Outputs {
    pub(crate) client: Client,
    /// By scheduler name.
    pub(crate) recorders: BTreeMap<String, EventRecorder>,
    pub(crate) metrics: Metrics,
    pub(crate) explanations: Explanations,
}

/// See the module.
struct Driver {
    out: Outputs,
    conditions: Writer,
    lost: CancellationToken,
    core: Core,
    queue: Queue,
    assumed: BTreeMap<Arc<str>, Assumed>,
    preempting: BTreeMap<Arc<str>, Preempting>,
    writes: JoinSet<Done>,
    start: Instant,
    failures: Failures,
}

impl Driver {
    fn new(out: Outputs, settings: &Settings, lost: CancellationToken, failures: Failures) -> Option<Self> {
        let sort = settings.profiles.all().next()?.queue_sort.clone();
        Some(Self {
            conditions: Writer::start(&out.client, &lost),
            out,
            lost,
            core: Core::new(settings, balsa_chance::random()),
            queue: Queue::new(sort, settings.initial_backoff, settings.max_backoff),
            assumed: BTreeMap::new(),
            preempting: BTreeMap::new(),
            writes: JoinSet::new(),
            start: Instant::now(),
            failures,
        })
    }

    /// Schedules until leadership is lost.
    async fn run(&mut self) {
        let lost = self.lost.clone();
        // Each leader lists everything anew. After the fault that has caused an election, a standby's watches may lag: it would give
        // the places of the last bindings twice, or bind a pod to the volume of a deleted claim.
        let inputs = Inputs::start(&self.out.client, &lost);
        tokio::select! {
            () = lost.cancelled() => return,
            () = inputs.synced() => {}
        }
        let mut events = inputs.events();
        loop {
            while let Some(Some(event)) = events.next().now_or_never() {
                self.try_event(event);
            }
            while let Some(done) = self.writes.try_join_next() {
                self.done(done.ok());
            }
            self.expire();
            let more = self.cycles();
            self.out.metrics.lengths(self.queue.lengths());
            if more {
                tokio::task::yield_now().await;
                if lost.is_cancelled() {
                    return;
                }
                continue;
            }
            let timer = self.next_timer().map(|at| self.start + at);
            tokio::select! {
                () = lost.cancelled() => return,
                Some(event) = events.next() => self.try_event(event),
                Some(done) = self.writes.join_next() => self.done(done.ok()),
                () = tokio::time::sleep_until(timer.unwrap_or_else(far)), if timer.is_some() => {}
            }
        }
    }

    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    fn next_timer(&self) -> Option<Duration> {
        // While all writes are taken, nobody would be scheduled anyway.
        let queue = self.queue.next_timer().filter(|_| self.writes.len() < WRITES);
        let waiting = self.assumed.values().filter_map(Assumed::until).min();
        queue.into_iter().chain(waiting).min()
    }

    /// Runs some cycles; returns whether there is more to do at once.
    fn cycles(&mut self) -> bool {
        for _ in 0..CYCLES {
            if self.writes.len() >= WRITES {
                return false;
            }
            let Some(queued) = self.queue.pop(self.now()) else { return false };
            self.try_cycle(queued);
        }
        true
    }

    fn cycle(&mut self, queued: Queued) {
        let began = self.now();
        let pod = queued.pod.clone();
        let Some(profile) = self.core.profiles.of(&pod).cloned() else { return };
        if pod.deleting {
            return;
        }
        let Some(outcome) = self.core.decide(&pod) else { return };
        self.out.metrics.cycle(self.now().saturating_sub(began).as_secs_f64());
        if matches!(outcome, Outcome::Node(_)) {
            self.explain(&queued, &outcome, &profile, began);
        }
        match outcome {
            Outcome::Node(choice) => self.assume(queued, choice.node, &profile, began),
            Outcome::Unschedulable(diagnosis) => self.unschedulable(queued, diagnosis, &profile, began),
        }
    }

    /// Remembers the verdicts of this attempt, and reports them. The wait in the queue belongs to the first one.
    fn explain(&mut self, queued: &Queued, outcome: &Outcome, profile: &Profile, began: Duration) {
        let at = balsa_process::clock::now().as_millisecond();
        let since = if queued.attempts <= 1 { queued.since } else { began };
        let begun = Begun::ago(self.now().saturating_sub(since));
        self.out.explanations.attempt(queued, outcome, &mut self.core.snapshot, profile, at);
        begun.end(|| self.out.explanations.step(&queued.pod));
    }

    /// The pod fits nowhere: makes room for it where that is possible, says why, and lets it wait.
    fn unschedulable(
        &mut self,
        queued: Queued,
        mut diagnosis: Diagnosis,
        profile: &Arc<Profile>,
        began: Duration,
    ) {
        let pod = queued.pod.clone();
        let room = cycle::make_room(&pod, &mut diagnosis, &mut self.core.snapshot, profile);
        let seconds = self.now().saturating_sub(began).as_secs_f64();
        self.out.metrics.attempt("unschedulable", pod.scheduler_name(), seconds);
        if !(profile.post_filters.is_empty() || diagnosis.nodes == 0) {
            self.out.metrics.tried_to_preempt();
        }
        let message = diagnosis.message();
        let plugins = diagnosis.plugins.clone();
        self.explain(&queued, &Outcome::Unschedulable(diagnosis), profile, began);
        tracing::debug!(pod = pod.key(), message, "unschedulable");
        let nominated = match &room {
            Ok(preemption) => Some(preemption.node.to_string()),
            Err(true) => {
                self.core.snapshot.promises.forget(&pod.uid);
                Some(String::new())
            }
            Err(false) => None,
        };
        self.failed(&pod, Waiting { reason: "Unschedulable", message, nominated });
        match room {
            Ok(preemption) => self.preempt(queued, plugins, preemption),
            Err(_) => {
                let now = self.now();
                self.queue.unschedulable(queued, plugins, now);
            }
        }
    }

    /// Says that the pod could not be scheduled: event and condition.
    fn failed(&self, pod: &Arc<PodInfo>, waiting: Waiting) {
        self.record(pod, EventType::Warning, "FailedScheduling", "Scheduling", shortened(&waiting.message));
        self.conditions.write(pod.clone(), waiting);
    }

    fn record(&self, pod: &PodInfo, kind: EventType, reason: &str, action: &str, message: String) {
        if let Some(recorder) = self.out.recorders.get(pod.scheduler_name()) {
            recorder.event_with_action(&pod.reference(), kind, reason, action, message);
        }
    }

    /// Something changed: whoever waits for such a thing is tried again.
    fn changed(&mut self, change: &ClusterChange<'_>) {
        if matches!(change, ClusterChange::PodFreed(..)) {
            self.preempting.values_mut().for_each(|preempting| preempting.changed = true);
        }
        let (core, now) = (&self.core, self.start.elapsed());
        let listens = |plugin: &str| core.profiles.all().any(|profile| profile.listens(plugin, change));
        self.queue.changed(now, listens, |pod, plugin| {
            core.profiles.of(pod).is_some_and(|profile| profile.may_help(pod, plugin, change, &core.snapshot))
        });
    }
}

fn far() -> Instant {
    Instant::now() + Duration::from_secs(3600)
}

/// Events take so many bytes of text.
const NOTE: usize = 1024;

fn shortened(message: &str) -> String {
    if message.len() <= NOTE {
        return message.to_owned();
    }
    let end = (0..=NOTE - 4).rev().find(|end| message.is_char_boundary(*end)).unwrap_or(0);
    format!("{} ...", &message[..end])
}
