//! `--ingress-service`: the node's own ports 80 and 443 lead to a Service, unless a pod has them as hostPorts.

use std::net::IpAddr;
use std::sync::Arc;

use balsa_api::pod::is_terminal;
use balsa_client::informer::Informer;
use k8s_openapi::api::core::v1::{Pod, Service};

use super::admission::host_ports;
use crate::network::service::plan::Plan;

/// The Service, and the pods that come before it.
pub struct WebPorts {
    /// Its name in kube-system.
    pub service: String,
    /// Those of this node.
    pub pods: Informer<Pod>,
}

impl WebPorts {
    /// Adds the ports that are free.
    pub fn add_to(&self, plan: &mut Plan, services: &Informer<Service>) {
        let Some(service) = services.cache().get("kube-system", &self.service) else { return };
        let addresses = service.spec.iter().flat_map(|spec| spec.cluster_ips.iter().flatten());
        for address in addresses.filter_map(|address| address.parse::<IpAddr>().ok()) {
            for port in free(&self.pods.cache().list()) {
                plan.add_node_port(address, port);
            }
        }
    }
}

fn free(pods: &[Arc<Pod>]) -> Vec<u16> {
    let mut ports = vec![80, 443];
    for taken in pods.iter().filter(|pod| !is_terminal(pod)).flat_map(|pod| host_ports(pod)) {
        if taken.protocol.as_deref().is_none_or(|protocol| protocol == "TCP") {
            ports.retain(|port| taken.host_port != Some(i32::from(*port)));
        }
    }
    ports
}
