//! Carries out what `plan` decided about a Job, and runs the controller.

use std::sync::Arc;
use std::time::Duration;

use balsa_client::{Cause, Error, Patch};
use balsa_process::planted;
use k8s_openapi::api::batch::v1::{Job, JobStatus};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::observe::{Memories, observe};
use super::plan::{self, Action, Observed};
use super::{TRACKING, conditions};
use crate::common::{Key, Plan, pods, selector};
use crate::runtime::context::cause;
use crate::runtime::pod_control::owners_of;
use crate::runtime::{Context, Failed, PodControl, Reconciler, Workers, Written, requeue, synced};

const WORKERS: usize = 8;

/// How much younger than our start a Job must be to be certain that nobody else has worked on it.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_secs(60);

/// The strategic patch that takes the finalizer off the pod of this UID.
pub fn untrack_patch(uid: &str) -> Value {
    json!({"metadata": {"uid": uid, "$deleteFromPrimitiveList/finalizers": [TRACKING]}})
}

/// The Job controller.
pub struct Jobs {
    context: Context,
    control: PodControl,
    memories: Memories,
    written: Written,
    predecessors: Timestamp,
}

impl Jobs {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [jobs, pods]).await {
            return;
        }
        let controller = Arc::new(Self {
            context: context.clone(),
            control: PodControl::new(&context),
            memories: Memories::default(),
            written: Written::default(),
            predecessors: context.now().saturating_add(CLOCK_SKEW).unwrap_or(Timestamp::MAX),
        });
        let mut workers = Workers::default();
        let (flights, written, memories) =
            (controller.control.flights.clone(), controller.written.clone(), controller.memories.clone());
        workers.feed_own(&context.jobs, move |uid, meta| {
            flights.forget(uid);
            memories.forget(uid);
            written.forget(meta);
        });
        let (flights, jobs) = (controller.control.flights.clone(), context.jobs.cache());
        workers.feed(&context.pods, move |change| {
            owners_of(change, "Job", &flights, |namespace, pod| {
                let wants = |job: &Arc<Job>| {
                    let wanted = job.spec.as_ref().and_then(|spec| spec.selector.as_ref());
                    wanted.is_some_and(|wanted| {
                        selector::adopts(wanted, pod.metadata.labels.as_ref())
                    })
                };
                jobs.by_namespace(namespace).iter().filter(|job| wants(job)).map(|job| Key::of(&job.metadata)).collect()
            })
        });
        workers.run(controller, WORKERS, &context.metrics, &stop).await;
    }

    async fn untrack(&self, job: &Job, pod: &str, uid: &str, why: &Cause) -> Result<(), Error> {
        let namespace = job.metadata.namespace.as_deref().unwrap_or_default();
        self.control.patch(namespace, pod, Patch::Strategic(untrack_patch(uid)), why).await?;
        let owner = job.metadata.uid.as_deref().unwrap_or_default();
        self.memories.change(owner, |memory| {
            memory.released.insert(uid.to_owned());
        });
        Ok(())
    }

    async fn act(&self, job: &Job, action: Action, why: &Cause) -> Result<(), Error> {
        match action {
            Action::Transfer(transfer) => self.control.transfer(job, transfer, why).await,
            Action::Untrack { pod, uid } => self.untrack(job, &pod, &uid, why).await,
            Action::Create { pods } => self.control.create_all(job, &pods, why).await,
            Action::Delete { pod, uid, untrack } => {
                if untrack {
                    self.untrack(job, &pod, &uid, why).await?;
                }
                self.control.delete(job, &pod, &uid, why).await
            }
            Action::Note(note) => {
                self.context.note(job, &note);
                Ok(())
            }
        }
    }

    /// What is independent of each other goes out together.
    async fn act_all(&self, job: &Job, actions: Vec<Action>, why: &Cause) -> Option<Error> {
        const AT_ONCE: usize = 16;
        let mut failed = None;
        let mut actions = actions.into_iter().peekable();
        while actions.peek().is_some() {
            let batch: Vec<Action> = actions.by_ref().take(AT_ONCE).collect();
            let acts = batch.into_iter().map(|action| {
                tracing::debug!(%action);
                self.act(job, action, why)
            });
            failed = futures::future::join_all(acts).await.into_iter().fold(failed, |first, done| first.or(done.err()));
        }
        failed
    }

    async fn write_status(&self, job: &Job, status: JobStatus, why: &Cause) -> Result<(), Error> {
        self.written.update_status(&self.context.client, &Job { status: Some(status), ..job.clone() }, why).await
    }
}

/// Of a planted bug: Kubernetes counted a pod without waiting for its event.
fn requeue_after_untracking(plan: &mut Plan<Action, JobStatus>) {
    if plan.actions.iter().any(|action| matches!(action, Action::Untrack { .. })) {
        plan.requeue_within(Duration::from_millis(1));
    }
}

impl Jobs {
    /// Of a planted bug: Kubernetes removed the finalizers in the round that listed the pods.
    async fn untrack_listed(&self, job: &Job, status: &JobStatus, observed: &Observed, why: &Cause) -> Result<(), Error> {
        for uid in status.uncounted_terminated_pods.iter().flat_map(|listed| listed.succeeded.iter().flatten()) {
            if let Some(pod) = observed.pods.iter().find(|pod| pods::uid(pod) == uid) {
                self.untrack(job, pods::name(pod), uid, why).await?;
            }
        }
        Ok(())
    }
}

impl Reconciler<Failed> for Jobs {
    type Key = Key;
    const NAME: &'static str = "job";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Failed> {
        let Some(job) = self.context.jobs.cache().get(&key.namespace, &key.name) else { return Ok(None) };
        let uid = job.metadata.uid.as_deref().unwrap_or_default();
        if conditions::is_finished(&job) || plan::is_managed_elsewhere(&job) {
            self.memories.forget(uid);
            self.control.flights.forget(uid);
            return Ok(None);
        }
        let is_cache_behind = self.written.is_ahead_of([&job.metadata]);
        planted!(JobMissesOwnWrite, let is_cache_behind = false);
        if is_cache_behind {
            return Ok(Some(Duration::from_secs(1)));
        }
        let now = self.context.now();
        let Some(observed) = observe(&self.control, &self.memories, &job, self.predecessors, now).await? else {
            return Ok(Some(Duration::from_millis(200)));
        };
        let mut decision = plan::plan(&job, &observed, now);
        let why = cause(Self::NAME, &decision.plan.cause(), &job.metadata);
        planted!(JobCountsPodTwice, requeue_after_untracking(&mut decision.plan));
        let adopts = |action: &mut Action| matches!(action, Action::Transfer(transfer) if transfer.adopts);
        for adoption in Vec::from_iter(decision.plan.actions.extract_if(.., adopts)) {
            self.act(&job, adoption, &why).await?;
        }
        let failed = self.act_all(&job, std::mem::take(&mut decision.plan.actions), &why).await;
        if failed.is_some() {
            // The status tells what is, not what was tried.
            if let Some(observed) = observe(&self.control, &self.memories, &job, self.predecessors, now).await? {
                decision = plan::plan(&job, &Observed { hold: true, ..observed }, now);
            }
        }
        if let Some(status) = decision.plan.status {
            self.write_status(&job, status.clone(), &why).await?;
            planted!(JobMissesOwnWrite, self.untrack_listed(&job, &status, &observed, &why).await?);
            self.memories.change(uid, |memory| memory.backoff = decision.backoff);
            for note in &decision.notes {
                self.context.note(&*job, note);
            }
        }
        requeue(failed, decision.plan.requeue_after)
    }
}
