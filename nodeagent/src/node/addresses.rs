//! The addresses of this node, and the next hops to the pods of other nodes.

use std::net::{IpAddr, Ipv4Addr, UdpSocket};

use balsa_api::cidr::{Cidr, Family};
use k8s_openapi::api::core::v1::Node;

use crate::network::Peer;

/// The node's addresses, the primary first. What is not `given` is taken from the default route.
pub(crate) fn own(given: &[IpAddr], dual_stack: bool) -> Vec<IpAddr> {
    let primary = || of_default_route(Family::V4).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
    if !dual_stack {
        return vec![given.first().copied().unwrap_or_else(primary)];
    }
    let given = |family: Family| given.iter().copied().find(|address| Family::of(*address) == family);
    let secondary = given(Family::V6).or_else(|| of_default_route(Family::V6));
    std::iter::once(given(Family::V4).unwrap_or_else(primary)).chain(secondary).collect()
}

/// The source address towards a documentation range. No packet is sent.
fn of_default_route(family: Family) -> Option<IpAddr> {
    let (any, far) = if family == Family::V4 { ("0.0.0.0:0", "192.0.2.1:9") } else { ("[::]:0", "[2001:db8::1]:9") };
    let socket = UdpSocket::bind(any).ok()?;
    socket.connect(far).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// A node's pod ranges, the primary first.
pub(crate) fn pod_ranges(node: &Node) -> Vec<String> {
    let Some(spec) = &node.spec else { return Vec::new() };
    let all = spec.pod_cidrs.clone().filter(|ranges| !ranges.is_empty());
    all.unwrap_or_else(|| spec.pod_cidr.iter().filter(|range| !range.is_empty()).cloned().collect())
}

/// A node's pod ranges, each with the node's address of the same family. A range without one is left out.
pub(crate) fn peers(node: &Node) -> Vec<Peer> {
    let addresses = node.status.as_ref().and_then(|status| status.addresses.as_deref()).unwrap_or_default();
    let peer = |range: &String| {
        let pod_cidr: Cidr = range.parse().ok()?;
        let mut internal = addresses.iter().filter(|address| address.type_ == "InternalIP");
        Some(Peer { pod_cidr, node_ip: internal.find_map(|address| pod_cidr.family().parse_address(&address.address))? })
    };
    pod_ranges(node).iter().filter_map(peer).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_next_hop_is_of_the_family_of_its_range() {
        let hops = |spec: Value, addresses: &[&str]| {
            let addresses: Value = addresses.iter().map(|address| json!({"type": "InternalIP", "address": address})).collect();
            let node = serde_json::from_value(json!({"spec": spec, "status": {"addresses": addresses}})).unwrap();
            peers(&node).iter().map(|peer| format!("{} via {}", peer.pod_cidr, peer.node_ip)).collect::<Vec<_>>()
        };
        let both = || json!({"podCIDRs": ["10.244.1.0/24", "fd01::/64"]});
        assert_eq!(hops(both(), &["fd00::2", "10.0.0.2"]), ["10.244.1.0/24 via 10.0.0.2", "fd01::/64 via fd00::2"]);
        assert_eq!(hops(both(), &["10.0.0.2"]), ["10.244.1.0/24 via 10.0.0.2"]);
        assert_eq!(hops(json!({"podCIDR": "10.244.1.0/24"}), &["10.0.0.2"]), ["10.244.1.0/24 via 10.0.0.2"]);
        assert!(hops(json!({"podCIDR": ""}), &["10.0.0.2"]).is_empty());
    }

    #[test]
    fn ipv4_comes_first_with_dual_stack() {
        let (v4, v6): (IpAddr, IpAddr) = ("10.0.0.2".parse().unwrap(), "fd00::2".parse().unwrap());
        assert_eq!(own(&[v6, v4], true), [v4, v6]);
        assert_eq!(own(&[v4, v6], false), [v4]);
    }
}
