//! Carries out what `plan` decided about a StatefulSet, and runs the controller.

use std::sync::Arc;
use std::time::Duration;

use balsa_client::{Cause, DeleteOptions, Error, Optional as _, Patch};
use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetStatus};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use tokio_util::sync::CancellationToken;

use super::observe::observe;
use super::plan::{self, Action};
use crate::common::owners::Transfer;
use crate::common::{Key, Note, pods, selector};
use crate::runtime::context::cause;
use crate::runtime::pod_control::owners_of;
use crate::runtime::revision_control::{self, Outcome};
use crate::runtime::{Context, Failed, PodControl, Reconciler, Workers, Written, requeue, synced};

const WORKERS: usize = 8;

/// Writes for one parallel set that are under way at a time.
const AT_ONCE: usize = 16;

/// The StatefulSet controller.
pub struct StatefulSets {
    context: Context,
    control: PodControl,
    written: Written,
}

/// Sets of a namespace that may want an object of nobody's with these labels.
fn matching(sets: &[Arc<StatefulSet>], labels: Option<&selector::Labels>) -> Vec<Key> {
    sets.iter().filter(|set| selector::adopts(&set.spec.selector, labels)).map(|set| Key::of(&set.metadata)).collect()
}

impl StatefulSets {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [stateful_sets, pods, controller_revisions, volume_claims]).await {
            return;
        }
        let controller =
            Arc::new(Self { context: context.clone(), control: PodControl::new(&context), written: Written::default() });
        let mut workers = Workers::default();
        let (flights, written) = (controller.control.flights.clone(), controller.written.clone());
        workers.feed_own(&context.stateful_sets, move |uid, meta| {
            flights.forget(uid);
            written.forget(meta);
        });
        let (flights, sets) = (controller.control.flights.clone(), context.stateful_sets.cache());
        workers.feed(&context.pods, move |change| {
            owners_of(change, "StatefulSet", &flights, |namespace, pod| {
                matching(&sets.by_namespace(namespace), pod.metadata.labels.as_ref())
            })
        });
        let sets = context.stateful_sets.cache();
        workers.feed(&context.controller_revisions, move |change| {
            revision_control::owners_of(change, "StatefulSet", |namespace, labels| matching(&sets.by_namespace(namespace), labels))
        });
        // A claim that is gone lets the pod of its ordinal be made.
        let sets = context.stateful_sets.cache();
        workers.feed(&context.volume_claims, move |change| {
            let Some(claim) = change.object() else { return Vec::new() };
            let namespace = claim.metadata.namespace.as_deref().unwrap_or_default();
            matching(&sets.by_namespace(namespace), claim.metadata.labels.as_ref())
        });
        workers.run(controller, WORKERS, &context.metrics, &stop).await;
    }

    /// Tells how a write about a pod went, in the original's words.
    fn tell(&self, set: &StatefulSet, verb: &str, what: &str, done: &Result<(), Error>) {
        self.tell_with_ending(set, verb, what, "successful", done);
    }

    /// `end` is the last word after a success, which differs for claims.
    fn tell_with_ending(&self, set: &StatefulSet, verb: &str, what: &str, end: &str, done: &Result<(), Error>) {
        let name = set.metadata.name.as_deref().unwrap_or_default();
        let note = match done {
            Ok(()) => Note::normal(&format!("Successful{verb}"), format!("{verb} {what} in StatefulSet {name} {end}")),
            Err(error) => {
                let text = format!("{verb} {what} in StatefulSet {name} failed error: {error}");
                Note::warning(&format!("Failed{verb}"), text)
            }
        };
        self.context.note(set, &note);
    }

    async fn create_claims(&self, set: &StatefulSet, pod: &str, claims: Vec<PersistentVolumeClaim>, why: &Cause) -> Result<(), Error> {
        let namespace = set.metadata.namespace.as_deref().unwrap_or_default();
        for claim in claims {
            let name = claim.metadata.name.as_deref().unwrap_or_default();
            let done = match self.context.client.create(namespace, &claim, why).await {
                Err(error) if error.is_already_exists() => continue,
                done => done.map(|_| ()),
            };
            let what = match done {
                Ok(()) => format!("Claim {name} Pod {pod}"),
                Err(_) => format!("Claim {name} for Pod {pod}"),
            };
            self.tell_with_ending(set, "Create", &what, "success", &done);
            done?;
        }
        Ok(())
    }

    async fn create(&self, set: &StatefulSet, pod: &Pod, why: &Cause) -> Result<(), Error> {
        let namespace = set.metadata.namespace.as_deref().unwrap_or_default();
        let uid = set.metadata.uid.as_deref().unwrap_or_default();
        let done = match self.context.client.create(namespace, pod, why).await {
            Ok(created) => {
                self.control.flights.created(uid, &created.metadata, self.context.now());
                Ok(())
            }
            // The namespace controller removes us in a moment.
            Err(error) if error.is_namespace_terminating() => return Ok(()),
            // Of a predecessor that is going, or of somebody else: its end will be seen.
            Err(error) if error.is_already_exists() => return Err(error),
            Err(error) => Err(error),
        };
        self.tell(set, "Create", &format!("Pod {}", pods::name(pod)), &done);
        done
    }

    async fn delete(&self, set: &StatefulSet, pod: &str, pod_uid: &str, why: &Cause) -> Result<(), Error> {
        let namespace = set.metadata.namespace.as_deref().unwrap_or_default();
        let options = DeleteOptions { uid: Some(pod_uid.to_owned()), ..DeleteOptions::default() };
        let done = self.context.client.delete::<Pod>(namespace, pod, options, why).await.optional().map(drop);
        if done.is_ok() {
            self.control.flights.deleted(set.metadata.uid.as_deref().unwrap_or_default(), pod_uid, self.context.now());
        }
        self.tell(set, "Delete", &format!("Pod {pod}"), &done);
        done
    }

    async fn act(&self, set: &StatefulSet, action: Action, why: &Cause) -> Result<Outcome, Error> {
        let namespace = set.metadata.namespace.as_deref().unwrap_or_default();
        match action {
            Action::Revision(write) => return revision_control::write(&self.context, set, &write, why).await,
            Action::Transfer(transfer) => self.control.transfer(set, transfer, why).await?,
            Action::CreateClaims { pod, claims } => self.create_claims(set, &pod, claims, why).await?,
            Action::OwnClaim { claim, patch } => {
                self.context.client.patch::<PersistentVolumeClaim>(namespace, &claim, "", Patch::Merge(patch), why).await.optional()?;
            }
            Action::Create(pod) => self.create(set, &pod, why).await?,
            Action::Update { pod, patch } => {
                let done = self.control.patch(namespace, &pod, Patch::Merge(patch), why).await;
                self.tell(set, "Update", &format!("Pod {pod}"), &done);
                done?;
            }
            Action::Delete { pod, uid } => self.delete(set, &pod, &uid, why).await?,
            Action::Note(note) => self.context.note(set, &note),
        }
        Ok(Outcome::Done)
    }

    /// In order until one fails; what concerns the pods of a parallel set goes out together.
    async fn act_all(&self, set: &StatefulSet, actions: Vec<Action>, why: &Cause) -> Result<Outcome, Error> {
        let parallel = plan::is_parallel(&set.spec);
        let mut actions = actions.into_iter().peekable();
        while let Some(first) = actions.next() {
            let mut batch = vec![first];
            let alone = |action: &Action| {
                matches!(action, Action::Revision(_) | Action::Transfer(Transfer { adopts: true, .. }) | Action::CreateClaims { .. })
            };
            while parallel && batch.len() < AT_ONCE && !alone(&batch[0]) {
                match actions.next_if(|action| !alone(action)) {
                    Some(action) => batch.push(action),
                    None => break,
                }
            }
            let acts = batch.into_iter().map(|action| {
                tracing::debug!(%action);
                self.act(set, action, why)
            });
            for outcome in futures::future::join_all(acts).await {
                if outcome? == Outcome::Collision {
                    return Ok(Outcome::Collision);
                }
            }
        }
        Ok(Outcome::Done)
    }

    async fn write_status(&self, set: &StatefulSet, status: StatefulSetStatus, why: &Cause) -> Result<(), Error> {
        self.written.update_status(&self.context.client, &StatefulSet { status: Some(status), ..set.clone() }, why).await
    }
}

impl Reconciler<Failed> for StatefulSets {
    type Key = Key;
    const NAME: &'static str = "statefulset";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Failed> {
        let Some(set) = self.context.stateful_sets.cache().get(&key.namespace, &key.name) else { return Ok(None) };
        if self.written.is_ahead_of([&set.metadata]) {
            return Ok(Some(Duration::from_secs(1)));
        }
        let now = self.context.now();
        let observed = observe(&self.control, &set, now).await?;
        let mut plan = plan::plan(&set, &observed, now);
        let why = cause(Self::NAME, &plan.cause(), &set.metadata);
        let done = self.act_all(&set, std::mem::take(&mut plan.actions), &why).await;
        if let Ok(Outcome::Collision) = done {
            let mut status = set.status.clone().unwrap_or_default();
            status.collision_count = Some(status.collision_count.unwrap_or(0).saturating_add(1));
            self.write_status(&set, status, &why).await?;
            return Ok(Some(Duration::ZERO));
        }
        if let Some(status) = plan.status {
            self.write_status(&set, status, &why).await?;
        }
        requeue(done.err(), plan.requeue_after)
    }
}
