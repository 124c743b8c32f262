//! The VXLAN device. It has the first address of the node's pod range, which no pod gets, and a MAC made of the node's address.
//! So the Node objects tell all that peers need, and nothing is learned or flooded.

use std::net::IpAddr;

use anyhow::{Context as _, Result, anyhow};
use balsa_api::cidr::Cidr;
use balsa_api::machines::VXLAN_PORT;
use futures::TryStreamExt as _;
use rtnetlink::packet_route::link::LinkAttribute;
use rtnetlink::packet_route::neighbour::NeighbourFlags;
use rtnetlink::{Handle, LinkVxlan, NeighbourMessageBuilder, packet_route::AddressFamily};

use super::Uplink;
use crate::{Peer, routes};

pub const DEVICE: &str = "balsa-vxlan";
/// Bytes of the outer IPv4, UDP and VXLAN headers and the inner Ethernet header.
pub const OVERHEAD: u32 = 50;
/// Flannel has 1 on the same port.
const NETWORK_ID: u32 = 98;

fn mac(node: IpAddr) -> Vec<u8> {
    let octets = if let IpAddr::V4(node) = node { node.octets() } else { [0; 4] };
    [&[0x02, 0x62][..], &octets].concat()
}

/// Whether the device exists and was made for this address of the node.
async fn is_current(handle: &Handle, uplink: Uplink) -> bool {
    let mut links = Box::pin(handle.link().dump().match_name(DEVICE.to_owned()).execute());
    let link = links.try_next().await.ok().flatten();
    link.is_some_and(|link| link.attributes.contains(&LinkAttribute::Address(mac(uplink.address.into()))))
}

/// Makes the device if there are `peers`, and points their ends of it at their nodes. Returns its index.
pub async fn connect(uplink: Uplink, own: Cidr, peers: &[Peer]) -> Result<Option<u32>> {
    if peers.is_empty() {
        return Ok(None);
    }
    let handle = routes::connect().map_err(|error| anyhow!(error))?;
    if !is_current(&handle, uplink).await {
        routes::remove_link(DEVICE).await.map_err(|error| anyhow!(error))?;
        let device = LinkVxlan::new(DEVICE, NETWORK_ID).local(uplink.address).port(VXLAN_PORT).learning(false);
        let device = device.address(mac(uplink.address.into())).mtu(uplink.pod_mtu()).up();
        handle.link().add(device.build()).execute().await.context("cannot create a VXLAN device")?;
    }
    let index = routes::link_index(&handle, DEVICE).await.context("the VXLAN device is gone")?;
    if !routes::own_addresses(&handle).await.map_err(|error| anyhow!(error))?.contains(&own.address()) {
        handle.address().add_ip(index, own.address(), 32).execute().await?;
    }
    for Peer { pod_cidr, node_ip } in peers {
        let mac = mac(*node_ip);
        let entry = |address| NeighbourMessageBuilder::new().ifindex(index).destination(address).link_layer_address(&mac);
        handle.neighbour().replace(entry(pod_cidr.address()).build()).execute().await?;
        let forwarding = entry(*node_ip).family(AddressFamily::Bridge).flags(NeighbourFlags::Own);
        handle.neighbour().replace(forwarding.build()).execute().await?;
    }
    Ok(Some(index))
}
