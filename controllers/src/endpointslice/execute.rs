//! Writes the slices that `plan` decided on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use balsa_client::informer::Change;
use balsa_client::{Cause, DeleteOptions, Error};
use balsa_process::lock::Mutex;
use balsa_process::planted;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use tokio_util::sync::CancellationToken;

use super::{observe, plan};
use crate::common::endpoints::{SERVICE_NAME, SliceAction};
use crate::common::{Key, pods, trigger};
use crate::runtime::context::cause;
use crate::runtime::{Context, Flights, Reconciler, Workers, synced};

/// Services that are worked on at a time.
const WORKERS: usize = 5;
/// How soon a Service is looked at again whose new slices the cache does not show yet.
const SOON: Duration = Duration::from_millis(50);

/// The controller of EndpointSlices.
pub struct EndpointSlices {
    context: Context,
    flights: Flights,
    seen: Mutex<BTreeMap<Key, trigger::Seen>>,
}

/// Whether Services see a difference between the two.
pub(crate) fn matters(old: &Pod, new: &Pod) -> bool {
    let spec = |pod: &Pod| pod.spec.as_ref().map(|spec| (spec.node_name.clone(), spec.hostname.clone(), spec.subdomain.clone()));
    let status = |pod: &Pod| pod.status.as_ref().map(|status| (status.pod_ip.clone(), status.pod_ips.clone()));
    old.metadata.labels != new.metadata.labels
        || pods::is_terminating(old) != pods::is_terminating(new)
        || pods::is_finished(old) != pods::is_finished(new)
        || pods::is_ready(old) != pods::is_ready(new)
        || status(old) != status(new)
        || spec(old) != spec(new)
}

/// The Services that a change of a pod is about.
pub(crate) fn services_of_change(context: &Context, change: &Change<Pod>) -> Vec<Key> {
    if change.is_same(|old, new| !matters(old, new)) {
        return Vec::new();
    }
    let mut keys: Vec<Key> = change.old.iter().chain(&change.new).flat_map(|pod| services_of(context, pod)).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

fn services_of(context: &Context, pod: &Pod) -> Vec<Key> {
    observe::services_of(context, pod.metadata.namespace.as_deref().unwrap_or_default(), pod.metadata.labels.as_ref())
}

/// The Service that a slice belongs to.
pub(crate) fn service_of(slice: &EndpointSlice) -> Option<Key> {
    let name = slice.metadata.labels.as_ref()?.get(SERVICE_NAME)?;
    Some(Key::new(slice.metadata.namespace.as_deref().unwrap_or_default(), name))
}

impl EndpointSlices {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [services, pods, nodes, endpoint_slices]).await {
            return;
        }
        let controller = Arc::new(Self { context: context.clone(), flights: Flights::default(), seen: Mutex::default() });
        let mut workers = Workers::default();
        let flights = controller.flights.clone();
        workers.feed_own(&context.services, move |uid, _| flights.forget(uid));
        let own = context.clone();
        workers.feed(&context.pods, move |change| services_of_change(&own, change));
        let flights = controller.flights.clone();
        workers.feed(&context.endpoint_slices, move |change| {
            if let Some(slice) = change.object() {
                flights.seen(&slice.metadata, change.new.is_none());
            }
            change.object().and_then(|slice| service_of(slice)).into_iter().collect()
        });
        let own = context.clone();
        workers.feed(&context.nodes, move |change| {
            // A node that comes late makes its pods' endpoints possible; its zone is theirs.
            if change.is_same(|old, new| observe::zone(old) == observe::zone(new)) {
                return Vec::new();
            }
            let name = change.object().and_then(|node| node.metadata.name.clone()).unwrap_or_default();
            let pods = own.pods.cache().by_index(&crate::runtime::context::on_node(&name));
            pods.iter().flat_map(|pod| services_of(&own, pod)).collect()
        });
        workers.run(controller, WORKERS, &context.metrics, &stop).await;
    }

    /// Whether slices that we created are still unknown to the cache.
    async fn waits(&self, service: &Service) -> Result<bool, Error> {
        let uid = service.metadata.uid.as_deref().unwrap_or_default();
        let now = self.context.now();
        let namespace = service.metadata.namespace.as_deref().unwrap_or_default();
        self.flights.look_at_doubtful::<EndpointSlice>(&self.context.client, (namespace, uid), now, |_| true).await?;
        Ok(!self.flights.of(uid, now).0.is_empty())
    }
}

/// Carries one action out. What is gone already, or whose namespace is going, is nobody's failure.
pub(crate) async fn write(context: &Context, namespace: &str, action: SliceAction, why: &Cause) -> Result<Option<EndpointSlice>, Error> {
    let client = &context.client;
    let done = match action {
        SliceAction::Create(slice) => client.create(namespace, &*slice, why).await.map(Some),
        SliceAction::Update(slice) => client.update(&*slice, why).await.map(|_| None),
        SliceAction::Delete { name, uid } => {
            let options = DeleteOptions { uid: Some(uid), ..DeleteOptions::default() };
            client.delete::<EndpointSlice>(namespace, &name, options, why).await.map(|_| None)
        }
    };
    match done {
        Err(error) if error.is_not_found() || error.is_namespace_terminating() => Ok(None),
        other => other,
    }
}

impl Reconciler for EndpointSlices {
    type Key = Key;
    const NAME: &'static str = "endpointslice";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Error> {
        let Some(service) = self.context.services.cache().get(&key.namespace, &key.name) else {
            self.seen.lock().remove(key);
            return Ok(None);
        };
        if self.waits(&service).await? {
            return Ok(Some(SOON));
        }
        // Looked at only after what is in flight was: what is confirmed in between is in the cache.
        let mut observed = observe::observe(&self.context, key);
        planted!(EndpointsStartEmpty if !self.seen.lock().contains_key(key) && !observed.slices.is_empty(), observed.pods.clear());
        let (at, seen) = trigger::look(self.seen.lock().get(key), &service, &observed.pods);
        observed.trigger = at;
        self.seen.lock().insert(key.clone(), seen);
        let plan = plan::plan(&observed);
        let why = cause(Self::NAME, &plan.cause(), &service.metadata);
        for action in plan.actions {
            tracing::debug!(%action);
            if let Some(made) = write(&self.context, &key.namespace, action, &why).await? {
                let uid = service.metadata.uid.as_deref().unwrap_or_default();
                self.flights.created(uid, &made.metadata, self.context.now());
                // It may have been seen before we said that we made it.
                let name = made.metadata.name.as_deref().unwrap_or_default();
                if self.context.endpoint_slices.cache().get(&key.namespace, name).is_some() {
                    self.flights.seen(&made.metadata, false);
                }
            }
        }
        Ok(None)
    }
}
