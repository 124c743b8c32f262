//! Keeps the proxy and its table, and says in each Ingress and Gateway where it is reached.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use balsa_api::meta::GroupVersionResource;
use balsa_client::informer::{Informer, Scope};
use balsa_client::workqueue::WorkQueue;
use balsa_client::{Cause, Decode, DeleteOptions, Error, Optional as _, Patch, object_reference};
use balsa_process::task;
use balsa_routes::sites::{FILE as SITES_FILE, NAME as SITES, Sites};
use balsa_routes::table::{NAME, NAMESPACE, Table};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointSlice};
use k8s_openapi::api::networking::v1::Ingress;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use super::gateway::api::Observed;
use super::gateway::execute::Watches;
use super::plan::{self, Notes};
use super::{gateway, objects, shared_hosts, sites};
use crate::common::{Key, Note};
use crate::runtime::context::{cause, synced};
use crate::runtime::{Context, Reconciler, Workers};

/// The proxy's objects are written again and the warnings repeated this often: events expire.
const RESYNC: Duration = Duration::from_secs(600);
/// How long a certificate's Secret may take to be listed.
const LISTING: Duration = Duration::from_secs(5);
/// All Ingresses are one table.
const ALL: &str = "ingresses";
/// The same work, without trust in what was written before.
const AFRESH: &str = "resync";

/// The controller of Ingresses and Gateways.
pub struct Ingresses {
    pub(super) context: Context,
    /// Without the built-in proxy, only the sites of other controllers are written.
    has_proxy: bool,
    /// The proxy counts its responses.
    keeps_outcomes: bool,
    sites: Informer<ConfigMap>,
    queue: WorkQueue<String>,
    stop: CancellationToken,
    memory: Mutex<Memory>,
}

#[derive(Default)]
struct Memory {
    gateway_api: Watches,
    /// A watch for each Secret that an Ingress or a listener names.
    secrets: BTreeMap<Key, Informer<Secret>>,
    /// The table that was written last.
    written: Option<Table>,
    /// The warnings that were given, as `UID message`.
    warned: BTreeSet<String>,
}

fn resource(group: &str, plural: &str) -> GroupVersionResource {
    GroupVersionResource::new(group, "v1", plural)
}

fn namespace_of(object: &Value) -> &str {
    object["metadata"]["namespace"].as_str().unwrap_or_default()
}

fn named(namespace: &str, name: &str) -> Scope {
    Scope { namespace: namespace.to_owned(), ..Scope::fields(format!("metadata.name={name}")) }
}

fn is_of_proxy(slice: &EndpointSlice) -> bool {
    slice.metadata.namespace.as_deref() == Some(NAMESPACE)
        && balsa_api::owners::controller_of(&slice.metadata).is_some_and(|owner| owner.name == NAME)
}

fn all_if(matters: bool) -> Vec<String> {
    if matters { vec![ALL.to_owned()] } else { Vec::new() }
}

impl Ingresses {
    /// Runs until `stop`.
    pub async fn run(context: Context, has_proxy: bool, keeps_outcomes: bool, stop: CancellationToken) {
        let Context { ingresses, ingress_classes, services, deployments, .. } = &context;
        let sites = Informer::<ConfigMap>::start(context.client.clone(), named(NAMESPACE, SITES), stop.clone());
        if !synced!(
            context,
            stop,
            [ingresses, ingress_classes, services, deployments, definitions, namespaces, endpoint_slices, pods]
        )
        .await
        {
            return;
        }
        let mut workers = Workers::default();
        workers.feed(ingresses, |_| vec![ALL.to_owned()]);
        workers.feed(ingress_classes, |_| vec![ALL.to_owned()]);
        // Without an Ingress this is over at once.
        workers.feed(services, |_| vec![ALL.to_owned()]);
        workers.feed(&context.definitions, |_| vec![ALL.to_owned()]);
        workers.feed(&context.namespaces, |_| vec![ALL.to_owned()]);
        workers.feed(&sites, |_| vec![ALL.to_owned()]);
        workers.feed(deployments, |change| all_if(change.object().is_some_and(|own| own.metadata.name.as_deref() == Some(NAME))));
        workers.feed(&context.endpoint_slices, |change| {
            all_if(change.object().is_some_and(|own| is_of_proxy(own) || gateway::objects::hash_of(&own.metadata).is_some()))
        });
        workers.feed(&context.pods, |change| {
            all_if(change.object().is_some_and(|pod| sites::has_host_port(pod, 80) || sites::has_host_port(pod, 443)))
        });
        workers.tick(AFRESH.to_owned(), RESYNC);
        let controller = Self {
            context: context.clone(),
            has_proxy,
            keeps_outcomes,
            sites,
            queue: workers.queue.clone(),
            stop: stop.clone(),
            memory: Mutex::default(),
        };
        if has_proxy && let Err(error) = controller.make("networking.k8s.io", "ingressclasses", &objects::class()).await {
            tracing::warn!(%error, "cannot create IngressClass; the next leader will retry");
        }
        workers.run(Arc::new(controller), 1, &context.metrics, &stop).await;
    }

    /// Makes an object where there is none.
    async fn make(&self, group: &str, plural: &str, object: &Value) -> Result<(), Error> {
        let why = Cause::new(format!("{}: installing the ingress proxy", Self::NAME));
        match self.context.client.create_raw(&resource(group, plural), namespace_of(object), object, &why).await {
            Err(error) if !error.is_already_exists() => Err(error),
            _ => Ok(()),
        }
    }

    /// Without an Ingress or a Gateway no proxy is needed.
    async fn remove(&self) -> Result<(), Error> {
        let why = Cause::new(format!("{}: removing the ingress proxy: no Ingresses or Gateways remain", Self::NAME));
        // The Service last: it tells whether something is left to do.
        let others = objects::others(self.keeps_outcomes);
        for (group, plural, object) in [("", "secrets", objects::secret(&Table::default()))].into_iter().chain(others) {
            let options = DeleteOptions { propagation: Some("Background".to_owned()), ..DeleteOptions::default() };
            let resource = resource(group, plural);
            self.context.client.delete_raw(&resource, namespace_of(&object), NAME, options, &why).await.optional()?;
        }
        Ok(())
    }

    async fn write_table(&self, table: &Table) -> Result<(), Error> {
        let (secret, why) = (objects::secret(table), Cause::new(format!("{}: new routes", Self::NAME)));
        let data = Patch::Merge(json!({"stringData": secret["stringData"]}));
        match self.context.client.patch::<Secret>(NAMESPACE, NAME, "", data, &why).await {
            Err(error) if error.is_not_found() => self.make("", "secrets", &secret).await,
            other => other.map(drop),
        }
    }

    /// Makes the proxy's objects, and brings the Deployment of an earlier version up to date.
    async fn install(&self) -> Result<(), Error> {
        for (group, plural, object) in objects::others(self.keeps_outcomes) {
            self.make(group, plural, &object).await?;
            if plural == "deployments" {
                let (patch, why) = (
                    Patch::Strategic(json!({"spec": object["spec"]})),
                    Cause::new(format!("{}: updating the proxy", Self::NAME)),
                );
                self.context.client.patch::<Deployment>(NAMESPACE, NAME, "", patch, &why).await?;
            }
        }
        Ok(())
    }

    /// Starts a watch; each change brings another round.
    pub(super) fn watch<K: Decode>(&self, resource: GroupVersionResource, scope: Scope) -> Informer<K> {
        let informer = Informer::start_as(self.context.client.clone(), resource, scope, self.stop.clone());
        let mut changes = informer.subscribe();
        let queue = self.queue.clone();
        // Ends with the informer.
        task::spawn(async move {
            while changes.recv().await.is_some() {
                queue.add(ALL.to_owned());
            }
        });
        informer
    }

    /// The ConfigMap exists only while there are sites.
    async fn write_sites(&self, sites: &Sites) -> Result<(), Error> {
        let client = &self.context.client;
        let maps = resource("", "configmaps");
        let why = Cause::new(format!("{}: new hosts for the ports of localhost", Self::NAME));
        let present = self.sites.cache().get(NAMESPACE, SITES);
        let data = json!({SITES_FILE: json!(sites).to_string()});
        if *sites == Sites::default() {
            if present.is_some() {
                client.delete_raw(&maps, NAMESPACE, SITES, DeleteOptions::default(), &why).await?;
            }
        } else if present.is_none_or(|map| json!(map.data) != data) {
            let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": SITES, "namespace": NAMESPACE}, "data": data});
            client.patch_raw(&maps, NAMESPACE, SITES, "", Patch::Apply(map), &why).await?;
        }
        Ok(())
    }

    fn ready_endpoints(&self) -> Vec<Endpoint> {
        let slices = self.context.endpoint_slices.cache().by_namespace(NAMESPACE);
        let all = slices.iter().filter(|slice| is_of_proxy(slice)).flat_map(|slice| slice.endpoints.iter().flatten());
        all.filter(|endpoint| endpoint.conditions.as_ref().is_some_and(|own| own.ready == Some(true))).cloned().collect()
    }

    /// Watches exactly these Secrets, and returns those that exist.
    async fn certificates(&self, memory: &mut Memory, wanted: BTreeSet<Key>) -> BTreeMap<Key, Arc<Secret>> {
        memory.secrets.retain(|key, _| wanted.contains(key));
        for key in wanted {
            memory
                .secrets
                .entry(key)
                .or_insert_with_key(|key| self.watch(resource("", "secrets"), named(&key.namespace, &key.name)));
        }
        // One that is listed later brings another round.
        tokio::time::timeout(LISTING, futures::future::join_all(memory.secrets.values().map(Informer::synced))).await.ok();
        let found =
            |(key, informer): (&Key, &Informer<Secret>)| Some((key.clone(), informer.cache().get(&key.namespace, &key.name)?));
        memory.secrets.iter().filter_map(found).collect()
    }

    /// Records each warning once for as long as it holds.
    fn warn(&self, memory: &mut Memory, notes: Notes, ours: &[Arc<Ingress>], observed: &Observed) {
        let earlier = std::mem::take(&mut memory.warned);
        let ingresses = self.context.ingresses.cache();
        let about_ingress =
            |(key, note): (Key, Note)| Some((object_reference(&*ingresses.get(&key.namespace, &key.name)?), note));
        let others = gateway::plan::without_class(observed).into_iter().chain(shared_hosts::warnings(ours, observed));
        for (about, note) in notes.into_iter().filter_map(about_ingress).chain(others) {
            let mark = format!("{} {}", about.uid.as_deref().unwrap_or_default(), note.message);
            if !earlier.contains(&mark) {
                self.context.note_reference(&about, &note);
            }
            memory.warned.insert(mark);
        }
    }

    /// Each Ingress is reached where the proxy is.
    async fn publish(&self, ingresses: &[Arc<Ingress>]) -> Result<(), Error> {
        // Clients wait for the address, and then expect an answer.
        let deployment = self.context.deployments.cache().get(NAMESPACE, NAME);
        let is_ready = deployment.is_some_and(|proxy| proxy.status.as_ref().and_then(|status| status.ready_replicas) > Some(0));
        let Some(service) = self.context.services.cache().get(NAMESPACE, NAME).filter(|_| is_ready) else { return Ok(()) };
        let points =
            service.status.as_ref().and_then(|status| status.load_balancer.as_ref()?.ingress.clone()).unwrap_or_default();
        let wanted: Vec<Value> = points.iter().map(|point| json!({"ip": point.ip, "hostname": point.hostname})).collect();
        for ingress in ingresses {
            let present =
                ingress.status.as_ref().and_then(|status| status.load_balancer.as_ref()?.ingress.clone()).unwrap_or_default();
            let is_same = present.len() == points.len()
                && present.iter().zip(&points).all(|(one, other)| (&one.ip, &one.hostname) == (&other.ip, &other.hostname));
            if is_same {
                continue;
            }
            let key = Key::of(&ingress.metadata);
            let patch = Patch::Merge(
                json!({"metadata": balsa_client::preconditions(&ingress.metadata), "status": {"loadBalancer": {"ingress": wanted}}}),
            );
            let why = cause(Self::NAME, "publishing the ingress proxy's address", &ingress.metadata);
            self.context.client.patch::<Ingress>(&key.namespace, &key.name, "status", patch, &why).await.optional()?;
        }
        Ok(())
    }

    /// Runs the proxy with this table, or removes it if nothing needs it.
    async fn keep_proxy(&self, memory: &mut Memory, ingresses: &[Arc<Ingress>], table: Table) -> Result<(), Error> {
        let service = self.context.services.cache().get(NAMESPACE, NAME);
        let deployment = self.context.deployments.cache().get(NAMESPACE, NAME);
        if ingresses.is_empty() && table.gateways.ports.is_empty() {
            memory.written = None;
            return if service.is_some() { self.remove().await } else { Ok(()) };
        }
        if memory.written.as_ref() != Some(&table) {
            self.write_table(&table).await?;
        }
        if memory.written.is_none() || service.is_none() || deployment.is_none() {
            self.install().await?;
        }
        memory.written = Some(table);
        Ok(())
    }
}

impl Reconciler for Ingresses {
    type Key = String;
    const NAME: &'static str = "ingress";

    async fn reconcile(&self, key: &String) -> Result<Option<Duration>, Error> {
        let context = &self.context;
        let memory = &mut *self.memory.lock().await;
        if key == AFRESH {
            (memory.written, memory.warned) = Default::default();
        }
        let mut observed = memory.gateway_api.observe(self).await;
        let mut all = context.ingresses.cache().list();
        all.sort_by_cached_key(|ingress| (ingress.metadata.creation_timestamp.clone(), Key::of(&ingress.metadata)));
        if !all.is_empty() || !observed.gateways.is_empty() {
            observed.services = context.services.cache().list().into_iter().map(|own| (Key::of(&own.metadata), own)).collect();
            observed.namespaces = context.namespaces.cache().list();
        }
        let classes = context.ingress_classes.cache().list();
        let (ours, mut notes) = if self.has_proxy { plan::ours(&all, &classes) } else { Default::default() };
        let keys = BTreeSet::from_iter(ours.iter().map(|ingress| Key::of(&ingress.metadata)));
        all.retain(|ingress| sites::may_be_served(ingress, &classes));
        let others = Vec::from_iter(all.into_iter().filter(|ingress| !keys.contains(&Key::of(&ingress.metadata))));
        let pods = if others.is_empty() && observed.gateways.is_empty() { Vec::new() } else { context.pods.cache().list() };
        let sites_written = self.write_sites(&sites::plan(&observed, &ours, &others, &pods)).await;
        if self.has_proxy {
            observed.secrets = self.certificates(memory, &plan::secrets(&ours) | &gateway::plan::secrets(&observed)).await;
            let (mut table, ignored) = plan::table(&ours, &observed.services, &observed.secrets);
            notes.extend(ignored);
            self.warn(memory, notes, &ours, &observed);
            let room = plan::MAX_TABLE.saturating_sub(plan::json_size(&table));
            let mut gateways = gateway::plan::plan(&observed, &self.ready_endpoints(), room, context.now());
            table.gateways = std::mem::take(&mut gateways.table);
            // The table first: a status says that it is in effect.
            self.keep_proxy(memory, &ours, table).await?;
            let published = self.publish(&ours).await;
            memory.gateway_api.execute(context, &gateways).await.and(published)?;
        }
        sites_written.map(|()| None)
    }
}
