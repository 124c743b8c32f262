//! What of a PersistentVolumeClaim may change. Rules and words as in Kubernetes' `pkg/apis/core/validation`.

use serde_json::Value;

use super::whole;
use crate::cursor::{At, find, take_over, text};
use crate::field::FieldError;
use crate::kind::Part;
use crate::kinds::pod::{self, resources};
use crate::quantity::Quantity;
use crate::quota::CLASS_ANNOTATION;
use crate::validate::text::qualified_name_problems;
use crate::validate::{IMMUTABLE, unchanged};

type Findings = Vec<FieldError>;

const CLAIM_UPDATE: &str = "spec is immutable after creation except resources.requests and volumeAttributesClassName for \
                            bound claims";

/// Beyond what is wrong with the claim itself.
pub fn validate(new: &Value, old: &Value, part: Part<'_>) -> Vec<FieldError> {
    let mut findings = Vec::new();
    if part != Part::Main {
        status(&mut findings, &At::root(new).get("status"));
        return findings;
    }
    let mut munged = find(new, "spec").clone();
    let before = find(old, "spec");
    // A claim is bound once.
    if text(before, "volumeName").is_empty() {
        take_over(&mut munged, before, "volumeName");
    }
    if class_given_later(&mut findings, new, old) {
        take_over(&mut munged, before, "storageClassName");
    }
    let path = "resources.requests.storage";
    let (size, was) = (Quantity::lenient(text(&munged, path)), Quantity::lenient(text(before, path)));
    if text(old, "status.phase") == "Bound" {
        take_over(&mut munged, before, "volumeAttributesClassName");
        if let Some(Value::Object(requests)) = munged.pointer_mut("/resources/requests") {
            requests.insert("storage".to_owned(), find(before, path).clone());
        }
    }
    same_amounts(&mut munged, before);
    if &munged != before {
        let changes = pod::update::differences(before, &munged, "spec");
        findings.push(FieldError::forbidden("spec", &format!("{CLAIM_UPDATE}\n{changes}")));
    }
    if size < was && size <= Quantity::lenient(text(old, "status.capacity.storage")) {
        findings.push(FieldError::forbidden("spec.resources.requests.storage", "field can not be less than status.capacity"));
    }
    unchanged(&mut findings, &At::new("volumeMode", find(new, "spec.volumeMode")), &At::new("", find(old, "spec.volumeMode")));
    let class = At::root(new).at("spec.volumeAttributesClassName");
    if !find(old, "status.currentVolumeAttributesClassName").is_null() && class.is_empty() && class.value != find(before, "volumeAttributesClassName") {
        let what = if class.is_set() { "empty string" } else { "nil" };
        findings.push(class.forbidden(&format!("update to {what} is forbidden when status.currentVolumeAttributesClassName is not nil")));
    }
    findings
}

/// Amounts are the same however they are written: `1Gi` and `1073741824`.
fn same_amounts(spec: &mut Value, before: &Value) {
    for side in ["requests", "limits"] {
        let amounts = spec.get_mut("resources").and_then(|resources| resources.get_mut(side)).and_then(Value::as_object_mut);
        for (name, amount) in amounts.into_iter().flatten() {
            let was = find(before, "resources").get(side).and_then(|amounts| amounts.get(name));
            if let (Some(new), Some(old)) = (amount.as_str(), was.and_then(Value::as_str))
                && Quantity::lenient(new) == Quantity::lenient(old)
            {
                *amount = old.into();
            }
        }
    }
}

/// Whether a claim without a class may have got the one that it has now: any, but for that of an old annotation, which
/// stays as it is until the field has taken its place.
fn class_given_later(findings: &mut Findings, new: &Value, old: &Value) -> bool {
    let annotation = |claim: &Value| find(claim, "metadata.annotations").get(CLASS_ANNOTATION)?.as_str().map(str::to_owned);
    let (now, was) = (annotation(new), annotation(old));
    let class = |claim: &Value| find(claim, "spec.storageClassName").as_str().map(str::to_owned);
    let may = class(old).is_none() && (was.is_none() || class(new) == was);
    let replaced = may && was.is_some() && now.is_none();
    if now.as_deref().unwrap_or_default() != was.as_deref().unwrap_or_default() && !replaced {
        findings.push(At::root(new).at("metadata.annotations").get(CLASS_ANNOTATION).invalid(IMMUTABLE));
    }
    may
}

/// A claim is about storage, and about nothing else; others may count what is theirs under names with a domain.
fn about_storage(findings: &mut Findings, at: &At<'_>, name: &str) -> bool {
    let problems = qualified_name_problems(name);
    findings.extend(problems.iter().map(|problem| FieldError::invalid(at.path.clone(), name, problem)));
    let known = name == "storage" || !resources::is_native(name);
    if problems.is_empty() && !known {
        findings.push(FieldError::not_supported(at.path.clone(), name, &["storage"]));
    }
    problems.is_empty() && known
}

fn status(findings: &mut Findings, at: &At<'_>) {
    const STATUSES: [&str; 5] =
        ["ControllerResizeInProgress", "ControllerResizeInfeasible", "NodeResizeInProgress", "NodeResizeInfeasible", "NodeResizePending"];
    for (_, amount) in at.get("capacity").entries() {
        whole(findings, &amount);
    }
    let (resizes, allocated) = (at.get("allocatedResourceStatuses"), at.get("allocatedResources"));
    for (name, resize) in resizes.entries() {
        about_storage(findings, &resizes, name);
        if !STATUSES.contains(&resize.str()) {
            findings.push(FieldError::not_supported(resizes.path.clone(), name, &STATUSES));
        }
    }
    for (name, amount) in allocated.entries() {
        if about_storage(findings, &allocated, name) {
            whole(findings, &amount);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::PERSISTENT_VOLUME_CLAIM;
    use super::*;
    use crate::cursor::set_default;
    use crate::field::texts;
    use crate::kind::Kind as _;

    fn claim(spec: Value, status: Value) -> Value {
        let mut claim = json!({"metadata": {"name": "c", "namespace": "n"}, "spec": spec, "status": status});
        PERSISTENT_VOLUME_CLAIM.default(&mut claim);
        for (name, value) in [("accessModes", json!(["ReadWriteOnce"])), ("resources", json!({"requests": {"storage": "2Gi"}}))] {
            set_default(&mut claim["spec"], name, value);
        }
        claim
    }

    #[test]
    fn what_of_a_claim_may_change() {
        let size = |size: &str| json!({"resources": {"requests": {"storage": size}}});
        let bound = json!({"phase": "Bound", "capacity": {"storage": "1Gi"}, "currentVolumeAttributesClassName": "fast"});
        for (status, new, old, expected) in [
            (&bound, size("3Gi"), size("2Gi"), &[][..]),
            (&bound, size("1500Mi"), size("2Gi"), &[]),
            (&json!({"phase": "Pending"}), size("2147483648"), size("2Gi"), &[]),
            (&bound, size("1Gi"), size("2Gi"), &["spec.resources.requests.storage: Forbidden: field can not be less than status.capacity"]),
            (&bound, json!({"volumeAttributesClassName": "slow"}), json!({"volumeAttributesClassName": "fast"}), &[]),
            (&bound, json!({}), json!({"volumeAttributesClassName": "fast"}),
                &["spec.volumeAttributesClassName: Forbidden: update to nil is forbidden when status.currentVolumeAttributesClassName is not nil"]),
            (&json!({"phase": "Pending"}), json!({"volumeName": "v", "storageClassName": "s"}), json!({}), &[]),
        ] {
            let (new, old) = (claim(new, status.clone()), claim(old, status.clone()));
            assert_eq!(texts(&PERSISTENT_VOLUME_CLAIM.validate_update(&new, &old, Part::Main)), expected, "{new}");
        }
        let pending = |wanted: Value| claim(wanted, json!({"phase": "Pending"}));
        let found = texts(&PERSISTENT_VOLUME_CLAIM.validate_update(&pending(size("3Gi")), &pending(size("2Gi")), Part::Main));
        assert!(found.len() == 1 && found[0].starts_with("spec: Forbidden: spec is immutable after creation except"), "{found:?}");
    }

    #[test]
    fn a_class_that_an_annotation_names() {
        let of = |class: Option<&str>, annotation: Option<&str>| {
            let mut claim = claim(json!({}), json!({"phase": "Pending"}));
            if let Some(class) = class {
                claim["spec"]["storageClassName"] = class.into();
            }
            if let Some(annotation) = annotation {
                claim["metadata"]["annotations"] = json!({"volume.beta.kubernetes.io/storage-class": annotation});
            }
            claim
        };
        let old = of(None, Some("fast"));
        for (new, expected) in [
            (of(Some("fast"), Some("fast")), 0),
            (of(Some("fast"), None), 0),
            (of(None, None), 1),
            (of(None, Some("slow")), 1),
            (of(Some("slow"), Some("fast")), 1),
        ] {
            assert_eq!(PERSISTENT_VOLUME_CLAIM.validate_update(&new, &old, Part::Main).len(), expected, "{new}");
        }
    }

    #[test]
    fn a_claims_status_is_about_storage() {
        let said = |status: Value| texts(&PERSISTENT_VOLUME_CLAIM.validate_update(&claim(json!({}), status), &claim(json!({}), json!({})), Part::Status));
        let fine = json!({"capacity": {"storage": "1Gi"}, "allocatedResources": {"storage": "1Gi"}, "allocatedResourceStatuses": {"storage": "NodeResizePending"}});
        assert_eq!(said(fine), Vec::<String>::new());
        assert_eq!(said(json!({"allocatedResources": {"cpu": "1"}})), ["status.allocatedResources: Unsupported value: \"cpu\": supported values: \"storage\""]);
        assert_eq!(said(json!({"allocatedResources": {"example.com/x": "1"}})), Vec::<String>::new());
        assert_eq!(said(json!({"allocatedResourceStatuses": {"storage": "Odd"}})).len(), 1);
        assert_eq!(said(json!({"capacity": {"storage": "-1"}})), ["status.capacity[storage]: Invalid value: -1: must be a valid resource quantity"]);
    }
}
