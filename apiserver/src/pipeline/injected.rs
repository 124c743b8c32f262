//! Injected faults at the moment before a change is stored. Only here is it known that a request changes something, and what.

use std::collections::BTreeSet;
use std::time::Duration;

use balsa_api::meta::GroupVersionResource;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::api_fault::{Action, Request, Stage, Write};
use serde_json::Value;

use super::Api;
use crate::request::{Call, Change, DeleteOptions, Faultable, Found, Target, outcome_unknown};
use crate::storage::conditions::Conditions;
use crate::value;

/// In the message of each injected error.
pub const CAUSE: &str = "injected by balsa fault";

/// The server changes these with every write.
const BOOKKEEPING: [&str; 3] = ["metadata.resourceVersion", "metadata.generation", "metadata.managedFields"];

/// Faults for every client of the REST port, which last as long as the server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StandingFaults {
    /// A watch sends each event at least this late, and at most twice as late.
    pub watch_lag: Duration,
    /// The share of the writes with a resourceVersion that get a conflict. Leases get none.
    pub conflict_percent: u8,
}

/// A change that is about to be stored.
pub(super) enum Intent<'a> {
    Create(&'a Value),
    /// The old object, the new one, and how the request made it.
    Update(&'a Found, &'a Value, Change<'a>),
    Delete(&'a Found, &'a DeleteOptions),
}

/// The error as the server gives it for a real cause.
pub fn error(code: u16, resource: &GroupVersionResource, name: &str) -> ApiError {
    match code {
        409 => ApiError::conflict(resource, name, CAUSE),
        429 => ApiError::too_many_requests(format!("Too many requests: {CAUSE}"), 1),
        503 => ApiError::unavailable(CAUSE),
        504 => outcome_unknown(CAUSE),
        _ => ApiError::internal(CAUSE),
    }
}

/// Adds the paths at which two values differ. Pure.
fn add_changed_fields(path: &str, old: &Value, new: &Value, found: &mut BTreeSet<String>) {
    if old == new || BOOKKEEPING.contains(&path) {
        return;
    }
    match (old, new) {
        (Value::Object(_) | Value::Null, Value::Object(_) | Value::Null) => {
            let members = [old, new].into_iter().filter_map(Value::as_object);
            for key in BTreeSet::from_iter(members.flat_map(|members| members.keys())) {
                let child = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                add_changed_fields(&child, &old[key], &new[key], found);
            }
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            old.iter().zip(new).for_each(|(old, new)| add_changed_fields(path, old, new, found));
        }
        _ => drop(found.insert(path.to_owned())),
    }
}

/// Whether the request would refuse the same object at another revision. Pure.
fn is_conditional(old: &Found, change: Change<'_>) -> bool {
    let mut later = old.value.clone();
    value::metadata(&mut later).insert("resourceVersion".to_owned(), (old.revision + 1).to_string().into());
    change(&later).is_err_and(|error| error.code == 409)
}

/// What an injector is told. Pure.
fn describe(target: Target<'_>, intent: &Intent<'_>) -> Write {
    let mut fields = BTreeSet::new();
    let (action, object, is_conditional) = match *intent {
        Intent::Create(new) => (Action::Create, new, false),
        Intent::Update(old, new, change) => {
            add_changed_fields("", &old.value, new, &mut fields);
            (Action::Update, new, is_conditional(old, change))
        }
        Intent::Delete(old, options) => {
            // A second delete only shortens the grace period.
            let action = if value::is_deleting(&old.value) { Action::Update } else { Action::Delete };
            (action, &old.value, options.preconditions.version.is_some())
        }
    };
    Write {
        action,
        api_version: target.kind.gvk().api_version(),
        resource: target.kind.names().plural.to_owned(),
        namespace: target.namespace.to_owned(),
        name: target.name.to_owned(),
        generate_name: value::text(object, "/metadata/generateName").to_owned(),
        fields: fields.into_iter().collect(),
        is_conditional,
    }
}

/// Notes the result of [`Api::before_write`] once the change is stored.
pub(super) fn written(call: &Call, write: Option<Box<Write>>) {
    if let Some((faultable, write)) = call.faultable.as_ref().zip(write) {
        faultable.written.lock().push(*write);
    }
}

impl Api {
    /// Lets injected faults refuse a change.
    pub(super) async fn before_write(
        &self,
        call: &Call,
        target: Target<'_>,
        intent: Intent<'_>,
    ) -> ApiResult<Option<Box<Write>>> {
        match &call.faultable {
            // Not the quotas and budgets that the server changes on the request's behalf.
            Some(faultable) if faultable.request.resource == target.kind.names().plural => {
                // Boxed, so that the futures of other writes stay small.
                Box::pin(self.inject(faultable, target, intent)).await
            }
            _ => Ok(None),
        }
    }

    async fn inject(&self, faultable: &Faultable, target: Target<'_>, intent: Intent<'_>) -> ApiResult<Option<Box<Write>>> {
        let refuse = |code| error(code, &target.kind.gvr(), target.name);
        if let Some(code) = faultable.refusal.get() {
            return Err(refuse(*code));
        }
        if matches!(intent, Intent::Create(_)) && self.fetch(target).await?.is_some() {
            // The store will refuse it.
            return Ok(None);
        }
        let write = describe(target, &intent);
        let Some(code) = self.status_for(faultable, &write).await else { return Ok(Some(Box::new(write))) };
        faultable.refusal.get_or_init(|| code);
        if let (409, Intent::Update(old, ..) | Intent::Delete(old, _)) = (code, intent) {
            // A controller may rely on the event of the write that won.
            let encoded = self.encode_for_put(target, &old.value).await?;
            self.put(target, &encoded, old.revision, &Conditions { guards: &[], deletes: None }).await?;
        }
        Err(refuse(code))
    }

    async fn status_for(&self, faultable: &Faultable, write: &Write) -> Option<u16> {
        let percent = self.settings.standing_faults.conflict_percent;
        let may_conflict = percent > 0 && write.is_conditional && write.resource != "leases";
        if may_conflict && balsa_chance::random_range(0..100) < percent {
            return Some(409);
        }
        Request { writes: vec![write.clone()], ..faultable.request.clone() }.error_at(Stage::Writing).await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::pipeline::rules::check_submitted;

    #[test]
    fn changed_fields_have_no_indexes_and_no_bookkeeping() {
        let old = json!({"metadata": {"generation": 1}, "spec": {"a": 1, "b": [1]}, "status": {"list": [{"x": 1, "y": 1}]}});
        let new = json!({"metadata": {"generation": 2, "labels": {"a.b/c": "d"}}, "spec": {"b": [1, 2]},
            "status": {"list": [{"x": 1, "y": 2}]}});
        let mut found = BTreeSet::new();
        add_changed_fields("", &old, &new, &mut found);
        assert_eq!(Vec::from_iter(found), ["metadata.labels.a.b/c", "spec.a", "spec.b", "status.list.y"]);
    }

    #[test]
    fn only_a_request_with_a_resource_version_is_conditional() {
        let kind = balsa_api::kinds::find("", "v1", "configmaps").unwrap();
        let target = Target { kind, namespace: "a", name: "b" };
        let old = Found::new(json!({"metadata": {"name": "b", "resourceVersion": "7"}}), 7);
        for (metadata, expected) in [(json!({"resourceVersion": "7"}), true), (json!({"labels": {}}), false)] {
            let change = |old: &Value| {
                let new = balsa_api::patch::merge(old, &json!({"metadata": metadata}));
                check_submitted(target, &new, old, true).map(|()| new)
            };
            assert_eq!(is_conditional(&old, &change), expected, "{metadata}");
        }
    }
}
