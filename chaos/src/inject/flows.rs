//! Which packets a network fault hits, in which network namespaces, and the nftables rules for that. Pure.
//!
//! The rules for pods are on their nodes, after the translation of Service addresses: there both addresses of a packet are those of
//! pods, whether or not it goes through a Service.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use balsa_api::network_policy::{DNS_LISTEN_PORT, DNS_PORT};

use crate::fault::Kind;
use crate::traffic::{Address, Ports};

/// The number of a probe that is sent during the fault. It is in bytes 8 to 15 of the datagram.
pub const PROBE: u64 = u64::MAX;
/// Tells a [`Stamp`] from the numbers of other packets. It is from the code points for local use (RFC 2474).
const STAMPED: u8 = 0x3b;
/// The rules stop matching this long after they were last armed.
pub const LEASE_SECONDS: u64 = 60;

/// A process or a pod that runs. Namespaces are named by their containers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct End {
    pub name: String,
    pub addresses: Vec<String>,
    /// A node's pod ranges, or the cluster IP of the API.
    pub ranges: Vec<String>,
    pub namespace: String,
    /// Of a pod: its node's namespace.
    pub node: Option<String>,
    pub is_node: bool,
    /// The namespace of the node that gives its own address to what this process sends to pods.
    pub gateway: Option<String>,
}

impl End {
    fn router(&self) -> &String {
        self.node.as_ref().unwrap_or(&self.namespace)
    }
}

/// Addresses and ranges; `None` is every address.
type Addresses = Option<Vec<String>>;

/// On its way through another node's port, a packet loses its sender's address before it has its receiver's. So a partition writes a
/// number for the sender into fields that survive translation: IPv4's identification, which has no use in a packet that may not be
/// fragmented (RFC 6864), or IPv6's flow label. The number depends on the sender alone, so that faults agree on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stamp {
    /// The flow's packets get this number, and are not hit.
    Write(u16),
    /// Only packets with one of these numbers.
    OneOf(Vec<u16>),
}

/// Packets from some addresses to others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flow {
    pub stamp: Option<Stamp>,
    pub from: Addresses,
    pub to: Addresses,
    /// Only the packets of connections that the receiver has opened.
    pub only_replies: bool,
}

/// The flows to match in each namespace.
pub type Placement = BTreeMap<String, Vec<Flow>>;

fn addresses<'a>(ends: impl IntoIterator<Item = &'a End>) -> Addresses {
    Some(ends.into_iter().flat_map(|end| end.addresses.iter().chain(&end.ranges)).cloned().collect())
}

/// Senders and receivers; `None` is every address. Each side is all pods, or all processes.
pub fn directions<T: Copy>(kind: Kind, targets: T, peers: T) -> Vec<(T, T)> {
    match kind {
        Kind::Delay => vec![(targets, peers)],
        Kind::Loss | Kind::PartitionOneWay => vec![(peers, targets)],
        _ => vec![(peers, targets), (targets, peers)],
    }
}

/// A packet is dropped at both ends, so that a partition holds while one of them restarts. Loss and delay hit it once.
pub fn place(kind: Kind, targets: &[End], peers: Option<&[End]>) -> Placement {
    let mut placement = Placement::new();
    let mut replies = Vec::new();
    let mut add = |namespace: &String, from: Addresses, to: Addresses| {
        let (flows, flow) =
            (placement.entry(namespace.clone()).or_default(), Flow { stamp: None, from, to, only_replies: false });
        if !flows.contains(&flow) {
            flows.push(flow);
        }
    };
    if matches!(kind, Kind::NodeLost | Kind::DnsError) {
        targets.iter().for_each(|target| add(&target.namespace, None, None));
        return placement;
    }
    for (senders, receivers) in directions(kind, Some(targets), peers) {
        let (from, to) = (senders.and_then(addresses), receivers.and_then(addresses));
        let (senders, receivers) = (senders.unwrap_or_default(), receivers.unwrap_or_default());
        let has_pods = |ends: &[End]| ends.iter().any(|end| end.node.is_some());
        if !matches!(kind, Kind::Delay | Kind::Loss) {
            senders.iter().chain(receivers).for_each(|end| add(end.router(), from.clone(), to.clone()));
        } else if has_pods(receivers) || kind == Kind::Loss && !has_pods(senders) {
            receivers.iter().for_each(|end| add(end.router(), from.clone(), addresses([end])));
            // Beyond its gateway, a packet no longer has its sender's address.
            for (sender, gateway) in senders.iter().filter_map(|end| Some((end, end.gateway.as_ref()?))) {
                let beyond = receivers.iter().filter(|end| end.node.as_ref().is_some_and(|node| node != gateway));
                beyond.for_each(|end| add(gateway, addresses([sender]), addresses([end])));
            }
        } else if kind == Kind::Loss || has_pods(senders) && to.is_some() && receivers.iter().all(|end| end.is_node) {
            senders.iter().for_each(|end| add(end.router(), addresses([end]), to.clone()));
        } else {
            // A masqueraded connection breaks when its interface changes, so a node delays only what its pods send to other pods.
            let pod_ranges: Vec<String> = receivers.iter().filter(|end| end.is_node).flat_map(|end| end.ranges.clone()).collect();
            for end in senders {
                add(&end.namespace, Some(end.addresses.clone()), to.clone());
                if end.is_node {
                    add(&end.namespace, Some(end.ranges.clone()), Some(pod_ranges.clone()));
                }
            }
            // A pod answers such a process at its gateway's address, and only the gateway puts the real one back.
            for (end, gateway) in
                receivers.iter().filter(|_| has_pods(senders)).filter_map(|end| Some((end, end.gateway.clone()?)))
            {
                replies.push((
                    gateway,
                    Flow { stamp: None, from: from.clone(), to: Some(end.addresses.clone()), only_replies: true },
                ));
            }
        }
    }
    for (gateway, flow) in replies {
        placement.entry(gateway).or_default().push(flow);
    }
    placement
}

/// Lets a partition between pods hold through the ports of nodes too.
pub fn add_stamps(placement: &mut Placement, kind: Kind, targets: &[End], peers: &[End]) {
    let number = |end: &End| BuildHasherDefault::<DefaultHasher>::default().hash_one(&end.name) as u16;
    for (senders, receivers) in directions(kind, targets, peers) {
        let senders = Vec::from_iter(senders.iter().filter(|end| end.node.is_some()));
        let receivers = receivers.iter().filter(|end| end.node.is_some() || end.is_node);
        if !kind.cuts() || senders.is_empty() || receivers.clone().next().is_none() {
            continue;
        }
        for end in &senders {
            let flow = Flow { stamp: Some(Stamp::Write(number(end))), from: addresses([*end]), to: None, only_replies: false };
            placement.entry(end.router().clone()).or_default().push(flow);
        }
        let stamp = Stamp::OneOf(senders.into_iter().map(number).collect());
        for end in receivers {
            let flow = Flow { stamp: Some(stamp.clone()), from: None, to: addresses([end]), only_replies: false };
            placement.entry(end.router().clone()).or_default().push(flow);
        }
    }
}

/// The rules for an address are in the pods themselves, where a packet has the address that the pod uses, also that of a Service.
pub fn place_for_address(kind: Kind, targets: &[End], address: Address) -> Placement {
    let peer = Some(vec![address.to_string()]);
    let flows = |end: &End| {
        let own = addresses([end]);
        directions(kind, &own, &peer)
            .into_iter()
            .map(|(from, to)| Flow { stamp: None, from: from.clone(), to: to.clone(), only_replies: false })
            .collect()
    };
    targets.iter().map(|end| (end.namespace.clone(), flows(end))).collect()
}

impl Flow {
    /// An nftables match for each address family that both sides have.
    fn matches(&self) -> impl Iterator<Item = String> {
        ["ip", "ip6"].into_iter().filter_map(|family| {
            let side = |field: &str, addresses: &Addresses| {
                let Some(addresses) = addresses else { return Some(String::new()) };
                let own = addresses.iter().filter(|address| address.contains(':') == (family == "ip6"));
                let own: Vec<&str> = own.map(String::as_str).collect();
                (!own.is_empty()).then(|| format!("{family} {field} {{ {} }} ", own.join(", ")))
            };
            let direction = if self.only_replies { "ct direction reply " } else { "" };
            let field = if family == "ip" { "ip id" } else { "ip6 flowlabel" };
            let stamp = match &self.stamp {
                None => String::new(),
                Some(Stamp::Write(number)) => {
                    let is_whole = if family == "ip" { "ip frag-off & 0x4000 != 0 " } else { "" };
                    format!("{is_whole}{family} dscp set {STAMPED} {field} set {number}")
                }
                Some(Stamp::OneOf(numbers)) => {
                    format!(
                        "{family} dscp {STAMPED} {field} {{ {} }} ",
                        Vec::from_iter(numbers.iter().map(u16::to_string)).join(", ")
                    )
                }
            };
            Some(side("saddr", &self.from)? + &side("daddr", &self.to)? + direction + &stamp)
        })
    }
}

/// The packet marks of one of the delay lines in a namespace. A packet passes those that want it in the order of their slots.
#[derive(Debug, Clone, Copy, Default)]
pub struct Slot(pub u32);

impl Slot {
    pub const COUNT: u32 = 4;

    /// The packet is to enter this line.
    pub fn wanted(self) -> u32 {
        1 << (24 + self.0)
    }

    /// The packet has left this line or a later one.
    fn passed(self) -> u32 {
        1 << (28 + self.0)
    }

    /// The mark of the packets that leave this line.
    pub fn leaving(self) -> u32 {
        (0..=self.0).map(|slot| Self(slot).passed()).sum()
    }
}

/// The elements of a table's set `armed`.
pub fn armed_elements() -> String {
    format!("{{ ipv4 timeout {LEASE_SECONDS}s, ipv6 timeout {LEASE_SECONDS}s }}")
}

/// The body of a table. Its rules match through set elements with a timeout, so the kernel ends the fault even if the injector is
/// killed.
pub fn table(kind: Kind, percent: i64, slot: Slot, flows: &[Flow], ports: Option<&Ports>) -> String {
    let chain = |name: &str, hook: &str, rules: &str| format!("chain {name} {{ type {hook};\n{rules}}}\n");
    // A rule of its own: after this lookup, nft 1.1 refuses addresses and `reject` in the same rule.
    let armed = |rules: &str| format!("meta nfproto != @armed accept;\n{rules}\n");
    let by_port = match ports {
        Some(ports) => {
            // A node has translated the port of a DNS query before these rules see it.
            let has = |port: u16| ports.0.iter().any(|range| range.contains(&port));
            let ports =
                if has(DNS_PORT) && !has(DNS_LISTEN_PORT) { format!("{ports},{DNS_LISTEN_PORT}") } else { ports.to_string() };
            ["dport", "sport"].map(|side| format!("meta l4proto {{ tcp, udp }} th {side} {{ {ports} }} ")).to_vec()
        }
        None => vec![String::new()],
    };
    let (stamps, hits): (Vec<&Flow>, Vec<&Flow>) = flows.iter().partition(|flow| matches!(flow.stamp, Some(Stamp::Write(_))));
    let matches = hits.into_iter().flat_map(Flow::matches);
    let mut rules: String = matches.flat_map(|flow| by_port.iter().map(move |port| format!("{flow}{port}goto hit;\n"))).collect();
    rules.extend(stamps.into_iter().flat_map(Flow::matches).map(|rule| format!("{rule};\n")));
    let rules = armed(&rules);
    // After the translation of Service addresses, which has priority -100. The counter leaves the probes out.
    let both = |output: &str, first: &str, action: &str| {
        format!(
            "chain tally {{ meta l4proto udp @th,128,64 {PROBE:#x} return; counter; }}\nchain hit {{ jump tally; {action}; }}\n"
        ) + &chain("incoming", "filter hook prerouting priority -90", &format!("iifname lo accept; {first}{rules}"))
            + &chain("outgoing", &format!("{output} hook output priority -90"), &format!("oifname lo accept; {first}{rules}"))
    };
    let chains = match kind {
        Kind::NodeLost => {
            chain("incoming", "filter hook prerouting priority -300", &armed("iifname \"eth*\" counter drop"))
                + &chain("outgoing", "filter hook postrouting priority 300", &armed("oifname \"eth*\" counter drop"))
        }
        Kind::DnsError => {
            chain("outgoing", "filter hook output priority 0", &armed("meta l4proto { tcp, udp } th dport 53 counter reject"))
        }
        Kind::Delay => {
            let (passed, wanted) = (slot.passed(), slot.wanted());
            let first = format!("icmpv6 type != {{ echo-request, echo-reply }} accept; meta mark and {passed:#x} != 0 accept;\n");
            both("route", &first, &format!("meta mark set meta mark or {wanted:#x} accept"))
                // Its addresses are translated already.
                + &chain("delayed", "filter hook output priority -300", &format!("meta mark and {passed:#x} != 0 notrack;\n"))
        }
        Kind::Loss if percent < 100 => {
            let first = format!("meta mark and {:#x} != 0 accept;\n", Slot(0).passed());
            both("filter", &first, &format!("meta random < {} drop", (percent << 32) / 100))
        }
        _ => both("filter", "", "drop"),
    };
    format!("set armed {{ type nf_proto; flags timeout; elements = {}; }}\n{chains}", armed_elements())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `store`, the node `n1`, or `a@n1`, a pod on it. A name is also its address.
    fn ends(names: &str) -> Vec<End> {
        let end = |text: &str| {
            let (name, node) = text.split_once('@').map_or((text, None), |(name, node)| (name, Some(node.to_owned())));
            let (name, is_node) = (name.to_owned(), name.starts_with('n'));
            let ranges = is_node.then(|| format!("{name}-pods")).into_iter().collect();
            End { addresses: vec![name.clone()], ranges, namespace: name.clone(), name, node, is_node, gateway: None }
        };
        names.split(' ').map(end).collect()
    }

    #[test]
    fn loss_and_delay_hit_a_packet_in_one_place_and_a_partition_at_both_ends() {
        let cases = [
            (Kind::PartitionOneWay, "a@n1", "b@n2", "n1: b>a; n2: b>a"),
            (Kind::Partition, "a@n1", "", "n1: *>a a>*"),
            (Kind::PartitionOneWay, "n1", "n2", "n1: n2,n2-pods>n1,n1-pods; n2: n2,n2-pods>n1,n1-pods"),
            (Kind::Loss, "a@n1 b@n2", "c@n1", "n1: c>a; n2: c>b"),
            (Kind::Loss, "store", "a@n1", "n1: a>store"),
            (Kind::Loss, "store", "api", "store: api>store"),
            (Kind::Delay, "a@n1", "b@n2", "n2: a>b"),
            (Kind::Delay, "a@n1", "", "a: a>*"),
            (Kind::Delay, "a@n1", "api", "a: a>api"),
            (Kind::Delay, "n1", "api n2", "n1: n1>api,n2,n2-pods n1-pods>n2-pods"),
        ];
        for (kind, targets, peers, expected) in cases {
            let side = |side: &Addresses| side.as_ref().map_or_else(|| "*".to_owned(), |addresses| addresses.join(","));
            let flows =
                |flows: &[Flow]| flows.iter().map(|flow| format!(" {}>{}", side(&flow.from), side(&flow.to))).collect::<String>();
            let placement = place(kind, &ends(targets), (!peers.is_empty()).then(|| ends(peers)).as_deref());
            let found: Vec<String> = placement.iter().map(|(namespace, own)| format!("{namespace}:{}", flows(own))).collect();
            assert_eq!(found.join("; "), expected, "{kind:?} {targets} from {peers}");
        }
    }
}
