//! What is allowed in a pod, or in a template of one, but probably a mistake: told to the writer as warnings.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::cursor::At;
use crate::quantity::Quantity;
use crate::validate::text::{label_problems, label_value_problems};

type Warnings = Vec<String>;

/// Labels of nodes that have another name by now: the old one, since when, the new one.
const RENAMED_LABELS: [(&str, &str, &str); 5] = [
    ("beta.kubernetes.io/arch", "v1.14", "kubernetes.io/arch"),
    ("beta.kubernetes.io/os", "v1.14", "kubernetes.io/os"),
    ("failure-domain.beta.kubernetes.io/region", "v1.17", "topology.kubernetes.io/region"),
    ("failure-domain.beta.kubernetes.io/zone", "v1.17", "topology.kubernetes.io/zone"),
    ("beta.kubernetes.io/instance-type", "v1.17", "node.kubernetes.io/instance-type"),
];

/// Other labels that nobody should use any more.
const OLD_LABELS: [(&str, &str); 3] = [
    ("app.kubernetes.io/created-by", "deprecated since v1.9"),
    ("scheduler.alpha.kubernetes.io/preferAvoidPods", "deprecated since v1.22; use Taints and Tolerations instead"),
    ("node-role.kubernetes.io/master", "use \"node-role.kubernetes.io/control-plane\" instead"),
];

/// What there is to say of a node's label that nobody should use any more.
pub fn old_label(key: &str) -> Option<String> {
    let renamed = RENAMED_LABELS.iter().find(|(old, ..)| *old == key);
    let renamed = renamed.map(|(_, since, new)| format!("deprecated since {since}; use \"{new}\" instead"));
    renamed.or_else(|| OLD_LABELS.iter().find(|(old, _)| *old == key).map(|(_, message)| (*message).to_owned()))
}

/// Whether the first label of nodes is the new name of the second.
pub fn is_new_name(new: &str, old: &str) -> bool {
    RENAMED_LABELS.iter().any(|(before, _, now)| (*before, *now) == (old, new))
}

const OLD_ANNOTATIONS: [(&str, &str); 3] = [
    ("scheduler.alpha.kubernetes.io/critical-pod", "non-functional in v1.16+; use the \"priorityClassName\" field instead"),
    ("security.alpha.kubernetes.io/sysctls", "non-functional in v1.11+; use the \"sysctls\" field instead"),
    ("security.alpha.kubernetes.io/unsafe-sysctls", "non-functional in v1.11+; use the \"sysctls\" field instead"),
];

/// Sources of volumes that nothing mounts any more, with the name that the warning uses.
pub const OLD_SOURCES: [(&str, &str, &str); 9] = [
    ("photonPersistentDisk", "photonPersistentDisk", "deprecated in v1.11, non-functional in v1.16+"),
    ("gitRepo", "gitRepo", "deprecated in v1.11, and disabled by default in v1.33+"),
    ("scaleIO", "scaleIO", "deprecated in v1.16, non-functional in v1.22+"),
    ("flocker", "flocker", "deprecated in v1.22, non-functional in v1.25+"),
    ("storageos", "storageOS", "deprecated in v1.22, non-functional in v1.25+"),
    ("quobyte", "quobyte", "deprecated in v1.22, non-functional in v1.25+"),
    ("glusterfs", "glusterfs", "deprecated in v1.25, non-functional in v1.26+"),
    ("cephfs", "cephfs", "deprecated in v1.28, non-functional in v1.31+"),
    ("rbd", "rbd", "deprecated in v1.28, non-functional in v1.31+"),
];

/// Names that become hostnames should be labels. `what`: how the name is used.
pub fn name(object: &At<'_>, what: &str) -> Warnings {
    let problems = label_problems(object.at("metadata.name").str());
    let said = || format!(
        "metadata.name: this is used in {what}, which can result in surprising behavior; a DNS label is recommended: [{}]",
        problems.join(" ")
    );
    if problems.is_empty() { Vec::new() } else { vec![said()] }
}

/// Everything about a pod or a template: `pod` has `metadata` and `spec`.
pub fn template(pod: &At<'_>) -> Warnings {
    let spec = pod.get("spec");
    let mut out = Vec::new();
    placement(&mut out, &spec);
    let annotations = pod.at("metadata.annotations");
    for (key, message) in OLD_ANNOTATIONS {
        if annotations.has(key) {
            out.push(format!("{}: {message}", annotations.key(key)));
        }
    }
    for volume in spec.get("volumes").items() {
        for (name, shown, message) in OLD_SOURCES {
            if volume.has(name) {
                out.push(format!("{}: {message}", volume.sub(shown)));
            }
        }
        if volume.has("ephemeral") {
            out.extend(claim_spec(&volume.at("ephemeral.volumeClaimTemplate.spec")));
        }
    }
    spec.get("volumes").items().for_each(|volume| overlapping_paths(&mut out, &volume));
    lists(&mut out, &spec);
    fractions(&mut out, &spec.get("overhead"), &["memory", "ephemeral-storage"]);
    let containers = ["initContainers", "containers", "ephemeralContainers"].map(|name| spec.get(name));
    for container in containers.iter().flat_map(At::items) {
        let sides = ["resources.limits", "resources.requests"].map(|side| container.at(side));
        for name in ["memory", "ephemeral-storage"] {
            sides.iter().for_each(|amounts| fractions(&mut out, amounts, &[name]));
        }
        variables(&mut out, &container);
    }
    ports(&mut out, &containers);
    selectors(&mut out, &spec.get("affinity"));
    let servers = spec.at("dnsConfig.nameservers");
    servers.items().for_each(|server| out.extend(address(&server)));
    spec.get("hostAliases").items().for_each(|alias| out.extend(address(&alias.get("ip"))));
    out
}

/// An address that is written in an unusual way.
pub fn address(at: &At<'_>) -> Option<String> {
    let (text, IpAddr::V6(address)) = (at.str(), at.str().parse().ok()?) else { return None };
    let canonical = address.to_string();
    if let Some(inner) = address.to_ipv4_mapped() {
        return Some(format!("{}: non-standard IP address {text:?} is invalid: use \"{inner}\"", at.path));
    }
    (canonical != text).then(|| format!("{}: IPv6 address {text:?} should be in RFC 5952 canonical format ({canonical:?})", at.path))
}

/// Amounts of bytes that are no whole number.
pub fn fractions(out: &mut Warnings, amounts: &At<'_>, names: &[&str]) {
    for name in names.iter().filter(|name| amounts.has(name)) {
        let text = amounts.get(name).str();
        if Quantity::lenient(text).nanos() % 1_000_000_000 != 0 {
            out.push(format!("{}: fractional byte value {text:?} is invalid, must be an integer", amounts.key(name)));
        }
    }
}

/// A claim's spec, of its own or as a template.
pub fn claim_spec(spec: &At<'_>) -> Warnings {
    let mut out = Vec::new();
    for side in ["requests", "limits"] {
        fractions(&mut out, &spec.at("resources").get(side), &["storage"]);
    }
    out
}

fn node_term(out: &mut Warnings, term: &At<'_>, preferred: bool) {
    for expression in term.get("matchExpressions").items() {
        let key = expression.get("key");
        out.extend(old_label(key.str()).map(|message| format!("{}: {} is {message}", key.path, key.str())));
        for value in expression.get("values").items().filter(|_| preferred) {
            for problem in label_value_problems(value.str()) {
                out.push(format!("{}: {} is invalid, {problem}", value.path, value.str()));
            }
        }
    }
}

/// Node selectors, of a pod or of a PersistentVolume.
pub fn required_terms(out: &mut Warnings, selector: &At<'_>) {
    selector.get("nodeSelectorTerms").items().for_each(|term| node_term(out, &term, false));
}

const NO_SELECTOR: &str = "a null labelSelector results in matching no pod";

fn placement(out: &mut Warnings, spec: &At<'_>) {
    for (key, entry) in spec.get("nodeSelector").entries() {
        out.extend(old_label(key).map(|message| format!("{}: {message}", entry.path)));
    }
    let node = spec.at("affinity.nodeAffinity");
    required_terms(out, &node.get("requiredDuringSchedulingIgnoredDuringExecution"));
    for term in node.get("preferredDuringSchedulingIgnoredDuringExecution").items() {
        node_term(out, &term.get("preference"), true);
    }
    for constraint in spec.get("topologySpreadConstraints").items() {
        let key = constraint.get("topologyKey");
        out.extend(old_label(key.str()).map(|message| format!("{}: {} is {message}", key.path, key.str())));
        if !constraint.has("labelSelector") {
            out.push(format!("{}: {NO_SELECTOR}", constraint.sub("labelSelector")));
        }
    }
}

fn selectors(out: &mut Warnings, affinity: &At<'_>) {
    for name in ["podAffinity", "podAntiAffinity"].into_iter().filter(|name| affinity.has(name)) {
        let at = affinity.get(name);
        let required = at.get("requiredDuringSchedulingIgnoredDuringExecution").items();
        let preferred = at.get("preferredDuringSchedulingIgnoredDuringExecution").items();
        for term in required.chain(preferred.map(|term| term.get("podAffinityTerm"))) {
            if !term.has("labelSelector") {
                out.push(format!("{}: {NO_SELECTOR}", term.sub("labelSelector")));
            }
        }
    }
}

fn lists(out: &mut Warnings, spec: &At<'_>) {
    for (list, field) in [("hostAliases", "ip"), ("imagePullSecrets", "name")] {
        let mut seen = BTreeSet::new();
        for at in spec.get(list).items().map(|item| item.get(field)) {
            if !seen.insert(at.str()) {
                out.push(format!("{}: duplicate {field} {:?}", at.path, at.str()));
            }
        }
    }
    for name in spec.get("imagePullSecrets").items().map(|secret| secret.get("name")).filter(At::is_empty) {
        out.push(format!("{}: invalid empty name \"\"", name.path));
    }
}

fn variables(out: &mut Warnings, container: &At<'_>) {
    let mut seen = BTreeSet::new();
    for variable in container.get("env").items() {
        let name = variable.get("name").str();
        if seen.insert(name) {
            continue;
        }
        let value = variable.get("value").str();
        // What builds on the value before it means to stand twice.
        let before = format!("$({name})");
        let builds_on = !variable.has("valueFrom") && value != before && value.contains(&before);
        if !builds_on {
            out.push(format!("{}: hides previous definition of {name:?}, which may be dropped when using apply", variable.path));
        }
    }
}

fn ports(out: &mut Warnings, containers: &[At<'_>]) {
    let all = || containers.iter().flat_map(At::items).flat_map(|container| container.get("ports").items());
    let host = |port: &At<'_>| (port.get("hostIP").str().to_owned(), port.get("hostPort").int().unwrap_or(0));
    let mut known: BTreeMap<(i64, &str), Vec<At<'_>>> = BTreeMap::new();
    for port in all() {
        let (number, protocol) = (port.get("containerPort").int().unwrap_or(0), port.get("protocol").str());
        let (address, host_port) = host(&port);
        if !address.is_empty() && host_port == 0 {
            let name = port.get("name").str();
            out.push(format!(
                "{}: hostIP set without hostPort: {{Name:{name} HostPort:0 ContainerPort:{number} Protocol:{protocol} HostIP:{address}}}",
                port.path
            ));
        }
        let others = known.entry((number, protocol)).or_default();
        for other in &*others {
            let (other_address, other_port) = host(other);
            let how = if (&address, host_port) == (&other_address, other_port) {
                "duplicate"
            } else if host_port == 0 || other_port == 0 {
                "overlapping"
            } else if host_port == other_port && address.is_empty() != other_address.is_empty() {
                "dangerously ambiguous"
            } else {
                continue;
            };
            out.push(format!("{}: {how} port definition with {}", port.path, other.path));
        }
        others.push(port);
    }
    let mut names: BTreeMap<&str, String> = BTreeMap::new();
    for port in all().filter(|port| !port.get("name").is_empty()) {
        let name = port.get("name").str();
        match names.get(name) {
            Some(first) => out.push(format!(
                "{}: duplicate port name {name:?} with {first}, services and probes that select ports by name will use {first}",
                port.path
            )),
            None => {
                names.insert(name, port.path.clone());
            }
        }
    }
}

/// Files of a volume that would lie at one place, or one within the other.
fn overlapping_paths(out: &mut Warnings, volume: &At<'_>) {
    let name = volume.get("name").str();
    let files = |source: &At<'_>, of: &str| -> Vec<(String, String)> {
        source.get("items").items().map(|item| (item.get("path").str().to_owned(), of.to_owned())).collect()
    };
    for (source, what) in [("configMap", "ConfigMap"), ("secret", "Secret"), ("downwardAPI", "DownwardAPI")] {
        if !volume.has(source) {
            continue;
        }
        let at = volume.get(source);
        let named = match source {
            "downwardAPI" => what.to_owned(),
            "secret" => format!("{what} {:?}", at.get("secretName").str()),
            _ => format!("{what} {:?}", at.get("name").str()),
        };
        overlaps(out, name, &named, files(&at, ""));
    }
    let mut all = Vec::new();
    for source in volume.at("projected.sources").items() {
        for (field, what) in [("configMap", "ConfigMap"), ("secret", "Secret")].into_iter().filter(|(field, _)| source.has(field)) {
            let at = source.get(field);
            all.extend(files(&at, &format!("{what} {:?}", at.get("name").str())));
        }
        all.extend(files(&source.get("downwardAPI"), "DownwardAPI"));
        let token = source.get("serviceAccountToken");
        if token.is_set() {
            all.push((token.get("path").str().to_owned(), "ServiceAccountToken".to_owned()));
        }
        if source.len() == 0 {
            out.push(format!("volume {name:?} (Projected) has no sources provided"));
        }
    }
    overlaps(out, name, "Projected", all);
}

fn overlaps(out: &mut Warnings, volume: &str, what: &str, files: Vec<(String, String)>) {
    let shown = |(path, of): &(String, String)| if of.is_empty() { format!("{path:?}") } else { format!("{path:?} ({of})") };
    let mut known: Vec<(String, String)> = Vec::new();
    for (path, of) in files {
        let file = (path.trim_end_matches('/').to_owned(), of);
        let inside = |outer: &str, inner: &str| inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        for other in known.iter().filter(|other| !file.0.is_empty() && !other.0.is_empty()) {
            if inside(&file.0, &other.0) || inside(&other.0, &file.0) {
                out.push(format!("volume {volume:?} ({what}): overlapping paths: {} with {}", shown(&file), shown(other)));
            }
        }
        known.push(file);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn said(spec: Value) -> Vec<String> {
        template(&At::root(&json!({ "spec": spec })))
    }

    #[test]
    fn variables_that_hide_others() {
        let env = |value: &str| json!({"containers": [{"env": [{"name": "A", "value": "x"}, {"name": "A", "value": value}]}]});
        let hidden = "spec.containers[0].env[1]: hides previous definition of \"A\", which may be dropped when using apply";
        assert_eq!(said(env("y")), [hidden]);
        assert_eq!(said(env("$(A)")), [hidden]);
        assert!(said(env("$(A):/more")).is_empty(), "it builds on the first");
    }

    #[test]
    fn ports_that_meet() {
        let ports = |ports: Value| said(json!({"containers": [{ "ports": ports }]}));
        let port = |more: Value| {
            let mut port = json!({"containerPort": 80, "protocol": "TCP"});
            port.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            port
        };
        let second = "spec.containers[0].ports[1]";
        assert_eq!(ports(json!([port(json!({})), port(json!({}))])), [format!("{second}: duplicate port definition with spec.containers[0].ports[0]")]);
        assert_eq!(
            ports(json!([port(json!({})), port(json!({"hostPort": 80}))])),
            [format!("{second}: overlapping port definition with spec.containers[0].ports[0]")]
        );
        assert!(ports(json!([port(json!({"hostPort": 80})), port(json!({"hostPort": 81}))])).is_empty());
    }

    #[test]
    fn files_that_meet() {
        let items = json!([{"key": "a", "path": "x"}, {"key": "b", "path": "x/y"}, {"key": "c", "path": "xy"}]);
        assert_eq!(
            said(json!({"volumes": [{"name": "v", "configMap": {"name": "m", "items": items}}]})),
            ["volume \"v\" (ConfigMap \"m\"): overlapping paths: \"x/y\" with \"x\""]
        );
    }

    #[test]
    fn what_is_old_or_written_oddly() {
        assert_eq!(
            said(json!({"nodeSelector": {"beta.kubernetes.io/os": "linux"}, "hostAliases": [{"ip": "2001:DB8::1"}]})),
            [
                "spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use \"kubernetes.io/os\" instead",
                "spec.hostAliases[0].ip: IPv6 address \"2001:DB8::1\" should be in RFC 5952 canonical format (\"2001:db8::1\")"
            ]
        );
        assert_eq!(name(&At::root(&json!({"metadata": {"name": "a.b"}})), "the Pod's hostname").len(), 1);
    }
}
