//! NetworkPolicy on a node: what enters and leaves its pods, as one nftables table per IP family.
//!
//! - [`plan`]: (policies, namespaces, pods, the addresses given out here) → per isolated pod, what is allowed.
//! - [`text`]: that in nft's language.
//!
//! Only forwarded traffic is filtered. Traffic between a node and its own pods is not forwarded, so probes always pass, as the
//! specification requires, and so does cluster DNS. Replies and established connections pass through conntrack.
//!
//! Endpoints behind Services are judged by their own addresses, after translation; sources before it. What comes
//! through another node's node port (policy `Cluster`) has that node's address.
//!
//! # Limits
//! What is not allowed is dropped, not refused.

pub mod plan;
pub mod text;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::networking::v1::NetworkPolicy;

use super::service::backends::Protocol;

/// A pod as policies see it, wherever it runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PolicyPod {
    /// `metadata.namespace`
    pub namespace: String,
    /// `metadata.name`
    pub name: String,
    /// `metadata.labels`
    pub labels: BTreeMap<String, String>,
    /// Its addresses; none while it has none, has ended, or has its node's.
    pub ips: Vec<IpAddr>,
    /// Its containers' ports that have names.
    pub ports: Vec<(String, Protocol, u16)>,
}

impl PolicyPod {
    /// From an object.
    pub fn of(pod: &Pod) -> Self {
        let (spec, status) = (pod.spec.as_ref(), pod.status.as_ref());
        let ended = balsa_api::pod::is_terminal(pod);
        let on_host = spec.is_some_and(|spec| spec.host_network == Some(true));
        let ips = status.into_iter().flat_map(|status| status.pod_ips.iter().flatten()).map(|ip| ip.ip.as_str());
        let ips = ips.chain(status.and_then(|status| status.pod_ip.as_deref()));
        let mut ips: Vec<IpAddr> = ips.filter(|_| !ended && !on_host).filter_map(|ip| ip.parse().ok()).collect();
        ips.sort_unstable();
        ips.dedup();
        let sidecars = spec.into_iter().flat_map(|spec| spec.init_containers.iter().flatten());
        let sidecars = sidecars.filter(|container| container.restart_policy.as_deref() == Some("Always"));
        let containers = spec.into_iter().flat_map(|spec| &spec.containers).chain(sidecars);
        let ports = containers.flat_map(|container| container.ports.iter().flatten()).filter_map(|port| {
            let protocol = Protocol::parse(port.protocol.as_deref())?;
            Some((port.name.clone().filter(|name| !name.is_empty())?, protocol, u16::try_from(port.container_port).ok()?))
        });
        Self {
            namespace: pod.metadata.namespace.clone().unwrap_or_default(),
            name: pod.metadata.name.clone().unwrap_or_default(),
            labels: pod.metadata.labels.clone().unwrap_or_default(),
            ips,
            ports: ports.collect(),
        }
    }
}

/// The cluster state that policies are computed from.
#[derive(Debug, Clone, Default)]
pub struct Inputs {
    /// All policies.
    pub policies: Vec<Arc<NetworkPolicy>>,
    /// Labels of all namespaces.
    pub namespaces: BTreeMap<String, BTreeMap<String, String>>,
    /// All pods.
    pub pods: Vec<Arc<PolicyPod>>,
}

/// A pod of this node that has a network of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalPod {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Addresses given out to it.
    pub ips: Vec<IpAddr>,
}
