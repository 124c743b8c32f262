//! Changing an object: read, change, check, write if nobody else wrote; again if somebody did.

use balsa_api::kind::Part;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::steps::Verb;
use futures::future::BoxFuture;
use serde_json::Value;

use super::body::{self, Body};
use super::injected::{self, Intent};
use super::read::Seen;
use super::{Api, fence, rules, steps};
use crate::admission;
use crate::allocation::{Claims, Fate};
use crate::request::{Call, Change, Form, Found, Operation, Review, Target, Write, is_outcome_unknown, store_error};
use crate::storage::{Written, envelope};
use crate::value;

/// How often a change is tried again after others wrote in between.
const ATTEMPTS: usize = 20;

/// The subresource's name as admission and managed fields know it.
pub fn part_name(part: Part<'_>) -> &str {
    match part {
        Part::Main => "",
        Part::Status => "status",
        Part::Other(name) => name,
    }
}

impl Api {
    /// PUT: the whole object. True: it was created.
    pub async fn replace(&self, call: &Call, target: Target<'_>, part: Part<'_>, body: Body) -> ApiResult<(Seen, bool)> {
        let mut object = body::check(call, target.kind, body)?;
        body::place_in(target.kind, &mut object, target.namespace)?;
        body::name_matches(&mut object, target.name)?;
        let change = |old: &Value| {
            rules::check_submitted(target, &object, old, false)?;
            Ok(object.clone())
        };
        let new = |not_found| {
            if !target.kind.create_on_update() || !value::uid(&object).is_empty() {
                return Err(not_found);
            }
            let mut object = object.clone();
            value::metadata(&mut object).remove("resourceVersion");
            Ok(object)
        };
        self.modify_or_create(call, Write { target, part, by_rules: true }, &change, new).await
    }

    /// Changes an object or, where there is none, creates what `new` makes of the 404. True: it was created.
    pub(super) async fn modify_or_create(
        &self,
        call: &Call,
        write: Write<'_>,
        change: Change<'_>,
        new: impl Fn(ApiError) -> ApiResult<Value>,
    ) -> ApiResult<(Seen, bool)> {
        let Write { target, part, .. } = write;
        for _ in 0..ATTEMPTS {
            let object = match self.modify(call, write, change).await {
                Err(error) if error.is_not_found() && error.details.kind == target.kind.names().plural && part == Part::Main => new(error)?,
                outcome => return Ok((Seen::Read(outcome?), false)),
            };
            match self.create_checked(call, target.kind, target.namespace, object).await {
                // Another request has created it since.
                Err(error) if error.is_already_exists() => {}
                outcome => return Ok((outcome?, true)),
            }
        }
        Err(ApiError::modified(&target.kind.gvr(), target.name))
    }

    /// Changes an object by a function of its present state. 404 where there is none.
    pub fn modify<'a>(&'a self, call: &'a Call, write: Write<'a>, change: Change<'a>) -> BoxFuture<'a, ApiResult<Found>> {
        Box::pin(async move {
            let outcome = self.modify_latest(call, write, change).await;
            if let Err(error) = &outcome {
                steps::refused(call, write.target, Verb::Update, error);
            }
            outcome
        })
    }

    async fn modify_latest(&self, call: &Call, write: Write<'_>, change: Change<'_>) -> ApiResult<Found> {
        let target = write.target;
        // The cache is nearly always right, and the transaction finds out when it is not.
        let cached = self.cache(target.kind)?.get(target.namespace, target.name);
        let (mut current, mut is_live) = match cached {
            Some(object) => (Some(self.show_one(target.kind, object).await?), false),
            None => (self.fetch(target).await?, true),
        };
        for _ in 0..ATTEMPTS {
            let Some(old) = current else { return Err(target.not_found()) };
            match self.modify_once(call, write, &old, change).await {
                Ok(Attempt::Done(found)) => return Ok(found),
                Ok(Attempt::Lost(fresh)) => (current, is_live) = (fresh, true),
                // What the cache was wrong about may be what was refused.
                Err(error) if !is_live && !is_outcome_unknown(&error) => {
                    let fresh = self.fetch(target).await?;
                    // It was not: nobody need be asked twice.
                    if fresh.as_ref().is_some_and(|fresh| fresh.revision == old.revision) {
                        return Err(error);
                    }
                    is_live = true;
                    current = fresh;
                }
                Err(error) => return Err(error),
            }
        }
        Err(ApiError::modified(&target.kind.gvr(), target.name))
    }

    async fn modify_once(&self, call: &Call, write: Write<'_>, old: &Found, change: Change<'_>) -> ApiResult<Attempt> {
        let Write { target, part, by_rules } = write;
        let kind = target.kind;
        let mut new = change(&old.value)?;
        value::set_type(&mut new, kind);
        let claims = if by_rules { self.apply_rules(call, target, part, &mut new, &old.value).await? } else { Claims::default() };
        let outcome = self.write_changed(call, target, old, new, change).await;
        let fate = match &outcome {
            Ok(Attempt::Done(_)) => Fate::Written,
            Ok(Attempt::Lost(_)) => Fate::Refused,
            Err(error) => Fate::of_error(error),
        };
        self.allocator().settle(claims, fate).await;
        outcome
    }

    /// The store transaction of a change.
    async fn write_changed(
        &self,
        call: &Call,
        target: Target<'_>,
        old: &Found,
        mut new: Value,
        change: Change<'_>,
    ) -> ApiResult<Attempt> {
        let kind = target.kind;
        let is_same = rules::is_same(&new, &old.value) && !rules::is_released(kind, &new, &old.value);
        let is_stale = async || self.store.is_stale(&target.key()).await.map_err(store_error);
        if is_same && !self.is_stored_otherwise(target).await? && (call.dry_run || !is_stale().await?) {
            // Nothing to write; but only the store knows whether this is still the state.
            return self.unchanged(call, target, old).await;
        }
        let gone = rules::is_released(kind, &new, &old.value);
        if call.dry_run {
            return self.unchanged(call, target, &Found::new(new, old.revision)).await;
        }
        let write = self.before_write(call, target, Intent::Update(old, &new, change)).await?;
        let key = target.key();
        let conditions = fence::conditions(call, target, &old.value, (!gone).then_some(&new));
        let (written, text) = if gone {
            (self.store.delete_if(&key, old.revision, &conditions).await.map_err(store_error)?, None)
        } else {
            let encoded = self.encode_for_put(target, &new).await?;
            (self.put(target, &encoded, old.revision, &conditions).await?, encoded.text)
        };
        match written {
            Written::Done(revision) => {
                tracing::debug!(key, revision, gone, user = call.caller.user, cause = call.cause, "changed");
                steps::written(call, target, if gone { Verb::Delete } else { Verb::Update }, value::uid(&new), revision);
                injected::written(call, write);
                if gone {
                    self.allocator().release_all(target, &old.value).await;
                }
                envelope::set_revision(&mut new, revision);
                self.hear_definition(kind, revision).await;
                let json = text.filter(|_| call.response == Some(Form::Json)).map(|text| text.at(revision));
                Ok(Attempt::Done(Found { value: new, revision, json }))
            }
            Written::Conflict(Some(entry)) => Ok(Attempt::Lost(Some(self.open(target.kind, &entry).await?))),
            Written::Conflict(None) => Ok(Attempt::Lost(None)),
        }
    }

    async fn apply_rules(
        &self,
        call: &Call,
        target: Target<'_>,
        part: Part<'_>,
        new: &mut Value,
        old: &Value,
    ) -> ApiResult<Claims> {
        let kind = target.kind;
        rules::stamp_changed(new, old);
        kind.default(new);
        let subresource = part_name(part);
        let review = Review { call, target, operation: Operation::Update, subresource, old: Some(old) };
        // As in Kubernetes, owners follow what was sent, not what the server then restores or adds.
        if part == Part::Main {
            self.track_managers(call, kind, new, Some(old), subresource)?;
            admission::mutate(&self.admission(), &self.hooks, &review, new).await?;
            // After admission: the generation counts what a webhook has changed, and not what it has put back.
            kind.prepare_update(new, old, part);
        } else {
            kind.prepare_update(new, old, part);
            self.track_managers(call, kind, new, Some(old), subresource)?;
            admission::mutate(&self.admission(), &self.hooks, &review, new).await?;
            // Of what admission adds, too, only resources are kept, and they count for the generation.
            if admission::pod_resize::is_resize(&review) {
                kind.prepare_update(new, old, part);
            }
        }
        self.authorizer.check_grants(&review, new)?;
        let claims = match part {
            Part::Main => self.allocator().allocate(call, target, new, Some(old)).await?,
            Part::Status | Part::Other(_) => Claims::default(),
        };
        match self.admit_changed(&review, part, new, old).await {
            Ok(()) => Ok(claims),
            Err(error) => {
                self.allocator().settle(claims, Fate::Refused).await;
                Err(error)
            }
        }
    }

    async fn admit_changed(&self, review: &Review<'_>, part: Part<'_>, new: &Value, old: &Value) -> ApiResult<()> {
        let Review { call, target, .. } = *review;
        rules::check_readable(new, Some(old))?;
        let mut findings = rules::check_finalizers(new, old);
        findings.extend(target.kind.validate_update(new, old, part));
        if !findings.is_empty() {
            return Err(ApiError::invalid(&target.kind.gvk(), target.name, &findings));
        }
        if part == Part::Main {
            target.kind.warnings(new, Some(old)).into_iter().for_each(|text| call.warn(text));
        }
        admission::validate(&self.admission(), &self.hooks, review, new).await
    }

    /// A write that changes nothing: the state stands if the store still has this revision.
    async fn unchanged(&self, call: &Call, target: Target<'_>, found: &Found) -> ApiResult<Attempt> {
        let current = self.fetch(target).await?;
        match current {
            Some(current) if current.revision == found.revision => Ok(Attempt::Done(found.clone())),
            current if call.dry_run && current.is_none() => Err(target.not_found()),
            current => Ok(Attempt::Lost(current)),
        }
    }
}

enum Attempt {
    Done(Found),
    /// Somebody else wrote; how it is now.
    Lost(Option<Found>),
}
