//! Nodes.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use super::definition::{Definition, NAME, PLAIN, column, names, status_of, wide};
use super::{pod, show};
use crate::cursor::{At, drop_new, find, list, one_of_all, text};
use crate::field::FieldError;
use crate::kind::{Part, Subresource};
use crate::validate::text::{label_value_problems, network_problems, qualified_name_problems};
use crate::validate::{each, one_of};

/// The kind.
pub static NODE: Definition = Definition {
    names: names!("", "v1", "Node", "nodes", "node", ["no"], []),
    namespaced: false,
    subresources: &[
        Subresource {
            name: "proxy",
            group: "",
            version: "v1",
            kind: "NodeProxyOptions",
            verbs: &["create", "delete", "get", "patch", "update"],
        },
        status_of("", "v1", "Node"),
    ],
    status: true,
    // A node agent registers with what it measured.
    create_status: true,
    default: |object| {
        one_of_all(crate::cursor::make_object(object, "spec"), "podCIDR", "podCIDRs", |network| network.into());
        let capacity = find(object, "status.capacity").clone();
        let status = crate::cursor::make_object(object, "status");
        if capacity.is_object() && status.get("allocatable").is_none_or(Value::is_null) {
            status["allocatable"] = capacity;
        }
    },
    prepare_create: |node| drop_config(node, &Value::Null),
    prepare_update: |new, old, _| drop_config(new, old),
    validate,
    validate_update,
    warnings: |object, _| {
        let spec = At::root(object).get("spec");
        let old = [
            ("configSource", "spec.configSource: the feature is removed"),
            ("externalID", "spec.externalID: this field is deprecated, and is unused by Kubernetes"),
        ];
        old.iter().filter(|(field, _)| !spec.get(field).is_empty()).map(|(_, text)| (*text).to_owned()).collect()
    },
    columns: &[
        NAME,
        column("Status"),
        column("Roles"),
        column("Age"),
        column("Version"),
        wide("Internal-IP"),
        wide("External-IP"),
        wide("OS-Image"),
        wide("Kernel-Version"),
        wide("Container-Runtime"),
    ],
    cells,
    fields: &["spec.unschedulable"],
    selectable: |object, field| (find(object, field) == &Value::Bool(true)).to_string(),
    ..PLAIN
};

fn taints(findings: &mut Vec<FieldError>, list: &At<'_>) {
    let mut seen = BTreeSet::new();
    for taint in list.items() {
        let (key, value, effect) = (taint.get("key"), taint.get("value"), taint.get("effect"));
        each(findings, &key, &qualified_name_problems(key.str()));
        let problems = label_value_problems(value.str());
        if !problems.is_empty() {
            findings.push(value.invalid(&problems.join(";")));
        }
        if effect.is_empty() {
            findings.push(effect.required(""));
        } else {
            one_of(findings, &effect, &["NoSchedule", "PreferNoSchedule", "NoExecute"]);
        }
        if !seen.insert((key.str(), effect.str())) {
            let mut finding = taint.duplicate();
            finding.message.push_str(": taints must be unique by key and effect pair");
            findings.push(finding);
        }
    }
}

fn amounts(findings: &mut Vec<FieldError>, node: &Value) {
    for field in ["capacity", "allocatable"] {
        for (name, value) in At::root(node).at("status").get(field).entries() {
            let at = At::new(format!("status.{field}.{name}"), value.value);
            pod::resources::quantity(findings, &at, name);
        }
    }
}

/// Agents no longer take their configuration from the API: what says so is kept only where it was before.
fn drop_config(node: &mut Value, old: &Value) {
    for (part, field) in [("spec", "configSource"), ("status", "config")] {
        if let Some(holder) = node.get_mut(part) {
            drop_new(holder, find(old, part), field);
        }
    }
}

/// `MyFeature` or `MyFeature/mySubFeature`
fn is_feature(name: &str) -> bool {
    let is_word = |word: &str| word.starts_with(|c: char| c.is_ascii_alphabetic()) && word.chars().all(|c| c.is_ascii_alphanumeric());
    name.starts_with(|c: char| c.is_ascii_uppercase()) && name.split('/').all(is_word)
}

fn features(findings: &mut Vec<FieldError>, node: &Value) {
    let mut before: Option<&str> = None;
    for feature in At::root(node).at("status.declaredFeatures").items() {
        let name = feature.str();
        if !is_feature(name) {
            findings.push(feature.invalid(&format!(
                "invalid feature name {name:?}: must start with an UpperCamelCase segment, with subsequent segments separated by '/' \
                 (e.g., MyFeature or MyFeature/mySubFeature), and contain only alphanumeric characters and slashes"
            )));
        }
        match before.map(|before| name.cmp(before)) {
            Some(Ordering::Less) => findings.push(feature.invalid("list must be sorted alphabetically")),
            Some(Ordering::Equal) => findings.push(feature.duplicate()),
            Some(Ordering::Greater) | None => {}
        }
        before = Some(name);
    }
}

fn networks(findings: &mut Vec<FieldError>, at: &At<'_>) {
    for network in at.items() {
        each(findings, &network, &network_problems(network.str()));
    }
    let families: BTreeSet<bool> = at.items().map(|network| network.str().contains(':')).collect();
    if at.len() > families.len() {
        findings.push(at.invalid("may specify no more than one CIDR for each IP family"));
    }
}

fn validate(node: &Value) -> Vec<FieldError> {
    let mut findings = Vec::new();
    // Kubernetes reports taints under metadata.
    taints(&mut findings, &At::new("metadata.taints", find(node, "spec.taints")));
    amounts(&mut findings, node);
    features(&mut findings, node);
    networks(&mut findings, &At::root(node).at("spec.podCIDRs"));
    // Kubernetes reports this one under metadata too.
    let swap = At::new("metadata.nodeSwapStatus.capacity", find(node, "status.nodeInfo.swap.capacity"));
    if swap.int().is_some_and(|bytes| bytes <= 0) {
        findings.push(swap.invalid("must be greater than zero"));
    }
    findings
}

fn validate_update(new: &Value, old: &Value, part: Part<'_>) -> Vec<FieldError> {
    let mut findings = Vec::new();
    if part == Part::Status {
        amounts(&mut findings, new);
        features(&mut findings, new);
        let mut seen: Vec<&Value> = Vec::new();
        for address in At::root(new).at("status.addresses").items() {
            if seen.contains(&address.value) {
                findings.push(address.duplicate());
            }
            seen.push(address.value);
        }
    }
    let before = list(old, "spec.podCIDRs");
    if !before.is_empty() && before != list(new, "spec.podCIDRs") {
        let detail = "node updates may not change podCIDR except from \"\" to valid";
        findings.push(FieldError::forbidden("spec.podCIDRs", detail));
    }
    let provider = text(old, "spec.providerID");
    if !provider.is_empty() && provider != text(new, "spec.providerID") {
        let detail = "node updates may not change providerID except from \"\" to valid";
        findings.push(FieldError::forbidden("spec.providerID", detail));
    }
    if text(new, "spec.externalID") != text(old, "spec.externalID") {
        findings.push(FieldError::forbidden("spec.externalID", "may not be updated"));
    }
    findings
}

fn roles(node: &Value) -> String {
    let mut roles: BTreeSet<&str> = BTreeSet::new();
    for (key, value) in find(node, "metadata.labels").as_object().into_iter().flatten() {
        match key.strip_prefix("node-role.kubernetes.io/") {
            Some(role) if !role.is_empty() => {
                roles.insert(role);
            }
            _ if key == "kubernetes.io/role" => {
                roles.extend(value.as_str().filter(|role| !role.is_empty()));
            }
            _ => {}
        }
    }
    if roles.is_empty() { "<none>".to_owned() } else { roles.into_iter().collect::<Vec<_>>().join(",") }
}

fn address(node: &Value, r#type: &str) -> Value {
    let found = list(node, "status.addresses").iter().find(|address| text(address, "type") == r#type);
    show::or_none(found.map_or("", |address| text(address, "address")))
}

fn or_unknown(text: &str) -> Value {
    if text.is_empty() { "<unknown>".into() } else { text.into() }
}

/// What `kubectl get nodes` shows as STATUS.
pub fn status_column(node: &Value) -> String {
    let ready = list(node, "status.conditions").iter().find(|condition| text(condition, "type") == "Ready");
    let mut status = match ready.map(|condition| text(condition, "status")) {
        Some("True") => "Ready".to_owned(),
        Some(_) => "NotReady".to_owned(),
        None => "Unknown".to_owned(),
    };
    if find(node, "spec.unschedulable") == &Value::Bool(true) {
        status.push_str(",SchedulingDisabled");
    }
    status
}

fn cells(node: &Value, now: Timestamp) -> Vec<Value> {
    vec![
        show::name(node),
        status_column(node).into(),
        roles(node).into(),
        show::age(node, now),
        text(node, "status.nodeInfo.kubeletVersion").into(),
        address(node, "InternalIP"),
        address(node, "ExternalIP"),
        or_unknown(text(node, "status.nodeInfo.osImage")),
        or_unknown(text(node, "status.nodeInfo.kernelVersion")),
        or_unknown(text(node, "status.nodeInfo.containerRuntimeVersion")),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::Kind as _;
    use serde_json::json;

    fn created(spec: Value, status: Value) -> (Value, Vec<String>) {
        let mut node = json!({"metadata": {"name": "n"}, "spec": spec, "status": status});
        NODE.default(&mut node);
        let findings = NODE.validate_create(&node).iter().map(ToString::to_string).collect();
        (node, findings)
    }

    #[test]
    fn one_network_of_all() {
        let a = json!(["10.244.0.0/24"]);
        for spec in [json!({"podCIDR": "10.244.0.0/24"}), json!({ "podCIDRs": a }), json!({"podCIDR": "10.244.0.0/24", "podCIDRs": ["10.9.0.0/24"]})] {
            let (node, findings) = created(spec, json!({}));
            assert_eq!((&node["spec"]["podCIDR"], &node["spec"]["podCIDRs"], findings.len()), (&a[0], &a, 0));
        }
        let (_, findings) = created(json!({"podCIDRs": ["10.244.0.0/24", "10.244.1.0/24"]}), json!({}));
        assert_eq!(findings, ["spec.podCIDRs: Invalid value: [\"10.244.0.0/24\",\"10.244.1.0/24\"]: may specify no more than one CIDR for each IP family"]);
        assert_eq!(created(json!({"podCIDRs": ["10.244.0.0/24", "fd00::/64"]}), json!({})).1, Vec::<String>::new());
        assert_eq!(created(json!({"podCIDR": "x"}), json!({})).1.len(), 1);
    }

    #[test]
    fn no_configuration_from_here() {
        let node = |spec: Value| json!({"metadata": {"name": "n"}, "spec": spec, "status": {"config": {"error": "e"}}});
        let mut new = node(json!({"configSource": {}, "podCIDR": "10.0.0.0/24"}));
        NODE.prepare_create(&mut new);
        assert_eq!((&new["spec"], &new["status"]), (&json!({"podCIDR": "10.0.0.0/24"}), &json!({})));
    }

    #[test]
    fn features_are_names_in_order() {
        let wrong = |features: Value| created(json!({}), json!({ "declaredFeatures": features })).1.len();
        assert_eq!([wrong(json!(["Abc", "Abc/def"])), wrong(json!(["abc"])), wrong(json!(["B", "A"])), wrong(json!(["A", "A"]))], [0, 1, 1, 1]);
    }
}
