//! The network of a node that is a machine of its own. Pods in the machine's subnet are reached by direct routes, others by VXLAN.

pub mod firewall;
pub mod vxlan;

use std::net::{IpAddr, Ipv4Addr};

use anyhow::{Context as _, Result, anyhow};
use balsa_api::cidr::{Cidr, Family};
use futures::TryStreamExt as _;
use rtnetlink::packet_route::address::AddressAttribute;
use rtnetlink::packet_route::link::{LinkAttribute, LinkLayerType};

use crate::routes::{self, Route};
use crate::{Peer, nft};

/// The name of its nftables table, and the prefix of the others.
pub const TABLE: &str = "balsa-machine";

/// The interface with the node's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Uplink {
    pub address: Ipv4Addr,
    pub subnet: Cidr,
    pub mtu: u32,
}

fn lost(address: Ipv4Addr) -> String {
    format!("the machine no longer has the address {address}: run `balsa up --advertise ADDRESS` on it with its new one")
}

impl Uplink {
    pub async fn find(address: Ipv4Addr) -> Result<Self> {
        let handle = routes::connect().map_err(|error| anyhow!(error))?;
        let found: Vec<_> = handle.address().dump().execute().try_collect().await?;
        let local = AddressAttribute::Local(address.into());
        let header = &found.iter().find(|message| message.attributes.contains(&local)).with_context(|| lost(address))?.header;
        let links: Vec<_> = handle.link().dump().match_ifindex(header.index).execute().try_collect().await?;
        let mut attributes = links.iter().flat_map(|link| &link.attributes);
        let mtu = attributes.find_map(|attribute| if let LinkAttribute::Mtu(mtu) = attribute { Some(*mtu) } else { None });
        // A VPN's interface has a subnet too, but carries only its peers' own addresses.
        let has_neighbours = links.iter().all(|link| link.header.link_layer_type == LinkLayerType::Ether);
        let subnet = Cidr::new(address.into(), if has_neighbours { header.prefix_len } else { 32 });
        Ok(Self { address, subnet: subnet.context("its prefix is invalid")?, mtu: mtu.context("its interface has no MTU")? })
    }

    /// Fails if the address has gone, as after a new DHCP lease. The agent may still reach the API, but no other node reaches its pods.
    pub(crate) async fn check(self) -> Result<(), String> {
        let own = routes::own_addresses(&routes::connect()?).await?;
        if own.contains(&self.address.into()) { Ok(()) } else { Err(lost(self.address)) }
    }

    /// It leaves room for VXLAN on every node, because a machine in another subnet may join at any time.
    pub fn pod_mtu(self) -> u32 {
        self.mtu.saturating_sub(vxlan::OVERHEAD)
    }

    /// Leads the routes with a next hop outside the subnet into the tunnel, and returns those peers.
    pub(crate) fn reroute(self, routes: &mut [Route]) -> Vec<Peer> {
        let reroute = |Route { destination, via }: &mut Route| {
            let node_ip = via.filter(|via| !self.subnet.contains(*via))?;
            *via = Some(destination.address());
            Some(Peer { pod_cidr: *destination, node_ip })
        };
        routes.iter_mut().filter_map(reroute).collect()
    }
}

/// Removes all that a node agent has added to the machine's network. Idempotent.
pub async fn remove(pods: Cidr, services: Cidr) -> Result<(), String> {
    for suffix in ["", "-services", "-policies", "-dns-policies", "-outcomes", firewall::GUARD] {
        nft::delete(Family::V4, &format!("{TABLE}{suffix}")).await?;
    }
    routes::apply(&[]).await?;
    routes::remove_link(vxlan::DEVICE).await?;
    firewall::remove_rules(pods, services).await;
    let own = routes::own_addresses(&routes::connect()?).await?.into_iter().filter(|own| services.contains(*own));
    routes::release(&Vec::from_iter(own.filter_map(|dns| if let IpAddr::V4(dns) = dns { Some(dns) } else { None }))).await
}
