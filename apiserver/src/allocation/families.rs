//! Defaults and checks a Service's `ipFamilyPolicy` and `ipFamilies` against what the cluster has. Pure.
//!
//! Written after `initIPFamilyFields` of Kubernetes' service allocators. IPv4 is the primary family.

use balsa_api::cidr::Family;
use balsa_api::cursor::{At, find, list, text};
use balsa_api::field::FieldError;
use balsa_api::kinds::service::{rules, shape};
use serde_json::{Value, json};

const SPEC_POLICY: &str = "spec.ipFamilyPolicy";

/// Sets what is left of ipFamilyPolicy and ipFamilies, and refuses what this cluster cannot give.
pub fn fill(new: &mut Value, old: Option<&Value>, dual_stack: bool) -> Vec<FieldError> {
    if !shape::needs_address(new) || !find(new, "spec").is_object() || old.is_some_and(|old| prefers_the_same(new, old)) {
        return Vec::new();
    }
    let bare = shape::is_headless(new) && list_is_empty(find(new, "spec.selector"));
    if text(new, SPEC_POLICY).is_empty() {
        let former = old.map(|old| text(old, SPEC_POLICY)).filter(|former| !former.is_empty());
        new["spec"]["ipFamilyPolicy"] = former.unwrap_or(if bare { "RequireDualStack" } else { "SingleStack" }).into();
    }
    let mut findings = rules::families(new);
    if !findings.is_empty() {
        return findings;
    }
    let single = text(new, SPEC_POLICY) == "SingleStack";
    if single {
        shrink(new, old);
        findings.extend(too_many(new));
    } else if let Some(old) = old {
        findings.extend(too_few(new, old));
    }
    findings.extend(infer(new, dual_stack));
    // Endpoints of any family may be listed behind a name without a selector.
    if findings.is_empty() && !bare && !dual_stack {
        findings = needs_dual_stack(new);
    }
    if findings.is_empty() {
        let names = list(new, "spec.ipFamilies");
        let both = names.len() == 2 || (!single && (bare || dual_stack));
        let order = if names.first().is_some_and(|first| first == "IPv6") { ["IPv6", "IPv4"] } else { ["IPv4", "IPv6"] };
        new["spec"]["ipFamilies"] = json!(order[..if both { 2 } else { 1 }]);
    }
    findings
}

/// A Service that only prefers dual-stack keeps its addresses when the cluster's families change.
fn prefers_the_same(new: &Value, old: &Value) -> bool {
    let same = |path: &str| find(new, path) == find(old, path);
    text(new, SPEC_POLICY) == "PreferDualStack"
        && [SPEC_POLICY, "spec.type", "spec.clusterIPs", "spec.ipFamilies"].into_iter().all(same)
}

/// Adds the families of the addresses that are given.
fn infer(service: &mut Value, dual_stack: bool) -> Vec<FieldError> {
    let (mut names, mut findings) = (list(service, "spec.ipFamilies").to_vec(), Vec::new());
    for (index, address) in shape::addresses(service).into_iter().enumerate().skip(names.len()) {
        match address.parse().map(Family::of) {
            Ok(Family::V6) if !dual_stack => {
                let all = find(service, "spec.clusterIPs").clone();
                findings.push(FieldError::invalid(
                    format!("spec.clusterIPs[{index}]"),
                    all,
                    "IPv6 is not configured on this cluster",
                ));
            }
            Ok(family) => names.push(family.name().into()),
            Err(_) => {}
        }
    }
    if !names.is_empty() {
        service["spec"]["ipFamilies"] = names.into();
    }
    findings
}

fn needs_dual_stack(service: &Value) -> Vec<FieldError> {
    let mut findings = Vec::new();
    let policy = text(service, SPEC_POLICY);
    if policy == "RequireDualStack" {
        findings.push(FieldError::invalid(SPEC_POLICY, policy, "this cluster is not configured for dual-stack services"));
    }
    for family in At::root(service).at("spec.ipFamilies").items().filter(|family| family.str() != "IPv4") {
        findings.push(family.invalid("not configured on this cluster"));
    }
    findings
}

fn too_few(new: &Value, old: &Value) -> Vec<FieldError> {
    let lists = [("spec.clusterIPs", "cluster IP"), ("spec.ipFamilies", "IP family")].into_iter();
    let reduced = lists.filter(|(path, _)| (1..list(old, path).len()).contains(&list(new, path).len()));
    let details = reduced.map(|(_, what)| format!("must be 'SingleStack' to release the secondary {what}"));
    details.map(|detail| FieldError::invalid(SPEC_POLICY, text(new, SPEC_POLICY), &detail)).collect()
}

fn list_is_empty(value: &Value) -> bool {
    value.as_object().is_none_or(serde_json::Map::is_empty)
}

/// Back to one family: the second address and family go, if they are what was there.
fn shrink(new: &mut Value, old: Option<&Value>) {
    let Some(old) = old else { return };
    for member in ["clusterIPs", "ipFamilies"] {
        let path = format!("spec.{member}");
        let kept = list(new, &path);
        if kept.len() > 1 && kept == list(old, &path) {
            new["spec"][member] = json!([kept[0]]);
        }
    }
}

fn too_many(service: &Value) -> Vec<FieldError> {
    let mut findings = Vec::new();
    let mut about = |what: &str| {
        let detail = format!("must be 'RequireDualStack' or 'PreferDualStack' when multiple {what} are specified");
        findings.push(FieldError::invalid(SPEC_POLICY, text(service, SPEC_POLICY), &detail));
    };
    if shape::addresses(service).len() == 2 {
        about("cluster IPs");
    }
    if list(service, "spec.ipFamilies").len() == 2 {
        about("IP families");
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(spec: Value) -> Value {
        json!({ "spec": spec })
    }

    fn texts(findings: &[FieldError]) -> Vec<String> {
        findings.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn families_of_a_single_stack_cluster() {
        let filled = |spec: Value| {
            let mut service = service(spec);
            let findings = fill(&mut service, None, false);
            assert!(findings.is_empty(), "{findings:?}");
            (text(&service, "spec.ipFamilyPolicy").to_owned(), service["spec"]["ipFamilies"].clone())
        };
        assert_eq!(filled(json!({"type": "ClusterIP"})), ("SingleStack".into(), json!(["IPv4"])));
        assert_eq!(
            filled(json!({"type": "ClusterIP", "ipFamilyPolicy": "PreferDualStack"})),
            ("PreferDualStack".into(), json!(["IPv4"]))
        );
        let headless = json!({"type": "ClusterIP", "clusterIP": "None", "clusterIPs": ["None"]});
        assert_eq!(filled(headless.clone()), ("RequireDualStack".into(), json!(["IPv4", "IPv6"])));
        let mut selecting = headless;
        selecting["selector"] = json!({"a": "b"});
        assert_eq!(filled(selecting), ("SingleStack".into(), json!(["IPv4"])));
        let refused = |spec: Value| texts(&fill(&mut service(spec), None, false));
        assert_eq!(
            refused(json!({"type": "ClusterIP", "ipFamilyPolicy": "RequireDualStack"})),
            ["spec.ipFamilyPolicy: Invalid value: \"RequireDualStack\": this cluster is not configured for dual-stack services"]
        );
        assert_eq!(
            refused(json!({"type": "ClusterIP", "ipFamilies": ["IPv6"]})),
            ["spec.ipFamilies[0]: Invalid value: \"IPv6\": not configured on this cluster"]
        );
        assert_eq!(
            refused(json!({"type": "ClusterIP", "clusterIP": "fd00::1", "clusterIPs": ["fd00::1"]})),
            ["spec.clusterIPs[0]: Invalid value: [\"fd00::1\"]: IPv6 is not configured on this cluster"]
        );
        let mut external = service(json!({"type": "ExternalName"}));
        assert!(fill(&mut external, None, false).is_empty() && external["spec"].get("ipFamilies").is_none());
    }

    #[test]
    fn families_of_a_dual_stack_cluster() {
        for (spec, expected) in [
            (json!({}), json!(["IPv4"])),
            (json!({"ipFamilies": ["IPv6"]}), json!(["IPv6"])),
            (json!({"clusterIP": "fd00::1", "clusterIPs": ["fd00::1"]}), json!(["IPv6"])),
            (json!({"ipFamilyPolicy": "PreferDualStack"}), json!(["IPv4", "IPv6"])),
            (json!({"ipFamilyPolicy": "RequireDualStack", "ipFamilies": ["IPv6"]}), json!(["IPv6", "IPv4"])),
        ] {
            let mut service = service(spec);
            assert!(fill(&mut service, None, true).is_empty());
            assert_eq!(service["spec"]["ipFamilies"], expected, "{service}");
        }
    }

    #[test]
    fn a_preference_changes_nothing_when_the_cluster_becomes_dual_stack() {
        let old = service(
            json!({"ipFamilyPolicy": "PreferDualStack", "ipFamilies": ["IPv4"], "clusterIP": "10.0.0.1", "clusterIPs": ["10.0.0.1"]}),
        );
        let mut new = old.clone();
        assert!(fill(&mut new, Some(&old), true).is_empty());
        assert_eq!(new, old);
    }
}
