//! Label selectors as objects carry them (`matchLabels`, `matchExpressions`). Those of queries are in [`crate::selector`].

use std::collections::BTreeMap;

use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use crate::selector::{Operator, Requirement};

/// Whether labels satisfy a selector. An empty selector matches everything, an absent or malformed one nothing.
///
/// Allocates nothing. To evaluate one selector many times or to index by it, see [`selector_requirements`].
pub fn selector_matches(selector: Option<&LabelSelector>, labels: Option<&BTreeMap<String, String>>) -> bool {
    let Some(selector) = selector else { return false };
    let label = |key: &str| labels.and_then(|labels| labels.get(key));
    selector.match_labels.iter().flatten().all(|(key, value)| label(key) == Some(value))
        && selector.match_expressions.iter().flatten().all(|expression| {
            let value = label(&expression.key);
            let is_listed = || expression.values.iter().flatten().any(|listed| Some(listed) == value);
            match expression.operator.as_str() {
                "In" => is_listed(),
                "NotIn" => !is_listed(),
                "Exists" => value.is_some(),
                "DoesNotExist" => value.is_none(),
                _ => false,
            }
        })
}

/// Whether a budget covers a pod of its namespace.
pub fn budget_selects(budget: &PodDisruptionBudget, pod_labels: Option<&BTreeMap<String, String>>) -> bool {
    selector_matches(budget.spec.as_ref().and_then(|spec| spec.selector.as_ref()), pod_labels)
}

/// As a list request spells it: `app=web,tier notin (db,cache),!old`.
pub fn selector_text(selector: &LabelSelector) -> String {
    let equal = selector.match_labels.iter().flatten().map(|(key, value)| format!("{key}={value}"));
    let others = selector.match_expressions.iter().flatten().map(|one| {
        let (key, values) = (&one.key, one.values.as_deref().unwrap_or_default().join(","));
        match one.operator.as_str() {
            "In" => format!("{key} in ({values})"),
            "NotIn" => format!("{key} notin ({values})"),
            "DoesNotExist" => format!("!{key}"),
            _ => key.clone(),
        }
    });
    equal.chain(others).collect::<Vec<_>>().join(",")
}

/// A selector as requirements that must all hold; `None` if it is malformed.
pub fn selector_requirements(selector: &LabelSelector) -> Option<Vec<Requirement>> {
    let exact = selector.match_labels.iter().flatten();
    let exact = exact.map(|(key, value)| set_requirement(key, "In", std::slice::from_ref(value)));
    let expressions = selector.match_expressions.iter().flatten();
    let expressions = expressions.map(|one| set_requirement(&one.key, &one.operator, one.values.as_deref().unwrap_or_default()));
    exact.chain(expressions).collect()
}

/// The operators that label selectors and node selectors share.
pub(super) fn set_requirement(key: &str, operator: &str, values: &[String]) -> Option<Requirement> {
    let mut values = values.to_vec();
    values.sort();
    let operator = match operator {
        "In" => Operator::In(values),
        "NotIn" => Operator::NotIn(values),
        "Exists" => Operator::Exists,
        "DoesNotExist" => Operator::DoesNotExist,
        _ => return None,
    };
    Some(Requirement { key: key.to_owned(), operator })
}
