//! Annotations of pods that mean something to the cluster.

use serde_json::{Value, json};

use crate::cursor::{find, items_mut, make_object, object_mut, text};
use crate::field::FieldError;

/// A pod that a node runs by itself and only shows in the API.
pub const MIRROR: &str = "kubernetes.io/config.mirror";
/// Before the name of a container: its AppArmor profile, as pods said it before there was a field.
const APP_ARMOR: &str = "container.apparmor.security.beta.kubernetes.io/";
/// What a ReplicaSet looks at when it chooses whom to delete.
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";

fn annotation<'a>(pod: &'a Value, key: &str) -> Option<&'a str> {
    find(pod, "metadata.annotations").get(key)?.as_str()
}

fn path(key: &str) -> String {
    format!("metadata.annotations[{key}]")
}

/// The `appArmorProfile` that an annotation's value stands for.
fn app_armor_profile(value: &str) -> Option<Value> {
    match value {
        "unconfined" => Some(json!({"type": "Unconfined"})),
        "runtime/default" => Some(json!({"type": "RuntimeDefault"})),
        _ => {
            let name = value.strip_prefix("localhost/").filter(|name| !name.is_empty() && name.trim() == *name)?;
            Some(json!({"type": "Localhost", "localhostProfile": name}))
        }
    }
}

/// Gives the containers of a new pod the AppArmor profiles of its annotations: nodes apply only the field.
pub fn copy_app_armor(pod: &mut Value) {
    if text(pod, "spec.os.name") == "windows" || !keys(pod).any(|key| key.starts_with(APP_ARMOR)) {
        return;
    }
    let annotations = find(pod, "metadata.annotations").clone();
    let of_pod = find(pod, "spec.securityContext.appArmorProfile").clone();
    let Some(spec) = object_mut(pod, "spec") else { return };
    for field in ["initContainers", "containers"] {
        for container in items_mut(spec, field) {
            let key = format!("{APP_ARMOR}{}", text(container, "name"));
            let profile = annotations[&key].as_str().and_then(app_armor_profile);
            let has_none = find(container, "securityContext.appArmorProfile").is_null();
            if let Some(profile) = profile.filter(|profile| has_none && *profile != of_pod) {
                make_object(container, "securityContext")["appArmorProfile"] = profile;
            }
        }
    }
}

/// A whole number of 32 bits, written without a plus or zeros before it.
fn is_cost(text: &str) -> bool {
    text == "0" || text.starts_with(|c: char| c == '-' || ('1'..='9').contains(&c)) && text.parse::<i32>().is_ok()
}

/// What is wrong with those that a pod has.
pub fn validate(findings: &mut Vec<FieldError>, pod: &Value) {
    if let Some(value) = annotation(pod, MIRROR).filter(|_| text(pod, "spec.nodeName").is_empty()) {
        findings.push(FieldError::invalid(path(MIRROR), value, "must set spec.nodeName if mirror pod annotation is set"));
    }
    deletion_cost(findings, pod);
}

fn deletion_cost(findings: &mut Vec<FieldError>, pod: &Value) {
    if let Some(cost) = annotation(pod, DELETION_COST).filter(|cost| !is_cost(cost)) {
        findings.push(FieldError::invalid(path(DELETION_COST), cost, "must be a 32bit integer"));
    }
}

/// What of a pod's annotations stays as it is: how findings call it.
fn fixed(key: &str) -> Option<&'static str> {
    match key {
        MIRROR => Some("mirror pod annotation"),
        key if key.starts_with(APP_ARMOR) => Some("AppArmor annotations"),
        _ => None,
    }
}

fn keys(pod: &Value) -> impl Iterator<Item = &str> {
    find(pod, "metadata.annotations").as_object().into_iter().flatten().map(|(key, _)| key.as_str())
}

/// What is wrong with a change. A cost that was wrong before may be so again.
pub fn validate_update(findings: &mut Vec<FieldError>, new: &Value, old: &Value) {
    let added = keys(new).filter(|key| annotation(old, key).is_none());
    for (key, what) in keys(old).chain(added).filter_map(|key| Some((key, fixed(key)?))) {
        let was = annotation(old, key);
        if annotation(new, key) != was {
            let how = if was.is_some() { "remove or update" } else { "add" };
            findings.push(FieldError::forbidden(path(key), &format!("may not {how} {what}")));
        }
    }
    if annotation(old, DELETION_COST).is_none_or(is_cost) {
        deletion_cost(findings, new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotations_in_kubernetes_words() {
        let pod = |key: &str, value: &str| json!({"metadata": {"annotations": {key: value}}, "spec": {}});
        let found = |run: &dyn Fn(&mut Vec<FieldError>)| {
            let mut findings = Vec::new();
            run(&mut findings);
            findings.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        };
        for (key, value, expected) in [
            (DELETION_COST, "-5", ""),
            (DELETION_COST, "x", "metadata.annotations[controller.kubernetes.io/pod-deletion-cost]: Invalid value: \"x\": must be a 32bit integer"),
            (DELETION_COST, "07", "metadata.annotations[controller.kubernetes.io/pod-deletion-cost]: Invalid value: \"07\": must be a 32bit integer"),
            (MIRROR, "x", "metadata.annotations[kubernetes.io/config.mirror]: Invalid value: \"x\": must set spec.nodeName if mirror pod annotation is set"),
        ] {
            assert_eq!(found(&|findings| validate(findings, &pod(key, value))), expected);
        }
        let (mirror, plain) = (pod(MIRROR, "x"), json!({}));
        assert_eq!(found(&|findings| validate_update(findings, &mirror, &mirror)), "");
        let cost = |value: &str| pod(DELETION_COST, value);
        assert_eq!(found(&|findings| validate_update(findings, &cost("y"), &cost("x"))), "");
        assert!(!found(&|findings| validate_update(findings, &cost("y"), &cost("1"))).is_empty());
        let armor = found(&|findings| validate_update(findings, &pod(&format!("{APP_ARMOR}c"), "unconfined"), &plain));
        assert_eq!(armor, "metadata.annotations[container.apparmor.security.beta.kubernetes.io/c]: Forbidden: may not add AppArmor annotations");
        let removed = found(&|findings| validate_update(findings, &plain, &mirror));
        assert_eq!(removed, "metadata.annotations[kubernetes.io/config.mirror]: Forbidden: may not remove or update mirror pod annotation");
    }

    #[test]
    fn an_app_armor_annotation_becomes_the_field_of_its_container() {
        let copied = |value: &str, context: Value| {
            let annotations = json!({format!("{APP_ARMOR}c"): value});
            let mut pod = json!({"metadata": {"annotations": annotations}, "spec": {"containers": [{"name": "c", "securityContext": context}]}});
            copy_app_armor(&mut pod);
            pod["spec"]["containers"][0]["securityContext"]["appArmorProfile"].clone()
        };
        assert_eq!(copied("localhost/strict", Value::Null), json!({"type": "Localhost", "localhostProfile": "strict"}));
        assert_eq!(copied("localhost/", Value::Null), Value::Null);
        let own = json!({"type": "RuntimeDefault"});
        assert_eq!(copied("unconfined", json!({"appArmorProfile": own})), own);
    }
}
