//! Feeds the graph with the metadata of every object of every kind.
//!
//! Kinds that other controllers follow are heard of through their informers. So the ReplicaSet controller knows of a
//! ReplicaSet's end before we delete its pods, and does not replace them; and nothing is watched or kept twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use balsa_api::meta::GroupVersionResource;
use balsa_client::informer::{Change, Informer, Scope};
use balsa_client::workqueue::WorkQueue;
use balsa_client::{Decode, Error, Identity, Object, resource_of};
use balsa_process::lock::Mutex;
use balsa_process::task::JoinSet;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::graph::{Graph, Look, Vertex};
use crate::runtime::Context;
use crate::runtime::definitions::{self, Definition, Served};

/// So long work that needs every kind waits for one that cannot be followed (whose conversion is out of order, say). As
/// Kubernetes, which then goes on without it: one kind that is broken must not hold all others up for good.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// An object of which only the metadata is kept.
#[derive(Debug, Clone)]
pub struct Metadata(pub ObjectMeta);

#[derive(Deserialize)]
struct Envelope {
    metadata: ObjectMeta,
}

impl Decode for Metadata {
    fn decode(body: &[u8]) -> Result<Self, Error> {
        let lean = balsa_api::decode::lean::without_managed_fields(body);
        let envelope: Envelope = serde_json::from_slice(&lean).map_err(|error| Error::Decode(error.to_string()))?;
        let mut metadata = envelope.metadata;
        metadata.annotations = None;
        metadata.labels = None;
        Ok(Self(metadata))
    }

    fn identity(&self) -> Identity<'_> {
        (&self.0).into()
    }
}

/// What an informer keeps whole metadata of: the graph asks for owners and finalizers.
pub trait Described: Decode {
    /// The object's metadata.
    fn meta(&self) -> &ObjectMeta;
}

impl<K: Object> Described for K {
    fn meta(&self) -> &ObjectMeta {
        self.metadata()
    }
}

impl Described for Metadata {
    fn meta(&self) -> &ObjectMeta {
        &self.0
    }
}

impl Described for Definition {
    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }
}

/// Every built-in resource that can be watched and deleted. Events live by their own clock.
pub fn resources() -> Vec<Arc<Served>> {
    let all = balsa_api::kinds::all();
    let versions = |group: &str, plural: &str| -> Vec<String> {
        let same = all.iter().map(|kind| kind.names()).filter(|names| names.group == group && names.plural == plural);
        same.map(|names| names.version.to_owned()).collect()
    };
    all.iter()
        .filter(|kind| ["list", "watch", "delete"].iter().all(|verb| kind.verbs().contains(verb)))
        .filter(|kind| kind.names().plural != "events")
        // The same objects as those of v2.
        .filter(|kind| (kind.names().group, kind.names().version) != ("autoscaling", "v1"))
        .map(|kind| {
            let names = kind.names();
            let versions = versions(names.group, names.plural);
            Arc::new(Served { resource: kind.gvr(), kind: names.kind.to_owned(), versions, namespaced: kind.namespaced() })
        })
        .collect()
}

/// Takes a change into the graph: what deserves a look after it.
pub fn looks<K: Described>(graph: &mut Graph, served: &Arc<Served>, change: &Change<K>) -> BTreeSet<Look> {
    let mut looks = BTreeSet::new();
    let uid = |object: &Arc<K>| object.meta().uid.clone().unwrap_or_default();
    if let Some(old) = &change.old
        && change.new.as_ref().is_none_or(|new| uid(new) != uid(old))
    {
        looks.extend(graph.remove(&uid(old)));
    }
    if let Some(new) = &change.new {
        looks.extend(graph.upsert(Vertex::new(served, new.meta())));
    }
    looks
}

/// The way into the graph. Clones share it.
#[derive(Clone, Default)]
pub struct Feed {
    /// Who names whom as owner.
    pub graph: Arc<Mutex<Graph>>,
    /// What deserves a look.
    pub queue: WorkQueue<Look>,
    /// One token for each kind of which the graph does not know yet what there is, and for which it is still worth waiting.
    pub learning: TaskTracker,
}

impl Feed {
    /// Looked at under the lock: nothing is learnt after a resource was given up.
    fn take<K: Described>(&self, served: &Arc<Served>, change: &Change<K>, given_up: &CancellationToken) -> BTreeSet<Look> {
        let mut graph = self.graph.lock();
        if given_up.is_cancelled() { BTreeSet::new() } else { looks(&mut graph, served, change) }
    }

    /// Takes in what an informer has, and then what changes, until it ends or `given_up`. Whoever wants it to go on holds
    /// the informer.
    pub async fn follow<K: Described>(
        self,
        informer: Informer<K>,
        served: Arc<Served>,
        given_up: CancellationToken,
        learning: TaskTrackerToken,
    ) {
        let mut learning = Some(learning);
        let known = async {
            if tokio::time::timeout(PATIENCE, informer.synced()).await.is_err() {
                tracing::warn!(resource = %served.resource, "cannot watch resource; garbage collection continues without it");
                drop(learning.take());
                informer.synced().await;
            }
        };
        tokio::select! {
            () = given_up.cancelled() => return,
            () = known => {}
        }
        let mut changes = informer.subscribe();
        drop(informer);
        let mut next = changes.try_recv();
        loop {
            // All that is known goes into the graph before anybody looks: of two objects, the one that changed last may be
            // told of first.
            let mut looks = BTreeSet::new();
            while let Some(change) = next {
                looks.append(&mut self.take(&served, &change, &given_up));
                next = changes.try_recv();
            }
            looks.into_iter().for_each(|look| self.queue.add(look));
            drop(learning.take());
            next = changes.recv().await;
            if next.is_none() {
                return;
            }
        }
    }

    /// Follows everything that is built in, for as long as what it returns is held.
    pub fn begin(&self, context: &Context, stop: &CancellationToken) -> Following {
        let rest = resources().into_iter().map(|served| (served.resource.clone(), served)).collect();
        let mut beginning = Beginning { feed: self.clone(), rest, tasks: JoinSet::new() };
        beginning.share(context);
        let mut own = Vec::new();
        for served in std::mem::take(&mut beginning.rest).into_values() {
            let informer: Informer<Metadata> =
                Informer::start_as(context.client.clone(), served.resource.clone(), Scope::all(), stop.clone());
            own.push(informer.clone());
            beginning.spawn(informer, served);
        }
        Following { _own: own, _tasks: beginning.tasks }
    }
}

/// Who feeds the graph with what is built in. Dropping it ends them.
pub struct Following {
    _own: Vec<Informer<Metadata>>,
    _tasks: JoinSet<()>,
}

struct Beginning {
    feed: Feed,
    /// What nobody follows yet.
    rest: BTreeMap<GroupVersionResource, Arc<Served>>,
    tasks: JoinSet<()>,
}

impl Beginning {
    fn spawn<K: Described>(&mut self, informer: Informer<K>, served: Arc<Served>) {
        let (feed, learning) = (self.feed.clone(), self.feed.learning.token());
        self.tasks.spawn(feed.follow(informer, served, CancellationToken::new(), learning));
    }

    fn at<K: Described>(&mut self, resource: &GroupVersionResource, informer: &Informer<K>) {
        if let Some(served) = self.rest.remove(resource) {
            self.spawn(informer.clone(), served);
        }
    }

    fn of<K: Object>(&mut self, informer: &Informer<K>) {
        self.at(&resource_of::<K>(), informer);
    }

    /// Those that follow all objects of their kind.
    fn share(&mut self, context: &Context) {
        self.of(&context.pods);
        self.of(&context.nodes);
        self.of(&context.replica_sets);
        self.of(&context.replication_controllers);
        self.of(&context.deployments);
        self.of(&context.jobs);
        self.of(&context.cron_jobs);
        self.of(&context.stateful_sets);
        self.of(&context.daemon_sets);
        self.of(&context.controller_revisions);
        self.of(&context.volume_claims);
        self.of(&context.volumes);
        self.of(&context.storage_classes);
        self.of(&context.csi_nodes);
        self.of(&context.csi_drivers);
        self.of(&context.volume_attachments);
        self.of(&context.namespaces);
        self.of(&context.cluster_roles);
        self.of(&context.services);
        self.of(&context.endpoints);
        self.of(&context.endpoint_slices);
        self.of(&context.resource_quotas);
        self.of(&context.disruption_budgets);
        self.of(&context.autoscalers);
        self.of(&context.signing_requests);
        self.at(&definitions::resource(), &context.definitions);
    }
}

#[cfg(test)]
mod tests {
    use balsa_client::ApiError;
    use balsa_client_fake::FakeApi;
    use k8s_openapi::api::core::v1::LimitRange;
    use serde_json::json;
    use tokio::time::Instant;

    use super::*;
    use crate::cluster_tests::typed;

    #[tokio::test(start_paused = true)]
    async fn a_kind_that_is_broken_holds_nobody_up_for_good() {
        let api = FakeApi::start().await;
        api.put::<LimitRange>(&typed(json!({"metadata": {"name": "one", "namespace": "default"}})));
        api.fail("WATCH limitranges", u32::MAX, ApiError::unavailable("its conversion is out of order"));
        let served = resources().into_iter().find(|served| served.kind == "LimitRange").expect("it is built in");
        let informer: Informer<Metadata> =
            Informer::start_as(api.client("test"), served.resource.clone(), Scope::all(), CancellationToken::new());
        let (feed, start) = (Feed::default(), Instant::now());
        let following = feed.clone().follow(informer.clone(), served, CancellationToken::new(), feed.learning.token());
        let _following = tokio_util::task::AbortOnDropHandle::new(tokio::spawn(following));
        feed.learning.close();
        feed.learning.wait().await;
        assert!(start.elapsed() >= PATIENCE && !informer.is_synced());
        // It is followed all the same once it is mended.
        tokio::time::resume();
        api.calm();
        api.until("it is known", |_| (feed.graph.lock().len() == 1).then_some(())).await;
    }
}
