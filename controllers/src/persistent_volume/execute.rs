//! Watches claims, volumes, classes and what nodes hold; plans, writes, and plans again upon what was written.
//!
//! One worker: two of them could choose the same volume for two claims. The server would refuse the second, but the way
//! there is longer.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use balsa_api::builtin_storage::{self, HELD, REMOVE};
use balsa_client::informer::{Change, key_of};
use balsa_client::{Cause, DeleteOptions, Error, Optional as _, Patch};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::{CSINode, StorageClass};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::observe::{self, Writes};
use super::plan::{self, Action, phase, volume_name};
use super::{matching, provision};
use crate::common::Key as Name;
use crate::runtime::context::{cause, open_claims, reserved_for};
use crate::runtime::{Context, Reconciler, Workers, synced};

/// Writes for one key before others have their turn.
const MOST_STEPS: usize = 10;

/// What is looked at.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// A claim: namespace and name.
    Claim(String, String),
    /// A volume.
    Volume(String),
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claim(namespace, name) => write!(f, "claim {namespace}/{name}"),
            Self::Volume(name) => write!(f, "volume {name}"),
        }
    }
}

/// The controller of claims and volumes.
pub struct PersistentVolumes {
    context: Context,
    writes: Arc<Writes>,
    queue: balsa_client::workqueue::WorkQueue<Key>,
}

fn claim_key(claim: &PersistentVolumeClaim) -> Key {
    let Name { namespace, name } = Name::of(&claim.metadata);
    Key::Claim(namespace, name)
}

fn volume_key(volume: &PersistentVolume) -> Key {
    Key::Volume(volume.metadata.name.clone().unwrap_or_default())
}

impl PersistentVolumes {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [volumes, volume_claims, storage_classes, csi_nodes, nodes, pods]).await {
            return;
        }
        let writes = Arc::new(Writes::default());
        let mut workers = Workers::default();
        let controller = Arc::new(Self { context: context.clone(), writes: writes.clone(), queue: workers.queue.clone() });
        let (volumes, claims) = (context.volumes.cache(), context.volume_claims.cache());
        let seen = writes.clone();
        workers.feed(&context.volume_claims, move |change| {
            seen.claims.seen(change.old.as_ref(), change.new.as_ref());
            let Some(claim) = change.object() else { return Vec::new() };
            let mut keys = vec![claim_key(claim)];
            let both = change.old.iter().chain(change.new.iter());
            keys.extend(both.map(|claim| volume_name(claim)).filter(|name| !name.is_empty()).map(|name| Key::Volume(name.to_owned())));
            keys.push(Key::Volume(provision::name(claim)));
            keys.extend(volumes.by_index(&reserved_for(&key_of(&claim.metadata))).iter().map(|volume| volume_key(volume)));
            keys.sort();
            keys.dedup();
            keys
        });
        let open = claims.clone();
        workers.feed(&context.volumes, move |change| {
            writes.volumes.seen(change.old.as_ref(), change.new.as_ref());
            let Some(volume) = change.object() else { return Vec::new() };
            let mut keys = vec![volume_key(volume)];
            let both = change.old.iter().chain(change.new.iter());
            let references = both.filter_map(|volume| volume.spec.as_ref()?.claim_ref.clone());
            keys.extend(references.map(|claim| Key::Claim(claim.namespace.unwrap_or_default(), claim.name.unwrap_or_default())));
            if became_free(&change) {
                keys.extend(open.by_index(&open_claims(matching::class_of_volume(volume))).iter().map(|claim| claim_key(claim)));
            }
            keys.sort();
            keys.dedup();
            keys
        });
        workers.feed(&context.storage_classes, move |change: &Change<StorageClass>| {
            let name = change.object().and_then(|class| class.metadata.name.clone()).unwrap_or_default();
            let waiting = claims.by_index(&open_claims(&name)).into_iter().chain(claims.by_index(&open_claims("")));
            waiting.map(|claim| claim_key(&claim)).collect()
        });
        workers.feed(&context.csi_nodes, |change: &Change<CSINode>| {
            let held = |node: &Option<Arc<CSINode>>| node.as_ref().map(|node| observe::handles(node, HELD)).unwrap_or_default();
            held(&change.old).difference(&held(&change.new)).cloned().map(Key::Volume).collect()
        });
        let caches = context.clone();
        let to_mark = move |node: Option<&str>| -> Vec<Key> {
            observe::to_mark(&caches, node.unwrap_or_default()).iter().map(|volume| volume_key(volume)).collect()
        };
        let on_report = to_mark.clone();
        workers.feed(&context.csi_nodes, move |change| on_report(change.object().and_then(|node| node.metadata.name.as_deref())));
        // A report counts only once its node is ready.
        workers.feed(&context.nodes, move |change| to_mark(change.object().and_then(|node| node.metadata.name.as_deref())));
        workers.run(controller, 1, &context.metrics, &stop).await;
    }

    async fn claim(&self, namespace: &str, name: &str) -> Result<Option<Duration>, Error> {
        for _ in 0..MOST_STEPS {
            let Some(claim) = observe::claim(&self.context, &self.writes, namespace, name) else { return Ok(None) };
            let view = observe::of_claim(&self.context, &self.writes, claim.clone());
            let plan = plan::plan_claim(&view);
            let why = cause(Self::NAME, &plan.cause(), &claim.metadata);
            let mut wrote = false;
            for action in plan.actions {
                tracing::debug!(controller = Self::NAME, claim = %key_of(&claim.metadata), %action);
                match action {
                    Action::Note(note) | Action::NoteClaim(note) => self.context.note(&*claim, &note),
                    action => {
                        self.write(action, &why).await?;
                        wrote = true;
                    }
                }
            }
            if !wrote {
                return Ok(plan.requeue_after);
            }
        }
        Ok(Some(Duration::ZERO))
    }

    async fn volume(&self, name: &str) -> Result<Option<Duration>, Error> {
        for _ in 0..MOST_STEPS {
            let Some(volume) = observe::volume(&self.context, &self.writes, name) else { return Ok(None) };
            let view = observe::of_volume(&self.context, &self.writes, volume.clone()).await?;
            let plan = plan::plan_volume(&view);
            let why = cause(Self::NAME, &plan.cause(), &volume.metadata);
            let mut wrote = false;
            for action in plan.actions {
                tracing::debug!(controller = Self::NAME, volume = name, %action);
                match action {
                    Action::Note(note) => self.context.note(&*volume, &note),
                    Action::NoteClaim(note) => {
                        if let Some(claim) = &view.claim {
                            self.context.note(&**claim, &note);
                        }
                    }
                    Action::LookAtClaim(key) => self.queue.add(Key::Claim(key.namespace, key.name)),
                    Action::AskRemoval { handle, nodes } => self.ask_removal(&handle, &nodes, &why).await?,
                    action => {
                        self.write(action, &why).await?;
                        wrote = true;
                    }
                }
            }
            if !wrote {
                return Ok(plan.requeue_after);
            }
        }
        Ok(Some(Duration::ZERO))
    }

    /// One write of a claim or volume; what became of it is what the next plan sees.
    async fn write(&self, action: Action, why: &Cause) -> Result<(), Error> {
        let client = &self.context.client;
        let volume = |written: PersistentVolume| {
            self.queue.add(volume_key(&written));
            self.writes.volumes.wrote(written);
        };
        match action {
            Action::CreateVolume(new) => match client.create("", &*new, why).await {
                Ok(made) => volume(made),
                // An answer of ours was lost: the cache will show it.
                Err(error) if error.is_already_exists() => {
                    volume(client.get("", new.metadata.name.as_deref().unwrap_or_default()).await?);
                }
                Err(error) => return Err(error),
            },
            Action::UpdateVolume(new) => {
                let written = self.lost(client.update(&*new, why).await, &new)?;
                written.into_iter().for_each(volume);
            }
            Action::UpdateVolumeStatus(new) => {
                let written = self.lost(client.update_status(&*new, why).await, &new)?;
                written.into_iter().for_each(volume);
            }
            Action::DeleteVolume { name, uid } => {
                let gone = || {
                    let mut object = PersistentVolume::default();
                    (object.metadata.name, object.metadata.uid) = (Some(name.clone()), Some(uid.clone()));
                    self.writes.volumes.gone(&object);
                };
                let options = DeleteOptions { uid: Some(uid.clone()), ..DeleteOptions::default() };
                client.delete::<PersistentVolume>("", &name, options, why).await.optional()?;
                match client.get::<PersistentVolume>("", &name).await {
                    // Somebody's finalizer holds it.
                    Ok(left) if left.metadata.uid.as_ref() == Some(&uid) => self.writes.volumes.wrote(left),
                    Ok(_) => gone(),
                    Err(error) if error.is_not_found() => gone(),
                    Err(error) => return Err(error),
                }
            }
            Action::UpdateClaim(new) => self.claim_written(client.update(&*new, why).await, &new)?,
            Action::UpdateClaimStatus(new) => self.claim_written(client.update_status(&*new, why).await, &new)?,
            Action::AskRemoval { .. } | Action::LookAtClaim(_) | Action::Note(_) | Action::NoteClaim(_) => {}
        }
        Ok(())
    }

    fn claim_written(&self, outcome: Result<PersistentVolumeClaim, Error>, claim: &PersistentVolumeClaim) -> Result<(), Error> {
        match outcome {
            Ok(written) => self.writes.claims.wrote(written),
            Err(error) => {
                if error.is_not_found() {
                    self.writes.claims.gone(claim);
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Without its last finalizer a volume that is going is gone.
    fn lost(&self, outcome: Result<PersistentVolume, Error>, volume: &PersistentVolume) -> Result<Option<PersistentVolume>, Error> {
        match outcome {
            Ok(written) if written.metadata.deletion_timestamp.is_some() && written.metadata.finalizers.iter().flatten().next().is_none() => {
                self.writes.volumes.gone(volume);
                Ok(None)
            }
            Err(error) if error.is_not_found() => {
                self.writes.volumes.gone(volume);
                Err(error)
            }
            outcome => outcome.map(Some),
        }
    }

    /// Tells node agents, through their CSINodes, which data is to go. What is gone already is not asked for again.
    async fn ask_removal(&self, handle: &str, nodes: &[String], why: &Cause) -> Result<(), Error> {
        for node in nodes {
            let Some(live) = self.context.client.get::<CSINode>("", node).await.optional()? else { continue };
            let asked = observe::handles(&live, REMOVE);
            let held = observe::handles(&live, HELD);
            let mut wanted: std::collections::BTreeSet<String> = asked.intersection(&held).cloned().collect();
            wanted.insert(handle.to_owned());
            if wanted == asked {
                continue;
            }
            let patch = json!({"metadata": {"uid": live.metadata.uid, "annotations": {REMOVE: builtin_storage::text(&wanted)}}});
            self.context.client.patch::<CSINode>("", node, "", Patch::Merge(patch), why).await?;
        }
        Ok(())
    }
}

/// Whether a volume can be taken now that could not before.
fn became_free(change: &Change<PersistentVolume>) -> bool {
    let free = |volume: &Option<Arc<PersistentVolume>>| {
        volume.as_ref().is_some_and(|volume| phase(volume) == "Available" && volume.metadata.deletion_timestamp.is_none())
    };
    free(&change.new) && (change.merged || !free(&change.old))
}

impl Reconciler for PersistentVolumes {
    type Key = Key;
    const NAME: &'static str = "persistentvolume-binder";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Error> {
        self.writes.volumes.forget_up_to(self.context.volumes.cache().revision());
        self.writes.claims.forget_up_to(self.context.volume_claims.cache().revision());
        match key {
            Key::Claim(namespace, name) => self.claim(namespace, name).await,
            Key::Volume(name) => self.volume(name).await,
        }
    }
}
