//! `securityContext` as settings of a container.
//!
//! Pure. Where container and pod disagree, the container wins.

use balsa_api::kinds::pod::security::sysctl_name;
use k8s_openapi::api::core::v1::{Capabilities, Container, Pod, PodSecurityContext, SeccompProfile, SecurityContext};

use crate::runtime::Security;
use crate::view;

/// Sysctls that a pod may set without the node's leave.
const SAFE_SYSCTLS: &[&str] = &[
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.ping_group_range",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_wmem",
    "net.ipv4.tcp_notsent_lowat",
    "net.ipv4.tcp_slow_start_after_idle",
];

/// The capabilities of Linux, and the word for all of them.
const CAPABILITIES: &str = "ALL AUDIT_CONTROL AUDIT_READ AUDIT_WRITE BLOCK_SUSPEND BPF CHECKPOINT_RESTORE CHOWN DAC_OVERRIDE \
    DAC_READ_SEARCH FOWNER FSETID IPC_LOCK IPC_OWNER KILL LEASE LINUX_IMMUTABLE MAC_ADMIN MAC_OVERRIDE MKNOD NET_ADMIN \
    NET_BIND_SERVICE NET_BROADCAST NET_RAW PERFMON SETFCAP SETGID SETPCAP SETUID SYSLOG SYS_ADMIN SYS_BOOT SYS_CHROOT SYS_MODULE \
    SYS_NICE SYS_PACCT SYS_PTRACE SYS_RAWIO SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG WAKE_ALARM";

/// Beginnings of the names of sysctls that belong to a namespace; the rest are the whole machine's.
const NAMESPACED: &[(&str, &str)] =
    &[("kernel.sem", "ipc"), ("kernel.shm", "ipc"), ("kernel.msg", "ipc"), ("fs.mqueue.", "ipc"), ("net.", "net")];

fn contexts(pod: &Pod, container: &Container) -> (PodSecurityContext, SecurityContext) {
    (view::spec(pod).security_context.clone().unwrap_or_default(), container.security_context.clone().unwrap_or_default())
}

/// What the node adds to the pod's word.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Given {
    /// `USER` of the image.
    pub image_user: String,
    /// The seccomp profile that [`localhost_profile`] names, or why there is none.
    pub seccomp: Option<Result<String, String>>,
    /// Whether the machine has AppArmor.
    pub apparmor: bool,
    /// The groups that the pod's PersistentVolumes name.
    pub volume_groups: Vec<i64>,
}

/// The name of the node's own seccomp profile that a container asks for.
pub fn localhost_profile(pod: &Pod, container: &Container) -> Option<String> {
    let (all, own) = contexts(pod, container);
    let profile = own.seccomp_profile.or(all.seccomp_profile).filter(|profile| profile.type_ == "Localhost")?;
    profile.localhost_profile.filter(|_| own.privileged != Some(true))
}

/// The settings of a container. An `Err` is the message of CreateContainerConfigError.
pub fn of_container(pod: &Pod, container: &Container, given: &Given) -> Result<Security, String> {
    let image_user = given.image_user.as_str();
    let (all, own) = contexts(pod, container);
    let user = own.run_as_user.or(all.run_as_user);
    let group = own.run_as_group.or(all.run_as_group);
    check_non_root(pod, container, user, own.run_as_non_root.or(all.run_as_non_root), image_user)?;
    let privileged = own.privileged.unwrap_or(false);
    let mut groups: Vec<i64> = all.supplemental_groups.clone().unwrap_or_default();
    groups.extend(all.fs_group);
    groups.extend(&given.volume_groups);
    groups.sort_unstable();
    groups.dedup();
    let (add_capabilities, drop_capabilities) = capabilities(own.capabilities.clone().unwrap_or_default());
    let seccomp = seccomp(own.seccomp_profile.as_ref().or(all.seccomp_profile.as_ref()), privileged, given)?;
    let apparmor = own.app_armor_profile.or(all.app_armor_profile).filter(|_| given.apparmor);
    Ok(Security {
        user: match (user, group) {
            (Some(user), Some(group)) => Some(format!("{user}:{group}")),
            (Some(user), None) => Some(user.to_string()),
            (None, Some(group)) => {
                let user = image_user.split(':').next().filter(|user| !user.is_empty()).unwrap_or("0");
                Some(format!("{user}:{group}"))
            }
            (None, None) => None,
        },
        groups,
        add_capabilities,
        drop_capabilities,
        privileged,
        read_only_root: own.read_only_root_filesystem.unwrap_or(false),
        no_new_privileges: own.allow_privilege_escalation == Some(false) && !privileged,
        seccomp,
        apparmor: apparmor.and_then(|profile| match profile.type_.as_str() {
            "Unconfined" => Some("unconfined".to_owned()),
            "Localhost" => profile.localhost_profile,
            _ => None,
        }),
        unmasked_proc: own.proc_mount.as_deref() == Some("Unmasked"),
    })
}

/// What to add and what to drop. A name in both lists is dropped, as in containerd; Docker would add it.
fn capabilities(asked: Capabilities) -> (Vec<String>, Vec<String>) {
    let dropped = known_capabilities(asked.drop);
    let mut added = known_capabilities(asked.add);
    added.retain(|name| !dropped.contains(name));
    (added, dropped)
}

/// containerd ignores a name that is no capability or starts with `CAP_`; Docker would refuse the first and take the second.
fn known_capabilities(names: Option<Vec<String>>) -> Vec<String> {
    let known = |name: String| {
        let upper = name.to_ascii_uppercase();
        CAPABILITIES.split_whitespace().find(|capability| *capability == upper).map(str::to_owned)
    };
    names.into_iter().flatten().filter_map(known).collect()
}

fn check_non_root(
    pod: &Pod,
    container: &Container,
    user: Option<i64>,
    required: Option<bool>,
    image_user: &str,
) -> Result<(), String> {
    if required != Some(true) {
        return Ok(());
    }
    let whose = format!("(pod: \"{}\", container: {})", view::full_name(pod), container.name);
    let image_user = image_user.split(':').next().unwrap_or_default();
    match (user, image_user.parse::<i64>()) {
        (Some(0), _) => Err(format!("container's runAsUser breaks non-root policy {whose}")),
        (Some(_), _) => Ok(()),
        (None, Ok(0)) => Err(format!("container has runAsNonRoot and image will run as root {whose}")),
        (None, Ok(_)) => Ok(()),
        (None, Err(_)) if image_user.is_empty() => {
            Err(format!("container has runAsNonRoot and image will run as root {whose}"))
        }
        (None, Err(_)) => Err(format!(
            "container has runAsNonRoot and image has non-numeric user ({image_user}), cannot verify user is non-root {whose}"
        )),
    }
}

fn seccomp(profile: Option<&SeccompProfile>, privileged: bool, given: &Given) -> Result<Option<String>, String> {
    match profile.map(|profile| profile.type_.as_str()) {
        _ if privileged => Ok(Some("unconfined".to_owned())),
        Some("RuntimeDefault") => Ok(None),
        Some("Localhost") => match &given.seccomp {
            Some(Ok(text)) => Ok(Some(text.clone())),
            Some(Err(problem)) => Err(format!("cannot load seccomp profile: {problem}")),
            None => Err("cannot load seccomp profile: it has no name".to_owned()),
        },
        Some(_) | None => Ok(Some("unconfined".to_owned())),
    }
}

/// The user that all containers share, where they share one: it then owns token files.
pub fn common_user(pod: &Pod) -> Option<i64> {
    let mut users = view::units(pod).into_iter().map(|unit| {
        let (all, own) = contexts(pod, &unit.container);
        own.run_as_user.or(all.run_as_user)
    });
    let first = users.next()??;
    users.all(|user| user == Some(first)).then_some(first)
}

/// What is wrong with the first sysctl of the pod that it may not set; `allowed` are names that the node allows beyond
/// the safe ones, with `*` at the end for all that begin so.
pub fn forbidden_sysctl(pod: &Pod, allowed: &[String]) -> Option<String> {
    let spec = view::spec(pod);
    let sysctls = spec.security_context.iter().flat_map(|context| context.sysctls.iter().flatten());
    let shares = |namespace: &str| match namespace {
        "net" => view::host_network(pod),
        _ => spec.host_ipc == Some(true),
    };
    sysctls.map(|sysctl| sysctl_name(&sysctl.name)).find_map(|name| {
        let listed = SAFE_SYSCTLS.contains(&name.as_str()) || allowed.iter().any(|pattern| sysctl_fits(pattern, &name));
        let namespace = NAMESPACED.iter().find(|(start, _)| name.starts_with(start)).map(|(_, namespace)| *namespace);
        match namespace.filter(|_| listed) {
            None => Some(format!("\"{name}\" not allowlisted")),
            Some(namespace) => shares(namespace).then(|| format!("\"{name}\" not allowed with host {namespace} enabled")),
        }
    })
}

fn sysctl_fits(pattern: &str, name: &str) -> bool {
    let pattern = sysctl_name(pattern);
    pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(spec: serde_json::Value, image_user: &str) -> Result<Security, String> {
        let pod: Pod = serde_json::from_value(serde_json::json!({
            "metadata": { "name": "p", "namespace": "n", "uid": "u" }, "spec": spec }))
        .unwrap();
        let container = pod.spec.as_ref().map(|spec| spec.containers[0].clone()).unwrap();
        of_container(&pod, &container, &Given { image_user: image_user.to_owned(), ..Given::default() })
    }

    #[test]
    fn the_container_wins_over_the_pod() {
        let security = check(
            serde_json::json!({ "securityContext": { "runAsUser": 1, "runAsGroup": 2, "fsGroup": 9, "supplementalGroups": [5] },
                "containers": [{ "name": "c", "securityContext": { "runAsUser": 7, "allowPrivilegeEscalation": false,
                    "capabilities": { "add": ["NET_ADMIN"], "drop": ["ALL"] } } }] }),
            "",
        )
        .unwrap();
        assert_eq!(security.user.as_deref(), Some("7:2"));
        assert_eq!(security.groups, [5, 9]);
        assert_eq!((security.add_capabilities, security.drop_capabilities), (vec!["NET_ADMIN".to_owned()], vec!["ALL".to_owned()]));
        assert!(security.no_new_privileges);
    }

    #[test]
    fn dropping_wins_and_unknown_capabilities_are_ignored() {
        let of = |add: &[&str], dropped: &[&str]| {
            let (add, dropped) = capabilities(serde_json::from_value(serde_json::json!({ "add": add, "drop": dropped })).unwrap());
            format!("+{} -{}", add.join(","), dropped.join(","))
        };
        assert_eq!(of(&["net_admin", "NET_BIND", ""], &["all", "NONE"]), "+NET_ADMIN -ALL");
        assert_eq!(of(&["NET_RAW", "CHOWN"], &["NET_RAW"]), "+CHOWN -NET_RAW");
        assert_eq!(of(&["CAP_NET_RAW"], &["CAP_CHOWN"]), "+ -");
        assert_eq!(of(&["ALL"], &["ALL"]), "+ -ALL");
    }

    #[test]
    fn non_root() {
        let of = |user: Option<i64>, image_user: &str| {
            let own = serde_json::json!({ "runAsNonRoot": true, "runAsUser": user });
            check(serde_json::json!({ "containers": [{ "name": "c", "securityContext": own }] }), image_user).map(|_| ())
        };
        let whose = "(pod: \"p_n(u)\", container: c)";
        assert_eq!(of(Some(5), ""), Ok(()));
        assert_eq!(of(None, "1000:1000"), Ok(()));
        assert!(of(None, "root").unwrap_err().contains("non-numeric user (root)"));
        assert_eq!(of(Some(0), "5"), Err(format!("container's runAsUser breaks non-root policy {whose}")));
        assert_eq!(of(None, ""), Err(format!("container has runAsNonRoot and image will run as root {whose}")));
        assert_eq!(
            of(None, "app"),
            Err(format!("container has runAsNonRoot and image has non-numeric user (app), cannot verify user is non-root {whose}"))
        );
    }

    fn pod(spec: serde_json::Value) -> Pod {
        serde_json::from_value(serde_json::json!({ "metadata": { "name": "p" }, "spec": spec })).unwrap()
    }

    #[test]
    fn the_groups_of_volumes_are_added_once() {
        let pod = pod(serde_json::json!({ "securityContext": { "supplementalGroups": [5] }, "containers": [] }));
        let given = Given { volume_groups: vec![7, 5], ..Given::default() };
        assert_eq!(of_container(&pod, &Container::default(), &given).unwrap().groups, [5, 7]);
    }

    #[test]
    fn profiles_of_the_node() {
        let own = serde_json::json!({ "seccompProfile": { "type": "Localhost", "localhostProfile": "a/b.json" },
            "appArmorProfile": { "type": "Localhost", "localhostProfile": "strict" }, "procMount": "Unmasked" });
        let pod = pod(serde_json::json!({ "securityContext": { "appArmorProfile": { "type": "Unconfined" } },
            "containers": [{ "name": "c", "securityContext": own }, { "name": "d" }] }));
        let containers = pod.spec.clone().unwrap().containers;
        assert_eq!(localhost_profile(&pod, &containers[0]).as_deref(), Some("a/b.json"));
        assert_eq!(localhost_profile(&pod, &containers[1]), None);
        let given = Given { seccomp: Some(Ok("{}".to_owned())), apparmor: true, ..Given::default() };
        let security = of_container(&pod, &containers[0], &given).unwrap();
        assert_eq!((security.seccomp.as_deref(), security.apparmor.as_deref()), (Some("{}"), Some("strict")));
        assert!(security.unmasked_proc);
        let security = of_container(&pod, &containers[1], &given).unwrap();
        assert_eq!((security.apparmor.as_deref(), security.unmasked_proc), (Some("unconfined"), false));
        let given = Given { seccomp: Some(Err("a/b.json: no such file".to_owned())), ..Given::default() };
        let problem = of_container(&pod, &containers[0], &given).unwrap_err();
        assert_eq!(problem, "cannot load seccomp profile: a/b.json: no such file");
    }

    #[test]
    fn sysctls_that_a_pod_may_set() {
        let check = |name: &str, more: serde_json::Value, allowed: &[&str]| {
            let mut spec = serde_json::json!({ "securityContext": { "sysctls": [{ "name": name, "value": "1" }] } });
            spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            let allowed: Vec<String> = allowed.iter().map(|name| (*name).to_owned()).collect();
            forbidden_sysctl(&pod(spec), &allowed).unwrap_or_else(|| "fine".to_owned())
        };
        let none = serde_json::json!({});
        assert_eq!(check("net.ipv4.tcp_syncookies", none.clone(), &[]), "fine");
        assert_eq!(check("net/ipv4/tcp_syncookies", none.clone(), &[]), "fine");
        assert_eq!(check("net.ipv4.tcp_notsent_lowat", none.clone(), &[]), "fine");
        assert_eq!(check("net.ipv4.tcp_slow_start_after_idle", none.clone(), &[]), "fine");
        assert_eq!(check("kernel.msgmax", none.clone(), &[]), "\"kernel.msgmax\" not allowlisted");
        assert_eq!(check("kernel.msgmax", none.clone(), &["kernel.msg*"]), "fine");
        assert_eq!(check("vm.swappiness", none.clone(), &["vm.swappiness"]), "\"vm.swappiness\" not allowlisted");
        let host = serde_json::json!({ "hostNetwork": true, "hostIPC": true });
        let text = "\"net.ipv4.tcp_syncookies\" not allowed with host net enabled";
        assert_eq!(check("net.ipv4.tcp_syncookies", host.clone(), &[]), text);
        let text = "\"kernel.shm_rmid_forced\" not allowed with host ipc enabled";
        assert_eq!(check("kernel.shm_rmid_forced", host, &[]), text);
    }
}
