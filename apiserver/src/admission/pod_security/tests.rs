//! The standards, by level and version.

use serde_json::{Value, json};

use super::labels::{Level, Standard};
use super::{describe, violations};

const BASELINE: Standard = Standard { level: Level::Baseline, minor: None };
const RESTRICTED: Standard = Standard { level: Level::Restricted, minor: None };

fn reasons(spec: &Value, standard: Standard) -> Vec<&'static str> {
    violations(&json!({"spec": spec}), standard).iter().map(|violation| violation.reason).collect()
}

#[test]
fn a_plain_pod_is_baseline_but_not_restricted() {
    let pod = json!({"spec": {"containers": [{"name": "c"}]}});
    assert_eq!(describe(&pod, BASELINE), None);
    assert_eq!(
        describe(&pod, RESTRICTED).unwrap(),
        "PodSecurity \"restricted:latest\": \
         allowPrivilegeEscalation != false (container \"c\" must set securityContext.allowPrivilegeEscalation=false), \
         unrestricted capabilities (container \"c\" must set securityContext.capabilities.drop=[\"ALL\"]), \
         runAsNonRoot != true (pod or container \"c\" must set securityContext.runAsNonRoot=true), \
         seccompProfile (pod or container \"c\" must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\")"
    );
}

#[test]
fn a_hardened_pod_is_restricted_unless_its_own_context_is_lax() {
    let strict = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
    let mut context = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
    let spec = json!({"securityContext": strict, "containers": [{"name": "c", "securityContext": context}]});
    assert_eq!(reasons(&spec, RESTRICTED), [""; 0]);

    context["runAsNonRoot"] = strict["runAsNonRoot"].clone();
    context["seccompProfile"] = strict["seccompProfile"].clone();
    let lax = json!({"runAsNonRoot": false, "seccompProfile": {"type": "Unconfined"}});
    let spec = json!({"securityContext": lax, "containers": [{"name": "c", "securityContext": context}]});
    assert_eq!(reasons(&spec, RESTRICTED), ["runAsNonRoot != true", "seccompProfile"]);
}

#[test]
fn ways_to_the_host_are_closed() {
    let context = json!({"privileged": true, "appArmorProfile": {"type": "Unconfined"}, "seLinuxOptions": {"type": "spc_t", "user": "u"},
        "windowsOptions": {"hostProcess": true}});
    let container = json!({"name": "c", "securityContext": context, "ports": [{"hostPort": 80}]});
    let spec = json!({"hostNetwork": true, "volumes": [{"name": "v", "hostPath": {"path": "/"}}], "containers": [container]});
    let details: Vec<String> =
        violations(&json!({"spec": spec}), BASELINE).into_iter().map(|violation| violation.detail).collect();
    assert_eq!(
        details,
        [
            "container \"c\" must not set AppArmor profile type to \"Unconfined\"",
            "hostNetwork=true",
            "volume \"v\"",
            "container \"c\" uses hostPort 80",
            "container \"c\" must not set securityContext.privileged=true",
            "container \"c\" set forbidden securityContext.seLinuxOptions: type \"spc_t\"; user may not be set",
            "container \"c\" must not set securityContext.windowsOptions.hostProcess=true",
        ]
    );
}

#[test]
fn an_annotation_cannot_switch_app_armor_off() {
    let with =
        |profile: &str| json!({"metadata": {"annotations": {"container.apparmor.security.beta.kubernetes.io/c": profile}}});
    assert_eq!(violations(&with("unconfined"), BASELINE)[0].reason, "forbidden AppArmor profile");
    assert_eq!(violations(&with("localhost/own"), BASELINE), []);
}

#[test]
fn a_version_has_the_rules_of_its_release() {
    let at = |standard: Standard, minor| Standard { minor: Some(minor), ..standard };
    let hook = json!({"containers": [{"lifecycle": {"preStop": {"httpGet": {"host": "example.com"}}}}]});
    assert_eq!([reasons(&hook, at(BASELINE, 33)), reasons(&hook, at(BASELINE, 34))], [vec![], vec!["probe or lifecycle host"]]);
    let sysctl = json!({"securityContext": {"sysctls": [{"name": "net.ipv4.tcp_rmem"}]}});
    assert_eq!([reasons(&sysctl, at(BASELINE, 31)), reasons(&sysctl, at(BASELINE, 32))], [vec!["forbidden sysctls"], vec![]]);
    let plain = json!({"containers": [{"name": "c"}]});
    assert_eq!(reasons(&plain, at(RESTRICTED, 18)), ["allowPrivilegeEscalation != false", "runAsNonRoot != true"]);
    let windows = json!({"os": {"name": "windows"}, "containers": [{"name": "c"}]});
    assert_eq!(reasons(&windows, RESTRICTED), ["runAsNonRoot != true"]);
}

#[test]
fn containers_that_probe_a_host_are_listed_by_name() {
    let probing = |name: &str| json!({"name": name, "livenessProbe": {"tcpSocket": {"host": "example.com"}}});
    let pod = json!({"spec": {"containers": [probing("web"), probing("log")]}});
    assert_eq!(violations(&pod, BASELINE)[0].detail, "containers \"log\", \"web\" use probe or lifecycle host \"example.com\"");
}
