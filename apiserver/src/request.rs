//! The plain types of a request, shared by the pipeline and the stages that it calls. No IO.

use std::collections::BTreeMap;
use std::sync::OnceLock;

pub use balsa_api::decode::FieldValidation;
use balsa_api::kind::{Kind, Part};
use balsa_api::quota::Amounts;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::api_fault;
use balsa_process::lock::Mutex;
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use crate::authn::Caller;
use crate::storage::conditions::Guard;
use crate::storage::{StoreError, faces, place, resource_prefix};
use crate::value;

/// Maximum number of warnings in a response.
const MAX_WARNINGS: usize = 100;

/// The caller and the options of a request.
#[derive(Debug)]
pub struct Call {
    /// The authenticated caller (after impersonation).
    pub caller: Caller,
    /// The component's reason; empty for people.
    pub cause: String,
    /// Run every stage, but store nothing.
    pub dry_run: bool,
    /// The field manager.
    pub manager: String,
    /// Whether this is a server-side apply, which tracks field ownership itself.
    pub applies: bool,
    /// The form of the response, which a write may prepare. `None` if the caller needs the decoded object.
    pub response: Option<Form>,
    /// Unknown and duplicate fields.
    pub field_validation: FieldValidation,
    /// When the request came in.
    pub now: Timestamp,
    /// Warnings for the response.
    pub warnings: Mutex<Vec<String>>,
    /// What admission adds to the audit log.
    pub annotations: Mutex<BTreeMap<String, String>>,
    /// What quotas were charged so far. Admission runs again after a conflict, and must not charge the same again.
    pub charges: Mutex<Vec<Charge>>,
    /// What each of its writes requires of other keys.
    pub guards: Vec<Guard>,
    /// Set if an injected fault may hit it.
    pub faultable: Option<Box<Faultable>>,
}

/// What injected faults need to know of a request, and what they have done to it.
#[derive(Debug, Default)]
pub struct Faultable {
    /// Without its writes.
    pub request: api_fault::Request,
    /// What it has stored so far.
    pub written: Mutex<Vec<api_fault::Write>>,
    /// The status that a write of it got. The server's own retries get it too.
    pub refusal: OnceLock<u16>,
}

/// An amount that was added to a ResourceQuota's usage.
#[derive(Debug, Clone, PartialEq)]
pub struct Charge {
    /// The quota's name.
    pub quota: String,
    /// The key of the object that uses it.
    pub key: String,
    /// The amount.
    pub usage: Amounts,
}

impl Call {
    /// A call of the apiserver itself.
    pub fn internal(cause: &str) -> Self {
        Self {
            caller: Caller::apiserver(),
            cause: cause.to_owned(),
            dry_run: false,
            manager: "kube-apiserver".to_owned(),
            applies: false,
            response: None,
            field_validation: FieldValidation::Ignore,
            now: balsa_process::clock::now(),
            warnings: Mutex::default(),
            annotations: Mutex::default(),
            charges: Mutex::default(),
            guards: Vec::new(),
            faultable: None,
        }
    }

    /// Adds to what the audit log says of this call. The first value of a key stays.
    pub fn annotate(&self, key: String, text: String) {
        self.annotations.lock().entry(key).or_insert(text);
    }

    /// Adds a warning for the caller.
    pub fn warn(&self, text: impl Into<String>) {
        let mut warnings = self.warnings.lock();
        let text = text.into();
        if warnings.len() < MAX_WARNINGS && !warnings.contains(&text) {
            warnings.push(text);
        }
    }
}

/// What an answer is written in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Form {
    /// `application/json`
    #[default]
    Json,
    /// `application/yaml`
    Yaml,
    /// `application/vnd.kubernetes.protobuf`
    Protobuf,
}

/// One object with its revision.
#[derive(Debug, Clone)]
pub struct Found {
    /// The object, resourceVersion included.
    pub value: Value,
    /// Its revision.
    pub revision: u64,
    /// The text of `value`, if an update has encoded it already.
    pub json: Option<bytes::Bytes>,
}

impl Found {
    /// An object that is not encoded.
    pub fn new(value: Value, revision: u64) -> Self {
        Self { value, revision, json: None }
    }
}

/// How an object of this kind is addressed.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    /// The kind.
    pub kind: &'a dyn Kind,
    /// Empty for cluster-scoped kinds.
    pub namespace: &'a str,
    /// The object's name.
    pub name: &'a str,
}

impl Target<'_> {
    /// The object's key in the store.
    pub fn key(&self) -> String {
        let (group, plural) = faces::stored_as(self.kind);
        format!("{}{}", resource_prefix(group, plural), place(self.namespace, self.name))
    }

    /// `pods "x" not found`
    pub fn not_found(&self) -> ApiError {
        ApiError::not_found(&self.kind.gvr(), self.name)
    }
}

/// Computes the new object from the current one. Called again for each attempt.
pub type Change<'a> = &'a (dyn Fn(&Value) -> ApiResult<Value> + Send + Sync);

/// Which part of an object is written, and by which rules.
#[derive(Clone, Copy)]
pub struct Write<'a> {
    /// The object.
    pub target: Target<'a>,
    /// The main object or a subresource.
    pub part: Part<'a>,
    /// Whether kind rules (defaults, update validation, admission) apply; internal writes skip them.
    pub by_rules: bool,
}

/// What is being done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// A new object.
    Create,
    /// A change.
    Update,
    /// A deletion.
    Delete,
}

/// A write under review.
pub struct Review<'a> {
    /// The caller and options.
    pub call: &'a Call,
    /// Which object.
    pub target: Target<'a>,
    /// What is done.
    pub operation: Operation,
    /// Empty: the object itself.
    pub subresource: &'a str,
    /// The state before.
    pub old: Option<&'a Value>,
}

impl Review<'_> {
    /// Whether it is a write of this core resource itself.
    pub fn is(&self, plural: &str) -> bool {
        let names = self.target.kind.names();
        names.group.is_empty() && names.plural == plural && self.subresource.is_empty()
    }

    /// Whether it creates an object of this core resource.
    pub fn creates(&self, plural: &str) -> bool {
        self.operation == Operation::Create && self.is(plural)
    }
}

/// Options of a delete.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeleteOptions {
    /// Seconds; `None`: the object's own.
    pub grace_period_seconds: Option<i64>,
    /// What becomes of dependents.
    pub propagation: Option<Propagation>,
    /// What the object must be.
    pub preconditions: Preconditions,
    /// Report the result without deleting.
    pub dry_run: bool,
}

/// What becomes of the dependents of a deleted object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Propagation {
    /// Collected after it.
    Background,
    /// Collected before it.
    Foreground,
    /// Kept, without the reference to it.
    Orphan,
}

impl Propagation {
    /// By its name.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "Background" => Some(Self::Background),
            "Foreground" => Some(Self::Foreground),
            "Orphan" => Some(Self::Orphan),
            _ => None,
        }
    }
}

/// Preconditions of a delete or an update.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Preconditions {
    /// metadata.uid
    pub uid: Option<String>,
    /// metadata.resourceVersion
    pub version: Option<String>,
}

impl Preconditions {
    /// 409 where the object is not the one meant.
    pub fn check(&self, target: Target<'_>, object: &Value) -> ApiResult<()> {
        let conflict = |detail: String| Err(ApiError::conflict(&target.kind.gvr(), target.name, &detail));
        let (uid, version) = (value::uid(object), value::text(object, "/metadata/resourceVersion"));
        if let Some(expected) = &self.uid
            && expected != uid
        {
            return conflict(format!("Precondition failed: UID in precondition: {expected}, UID in object meta: {uid}"));
        }
        if let Some(expected) = &self.version
            && expected != version
        {
            return conflict(format!(
                "Precondition failed: ResourceVersion in precondition: {expected}, ResourceVersion in object meta: {version}"
            ));
        }
        Ok(())
    }

    /// The same before a delete, which words it in its own way and names the kind.
    pub fn check_deletion(&self, target: Target<'_>, object: &Value) -> ApiResult<()> {
        let (uid, version) = (value::uid(object), value::text(object, "/metadata/resourceVersion"));
        let (what, expected, found, perhaps) = match (self.uid.as_deref(), self.version.as_deref()) {
            (Some(expected), _) if expected != uid => ("UID", expected, uid, "deleted and then recreated"),
            (_, Some(expected)) if expected != version => ("ResourceVersion", expected, version, "modified"),
            _ => return Ok(()),
        };
        let mut resource = target.kind.gvr();
        resource.resource = target.kind.names().kind.to_owned();
        let detail = format!(
            "the {what} in the precondition ({expected}) does not match the {what} in record ({found}). The object might have been {perhaps}"
        );
        Err(ApiError::conflict(&resource, target.name, &detail))
    }
}

/// The cause by which a client tells [`outcome_unknown`] from other timeouts.
const OUTCOME_UNKNOWN: &str = "OutcomeUnknown";

/// 504: a write may have taken effect. Without `Retry-After`, because client-go would send the request again.
pub fn outcome_unknown(cause: &str) -> ApiError {
    let message = format!("the outcome of the request is unknown; read the object before repeating it: {cause}");
    ApiError::timeout(message, 0).with_cause(OUTCOME_UNKNOWN, cause, "")
}

/// Whether the error is an [`outcome_unknown`]: nothing may be undone or done again.
pub fn is_outcome_unknown(error: &ApiError) -> bool {
    error.details.causes.iter().any(|cause| cause.reason == OUTCOME_UNKNOWN)
}

/// The cause of a write that one of [`Call::guards`] has stopped. Its field is that guard's key.
const GUARD_FAILED: &str = "GuardFailed";

/// The key of the guard that has stopped a write.
pub fn failed_guard(error: &ApiError) -> Option<&str> {
    error.details.causes.iter().find(|cause| cause.reason == GUARD_FAILED).map(|cause| cause.field.as_str())
}

/// A store error as an API error.
pub fn store_error(error: StoreError) -> ApiError {
    match error {
        StoreError::OutcomeUnknown(text) => outcome_unknown(&text),
        StoreError::Unavailable(text) => {
            ApiError::unavailable(format!("the store cannot be reached: {text}")).with_retry_after(1)
        }
        StoreError::Compacted => ApiError::expired("The resourceVersion for the provided list is too old."),
        StoreError::Overloaded(_) => ApiError::too_many_requests(error.to_string(), 1),
        StoreError::Future => ApiError::timeout("Too large resource version", 1),
        StoreError::TooLarge(text) => ApiError::too_large(format!("Request entity too large: {text}")),
        StoreError::ReadOnly(_) => ApiError::new(405, "MethodNotAllowed", error.to_string()),
        StoreError::GuardFailed(ref key) => {
            ApiError::new(409, "Conflict", error.to_string()).with_cause(GUARD_FAILED, error.to_string(), key)
        }
        StoreError::Full(_) => ApiError::internal(error),
        StoreError::Refused(text) => ApiError::internal(text),
    }
}
