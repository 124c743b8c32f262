//! What is reported to the observer of writes and events.

use balsa_api::kinds;
use balsa_api::meta::{GroupVersionResource, split_api_version};
use balsa_process::steps::{Begun, Stage, Step, Verb, is_reported};
use k8s_openapi::api::core::v1::ObjectReference;

use crate::error::Error;
use crate::object::Cause;

/// An object as steps name it: `pods/default/web`.
fn object(resource: &GroupVersionResource, namespace: &str, name: &str) -> String {
    if namespace.is_empty() { format!("{resource}/{name}") } else { format!("{resource}/{namespace}/{name}") }
}

/// Reports a write and how it ended.
pub(crate) fn written(
    begun: Begun,
    (resource, namespace, name): (&GroupVersionResource, &str, &str),
    verb: Verb,
    cause: &Cause,
    result: Result<u64, &Error>,
) {
    let object = object(resource, namespace, name);
    // Reviews have no name.
    if name.is_empty() || !is_reported(object.as_bytes()) {
        return;
    }
    begun.end(|| Step {
        object,
        verb: verb.into(),
        cause: cause.text.to_string(),
        failed: result.is_err(),
        message: result.err().map(ToString::to_string).unwrap_or_default(),
        wrote: result.map_or(0, |revision| i64::try_from(revision).unwrap_or(i64::MAX)),
        ..Step::new(Stage::Write)
    });
}

/// Reports an event.
pub(crate) fn event(about: &ObjectReference, is_warning: bool, reason: &str, message: &str) {
    Begun::now().end(|| {
        let text = |text: &Option<String>| text.clone().unwrap_or_default();
        let (group, version) = split_api_version(about.api_version.as_deref().unwrap_or_default());
        let kind = about.kind.as_deref().unwrap_or_default();
        let resource = match kinds::find_type(group, version, kind) {
            Some(kind) => kind.gvr(),
            None => GroupVersionResource::new(group, version, &format!("{}s", kind.to_lowercase())),
        };
        // `spec.containers{main}`
        let part = about.field_path.as_deref().and_then(|path| path.split(['{', '}']).nth(1)).unwrap_or_default();
        Step {
            object: object(&resource, &text(&about.namespace), &text(&about.name)),
            uid: text(&about.uid),
            part: part.to_owned(),
            failed: is_warning,
            reason: reason.to_owned(),
            message: message.to_owned(),
            ..Step::new(Stage::Event)
        }
    });
}
