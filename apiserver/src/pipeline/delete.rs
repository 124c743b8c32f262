//! Deleting objects, one or many.

use balsa_api::kind::Kind;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::steps::Verb;
use futures::future::BoxFuture;
use serde_json::Value;

use super::graceful::{self, Outcome};
use super::injected::{self, Intent};
use super::list::{ListQuery, Listed};
use super::{Api, fence, steps};
use crate::admission;
use crate::request::{Call, DeleteOptions, Found, Operation, Review, Target, outcome_unknown, store_error};
use crate::storage::{Written, envelope};

/// How often a delete is tried again after others wrote in between.
const ATTEMPTS: usize = 20;

/// What a delete came to.
#[derive(Debug)]
pub struct Deleted {
    /// The object as it is now or as it was last.
    pub found: Found,
    /// Whether it is gone from the store.
    pub gone: bool,
}

impl Api {
    /// Deletes one object.
    pub fn delete<'a>(
        &'a self,
        call: &'a Call,
        target: Target<'a>,
        options: &'a DeleteOptions,
    ) -> BoxFuture<'a, ApiResult<Deleted>> {
        Box::pin(async move {
            let mut current = self.fetch(target).await?;
            for _ in 0..ATTEMPTS {
                let Some(old) = current else { return Err(target.not_found()) };
                options.preconditions.check_deletion(target, &old.value)?;
                let review = Review { call, target, operation: Operation::Delete, subresource: "", old: Some(&old.value) };
                admission::validate(&self.admission(), &self.hooks, &review, &old.value).await?;
                admission::hooks::delete(&self.admission(), &self.hooks, &review, &old.value, options).await?;
                let (mut new, gone) = match graceful::decide(target.kind, &old.value, options, call.now) {
                    Outcome::Keep => return Ok(Deleted { found: old, gone: false }),
                    Outcome::Remove(new) => (new, true),
                    Outcome::Mark(new) => (new, false),
                };
                if call.dry_run || options.dry_run {
                    return Ok(Deleted { found: Found::new(new, old.revision), gone });
                }
                let write = self.before_write(call, target, Intent::Delete(&old, options)).await?;
                match self.carry_out(call, target, &old, &new, gone).await? {
                    Written::Done(revision) => {
                        if gone {
                            self.allocator().release_all(target, &old.value).await;
                        }
                        let (user, cause) = (&call.caller.user, &call.cause);
                        tracing::debug!(key = target.key(), revision, gone, user, cause, "deleted");
                        let verb = if gone { Verb::Delete } else { Verb::MarkDeleted };
                        steps::written(call, target, verb, crate::value::uid(&new), revision);
                        injected::written(call, write);
                        envelope::set_revision(&mut new, revision);
                        return Ok(Deleted { found: Found::new(new, revision), gone });
                    }
                    Written::Conflict(Some(entry)) => current = Some(self.open(target.kind, &entry).await?),
                    Written::Conflict(None) => current = None,
                }
            }
            Err(ApiError::modified(&target.kind.gvr(), target.name))
        })
    }

    async fn carry_out(&self, call: &Call, target: Target<'_>, old: &Found, new: &Value, gone: bool) -> ApiResult<Written> {
        let conditions = fence::conditions(call, target, &old.value, (!gone).then_some(new));
        if !gone {
            return self.put(target, &self.encode_for_put(target, new).await?, old.revision, &conditions).await;
        }
        self.store.delete_if(&target.key(), old.revision, &conditions).await.map_err(store_error)
    }

    /// Deletes everything that a query selects. Returns what was selected.
    pub async fn delete_collection(
        &self,
        call: &Call,
        kind: &dyn Kind,
        query: &ListQuery,
        options: &DeleteOptions,
    ) -> ApiResult<Listed> {
        let listed = self.list(kind, query).await?;
        for (done, object) in listed.items.iter().enumerate() {
            let target = Target { kind, namespace: &object.namespace, name: &object.name };
            match self.delete(call, target, options).await {
                Err(error) if error.is_not_found() => {}
                // An error that invites a repetition would say that nothing was deleted.
                Err(error) if done > 0 && error.details.retry_after_seconds > 0 => {
                    return Err(outcome_unknown(&format!("{done} of {} objects were deleted: {error}", listed.items.len())));
                }
                outcome => drop(outcome?),
            }
        }
        Ok(listed)
    }
}
