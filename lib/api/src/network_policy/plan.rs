//! Computes allowed ingress and egress for each isolated pod of a node. Pure.
//!
//! The rules are those of the NetworkPolicy API: a pod that some policy selects for a direction is isolated in that
//! direction, and what any of those policies allows is allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{DNS_PORT, Inputs, LocalPod, PolicyPod, Protocol};
use crate::cidr::{Cidr, Family};
use crate::pod::selector_matches;

/// The remote addresses that a rule matches.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peers {
    /// Any address.
    Any,
    /// These addresses.
    Pods(BTreeSet<IpAddr>),
    /// A CIDR with exceptions.
    Block(Cidr, Vec<Cidr>),
}

/// Inclusive ranges of ports by protocol, in order and apart. `None`: any port of any protocol.
pub type Ports = Option<BTreeMap<Protocol, Vec<(u16, u16)>>>;

/// Something that is allowed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Allow {
    /// These peers, to these ports.
    Peers(Peers, Ports),
    /// Exactly these ports of these pods: what a named port of an egress rule comes to.
    Pairs(BTreeSet<(IpAddr, Protocol, u16)>),
}

/// The two directions of one pod. `None`: not isolated.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodRules {
    /// What may enter.
    pub ingress: Option<Vec<Allow>>,
    /// What may leave.
    pub egress: Option<Vec<Allow>>,
}

/// Rules by address of an isolated pod of this node.
pub type Plan = BTreeMap<IpAddr, PodRules>;

/// Plans for the pods of this node. A pod that is not known yet, in a namespace that has policies, is closed until it
/// is: its labels may be those of the strictest of them.
pub fn plan(inputs: &Inputs, local: &[LocalPod]) -> Plan {
    let known: BTreeMap<(&str, &str), &PolicyPod> =
        inputs.pods.iter().map(|pod| ((pod.namespace.as_str(), pod.name.as_str()), pod.as_ref())).collect();
    let mut plan = Plan::new();
    for pod in local {
        let policies = inputs.policies.iter().filter(|policy| policy.metadata.namespace.as_deref() == Some(&pod.namespace));
        let mut policies = policies.peekable();
        if policies.peek().is_none() {
            continue;
        }
        let rules = match known.get(&(pod.namespace.as_str(), pod.name.as_str())) {
            Some(known) => {
                let selecting: Vec<&NetworkPolicy> =
                    policies.map(AsRef::as_ref).filter(|policy| selects(policy, &known.labels)).collect();
                rules_of(&selecting, known, inputs)
            }
            None => PodRules { ingress: Some(Vec::new()), egress: Some(Vec::new()) },
        };
        if rules != PodRules::default() {
            plan.extend(pod.ips.iter().map(|ip| (*ip, rules.clone())));
        }
    }
    plan
}

/// The part of a plan that is about one IP family.
pub fn of_family(plan: &Plan, family: Family) -> Plan {
    let fits = |ip: &IpAddr| Family::of(*ip) == family;
    let narrowed = |allow: &Allow| match allow {
        Allow::Peers(Peers::Any, _) => Some(allow.clone()),
        Allow::Peers(Peers::Block(range, except), ports) => {
            let except = except.iter().copied().filter(|part| part.family() == family).collect();
            (range.family() == family).then(|| Allow::Peers(Peers::Block(*range, except), ports.clone()))
        }
        Allow::Peers(Peers::Pods(ips), ports) => {
            Some(Allow::Peers(Peers::Pods(ips.iter().copied().filter(fits).collect()), ports.clone()))
        }
        Allow::Pairs(pairs) => Some(Allow::Pairs(pairs.iter().copied().filter(|(ip, ..)| fits(ip)).collect())),
    };
    let list = |rules: &Option<Vec<Allow>>| rules.as_ref().map(|rules| rules.iter().filter_map(narrowed).collect());
    let own = plan.iter().filter(|(ip, _)| fits(ip));
    own.map(|(ip, rules)| (*ip, PodRules { ingress: list(&rules.ingress), egress: list(&rules.egress) })).collect()
}

/// Why a connection is dropped.
#[derive(Debug, Clone, PartialEq)]
pub struct Denial<'a> {
    /// `Egress` if it may not leave its source, `Ingress` if it may not enter its destination.
    pub direction: &'static str,
    /// The policies that isolate that pod. None of them allows the connection.
    pub policies: Vec<&'a NetworkPolicy>,
}

/// What drops a new connection between two pods; `None` if it passes. Does not read `inputs.pods`.
pub fn denial<'a>(inputs: &'a Inputs, from: &PolicyPod, to: &PolicyPod, protocol: Protocol, port: u16) -> Option<Denial<'a>> {
    let (source, destination) = from.ips.iter().find_map(|source| {
        to.ips.iter().find(|ip| Family::of(**ip) == Family::of(*source)).map(|destination| (*source, *destination))
    })?;
    let sides = [("Egress", from, destination), ("Ingress", to, source)];
    sides.into_iter().filter(|_| source != destination).find_map(|(direction, pod, peer)| {
        let applies = |policy: &&NetworkPolicy| {
            policy.metadata.namespace.as_deref() == Some(&pod.namespace) && isolates(policy, &pod.labels, direction)
        };
        let policies: Vec<&NetworkPolicy> = inputs.policies.iter().map(AsRef::as_ref).filter(applies).collect();
        policies.first()?;
        let namespaces = [from, to].into_iter().filter_map(|pod| inputs.namespaces.get_key_value(&pod.namespace));
        let pair = Inputs {
            policies: Vec::new(),
            namespaces: namespaces.map(|(name, labels)| (name.clone(), labels.clone())).collect(),
            pods: vec![Arc::new(from.clone()), Arc::new(to.clone())],
        };
        let PodRules { ingress, egress } = rules_of(&policies, pod, &pair);
        let allows = |allow: &Allow| match allow {
            Allow::Pairs(pairs) => pairs.contains(&(destination, protocol, port)),
            Allow::Peers(peers, None) => covers(peers, peer),
            Allow::Peers(peers, Some(ports)) => {
                covers(peers, peer)
                    && ports.get(&protocol).into_iter().flatten().any(|(low, high)| (*low..=*high).contains(&port))
            }
        };
        let is_allowed = if direction == "Egress" { egress } else { ingress }?.iter().any(allows);
        (!is_allowed).then_some(Denial { direction, policies })
    })
}

/// The addresses of this node's pods that may not query the cluster DNS, with the protocol.
pub fn without_dns(inputs: &Inputs, local: &[LocalPod], pod_range: Cidr) -> BTreeSet<(IpAddr, Protocol)> {
    let server = PolicyPod::cluster_dns(pod_range);
    let local: BTreeMap<(&str, &str), &LocalPod> = local.iter().map(|pod| ((&*pod.namespace, &*pod.name), pod)).collect();
    let mut denied = BTreeSet::new();
    for known in &inputs.pods {
        let Some(pod) = local.get(&(known.namespace.as_str(), known.name.as_str())) else { continue };
        let ips = pod.ips.iter().copied().filter(|ip| Family::of(*ip) == pod_range.family()).collect();
        let client = PolicyPod { ips, ..PolicyPod::clone(known) };
        for protocol in [Protocol::Udp, Protocol::Tcp] {
            if denial(inputs, &client, &server, protocol, DNS_PORT).is_some() {
                denied.extend(client.ips.iter().map(|ip| (*ip, protocol)));
            }
        }
    }
    denied
}

/// Whether a policy restricts the `Ingress` or the `Egress` of the pods in its namespace that have these labels.
pub fn isolates(policy: &NetworkPolicy, labels: &BTreeMap<String, String>, direction: &str) -> bool {
    selects(policy, labels) && has_type(policy, direction)
}

fn selects(policy: &NetworkPolicy, labels: &BTreeMap<String, String>) -> bool {
    let Some(spec) = &policy.spec else { return false };
    // An absent selector is an empty one here.
    spec.pod_selector.is_none() || selector_matches(spec.pod_selector.as_ref(), Some(labels))
}

fn has_type(policy: &NetworkPolicy, direction: &str) -> bool {
    let Some(spec) = &policy.spec else { return false };
    match spec.policy_types.as_deref() {
        Some(types) if !types.is_empty() => types.iter().any(|own| own == direction),
        _ => direction == "Ingress" || spec.egress.as_ref().is_some_and(|egress| !egress.is_empty()),
    }
}

fn rules_of(policies: &[&NetworkPolicy], pod: &PolicyPod, inputs: &Inputs) -> PodRules {
    let of_type = |direction: &'static str| policies.iter().filter(move |policy| has_type(policy, direction)).peekable();
    let mut rules = PodRules::default();
    let mut ingress = of_type("Ingress");
    if ingress.peek().is_some() {
        let mut allowed = BTreeSet::new();
        for policy in ingress {
            for rule in policy.spec.iter().flat_map(|spec| spec.ingress.iter().flatten()) {
                add_ingress(policy, rule.from.as_deref(), rule.ports.as_deref(), pod, inputs, &mut allowed);
            }
        }
        rules.ingress = Some(allowed.into_iter().collect());
    }
    let mut egress = of_type("Egress");
    if egress.peek().is_some() {
        let mut allowed = BTreeSet::new();
        for policy in egress {
            for rule in policy.spec.iter().flat_map(|spec| spec.egress.iter().flatten()) {
                add_egress(policy, rule.to.as_deref(), rule.ports.as_deref(), inputs, &mut allowed);
            }
        }
        rules.egress = Some(allowed.into_iter().collect());
    }
    rules
}

/// The named ports of an ingress rule are the selected pod's own.
fn add_ingress(
    policy: &NetworkPolicy,
    from: Option<&[NetworkPolicyPeer]>,
    ports: Option<&[NetworkPolicyPort]>,
    pod: &PolicyPod,
    inputs: &Inputs,
    allowed: &mut BTreeSet<Allow>,
) {
    let given = ports.unwrap_or_default();
    let ports = if given.is_empty() {
        None
    } else {
        let named = given.iter().flat_map(|port| named(port, pod)).map(|(protocol, port)| (protocol, (port, port)));
        let ranges = merged(given.iter().filter_map(range).chain(named));
        if ranges.is_empty() {
            return;
        }
        Some(ranges)
    };
    for peers in peers(policy, from, inputs) {
        allowed.insert(Allow::Peers(peers, ports.clone()));
    }
}

/// The named ports of an egress rule are each destination's own.
fn add_egress(
    policy: &NetworkPolicy,
    to: Option<&[NetworkPolicyPeer]>,
    ports: Option<&[NetworkPolicyPort]>,
    inputs: &Inputs,
    allowed: &mut BTreeSet<Allow>,
) {
    let given = ports.unwrap_or_default();
    let ranges = merged(given.iter().filter_map(range));
    for peers in peers(policy, to, inputs) {
        let mut pairs = BTreeSet::new();
        for pod in &inputs.pods {
            for (protocol, port) in given.iter().flat_map(|port| named(port, pod)) {
                pairs.extend(pod.ips.iter().filter(|ip| covers(&peers, **ip)).map(|ip| (*ip, protocol, port)));
            }
        }
        if !pairs.is_empty() {
            allowed.insert(Allow::Pairs(pairs));
        }
        if given.is_empty() {
            allowed.insert(Allow::Peers(peers, None));
        } else if !ranges.is_empty() {
            allowed.insert(Allow::Peers(peers, Some(ranges.clone())));
        }
    }
}

/// Whether an address is among the peers.
pub fn covers(peers: &Peers, ip: IpAddr) -> bool {
    match peers {
        Peers::Any => true,
        Peers::Pods(ips) => ips.contains(&ip),
        Peers::Block(range, except) => range.contains(ip) && !except.iter().any(|part| part.contains(ip)),
    }
}

fn peers(policy: &NetworkPolicy, list: Option<&[NetworkPolicyPeer]>, inputs: &Inputs) -> Vec<Peers> {
    let list = list.unwrap_or_default();
    if list.is_empty() {
        return vec![Peers::Any];
    }
    let mut pods = BTreeSet::new();
    let mut all = Vec::new();
    for peer in list {
        match &peer.ip_block {
            Some(block) => {
                let Ok(range) = block.cidr.parse::<Cidr>() else { continue };
                let except = block.except.iter().flatten().filter_map(|text| text.parse().ok()).collect();
                all.push(Peers::Block(range, apart(except)));
            }
            None => pods.extend(selected(policy, peer, inputs)),
        }
    }
    if !pods.is_empty() {
        all.push(Peers::Pods(pods));
    }
    all
}

/// Drops ranges contained in another; CIDRs never overlap partially.
fn apart(mut ranges: Vec<Cidr>) -> Vec<Cidr> {
    ranges.sort_unstable_by_key(|range| (range.prefix(), range.address()));
    let mut kept: Vec<Cidr> = Vec::new();
    for range in ranges {
        if !kept.iter().any(|wide| wide.contains(range.address())) {
            kept.push(range);
        }
    }
    kept
}

fn selected<'a>(policy: &'a NetworkPolicy, peer: &'a NetworkPolicyPeer, inputs: &'a Inputs) -> impl Iterator<Item = IpAddr> + 'a {
    let something = peer.namespace_selector.is_some() || peer.pod_selector.is_some();
    let pods = inputs.pods.iter().filter(move |pod| {
        let namespace = match &peer.namespace_selector {
            Some(selector) => {
                let labels = inputs.namespaces.get(&pod.namespace);
                labels.is_some() && selector_matches(Some(selector), labels)
            }
            None => policy.metadata.namespace.as_deref() == Some(&pod.namespace),
        };
        let of_pod = || match &peer.pod_selector {
            Some(selector) => selector_matches(Some(selector), Some(&pod.labels)),
            None => true,
        };
        something && namespace && of_pod()
    });
    pods.flat_map(|pod| pod.ips.iter().copied())
}

/// A port that is given by number, by range or not at all (then it is the whole protocol).
fn range(port: &NetworkPolicyPort) -> Option<(Protocol, (u16, u16))> {
    let protocol = Protocol::parse(port.protocol.as_deref())?;
    match &port.port {
        None => Some((protocol, (0, u16::MAX))),
        Some(IntOrString::Int(first)) => {
            let first = u16::try_from(*first).ok()?;
            let last = port.end_port.map_or(Some(first), |last| u16::try_from(last).ok())?;
            (first <= last).then_some((protocol, (first, last)))
        }
        Some(IntOrString::String(_)) => None,
    }
}

/// Resolves a named port for a pod.
fn named<'a>(port: &'a NetworkPolicyPort, pod: &'a PolicyPod) -> impl Iterator<Item = (Protocol, u16)> + 'a {
    let wanted = match &port.port {
        Some(IntOrString::String(name)) => Protocol::parse(port.protocol.as_deref()).map(|protocol| (name.as_str(), protocol)),
        _ => None,
    };
    let ports = pod.ports.iter().filter(move |(name, protocol, _)| wanted == Some((name.as_str(), *protocol)));
    ports.map(|(_, protocol, number)| (*protocol, *number))
}

/// Sorts ranges and merges adjacent ones.
fn merged(ranges: impl Iterator<Item = (Protocol, (u16, u16))>) -> BTreeMap<Protocol, Vec<(u16, u16)>> {
    let mut sorted: Vec<(Protocol, (u16, u16))> = ranges.collect();
    sorted.sort_unstable();
    let mut merged: BTreeMap<Protocol, Vec<(u16, u16)>> = BTreeMap::new();
    for (protocol, (first, last)) in sorted {
        let list = merged.entry(protocol).or_default();
        match list.last_mut() {
            Some((_, end)) if first <= end.saturating_add(1) => *end = (*end).max(last),
            _ => list.push((first, last)),
        }
    }
    merged
}
