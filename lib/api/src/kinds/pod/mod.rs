//! Pods: what they default to, what may be wrong with them, what of them may change, how they are shown.

pub(crate) mod annotations;
pub mod columns;
pub mod container;
pub mod defaults;
pub mod env;
mod os;
pub mod placement;
mod pod_level;
mod projected;
pub mod resources;
pub mod security;
pub mod spec;
mod status;
pub mod update;
pub mod volume;
pub mod warnings;

use serde_json::{Value, json};

use super::definition::{Definition, PLAIN, names, status_of};
use crate::cursor::{self, At, list, text};
use crate::field::FieldError;
use crate::kind::Subresource;

const EDIT: &[&str] = &["get", "patch", "update"];
const STREAM: &[&str] = &["create", "get"];
const PROXY: &[&str] = &["create", "delete", "get", "patch", "update"];

const fn sub(name: &'static str, kind: &'static str, verbs: &'static [&'static str]) -> Subresource {
    Subresource { name, group: "", version: "v1", kind, verbs }
}

/// The kind.
pub static POD: Definition = Definition {
    names: names!("", "v1", "Pod", "pods", "pod", ["po"], ["all"]),
    subresources: &[
        sub("attach", "PodAttachOptions", STREAM),
        sub("binding", "Binding", &["create"]),
        sub("ephemeralcontainers", "Pod", EDIT),
        Subresource { name: "eviction", group: "policy", version: "v1", kind: "Eviction", verbs: &["create"] },
        sub("exec", "PodExecOptions", STREAM),
        sub("log", "Pod", &["get"]),
        sub("portforward", "PodPortForwardOptions", STREAM),
        sub("proxy", "PodProxyOptions", PROXY),
        sub("resize", "Pod", EDIT),
        status_of("", "v1", "Pod"),
    ],
    generation: true,
    status: true,
    delete_returns_object: true,
    default: defaults::pod,
    prepare_create,
    prepare_update: update::prepare,
    validate,
    validate_create_only: created,
    validate_update: update::validate,
    warnings: warned,
    columns: columns::COLUMNS,
    cells: columns::cells,
    fields: &[
        "spec.nodeName",
        "spec.restartPolicy",
        "spec.schedulerName",
        "spec.serviceAccountName",
        "spec.hostNetwork",
        "status.phase",
        "status.podIP",
        "status.podIPs",
        "status.nominatedNodeName",
    ],
    selectable,
    ..PLAIN
};

fn prepare_create(pod: &mut Value) {
    pod_level::default(pod);
    pod["status"] = json!({ "phase": "Pending", "qosClass": crate::pod::qos_class(&pod["spec"]).as_str() });
    if !list(pod, "spec.schedulingGates").is_empty() {
        pod["status"]["conditions"] = json!([{
            "type": "PodScheduled",
            "status": "False",
            "reason": "SchedulingGated",
            "message": "Scheduling is blocked due to non-empty scheduling gates",
            "lastProbeTime": null,
            "lastTransitionTime": null,
        }]);
    }
    placement::merge_label_keys(pod);
    annotations::copy_app_armor(pod);
}

fn validate(pod: &Value) -> Vec<FieldError> {
    cursor::findings(pod, |pod| {
        let mut findings = Vec::new();
        spec::validate(&mut findings, &pod.get("spec"), true);
        findings
    })
}

fn created(pod: &Value) -> Vec<FieldError> {
    let spec = At::root(pod).get("spec");
    let mut findings = Vec::new();
    annotations::validate(&mut findings, pod);
    if spec.get("ephemeralContainers").len() > 0 {
        findings.push(spec.get("ephemeralContainers").forbidden("cannot be set on create"));
    }
    if !spec.get("nodeName").is_empty() && spec.get("schedulingGates").len() > 0 {
        let detail = "cannot be set until all schedulingGates have been cleared";
        findings.push(spec.get("nodeName").forbidden(detail));
    }
    findings
}

/// Of new pods only: changes are mostly made by programs.
fn warned(pod: &Value, old: Option<&Value>) -> Vec<String> {
    if old.is_some() {
        return Vec::new();
    }
    cursor::findings(pod, |pod| {
        let mut out = warnings::name(pod, "the Pod's hostname");
        out.extend(warnings::template(pod));
        out
    })
}

fn selectable(pod: &Value, field: &str) -> String {
    match field {
        "spec.hostNetwork" => (cursor::find(pod, field) == &Value::Bool(true)).to_string(),
        "status.podIP" | "status.podIPs" => match text(pod, "status.podIP") {
            "" => list(pod, "status.podIPs").first().map_or("", |first| text(first, "ip")).to_owned(),
            ip => ip.to_owned(),
        },
        _ => text(pod, field).to_owned(),
    }
}
