//! Checks that a pod's veth pair still ends in this node's namespace.
//!
//! A veth names its peer by interface index, and indexes restart in each namespace. After the node's namespace is recreated,
//! another pod's veth often has the old index. So the node's end is checked too: its peer must be the pod's interface in the
//! pod's namespace.

use std::fs::File;
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;

use balsa_nodeagent_runtime::{RuntimeError, RuntimeResult};
use futures::{StreamExt as _, TryStreamExt as _};
use rtnetlink::Handle;
use rtnetlink::packet_core::{NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use rtnetlink::packet_route::RouteNetlinkMessage;
use rtnetlink::packet_route::address::AddressAttribute;
use rtnetlink::packet_route::link::LinkAttribute;
use rtnetlink::packet_route::nsid::{NsIdAttribute, NsIdMessage};

use super::{netns, routes};

/// A pod's interface as it is inside.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodEnd {
    /// Its index in the pod.
    pub index: u32,
    /// Index of the veth peer, in another namespace.
    pub peer: u32,
    /// Its addresses.
    pub addresses: Vec<IpAddr>,
}

/// What an interface in a pod's network namespace is.
///
/// # Errors
/// [`RuntimeError::Network`] where there is no such interface or the namespace cannot be entered.
pub async fn pod_end(namespace: &File, name: &'static str) -> RuntimeResult<PodEnd> {
    let namespace = namespace.try_clone().map_err(|error| RuntimeError::Network(error.to_string()))?;
    netns::run_inside(namespace, move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| RuntimeError::Network(error.to_string()))?;
        runtime.block_on(read(name)).map_err(|error| RuntimeError::Network(format!("{name}: {error}")))
    })
    .await
}

async fn read(name: &str) -> Result<PodEnd, String> {
    let handle = routes::connect()?;
    let mut links = Box::pin(handle.link().dump().match_name(name.to_owned()).execute());
    let link = links.try_next().await.map_err(|error| error.to_string())?.ok_or("no such interface")?;
    let mut addresses = Vec::new();
    let mut messages = Box::pin(handle.address().dump().match_ifindex(link.header.index).execute());
    while let Some(message) = messages.try_next().await.map_err(|error| error.to_string())? {
        addresses.extend(message.attributes.iter().filter_map(|attribute| match attribute {
            AddressAttribute::Address(ip) => Some(*ip),
            _ => None,
        }));
    }
    Ok(PodEnd { index: link.header.index, peer: other_end(&link.attributes).unwrap_or(0), addresses })
}

fn other_end(attributes: &[LinkAttribute]) -> Option<u32> {
    attributes.iter().find_map(|attribute| match attribute {
        LinkAttribute::Link(index) => Some(*index),
        _ => None,
    })
}

/// Whether the other end of a pod's interface is here, and the node's routes to the pod's addresses lead through it.
pub async fn leads_here(namespace: &File, end: &PodEnd) -> bool {
    let Ok(handle) = routes::connect() else { return false };
    let mut links = Box::pin(handle.link().dump().match_ifindex(end.peer).execute());
    let Ok(Some(link)) = links.try_next().await else { return false };
    if other_end(&link.attributes) != Some(end.index) {
        return false;
    }
    let Ok(routed) = routes::hosts_through(&handle, end.peer).await else { return false };
    let is_routed = |ip: &IpAddr| matches!(ip, IpAddr::V4(ip) if routed.contains(ip));
    if !end.addresses.iter().any(is_routed) {
        return false;
    }
    let where_it_leads = link.attributes.iter().find_map(|attribute| match attribute {
        LinkAttribute::LinkNetNsId(id) => Some(*id),
        _ => None,
    });
    where_it_leads.is_some() && where_it_leads == number_of(handle, namespace).await
}

/// Our ID (nsid) for another namespace; the kernel assigns it with the first veth pair between the two.
async fn number_of(handle: Handle, namespace: &File) -> Option<i32> {
    let descriptor = u32::try_from(namespace.as_raw_fd()).ok()?;
    let mut question = NsIdMessage::default();
    question.attributes.push(NsIdAttribute::Fd(descriptor));
    let mut message = NetlinkMessage::from(RouteNetlinkMessage::GetNsId(question));
    message.header.flags = NLM_F_REQUEST;
    let mut answers = Box::pin(handle.request(message).ok()?);
    let NetlinkPayload::InnerMessage(RouteNetlinkMessage::NewNsId(answer)) = answers.next().await?.ok()?.payload else {
        return None;
    };
    answer.attributes.iter().find_map(|attribute| match attribute {
        NsIdAttribute::Id(id) if *id >= 0 => Some(*id),
        _ => None,
    })
}
