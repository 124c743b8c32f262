//! What may be wrong with a pod spec, of a pod or of a template. Where it may stand is checked in `lib/api/src/kinds/pod/placement.rs`.

use std::collections::BTreeSet;

use serde_json::Value;

use super::container::{self, Context};
use super::placement::{affinity, spread, tolerations};
use super::{os, resources, security, volume};
use crate::cursor::At;
use crate::field::FieldError;
use crate::validate::text::{ip_problems, label_problems, qualified_name_problems, subdomain_problems};
use crate::validate::{each, labels};

type Findings = Vec<FieldError>;

/// Checks a pod spec. `is_pod`: not a template.
pub fn validate(findings: &mut Findings, spec: &At<'_>, is_pod: bool) {
    let grace = spec.get("terminationGracePeriodSeconds");
    if !grace.is_set() {
        findings.push(grace.required(""));
    }
    let volumes = volume::volumes(findings, &spec.get("volumes"), is_pod);
    let claims: BTreeSet<&str> = spec.get("resourceClaims").items().map(|claim| claim.get("name").str()).collect();
    resource_claims(findings, &spec.get("resourceClaims"));
    let context = Context {
        volumes,
        restart_policy: spec.get("restartPolicy").str(),
        grace: grace.int(),
        os: spec.at("os.name").str(),
        host_users: spec.get("hostUsers").value != &Value::Bool(false),
        is_pod,
        claims,
    };
    let (regular, init) = (spec.get("containers"), spec.get("initContainers"));
    container::regular(findings, &regular, &context);
    container::init(findings, &init, &regular, &context);
    container::ephemeral(findings, &spec.get("ephemeralContainers"), &[&regular, &init], &context);
    pod_resources(findings, spec, &context);
    host_network(findings, spec, is_pod);
    container::required_one_of(findings, &spec.get("restartPolicy"), &["Always", "OnFailure", "Never"]);
    container::required_one_of(findings, &spec.get("dnsPolicy"), &["ClusterFirstWithHostNet", "ClusterFirst", "Default", "None"]);
    labels(findings, &spec.get("nodeSelector"));
    security::pod(findings, spec);
    affinity(findings, &spec.get("affinity"));
    dns(findings, spec);
    for gate in spec.get("readinessGates").items() {
        let r#type = gate.get("conditionType");
        each(findings, &r#type, &qualified_name_problems(r#type.str()));
    }
    scheduling_gates(findings, &spec.get("schedulingGates"));
    spread(findings, &spec.get("topologySpreadConstraints"));
    host_users(findings, spec);
    hostname_override(findings, spec);
    plain_names(findings, spec);
    tolerations(findings, &spec.get("tolerations"));
    for alias in spec.get("hostAliases").items() {
        let ip = alias.get("ip");
        each(findings, &ip, &ip_problems(ip.str()));
        for name in alias.get("hostnames").items() {
            each(findings, &name, &subdomain_problems(name.str()));
        }
    }
    let preemption = spec.get("preemptionPolicy");
    if preemption.is_set() {
        container::required_one_of(findings, &preemption, &["PreemptLowerPriority", "Never"]);
    }
    if spec.has("overhead") {
        // Checked as if it were a container's limits.
        let overhead = serde_json::json!({ "limits": spec.get("overhead").value });
        let none = BTreeSet::new();
        resources::requirements(findings, &At::new(spec.sub("overhead"), &overhead), resources::Of::Container, &none);
    }
    os::validate(findings, spec);
    file_volumes(findings, spec);
}

/// Environment variables come from files of emptyDir volumes.
fn file_volumes(findings: &mut Findings, spec: &At<'_>) {
    let containers = ["initContainers", "containers", "ephemeralContainers"].map(|name| spec.get(name));
    for variable in containers.iter().flat_map(At::items).flat_map(|container| container.get("env").items()) {
        let file = variable.at("valueFrom.fileKeyRef");
        if !file.is_set() {
            continue;
        }
        let name = file.get("volumeName");
        match spec.get("volumes").items().find(|volume| volume.get("name").str() == name.str()) {
            None => findings.push(FieldError::not_found(name.path.clone(), name.str())),
            Some(volume) if !volume.has("emptyDir") => {
                findings.push(name.invalid("referenced volume must be of type emptyDir"));
            }
            Some(_) => {}
        }
    }
}

fn plain_names(findings: &mut Findings, spec: &At<'_>) {
    for (name, problems) in [
        ("serviceAccountName", subdomain_problems as fn(&str) -> Vec<String>),
        ("nodeName", subdomain_problems),
        ("hostname", label_problems),
        ("subdomain", label_problems),
        ("priorityClassName", subdomain_problems),
        ("runtimeClassName", subdomain_problems),
    ] {
        let at = spec.get(name);
        if !at.is_empty() || (name == "runtimeClassName" && at.is_set()) {
            each(findings, &at, &problems(at.str()));
        }
    }
    let deadline = spec.get("activeDeadlineSeconds");
    if deadline.int().is_some_and(|seconds| !(1..=i64::from(i32::MAX)).contains(&seconds)) {
        findings.push(deadline.invalid(&format!("must be between 1 and {}, inclusive", i32::MAX)));
    }
}

fn pod_resources(findings: &mut Findings, spec: &At<'_>, context: &Context<'_>) {
    let at = spec.get("resources");
    if !at.is_set() {
        return;
    }
    if context.os == "windows" {
        return findings.push(at.forbidden("may not be set for a windows pod"));
    }
    if at.has("claims") {
        findings.push(at.get("claims").forbidden("claims may not be set for Resources at pod-level"));
    }
    resources::requirements(findings, &at, resources::Of::Pod, &context.claims);
    resources::consistent(findings, spec);
}

fn resource_claims(findings: &mut Findings, list: &At<'_>) {
    let mut names = BTreeSet::new();
    for claim in list.items() {
        let name = claim.get("name");
        if name.is_empty() {
            findings.push(name.required(""));
        } else if !names.insert(name.str()) {
            findings.push(name.duplicate());
        } else {
            each(findings, &name, &label_problems(name.str()));
        }
        match (claim.has("resourceClaimName"), claim.has("resourceClaimTemplateName")) {
            (true, true) => findings.push(
                claim.invalid("at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"),
            ),
            (false, false) => {
                findings.push(claim.invalid("must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"));
            }
            _ => {}
        }
        for name in ["resourceClaimName", "resourceClaimTemplateName"] {
            let at = claim.get(name);
            if at.is_set() {
                each(findings, &at, &subdomain_problems(at.str()));
            }
        }
    }
}

fn host_network(findings: &mut Findings, spec: &At<'_>, is_pod: bool) {
    if !spec.get("hostNetwork").is_true() {
        return;
    }
    for container in spec.get("containers").items() {
        for port in container.get("ports").items() {
            let host = port.get("hostPort").int().unwrap_or(0);
            if (is_pod || host != 0) && Some(host) != port.get("containerPort").int() {
                let detail = "must match `containerPort` when `hostNetwork` is true";
                findings.push(FieldError::invalid(port.sub("hostPort"), host, detail));
            }
        }
    }
}

fn host_users(findings: &mut Findings, spec: &At<'_>) {
    let users = spec.get("hostUsers");
    if !users.is_set() || users.is_true() {
        return;
    }
    for (flag, shown) in [("hostNetwork", "hostNetwork"), ("hostPID", "HostPID"), ("hostIPC", "HostIPC")] {
        if spec.get(flag).is_true() {
            findings.push(FieldError::forbidden(spec.sub(shown), "when `hostUsers` is false"));
        }
    }
}

fn hostname_override(findings: &mut Findings, spec: &At<'_>) {
    let at = spec.get("hostnameOverride");
    if !at.is_set() {
        return;
    }
    if spec.get("setHostnameAsFQDN").is_true() {
        findings.push(at.forbidden("may not be specified when setHostnameAsFQDN is true"));
    }
    if spec.get("hostNetwork").is_true() {
        findings.push(at.forbidden("may not be specified when hostNetwork is true"));
    }
    if at.str().len() > 64 {
        findings.push(FieldError::too_long(at.path.clone(), 64));
    }
    each(findings, &at, &subdomain_problems(at.str()));
}

fn dns(findings: &mut Findings, spec: &At<'_>) {
    let at = spec.get("dnsConfig");
    let servers = at.get("nameservers");
    if spec.get("dnsPolicy").str() == "None" {
        if !at.is_set() {
            findings.push(at.required("must provide `dnsConfig` when `dnsPolicy` is None"));
            return;
        }
        if servers.len() == 0 {
            findings.push(servers.required("must provide at least one DNS nameserver when `dnsPolicy` is None"));
            return;
        }
    }
    if servers.len() > 3 {
        findings.push(servers.invalid("must not have more than 3 nameservers"));
    }
    for server in servers.items() {
        each(findings, &server, &ip_problems(server.str()));
    }
    let searches = at.get("searches");
    if searches.len() > 32 {
        findings.push(searches.invalid("must not have more than 32 search paths"));
    }
    let total: usize = searches.items().map(|search| search.str().len() + 1).sum();
    if total > 2049 {
        findings.push(searches.invalid("must not have more than 2048 characters (including spaces) in the search list"));
    }
    for search in searches.items().filter(|search| search.str() != ".") {
        let text = search.str().strip_suffix('.').unwrap_or(search.str()).replace('_', "a");
        each(findings, &search, &subdomain_problems(&text));
    }
    for option in at.get("options").items() {
        if option.get("name").is_empty() {
            findings.push(option.required("must not be empty"));
        }
    }
}

fn scheduling_gates(findings: &mut Findings, list: &At<'_>) {
    let mut names = BTreeSet::new();
    for gate in list.items() {
        let name = At::new(gate.path.clone(), gate.get("name").value);
        each(findings, &name, &qualified_name_problems(name.str()));
        if !names.insert(name.str()) {
            findings.push(name.duplicate());
        }
    }
}

/// Checks a template: its metadata's labels and annotations, and its spec.
pub fn template(findings: &mut Findings, template: &At<'_>) {
    labels(findings, &template.at("metadata.labels"));
    crate::validate::meta::annotations(findings, &template.at("metadata.annotations"));
    let spec = template.get("spec");
    validate(findings, &spec, false);
    let ephemeral = spec.get("ephemeralContainers");
    if ephemeral.len() > 0 {
        findings.push(ephemeral.forbidden("ephemeral containers not allowed in pod template"));
    }
}

/// Whether a label map fulfils a selector, both as they stand in an object.
pub fn selects(selector: &Value, labels: &Value) -> bool {
    let parsed = serde_json::from_value(selector.clone()).ok();
    let labels = serde_json::from_value(labels.clone()).ok();
    crate::pod::selector_matches(parsed.as_ref(), labels.as_ref())
}
