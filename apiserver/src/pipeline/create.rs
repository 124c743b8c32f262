//! Creating an object.

use std::ops::Range;

use balsa_api::field::FieldError;
use balsa_api::kind::Kind;
use balsa_api::{names, protobuf};
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::steps::Verb;
use futures::future::BoxFuture;
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use super::body::{self, Body};
use super::injected::{self, Intent};
use super::read::Seen;
use super::{Api, rules, steps};
use crate::admission;
use crate::allocation::Fate;
use crate::request::{Call, Form, Found, Operation, Review, Target};
use crate::storage::Written;
use crate::storage::conditions::Conditions;
use crate::storage::envelope::{self, Unversioned};
use crate::value;
use crate::watch_cache::object::Object;

/// How often another generated name is tried.
const ATTEMPTS: usize = 8;

/// Seconds that an event is kept.
const EVENT_TTL: u32 = 3600;

/// How long objects of a kind are kept; for ever unless said.
pub fn ttl(kind: &dyn Kind) -> Option<u32> {
    (kind.names().plural == "events").then_some(EVENT_TTL)
}

/// Nothing new is made of what is about to go.
pub(super) fn refuse_terminating(kind: &dyn Kind) -> ApiResult<()> {
    match kind.custom().is_some_and(|custom| custom.shared.terminating) {
        true => {
            let text = "create not allowed while custom resource definition is terminating";
            Err(ApiError::new(405, "MethodNotAllowed", text))
        }
        false => Ok(()),
    }
}

/// A new object while the store writes it.
enum Pending {
    /// With its protobuf, if the client wants that.
    Text(Unversioned, Option<protobuf::Encoded>),
    /// The store gets another version of it, or the caller needs the value.
    Value(Value),
}

impl Pending {
    /// Frees `object` before the wait if it can, so that the next request reuses this memory while the processor still caches it.
    fn new(object: Value, text: Option<Unversioned>, response: Option<Form>) -> Self {
        match (text, response) {
            (Some(text), Some(Form::Json)) => Self::Text(text, None),
            (Some(text), Some(Form::Protobuf)) => Self::Text(text, protobuf::encode(&object)),
            _ => Self::Value(object),
        }
    }

    fn written(self, target: Target<'_>, revision: u64) -> Seen {
        match self {
            Self::Text(text, protobuf) => {
                let protobuf = protobuf.and_then(|encoded| encoded.at(revision));
                Seen::Cached(Object::answer(target.namespace, target.name, revision, text.at(revision), protobuf).into())
            }
            Self::Value(mut value) => {
                envelope::set_revision(&mut value, revision);
                Seen::Read(Found::new(value, revision))
            }
        }
    }
}

impl Api {
    /// Creates what `body` says in `namespace`.
    pub async fn create(&self, call: &Call, kind: &dyn Kind, namespace: &str, body: Body) -> ApiResult<Seen> {
        refuse_terminating(kind)?;
        let object = body::check(call, kind, body)?;
        self.create_checked(call, kind, namespace, object).await
    }

    /// As [`Self::create`], with an object that is of its kind already.
    pub async fn create_checked(
        &self,
        call: &Call,
        kind: &dyn Kind,
        namespace: &str,
        mut object: Value,
    ) -> ApiResult<Seen> {
        body::place_in(kind, &mut object, namespace)?;
        let prefix = value::text(&object, "/metadata/generateName").to_owned();
        if !value::name(&object).is_empty() || prefix.is_empty() {
            return self.create_once(call, kind, namespace, object, None).await;
        }
        let mut attempt = 0;
        loop {
            attempt += 1;
            match self.create_once(call, kind, namespace, object.clone(), Some(names::generate_name(&prefix))).await {
                Err(error) if error.is_already_exists() && attempt < ATTEMPTS => {}
                outcome => return outcome,
            }
        }
    }

    fn create_once<'a>(
        &'a self,
        call: &'a Call,
        kind: &'a dyn Kind,
        namespace: &'a str,
        object: Value,
        generated: Option<String>,
    ) -> BoxFuture<'a, ApiResult<Seen>> {
        Box::pin(async move {
            let name = generated.as_deref().unwrap_or_else(|| value::name(&object)).to_owned();
            let outcome = self.admit_and_insert(call, kind, namespace, object, generated).await;
            if let Err(error) = &outcome {
                steps::refused(call, Target { kind, namespace, name: &name }, Verb::Create, error);
            }
            outcome
        })
    }

    async fn admit_and_insert(
        &self,
        call: &Call,
        kind: &dyn Kind,
        namespace: &str,
        mut object: Value,
        generated: Option<String>,
    ) -> ApiResult<Seen> {
        let admission_began = balsa_process::clock::now();
        // Refused as late as in Kubernetes: what admission says comes first. There the store refuses it, which a dry run does not reach.
        let is_old = !call.dry_run && !value::text(&object, "/metadata/resourceVersion").is_empty();
        rules::stamp_new(&mut object, names::new_uid(), call.now);
        kind.default(&mut object);
        let given = value::name(&object).to_owned();
        let target = Target { kind, namespace, name: &given };
        let review = Review { call, target, operation: Operation::Create, subresource: "", old: None };
        admission::resource_quota::wait_for_first_quotas(&self.admission(), &review).await?;
        // What admission and the server add is nobody's.
        self.track_managers(call, kind, &mut object, None, "")?;
        admission::mutate(&self.admission(), &self.hooks, &review, &mut object).await?;
        // As in Kubernetes, mutating admission sees no generated name, and may give one itself.
        if let Some(generated) = generated.filter(|_| value::name(&object).is_empty()) {
            value::metadata(&mut object).insert("name".to_owned(), generated.into());
        }
        let name = if given.is_empty() { value::name(&object).to_owned() } else { given.clone() };
        let target = Target { kind, namespace, name: &name };
        let review = Review { call, target, operation: Operation::Create, subresource: "", old: None };
        // What the server sets follows from what admission has made of the object, such as a pod's QoS class from its limits.
        kind.prepare_create(&mut object);
        super::graceful::prepare_new(kind, &mut object);
        admission::stamps::stamp(&review, &mut object);
        self.authorizer.check_grants(&review, &object)?;
        if name.is_empty() {
            let finding = FieldError::required("metadata.name", "name or generateName is required");
            return Err(ApiError::invalid(&kind.gvk(), "", &[finding]));
        }
        let claims = self.allocator().allocate(call, target, &mut object, None).await?;
        let outcome = match self.admit_new(&review, &object).await {
            Ok(()) if is_old => Err(ApiError::bad_request("resourceVersion should not be set on objects to be created")),
            Ok(()) => self.insert(call, target, object, admission_began..balsa_process::clock::now()).await,
            Err(error) => Err(error),
        };
        let fate = outcome.as_ref().map_or_else(Fate::of_error, |_| Fate::Written);
        self.allocator().settle(claims, fate).await;
        if outcome.is_ok() && !call.dry_run {
            admission::resource_quota::wait_until_in_force(&self.admission(), &review).await;
        }
        outcome
    }

    async fn admit_new(&self, review: &Review<'_>, object: &Value) -> ApiResult<()> {
        let Review { call, target, .. } = *review;
        rules::check_readable(object, None)?;
        let findings = target.kind.validate_create(object);
        if !findings.is_empty() {
            return Err(ApiError::invalid(&target.kind.gvk(), target.name, &findings));
        }
        target.kind.warnings(object, None).into_iter().for_each(|text| call.warn(text));
        admission::validate(&self.admission(), &self.hooks, review, object).await
    }

    /// The store transaction of a creation.
    async fn insert(&self, call: &Call, target: Target<'_>, object: Value, admission: Range<Timestamp>) -> ApiResult<Seen> {
        let exists = |taken: Option<Value>| {
            let mut error = ApiError::already_exists(&target.kind.gvr(), target.name);
            if taken.is_some_and(|taken| value::is_deleting(&taken)) {
                error.message.insert_str(0, "object is being deleted: ");
            }
            error
        };
        if call.dry_run {
            let taken = self.fetch(target).await?.map(|found| found.value);
            return if taken.is_some() { Err(exists(taken)) } else { Ok(Seen::Read(Found::new(object, 0))) };
        }
        let write = self.before_write(call, target, Intent::Create(&object)).await?;
        let uid = value::uid(&object).to_owned();
        let mut encoded = self.encode_for_put(target, &object).await?;
        let pending = Pending::new(object, encoded.text.take(), call.response);
        match self.put(target, &encoded, 0, &Conditions { guards: &call.guards, deletes: None }).await? {
            Written::Done(revision) => {
                tracing::debug!(
                    key = target.key(), revision, user = call.caller.user, cause = call.cause, "created"
                );
                steps::created(call, target, &uid, revision, admission);
                injected::written(call, write);
                self.hear_definition(target.kind, revision).await;
                Ok(pending.written(target, revision))
            }
            Written::Conflict(entry) => Err(exists(entry.and_then(|entry| envelope::decode(entry.value, entry.revision).ok()))),
        }
    }
}
