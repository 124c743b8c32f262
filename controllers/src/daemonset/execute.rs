//! Looks for and carries out what `plan` decided about a DaemonSet, and runs the controller.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use balsa_client::informer::Change;
use balsa_client::{Cause, Error};
use balsa_process::lock::Mutex;
use k8s_openapi::api::apps::v1::{DaemonSet, DaemonSetStatus};
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use super::plan::{self, Action, Observed, Retry};
use crate::common::{Key, owners, selector};
use crate::runtime::context::cause;
use crate::runtime::pod_control::owners_of;
use crate::runtime::revision_control::{self, Outcome};
use crate::runtime::{Context, Failed, PodControl, Reconciler, Workers, Written, requeue, synced};

const WORKERS: usize = 4;

/// The DaemonSet controller.
pub struct DaemonSets {
    context: Context,
    control: PodControl,
    written: Written,
    /// How long failed pods of a node are left alone, by UID of the set and node.
    retries: Arc<Mutex<BTreeMap<String, BTreeMap<String, Retry>>>>,
}

fn matching(sets: &[Arc<DaemonSet>], labels: Option<&selector::Labels>) -> Vec<Key> {
    sets.iter().filter(|set| selector::adopts(&set.spec.selector, labels)).map(|set| Key::of(&set.metadata)).collect()
}

/// Whether a change of a node can make a difference to which pods it should have: not its heartbeat.
fn concerns_placement(change: &Change<Node>) -> bool {
    let taints = |node: &Node| node.spec.as_ref().and_then(|spec| spec.taints.clone());
    !change.is_same(|old, new| old.metadata.labels == new.metadata.labels && taints(old) == taints(new))
}

impl DaemonSets {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [daemon_sets, pods, nodes, controller_revisions]).await {
            return;
        }
        let controller = Arc::new(Self {
            context: context.clone(),
            control: PodControl::new(&context),
            written: Written::default(),
            retries: Arc::default(),
        });
        let mut workers = Workers::default();
        let (flights, written, retries) =
            (controller.control.flights.clone(), controller.written.clone(), controller.retries.clone());
        workers.feed_own(&context.daemon_sets, move |uid, meta| {
            flights.forget(uid);
            retries.lock().remove(uid);
            written.forget(meta);
        });
        let (flights, sets) = (controller.control.flights.clone(), context.daemon_sets.cache());
        workers.feed(&context.pods, move |change| {
            owners_of(change, "DaemonSet", &flights, |namespace, pod| {
                matching(&sets.by_namespace(namespace), pod.metadata.labels.as_ref())
            })
        });
        let sets = context.daemon_sets.cache();
        workers.feed(&context.nodes, move |change| {
            if !concerns_placement(change) {
                return Vec::new();
            }
            sets.list().iter().map(|set| Key::of(&set.metadata)).collect()
        });
        let sets = context.daemon_sets.cache();
        workers.feed(&context.controller_revisions, move |change| {
            revision_control::owners_of(change, "DaemonSet", |namespace, labels| matching(&sets.by_namespace(namespace), labels))
        });
        workers.run(controller, WORKERS, &context.metrics, &stop).await;
    }

    async fn observe(&self, set: &DaemonSet, now: Timestamp) -> Result<Observed, Error> {
        let uid = set.metadata.uid.as_deref().unwrap_or_default();
        let namespace = set.metadata.namespace.as_deref().unwrap_or_default();
        let wanted = set.spec.selector.clone();
        let (own, creates_in_flight, deletes_in_flight) = self.control.observe(namespace, uid, &wanted, now).await?;
        let mut revisions = self.context.controller_revisions.cache().by_namespace(namespace);
        revisions.retain(|revision| owners::is_own_or_selected(uid, &wanted, &revision.metadata));
        let retries = self.retries.lock().get(uid).cloned().unwrap_or_default();
        let nodes = self.context.nodes.cache().list();
        Ok(Observed { nodes, pods: own, revisions, creates_in_flight, deletes_in_flight, retries })
    }

    async fn act(&self, set: &DaemonSet, action: Action, why: &Cause) -> Result<Outcome, Error> {
        match action {
            Action::Revision(write) => return revision_control::write(&self.context, set, &write, why).await,
            Action::Transfer(transfer) => self.control.transfer(set, transfer, why).await?,
            Action::Create(pods) => self.control.create_all(set, &pods, why).await?,
            Action::Delete { pod, uid } => self.control.delete(set, &pod, &uid, why).await?,
            Action::Note(note) => self.context.note(set, &note),
        }
        Ok(Outcome::Done)
    }

    async fn write_status(&self, set: &DaemonSet, status: DaemonSetStatus, why: &Cause) -> Result<(), Error> {
        self.written.update_status(&self.context.client, &DaemonSet { status: Some(status), ..set.clone() }, why).await
    }
}

impl Reconciler<Failed> for DaemonSets {
    type Key = Key;
    const NAME: &'static str = "daemonset";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Failed> {
        let Some(set) = self.context.daemon_sets.cache().get(&key.namespace, &key.name) else { return Ok(None) };
        if self.written.is_ahead_of([&set.metadata]) {
            return Ok(Some(Duration::from_secs(1)));
        }
        let uid = set.metadata.uid.clone().unwrap_or_default();
        let now = self.context.now();
        let observed = self.observe(&set, now).await?;
        let mut decision = plan::plan(&set, &observed, now);
        let why = cause(Self::NAME, &decision.plan.cause(), &set.metadata);
        let mut failed = None;
        for action in std::mem::take(&mut decision.plan.actions) {
            tracing::debug!(%action);
            let adopts = matches!(&action, Action::Transfer(transfer) if transfer.adopts);
            match self.act(&set, action, &why).await {
                Ok(Outcome::Done) => {}
                Ok(Outcome::Collision) => {
                    let mut status = set.status.clone().unwrap_or_default();
                    status.collision_count = Some(status.collision_count.unwrap_or(0).saturating_add(1));
                    self.write_status(&set, status, &why).await?;
                    return Ok(Some(Duration::ZERO));
                }
                Err(error) if adopts => return Err(error.into()),
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        self.retries.lock().insert(uid, decision.retries);
        if let Some(status) = decision.plan.status {
            self.write_status(&set, status, &why).await?;
        }
        requeue(failed, decision.plan.requeue_after)
    }
}
