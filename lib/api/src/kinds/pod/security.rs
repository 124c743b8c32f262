//! What may be wrong with security contexts.

use serde_json::json;

use crate::cursor::At;
use crate::field::FieldError;
use crate::validate::text::subdomain_problems;
use crate::validate::{each, one_of};

const MAX_ID: i64 = i32::MAX as i64;

/// The number of a user or group.
pub fn id(findings: &mut Vec<FieldError>, at: &At<'_>) {
    if at.int().is_some_and(|id| !(0..=MAX_ID).contains(&id)) {
        findings.push(at.invalid(&format!("must be between 0 and {MAX_ID}, inclusive")));
    }
}

const PROFILES: [&str; 3] = ["Localhost", "RuntimeDefault", "Unconfined"];

fn seccomp(findings: &mut Vec<FieldError>, at: &At<'_>) {
    if !at.is_set() {
        return;
    }
    let (r#type, local) = (at.get("type"), at.get("localhostProfile"));
    if r#type.is_empty() {
        findings.push(r#type.required("type is required when seccompProfile is set"));
    } else {
        one_of(findings, &r#type, &PROFILES);
    }
    match (r#type.str() == "Localhost", local.is_set()) {
        (true, true) => crate::kinds::volume_source::descending_path(findings, &local, &local.path),
        (true, false) => findings.push(local.required("must be set when seccomp type is Localhost")),
        (false, true) => {
            // The whole profile is shown, as the Go type has it.
            let shown = json!({ "Type": r#type.str(), "LocalhostProfile": local.value });
            findings.push(FieldError::invalid(local.path, shown, "can only be set when seccomp type is Localhost"));
        }
        (false, false) => {}
    }
}

fn app_armor(findings: &mut Vec<FieldError>, at: &At<'_>) {
    /// What a path may have, without its end.
    const MAX_PROFILE: usize = 4095;
    if !at.is_set() {
        return;
    }
    let (r#type, local) = (at.get("type"), at.get("localhostProfile"));
    match r#type.str() {
        "" => findings.push(r#type.required("type is required when appArmorProfile is set")),
        "Localhost" => {
            if local.str().trim() != local.str() {
                findings.push(local.invalid("must not be padded with whitespace"));
            } else if local.is_empty() {
                findings.push(local.required("must be set when AppArmor type is Localhost"));
            }
            if local.str().len() > MAX_PROFILE {
                findings.push(FieldError::too_long(local.path, MAX_PROFILE));
            }
        }
        "RuntimeDefault" | "Unconfined" => {
            if local.is_set() {
                findings.push(local.invalid("can only be set when AppArmor type is Localhost"));
            }
        }
        _ => findings.push(r#type.not_supported(&PROFILES)),
    }
}

fn windows(findings: &mut Vec<FieldError>, context: &At<'_>) {
    let name = context.at("windowsOptions.gmsaCredentialSpecName");
    if name.is_set() {
        each(findings, &name, &subdomain_problems(name.str()));
    }
}

/// A container's. `host_users`: the pod has no user namespace of its own.
pub fn container(findings: &mut Vec<FieldError>, at: &At<'_>, host_users: bool) {
    if !at.is_set() {
        return;
    }
    id(findings, &at.get("runAsUser"));
    id(findings, &at.get("runAsGroup"));
    let mount = at.get("procMount");
    if mount.is_set() {
        one_of(findings, &mount, &["Default", "Unmasked"]);
        if host_users && mount.str() == "Unmasked" {
            findings.push(mount.invalid("`hostUsers` must be false to use `Unmasked`"));
        }
    }
    seccomp(findings, &at.get("seccompProfile"));
    let escalation = at.get("allowPrivilegeEscalation");
    if escalation.is_set() && !escalation.is_true() {
        if at.get("privileged").is_true() {
            findings.push(at.invalid("cannot set `allowPrivilegeEscalation` to false and `privileged` to true"));
        }
        if at.at("capabilities.add").items().any(|capability| capability.str() == "CAP_SYS_ADMIN") {
            let detail = "cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN";
            findings.push(at.invalid(detail));
        }
    }
    windows(findings, at);
    app_armor(findings, &at.get("appArmorProfile"));
}

/// The pod's. `spec` for what must fit together.
pub fn pod(findings: &mut Vec<FieldError>, spec: &At<'_>) {
    let at = spec.get("securityContext");
    for name in ["fsGroup", "runAsUser", "runAsGroup"] {
        id(findings, &at.get(name));
    }
    for group in at.get("supplementalGroups").items() {
        id(findings, &group);
    }
    if spec.get("shareProcessNamespace").is_true() && spec.get("hostPID").is_true() {
        let detail = "ShareProcessNamespace and HostPID cannot both be enabled";
        findings.push(FieldError::invalid(at.sub("shareProcessNamespace"), true, detail));
    }
    sysctls(findings, &at.get("sysctls"), spec);
    let policy = at.get("fsGroupChangePolicy");
    if policy.is_set() {
        one_of(findings, &policy, &["Always", "OnRootMismatch"]);
    }
    seccomp(findings, &at.get("seccompProfile"));
    windows(findings, &at);
    app_armor(findings, &at.get("appArmorProfile"));
    let policy = at.get("supplementalGroupsPolicy");
    if policy.is_set() {
        one_of(findings, &policy, &["Merge", "Strict"]);
    }
    let policy = at.get("seLinuxChangePolicy");
    if policy.is_set() {
        one_of(findings, &policy, &["MountOption", "Recursive"]);
    }
}

const SEGMENT: &str = "[a-z0-9]([-_a-z0-9]*[a-z0-9])?";

fn is_sysctl(name: &str) -> bool {
    let edge = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    name.len() <= 253
        && name.split(['.', '/']).all(|segment| {
            segment.starts_with(edge) && segment.ends_with(edge) && segment.chars().all(|c| edge(c) || "-_".contains(c))
        })
}

/// A sysctl's name with dots between its parts: `net/ipv4/x.y` names the same as `net.ipv4.x/y`.
pub fn sysctl_name(name: &str) -> String {
    let first = name.find(['.', '/']);
    match first {
        Some(at) if name.as_bytes()[at] == b'/' => name
            .chars()
            .map(|c| match c {
                '/' => '.',
                '.' => '/',
                c => c,
            })
            .collect(),
        _ => name.to_owned(),
    }
}

fn sysctls(findings: &mut Vec<FieldError>, at: &At<'_>, spec: &At<'_>) {
    let mut seen = std::collections::BTreeSet::new();
    for sysctl in at.items() {
        let name = sysctl.get("name");
        if name.is_empty() {
            findings.push(name.required(""));
        } else if !is_sysctl(name.str()) {
            let detail = format!(
                "must have at most 253 characters and match regex ^({SEGMENT}[\\./])*{SEGMENT}$"
            );
            findings.push(name.invalid(&detail));
        } else if !seen.insert(name.str()) {
            findings.push(name.duplicate());
        }
        let plain = sysctl_name(name.str());
        let ipc = ["kernel.shm", "kernel.msg", "fs.mqueue."].iter().any(|prefix| plain.starts_with(prefix));
        for (flag, shared) in [("hostNetwork", plain.starts_with("net.")), ("hostIPC", ipc || plain == "kernel.sem")] {
            if spec.get(flag).is_true() && shared {
                findings.push(name.invalid(&format!("may not be specified when '{flag}' is true")));
            }
        }
    }
}
