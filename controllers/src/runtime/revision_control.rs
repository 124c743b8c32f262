//! Writes of ControllerRevisions on behalf of an owner. No policy.

use balsa_client::informer::Change;
use balsa_client::{Cause, DeleteOptions, Error, Object, Optional as _, Patch};
use k8s_openapi::api::apps::v1::ControllerRevision;

use super::Context;
use crate::common::history::{Write, name};
use crate::common::selector::Labels;
use crate::common::{Key, owners};

/// What became of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// It is as it was asked for.
    Done,
    /// The name belongs to other data: another collision count makes another name.
    Collision,
}

/// Carries out one write.
pub async fn write<K: Object>(context: &Context, owner: &K, write: &Write, why: &Cause) -> Result<Outcome, Error> {
    let client = &context.client;
    let namespace = owner.metadata().namespace.as_deref().unwrap_or_default();
    match write {
        Write::Adopt { name, patch } => {
            context.check_adopter(owner).await?;
            client.patch::<ControllerRevision>(namespace, name, "", Patch::Merge(patch.clone()), why).await?;
        }
        Write::Create(revision) => match client.create(namespace, &**revision, why).await {
            Err(error) if error.is_already_exists() => {
                let live: ControllerRevision = client.get(namespace, name(revision)).await?;
                return Ok(if live.data == revision.data { Outcome::Done } else { Outcome::Collision });
            }
            created => drop(created?),
        },
        Write::Renumber(revision) => drop(client.update(&**revision, why).await?),
        Write::Delete { name, uid } => {
            let options = DeleteOptions { uid: Some(uid.clone()), ..DeleteOptions::default() };
            client.delete::<ControllerRevision>(namespace, name, options, why).await.optional()?;
        }
    }
    Ok(Outcome::Done)
}

/// The owners of `kind` that a change of a revision concerns. `matching` finds those that may adopt it, by namespace and labels.
pub fn owners_of(change: &Change<ControllerRevision>, kind: &str, matching: impl Fn(&str, Option<&Labels>) -> Vec<Key>) -> Vec<Key> {
    let Some(revision) = change.object() else { return Vec::new() };
    let namespace = revision.metadata.namespace.as_deref().unwrap_or_default();
    match owners::controller_of(&revision.metadata) {
        // One that comes or changes is our own doing, or tells nothing new until the set changes.
        Some(reference) if reference.kind == kind && change.new.is_none() => vec![Key::new(namespace, &reference.name)],
        Some(_) => Vec::new(),
        None => matching(namespace, revision.metadata.labels.as_ref()),
    }
}
