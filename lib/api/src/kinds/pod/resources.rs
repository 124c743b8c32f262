//! What may be wrong with resource requests and limits.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::cursor::At;
use crate::field::FieldError;
use crate::pod::{effective_limits, effective_requests};
use crate::quantity::Quantity;
use crate::validate::text::{label_problems, qualified_name_problems};

/// Whose resources these are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Of {
    /// A container.
    Container,
    /// A whole pod (`spec.resources`).
    Pod,
}

pub(super) fn is_huge(name: &str) -> bool {
    name.starts_with("hugepages-")
}

/// Names without a prefix, and those of Kubernetes' own domain.
pub fn is_native(name: &str) -> bool {
    !name.contains('/') || name.contains("kubernetes.io/")
}

/// A device or the like: `example.com/thing`.
pub fn is_extended(name: &str) -> bool {
    !is_native(name) && !name.starts_with("requests.") && qualified_name_problems(&format!("requests.{name}")).is_empty()
}

/// Requests may be lower than limits.
pub fn overcommit_allowed(name: &str) -> bool {
    is_native(name) && !is_huge(name)
}

/// What objects are counted under.
const COUNTED: [&str; 9] = [
    "pods", "services", "replicationcontrollers", "resourcequotas", "secrets", "configmaps", "persistentvolumeclaims",
    "services.nodeports", "services.loadbalancers",
];

const STANDARD: [&str; 11] = [
    "cpu", "memory", "ephemeral-storage", "requests.cpu", "requests.memory", "requests.ephemeral-storage", "limits.cpu",
    "limits.memory", "limits.ephemeral-storage", "storage", "requests.storage",
];

/// A resource that is known by this name, among those without a prefix.
fn is_standard(name: &str) -> bool {
    STANDARD.contains(&name) || COUNTED.contains(&name) || is_huge(name.strip_prefix("requests.").unwrap_or(name))
}

/// Whether quotas know a resource by this name, among those without a prefix.
pub fn is_quota_name(name: &str) -> bool {
    is_standard(name) && name != "storage"
}

/// The name of any resource; false: something is wrong with it.
pub fn any_name(findings: &mut Vec<FieldError>, at: &At<'_>, name: &str) -> bool {
    let problems = qualified_name_problems(name);
    if problems.is_empty() && !name.contains('/') && !is_standard(name) {
        findings.push(FieldError::invalid(at.path.clone(), name, "must be a standard resource type or fully qualified"));
        return false;
    }
    findings.extend(problems.iter().map(|problem| FieldError::invalid(at.path.clone(), name, problem)));
    problems.is_empty()
}

/// The name of a resource that containers may ask for.
pub fn container_name(findings: &mut Vec<FieldError>, at: &At<'_>, name: &str) {
    if matches!(name, "cpu" | "memory" | "ephemeral-storage") {
        return;
    }
    any_name(findings, at, name);
    if !name.contains('/') {
        if !is_huge(name) {
            findings.push(FieldError::invalid(at.path.clone(), name, "must be a standard resource for containers"));
        }
    } else if !is_native(name) && !is_extended(name) {
        findings.push(FieldError::invalid(at.path.clone(), name, "doesn't follow extended resource name standard"));
    }
}

fn name(findings: &mut Vec<FieldError>, at: &At<'_>, name: &str, of: Of) {
    match of {
        Of::Container => container_name(findings, at, name),
        Of::Pod => {
            if any_name(findings, at, name) && !matches!(name, "cpu" | "memory") && !is_huge(name) {
                findings.push(FieldError::not_supported(at.path.clone(), name, &["cpu", "hugepages-", "memory"]));
            }
        }
    }
}

/// A quantity of a resource: not negative; whole for devices and what is counted.
pub fn quantity(findings: &mut Vec<FieldError>, at: &At<'_>, name: &str) {
    let value = Quantity::lenient(at.str());
    if value.is_negative() {
        findings.push(at.invalid("must be greater than or equal to 0"));
    }
    if value.millis() % 1000 != 0 && (COUNTED.contains(&name) || is_extended(name)) {
        findings.push(at.invalid("must be an integer"));
    }
}

/// Requests and limits of a container or pod.
pub fn requirements(findings: &mut Vec<FieldError>, at: &At<'_>, of: Of, claims: &BTreeSet<&str>) {
    let (limits, requests) = (at.get("limits"), at.get("requests"));
    for (resource, value) in limits.entries() {
        name(findings, &value, resource, of);
        quantity(findings, &value, resource);
        huge(findings, &value, resource);
    }
    for (resource, value) in requests.entries() {
        name(findings, &value, resource, of);
        quantity(findings, &value, resource);
        let request = Quantity::lenient(value.str());
        match limits.value.get(resource).and_then(Value::as_str) {
            Some(limit_text) => {
                let limit = Quantity::lenient(limit_text);
                let rule = if request != limit && !overcommit_allowed(resource) {
                    "must be equal to"
                } else if request > limit {
                    "must be less than or equal to"
                } else {
                    continue;
                };
                let detail = format!("{rule} {resource} limit of {limit_text}");
                findings.push(FieldError::invalid(requests.path.clone(), value.str(), &detail));
            }
            None if !overcommit_allowed(resource) => {
                findings.push(limits.required("Limit must be set for non overcommitable resources"));
            }
            None => {}
        }
        huge(findings, &value, resource);
    }
    let names: Vec<&str> = limits.entries().chain(requests.entries()).map(|(name, _)| name).collect();
    if names.iter().any(|name| is_huge(name)) && !names.iter().any(|name| matches!(*name, "cpu" | "memory")) {
        findings.push(at.forbidden("HugePages require cpu or memory"));
    }
    claim_names(findings, &at.get("claims"), claims);
}

fn huge(findings: &mut Vec<FieldError>, at: &At<'_>, resource: &str) {
    let Some(size) = resource.strip_prefix("hugepages-") else { return };
    let page = Quantity::lenient(size).nanos();
    if page <= 0 || Quantity::lenient(at.str()).nanos() % page != 0 {
        findings.push(at.invalid(&format!("{} is not positive integer multiple of {resource}", at.str())));
    }
}

fn claim_names(findings: &mut Vec<FieldError>, at: &At<'_>, known: &BTreeSet<&str>) {
    let mut seen = BTreeSet::new();
    for claim in at.items() {
        let (name, request) = (claim.get("name").str(), claim.get("request"));
        if name.is_empty() {
            findings.push(claim.required(""));
            continue;
        }
        if !request.is_empty() {
            crate::validate::each(findings, &request, &label_problems(request.str()));
        }
        if !seen.insert(format!("{name}/{}", request.str())) {
            findings.push(FieldError::duplicate(claim.path.clone(), name));
        }
        if !known.contains(name) {
            let mut finding = FieldError::not_found(claim.path.clone(), name);
            let listed = known.iter().copied().collect::<Vec<_>>().join(", ");
            finding.message.push_str(": must be one of the names in pod.spec.resourceClaims");
            finding.message.push_str(&if listed.is_empty() { " which is empty".to_owned() } else { format!(": {listed}") });
            findings.push(finding);
        }
    }
}

/// Whether what a pod says of itself as a whole covers what its containers say.
pub fn consistent(findings: &mut Vec<FieldError>, spec: &At<'_>) {
    let own = spec.get("resources");
    let Some(bare) = super::pod_level::containers_alone(spec.value) else { return };
    for (side, sums) in [("requests", effective_requests(&bare)), ("limits", effective_limits(&bare))] {
        for (name, sum) in sums.iter().filter(|(name, _)| side == "requests" || is_huge(name)) {
            let given = own.get(side).value.get(name).and_then(Value::as_str).unwrap_or_default();
            if !given.is_empty() && *sum > Quantity::lenient(given) {
                let detail = format!("must be greater than or equal to aggregate container {side} of {sum}");
                findings.push(FieldError::invalid(own.get(side).key(name), given, &detail));
            }
        }
    }
    for (index, container) in spec.get("containers").items().enumerate() {
        for (name, limit) in container.at("resources.limits").entries() {
            let given = own.get("limits").value.get(name).and_then(Value::as_str).unwrap_or_default();
            if !given.is_empty() && Quantity::lenient(limit.str()) > Quantity::lenient(given) {
                let path = format!("{}.containers[{index}][{name}].limits", own.path);
                findings.push(FieldError::invalid(path, limit.str(), &format!("must be less than or equal to pod limits of {given}")));
            }
        }
    }
}
