//! What may be wrong with what a pod spec says about where the pod may stand: tolerations, affinity, spreading.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::cursor::{At, find, items_mut, list, object_mut};
use crate::field::FieldError;
use crate::validate::text::{label_problems, label_value_problems, qualified_name_problems, subdomain_problems};
use crate::validate::{each, label_selector, one_of, operator_values};

type Findings = Vec<FieldError>;

/// Tolerations.
pub fn tolerations(findings: &mut Findings, list: &At<'_>) {
    for toleration in list.items() {
        let key = toleration.get("key");
        let (operator, value, effect) = (toleration.get("operator"), toleration.get("value"), toleration.get("effect"));
        if !key.is_empty() {
            each(findings, &key, &qualified_name_problems(key.str()));
        } else if operator.str() != "Exists" {
            let detail = "operator must be Exists when `key` is empty, which means \"match all values and all keys\"";
            findings.push(operator.invalid(detail));
        }
        if toleration.has("tolerationSeconds") && effect.str() != "NoExecute" {
            findings.push(effect.invalid("effect must be 'NoExecute' when `tolerationSeconds` is set"));
        }
        match operator.str() {
            "Equal" | "" => {
                let problems = label_value_problems(value.str());
                if !problems.is_empty() {
                    findings.push(FieldError::invalid(operator.path.clone(), value.str(), &problems.join(";")));
                }
            }
            "Exists" => {
                if !value.is_empty() {
                    let detail = "value must be empty when `operator` is 'Exists'";
                    findings.push(FieldError::invalid(operator.path.clone(), value.str(), detail));
                }
            }
            "Lt" | "Gt" => findings.push(operator.not_supported(&["Equal", "Exists", "Lt", "Gt"])),
            _ => findings.push(operator.not_supported(&["Equal", "Exists"])),
        }
        if !effect.is_empty() {
            one_of(findings, &effect, &["NoSchedule", "PreferNoSchedule", "NoExecute"]);
        }
    }
}

/// `spec.affinity`
pub fn affinity(findings: &mut Findings, at: &At<'_>) {
    let node = at.get("nodeAffinity");
    let required = node.get("requiredDuringSchedulingIgnoredDuringExecution");
    if required.is_set() {
        node_selector(findings, &required);
    }
    for term in node.get("preferredDuringSchedulingIgnoredDuringExecution").items() {
        weight(findings, &term);
        node_term(findings, &term.get("preference"), false);
    }
    for name in ["podAffinity", "podAntiAffinity"] {
        let pod = at.get(name);
        for term in pod.get("requiredDuringSchedulingIgnoredDuringExecution").items() {
            pod_term(findings, &term);
        }
        for term in pod.get("preferredDuringSchedulingIgnoredDuringExecution").items() {
            weight(findings, &term);
            pod_term(findings, &term.get("podAffinityTerm"));
        }
    }
}

fn weight(findings: &mut Findings, term: &At<'_>) {
    let weight = term.get("weight");
    if !(1..=100).contains(&weight.int().unwrap_or(0)) {
        let value = weight.int().unwrap_or(0);
        findings.push(FieldError::invalid(weight.path, value, "must be in the range 1-100"));
    }
}

/// A node selector: terms, one of which must hold.
pub fn node_selector(findings: &mut Findings, at: &At<'_>) {
    let terms = at.get("nodeSelectorTerms");
    if terms.len() == 0 {
        findings.push(terms.required("must have at least one node selector term"));
    }
    for term in terms.items() {
        node_term(findings, &term, true);
    }
}

/// `strict`: values must be such that labels can have them. Of a preference that is not asked.
fn node_term(findings: &mut Findings, term: &At<'_>, strict: bool) {
    for expression in term.get("matchExpressions").items() {
        requirement(findings, &expression, strict);
    }
    for field in term.get("matchFields").items() {
        let (key, operator, values) = (field.get("key"), field.get("operator"), field.get("values"));
        if !matches!(operator.str(), "In" | "NotIn") {
            findings.push(operator.invalid("not a valid selector operator"));
        } else if values.len() != 1 {
            let detail = "must be only one value when `operator` is 'In' or 'NotIn' for node field selector";
            findings.push(values.required(detail));
        }
        if key.str() == "metadata.name" {
            for value in values.items() {
                each(findings, &value, &subdomain_problems(value.str()));
            }
        } else {
            findings.push(key.invalid("not a valid field selector key"));
        }
    }
}

fn requirement(findings: &mut Findings, at: &At<'_>, strict: bool) {
    let (key, operator, values) = (at.get("key"), at.get("operator"), at.get("values"));
    operator_values(findings, at);
    match operator.str() {
        "Gt" | "Lt" if values.len() != 1 => {
            findings.push(values.required("must be specified single value when `operator` is 'Lt' or 'Gt'"));
        }
        "In" | "NotIn" | "Exists" | "DoesNotExist" | "Gt" | "Lt" => {}
        _ => findings.push(operator.invalid("not a valid selector operator")),
    }
    each(findings, &key, &qualified_name_problems(key.str()));
    for value in values.items().filter(|_| strict) {
        each(findings, &value, &label_value_problems(value.str()));
    }
}

fn pod_term(findings: &mut Findings, term: &At<'_>) {
    label_selector(findings, &term.get("labelSelector"));
    label_selector(findings, &term.get("namespaceSelector"));
    for namespace in term.get("namespaces").items() {
        // Findings leave out which one it is.
        let namespace = At::new(term.sub("namespace"), namespace.value);
        each(findings, &namespace, &label_problems(namespace.str()));
    }
    label_keys(findings, term);
    let key = term.get("topologyKey");
    if key.is_empty() {
        findings.push(key.required("can not be empty"));
    }
    each(findings, &key, &qualified_name_problems(key.str()));
}

/// `spec.topologySpreadConstraints`
pub fn spread(findings: &mut Findings, list: &At<'_>) {
    for (index, constraint) in list.items().enumerate() {
        let skew = constraint.get("maxSkew");
        if skew.int().unwrap_or(0) <= 0 {
            let value = skew.int().unwrap_or(0);
            findings.push(FieldError::invalid(skew.path, value, "must be greater than zero"));
        }
        let key = constraint.get("topologyKey");
        if key.is_empty() {
            findings.push(key.required("can not be empty"));
        }
        let action = constraint.get("whenUnsatisfiable");
        one_of(findings, &action, &["DoNotSchedule", "ScheduleAnyway"]);
        let same = |other: &At<'_>| other.get("topologyKey").str() == key.str() && other.get("whenUnsatisfiable").str() == action.str();
        if list.items().skip(index + 1).any(|other| same(&other)) {
            let pair = format!("{{{}, {}}}", key.str(), action.str());
            findings.push(FieldError::duplicate(format!("{}.{{topologyKey, whenUnsatisfiable}}", constraint.path), pair));
        }
        let domains = constraint.get("minDomains");
        if let Some(value) = domains.int() {
            if value <= 0 {
                findings.push(domains.invalid("must be greater than zero"));
            }
            if action.str() != "DoNotSchedule" {
                let detail = format!("can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {}", action.str());
                findings.push(domains.invalid(&detail));
            }
        }
        for name in ["nodeAffinityPolicy", "nodeTaintsPolicy"] {
            let policy = constraint.get(name);
            if policy.is_set() {
                one_of(findings, &policy, &["Honor", "Ignore"]);
            }
        }
        label_keys(findings, &constraint);
        label_selector(findings, &constraint.get("labelSelector"));
    }
}

/// Keys whose values are taken from the pod itself and join the label selector beside them.
fn label_keys(findings: &mut Findings, at: &At<'_>) {
    let (selector, same) = (at.get("labelSelector"), at.get("matchLabelKeys"));
    for keys in [&same, &at.get("mismatchLabelKeys")] {
        if keys.len() > 0 && !selector.is_set() {
            findings.push(keys.forbidden("must not be specified when labelSelector is not set"));
        } else {
            keys.items().for_each(|key| each(findings, &key, &qualified_name_problems(key.str())));
        }
    }
    // What the API server itself has added stands once among the expressions.
    let mut known: BTreeSet<&str> = selector.get("matchLabels").entries().map(|(key, _)| key).collect();
    for expression in selector.get("matchExpressions").items() {
        let key = expression.get("key").str();
        let index = same.items().position(|own| own.str() == key);
        if let (Some(index), true) = (index, known.contains(key)) {
            let path = format!("{}[{index}]", at.path);
            findings.push(FieldError::invalid(path, key, "exists in both matchLabelKeys and labelSelector"));
        }
        known.insert(key);
    }
    for key in same.items() {
        if at.get("mismatchLabelKeys").items().any(|other| other.str() == key.str()) {
            findings.push(key.invalid("exists in both matchLabelKeys and mismatchLabelKeys"));
        }
    }
}

/// Puts the pod's own values of `matchLabelKeys` and `mismatchLabelKeys` into the label selectors beside them: what the pod
/// has later does not matter any more.
pub fn merge_label_keys(pod: &mut Value) {
    let labels = find(pod, "metadata.labels").clone();
    let Some(spec) = object_mut(pod, "spec") else { return };
    for constraint in items_mut(spec, "topologySpreadConstraints") {
        merge(constraint, &labels);
    }
    let Some(affinity) = object_mut(spec, "affinity") else { return };
    for name in ["podAffinity", "podAntiAffinity"] {
        let Some(terms) = object_mut(affinity, name) else { continue };
        for weighted in items_mut(terms, "preferredDuringSchedulingIgnoredDuringExecution") {
            if let Some(term) = object_mut(weighted, "podAffinityTerm") {
                merge(term, &labels);
            }
        }
        for term in items_mut(terms, "requiredDuringSchedulingIgnoredDuringExecution") {
            merge(term, &labels);
        }
    }
}

fn merge(term: &mut Value, labels: &Value) {
    let keys = |field: &str, operator: &'static str| -> Vec<(String, &'static str)> {
        list(term, field).iter().filter_map(Value::as_str).map(|key| (key.to_owned(), operator)).collect()
    };
    let (same, other) = (keys("matchLabelKeys", "In"), keys("mismatchLabelKeys", "NotIn"));
    let Some(selector) = object_mut(term, "labelSelector") else { return };
    for (key, operator) in same.into_iter().chain(other) {
        let Some(value) = labels.get(&key) else { continue };
        let expression = json!({ "key": key, "operator": operator, "values": [value] });
        match selector.get_mut("matchExpressions").and_then(Value::as_array_mut) {
            Some(expressions) => expressions.push(expression),
            None => selector["matchExpressions"] = json!([expression]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_keys_join_their_selector() {
        let term = json!({"topologyKey": "zone", "matchLabelKeys": ["hash", "none"], "mismatchLabelKeys": ["team"], "labelSelector": {"matchLabels": {"a": "b"}}});
        let mut pod = json!({"metadata": {"labels": {"hash": "1", "team": "x"}}, "spec": {
            "topologySpreadConstraints": [{"matchLabelKeys": ["hash"]}, {"matchLabelKeys": ["hash"], "labelSelector": {}}],
            "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}});
        merge_label_keys(&mut pod);
        let hash = json!({"key": "hash", "operator": "In", "values": ["1"]});
        let spread = find(&pod, "spec.topologySpreadConstraints");
        assert!(spread[0].get("labelSelector").is_none(), "no selector selects nothing");
        assert_eq!(spread[1]["labelSelector"]["matchExpressions"], json!([hash]));
        let merged = &pod["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0]["labelSelector"];
        assert_eq!(merged["matchExpressions"], json!([hash, {"key": "team", "operator": "NotIn", "values": ["x"]}]));
        let mut findings = Vec::new();
        affinity(&mut findings, &At::root(&pod).at("spec.affinity"));
        assert!(findings.is_empty(), "what was merged is no mistake: {findings:?}");
    }
}
