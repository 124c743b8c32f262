//! Routes to the pods of other nodes.
//!
//! Routes are computed by a pure function and set through netlink. Ours carry their own protocol number, so that stale ones are
//! found after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use balsa_api::cidr::Cidr;
use futures::TryStreamExt as _;
use rtnetlink::packet_route::AddressFamily;
use rtnetlink::packet_route::address::AddressAttribute;
use rtnetlink::packet_route::route::{RouteAddress, RouteAttribute, RouteFlags, RouteMessage, RouteProtocol, RouteType};
use rtnetlink::{Handle, RouteMessageBuilder};

use super::Peer;

/// Marks our routes; free in the kernel's list and in iproute2's.
const PROTOCOL: u8 = 98;

/// Where packets of a range go.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Route {
    /// The range.
    pub destination: Cidr,
    /// Next hop; `None`: answered with "unreachable".
    pub via: Option<IpAddr>,
}

/// What should be there in one IP family: one route per peer, and "unreachable" for the rest of the cluster range. Peers with our
/// range are left out.
pub fn wanted(cluster: Cidr, own: Cidr, peers: &BTreeSet<Peer>) -> Vec<Route> {
    let mut routes = BTreeMap::from([(cluster, None)]);
    let of_family = peers.iter().filter(|peer| peer.pod_cidr.family() == cluster.family());
    routes.extend(of_family.map(|peer| (peer.pod_cidr, Some(peer.node_ip))));
    routes.remove(&own);
    routes.into_iter().map(|(destination, via)| Route { destination, via }).collect()
}

/// Reconciles our routes. A next hop that is a local address is a node on the same network stack: its pods are routed like ours.
///
/// # Errors
/// Names what could not be set; the rest is set all the same.
pub async fn apply(wanted: &[Route]) -> Result<(), String> {
    apply_with_tunnel(wanted, None).await
}

/// As [`apply`]. A next hop within its route's own destination is the far end of the interface `tunnel`.
pub(crate) async fn apply_with_tunnel(wanted: &[Route], tunnel: Option<u32>) -> Result<(), String> {
    let handle = connect()?;
    let own = own_addresses(&handle).await?;
    let wanted: Vec<Route> = wanted.iter().filter(|route| route.via.is_none_or(|via| !own.contains(&via))).copied().collect();
    let present = ours(&handle).await?;
    let mut problems = Vec::new();
    for route in wanted.iter().filter(|route| !present.iter().any(|(there, _)| there == *route)) {
        let Some(mut message) = message(*route) else { continue };
        if let Some(index) = tunnel.filter(|_| route.via.is_some_and(|via| route.destination.contains(via))) {
            message.attributes.push(RouteAttribute::Oif(index));
            message.header.flags.insert(RouteFlags::OnLink);
        }
        if let Err(error) = handle.route().replace(message).execute().await {
            let via = route.via.map_or_else(|| "unreachable".to_owned(), |via| format!("via {via}"));
            problems.push(format!("route {} {via}: {error}", route.destination));
        }
    }
    for (_, message) in present.into_iter().filter(|(there, _)| is_stale(*there, &wanted)) {
        if let Err(error) = handle.route().del(message).execute().await {
            problems.push(format!("removing a route: {error}"));
        }
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("; ")) }
}

/// Whether the route's destination is no longer wanted; changed routes were replaced already.
fn is_stale(there: Route, wanted: &[Route]) -> bool {
    !wanted.iter().any(|route| route.destination == there.destination)
}

/// Removes an interface. Idempotent.
pub async fn remove_link(name: &str) -> Result<(), String> {
    let handle = connect()?;
    let Some(index) = link_index(&handle, name).await else { return Ok(()) };
    handle.link().del_ifindex(index).execute().await.map_err(|error| format!("removing {name}: {error}"))
}

/// Adds these addresses to the loopback interface. Idempotent.
pub async fn hold(ips: &[Ipv4Addr]) -> Result<(), String> {
    if ips.is_empty() {
        return Ok(());
    }
    let handle = connect()?;
    let own = own_addresses(&handle).await?;
    let loopback = link_index(&handle, "lo").await.ok_or("no loopback interface")?;
    for ip in ips.iter().filter(|ip| !own.contains(&IpAddr::V4(**ip))) {
        let added = handle.address().replace_ip(loopback, IpAddr::V4(*ip), 32).execute().await;
        added.map_err(|error| format!("address {ip}: {error}"))?;
    }
    Ok(())
}

/// Removes these addresses from the loopback interface.
pub async fn release(ips: &[Ipv4Addr]) -> Result<(), String> {
    let handle = connect()?;
    let mut messages = Box::pin(handle.address().dump().execute());
    while let Some(message) = messages.try_next().await.map_err(|error| format!("listing addresses: {error}"))? {
        let ours =
            |attribute: &AddressAttribute| matches!(attribute, AddressAttribute::Local(IpAddr::V4(ip)) if ips.contains(ip));
        if message.header.prefix_len == 32 && message.attributes.iter().any(ours) {
            handle.address().del(message).execute().await.map_err(|error| format!("removing an address: {error}"))?;
        }
    }
    Ok(())
}

pub(super) async fn link_index(handle: &Handle, name: &str) -> Option<u32> {
    let mut links = Box::pin(handle.link().dump().match_name(name.to_owned()).execute());
    links.try_next().await.ok().flatten().map(|link| link.header.index)
}

pub(super) fn connect() -> Result<Handle, String> {
    let (connection, handle, _) = rtnetlink::new_connection().map_err(|error| format!("no netlink socket: {error}"))?;
    // Ends when the last handle is dropped.
    tokio::spawn(connection);
    Ok(handle)
}

/// Single addresses that are routed through an interface.
pub(super) async fn hosts_through(handle: &Handle, interface: u32) -> Result<Vec<Ipv4Addr>, String> {
    let mut found = Vec::new();
    let mut messages = Box::pin(handle.route().dump().match_family(AddressFamily::Inet).execute());
    while let Some(message) = messages.try_next().await.map_err(|error| format!("listing routes: {error}"))? {
        if message.header.destination_prefix_length == 32 && message.attributes.contains(&RouteAttribute::Oif(interface)) {
            found.extend(message.attributes.iter().filter_map(|attribute| match attribute {
                RouteAttribute::Destination(RouteAddress::Inet(ip)) => Some(*ip),
                _ => None,
            }));
        }
    }
    Ok(found)
}

pub(super) async fn own_addresses(handle: &Handle) -> Result<Vec<IpAddr>, String> {
    let mut own = Vec::new();
    let mut messages = Box::pin(handle.address().dump().execute());
    while let Some(message) = messages.try_next().await.map_err(|error| format!("listing addresses: {error}"))? {
        own.extend(message.attributes.iter().filter_map(|attribute| match attribute {
            AddressAttribute::Local(ip) | AddressAttribute::Address(ip @ IpAddr::V6(_)) => Some(*ip),
            _ => None,
        }));
    }
    Ok(own)
}

pub(super) async fn ours(handle: &Handle) -> Result<Vec<(Route, RouteMessage)>, String> {
    let mut found = Vec::new();
    let mut messages = Box::pin(handle.route().dump().execute());
    while let Some(message) = messages.try_next().await.map_err(|error| format!("listing routes: {error}"))? {
        if message.header.protocol == RouteProtocol::from(PROTOCOL)
            && let Some(route) = read(&message)
        {
            found.push((route, message));
        }
    }
    Ok(found)
}

fn read(message: &RouteMessage) -> Option<Route> {
    let ip = |address: &RouteAddress| match address {
        RouteAddress::Inet(ip) => Some(IpAddr::V4(*ip)),
        RouteAddress::Inet6(ip) => Some(IpAddr::V6(*ip)),
        _ => None,
    };
    let is_v6 = message.header.address_family == AddressFamily::Inet6;
    let mut address = if is_v6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let mut via = None;
    for attribute in &message.attributes {
        match attribute {
            RouteAttribute::Destination(destination) => address = ip(destination)?,
            RouteAttribute::Gateway(gateway) => via = ip(gateway),
            _ => {}
        }
    }
    let destination = Cidr::new(address, message.header.destination_prefix_length)?;
    Some(Route { destination, via })
}

/// `None` for a next hop of another family.
pub(super) fn message(route: Route) -> Option<RouteMessage> {
    let builder = RouteMessageBuilder::<IpAddr>::new_static()
        .destination_prefix(route.destination.address(), route.destination.prefix())
        .protocol(RouteProtocol::from(PROTOCOL));
    Some(match route.via {
        Some(via) if via.is_ipv4() != route.destination.address().is_ipv4() => return None,
        Some(via) => builder.gateway(via).build(),
        // Connections to a deleted pod fail immediately.
        None => builder.kind(RouteType::Unreachable).build(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cidr(text: &str) -> Cidr {
        text.parse().expect("a range")
    }

    #[test]
    fn one_route_per_peer_and_the_rest_is_unreachable() {
        let peer = |range: &str, ip: &str| Peer { pod_cidr: cidr(range), node_ip: ip.parse().expect("an address") };
        let peers =
            BTreeSet::from([peer("10.244.1.0/24", "10.0.0.1"), peer("10.244.2.0/24", "10.0.0.2"), peer("fd01::/64", "fd00::4")]);
        let routes = wanted(cidr("10.244.0.0/16"), cidr("10.244.1.0/24"), &peers);
        assert_eq!(
            routes,
            vec![
                Route { destination: cidr("10.244.0.0/16"), via: None },
                Route { destination: cidr("10.244.2.0/24"), via: Some([10, 0, 0, 2].into()) },
            ]
        );
        assert!(wanted(cidr("10.244.0.0/16"), cidr("10.244.0.0/16"), &BTreeSet::new()).is_empty());
        assert!(!is_stale(Route { via: None, ..routes[1] }, &routes));
    }

    #[test]
    fn what_is_sent_reads_back() {
        for (range, via) in [("10.244.2.0/24", ""), ("10.244.2.0/24", "10.0.0.2"), ("fd01::/64", ""), ("fd01::/64", "fd00::2")] {
            let route = Route { destination: cidr(range), via: via.parse().ok() };
            assert_eq!(message(route).as_ref().and_then(read), Some(route));
        }
    }
}
