//! Why NetworkPolicies drop a connection. Whether they do is decided by `balsa_api::network_policy`, as on the nodes.

use std::sync::Arc;

use balsa_api::network_policy::plan::{Denial, denial};
use balsa_api::network_policy::{DNS_PORT, Inputs, PolicyPod, Protocol};
use serde::Deserialize;
use serde_json::Value;

use super::engine::Context;
use super::finding::Finding;
use super::{change, pods, ports};
use crate::object::{Fields as _, Object};
use crate::words::{labels, listed, selector};

/// One end of a connection.
struct End {
    pod: PolicyPod,
    /// `pod web`
    name: String,
}

impl End {
    fn of(pod: &Object) -> Self {
        Self { pod: PolicyPod::of(&Deserialize::deserialize(pod.json()).unwrap_or_default()), name: pod.to_string() }
    }

    fn labels(&self) -> Value {
        serde_json::json!(self.pod.labels)
    }
}

fn inputs(cx: &Context, namespaces: [&str; 2]) -> Inputs {
    let mut inputs = Inputs::default();
    for namespace in std::collections::BTreeSet::from(namespaces) {
        let policies =
            cx.list("NetworkPolicy", namespace).iter().filter_map(|policy| Deserialize::deserialize(policy.json()).ok());
        inputs.policies.extend(policies.map(Arc::new));
    }
    for namespace in
        namespaces.into_iter().filter(|_| !inputs.policies.is_empty()).filter_map(|name| cx.get("Namespace", "", name))
    {
        let labels = Deserialize::deserialize(namespace.at("metadata.labels")).unwrap_or_default();
        inputs.namespaces.insert(namespace.name().to_owned(), labels);
    }
    inputs
}

/// `ingress` or `egress`, and the field of their peers.
fn fields(direction: &str) -> (&'static str, &'static str) {
    if direction == "Ingress" { ("spec.ingress", "from") } else { ("spec.egress", "to") }
}

fn peer(peer: &Value, own_namespace: &str) -> String {
    let with = |path| Some(selector(peer.at(path))).filter(|text| !text.is_empty());
    let pods = with("podSelector").map_or_else(|| "all pods".to_owned(), |labels| format!("pods with {labels}"));
    match (peer["ipBlock"]["cidr"].as_str(), peer["namespaceSelector"].is_object(), with("namespaceSelector")) {
        (Some(range), ..) if peer.list("ipBlock.except").is_empty() => format!("ipBlock {range}"),
        (Some(range), ..) => format!("ipBlock {range} except {}", listed(peer.texts("ipBlock.except"))),
        (_, false, _) => format!("{pods} in namespace {own_namespace}"),
        (_, true, None) => format!("{pods} in any namespace"),
        (_, true, Some(labels)) => format!("{pods} in namespaces with {labels}"),
    }
}

/// What the rules of these policies allow in one direction: `from pods with app=web in … on TCP port 80`.
pub fn allowed(policies: &[&Object], direction: &str) -> Vec<String> {
    let (rules, peers) = fields(direction);
    let port = |port: &Value| match (port.scalar("port"), port.scalar("endPort")) {
        (first, _) if first.is_empty() => format!("any {} port", ports::protocol(port)),
        (first, last) if last.is_empty() => format!("{} port {first}", ports::protocol(port)),
        (first, last) => format!("{} ports {first} to {last}", ports::protocol(port)),
    };
    let rule = |policy: &Object, rule: &Value| {
        let ends = listed(rule.list(peers).iter().map(|one| peer(one, policy.namespace())));
        let ports = listed(rule.list("ports").iter().map(port));
        let parts = [(!ends.is_empty()).then(|| format!("{peers} {ends}")), (!ports.is_empty()).then(|| format!("on {ports}"))];
        parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
    };
    policies.iter().flat_map(|policy| policy.list(rules).iter().map(|one| rule(policy, one))).collect()
}

/// `networkpolicy a allows only ingress from …`, or `networkpolicy a denies all ingress`.
pub fn summary(policies: &[&Object], direction: &str) -> String {
    let (allowed, direction) = (allowed(policies, direction), direction.to_lowercase());
    let names = listed(policies.iter().map(|policy| policy.name()));
    let (subject, [denies, allows]) = match policies {
        [_] => (format!("networkpolicy {names}"), ["denies", "allows"]),
        _ => (format!("networkpolicies {names}"), ["deny", "allow"]),
    };
    if allowed.is_empty() {
        format!("{subject} {denies} all {direction}")
    } else {
        format!("{subject} {allows} {direction} only {}", allowed.join(", and "))
    }
}

fn finding(cx: &Context, denial: &Denial, [from, to]: [&End; 2], what: &str) -> Option<Finding> {
    let (isolated, other) = if denial.direction == "Ingress" { (to, from) } else { (from, to) };
    let names = denial.policies.iter().filter_map(|policy| policy.metadata.name.as_deref());
    let policies: Vec<&Object> = names.filter_map(|name| cx.get("NetworkPolicy", &isolated.pod.namespace, name)).collect();
    let oldest = policies.iter().min_by_key(|policy| policy.created_us())?;
    let labelled = |all: &Value| {
        Some(labels(all))
            .filter(|all| !all.is_empty())
            .map_or_else(|| "has no labels".to_owned(), |all| format!("is labelled {all}"))
    };
    let namespace = cx.get("Namespace", "", &other.pod.namespace).map_or(&Value::Null, |one| one.at("metadata.labels"));
    let direction = denial.direction.to_lowercase();
    let evidence = [
        format!("{} {}", other.name, labelled(&other.labels())),
        format!("its namespace {} {}", other.pod.namespace, labelled(namespace)),
    ];
    let finding = problem!("{what} blocked: {}", summary(&policies, denial.direction)).evidence(evidence).part(direction);
    Some(finding.since(change::of_policies(cx, &policies)).about(oldest.reference()))
}

/// The finding if policies drop a connection from one pod to a port of another.
pub fn between(cx: &Context, client: &Object, server: &Object, protocol: &str, port: i64) -> Option<Finding> {
    let inputs = inputs(cx, [client.namespace(), server.namespace()]);
    inputs.policies.first()?;
    let (from, to) = (End::of(client), End::of(server));
    let denial = denial(&inputs, &from.pod, &to.pod, Protocol::parse(Some(protocol))?, port.try_into().ok()?)?;
    let place =
        if client.namespace() == server.namespace() { String::new() } else { format!(" in namespace {}", client.namespace()) };
    let what = format!("traffic from {client}{place} to {protocol} port {port} of {server} is");
    let (direction, peer) = if denial.direction == "Ingress" { ("ingress", client) } else { ("egress", server) };
    let remedy =
        format!("allow {direction} on port {port} for pods with {} in namespace {}", pods::own_labels(peer), peer.namespace());
    Some(finding(cx, &denial, [&from, &to], &what)?.remedy(remedy))
}

/// The finding if policies drop a pod's DNS queries.
pub fn of_dns(cx: &Context, client: &Object) -> Option<Finding> {
    let inputs = inputs(cx, [client.namespace(), "kube-system"]);
    inputs.policies.first()?;
    let range = cx.get("Node", "", client.text("spec.nodeName"))?.text("spec.podCIDR").parse().ok()?;
    let (from, to) = (End::of(client), End { pod: PolicyPod::cluster_dns(range), name: "the DNS server".to_owned() });
    let denial = denial(&inputs, &from.pod, &to.pod, Protocol::Udp, DNS_PORT)?;
    let finding = finding(cx, &denial, [&from, &to], &format!("DNS queries from {client} (UDP port 53) are"))?;
    Some(finding.part("dns").remedy("allow UDP and TCP port 53 to pods with k8s-app=kube-dns in namespace kube-system"))
}

/// The policies that isolate a pod for ingress.
pub fn isolating<'c>(cx: &'c Context, pod: &Object) -> Vec<&'c Object> {
    let isolates = |policy: &&Object| {
        policy.texts("spec.policyTypes").contains(&"Ingress")
            && pods::matches(policy.at("spec.podSelector"), pod.at("metadata.labels"))
    };
    cx.list("NetworkPolicy", pod.namespace()).iter().filter(isolates).collect()
}

/// Whether any client at all may connect to a pod's port.
pub fn admits_anyone(policies: &[&Object], pod: &Object, protocol: &str, port: i64) -> bool {
    // The same policies without their peers, asked about an arbitrary client.
    let without_peers = |policy: &&Object| {
        let mut json = policy.json().clone();
        json["spec"]["ingress"].as_array_mut().into_iter().flatten().for_each(|rule| rule["from"] = Value::Null);
        Deserialize::deserialize(json).ok().map(Arc::new)
    };
    let inputs = Inputs { policies: policies.iter().filter_map(without_peers).collect(), ..Inputs::default() };
    let client = PolicyPod { ips: vec![std::net::Ipv4Addr::UNSPECIFIED.into()], ..PolicyPod::default() };
    let asked = Protocol::parse(Some(protocol)).zip(u16::try_from(port).ok());
    asked.is_none_or(|(protocol, port)| denial(&inputs, &client, &End::of(pod).pod, protocol, port).is_none())
}
