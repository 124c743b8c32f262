//! What may not be said of a pod because of the operating system that it names.

use serde_json::Value;

use crate::cursor::{At, find, list};
use crate::field::FieldError;
use crate::validate::needed;

/// Parts of a pod's spec that Windows knows nothing of.
const NOT_OF_WINDOWS_PODS: [&str; 15] = [
    "securityContext.appArmorProfile", "securityContext.seLinuxOptions", "hostUsers", "hostPID", "hostIPC",
    "securityContext.seccompProfile", "securityContext.fsGroup", "securityContext.fsGroupChangePolicy",
    "securityContext.sysctls", "shareProcessNamespace", "securityContext.runAsUser", "securityContext.runAsGroup",
    "securityContext.supplementalGroups", "securityContext.supplementalGroupsPolicy", "securityContext.seLinuxChangePolicy",
];
/// The same of a container's security context.
const NOT_OF_WINDOWS_CONTAINERS: [&str; 10] = [
    "appArmorProfile", "seLinuxOptions", "seccompProfile", "capabilities", "readOnlyRootFilesystem", "privileged",
    "allowPrivilegeEscalation", "procMount", "runAsUser", "runAsGroup",
];

/// Containers of Windows that run as processes of their node: all of a pod or none, and in the node's network.
fn host_processes(findings: &mut Vec<FieldError>, spec: &At<'_>) {
    const OPTIONS: &str = "securityContext.windowsOptions";
    let wanted = |holder: &Value| find(holder, OPTIONS).get("hostProcess").and_then(Value::as_bool);
    let pod = wanted(spec.value);
    let (mut all, mut such) = (0, 0);
    for field in ["initContainers", "containers", "ephemeralContainers"] {
        for (index, container) in list(spec.value, field).iter().enumerate() {
            let own = wanted(container);
            all += 1;
            such += usize::from(own.or(pod) == Some(true));
            if let (Some(pod), Some(own)) = (pod, own)
                && pod != own
            {
                let detail = format!("pod hostProcess value must be identical if both are specified, was {pod}");
                findings.push(FieldError::invalid(format!("{}.{field}[{index}].{OPTIONS}.hostProcess", spec.path), own, &detail));
            }
        }
    }
    if such > 0 && such < all {
        let detail = "If pod contains any hostProcess containers then all containers must be HostProcess containers";
        findings.push(FieldError::invalid(spec.path.clone(), "", detail));
    }
    if such > 0 && find(spec.value, "hostNetwork") != &Value::Bool(true) {
        let detail = "hostNetwork must be true if pod contains any hostProcess containers";
        findings.push(FieldError::invalid(spec.sub("hostNetwork"), false, detail));
    }
}

/// Checks `os`, and what does not fit to it.
pub fn validate(findings: &mut Vec<FieldError>, spec: &At<'_>) {
    host_processes(findings, spec);
    let os = spec.get("os");
    if !os.is_set() || !needed(findings, &os.get("name")) {
        return;
    }
    let containers = ["initContainers", "containers", "ephemeralContainers"].map(|name| spec.get(name));
    let contexts = containers.iter().flat_map(At::items).map(|container| container.get("securityContext"));
    match os.get("name").str() {
        "linux" => {
            for options in std::iter::once(spec.get("securityContext")).chain(contexts).map(|at| at.get("windowsOptions")) {
                if options.is_set() {
                    findings.push(options.forbidden("windows options cannot be set for a linux pod"));
                }
            }
        }
        "windows" => {
            const DETAIL: &str = "cannot be set for a windows pod";
            let of_pod = NOT_OF_WINDOWS_PODS.iter().map(|path| spec.at(path));
            let of_containers = contexts.flat_map(|at| NOT_OF_WINDOWS_CONTAINERS.map(|name| at.get(name)));
            let given = of_pod.chain(of_containers).filter(At::is_set);
            findings.extend(given.map(|at| at.forbidden(DETAIL)));
        }
        other => findings.push(FieldError::not_supported(os.path.clone(), other, &["linux", "windows"])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn each_system_has_options_of_its_own() {
        let said = |spec: serde_json::Value| {
            let mut findings = Vec::new();
            validate(&mut findings, &At::new("spec", &spec));
            findings.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        let container = |context: serde_json::Value| json!([{"name": "c", "securityContext": context}]);
        assert_eq!(
            said(json!({"os": {"name": "linux"}, "containers": container(json!({"windowsOptions": {}}))})),
            ["spec.containers[0].securityContext.windowsOptions: Forbidden: windows options cannot be set for a linux pod"]
        );
        assert_eq!(
            said(json!({"os": {"name": "windows"}, "containers": container(json!({"runAsUser": 0}))})),
            ["spec.containers[0].securityContext.runAsUser: Forbidden: cannot be set for a windows pod"]
        );
        assert_eq!(said(json!({"os": {"name": "plan9"}})), ["spec.os: Unsupported value: \"plan9\": supported values: \"linux\", \"windows\""]);
        assert_eq!(said(json!({"os": {}})), ["spec.os.name: Required value"]);
    }

    #[test]
    fn processes_of_a_windows_node() {
        let on = |on: bool| json!({"windowsOptions": {"hostProcess": on}});
        for (spec, expected) in [
            (json!({"hostNetwork": true, "securityContext": on(true), "containers": [{}]}), &[][..]),
            (json!({"securityContext": on(false), "containers": [{}]}), &[]),
            (json!({"containers": [{"securityContext": on(true)}]}),
                &["spec.hostNetwork: Invalid value: false: hostNetwork must be true if pod contains any hostProcess containers"]),
            (json!({"hostNetwork": true, "containers": [{"securityContext": on(true)}, {}]}),
                &["spec: Invalid value: \"\": If pod contains any hostProcess containers then all containers must be HostProcess containers"]),
        ] {
            let mut findings = Vec::new();
            validate(&mut findings, &At::new("spec", &spec));
            assert_eq!(findings.iter().map(ToString::to_string).collect::<Vec<_>>(), expected, "{spec}");
        }
    }
}
