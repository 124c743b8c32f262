//! Asks who uses what, and writes the finalizers.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use balsa_client::informer::Change;
use balsa_client::{Error, ListParams, Object, Optional as _, Patch};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::plan::{self, Step};
use crate::common::{Key as Name, claims};
use crate::persistent_volume::plan::phase;
use crate::runtime::context::{cause, uses_claim};
use crate::runtime::{Context, Reconciler, Workers, synced};

/// What is looked at.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// A claim: namespace and name.
    Claim(String, String),
    /// A volume.
    Volume(String),
    /// A VolumeAttributesClass.
    Class(String),
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claim(namespace, name) => write!(f, "claim {namespace}/{name}"),
            Self::Volume(name) => write!(f, "volume {name}"),
            Self::Class(name) => write!(f, "volume attributes class {name}"),
        }
    }
}

/// The controller of the finalizers.
pub struct VolumeProtection {
    context: Context,
}

impl VolumeProtection {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [pods, volume_claims, volumes, attributes_classes]).await {
            return;
        }
        let controller = Arc::new(Self { context: context.clone() });
        let mut workers = Workers::default();
        workers.feed(&context.volume_claims, |change| {
            let Some(claim) = &change.new else { return Vec::new() };
            let Name { namespace, name } = Name::of(&claim.metadata);
            if plan::plan(&claim.metadata, plan::CLAIM, false) == Step::Keep { Vec::new() } else { vec![Key::Claim(namespace, name)] }
        });
        workers.feed(&context.volumes, |change| {
            let volume = change.new.as_ref().filter(|volume| plan::plan(&volume.metadata, plan::VOLUME, false) != Step::Keep);
            volume.and_then(|volume| volume.metadata.name.clone()).map(Key::Volume).into_iter().collect()
        });
        workers.feed(&context.attributes_classes, |change| {
            change.new.iter().filter_map(|class| class.metadata.name.clone()).map(Key::Class).collect()
        });
        // Any class that the old state named may be free now.
        let class = |name: &str| Key::Class(name.to_owned());
        workers.feed(&context.volume_claims, move |change| {
            change.old.iter().flat_map(|claim| plan::classes_of_claim(claim)).map(class).collect()
        });
        workers.feed(&context.volumes, move |change| {
            change.old.iter().filter_map(|volume| plan::class_of_volume(volume)).map(class).collect()
        });
        workers.feed(&context.pods, |change: &Change<Pod>| {
            // A pod that came cannot let a claim go; one that went, or goes without grace, can.
            let pod = change.old.as_ref().filter(|_| change.new.is_none()).or(change.new.as_ref().filter(|pod| {
                crate::common::pods::is_terminating(pod) || crate::common::pods::is_finished(pod)
            }));
            let Some(pod) = pod else { return Vec::new() };
            let namespace = pod.metadata.namespace.clone().unwrap_or_default();
            claims::of_pod(pod).into_iter().map(|(_, claim)| Key::Claim(namespace.clone(), claim)).collect()
        });
        workers.run(controller, 2, &context.metrics, &stop).await;
    }

    async fn claim(&self, namespace: &str, name: &str) -> Result<(), Error> {
        let Some(claim) = self.context.volume_claims.cache().get(namespace, name) else { return Ok(()) };
        let pods = self.context.pods.cache().by_index(&uses_claim(&format!("{namespace}/{name}")));
        let used = pods.iter().any(|pod| claims::holds(pod, &claim));
        let Step::Write { finalizers, lets_go } = plan::plan(&claim.metadata, plan::CLAIM, used) else { return Ok(()) };
        if lets_go && self.is_used(&claim).await? {
            return Ok(());
        }
        self.write(&*claim, &finalizers).await
    }

    async fn is_used(&self, claim: &PersistentVolumeClaim) -> Result<bool, Error> {
        let namespace = claim.metadata.namespace.as_deref().unwrap_or_default();
        let pods = self.context.client.list::<Pod>(namespace, &ListParams::default()).await?;
        Ok(pods.items.iter().any(|pod| claims::holds(pod, claim)))
    }

    async fn volume(&self, name: &str) -> Result<(), Error> {
        let Some(volume) = self.context.volumes.cache().get("", name) else { return Ok(()) };
        match plan::plan(&volume.metadata, plan::VOLUME, phase(&volume) == "Bound") {
            Step::Keep => Ok(()),
            Step::Write { finalizers, .. } => self.write(&*volume, &finalizers).await,
        }
    }

    async fn class(&self, name: &str) -> Result<(), Error> {
        let Some(class) = self.context.attributes_classes.cache().get("", name) else { return Ok(()) };
        let Step::Write { finalizers, lets_go } = plan::plan(&class.metadata, plan::CLASS, false) else { return Ok(()) };
        if lets_go && self.is_class_used(name).await? {
            return Ok(());
        }
        self.write(&*class, &finalizers).await
    }

    /// The caches suffice to keep a class; to release it the API server is asked.
    async fn is_class_used(&self, name: &str) -> Result<bool, Error> {
        let (claims, volumes) = (self.context.volume_claims.cache().list(), self.context.volumes.cache().list());
        if plan::names_class(claims.iter().map(Arc::as_ref), volumes.iter().map(Arc::as_ref), name) {
            return Ok(true);
        }
        let (client, all) = (&self.context.client, ListParams::default());
        let claims = client.list::<PersistentVolumeClaim>("", &all).await?.items;
        let volumes = client.list::<PersistentVolume>("", &all).await?.items;
        Ok(plan::names_class(claims.iter(), volumes.iter(), name))
    }

    /// Only if nobody wrote since: the list is whole.
    async fn write<K: Object>(&self, object: &K, finalizers: &[String]) -> Result<(), Error> {
        let meta = object.metadata();
        let why = cause(Self::NAME, "updating the in-use protection finalizer", meta);
        let patch = json!({"metadata": {"uid": meta.uid, "resourceVersion": meta.resource_version, "finalizers": finalizers}});
        let Name { namespace, name } = Name::of(meta);
        self.context.client.patch::<K>(&namespace, &name, "", Patch::Merge(patch), &why).await.optional()?;
        Ok(())
    }
}

impl Reconciler for VolumeProtection {
    type Key = Key;
    const NAME: &'static str = "volume-protection";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Error> {
        match key {
            Key::Claim(namespace, name) => self.claim(namespace, name).await?,
            Key::Volume(name) => self.volume(name).await?,
            Key::Class(name) => self.class(name).await?,
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PersistentVolumeClaim;
    use serde_json::json;

    use super::*;
    use crate::cluster_tests::typed;

    #[test]
    fn who_holds_a_claim() {
        let claim: PersistentVolumeClaim = typed(json!({"metadata": {"name": "p-e", "namespace": "n",
            "ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u", "controller": true}]}}));
        let pod = |node: &str, volume: serde_json::Value, meta: serde_json::Value| -> Pod {
            let mut pod = json!({"metadata": {"name": "p", "namespace": "n", "uid": "u"}, "status": {"phase": "Succeeded"},
                "spec": {"nodeName": node, "containers": [], "volumes": [volume]}});
            for (key, value) in meta.as_object().unwrap() {
                pod["metadata"][key] = value.clone();
            }
            typed(pod)
        };
        let named = || json!({"name": "v", "persistentVolumeClaim": {"claimName": "p-e"}});
        let ephemeral = || json!({"name": "e", "ephemeral": {}});
        assert!(claims::holds(&pod("a", named(), json!({})), &claim), "a finished pod holds it until its object goes");
        assert!(!claims::holds(&pod("", named(), json!({})), &claim));
        assert!(!claims::holds(&pod("a", named(), json!({"namespace": "m"})), &claim));
        assert!(claims::holds(&pod("a", ephemeral(), json!({})), &claim));
        assert!(!claims::holds(&pod("a", ephemeral(), json!({"uid": "other"})), &claim));
        let shut = json!({"deletionTimestamp": "2026-01-01T00:00:00Z", "deletionGracePeriodSeconds": 0});
        assert!(!claims::holds(&pod("a", ephemeral(), shut), &claim));
    }
}
