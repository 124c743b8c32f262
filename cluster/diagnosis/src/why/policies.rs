//! Why NetworkPolicies drop a connection. Whether they do is decided by `balsa_api::network_policy`, as on the nodes.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use balsa_api::cidr::Cidr;
use balsa_api::network_policy::plan::{Denial, denial, isolates};
use balsa_api::network_policy::{DNS_PORT, Inputs, PolicyPod, Protocol, api_server};
use k8s_openapi::api::core::v1::ServicePort;
use k8s_openapi::api::networking::v1::{NetworkPolicyPeer, NetworkPolicyPort};

use super::engine::Context;
use super::finding::Finding;
use super::repair::network;
use super::{change, pods, ports, state};
use crate::content::Content;
use crate::object::{Labels, Object};
use crate::words::{labels, listed, scalar, selector};

/// The label of kind's control-plane nodes.
const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";

/// One end of a connection.
struct End {
    pod: PolicyPod,
    /// `pod web`
    name: String,
}

impl End {
    fn of(pod: &Object) -> Self {
        Self { pod: get!(pod, Pod).map(PolicyPod::of).unwrap_or_default(), name: pod.to_string() }
    }
}

fn inputs(cx: &Context, namespaces: [&str; 2]) -> Inputs {
    let mut inputs = Inputs::default();
    for namespace in std::collections::BTreeSet::from(namespaces) {
        let policies = cx.list("NetworkPolicy", namespace).iter().filter_map(|policy| get!(policy, NetworkPolicy).cloned());
        inputs.policies.extend(policies.map(Arc::new));
    }
    for namespace in
        namespaces.into_iter().filter(|_| !inputs.policies.is_empty()).filter_map(|name| cx.get("Namespace", "", name))
    {
        inputs.namespaces.insert(namespace.name().to_owned(), namespace.labels().clone());
    }
    inputs
}

/// The peers and the ports of each rule for `Ingress` or `Egress`.
pub fn rules<'p>(policy: &'p Content, direction: &str) -> Vec<(&'p [NetworkPolicyPeer], &'p [NetworkPolicyPort])> {
    let ingress = list!(policy, NetworkPolicy.spec.ingress).iter().map(|rule| (list!(rule.from), list!(rule.ports)));
    let egress = list!(policy, NetworkPolicy.spec.egress).iter().map(|rule| (list!(rule.to), list!(rule.ports)));
    if direction == "Ingress" { ingress.collect() } else { egress.collect() }
}

fn peer(peer: &NetworkPolicyPeer, own_namespace: &str) -> String {
    let with = |labels| Some(selector(labels)).filter(|text| !text.is_empty());
    let pods = with(peer.pod_selector.as_ref()).map_or_else(|| "all pods".to_owned(), |labels| format!("pods with {labels}"));
    match (get!(peer.ip_block.cidr), peer.namespace_selector.is_some(), with(peer.namespace_selector.as_ref())) {
        (Some(range), ..) if list!(peer.ip_block.except).is_empty() => format!("ipBlock {range}"),
        (Some(range), ..) => format!("ipBlock {range} except {}", listed(texts!(peer.ip_block.except))),
        (_, false, _) => format!("{pods} in namespace {own_namespace}"),
        (_, true, None) => format!("{pods} in any namespace"),
        (_, true, Some(labels)) => format!("{pods} in namespaces with {labels}"),
    }
}

/// What the rules of these policies allow in one direction: `from pods with app=web in … on TCP port 80`.
pub fn allowed(policies: &[&Object], direction: &str) -> Vec<String> {
    let preposition = if direction == "Ingress" { "from" } else { "to" };
    let port = |port: &NetworkPolicyPort| match (scalar(port.port.as_ref()), port.end_port) {
        (first, _) if first.is_empty() => format!("any {} port", ports::protocol(&port.protocol)),
        (first, None) => format!("{} port {first}", ports::protocol(&port.protocol)),
        (first, Some(last)) => format!("{} ports {first} to {last}", ports::protocol(&port.protocol)),
    };
    let rule = |policy: &Object, (peers, ports): (&[NetworkPolicyPeer], &[NetworkPolicyPort])| {
        let ends = listed(peers.iter().map(|one| peer(one, policy.namespace())));
        let ports = listed(ports.iter().map(port));
        let parts =
            [(!ends.is_empty()).then(|| format!("{preposition} {ends}")), (!ports.is_empty()).then(|| format!("on {ports}"))];
        parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
    };
    policies.iter().flat_map(|policy| rules(policy, direction).into_iter().map(|one| rule(policy, one))).collect()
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
    let labelled =
        |all: &Labels| if all.is_empty() { "has no labels".to_owned() } else { format!("is labelled {}", labels(all)) };
    let namespace = cx.get("Namespace", "", &other.pod.namespace).map_or(const { &Labels::new() }, Object::labels);
    let direction = denial.direction.to_lowercase();
    let evidence = [
        format!("{} {}", other.name, labelled(&other.pod.labels)),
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
    let labels = pods::own_labels(peer);
    let peers = if labels.is_empty() { "all pods".to_owned() } else { format!("pods with {labels}") };
    let remedy = format!("allow {direction} on port {port} for {peers} in namespace {}", peer.namespace());
    Some(finding(cx, &denial, [&from, &to], &what)?.remedy(remedy).command(network::allow(cx, client, server, protocol, port)))
}

/// The finding if policies drop a pod's connection to a port of a Service that selects no pods, such as `kubernetes`.
pub fn to_endpoints(cx: &Context, client: &Object, service: &Object, port: &ServicePort) -> Option<Finding> {
    cx.list("NetworkPolicy", "").first()?;
    let protocol = ports::protocol(&port.protocol);
    state::slices(cx, service).into_iter().find_map(|slice| {
        let target = list!(slice, EndpointSlice.ports).iter().find(|one| text!(one.name) == text!(port.name))?.port?;
        let ready = list!(slice, EndpointSlice.endpoints).iter().filter(|one| get!(one.conditions.ready) != Some(&false));
        let mut addresses = ready.filter_map(|one| one.addresses.first()?.parse::<IpAddr>().ok());
        addresses.find_map(|address| match cx.list("Pod", "").iter().find(|pod| End::of(pod).pod.ips.contains(&address)) {
            Some(server) => between(cx, client, server, protocol, target.into()),
            None => to_address(cx, client, SocketAddr::new(address, target.try_into().ok()?), protocol),
        })
    })
}

/// The same for an address that belongs to no pod.
pub fn to_address(cx: &Context, client: &Object, server: SocketAddr, protocol: &str) -> Option<Finding> {
    // Policies do not apply between a pod and its node.
    let of_node = list!(cx.get("Node", "", client.node_name())?, Node.status.addresses);
    if of_node.iter().any(|own| own.address.parse() == Ok(server.ip())) {
        return None;
    }
    let inputs = inputs(cx, [client.namespace(), client.namespace()]);
    let to = PolicyPod { ips: vec![server.ip()], ..PolicyPod::default() };
    denial(&inputs, &End::of(client).pod, &to, Protocol::parse(Some(protocol))?, server.port())?;
    let policies = isolating(cx, client, "Egress");
    let cause = summary(&policies, "Egress");
    let finding = problem!("traffic from {client} to the endpoint {server} is blocked: {cause}").part("egress");
    let remedy = format!(
        "add an egress rule for {protocol} port {} without `to`, or with an ipBlock: policies see the endpoint, not the Service",
        server.port()
    );
    Some(finding.remedy(remedy).since(change::of_policies(cx, &policies)).about(policies.first()?.reference()))
}

/// Whether the policies of one direction drop a connection from a client to a server, also with an `extra` one beside them.
pub fn drops(cx: &Context, direction: &str, ends: [&Object; 2], (protocol, port): (&str, i64), extra: Option<&Content>) -> bool {
    let mut inputs = inputs(cx, ends.map(Object::namespace));
    inputs.policies.extend(extra.and_then(|policy| get!(policy, NetworkPolicy)).cloned().map(Arc::new));
    let [client, server] = ends;
    let isolated = if direction == "Ingress" { server } else { client };
    inputs.policies.retain(|policy| isolates(policy, isolated.labels(), direction));
    for spec in inputs.policies.iter_mut().filter_map(|policy| Arc::make_mut(policy).spec.as_mut()) {
        spec.policy_types = Some(vec![direction.to_owned()]);
    }
    let asked = Protocol::parse(Some(protocol)).zip(u16::try_from(port).ok());
    asked.is_some_and(|(protocol, port)| denial(&inputs, &End::of(client).pod, &End::of(server).pod, protocol, port).is_some())
}

/// The finding if policies drop a pod's DNS queries.
pub fn of_dns(cx: &Context, client: &Object) -> Option<Finding> {
    let inputs = inputs(cx, [client.namespace(), "kube-system"]);
    inputs.policies.first()?;
    let range = text!(cx.get("Node", "", client.node_name())?, Node.spec.pod_cidr).parse().ok()?;
    let (from, to) = (End::of(client), End { pod: PolicyPod::cluster_dns(range), name: "the DNS server".to_owned() });
    let denial = denial(&inputs, &from.pod, &to.pod, Protocol::Udp, DNS_PORT)?;
    let finding = finding(cx, &denial, [&from, &to], &format!("DNS queries from {client} (UDP port 53) are"))?;
    Some(
        finding
            .command(network::allow_dns(cx, client))
            .part("dns")
            .remedy("allow UDP and TCP port 53 to pods with k8s-app=kube-dns in namespace kube-system"),
    )
}

/// For each API server, its node if it counts as one, and the addresses that a pod may see.
fn api_servers(cx: &Context) -> Vec<(Option<String>, Vec<IpAddr>)> {
    let mut all = Vec::new();
    for node in cx.list("Node", "") {
        let is_machine = node.labels().contains_key(balsa_api::machines::LABEL);
        let addresses = list!(node, Node.status.addresses).iter().filter_map(|one| one.address.parse().ok());
        let mut addresses: Vec<IpAddr> = addresses.filter(IpAddr::is_ipv4).collect();
        let has_server = if is_machine {
            endpoints(cx).iter().any(|own| addresses.contains(own))
        } else {
            node.labels().contains_key(CONTROL_PLANE)
        };
        // That of its VXLAN device.
        addresses.extend(text!(node, Node.spec.pod_cidr).parse().ok().filter(|_| is_machine).map(|range: Cidr| range.address()));
        if has_server && !addresses.is_empty() {
            all.push((Some(node.name().to_owned()), addresses));
        }
    }
    if all.is_empty() { endpoints(cx).into_iter().map(|own| (None, vec![own])).collect() } else { all }
}

/// Those of the Service `kubernetes`.
fn endpoints(cx: &Context) -> Vec<IpAddr> {
    let Some(slice) = cx.get("EndpointSlice", "default", "kubernetes") else { return Vec::new() };
    list!(slice, EndpointSlice.endpoints).iter().flat_map(|one| &one.addresses).filter_map(|text| text.parse().ok()).collect()
}

/// The finding if policies drop an API server's calls to a port of a Service. `user` is the webhook or API that needs them.
pub fn from_api_server(cx: &Context, service: &Object, port: &ServicePort, user: &str) -> Option<Finding> {
    let inputs = inputs(cx, [service.namespace(), service.namespace()]);
    inputs.policies.first()?;
    let system = get!(cx.get("Namespace", "", "kube-system")?, Namespace)?;
    let annotation = system.metadata.annotations.as_ref().and_then(|all| all.get(api_server::ANNOTATION));
    api_server::takes_network(annotation.map(String::as_str)).then_some(())?;
    let servers = api_servers(cx);
    ports::sample(cx, service).into_iter().find_map(|pod| {
        let target = u16::try_from(ports::target(port, pod)?).ok()?;
        let is_dropped = |source: &IpAddr| !api_server::blocking(&inputs, *source, &End::of(pod).pod, target).is_empty();
        let mut elsewhere = servers.iter().filter(|(node, _)| node.as_deref() != Some(pod.node_name()));
        let source = elsewhere.find(|(_, sources)| sources.iter().all(is_dropped))?.1.first()?;
        let policies = isolating(cx, pod, "Ingress");
        let cause = summary(&policies, "Ingress");
        let finding = problem!("the API server at {source} cannot call {user} at port {target} of {pod}: {cause}");
        let remedy =
            format!("add an ingress rule for port {target} without `from`, or with an ipBlock: the API server is no pod");
        Some(finding.remedy(remedy).since(change::of_policies(cx, &policies)))
    })
}

/// The policies that isolate a pod for `Ingress` or `Egress`.
pub fn isolating<'c>(cx: &'c Context, pod: &Object, direction: &str) -> Vec<&'c Object> {
    let applies = |policy: &&Object| get!(policy, NetworkPolicy).is_some_and(|policy| isolates(policy, pod.labels(), direction));
    cx.list("NetworkPolicy", pod.namespace()).iter().filter(applies).collect()
}

/// Whether any client at all may connect to a pod's port.
pub fn admits_anyone(policies: &[&Object], pod: &Object, protocol: &str, port: i64) -> bool {
    // The same policies without their peers, asked about an arbitrary client.
    let without_peers = |policy: &&Object| {
        let mut policy = get!(policy, NetworkPolicy)?.clone();
        policy.spec.as_mut()?.ingress.iter_mut().flatten().for_each(|rule| rule.from = None);
        Some(Arc::new(policy))
    };
    let inputs = Inputs { policies: policies.iter().filter_map(without_peers).collect(), ..Inputs::default() };
    let client = PolicyPod { ips: vec![std::net::Ipv4Addr::UNSPECIFIED.into()], ..PolicyPod::default() };
    let asked = Protocol::parse(Some(protocol)).zip(u16::try_from(port).ok());
    asked.is_none_or(|(protocol, port)| denial(&inputs, &client, &End::of(pod).pod, protocol, port).is_none())
}
