//! Keeps the proxy and its table, and says in each Ingress where it is reached.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use balsa_api::meta::GroupVersionResource;
use balsa_client::{Cause, DeleteOptions, Error, Patch};
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use k8s_openapi::api::networking::v1::Ingress;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::{objects, plan};
use crate::common::{Key, Note};
use crate::runtime::context::cause;
use crate::runtime::{Context, Reconciler, Workers};

/// Certificates in Secrets are looked at again this often.
const CERTIFICATES: Duration = Duration::from_secs(60);
/// All Ingresses are one table.
const ALL: &str = "ingresses";

/// The Ingress controller.
pub struct Ingresses {
    context: Context,
}

fn resource(group: &str, plural: &str) -> GroupVersionResource {
    GroupVersionResource::new(group, "v1", plural)
}

impl Ingresses {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        let complete = async {
            tokio::join!(
                context.ingresses.synced(),
                context.ingress_classes.synced(),
                context.services.synced(),
                context.pods.synced()
            )
        };
        tokio::select! {
            () = stop.cancelled() => return,
            _ = complete => {}
        }
        let mut workers = Workers::default();
        workers.feed(&context.ingresses, |_| vec![ALL.to_owned()]);
        workers.feed(&context.ingress_classes, |_| vec![ALL.to_owned()]);
        // Without an Ingress this is over at once.
        workers.feed(&context.services, |_| vec![ALL.to_owned()]);
        let controller = Arc::new(Self { context: context.clone() });
        if let Err(error) = controller.make(&resource("networking.k8s.io", "ingressclasses"), "", objects::class()).await {
            tracing::warn!(%error, "cannot create IngressClass; the next leader will retry");
        }
        workers.run(controller, 1, &context.metrics, &stop).await;
    }

    /// Makes an object where there is none.
    async fn make(&self, resource: &GroupVersionResource, namespace: &str, object: Value) -> Result<(), Error> {
        let why = Cause::new(format!("{}: there are Ingresses", Self::NAME));
        match self.context.client.create_raw(resource, namespace, &object, &why).await {
            Err(error) if !error.is_already_exists() => Err(error),
            _ => Ok(()),
        }
    }

    /// Without an Ingress no proxy is needed.
    async fn remove(&self) -> Result<(), Error> {
        if self.context.services.cache().get(objects::NAMESPACE, objects::NAME).is_none() {
            return Ok(());
        }
        let why = Cause::new(format!("{}: there is no Ingress any more", Self::NAME));
        // The Service last: it tells whether something is left to do.
        for (group, plural) in [("apps", "deployments"), ("", "secrets"), ("", "services")] {
            let options = DeleteOptions { propagation: Some("Background".to_owned()), ..DeleteOptions::default() };
            match self.context.client.delete_raw(&resource(group, plural), objects::NAMESPACE, objects::NAME, options, &why).await
            {
                Err(error) if !error.is_not_found() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    async fn keep(&self, table: &balsa_ingress::table::Table) -> Result<(), Error> {
        let client = &self.context.client;
        let (secrets, secret) = (resource("", "secrets"), objects::secret(table));
        self.make(&secrets, objects::NAMESPACE, secret.clone()).await?;
        let why = Cause::new(format!("{}: new routes", Self::NAME));
        let data = Patch::Merge(json!({"stringData": secret["stringData"]}));
        client.patch::<Secret>(objects::NAMESPACE, objects::NAME, "", data, &why).await?;
        self.make(&resource("apps", "deployments"), objects::NAMESPACE, objects::deployment()).await?;
        self.make(&resource("", "services"), objects::NAMESPACE, objects::service()).await?;
        let fingerprint = objects::fingerprint(table);
        let is_stale = |pod: &Arc<Pod>| {
            let has = |map: &Option<BTreeMap<String, String>>, key: &str, value: &str| {
                map.as_ref().and_then(|map| map.get(key)).is_some_and(|own| own == value)
            };
            has(&pod.metadata.labels, "app", objects::NAME) && !has(&pod.metadata.annotations, objects::FINGERPRINT, &fingerprint)
        };
        for pod in self.context.pods.cache().by_namespace(objects::NAMESPACE).iter().filter(|pod| is_stale(pod)) {
            let patch = Patch::Merge(json!({"metadata": {"annotations": {objects::FINGERPRINT: fingerprint}}}));
            let name = pod.metadata.name.as_deref().unwrap_or_default();
            match client.patch::<Pod>(objects::NAMESPACE, name, "", patch, &why).await {
                Err(error) if !error.is_not_found() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Each Ingress is reached where the proxy is.
    async fn publish(&self, ingresses: &[Arc<Ingress>]) -> Result<(), Error> {
        let service = self.context.services.cache().get(objects::NAMESPACE, objects::NAME);
        let balancer = service.and_then(|service| service.status.as_ref()?.load_balancer.clone()).unwrap_or_default();
        let points = balancer.ingress.unwrap_or_default();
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
            let patch = Patch::Merge(json!({"status": {"loadBalancer": {"ingress": wanted}}}));
            let why = cause(Self::NAME, "the proxy's address", &ingress.metadata);
            match self.context.client.patch::<Ingress>(&key.namespace, &key.name, "status", patch, &why).await {
                Err(error) if !error.is_not_found() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}

impl Reconciler for Ingresses {
    type Key = String;
    const NAME: &'static str = "ingress";

    async fn reconcile(&self, _: &String) -> Result<Option<Duration>, Error> {
        let ingresses = plan::ours(&self.context.ingresses.cache().list(), &self.context.ingress_classes.cache().list());
        if ingresses.is_empty() {
            return self.remove().await.map(|()| None);
        }
        let mut secrets = BTreeMap::new();
        for key in plan::secrets(&ingresses) {
            match self.context.client.get::<Secret>(&key.namespace, &key.name).await {
                Ok(secret) => drop(secrets.insert(key, secret)),
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(error),
            }
        }
        let services: BTreeMap<Key, Arc<Service>> =
            self.context.services.cache().list().into_iter().map(|service| (Key::of(&service.metadata), service)).collect();
        let (table, missing) = plan::table(&ingresses, &services, &secrets);
        for (key, text) in missing {
            if let Some(ingress) = self.context.ingresses.cache().get(&key.namespace, &key.name) {
                self.context.note(&*ingress, &Note::warning("BackendNotFound", text));
            }
        }
        self.keep(&table).await?;
        self.publish(&ingresses).await?;
        Ok(Some(CERTIFICATES))
    }
}
