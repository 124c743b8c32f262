//! Kinds whose rules are few.

use serde_json::Value;

use super::definition::{Definition, NAME, PLAIN, column, names};
use super::{pod, show};
use crate::cursor::{At, find, make_object};
use crate::validate::{fixed, not_negative};

static POD_TEMPLATE: Definition = Definition {
    names: names!("", "v1", "PodTemplate", "podtemplates", "podtemplate", [], []),
    generation: true,
    delete_returns_object: true,
    default: |object| pod::defaults::template(make_object(object, "template")),
    validate: |object| {
        let mut findings = Vec::new();
        pod::spec::template(&mut findings, &At::root(object).get("template"));
        findings
    },
    warnings: |object, old| {
        let same = old.is_some_and(|old| find(old, "metadata.generation") == find(object, "metadata.generation"));
        if same { Vec::new() } else { pod::warnings::template(&At::root(object).get("template")) }
    },
    columns: &[NAME, column("Containers"), column("Images"), column("Pod Labels")],
    cells: |object, _| {
        vec![
            show::name(object),
            show::containers(object, "template.spec"),
            show::images(object, "template.spec"),
            show::labels(find(object, "template.metadata.labels")).into(),
        ]
    },
    ..PLAIN
};

static CONTROLLER_REVISION: Definition = Definition {
    names: names!("apps", "v1", "ControllerRevision", "controllerrevisions", "controllerrevision", [], []),
    validate: |object| {
        let mut findings = Vec::new();
        not_negative(&mut findings, &At::root(object).get("revision"));
        findings
    },
    validate_create_only: |object| {
        let data = At::root(object).get("data");
        match data.value {
            Value::Object(_) => Vec::new(),
            Value::Null => vec![data.required("data is mandatory")],
            _ => vec![data.required("data must be a valid JSON object")],
        }
    },
    validate_update: |new, old, _| fixed(new, old, &["data"]),
    columns: &[NAME, column("Controller"), column("Revision"), column("Age")],
    cells: |object, now| {
        let metadata = serde::Deserialize::deserialize(&object["metadata"]).unwrap_or_default();
        let owner = crate::owners::controller_of(&metadata);
        let owner = owner.map_or_else(|| "<none>".to_owned(), |owner| {
            let (group, _) = crate::meta::split_api_version(&owner.api_version);
            let kind = owner.kind.to_lowercase();
            let resource = if group.is_empty() { kind } else { format!("{kind}.{group}") };
            format!("{resource}/{}", owner.name)
        });
        vec![show::name(object), owner.into(), show::number(object, "revision").into(), show::age(object, now)]
    },
    ..PLAIN
};

/// All of them.
pub const ALL: &[&Definition] = &[&POD_TEMPLATE, &CONTROLLER_REVISION];
