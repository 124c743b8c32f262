//! Watches pods and claims, and makes what is missing. The names are fixed, so a stale cache makes nothing twice.

use std::sync::Arc;
use std::time::Duration;

use balsa_client::Error;
use balsa_client::informer::key_of;
use k8s_openapi::api::core::v1::Pod;
use tokio_util::sync::CancellationToken;

use super::plan::{self, Action};
use crate::common::{Key, Note, claims};
use crate::runtime::context::{cause, uses_claim};
use crate::runtime::{Context, Reconciler, Workers, synced};

/// The controller of generic ephemeral volumes.
pub struct EphemeralVolumes {
    context: Context,
}

fn has_ephemeral(pod: &Pod) -> bool {
    pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten()).any(|volume| volume.ephemeral.is_some())
}

impl EphemeralVolumes {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [pods, volume_claims]).await {
            return;
        }
        let controller = Arc::new(Self { context: context.clone() });
        let mut workers = Workers::default();
        workers.feed(&context.pods, |change| {
            let pod = change.new.as_ref().filter(|pod| change.old.is_none() && has_ephemeral(pod));
            pod.map(|pod| Key::of(&pod.metadata)).into_iter().collect()
        });
        let users = context.pods.cache();
        workers.feed(&context.volume_claims, move |change| {
            // Whosever it was, its name is free now.
            let Some(gone) = change.old.as_ref().filter(|_| change.new.is_none()) else { return Vec::new() };
            let waiting = users.by_index(&uses_claim(&key_of(&gone.metadata)));
            waiting.iter().filter(|pod| has_ephemeral(pod)).map(|pod| Key::of(&pod.metadata)).collect()
        });
        workers.run(controller, 2, &context.metrics, &stop).await;
    }
}

impl Reconciler for EphemeralVolumes {
    type Key = Key;
    const NAME: &'static str = "ephemeral-volume";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Error> {
        let Some(pod) = self.context.pods.cache().get(&key.namespace, &key.name) else { return Ok(None) };
        let cache = self.context.volume_claims.cache();
        let names = claims::of_pod(&pod).into_iter().map(|(_, claim)| claim);
        let present = names.filter_map(|name| Some((name.clone(), cache.get(&key.namespace, &name)?))).collect();
        let why = cause(Self::NAME, "ephemeral volume", &pod.metadata);
        let failed = |text: String| self.context.note(&*pod, &Note::warning("FailedBinding", text));
        for action in plan::plan(&pod, &present) {
            match action {
                Action::Create { volume, claim } => match self.context.client.create(&key.namespace, &*claim, &why).await {
                    // The cache is behind; if it is another's, the next look will say so.
                    Err(error) if error.is_already_exists() => return Ok(Some(Duration::from_secs(1))),
                    Err(error) => {
                        let name = claim.metadata.name.as_deref().unwrap_or_default();
                        failed(format!("ephemeral volume {volume}: create PVC {name}: {error}"));
                        return Err(error);
                    }
                    Ok(_) => {}
                },
                Action::Taken(text) => {
                    failed(text);
                    return Ok(Some(Duration::from_secs(30)));
                }
            }
        }
        Ok(None)
    }
}
