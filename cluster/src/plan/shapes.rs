//! The patches that give a Node object the labels, taints and extended resources of its shape. Pure.
//!
//! `up` sends them as the administrator, because a node agent may neither set role labels nor change its taints.

use std::collections::BTreeSet;

use balsa_api::quantity::Quantity;
use k8s_openapi::api::core::v1::{Node, Taint};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::definition::shape::Shape;

/// The annotation with [`Applied`].
const APPLIED: &str = "balsa.dev/shape";

/// What the last `up` has set. Only that is ever removed.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Applied {
    labels: BTreeSet<String>,
    taints: BTreeSet<String>,
    resources: BTreeSet<String>,
}

impl Applied {
    fn to(node: &Node) -> Self {
        let text = node.metadata.annotations.as_ref().and_then(|annotations| annotations.get(APPLIED));
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }
}

fn identity(taint: &Taint) -> String {
    format!("{}:{}", taint.key, taint.effect)
}

/// A merge patch for the status. It has to come first, since [`object_patch`] overwrites the list of resources to remove.
pub fn status_patch(node: &Node, shape: &Shape) -> Option<Value> {
    let mut amounts: Map<String, Value> = Applied::to(node).resources.into_iter().map(|name| (name, Value::Null)).collect();
    for (name, count) in &shape.resources {
        amounts.insert(name.clone(), Quantity::lenient(&count.0).to_string().into());
    }
    (!amounts.is_empty()).then(|| json!({"status": {"capacity": amounts, "allocatable": amounts}}))
}

/// A merge patch for the rest; `None` for a node that neither has nor had anything from a shape.
pub fn object_patch(node: &Node, shape: &Shape) -> Option<Value> {
    let before = Applied::to(node);
    let after = Applied {
        labels: shape.all_labels().into_keys().collect(),
        taints: shape.all_taints().iter().map(identity).collect(),
        resources: shape.resources.keys().cloned().collect(),
    };
    let is_plain = after == Applied::default();
    if is_plain && before == after {
        return None;
    }
    let mut labels: Map<String, Value> = before.labels.into_iter().map(|key| (key, Value::Null)).collect();
    labels.extend(shape.all_labels().into_iter().map(|(key, value)| (key, value.into())));

    let mut taints = node.spec.as_ref().and_then(|spec| spec.taints.clone()).unwrap_or_default();
    taints.retain(|taint| after.taints.contains(&identity(taint)) || !before.taints.contains(&identity(taint)));
    for wanted in shape.all_taints() {
        match taints.iter_mut().find(|taint| identity(taint) == identity(&wanted)) {
            Some(present) => present.value = wanted.value,
            None => taints.push(wanted),
        }
    }
    let note = if is_plain { None } else { Some(json!(after).to_string()) };
    // The list of taints is replaced as a whole, and controllers change it too.
    let version = &node.metadata.resource_version;
    let metadata = json!({"resourceVersion": version, "labels": labels, "annotations": {APPLIED: note}});
    Some(json!({"metadata": metadata, "spec": {"taints": taints}}))
}

#[cfg(test)]
mod tests {
    use serde_json::from_value;

    use super::*;
    use crate::definition::adopt::{NEEDS_ENCRYPTION, NEEDS_MOUNTS};
    use crate::definition::layout::Layout;
    use crate::definition::settings::Settings;
    use crate::disk::folder::{Content, Saved, Store};
    use crate::kind;
    use crate::plan::{self, Facts, Step, Up, restore};

    #[test]
    fn only_what_a_shape_has_set_is_removed() {
        let own = json!({"key": "own", "effect": "NoSchedule"});
        let plain: Node = from_value(json!({"spec": {"taints": [own]}})).unwrap();
        assert_eq!([object_patch(&plain, &Shape::default()), status_patch(&plain, &Shape::default())], [None, None]);

        let shape = from_value(json!({"labels": {"a": "b"}, "taints": ["c=d:NoExecute"], "resources": {"a.io/gpu": 2}})).unwrap();
        assert_eq!(status_patch(&plain, &shape).unwrap()["status"]["allocatable"], json!({"a.io/gpu": "2"}));
        let mut shaped = object_patch(&plain, &shape).unwrap();
        assert_eq!(shaped["spec"]["taints"], json!([own, {"key": "c", "value": "d", "effect": "NoExecute"}]));

        shaped["metadata"]["labels"]["own"] = "label".into();
        let shaped: Node = from_value(shaped).unwrap();
        let undo = object_patch(&shaped, &Shape::default()).unwrap();
        assert_eq!(undo["metadata"]["labels"], json!({"a": null}));
        assert_eq!(undo["spec"]["taints"], json!([own]));
        assert_eq!(status_patch(&shaped, &Shape::default()).unwrap()["status"]["capacity"], json!({"a.io/gpu": null}));
    }

    fn nothing() -> Facts {
        Facts { name: "balsa".into(), ..Facts::default() }
    }

    fn existing(layout: &Layout) -> Facts {
        let stores = (1..=3).map(|number| (number, Store::default())).collect();
        let saved = Saved { settings: layout.settings(), has_record: true, stores, voters: Some(3), ..Saved::default() };
        Facts { content: Content::Cluster(saved.into()), ..nothing() }
    }

    fn up(facts: &Facts, lines: &str) -> anyhow::Result<Up> {
        plan::up(facts, &Settings::parse(format!("version: 1\n{lines}").as_bytes())?, None, &|_| true)
    }

    const MOUNT: &str = "node-shapes: {node1: {mounts: [{host-path: /a, node-path: /b}]}}";
    const ON_DEFAULTS: &str =
        "node-shapes: {node3: {zone: c, ports: [{host-port: 8080, node-port: 80}, {host-port: 16443, node-port: 443}]}}";

    #[test]
    fn a_nodes_port_moves_those_that_were_not_asked_for() {
        for facts in [nothing(), existing(&up(&nothing(), "").unwrap().layout)] {
            let layout = up(&facts, ON_DEFAULTS).unwrap().layout;
            assert_eq!((layout.http_port, layout.https_port, layout.api_port), (Some(8180), Some(8443), 6543));
            assert_eq!(up(&facts, "port: '8443:30443'").unwrap().layout.https_port, Some(8543));
            let error = up(&facts, &format!("http-port: 8080\n{ON_DEFAULTS}")).unwrap_err().to_string();
            assert!(error.contains("both lead to port 8080"), "{error}");
        }
    }

    #[test]
    fn a_node_keeps_its_shape_until_it_is_drained_and_never_turns_fake() {
        let facts = existing(&up(&nothing(), ON_DEFAULTS).unwrap().layout);
        let Up { layout, steps } = up(&facts, "nodes: 2").unwrap();
        assert!(layout.node_shapes.is_empty());
        assert!(steps.contains(&Step::Record(facts.layout())));
        assert!(up(&facts, "node-shapes: {node3: {fake: true}}").unwrap_err().to_string().contains("--nodes 2"));
        assert!(up(&facts, "nodes: 4\nnode-shapes: {node4: {fake: true}}").is_ok());
    }

    #[test]
    fn a_node_keeps_its_name_and_is_drained_by_it() {
        let facts = existing(&up(&nothing(), "node-shapes: {node3: {name: gpu}}").unwrap().layout);
        assert!(up(&facts, "node-shapes: {}").unwrap_err().to_string().contains("gpu cannot be renamed to node3"));
        assert!(up(&facts, "nodes: 2").unwrap().steps.contains(&Step::Drain(3..=3, vec!["gpu".to_owned()])));
    }

    #[test]
    fn a_clone_has_the_shapes_without_their_ports() {
        let source = up(&nothing(), &format!("api-address: 0.0.0.0\n{ON_DEFAULTS}")).unwrap().layout;
        let restored = |facts: Facts| {
            let planned = up(&restore::facts_after(&facts, &source.settings(), &[]).unwrap(), "").unwrap().layout;
            restore::record(&source.settings(), &planned)
        };
        assert_eq!(restored(existing(&source)), source);
        assert_eq!(restored(nothing()), source);
        let clone = restored(Facts { name: "clone".into(), ..nothing() });
        assert_eq!(clone.shape_of("node3"), Shape { zone: Some("c".into()), ..Shape::default() });
        assert_eq!(clone.api_address, None);
    }

    #[test]
    fn an_existing_cluster_gets_private_files_only_on_request_and_keeps_them() {
        let plain = existing(&up(&nothing(), "").unwrap().layout);
        let private = existing(&up(&plain, "private-files: true").unwrap().layout);
        assert!(up(&private, "private-files: false").unwrap_err().to_string().contains("cannot be turned off"));
        for lines in [MOUNT, "no-pod-network: true"] {
            assert!(up(&plain, lines).unwrap_err().to_string().contains("up --private-files"));
            assert!(up(&private, lines).is_ok() && up(&nothing(), lines).is_ok());
        }
    }

    #[test]
    fn kinds_file_does_not_rebuild_a_cluster_without_private_files() {
        let flags = Settings::default();
        let context = kind::Context { flags: &flags, folder: "/".as_ref(), read_files: |_| Ok(Vec::new()), stand_in: None };
        let wanted = kind::translate("kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n", &context).unwrap().settings;
        let from_kind = |facts: &Facts| plan::up(facts, &wanted, None, &|_| true);
        let error = from_kind(&existing(&up(&nothing(), "").unwrap().layout)).unwrap_err().to_string();
        assert!(error.contains("kind's file") && error.contains("--cluster NAME"), "{error}");
        from_kind(&existing(&from_kind(&nothing()).unwrap().layout)).unwrap();
        let shaped = "node-shapes: {node1: {labels: {node-role.kubernetes.io/control-plane: ''}, zone: a}}";
        for lines in ["", shaped] {
            let private = existing(&up(&nothing(), &format!("private-files: true\n{lines}")).unwrap().layout);
            assert!(from_kind(&private).unwrap_err().to_string().contains("has no `name`"), "{lines}");
        }
    }

    #[test]
    fn mounts_and_encryption_have_to_be_given_again_after_the_record_is_lost() {
        for (flag, lines) in [(NEEDS_MOUNTS, MOUNT), (NEEDS_ENCRYPTION, "set: {apiserver: {encryption-provider-config: /a}}")] {
            let recorded = existing(&up(&nothing(), "private-files: true").unwrap().layout);
            let saved = Saved { has_record: false, needs: vec![flag.to_owned()], ..recorded.saved().unwrap().clone() };
            let facts = Facts { content: Content::Cluster(saved.into()), ..nothing() };
            assert!(up(&facts, "").unwrap_err().to_string().contains(flag));
            up(&facts, lines).unwrap();
        }
    }
}
