//! Watches claims and writes what `plan` says.

use std::sync::Arc;
use std::time::Duration;

use balsa_client::Error;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use tokio_util::sync::CancellationToken;

use super::plan::{self, Action};
use crate::common::Key;
use crate::persistent_volume::matching;
use crate::persistent_volume::plan::volume_name;
use crate::runtime::context::cause;
use crate::runtime::{Context, Reconciler, Workers, synced};

/// The controller of claims that grow.
pub struct VolumeExpand {
    context: Context,
}

/// Whether a claim that has a volume asks for more.
fn grows(claim: &PersistentVolumeClaim) -> bool {
    let told = claim.status.as_ref().and_then(|status| status.capacity.as_ref());
    told.is_some() && matching::requested(claim) > matching::storage(told)
}

impl VolumeExpand {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [volumes, volume_claims]).await {
            return;
        }
        let controller = Arc::new(Self { context: context.clone() });
        let mut workers = Workers::default();
        let key = |claim: &Arc<PersistentVolumeClaim>| grows(claim).then(|| Key::of(&claim.metadata));
        workers.feed(&context.volume_claims, move |change| change.new.as_ref().and_then(key).into_iter().collect());
        // The claim may have been seen before the volume that it names.
        let claims = context.volume_claims.cache();
        workers.feed(&context.volumes, move |change| {
            let reference = change.new.as_ref().and_then(|volume| volume.spec.as_ref()?.claim_ref.as_ref());
            let claim = reference.and_then(|claim| claims.get(claim.namespace.as_deref()?, claim.name.as_deref()?));
            claim.as_ref().and_then(key).into_iter().collect()
        });
        workers.run(controller, 1, &context.metrics, &stop).await;
    }
}

impl Reconciler for VolumeExpand {
    type Key = Key;
    const NAME: &'static str = "volume-expand";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Error> {
        let Some(claim) = self.context.volume_claims.cache().get(&key.namespace, &key.name) else { return Ok(None) };
        let mut volume = self.context.volumes.cache().get("", volume_name(&claim));
        // The volume first, then its claim.
        for _ in 0..2 {
            let plan = plan::plan(&claim, volume.as_deref());
            let why = cause(Self::NAME, &plan.cause(), &claim.metadata);
            let mut grew = false;
            for action in plan.actions {
                match action {
                    Action::Grow(next) => {
                        volume = Some(Arc::new(self.context.client.update(&*next, &why).await?));
                        grew = true;
                    }
                    Action::Tell(next) => drop(self.context.client.update_status(&*next, &why).await?),
                    Action::Note(note) => self.context.note(&*claim, &note),
                }
            }
            if !grew {
                break;
            }
        }
        Ok(None)
    }
}
