//! What a pod's status may say, and how it may change.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::security;
use crate::cursor::{At, find, items_mut, list, one_of_all, set_default_number, text};
use crate::field::FieldError;
use crate::validate::text::{ip_problems, label_problems, qualified_name_problems, subdomain_problems};
use crate::validate::{each, needed, one_of, unchanged};

type Findings = Vec<FieldError>;

/// The addresses of a pod begin with its address, and what somebody has seen of it is not unseen by being left out.
pub fn prepare(pod: &mut Value, old: &Value) {
    let Some(status) = pod.get_mut("status").filter(|status| status.is_object()) else { return };
    one_of_all(status, "podIP", "podIPs", |ip| json!({ "ip": ip }));
    keep_generation(status, find(old, "status"));
    let mut before: Vec<&Value> = list(old, "status.conditions").iter().collect();
    for condition in items_mut(status, "conditions") {
        // Of several conditions of one type, each belongs to the one in its place.
        if let Some(at) = before.iter().position(|old| text(old, "type") == text(condition, "type")) {
            keep_generation(condition, before.remove(at));
        }
    }
}

fn keep_generation(holder: &mut Value, old: &Value) {
    let seen = find(old, "observedGeneration").as_i64().unwrap_or(0);
    if seen != 0 {
        set_default_number(holder, "observedGeneration", seen);
    }
}

/// What is wrong with a changed status.
pub fn validate(findings: &mut Findings, new: &Value, old: &Value) {
    let (at, before) = (At::root(new).get("status"), At::root(old).get("status"));
    conditions(findings, &at);
    nominated(findings, new, old);
    generation(findings, &at);
    if !before.get("qosClass").is_empty() {
        unchanged(findings, &at.get("qosClass"), &before.get("qosClass"));
    }
    addresses(findings, &at.get("podIPs"), list(before.value, "podIPs"));
    let (host, hosts) = (at.get("hostIP"), at.get("hostIPs"));
    if let Some(first) = hosts.items().next().map(|first| first.get("ip")).filter(|first| first.str() != host.str()) {
        findings.push(first.invalid("must be equal to `hostIP`"));
    }
    addresses(findings, &hosts, list(before.value, "hostIPs"));
    for (statuses, containers) in
        [("containerStatuses", "spec.containers"), ("initContainerStatuses", "spec.initContainers")]
    {
        let (now, containers) = (at.get(statuses), list(new, containers));
        restarts(findings, &now, list(before.value, statuses), |name, failed| {
            let own = containers.iter().find(|container| text(container, "name") == name);
            own.is_some_and(|container| may_restart(container, new, failed)) || restarts_all(new)
        });
        devices(findings, &now, containers);
    }
    let ephemeral = at.get("ephemeralContainerStatuses");
    restarts(findings, &ephemeral, list(before.value, "ephemeralContainerStatuses"), |_, _| false);
    for statuses in ["containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"] {
        users(findings, &at.get(statuses), text(new, "spec.os.name") == "windows");
    }
    for status in ephemeral.items() {
        if !list(status.value, "allocatedResourcesStatus").is_empty() {
            findings.push(status.get("allocatedResourcesStatus").forbidden("must not be specified in container status"));
        }
    }
    claims(findings, &at.get("resourceClaimStatuses"), new);
    extended_claim(findings, &at.get("extendedResourceClaimStatus"), new);
}

/// Conditions have a name. This runs with every report of a node: those that all pods have need no further look.
fn conditions(findings: &mut Findings, status: &At<'_>) {
    for (index, condition) in list(status.value, "conditions").iter().enumerate() {
        let path = |field: &str| format!("{}.conditions[{index}].{field}", status.path);
        let name = text(condition, "type");
        if !matches!(name, "PodScheduled" | "Ready" | "Initialized" | "ContainersReady" | "PodReadyToStartContainers") {
            findings.extend(qualified_name_problems(name).iter().map(|problem| FieldError::invalid(path("Type"), name, problem)));
        }
        if find(condition, "observedGeneration").as_i64().is_some_and(|number| number < 0) {
            generation(findings, &At::new(format!("{}.conditions[{index}]", status.path), condition));
        }
    }
}

fn generation(findings: &mut Findings, holder: &At<'_>) {
    if find(holder.value, "observedGeneration").as_i64().is_some_and(|number| number < 0) {
        findings.push(holder.get("observedGeneration").invalid("must be a non-negative integer"));
    }
}

/// A node is promised to pods that have none.
fn nominated(findings: &mut Findings, new: &Value, old: &Value) {
    const FIELD: &str = "status.nominatedNodeName";
    let name = text(new, FIELD);
    if name.is_empty() || name == text(old, FIELD) {
        return;
    }
    findings.extend(subdomain_problems(name).iter().map(|problem| FieldError::invalid(FIELD, name, problem)));
    if !text(old, "spec.nodeName").is_empty() {
        findings.push(FieldError::forbidden(FIELD, "may not be set on pods that are already bound to a node"));
    }
}

/// At most one address of each family. One that was there before may stay, whatever it is.
fn addresses(findings: &mut Findings, at: &At<'_>, before: &[Value]) {
    for item in at.items().filter(|item| !before.contains(item.value)) {
        let ip = text(item.value, "ip");
        findings.extend(ip_problems(ip).iter().map(|problem| FieldError::invalid(item.path.clone(), ip, problem)));
    }
    let is_v6 = |index: usize| at.value.get(index).is_some_and(|item| text(item, "ip").contains(':'));
    if at.len() > 2 || at.len() == 2 && is_v6(0) == is_v6(1) {
        findings.push(at.invalid("may specify no more than one IP for each IP family"));
    }
}

/// How the devices of containers are.
fn devices(findings: &mut Findings, statuses: &At<'_>, containers: &[Value]) {
    for status in statuses.items().filter(|status| !list(status.value, "allocatedResourcesStatus").is_empty()) {
        let container = containers.iter().find(|container| text(container, "name") == status.get("name").str());
        for resource in status.get("allocatedResourcesStatus").items() {
            let name = resource.get("name");
            if container.is_some_and(|container| !asks_for(container, name.str())) {
                findings.push(name.invalid(if name.str().starts_with("claim:") {
                    "must match one of the container's resource claims in a format 'claim:<claimName>/<request>' or 'claim:<claimName>' if \
                     request is empty"
                } else {
                    "must match one of the container's resource requests"
                }));
            }
            let mut seen = BTreeSet::new();
            for device in resource.get("resources").items() {
                one_of(findings, &device.get("health"), &["Healthy", "Unhealthy", "Unknown"]);
                let message = device.get("message");
                if message.is_set() && message.is_empty() {
                    findings.push(message.required("must be non-empty if specified"));
                } else if message.str().len() > 1024 {
                    findings.push(FieldError::too_long(message.path, 1024));
                }
                if !seen.insert(device.get("resourceID").str()) {
                    findings.push(device.get("resourceID").duplicate());
                }
            }
        }
    }
}

/// Whether a container asks for a resource, or for a claim that is written `claim:NAME` or `claim:NAME/REQUEST`.
fn asks_for(container: &Value, resource: &str) -> bool {
    let Some(wanted) = resource.strip_prefix("claim:") else {
        return find(container, "resources.requests").get(resource).is_some();
    };
    let (name, request) = wanted.split_once('/').unwrap_or((wanted, ""));
    list(container, "resources.claims").iter().any(|claim| text(claim, "name") == name && text(claim, "request") == request)
}

/// Which claims were made for the pod.
fn claims(findings: &mut Findings, at: &At<'_>, pod: &Value) {
    let mut seen = BTreeSet::new();
    for status in at.items() {
        let (name, claim) = (status.get("name"), status.get("resourceClaimName"));
        if !list(pod, "spec.resourceClaims").iter().any(|known| text(known, "name") == name.str()) {
            findings.push(name.invalid("must match the name of an entry in `spec.resourceClaims`"));
        }
        if !seen.insert(name.str()) {
            findings.push(name.duplicate());
        }
        if claim.is_set() {
            each(findings, &claim, &subdomain_problems(claim.str()));
        }
    }
}

/// The claim that was made for devices that containers ask for as for CPU.
fn extended_claim(findings: &mut Findings, at: &At<'_>, pod: &Value) {
    if !at.is_set() {
        return;
    }
    let mappings = at.get("requestMappings");
    if mappings.len() == 0 {
        findings.push(mappings.required("at least one request mapping is required"));
    }
    let mut seen = BTreeSet::new();
    for mapping in mappings.items() {
        let (name, resource) = (mapping.get("containerName"), mapping.get("resourceName"));
        let all = || list(pod, "spec.containers").iter().chain(list(pod, "spec.initContainers"));
        match all().find(|container| text(container, "name") == name.str()) {
            None => findings.push(name.invalid("must match the name of an entry in spec.initContainers.name or spec.containers.name")),
            Some(container) if find(container, "resources.requests").get(resource.str()).is_none() => findings.push(resource.invalid(
                "must match the extended resource name of an entry in spec.initContainers.resources.requests or \
                 spec.containers.resources.requests",
            )),
            Some(_) => {}
        }
        // Its path has no index.
        let request = At::new(at.sub("requestName"), mapping.get("requestName").value);
        each(findings, &request, &label_problems(request.str()));
        if !seen.insert([name.str(), resource.str(), request.str()]) {
            findings.extend([name, resource, mapping.get("requestName")].map(|at| at.duplicate()));
        }
    }
    let claim = at.get("resourceClaimName");
    if needed(findings, &claim) {
        each(findings, &claim, &subdomain_problems(claim.str()));
    }
}

/// As whom containers run.
fn users(findings: &mut Findings, statuses: &At<'_>, windows: bool) {
    for status in statuses.items().filter(|status| !find(status.value, "user.linux").is_null()) {
        let user = status.at("user.linux");
        if windows {
            findings.push(user.forbidden("cannot be set for a windows pod"));
            continue;
        }
        security::id(findings, &user.get("uid"));
        security::id(findings, &user.get("gid"));
        for group in user.get("supplementalGroups").items() {
            security::id(findings, &group);
        }
    }
}

/// Whether a container that ended so may run again. Rules of its own may say so for any exit code.
fn may_restart(container: &Value, pod: &Value, failed: bool) -> bool {
    let policy = match text(container, "restartPolicy") {
        "" => text(pod, "spec.restartPolicy"),
        own => own,
    };
    let by_policy = match policy {
        "Never" => false,
        "OnFailure" => failed,
        _ => true,
    };
    by_policy || !list(container, "restartPolicyRules").is_empty()
}

/// Whether an exit of one container may have all of them start over.
fn restarts_all(pod: &Value) -> bool {
    let containers = list(pod, "spec.containers").iter().chain(list(pod, "spec.initContainers"));
    let mut rules = containers.flat_map(|container| list(container, "restartPolicyRules"));
    rules.any(|rule| text(rule, "action") == "RestartAllContainers")
}

/// A container that has ended for good may not run again. `may_run`: whether one of this name may, which has failed or not.
fn restarts(findings: &mut Findings, new: &At<'_>, old: &[Value], may_run: impl Fn(&str, bool) -> bool) {
    let statuses = new.value.as_array().map_or(&[][..], Vec::as_slice);
    for (index, before) in old.iter().enumerate() {
        let (name, ended) = (text(before, "name"), find(before, "state.terminated"));
        let runs = |status: &Value| text(status, "name") == name && find(status, "state.terminated").is_null();
        let failed = || find(ended, "exitCode").as_i64().unwrap_or(0) != 0;
        if !ended.is_null() && statuses.iter().any(runs) && !may_run(name, failed()) {
            let path = format!("{}[{index}].state", new.path);
            findings.push(FieldError::forbidden(path, "may not be transitioned to non-terminated state"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(spec: Value, mut status: Value) -> Vec<String> {
        status["qosClass"] = "Burstable".into();
        let old = json!({"spec": spec, "status": {"qosClass": "Burstable"}});
        let mut new = json!({"spec": spec, "status": status});
        prepare(&mut new, &old);
        let mut findings = Vec::new();
        validate(&mut findings, &new, &old);
        findings.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn statuses_in_kubernetes_words() {
        let spec = json!({"resourceClaims": [{"name": "gpu"}], "containers": [
            {"name": "c", "resources": {"requests": {"example.com/gpu": "1"}, "claims": [{"name": "gpu", "request": "one"}]}}]});
        let device = |name: &str, health: &str| json!({"containerStatuses": [{"name": "c", "allocatedResourcesStatus": [
            {"name": name, "resources": [{"resourceID": "1", "health": health}]}]}]});
        let devices = "status.containerStatuses[0].allocatedResourcesStatus[0]";
        for (status, expected) in [
            (json!({"conditions": [{"type": "Ready"}, {"type": "example.com/x"}], "podIP": "10.0.0.1", "hostIP": "10.1.1.1", "hostIPs": [{"ip": "10.1.1.1"}]}), ""),
            (json!({"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.2"}]}), ""),
            (device("claim:gpu/one", "Healthy"), ""),
            (device("example.com/gpu", "Unknown"), ""),
            (json!({"podIP": "x"}), "status.podIPs[0]: Invalid value: \"x\": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"),
            (json!({"podIPs": [{"ip": "10.0.0.1"}, {"ip": "10.0.0.2"}]}),
                "status.podIPs: Invalid value: [{\"ip\":\"10.0.0.1\"},{\"ip\":\"10.0.0.2\"}]: may specify no more than one IP for each IP family"),
            (json!({"conditions": [{"type": "Ready", "observedGeneration": -1}]}),
                "status.conditions[0].observedGeneration: Invalid value: -1: must be a non-negative integer"),
            (device("example.com/gpu", "Fine"), &format!("{devices}.resources[0].health: Unsupported value: \"Fine\": supported values: \"Healthy\", \"Unhealthy\", \"Unknown\"")),
            (device("cpu", "Healthy"), &format!("{devices}.name: Invalid value: \"cpu\": must match one of the container's resource requests")),
            (json!({"observedGeneration": -1}), "status.observedGeneration: Invalid value: -1: must be a non-negative integer"),
            (json!({"initContainerStatuses": [{"user": {"linux": {"uid": 0, "gid": -3}}}]}),
                "status.initContainerStatuses[0].user.linux.gid: Invalid value: -3: must be between 0 and 2147483647, inclusive"),
            (json!({"resourceClaimStatuses": [{"name": "other"}]}),
                "status.resourceClaimStatuses[0].name: Invalid value: \"other\": must match the name of an entry in `spec.resourceClaims`"),
            (json!({"extendedResourceClaimStatus": {"resourceClaimName": "x"}}),
                "status.extendedResourceClaimStatus.requestMappings: Required value: at least one request mapping is required"),
        ] {
            assert_eq!(said(spec.clone(), status.clone()).join(" "), expected, "{status}");
        }
    }

    #[test]
    fn what_was_seen_stays_seen() {
        let status = |generations: [i64; 2], own: i64| {
            let conditions = generations.map(|seen| json!({"type": "Ready", "observedGeneration": seen}));
            json!({"status": {"observedGeneration": own, "conditions": conditions}})
        };
        let mut new = json!({"status": {"conditions": [{"type": "Ready"}, {"type": "Ready", "observedGeneration": 9}, {"type": "New"}]}});
        prepare(&mut new, &status([3, 4], 5));
        let seen: Vec<&Value> = list(&new, "status.conditions").iter().map(|condition| find(condition, "observedGeneration")).collect();
        assert_eq!((&new["status"]["observedGeneration"], seen), (&json!(5), vec![&json!(3), &json!(9), &Value::Null]));
    }

    #[test]
    fn an_ephemeral_container_runs_once() {
        let pod = |state: Value| json!({"spec": {"restartPolicy": "Always"}, "status": {"ephemeralContainerStatuses": [{"name": "e", "state": state}]}});
        let mut findings = Vec::new();
        validate(&mut findings, &pod(json!({"running": {}})), &pod(json!({"terminated": {"exitCode": 1}})));
        assert_eq!(findings[0].to_string(), "status.ephemeralContainerStatuses[0].state: Forbidden: may not be transitioned to non-terminated state");
    }

    #[test]
    fn a_node_is_promised_once() {
        let promised = json!({"nominatedNodeName": "n1"});
        assert_eq!(said(json!({}), promised.clone()), Vec::<String>::new());
        let bound = said(json!({"nodeName": "n2"}), promised);
        assert_eq!(bound, ["status.nominatedNodeName: Forbidden: may not be set on pods that are already bound to a node"]);
    }

    #[test]
    fn what_has_ended_for_good_stays_so() {
        let ruled = |name: &str, action: &str| json!({"name": name, "restartPolicy": "Never", "restartPolicyRules": [{"action": action}]});
        let plain = json!({"name": "c"});
        for (policy, code, containers, expected) in [
            ("Always", 0, json!([plain]), 0),
            ("OnFailure", 1, json!([plain]), 0),
            ("OnFailure", 0, json!([plain]), 1),
            ("Never", 1, json!([plain]), 1),
            ("Never", 1, json!([{"name": "c", "restartPolicy": "Always"}]), 0),
            ("Never", 1, json!([ruled("c", "Restart")]), 0),
            ("Never", 1, json!([plain, ruled("other", "Restart")]), 1),
            ("Never", 1, json!([plain, ruled("other", "RestartAllContainers")]), 0),
            ("Always", 0, json!([{"name": "other"}]), 1),
        ] {
            let pod = |state: Value| {
                json!({"spec": {"restartPolicy": policy, "containers": containers}, "status": {"containerStatuses": [{"name": "c", "state": state}]}})
            };
            let (old, new) = (pod(json!({"terminated": {"exitCode": code}})), pod(json!({"running": {}})));
            let mut findings = Vec::new();
            validate(&mut findings, &new, &old);
            assert_eq!(findings.len(), expected, "{policy} {code} {containers}");
        }
    }
}
