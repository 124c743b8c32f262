//! Label selectors as objects carry them (`matchLabels`, `matchExpressions`).
//!
//! A selector that cannot be understood selects nothing: the safe side for everything that owns or deletes.

use std::collections::BTreeMap;

pub use balsa_api::pod::selector_text as text;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

/// Labels of an object.
pub type Labels = BTreeMap<String, String>;

/// Whether a selector has no requirement at all.
pub fn is_empty(selector: &LabelSelector) -> bool {
    selector.match_labels.as_ref().is_none_or(BTreeMap::is_empty)
        && selector.match_expressions.as_ref().is_none_or(Vec::is_empty)
}

/// Whether `labels` satisfy every requirement. An empty selector matches everything.
pub fn matches(selector: &LabelSelector, labels: Option<&Labels>) -> bool {
    balsa_api::pod::selector_matches(Some(selector), labels)
}

/// Whether an owner with this selector wants an object with these labels. An empty selector wants none.
pub fn adopts(selector: &LabelSelector, labels: Option<&Labels>) -> bool {
    !is_empty(selector) && matches(selector, labels)
}

/// As Go prints a selector in the messages of some events.
pub fn as_go(selector: Option<&LabelSelector>) -> String {
    let Some(selector) = selector else { return "nil".to_owned() };
    let labels: String = selector.match_labels.iter().flatten().map(|(key, value)| format!("{key}: {value},")).collect();
    let others = selector.match_expressions.iter().flatten().map(|one| {
        let values = one.values.as_deref().unwrap_or_default().join(" ");
        format!("LabelSelectorRequirement{{Key:{},Operator:{},Values:[{values}],}},", one.key, one.operator)
    });
    let others: String = others.collect();
    format!("&LabelSelector{{MatchLabels:map[string]string{{{labels}}},MatchExpressions:[]LabelSelectorRequirement{{{others}}},}}")
}

/// A selector of exact labels.
pub fn exactly(labels: &Labels) -> LabelSelector {
    LabelSelector { match_labels: Some(labels.clone()), match_expressions: None }
}

/// Whether every label of `wanted` is among `labels`.
pub fn covers(labels: Option<&Labels>, wanted: Option<&Labels>) -> bool {
    wanted.into_iter().flatten().all(|(key, value)| labels.and_then(|labels| labels.get(key)) == Some(value))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelectorRequirement;

    use super::*;

    fn labels(text: &str) -> Labels {
        text.split(',').filter_map(|pair| pair.split_once('=')).map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
    }

    #[test]
    fn every_operator() {
        let cases = [
            ("In", "a", vec!["1"], "a=1", true),
            ("In", "a", vec!["1"], "a=2", false),
            ("In", "a", vec!["1"], "", false),
            ("NotIn", "a", vec!["1"], "a=2", true),
            ("NotIn", "a", vec!["1"], "", true),
            ("NotIn", "a", vec!["1"], "a=1", false),
            ("Exists", "a", vec![], "a=1", true),
            ("Exists", "a", vec![], "", false),
            ("DoesNotExist", "a", vec![], "", true),
            ("Near", "a", vec![], "a=1", false),
        ];
        for (operator, key, values, text, expected) in cases {
            let selector = LabelSelector {
                match_labels: None,
                match_expressions: Some(vec![LabelSelectorRequirement {
                    key: key.to_owned(),
                    operator: operator.to_owned(),
                    values: Some(values.into_iter().map(str::to_owned).collect()),
                }]),
            };
            assert_eq!(matches(&selector, Some(&labels(text))), expected, "{operator} {key} on {text:?}");
        }
        assert!(matches(&exactly(&labels("a=1")), Some(&labels("a=1,b=2"))));
        assert!(!matches(&exactly(&labels("a=1,b=2")), Some(&labels("a=1"))));
        assert!(is_empty(&LabelSelector::default()));
    }
}
