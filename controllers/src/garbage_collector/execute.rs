//! Carries out what `plan` decides about the objects to look at.
//!
//! An object is taken as the graph shows it, and one write settles it. Where the write's preconditions do not hold, the
//! graph lagged behind: then the apiserver is asked how the object is now.

use std::sync::Arc;
use std::time::Duration;

use balsa_client::{Cause, DeleteOptions, Error, Patch};
use balsa_process::task;
use futures::future::try_join_all;
use tokio_util::sync::CancellationToken;

use super::custom;
use super::feed::{Feed, PATIENCE};
use super::graph::{Look, Vertex};
use super::observe;
use super::owners::Owners;
use super::plan::{self, Action};
use crate::runtime::{Context, Reconciler, Workers};

/// As in Kubernetes.
const WORKERS: usize = 20;

/// After so long it is looked again whether all kinds are known.
const STILL_LEARNING: Duration = Duration::from_secs(2);

impl std::fmt::Display for Look {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Collect(uid) => write!(f, "collect {uid}"),
            Self::Orphan(uid) => write!(f, "orphan {uid}"),
        }
    }
}

/// The garbage collector.
pub struct GarbageCollector {
    context: Context,
    feed: Feed,
    owners: Owners,
}

impl GarbageCollector {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        let workers: Workers<Look> = Workers::default();
        let feed = Feed { queue: workers.queue.clone(), ..Feed::default() };
        let _built_in = feed.begin(&context, &stop);
        let custom = custom::follow(context.clone(), feed.clone(), stop.clone(), feed.learning.token());
        let _custom = tokio_util::task::AbortOnDropHandle::new(task::spawn(custom));
        feed.learning.close();
        // Who waits for its dependents must not go before all of them are known.
        tokio::select! {
            () = stop.cancelled() => return,
            () = feed.learning.wait() => {}
            () = tokio::time::sleep(PATIENCE) => {}
        }
        let owners = Owners {
            client: context.client.clone(),
            graph: feed.graph.clone(),
            definitions: context.definitions.cache(),
            open: Arc::default(),
        };
        let open = owners.open.clone();
        let controller = Arc::new(Self { context: context.clone(), feed, owners });
        workers.run(controller, WORKERS, &context.metrics, &stop).await;
        // A question that nobody waits for any more would keep itself, and the graph, for good.
        open.lock().clear();
    }

    async fn act(&self, action: Action, why: &Cause) -> Result<(), Error> {
        let client = &self.context.client;
        let result = match action {
            Action::Delete { resource, namespace, name, uid, resource_version, propagation } => {
                let options = DeleteOptions {
                    propagation: Some(propagation.to_owned()),
                    uid: Some(uid),
                    resource_version: Some(resource_version),
                    ..DeleteOptions::default()
                };
                client.delete_raw(&resource, &namespace, &name, options, why).await.map(|_| ())
            }
            Action::Patch { resource, namespace, name, patch, .. } => {
                client.patch_raw(&resource, &namespace, &name, "", Patch::Merge(patch), why).await.map(|_| ())
            }
            Action::Look { uid, after, .. } => {
                self.feed.queue.add_after(Look::Collect(uid), after);
                Ok(())
            }
            Action::Note { about, note } => {
                self.context.note_reference(&about, &note);
                Ok(())
            }
        };
        match result {
            Err(error) if observe::is_gone(&error) => Ok(()),
            other => other,
        }
    }

    async fn decide(&self, object: Vertex) -> Result<Option<Duration>, Error> {
        let observed = observe::observe(&self.owners, object).await?;
        let plan = plan::collect(&observed);
        let why = because(plan.cause(), &observed.object);
        for action in plan.actions {
            tracing::debug!(controller = Self::NAME, %action, because = why.text);
            self.act(action, &why).await?;
        }
        Ok(plan.requeue_after)
    }

    async fn collect(&self, uid: &str) -> Result<Option<Duration>, Error> {
        let Some(known) = self.feed.graph.lock().get(uid).cloned() else { return Ok(None) };
        match self.decide(known.clone()).await {
            Err(error) if error.is_conflict() => match observe::live(&self.context.client, &known).await? {
                Some(now) => self.decide(now).await,
                None => Ok(None),
            },
            other => other,
        }
    }

    /// Carries out what `wanted` says of an object.
    async fn change(&self, known: &Vertex, wanted: impl Fn(&Vertex) -> Option<Action>, why: &Cause) -> Result<(), Error> {
        let Some(action) = wanted(known) else { return Ok(()) };
        match self.act(action, why).await {
            Err(error) if error.is_conflict() => {}
            other => return other,
        }
        let now = observe::live(&self.context.client, known).await?;
        match now.as_ref().and_then(wanted) {
            Some(action) => self.act(action, why).await,
            None => Ok(()),
        }
    }

    /// Sets the dependents of an orphaning owner free. The owner itself goes when the graph has heard that they are: then it
    /// has also heard of those that came before, and none is left behind to be taken for garbage.
    async fn orphan(&self, uid: &str) -> Result<Option<Duration>, Error> {
        let (owner, dependents) = {
            let graph = self.feed.graph.lock();
            let Some(owner) = graph.get(uid).filter(|owner| owner.is_orphaning()) else { return Ok(None) };
            (owner.clone(), graph.dependents(uid).cloned().collect::<Vec<_>>())
        };
        if !self.feed.learning.is_empty() {
            // There may be dependents among them, which would be taken for garbage once their owner is gone.
            tracing::info!(resource = %owner.served.resource, name = owner.name, "postponing garbage collection of dependents: not all resources are synced");
            return Ok(Some(STILL_LEARNING));
        }
        let why = because(format!("orphaning the dependents of {} {}", owner.served.resource, owner.name), &owner);
        if dependents.is_empty() {
            self.change(&owner, plan::release, &why).await?;
        }
        for some in dependents.chunks(WORKERS) {
            try_join_all(some.iter().map(|dependent| self.change(dependent, |now| plan::free(now, uid), &why))).await?;
        }
        Ok(None)
    }
}

fn because(text: String, seen: &Vertex) -> Cause {
    let text = format!("{}: {text}", GarbageCollector::NAME);
    Cause { text, revisions: seen.version.parse().into_iter().collect() }
}

impl Reconciler for GarbageCollector {
    type Key = Look;
    const NAME: &'static str = "garbage-collector";

    async fn reconcile(&self, look: &Look) -> Result<Option<Duration>, Error> {
        match look {
            Look::Collect(uid) => self.collect(uid).await,
            Look::Orphan(uid) => self.orphan(uid).await,
        }
    }
}
