//! Answers ARP and neighbour discovery for the addresses of load balancers.
//!
//! An IPv4 address is put on the loopback interface, for which Linux answers on every interface. It has a lifetime, so a node whose
//! agent is gone stops answering. An IPv6 address gets a proxy entry.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd as _;

use anyhow::{Context as _, Result};
use balsa_api::cidr::Cidr;
use futures::TryStreamExt as _;
use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{AddressFamily, LinkAddr, MsgFlags, SockFlag, SockType, sendto, socket};
use rtnetlink::packet_route::AddressFamily::Inet6;
use rtnetlink::packet_route::address::AddressAttribute;
use rtnetlink::packet_route::neighbour::{NeighbourAddress, NeighbourAttribute, NeighbourFlags};
use rtnetlink::{AddressMessageBuilder, Handle, NeighbourMessageBuilder};

use crate::{routes, sysctl};

/// Seconds: longer than it takes until another node answers for one that is not ready.
const LIFETIME: u32 = 90;

/// Answers for exactly these addresses within `ranges`, and renews their lifetime.
pub async fn answer_for(wanted: &BTreeSet<IpAddr>, ranges: &[Cidr]) -> Result<(), String> {
    for range in ranges {
        let (handle, wanted) = (routes::connect()?, wanted.iter().copied().filter(|address| range.contains(*address)).collect());
        let done =
            if range.address().is_ipv4() { hold(&handle, &wanted, *range).await } else { proxy(&handle, &wanted, *range).await };
        done.map_err(|error| format!("the addresses of load balancers: {error:#}"))?;
    }
    Ok(())
}

/// The name and the link of the interface whose subnet has this range.
fn uplink(range: Cidr) -> Result<(String, LinkAddr)> {
    let ip = |own: nix::sys::socket::SockaddrStorage| {
        own.as_sockaddr_in().map(|own| IpAddr::V4(own.ip())).or_else(|| Some(IpAddr::V6(own.as_sockaddr_in6()?.ip())))
    };
    let name = getifaddrs()?.find_map(|interface| {
        let prefix = match ip(interface.netmask?)? {
            IpAddr::V4(mask) => mask.to_bits().count_ones(),
            IpAddr::V6(mask) => mask.to_bits().count_ones(),
        };
        let subnet = Cidr::new(ip(interface.address?)?, prefix.try_into().ok()?)?;
        (subnet.prefix() < range.prefix() && subnet.overlaps(range)).then_some(interface.interface_name)
    });
    let name = name.with_context(|| format!("no interface is in the subnet of {range}"))?;
    let link =
        getifaddrs()?.filter(|interface| interface.interface_name == name).find_map(|own| own.address?.as_link_addr().copied());
    Ok((name, link.context("the interface has no link address")?))
}

async fn hold(handle: &Handle, wanted: &BTreeSet<IpAddr>, range: Cidr) -> Result<()> {
    let loopback = routes::link_index(handle, "lo").await.context("no loopback interface")?;
    let mut held = BTreeSet::new();
    for message in handle.address().dump().match_ifindex(loopback).execute().try_collect::<Vec<_>>().await? {
        let own = message.attributes.iter().find_map(|attribute| match attribute {
            AddressAttribute::Local(own) if range.contains(*own) => Some(*own),
            _ => None,
        });
        match own {
            Some(own) if !wanted.contains(&own) => handle.address().del(message).execute().await?,
            own => held.extend(own),
        }
    }
    for address in wanted {
        let message =
            AddressMessageBuilder::<IpAddr>::new().ifindex(loopback).address(*address, 32).lifetimes(LIFETIME, LIFETIME);
        handle.address().replace(message.build()).execute().await?;
        if let (IpAddr::V4(new), false) = (address, held.contains(address)) {
            tell_neighbours(*new, uplink(range)?.1)?;
        }
    }
    Ok(())
}

/// A gratuitous ARP request (RFC 5227), so that neighbours forget the node that had the address before.
fn tell_neighbours(address: Ipv4Addr, link: LinkAddr) -> Result<()> {
    let (own, address) = (link.addr().unwrap_or_default(), address.octets());
    // The EtherType ARP; Ethernet and IPv4 with the lengths of their addresses; a request.
    let header = [0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, 1];
    let frame = [&[0xff; 6][..], &own, &header, &own, &address, &[0; 6], &address].concat();
    let raw = socket(AddressFamily::Packet, SockType::Raw, SockFlag::SOCK_CLOEXEC, None)?;
    sendto(raw.as_raw_fd(), &frame, &link, MsgFlags::empty())?;
    Ok(())
}

async fn proxy(handle: &Handle, wanted: &BTreeSet<IpAddr>, range: Cidr) -> Result<()> {
    for message in handle.neighbour().dump().proxy().match_family(Inet6).execute().try_collect::<Vec<_>>().await? {
        let is_stale = |attribute: &NeighbourAttribute| {
            matches!(attribute, NeighbourAttribute::Destination(NeighbourAddress::Inet6(own))
                if range.contains((*own).into()) && !wanted.contains(&(*own).into()))
        };
        if message.attributes.iter().any(is_stale) {
            handle.neighbour().del(message).execute().await?;
        }
    }
    for address in wanted {
        let (name, link) = uplink(range)?;
        sysctl::proxy_neighbours(&name);
        let entry = NeighbourMessageBuilder::new().ifindex(link.ifindex().try_into()?).destination(*address);
        handle.neighbour().replace(entry.flags(NeighbourFlags::Proxy).build()).execute().await?;
    }
    Ok(())
}
