//! Kinds that are only ever posted and answered, never stored: reviews and requests.

use serde_json::Value;

use super::definition::{CREATE_ONLY, Definition, PLAIN, names};
use crate::cursor::{At, make_object, set_default, text};
use crate::field::FieldError;
use crate::validate::{each, operator_values};
use crate::validate::meta::NameRule;
use crate::validate::text::{label_value_problems, qualified_name_problems};

const REVIEW: Definition = Definition { namespaced: false, verbs: CREATE_ONLY, name_rule: NameRule::PathSegment, stored: false, ..PLAIN };

static TOKEN_REVIEW: Definition = Definition {
    names: names!("authentication.k8s.io", "v1", "TokenReview", "tokenreviews", "tokenreview"),
    ..REVIEW
};
static SELF_SUBJECT_REVIEW: Definition = Definition {
    names: names!("authentication.k8s.io", "v1", "SelfSubjectReview", "selfsubjectreviews", "selfsubjectreview"),
    ..REVIEW
};
static SUBJECT_ACCESS_REVIEW: Definition = Definition {
    names: names!("authorization.k8s.io", "v1", "SubjectAccessReview", "subjectaccessreviews", "subjectaccessreview"),
    validate: |object| access(object, true),
    ..REVIEW
};
static SELF_SUBJECT_ACCESS_REVIEW: Definition = Definition {
    names: names!(
        "authorization.k8s.io", "v1", "SelfSubjectAccessReview", "selfsubjectaccessreviews", "selfsubjectaccessreview"
    ),
    validate: |object| access(object, false),
    ..REVIEW
};
static SELF_SUBJECT_RULES_REVIEW: Definition = Definition {
    names: names!(
        "authorization.k8s.io", "v1", "SelfSubjectRulesReview", "selfsubjectrulesreviews", "selfsubjectrulesreview"
    ),
    ..REVIEW
};
static LOCAL_SUBJECT_ACCESS_REVIEW: Definition = Definition {
    names: names!(
        "authorization.k8s.io", "v1", "LocalSubjectAccessReview", "localsubjectaccessreviews", "localsubjectaccessreview"
    ),
    namespaced: true,
    validate: |object| {
        let (mut findings, spec) = (access(object, true), At::root(object).get("spec"));
        let (asked, other) = (spec.at("resourceAttributes.namespace"), spec.get("nonResourceAttributes"));
        if spec.get("resourceAttributes").is_set() && asked.str() != text(object, "metadata.namespace") {
            findings.push(asked.invalid("must match metadata.namespace"));
        }
        if other.is_set() {
            findings.push(other.invalid("disallowed on this kind of request"));
        }
        findings
    },
    ..REVIEW
};
static BINDING: Definition = Definition {
    names: names!("", "v1", "Binding", "bindings", "binding"),
    namespaced: true,
    validate: |object| {
        let target = At::root(object).get("target");
        let mut findings = Vec::new();
        if !matches!(target.get("kind").str(), "" | "Node") {
            findings.push(target.get("kind").not_supported(&["Node", "<empty>"]));
        }
        if target.get("name").is_empty() {
            findings.push(target.get("name").required(""));
        }
        findings
    },
    ..REVIEW
};

/// Types of subresources: not resources of their own, but checked like them.
static EVICTION: Definition = Definition { names: names!("policy", "v1", "Eviction", "evictions", "eviction"), namespaced: true, ..REVIEW };
static TOKEN_REQUEST: Definition = Definition {
    names: names!("authentication.k8s.io", "v1", "TokenRequest", "tokenrequests", "tokenrequest"),
    namespaced: true,
    default: |object| set_default(make_object(object, "spec"), "expirationSeconds", 3600),
    validate: |object| {
        let seconds = At::root(object).at("spec.expirationSeconds");
        let mut findings = Vec::new();
        if seconds.int().is_some_and(|seconds| seconds < 600) {
            findings.push(seconds.invalid("may not specify a duration less than 10 minutes"));
        }
        if seconds.int().is_some_and(|seconds| seconds > 1 << 32) {
            findings.push(seconds.invalid("may not specify a duration larger than 2^32 seconds"));
        }
        findings
    },
    ..REVIEW
};
static SCALE: Definition =
    Definition { names: names!("autoscaling", "v1", "Scale", "scales", "scale"), namespaced: true, ..REVIEW };

/// An access review asks one thing, about somebody (unless it is about the asker).
fn access(object: &Value, subject: bool) -> Vec<FieldError> {
    let spec = At::root(object).get("spec");
    let mut findings = Vec::new();
    let (resource, other) = (spec.get("resourceAttributes"), spec.get("nonResourceAttributes"));
    match (resource.is_set(), other.is_set()) {
        (true, true) => findings.push(other.invalid("cannot be specified in combination with resourceAttributes")),
        (false, false) => {
            let detail = "exactly one of nonResourceAttributes or resourceAttributes must be specified";
            findings.push(FieldError::invalid(resource.path.clone(), Value::Null, detail));
        }
        _ => {}
    }
    if subject && spec.get("user").is_empty() && spec.get("groups").len() == 0 {
        findings.push(spec.get("user").invalid("at least one of user or group must be specified"));
    }
    for name in ["fieldSelector", "labelSelector"] {
        selector(&mut findings, &resource.get(name));
    }
    findings
}

/// What a list is narrowed to, written in one of two ways. Operators that are not known here are for others to judge.
fn selector(findings: &mut Vec<FieldError>, at: &At<'_>) {
    if !at.is_set() {
        return;
    }
    let (raw, requirements) = (at.get("rawSelector"), at.get("requirements"));
    match (raw.is_empty(), requirements.len() == 0) {
        (false, false) => findings.push(raw.invalid("may not specified at the same time as requirements")),
        (true, true) => {
            let detail = format!("when {} is specified, requirements or rawSelector is required", at.path);
            findings.push(requirements.required(&detail));
        }
        _ => {}
    }
    for one in requirements.items() {
        let (key, values) = (one.get("key"), one.get("values"));
        operator_values(findings, &one);
        if at.path.ends_with("fieldSelector") {
            if key.is_empty() {
                findings.push(key.required("must be specified"));
            }
            continue;
        }
        each(findings, &key, &qualified_name_problems(key.str()));
        for value in values.items() {
            each(findings, &value, &label_value_problems(value.str()));
        }
    }
}

/// All of them that are resources.
pub const ALL: &[&Definition] = &[
    &TOKEN_REVIEW,
    &SELF_SUBJECT_REVIEW,
    &SUBJECT_ACCESS_REVIEW,
    &SELF_SUBJECT_ACCESS_REVIEW,
    &SELF_SUBJECT_RULES_REVIEW,
    &LOCAL_SUBJECT_ACCESS_REVIEW,
    &BINDING,
];

/// Types that only subresources exchange: `Eviction`, `TokenRequest`, `Scale`.
pub const SUBRESOURCE_TYPES: &[&Definition] = &[&EVICTION, &TOKEN_REQUEST, &SCALE];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::Kind as _;
    use serde_json::json;

    #[test]
    fn what_an_access_review_may_ask() {
        let said = |spec: Value| {
            let findings = SELF_SUBJECT_ACCESS_REVIEW.validate_create(&json!({ "spec": spec }));
            findings.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        };
        let labels = |selector: Value| json!({"resourceAttributes": {"verb": "list", "labelSelector": selector}});
        for (spec, expected) in [
            (json!({"resourceAttributes": {"verb": "get"}}), ""),
            (labels(json!({"rawSelector": "a=b"})), ""),
            (labels(json!({"requirements": [{"key": "a", "operator": "Newer"}]})), ""),
            (json!({"resourceAttributes": {"verb": "get"}, "nonResourceAttributes": {"path": "/x"}}),
                "spec.nonResourceAttributes: Invalid value: {\"path\":\"/x\"}: cannot be specified in combination with resourceAttributes"),
            (json!({}), "spec.resourceAttributes: Invalid value: null: exactly one of nonResourceAttributes or resourceAttributes must be specified"),
            (labels(json!({})), "spec.resourceAttributes.labelSelector.requirements: Required value: \
                when spec.resourceAttributes.labelSelector is specified, requirements or rawSelector is required"),
            (labels(json!({"requirements": [{"key": "a", "operator": "In"}]})), "spec.resourceAttributes.labelSelector.requirements[0].values: \
                Required value: must be specified when `operator` is 'In' or 'NotIn'"),
            (json!({"resourceAttributes": {"fieldSelector": {"requirements": [{"operator": "Exists"}]}}}),
                "spec.resourceAttributes.fieldSelector.requirements[0].key: Required value: must be specified"),
        ] {
            assert_eq!(said(spec.clone()), expected, "{spec}");
        }
        let local = |namespace: &str| {
            let asked = json!({"user": "u", "resourceAttributes": {"verb": "get", "namespace": namespace}});
            LOCAL_SUBJECT_ACCESS_REVIEW.validate_create(&json!({"metadata": {"namespace": "a"}, "spec": asked})).len()
        };
        assert_eq!((local("a"), local("b")), (0, 1));
    }
}
