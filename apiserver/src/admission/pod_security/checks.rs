//! The Pod Security Standards: what `baseline` and `restricted` forbid in each release, in Kubernetes' words and order. Pure.

use std::collections::BTreeSet;

use balsa_api::cursor::{find, list, text};
use serde_json::Value;

use super::labels::{Level, Standard};

const BASELINE_CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// Each with the minor version that allowed it.
const SAFE_SYSCTLS: [(&str, u64); 14] = [
    ("kernel.shm_rmid_forced", 0),
    ("net.ipv4.ip_local_port_range", 0),
    ("net.ipv4.ip_unprivileged_port_start", 0),
    ("net.ipv4.ping_group_range", 0),
    ("net.ipv4.tcp_syncookies", 0),
    ("net.ipv4.ip_local_reserved_ports", 27),
    ("net.ipv4.tcp_fin_timeout", 29),
    ("net.ipv4.tcp_keepalive_intvl", 29),
    ("net.ipv4.tcp_keepalive_probes", 29),
    ("net.ipv4.tcp_keepalive_time", 29),
    ("net.ipv4.tcp_rmem", 32),
    ("net.ipv4.tcp_wmem", 32),
    ("net.ipv4.tcp_notsent_lowat", 37),
    ("net.ipv4.tcp_slow_start_after_idle", 37),
];

const RESTRICTED_VOLUMES: [&str; 9] =
    ["configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim", "projected", "secret"];

/// One rule that a pod breaks.
#[derive(Debug, PartialEq, Eq)]
pub struct Violation {
    /// The rule, in a few words.
    pub reason: &'static str,
    /// Which part of the pod breaks it, and how.
    pub detail: String,
}

type Check = fn(&Value, Standard) -> Option<Violation>;

/// Everything that a pod or a pod template does and the standard forbids.
pub fn violations(pod: &Value, standard: Standard) -> Vec<Violation> {
    if standard.level == Level::Privileged {
        return Vec::new();
    }
    let restricted_since = |minor| standard.level == Level::Restricted && standard.since(minor);
    let is_windows = text(pod, "spec.os.name") == "windows" && standard.since(25);
    let has_own_users = pod["spec"]["hostUsers"] == false && standard.since(35);
    // Where `restricted` has a stricter form of a check, it replaces that of `baseline`.
    let checks: [(Check, bool); 19] = [
        (app_armor, true),
        (added_capabilities, !restricted_since(22)),
        (host_namespaces, true),
        (host_path_volumes, !restricted_since(0)),
        (host_ports, true),
        (probe_hosts, standard.since(34)),
        (privileged, true),
        (proc_mount, !restricted_since(35) && !has_own_users),
        (se_linux, true),
        (forbidden_seccomp, standard.since(19) && !restricted_since(19)),
        (sysctls, true),
        (host_process, true),
        (privilege_escalation, restricted_since(8) && !is_windows),
        (unrestricted_capabilities, restricted_since(22) && !is_windows),
        (proc_mount, restricted_since(35)),
        (volume_types, restricted_since(0)),
        (run_as_non_root, restricted_since(0) && !has_own_users),
        (run_as_user, restricted_since(23) && !has_own_users),
        (required_seccomp, restricted_since(19) && !is_windows),
    ];
    checks.iter().filter(|(_, applies)| *applies).filter_map(|(check, _)| check(pod, standard)).collect()
}

/// Init, app and ephemeral containers.
pub fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    ["spec.initContainers", "spec.containers", "spec.ephemeralContainers"].into_iter().flat_map(|path| list(pod, path))
}

/// The security contexts of the pod and of its containers.
fn contexts(pod: &Value) -> impl Iterator<Item = &Value> {
    std::iter::once(&pod["spec"]).chain(containers(pod)).map(|owner| &owner["securityContext"])
}

fn plural<'a>(count: usize, one: &'a str, many: &'a str) -> &'a str {
    if count == 1 { one } else { many }
}

fn quoted<'a>(words: impl IntoIterator<Item = &'a str>) -> String {
    words.into_iter().map(|word| format!("\"{word}\"")).collect::<Vec<_>>().join(", ")
}

/// `container "a"` or `containers "a", "b"`; `None` without names.
fn named(noun: &str, names: &[&str]) -> Option<String> {
    (!names.is_empty()).then(|| format!("{noun}{} {}", plural(names.len(), "", "s"), quoted(names.iter().copied())))
}

fn container_names(pod: &Value, is_bad: impl Fn(&Value) -> bool) -> Vec<&str> {
    containers(pod).filter(|container| is_bad(container)).map(|container| text(container, "name")).collect()
}

/// The containers with a bad security context, as [`named`] says it.
fn bad_containers(pod: &Value, is_bad: impl Fn(&Value) -> bool) -> Option<String> {
    named("container", &container_names(pod, |container| is_bad(&container["securityContext"])))
}

/// As [`bad_containers`], for a field that the pod's own context has too: `pod and container "a"`.
fn bad_setters(pod: &Value, is_bad: impl Fn(&Value) -> bool) -> Option<String> {
    let own = is_bad(find(pod, "spec.securityContext")).then(|| "pod".to_owned());
    let all: Vec<String> = own.into_iter().chain(bad_containers(pod, is_bad)).collect();
    (!all.is_empty()).then(|| all.join(" and "))
}

/// The containers that get a field neither from their own context nor from the pod's.
fn without(pod: &Value, field: &str) -> Option<String> {
    let pod_lacks_it = find(pod, "spec.securityContext")[field].is_null();
    bad_containers(pod, |context| pod_lacks_it && context[field].is_null())
}

fn app_armor(pod: &Value, _: Standard) -> Option<Violation> {
    let setters = bad_setters(pod, |context| text(context, "appArmorProfile.type") == "Unconfined");
    let annotations = find(pod, "metadata.annotations").as_object().into_iter().flatten();
    let is_allowed = |profile: &str| matches!(profile, "" | "runtime/default") || profile.starts_with("localhost/");
    let mut forbidden: Vec<String> = annotations
        .filter(|(key, _)| key.starts_with("container.apparmor.security.beta.kubernetes.io/"))
        .filter(|(_, profile)| !is_allowed(profile.as_str().unwrap_or_default()))
        .map(|(key, profile)| format!("{key}={profile}"))
        .collect();
    forbidden.sort();
    let types = setters.iter().map(|_| "Unconfined");
    let values: Vec<&str> = types.chain(forbidden.iter().map(String::as_str)).collect();
    if values.is_empty() {
        return None;
    }
    let annotated = (!forbidden.is_empty()).then(|| plural(forbidden.len(), "annotation", "annotations"));
    let setters: Vec<&str> = setters.as_deref().into_iter().chain(annotated).collect();
    Some(Violation {
        reason: plural(values.len(), "forbidden AppArmor profile", "forbidden AppArmor profiles"),
        detail: format!("{} must not set AppArmor profile type to {}", setters.join(" and "), quoted(values)),
    })
}

/// Which containers add capabilities beyond `allowed`, and which ones.
fn adding_beyond(pod: &Value, allowed: &[&str]) -> Option<String> {
    fn beyond<'a>(context: &'a Value, allowed: &[&str]) -> Vec<&'a str> {
        list(context, "capabilities.add").iter().filter_map(Value::as_str).filter(|name| !allowed.contains(name)).collect()
    }
    let adding = bad_containers(pod, |context| !beyond(context, allowed).is_empty())?;
    let names: BTreeSet<&str> = contexts(pod).flat_map(|context| beyond(context, allowed)).collect();
    Some(format!("{adding} must not include {} in securityContext.capabilities.add", quoted(names)))
}

fn added_capabilities(pod: &Value, _: Standard) -> Option<Violation> {
    Some(Violation { reason: "non-default capabilities", detail: adding_beyond(pod, &BASELINE_CAPABILITIES)? })
}

fn unrestricted_capabilities(pod: &Value, _: Standard) -> Option<Violation> {
    let keeping = bad_containers(pod, |context| !list(context, "capabilities.drop").iter().any(|name| name == "ALL"));
    let keeping = keeping.map(|names| format!("{names} must set securityContext.capabilities.drop=[\"ALL\"]"));
    let details: Vec<String> = keeping.into_iter().chain(adding_beyond(pod, &["NET_BIND_SERVICE"])).collect();
    (!details.is_empty()).then(|| Violation { reason: "unrestricted capabilities", detail: details.join("; ") })
}

fn host_namespaces(pod: &Value, _: Standard) -> Option<Violation> {
    let shared = ["hostNetwork", "hostPID", "hostIPC"].into_iter().filter(|field| pod["spec"][field] == true);
    let shared: Vec<String> = shared.map(|field| format!("{field}=true")).collect();
    (!shared.is_empty()).then(|| Violation { reason: "host namespaces", detail: shared.join(", ") })
}

fn host_path_volumes(pod: &Value, _: Standard) -> Option<Violation> {
    let volumes = list(pod, "spec.volumes").iter().filter(|volume| !volume["hostPath"].is_null());
    let names: Vec<&str> = volumes.map(|volume| text(volume, "name")).collect();
    Some(Violation { reason: "hostPath volumes", detail: named("volume", &names)? })
}

fn volume_types(pod: &Value, _: Standard) -> Option<Violation> {
    let mut names = Vec::new();
    let mut types = BTreeSet::new();
    for volume in list(pod, "spec.volumes") {
        let mut sources = volume.as_object().into_iter().flatten().filter(|(key, source)| *key != "name" && !source.is_null());
        if let Some((source, _)) = sources.find(|(source, _)| !RESTRICTED_VOLUMES.contains(&source.as_str())) {
            names.push(text(volume, "name"));
            types.insert(source.as_str());
        }
    }
    let volumes = named("volume", &names)?;
    let verb = plural(names.len(), "uses", "use");
    let noun = plural(types.len(), "type", "types");
    Some(Violation {
        reason: "restricted volume types",
        detail: format!("{volumes} {verb} restricted volume {noun} {}", quoted(types)),
    })
}

/// How a message lists containers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    AsInPod,
    ByName,
}

/// `container "a" uses hostPort 80`, for containers in which `used` finds something.
fn using(pod: &Value, noun: &'static str, order: Order, used: fn(&Value) -> Vec<String>) -> Option<Violation> {
    let mut names = container_names(pod, |container| !used(container).is_empty());
    if order == Order::ByName {
        names.sort_unstable();
    }
    let subject = named("container", &names)?;
    let all: BTreeSet<String> = containers(pod).flat_map(used).collect();
    let verb = plural(names.len(), "uses", "use");
    let ending = plural(all.len(), "", "s");
    Some(Violation { reason: noun, detail: format!("{subject} {verb} {noun}{ending} {}", Vec::from_iter(all).join(", ")) })
}

fn host_ports(pod: &Value, _: Standard) -> Option<Violation> {
    using(pod, "hostPort", Order::AsInPod, |container| {
        let numbers = list(container, "ports").iter().filter_map(|port| port["hostPort"].as_i64());
        numbers.filter(|number| *number != 0).map(|number| number.to_string()).collect()
    })
}

/// A probe or hook with a host makes the node connect to it.
fn probe_hosts(pod: &Value, _: Standard) -> Option<Violation> {
    using(pod, "probe or lifecycle host", Order::ByName, |container| {
        let handlers = ["livenessProbe", "readinessProbe", "startupProbe", "lifecycle.postStart", "lifecycle.preStop"];
        let handlers = handlers.into_iter().map(|path| find(container, path));
        let hosts = handlers.flat_map(|handler| [text(handler, "httpGet.host"), text(handler, "tcpSocket.host")]);
        hosts.filter(|host| !host.is_empty()).map(|host| quoted([host])).collect()
    })
}

fn privileged(pod: &Value, _: Standard) -> Option<Violation> {
    let names = bad_containers(pod, |context| context["privileged"] == true)?;
    Some(Violation { reason: "privileged", detail: format!("{names} must not set securityContext.privileged=true") })
}

fn proc_mount(pod: &Value, _: Standard) -> Option<Violation> {
    let names = bad_containers(pod, |context| context["procMount"] == "Unmasked")?;
    Some(Violation { reason: "procMount", detail: format!("{names} must not set securityContext.procMount to \"Unmasked\"") })
}

fn se_linux(pod: &Value, standard: Standard) -> Option<Violation> {
    let is_forbidden_type = |name: &str| match name {
        "" | "container_t" | "container_init_t" | "container_kvm_t" => false,
        "container_engine_t" => !standard.since(31),
        _ => true,
    };
    let sets = |context: &Value, field: &str| !text(&context["seLinuxOptions"], field).is_empty();
    let is_bad = |context: &Value| {
        is_forbidden_type(text(context, "seLinuxOptions.type")) || sets(context, "user") || sets(context, "role")
    };
    let setters = bad_setters(pod, is_bad)?;
    let types = contexts(pod).map(|context| text(context, "seLinuxOptions.type"));
    let types: BTreeSet<&str> = types.filter(|name| is_forbidden_type(name)).collect();
    let mut findings = Vec::from_iter(named("type", &Vec::from_iter(types)));
    for field in ["user", "role"] {
        if contexts(pod).any(|context| sets(context, field)) {
            findings.push(format!("{field} may not be set"));
        }
    }
    let detail = format!("{setters} set forbidden securityContext.seLinuxOptions: {}", findings.join("; "));
    Some(Violation { reason: "seLinuxOptions", detail })
}

fn forbidden_seccomp(pod: &Value, _: Standard) -> Option<Violation> {
    let setters = bad_setters(pod, |context| text(context, "seccompProfile.type") == "Unconfined")?;
    let detail = format!("{setters} must not set securityContext.seccompProfile.type to \"Unconfined\"");
    Some(Violation { reason: "seccompProfile", detail })
}

fn required_seccomp(pod: &Value, standard: Standard) -> Option<Violation> {
    forbidden_seccomp(pod, standard).or_else(|| {
        let names = without(pod, "seccompProfile")?;
        let detail =
            format!("pod or {names} must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\"");
        Some(Violation { reason: "seccompProfile", detail })
    })
}

fn sysctls(pod: &Value, standard: Standard) -> Option<Violation> {
    let is_safe = |name: &str| SAFE_SYSCTLS.iter().any(|(safe, minor)| *safe == name && standard.since(*minor));
    let names = list(pod, "spec.securityContext.sysctls").iter().map(|sysctl| text(sysctl, "name"));
    let forbidden: Vec<&str> = names.filter(|name| !is_safe(name)).collect();
    (!forbidden.is_empty()).then(|| Violation { reason: "forbidden sysctls", detail: forbidden.join(", ") })
}

fn host_process(pod: &Value, _: Standard) -> Option<Violation> {
    let setters = bad_setters(pod, |context| context["windowsOptions"]["hostProcess"] == true)?;
    let detail = format!("{setters} must not set securityContext.windowsOptions.hostProcess=true");
    Some(Violation { reason: "hostProcess", detail })
}

fn privilege_escalation(pod: &Value, _: Standard) -> Option<Violation> {
    let names = bad_containers(pod, |context| context["allowPrivilegeEscalation"] != false)?;
    let detail = format!("{names} must set securityContext.allowPrivilegeEscalation=false");
    Some(Violation { reason: "allowPrivilegeEscalation != false", detail })
}

fn run_as_non_root(pod: &Value, _: Standard) -> Option<Violation> {
    let detail = match bad_setters(pod, |context| context["runAsNonRoot"] == false) {
        Some(setters) => format!("{setters} must not set securityContext.runAsNonRoot=false"),
        None => format!("pod or {} must set securityContext.runAsNonRoot=true", without(pod, "runAsNonRoot")?),
    };
    Some(Violation { reason: "runAsNonRoot != true", detail })
}

fn run_as_user(pod: &Value, _: Standard) -> Option<Violation> {
    let setters = bad_setters(pod, |context| context["runAsUser"] == 0)?;
    Some(Violation { reason: "runAsUser=0", detail: format!("{setters} must not set runAsUser=0") })
}
