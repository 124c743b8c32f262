//! Controllers that keep pods of a template: Deployment, ReplicaSet, ReplicationController, StatefulSet, DaemonSet.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::definition::{Definition, NAME, PLAIN, SCALE, column, names, status_of, typed, wide};
use super::{pod, show, workload_status};
use crate::cursor::{At, find, list, make_object, set_default, set_default_text, take_over, text};
use crate::field::FieldError;
use crate::kind::{Part, TypeMismatch};
use crate::validate::text::{label_problems, percent_problems};
use crate::validate::{each, label_selector, labels, not_negative, unchanged};

type Findings = Vec<FieldError>;

/// Deployment.
pub static DEPLOYMENT: Definition = Definition {
    names: names!("apps", "v1", "Deployment", "deployments", "deployment", ["deploy"], ["all"]),
    subresources: &[SCALE, status_of("apps", "v1", "Deployment")],
    generation: true,
    status: true,
    default: |object| {
        let spec = make_object(object, "spec");
        set_default(spec, "replicas", 1);
        let strategy = make_object(spec, "strategy");
        set_default_text(strategy, "type", "RollingUpdate");
        if text(strategy, "type") == "RollingUpdate" {
            let rolling = make_object(strategy, "rollingUpdate");
            set_default(rolling, "maxUnavailable", "25%");
            set_default(rolling, "maxSurge", "25%");
        }
        set_default(spec, "revisionHistoryLimit", 10);
        set_default(spec, "progressDeadlineSeconds", 600);
        pod::defaults::template(make_object(spec, "template"));
    },
    prepare_update: |new, old, part| {
        // A rollout's annotations are part of what the controller has to look at.
        let changed = find(new, "metadata.annotations") != find(old, "metadata.annotations");
        if part == Part::Main && changed {
            new["metadata"]["generation"] = (show::number(old, "metadata.generation") + 1).into();
        }
        if part == Part::Status {
            take_over(make_object(new, "metadata"), find(old, "metadata"), "labels");
        }
    },
    validate: deployment,
    validate_update: |new, old, part| [selector_fixed(new, old, part), workload_status::deployment(new, old, part)].concat(),
    warnings: named_warnings,
    columns: &[
        NAME,
        column("Ready"),
        column("Up-to-date"),
        column("Available"),
        column("Age"),
        wide("Containers"),
        wide("Images"),
        wide("Selector"),
    ],
    cells: |object, now| {
        let ready = format!("{}/{}", show::number(object, "status.readyReplicas"), show::number(object, "spec.replicas"));
        let mut cells = vec![
            show::name(object),
            ready.into(),
            show::number(object, "status.updatedReplicas").into(),
            show::number(object, "status.availableReplicas").into(),
            show::age(object, now),
        ];
        cells.extend(wide_cells(object));
        cells
    },
    ..PLAIN
};

/// ReplicaSet.
pub static REPLICA_SET: Definition = Definition {
    names: names!("apps", "v1", "ReplicaSet", "replicasets", "replicaset", ["rs"], ["all"]),
    subresources: &[SCALE, status_of("apps", "v1", "ReplicaSet")],
    generation: true,
    status: true,
    default: |object| {
        let spec = make_object(object, "spec");
        set_default(spec, "replicas", 1);
        pod::defaults::template(make_object(spec, "template"));
    },
    validate: |object| {
        let spec = At::root(object).get("spec");
        let mut findings = Vec::new();
        not_negative(&mut findings, &spec.get("replicas"));
        not_negative(&mut findings, &spec.get("minReadySeconds"));
        selector(&mut findings, &spec, "deployment");
        template(&mut findings, &spec, "ReplicaSet");
        findings
    },
    validate_update: |new, old, part| [selector_fixed(new, old, part), workload_status::replicas(new, old, part)].concat(),
    warnings: named_warnings,
    columns: &[
        NAME,
        typed("Desired", "integer"),
        typed("Current", "integer"),
        typed("Ready", "integer"),
        column("Age"),
        wide("Containers"),
        wide("Images"),
        wide("Selector"),
    ],
    cells: replica_cells,
    ..PLAIN
};

/// ReplicationController.
pub static REPLICATION_CONTROLLER: Definition = Definition {
    names: names!(
        "", "v1", "ReplicationController", "replicationcontrollers", "replicationcontroller", ["rc"], ["all"]
    ),
    subresources: &[SCALE, status_of("", "v1", "ReplicationController")],
    generation: true,
    status: true,
    default: |object| {
        let template_labels = find(object, "spec.template.metadata.labels").clone();
        let spec = make_object(object, "spec");
        if template_labels.as_object().is_some_and(|map| !map.is_empty()) {
            if spec.get("selector").and_then(Value::as_object).is_none_or(serde_json::Map::is_empty) {
                spec["selector"] = template_labels.clone();
            }
            let meta = make_object(object, "metadata");
            if meta.get("labels").and_then(Value::as_object).is_none_or(serde_json::Map::is_empty) {
                meta["labels"] = template_labels;
            }
        }
        let spec = make_object(object, "spec");
        set_default(spec, "replicas", 1);
        pod::defaults::template(make_object(spec, "template"));
    },
    validate: replication_controller,
    validate_update: workload_status::replicas,
    warnings: named_warnings,
    columns: REPLICA_SET.columns,
    cells: |object, now| {
        let mut cells = replica_cells(object, now);
        if let Some(last) = cells.last_mut() {
            *last = show::labels(find(object, "spec.selector")).into();
        }
        cells
    },
    fields: &["status.replicas"],
    selectable: |object, field| show::number(object, field).to_string(),
    ..PLAIN
};

/// StatefulSet.
pub static STATEFUL_SET: Definition = Definition {
    names: names!("apps", "v1", "StatefulSet", "statefulsets", "statefulset", ["sts"], ["all"]),
    subresources: &[SCALE, status_of("apps", "v1", "StatefulSet")],
    generation: true,
    status: true,
    default: |object| {
        let spec = make_object(object, "spec");
        set_default_text(spec, "podManagementPolicy", "OrderedReady");
        let strategy = make_object(spec, "updateStrategy");
        if text(strategy, "type").is_empty() {
            set_default_text(strategy, "type", "RollingUpdate");
            make_object(strategy, "rollingUpdate");
        }
        // With a type and nothing more, nothing is filled in.
        if text(strategy, "type") == "RollingUpdate" && strategy.get("rollingUpdate").is_some_and(Value::is_object) {
            set_default(make_object(strategy, "rollingUpdate"), "partition", 0);
            set_default(make_object(strategy, "rollingUpdate"), "maxUnavailable", 1);
        }
        let retention = make_object(spec, "persistentVolumeClaimRetentionPolicy");
        set_default_text(retention, "whenDeleted", "Retain");
        set_default_text(retention, "whenScaled", "Retain");
        set_default(spec, "replicas", 1);
        set_default(spec, "revisionHistoryLimit", 10);
        for claim in crate::cursor::items_mut(spec, "volumeClaimTemplates") {
            super::storage::claim_defaults(claim);
            // Whatever was said: a template is of no other kind.
            if let Some(claim) = claim.as_object_mut() {
                claim.insert("apiVersion".to_owned(), "v1".into());
                claim.insert("kind".to_owned(), "PersistentVolumeClaim".into());
            }
        }
        pod::defaults::template(make_object(spec, "template"));
    },
    validate: stateful_set,
    validate_create_only: |object| {
        let mut findings = Vec::new();
        let (spec, service) = (At::root(object).get("spec"), At::root(object).at("spec.serviceName"));
        for claim in spec.get("volumeClaimTemplates").items() {
            super::storage::claim_spec(&mut findings, &claim.get("spec"));
        }
        if !service.is_empty() {
            each(&mut findings, &service, &label_problems(service.str()));
        }
        findings
    },
    validate_update: stateful_set_update,
    warnings: stateful_set_warnings,
    columns: &[NAME, column("Ready"), column("Age"), wide("Containers"), wide("Images")],
    cells: |object, now| {
        let ready = format!("{}/{}", show::number(object, "status.readyReplicas"), show::number(object, "spec.replicas"));
        let spec = "spec.template.spec";
        vec![
            show::name(object),
            ready.into(),
            show::age(object, now),
            show::containers(object, spec),
            show::images(object, spec),
        ]
    },
    ..PLAIN
};

/// Annotation of a DaemonSet: how many templates it has had.
const TEMPLATE_GENERATION: &str = "deprecated.daemonset.template.generation";

/// DaemonSet.
pub static DAEMON_SET: Definition = Definition {
    names: names!("apps", "v1", "DaemonSet", "daemonsets", "daemonset", ["ds"], ["all"]),
    subresources: &[status_of("apps", "v1", "DaemonSet")],
    generation: true,
    status: true,
    readable: |object| match find(object, "metadata.annotations").get(TEMPLATE_GENERATION).and_then(Value::as_str) {
        Some(number) if number.parse::<i64>().is_err() => {
            Err(TypeMismatch(format!("strconv.ParseInt: parsing {number:?}: invalid syntax")))
        }
        _ => Ok(()),
    },
    default: |object| {
        let spec = make_object(object, "spec");
        let strategy = make_object(spec, "updateStrategy");
        set_default_text(strategy, "type", "RollingUpdate");
        if text(strategy, "type") == "RollingUpdate" {
            let rolling = make_object(strategy, "rollingUpdate");
            set_default(rolling, "maxUnavailable", 1);
            set_default(rolling, "maxSurge", 0);
        }
        set_default(spec, "revisionHistoryLimit", 10);
        pod::defaults::template(make_object(spec, "template"));
        set_default_text(make_object(make_object(object, "metadata"), "annotations"), TEMPLATE_GENERATION, "0");
    },
    prepare_create: |object| {
        make_object(make_object(object, "metadata"), "annotations")[TEMPLATE_GENERATION] = "1".into();
    },
    prepare_update: |new, old, part| {
        if part == Part::Main {
            let changed = find(new, "spec.template") != find(old, "spec.template");
            let before = old.get("metadata").and_then(|meta| meta.get("annotations")?.get(TEMPLATE_GENERATION)?.as_str()?.parse::<i64>().ok());
            let number = before.unwrap_or(0).saturating_add(i64::from(changed));
            make_object(make_object(new, "metadata"), "annotations")[TEMPLATE_GENERATION] = number.to_string().into();
        }
    },
    validate: |object| {
        let spec = At::root(object).get("spec");
        let mut findings = Vec::new();
        selector(&mut findings, &spec, "daemonset");
        template(&mut findings, &spec, "DaemonSet");
        not_negative(&mut findings, &spec.get("minReadySeconds"));
        strategy(&mut findings, &spec.get("updateStrategy"), &["RollingUpdate", "OnDelete"]);
        not_negative(&mut findings, &spec.get("revisionHistoryLimit"));
        findings
    },
    validate_update: |new, old, part| [selector_fixed(new, old, part), workload_status::daemon_set(new, old, part)].concat(),
    warnings: template_warnings,
    columns: &[
        NAME,
        typed("Desired", "integer"),
        typed("Current", "integer"),
        typed("Ready", "integer"),
        typed("Up-to-date", "integer"),
        typed("Available", "integer"),
        column("Node Selector"),
        column("Age"),
        wide("Containers"),
        wide("Images"),
        wide("Selector"),
    ],
    cells: |object, now| {
        let number = |name: &str| Value::from(show::number(object, &format!("status.{name}")));
        let mut cells = vec![
            show::name(object),
            number("desiredNumberScheduled"),
            number("currentNumberScheduled"),
            number("numberReady"),
            number("updatedNumberScheduled"),
            number("numberAvailable"),
            show::labels(find(object, "spec.template.spec.nodeSelector")).into(),
            show::age(object, now),
        ];
        cells.extend(wide_cells(object));
        cells
    },
    ..PLAIN
};

fn wide_cells(object: &Value) -> [Value; 3] {
    let spec = "spec.template.spec";
    [
        show::containers(object, spec),
        show::images(object, spec),
        show::selector(find(object, "spec.selector")).into(),
    ]
}

fn replica_cells(object: &Value, now: Timestamp) -> Vec<Value> {
    let mut cells = vec![
        show::name(object),
        show::number(object, "spec.replicas").into(),
        show::number(object, "status.replicas").into(),
        show::number(object, "status.readyReplicas").into(),
        show::age(object, now),
    ];
    cells.extend(wide_cells(object));
    cells
}

/// About the template: when it is new, or something about it may have changed.
fn template_warnings(object: &Value, old: Option<&Value>) -> Vec<String> {
    let same = |old: &Value| find(old, "metadata.generation") == find(object, "metadata.generation");
    if old.is_some_and(same) { Vec::new() } else { pod::warnings::template(&At::root(object).at("spec.template")) }
}

/// The same, and about a new name that becomes part of pods' names.
fn named_warnings(object: &Value, old: Option<&Value>) -> Vec<String> {
    let mut out = if old.is_some() { Vec::new() } else { pod::warnings::name(&At::root(object), "Pod names and hostnames") };
    out.extend(template_warnings(object, old));
    out
}

fn stateful_set_warnings(object: &Value, old: Option<&Value>) -> Vec<String> {
    let mut out = template_warnings(object, old);
    for claim in At::root(object).at("spec.volumeClaimTemplates").items() {
        // Findings about a new set leave out `spec`, those about a change have it with a capital.
        let path = if old.is_none() { claim.path.clone() } else { claim.sub("Spec") };
        out.extend(pod::warnings::claim_spec(&At::new(path, claim.get("spec").value)));
    }
    if show::number(object, "spec.revisionHistoryLimit") < 0 {
        out.push("spec.revisionHistoryLimit: a negative value retains all historical revisions; a value >= 0 is recommended".to_owned());
    }
    out
}

/// The selector is there, well-formed and selects something.
fn selector(findings: &mut Findings, spec: &At<'_>, what: &str) {
    let at = spec.get("selector");
    if !at.is_set() {
        findings.push(at.required(""));
        return;
    }
    label_selector(findings, &at);
    if at.get("matchLabels").len() + at.get("matchExpressions").len() == 0 {
        findings.push(at.invalid(&format!("empty selector is invalid for {what}")));
    }
}

/// The template is a pod that runs for ever and that the selector finds.
fn template(findings: &mut Findings, spec: &At<'_>, what: &str) {
    let template = spec.get("template");
    let own_labels = template.at("metadata.labels");
    let selector = spec.get("selector");
    let mut unreadable = Vec::new();
    label_selector(&mut unreadable, &selector);
    if !unreadable.is_empty() && what != "DaemonSet" {
        // Nothing can be said of a template by a selector that cannot be read.
        return findings.push(selector.invalid(if what == "StatefulSet" { "" } else { "invalid label selector" }));
    }
    if unreadable.is_empty() && selector.is_set() && !pod::spec::selects(selector.value, own_labels.value) {
        let shown = if own_labels.is_set() { own_labels.value.clone() } else { Value::Null };
        let detail = "`selector` does not match template `labels`";
        findings.push(FieldError::invalid(own_labels.path.clone(), shown, detail));
    }
    pod::spec::template(findings, &template);
    runs_for_ever(findings, &template, what);
}

fn runs_for_ever(findings: &mut Findings, template: &At<'_>, what: &str) {
    let policy = template.at("spec.restartPolicy");
    if policy.str() != "Always" {
        findings.push(policy.not_supported(&["Always"]));
    }
    let deadline = template.at("spec.activeDeadlineSeconds");
    if deadline.is_set() {
        findings.push(deadline.forbidden(&format!("activeDeadlineSeconds in {what} is not Supported")));
    }
}

/// A number of pods, or a share of them.
pub fn int_or_percent(findings: &mut Findings, at: &At<'_>) {
    match at.value {
        Value::String(_) => {
            let problems = percent_problems(at.str());
            each(findings, at, &problems);
            if problems.is_empty() && percent(at.value).is_some_and(|percent| percent > 100) && !at.path.ends_with("maxSurge") {
                findings.push(at.invalid("must not be greater than 100%"));
            }
        }
        _ => not_negative(findings, at),
    }
}

fn percent(value: &Value) -> Option<i64> {
    crate::pod::parse_percent(value.as_str()?)
}

fn is_zero(value: &Value) -> bool {
    value.as_i64() == Some(0) || percent(value) == Some(0)
}

fn strategy(findings: &mut Findings, at: &At<'_>, known: &[&str]) {
    let r#type = at.get("type");
    let rolling = at.get("rollingUpdate");
    if !known.contains(&r#type.str()) {
        findings.push(FieldError::not_supported(at.path.clone(), at.value.clone(), known));
    }
    match r#type.str() {
        "Recreate" if rolling.is_set() => {
            findings.push(rolling.forbidden("may not be specified when strategy `type` is 'Recreate'"));
        }
        "RollingUpdate" => {
            let (unavailable, surge) = (rolling.get("maxUnavailable"), rolling.get("maxSurge"));
            int_or_percent(findings, &unavailable);
            int_or_percent(findings, &surge);
            let both_zero = is_zero(unavailable.value) && is_zero(surge.value);
            if known.contains(&"OnDelete") {
                if !is_zero(unavailable.value) && !is_zero(surge.value) && surge.is_set() {
                    findings.push(surge.invalid("may not be set when maxUnavailable is non-zero"));
                } else if both_zero {
                    findings.push(unavailable.required("cannot be 0 when maxSurge is 0"));
                }
            } else if both_zero {
                findings.push(unavailable.invalid("may not be 0 when `maxSurge` is 0"));
            }
        }
        _ => {}
    }
}

fn deployment(object: &Value) -> Vec<FieldError> {
    let spec = At::root(object).get("spec");
    let mut findings = Vec::new();
    not_negative(&mut findings, &spec.get("replicas"));
    selector(&mut findings, &spec, "deployment");
    template(&mut findings, &spec, "ReplicaSet");
    strategy(&mut findings, &spec.get("strategy"), &["Recreate", "RollingUpdate"]);
    let ready = spec.get("minReadySeconds");
    not_negative(&mut findings, &ready);
    not_negative(&mut findings, &spec.get("revisionHistoryLimit"));
    let deadline = spec.get("progressDeadlineSeconds");
    not_negative(&mut findings, &deadline);
    if deadline.int().is_some_and(|seconds| seconds <= ready.int().unwrap_or(0)) {
        findings.push(deadline.invalid("must be greater than minReadySeconds"));
    }
    findings
}

fn replication_controller(object: &Value) -> Vec<FieldError> {
    let spec = At::root(object).get("spec");
    let mut findings = Vec::new();
    not_negative(&mut findings, &spec.get("minReadySeconds"));
    let selector = spec.get("selector");
    labels(&mut findings, &selector);
    if selector.len() == 0 {
        findings.push(selector.required(""));
    }
    not_negative(&mut findings, &spec.get("replicas"));
    let template = spec.get("template");
    if !template.is_set() {
        findings.push(template.required(""));
        return findings;
    }
    let own = template.at("metadata.labels");
    if !selector.entries().all(|(key, value)| own.value.get(key) == Some(value.value)) {
        findings.push(own.invalid("`selector` does not match template `labels`"));
    }
    pod::spec::template(&mut findings, &template);
    runs_for_ever(&mut findings, &template, "ReplicationController");
    findings
}

fn stateful_set(object: &Value) -> Vec<FieldError> {
    let spec = At::root(object).get("spec");
    let mut findings = Vec::new();
    let policy = spec.get("podManagementPolicy");
    if !matches!(policy.str(), "OrderedReady" | "Parallel") {
        findings.push(policy.invalid("must be 'OrderedReady' or 'Parallel'"));
    }
    let strategy = spec.get("updateStrategy");
    match strategy.get("type").str() {
        "OnDelete" => {
            if strategy.get("rollingUpdate").is_set() {
                findings.push(strategy.get("rollingUpdate").invalid("only allowed for updateStrategy 'RollingUpdate'"));
            }
        }
        "RollingUpdate" => {
            not_negative(&mut findings, &strategy.at("rollingUpdate.partition"));
            let unavailable = strategy.at("rollingUpdate.maxUnavailable");
            if unavailable.is_set() {
                int_or_percent(&mut findings, &unavailable);
                if is_zero(unavailable.value) {
                    findings.push(unavailable.invalid("cannot be 0"));
                }
            }
        }
        _ => findings.push(strategy.invalid("must be 'RollingUpdate' or 'OnDelete'")),
    }
    for field in ["whenDeleted", "whenScaled"] {
        let at = spec.get("persistentVolumeClaimRetentionPolicy").get(field);
        crate::validate::one_of(&mut findings, &at, &["Retain", "Delete"]);
    }
    not_negative(&mut findings, &spec.get("replicas"));
    not_negative(&mut findings, &spec.get("minReadySeconds"));
    not_negative(&mut findings, &spec.at("ordinals.start"));
    selector(&mut findings, &spec, "statefulset");
    let completed = completed(spec.value);
    template(&mut findings, &At::new("spec", &completed), "StatefulSet");
    findings
}

/// A StatefulSet's spec with the template as its controller completes it: a volume per claim template, in place of a
/// volume of that name, and no host name or subdomain, which it sets itself. Rule:
/// <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/>.
fn completed(spec: &Value) -> Value {
    let mut spec = spec.clone();
    let claims = list(&spec, "volumeClaimTemplates").iter();
    // Two of one name are one volume.
    let names: BTreeSet<String> = claims.map(|claim| text(claim, "metadata.name").to_owned()).collect();
    let Some(Value::Object(pod)) = spec.pointer_mut("/template/spec") else { return spec };
    pod.remove("subdomain");
    pod.remove("hostname");
    if !names.is_empty() {
        let mut volumes: Vec<Value> =
            names.iter().map(|name| json!({"name": name, "persistentVolumeClaim": {"claimName": name}})).collect();
        if let Some(Value::Array(own)) = pod.remove("volumes") {
            volumes.extend(own.into_iter().filter(|volume| !names.contains(text(volume, "name"))));
        }
        pod.insert("volumes".to_owned(), Value::Array(volumes));
    }
    spec
}

fn stateful_set_update(new: &Value, old: &Value, part: Part<'_>) -> Vec<FieldError> {
    if part != Part::Main {
        return workload_status::stateful_set(new, old, part);
    }
    let mut findings = Vec::new();
    for field in ["selector", "volumeClaimTemplates", "serviceName", "podManagementPolicy"] {
        unchanged(&mut findings, &At::root(new).get("spec").get(field), &At::root(old).get("spec").get(field));
    }
    findings
}

fn selector_fixed(new: &Value, old: &Value, part: Part<'_>) -> Vec<FieldError> {
    let mut findings = Vec::new();
    if part == Part::Main {
        unchanged(&mut findings, &At::root(new).at("spec.selector"), &At::root(old).at("spec.selector"));
    }
    findings
}
