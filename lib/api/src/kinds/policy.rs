//! Kinds that bound or order what runs: PodDisruptionBudget, PriorityClass, RuntimeClass.

use std::collections::BTreeSet;

use serde_json::Value;

use super::definition::{Definition, NAME, PLAIN, column, names, status_of, typed};
use super::{pod, show, workload};
use crate::cursor::{At, find, set_default, text};
use crate::field::FieldError;
use crate::kind::Part;
use crate::validate::text::label_problems;
use crate::validate::{conditions, each, fixed, label_selector, labels, needed, not_negative, one_of, unchanged, unique};

/// PodDisruptionBudget.
pub static POD_DISRUPTION_BUDGET: Definition = Definition {
    names: names!("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets", "poddisruptionbudget", ["pdb"], []),
    subresources: &[status_of("policy", "v1", "PodDisruptionBudget")],
    generation: true,
    status: true,
    unconditional_update: false,
    any_finalizer: true,
    validate: |object| {
        let spec = At::root(object).get("spec");
        let mut findings = Vec::new();
        let (min, max) = (spec.get("minAvailable"), spec.get("maxUnavailable"));
        if min.is_set() && max.is_set() {
            findings.push(spec.invalid("minAvailable and maxUnavailable cannot be both set"));
        }
        for at in [min, max] {
            if at.is_set() {
                workload::int_or_percent(&mut findings, &at);
            }
        }
        label_selector(&mut findings, &spec.get("selector"));
        let policy = spec.get("unhealthyPodEvictionPolicy");
        if policy.is_set() {
            one_of(&mut findings, &policy, &["AlwaysAllow", "IfHealthyBudget"]);
        }
        findings
    },
    validate_update: |new, _, part| {
        let (mut findings, status) = (Vec::new(), At::root(new).get("status"));
        if part == Part::Status {
            conditions(&mut findings, &status.get("conditions"));
            for field in ["disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"] {
                not_negative(&mut findings, &status.get(field));
            }
        }
        findings
    },
    columns: &[
        NAME,
        column("Min Available"),
        column("Max Unavailable"),
        typed("Allowed Disruptions", "integer"),
        column("Age"),
    ],
    cells: |object, now| {
        let shown = |path: &str| match find(object, path) {
            Value::Null => Value::from("N/A"),
            value => show::int_or_string(value).into(),
        };
        vec![
            show::name(object),
            shown("spec.minAvailable"),
            shown("spec.maxUnavailable"),
            show::number(object, "status.disruptionsAllowed").into(),
            show::age(object, now),
        ]
    },
    ..PLAIN
};

/// PriorityClass.
pub static PRIORITY_CLASS: Definition = Definition {
    names: names!("scheduling.k8s.io", "v1", "PriorityClass", "priorityclasses", "priorityclass", ["pc"], []),
    namespaced: false,
    generation: true,
    default: |object| set_default(object, "preemptionPolicy", "PreemptLowerPriority"),
    validate_create_only: |object| {
        let at = At::root(object);
        let mut findings = Vec::new();
        let (name, value) = (text(object, "metadata.name"), at.get("value").int().unwrap_or(0));
        if name.starts_with("system-") {
            let known = [("system-node-critical", 2_000_001_000), ("system-cluster-critical", 2_000_000_000)];
            if !known.contains(&(name, value)) {
                let detail = "priority class names with 'system-' prefix are reserved for system use only. error: \
                              only system priority classes of fixed names and values are known";
                findings.push(FieldError::forbidden("metadata.name", detail));
            }
        } else if value > 1_000_000_000 {
            let detail = "maximum allowed value of a user defined priority is 1000000000";
            findings.push(FieldError::forbidden("value", detail));
        }
        let policy = at.get("preemptionPolicy");
        if needed(&mut findings, &policy) {
            one_of(&mut findings, &policy, &["Never", "PreemptLowerPriority"]);
        }
        findings
    },
    validate_update: |new, old, _| {
        let mut findings = Vec::new();
        if new.get("value") != old.get("value") {
            findings.push(FieldError::forbidden("value", "may not be changed in an update."));
        }
        unchanged(&mut findings, &At::root(new).get("preemptionPolicy"), &At::root(old).get("preemptionPolicy"));
        findings
    },
    columns: &[
        NAME,
        typed("Value", "integer"),
        typed("Global-Default", "boolean"),
        column("Age"),
        column("PreemptionPolicy"),
    ],
    cells: |object, now| {
        vec![
            show::name(object),
            show::number(object, "value").into(),
            (find(object, "globalDefault") == &Value::Bool(true)).into(),
            show::age(object, now),
            text(object, "preemptionPolicy").into(),
        ]
    },
    ..PLAIN
};

/// RuntimeClass.
pub static RUNTIME_CLASS: Definition = Definition {
    names: names!("node.k8s.io", "v1", "RuntimeClass", "runtimeclasses", "runtimeclass"),
    namespaced: false,
    create_on_update: true,
    unconditional_update: false,
    any_finalizer: true,
    validate: |object| {
        let at = At::root(object);
        let mut findings = Vec::new();
        let handler = at.get("handler");
        if needed(&mut findings, &handler) {
            each(&mut findings, &handler, &label_problems(handler.str()));
        }
        let overhead = at.at("overhead.podFixed");
        if overhead.len() > 0 {
            let limits = serde_json::json!({ "limits": overhead.value });
            pod::resources::requirements(&mut findings, &At::new("overhead", &limits), pod::resources::Of::Container, &BTreeSet::new());
        }
        labels(&mut findings, &at.at("scheduling.nodeSelector"));
        let tolerations = at.at("scheduling.tolerations");
        pod::placement::tolerations(&mut findings, &tolerations);
        unique(&mut findings, &tolerations, |one| ["key", "operator", "value", "effect"].map(|field| one.get(field).str().to_owned()));
        findings
    },
    validate_update: |new, old, _| fixed(new, old, &["handler"]),
    warnings: |object, _| {
        let selector = At::root(object).at("scheduling.nodeSelector");
        let keys = selector.entries().filter_map(|(key, _)| pod::warnings::old_label(key));
        keys.map(|message| format!("{}: {message}", selector.path)).collect()
    },
    columns: &[NAME, column("Handler"), column("Age")],
    cells: |object, now| vec![show::name(object), text(object, "handler").into(), show::age(object, now)],
    ..PLAIN
};
