//! StorageClasses.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::definition::{Definition, NAME, PLAIN, column, names};
use super::{csi, pod, show};
use crate::cursor::{At, find, set_default, text};
use crate::field::FieldError;
use crate::validate::text::qualified_name_problems;
use crate::validate::{each, fixed, needed, one_of};

/// StorageClass.
pub static STORAGE_CLASS: Definition = Definition {
    names: names!("storage.k8s.io", "v1", "StorageClass", "storageclasses", "storageclass", ["sc"], []),
    namespaced: false,
    delete_returns_object: true,
    default: |object| {
        set_default(object, "reclaimPolicy", "Delete");
        set_default(object, "volumeBindingMode", "Immediate");
    },
    validate: |object| {
        let at = At::root(object);
        let mut findings = Vec::new();
        csi::provisioner(&mut findings, &at.get("provisioner"));
        csi::parameters(&mut findings, &at.get("parameters"));
        let policy = at.get("reclaimPolicy");
        if !policy.is_empty() {
            one_of(&mut findings, &policy, &["Delete", "Retain"]);
        }
        one_of(&mut findings, &at.get("volumeBindingMode"), &["Immediate", "WaitForFirstConsumer"]);
        topologies(&mut findings, &at.get("allowedTopologies"));
        findings
    },
    warnings: |object, _| {
        let terms = At::root(object).get("allowedTopologies");
        let keys = terms.items().flat_map(|term| term.get("matchLabelExpressions").items()).map(|one| one.get("key"));
        keys.filter_map(|key| Some(format!("{}: {}", key.path, pod::warnings::old_label(key.str())?))).collect()
    },
    validate_update: |new, old, _| fixed(new, old, &["parameters", "provisioner", "reclaimPolicy", "volumeBindingMode"]),
    columns: &[
        NAME,
        column("Provisioner"),
        column("ReclaimPolicy"),
        column("VolumeBindingMode"),
        column("AllowVolumeExpansion"),
        column("Age"),
    ],
    cells: |object, now| {
        let annotations = find(object, "metadata.annotations");
        let default = crate::classes::is_default(&crate::classes::DEFAULT_STORAGE, |key| annotations[key].as_str());
        let name = format!("{}{}", text(object, "metadata.name"), if default { " (default)" } else { "" });
        vec![
            name.into(),
            text(object, "provisioner").into(),
            text(object, "reclaimPolicy").into(),
            text(object, "volumeBindingMode").into(),
            (find(object, "allowVolumeExpansion") == &Value::Bool(true)).into(),
            show::age(object, now),
        ]
    },
    ..PLAIN
};

/// Where volumes of a class may be: each term once, with each label once, with each value once.
fn topologies(findings: &mut Vec<FieldError>, at: &At<'_>) {
    // Kubernetes compares with as many empty terms as there are terms: one that says nothing is always refused.
    let mut terms = vec![BTreeMap::new(); at.len()];
    for term in at.items() {
        let expressions = term.get("matchLabelExpressions");
        let mut labels = BTreeMap::new();
        for one in expressions.items() {
            let (key, values) = (one.get("key"), one.get("values"));
            needed(findings, &values);
            let mut seen = BTreeSet::new();
            for value in values.items() {
                if !seen.insert(value.str()) {
                    findings.push(value.duplicate());
                }
            }
            each(findings, &key, &qualified_name_problems(key.str()));
            if labels.insert(key.str(), seen).is_some() {
                findings.push(key.duplicate());
            }
        }
        let same = terms.iter().filter(|before| **before == labels);
        findings.extend(same.map(|_| FieldError::duplicate(expressions.path.clone(), "")));
        terms.push(labels);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::Kind as _;
    use serde_json::json;

    #[test]
    fn a_class_in_kubernetes_words() {
        let term = |values: Value| json!({"matchLabelExpressions": [{"key": "zone", "values": values}]});
        for (fields, expected) in [
            (json!({}), &[][..]),
            (json!({"reclaimPolicy": "", "allowedTopologies": [term(json!(["a"])), term(json!(["b"]))]}), &[]),
            (json!({"volumeBindingMode": ""}), &["volumeBindingMode: Unsupported value: \"\": supported values: \"Immediate\", \"WaitForFirstConsumer\""]),
            (json!({"allowedTopologies": [term(json!(["a", "b"])), term(json!(["b", "a"]))]}), &["allowedTopologies[1].matchLabelExpressions: Duplicate value: \"\""]),
            (json!({"allowedTopologies": [{}]}), &["allowedTopologies[0].matchLabelExpressions: Duplicate value: \"\""]),
            (json!({"allowedTopologies": [term(json!(["a", "a"]))]}), &["allowedTopologies[0].matchLabelExpressions[0].values[1]: Duplicate value: \"a\""]),
            (json!({"allowedTopologies": [term(json!([]))]}), &["allowedTopologies[0].matchLabelExpressions[0].values: Required value"]),
        ] {
            let mut class = json!({"metadata": {"name": "fast"}, "provisioner": "d.example.com"});
            class.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
            STORAGE_CLASS.default(&mut class);
            let found: Vec<String> = STORAGE_CLASS.validate_create(&class).iter().map(ToString::to_string).collect();
            assert_eq!(found, expected, "{fields}");
        }
    }
}
