//! Watches the kinds of the Gateway API that exist, and writes what the plan says.

use std::collections::BTreeMap;
use std::time::Duration;

use balsa_api::cursor::text;
use balsa_client::informer::{Informer, Scope};
use balsa_client::{Cause, DeleteOptions, DynamicObject, Error, GroupVersionResource, Object, Patch, resource_of};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::api::{GROUP, KINDS, Observed};
use super::objects::{self, CLASS, HASH, hash_of};
use super::plan::Plan;
use crate::common::Key;
use crate::ingress::Ingresses;
use crate::runtime::Context;
use crate::runtime::context::cause;

/// How long a kind may take to be listed. After that it counts as empty, so that a broken definition does not stop Ingresses.
const LISTING: Duration = Duration::from_secs(30);

struct Watch {
    resource: GroupVersionResource,
    informer: Informer<DynamicObject>,
    started: Instant,
}

/// By kind.
#[derive(Default)]
pub struct Watches(BTreeMap<String, Watch>);

impl Watches {
    /// Starts and ends watches as definitions come and go, and returns their objects.
    pub async fn observe(&mut self, controller: &Ingresses) -> Observed {
        let mut earlier = std::mem::take(&mut self.0);
        for definition in controller.context.definitions.cache().list() {
            let Some(served) = &definition.served else { continue };
            if served.resource.group != GROUP
                || !KINDS.contains(&served.kind.as_str())
                || definition.metadata.deletion_timestamp.is_some()
            {
                continue;
            }
            let watch = earlier.remove(&served.kind).filter(|watch| watch.resource == served.resource).unwrap_or_else(|| Watch {
                resource: served.resource.clone(),
                informer: controller.watch(served.resource.clone(), Scope::all()),
                started: Instant::now(),
            });
            self.0.insert(served.kind.clone(), watch);
        }
        let mut all = Vec::new();
        for watch in self.0.values() {
            tokio::time::timeout_at(watch.started + LISTING, watch.informer.synced()).await.ok();
            all.extend(watch.informer.cache().list());
        }
        Observed::new(all)
    }

    /// Writes all but the table. A write that fails does not hold up the others.
    pub async fn execute(&self, context: &Context, plan: &Plan) -> Result<(), Error> {
        let mut results = converge(context, &context.services, &plan.objects).await;
        results.extend(converge(context, &context.endpoint_slices, &plan.objects).await);
        if let Some(Watch { resource, informer, .. }) = self.0.get("GatewayClass")
            && informer.cache().get("", CLASS).is_none()
        {
            let why = Cause::new("ingress: the Gateway API is installed");
            results.push(context.client.create_raw(resource, "", &objects::class(&resource.version), &why).await.map(drop));
        }
        for (object, status) in &plan.statuses {
            let Some(watch) = self.0.get(text(&object.value, "kind")) else { continue };
            let key = Key::of(&object.metadata);
            let patch =
                Patch::Merge(json!({"metadata": {"resourceVersion": object.metadata.resource_version}, "status": status}));
            let why = cause("ingress", "updating the status", &object.metadata);
            results.push(
                context.client.patch_raw(&watch.resource, &key.namespace, &key.name, "status", patch, &why).await.map(drop),
            );
        }
        // After these, a watch reports a change and brings another round.
        let is_stale = |error: &Error| {
            error.is_conflict() || error.is_not_found() || error.is_already_exists() || error.is_namespace_terminating()
        };
        results.into_iter().filter_map(Result::err).find(|error| !is_stale(error)).map_or(Ok(()), Err)
    }
}

/// Writes the wanted objects of one kind that differ, and deletes those that are no longer wanted.
async fn converge<K: Object>(context: &Context, informer: &Informer<K>, wanted: &[Value]) -> Vec<Result<(), Error>> {
    let resource = resource_of::<K>();
    let why = Cause::new("ingress: a Gateway or the proxy has changed");
    let mut present = BTreeMap::new();
    for object in informer.cache().list() {
        if hash_of(object.metadata()).is_some() {
            present.insert(Key::of(object.metadata()), object);
        }
    }
    let mut results = Vec::new();
    for object in wanted {
        let key = Key::new(text(object, "metadata.namespace"), text(object, "metadata.name"));
        let hash = object["metadata"]["annotations"][HASH].as_str();
        if object["kind"] == K::KIND && present.remove(&key).is_none_or(|old| hash_of(old.metadata()) != hash) {
            let patch = Patch::Apply(object.clone());
            results.push(context.client.patch_raw(&resource, &key.namespace, &key.name, "", patch, &why).await.map(drop));
        }
    }
    for (key, object) in present {
        let options = DeleteOptions { uid: object.metadata().uid.clone(), ..DeleteOptions::default() };
        results.push(context.client.delete_raw(&resource, &key.namespace, &key.name, options, &why).await.map(drop));
    }
    results
}
