//! Counts and writes, and watches the kinds that quotas are about.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use balsa_api::meta::GroupVersionResource;
use balsa_client::informer::{Change, Informer, Scope};
use balsa_client::{DynamicObject, Error};
use balsa_process::lock::Mutex;
use balsa_process::task::JoinSet;
use k8s_openapi::api::core::v1::ResourceQuota;
use tokio_util::sync::CancellationToken;

use super::plan::{self, Kind, Observed};
use super::recounts::Recounts;
use crate::common::{Key, pods};
use crate::runtime::context::cause;
use crate::runtime::{Context, Reconciler, Workers, synced};

/// How often everything is counted even if nothing changed.
const FULL: Duration = Duration::from_secs(300);
/// How long a kind may take to be listed before its quotas are tried again later.
const LISTING: Duration = Duration::from_secs(10);

/// The quota controller.
pub struct ResourceQuotas {
    context: Context,
    watched: Mutex<Watched>,
    recounts: Recounts,
    stop: CancellationToken,
}

/// Kinds other than pods that some quota names.
#[derive(Default)]
struct Watched {
    informers: BTreeMap<Kind, (GroupVersionResource, Informer<DynamicObject>)>,
    feeders: JoinSet<()>,
}

/// Whether the object is new to the informer.
fn is_creation<K>(change: &Change<K>) -> bool {
    change.old.is_none() && change.new.is_some()
}

impl ResourceQuotas {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [resource_quotas, pods]).await {
            return;
        }
        let mut workers = Workers::default();
        let recounts = Recounts::new(workers.queue.clone(), context.resource_quotas.clone());
        let controller = Arc::new(Self {
            context: context.clone(),
            watched: Mutex::default(),
            recounts: recounts.clone(),
            stop: stop.clone(),
        });
        let own = recounts.clone();
        workers.feed(&context.resource_quotas, move |change| {
            let Some(new) = &change.new else { return Vec::new() };
            // What the API server charges is no reason to count; what people want is.
            let counted = new.status.as_ref().is_some_and(|status| status.hard.is_some());
            if counted && change.is_same(|old, new| old.spec == new.spec) {
                return Vec::new();
            }
            let same_spec = change.old.as_ref().is_some_and(|old| old.spec == new.spec);
            vec![own.releasing(new, if same_spec { Vec::new() } else { plan::kinds(new) })]
        });
        let own = recounts.clone();
        workers.feed(&context.pods, move |change| {
            let same = change.is_same(|old, new| {
                pods::is_finished(old) == pods::is_finished(new)
                    && old.metadata.deletion_timestamp == new.metadata.deletion_timestamp
                    && old.metadata.generation == new.metadata.generation
            });
            let namespace = change.object().and_then(|pod| pod.metadata.namespace.clone()).unwrap_or_default();
            // A subscriber that lags hears of a pod's creation and of its end in one change.
            let has_ended = change.new.as_deref().is_some_and(pods::is_finished);
            if same { Vec::new() } else { own.changed(&namespace, &plan::pods(), is_creation(&change) && !has_ended) }
        });
        let (own, pending) = (context.clone(), recounts.clone());
        workers.feed(&context.definitions, move |change| {
            let Some(definition) = change.object() else { return Vec::new() };
            let name = definition.metadata.name.clone().unwrap_or_default();
            let defined = |quota: &ResourceQuota| plan::kinds(quota).into_iter().find(|(group, plural)| name == format!("{plural}.{group}"));
            let quotas = own.resource_quotas.cache().list();
            quotas.iter().filter_map(|quota| Some(pending.releasing(quota, [defined(quota)?]))).collect()
        });
        tokio::select! {
            () = workers.run(controller, 5, &context.metrics, &stop) => {}
            () = recounts.resync_every(FULL) => {}
        }
    }

    /// Where a kind whose objects live in namespaces is served: built in, or by a definition.
    fn resource(&self, (group, plural): &Kind) -> Option<GroupVersionResource> {
        let built_in = balsa_api::kinds::all().iter().find(|known| {
            let names = known.names();
            names.group == group && names.plural == plural && known.namespaced() && known.verbs().contains(&"watch")
        });
        if let Some(kind) = built_in {
            return Some(kind.gvr());
        }
        let definition = self.context.definitions.cache().get("", &format!("{plural}.{group}"))?;
        definition.served.as_ref().filter(|served| served.namespaced).map(|served| served.resource.clone())
    }

    /// The informer of a kind, started when it is first asked for and again where the kind is served elsewhere now.
    fn informer(&self, kind: &Kind) -> Option<Informer<DynamicObject>> {
        let resource = self.resource(kind);
        let mut watched = self.watched.lock();
        match watched.informers.get(kind) {
            Some((of, informer)) if Some(of) == resource.as_ref() => return Some(informer.clone()),
            Some(_) => drop(watched.informers.remove(kind)),
            None => {}
        }
        let resource = resource?;
        let informer = Informer::<DynamicObject>::start_as(self.context.client.clone(), resource.clone(), Scope::all(), self.stop.clone());
        let (mut changes, recounts, own) = (informer.subscribe(), self.recounts.clone(), kind.clone());
        let context = self.context.clone();
        while watched.feeders.try_join_next().is_some() {}
        watched.feeders.spawn(async move {
            while let Some(change) = changes.recv().await {
                let usage = |object: &DynamicObject| balsa_api::quota::usage(&own.0, &own.1, &object.value, context.now());
                // The scope of a claim depends on more than its usage.
                if own.1 != "persistentvolumeclaims" && change.is_same(|old, new| usage(old) == usage(new)) {
                    continue;
                }
                let namespace = change.object().and_then(|object| object.metadata.namespace.clone()).unwrap_or_default();
                // An update that is merged into the creation may have lowered the usage.
                let is_only_created = is_creation(&change) && !change.merged;
                recounts.changed(&namespace, &own, is_only_created).into_iter().for_each(|key| recounts.queue.add(key));
            }
        });
        watched.informers.insert(kind.clone(), (resource, informer.clone()));
        Some(informer)
    }

    /// What there is; `None`: some kind could not be listed in time.
    async fn observe(&self, quota: &ResourceQuota, namespace: &str) -> Option<Observed> {
        let mut observed = Observed { now: self.context.now(), ..Observed::default() };
        for kind in plan::kinds(quota) {
            let objects = if kind.0.is_empty() && kind.1 == "pods" {
                let pods = self.context.pods.cache().by_namespace(namespace);
                pods.iter().filter_map(|pod| serde_json::to_value(&**pod).ok()).collect()
            } else {
                let Some(informer) = self.informer(&kind) else { continue };
                tokio::time::timeout(LISTING, informer.synced()).await.ok()?;
                informer.cache().by_namespace(namespace).iter().map(|object| object.value.clone()).collect()
            };
            observed.objects.insert(kind, objects);
        }
        Some(observed)
    }

    /// Returns a delay if the count has to be retried.
    async fn recount(&self, key: &Key, released: &BTreeSet<Kind>) -> Result<Option<Duration>, Error> {
        // The cached quota may lack a charge and so look correct.
        let mut quota: ResourceQuota = self.context.client.get(&key.namespace, &key.name).await?;
        let Some(mut observed) = self.observe(&quota, &key.namespace).await else { return Ok(Some(LISTING)) };
        observed.keep_charges = plan::kinds(&quota).into_iter().filter(|kind| !released.contains(kind)).collect();
        let plan = plan::plan(&quota, &observed);
        if let Some(status) = plan.status.clone() {
            let why = cause(Self::NAME, &plan.cause(), &quota.metadata);
            quota.status = Some(status);
            self.context.client.update_status(&quota, &why).await?;
        }
        Ok(None)
    }
}

impl Reconciler for ResourceQuotas {
    type Key = Key;
    const NAME: &'static str = "resourcequota";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Error> {
        let released = self.recounts.take(key);
        match self.recount(key, &released).await {
            Ok(None) => Ok(None),
            Err(error) if error.is_not_found() => Ok(None),
            retry => {
                self.recounts.release(key, released);
                retry
            }
        }
    }
}
