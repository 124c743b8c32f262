//! What the load balancer's controller, the node agents, the door and `balsa up` agree on.

use std::str::FromStr;

use k8s_openapi::api::core::v1::{Node, Service};

use crate::cidr::Cidr;

/// On a node: the ranges, comma-separated, in which it can answer for a Service's address.
pub const RANGES: &str = "balsa.dev/load-balancer-ranges";
/// The label of nodes that no load balancer sends to.
pub const EXCLUDED: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

/// See [`RANGES`].
pub fn ranges(node: &Node) -> Vec<Cidr> {
    let text = node.metadata.annotations.as_ref().and_then(|annotations| annotations.get(RANGES));
    text.iter().flat_map(|text| text.split(',')).filter_map(|range| range.parse().ok()).collect()
}

/// Whether a node may take the traffic of load balancers, once it is ready.
pub fn is_eligible(node: &Node) -> bool {
    node.metadata.deletion_timestamp.is_none()
        && node.metadata.labels.as_ref().is_none_or(|labels| !labels.contains_key(EXCLUDED))
}

/// Whether a Service is for the built-in load balancer.
pub fn is_ours(service: &Service) -> bool {
    let wants = service
        .spec
        .as_ref()
        .is_some_and(|spec| spec.type_.as_deref() == Some("LoadBalancer") && spec.load_balancer_class.is_none());
    wants && service.metadata.deletion_timestamp.is_none()
}

/// Whether only nodes with endpoints of it will do.
pub fn is_local(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| spec.external_traffic_policy.as_deref() == Some("Local"))
}

/// The addresses that a Service has now.
pub fn addresses(service: &Service) -> Vec<&str> {
    let ingress = service.status.as_ref().and_then(|status| status.load_balancer.as_ref()?.ingress.as_ref());
    ingress.into_iter().flatten().filter_map(|ingress| ingress.ip.as_deref()).collect()
}

/// The label of a container that publishes a load balancer's ports; its value is `NAMESPACE/NAME` of the Service.
pub const PUBLISHER: &str = "balsa.publisher";

/// `HOST:[NAMESPACE/]SERVICE:PORT`: a port on localhost that leads to a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortMapping {
    pub host: u16,
    pub namespace: String,
    pub service: String,
    /// The number or the name of the Service's port.
    pub port: String,
}

impl FromStr for PortMapping {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_name =
            |name: &str| (1..=63).contains(&name.len()) && name.bytes().all(|c| matches!(c, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        let number = |text: &str| text.parse::<u16>().ok().filter(|port| *port > 0);
        let parsed = || {
            let [host, service, port] = text.split(':').collect::<Vec<_>>()[..] else { return None };
            let (namespace, service) = service.split_once('/').unwrap_or(("default", service));
            let is_port = number(port).is_some() || (is_name(port) && port.contains(|c: char| c.is_ascii_lowercase()));
            let (host, is_valid) = (number(host)?, is_name(namespace) && is_name(service) && is_port);
            is_valid.then(|| Self { host, namespace: namespace.to_owned(), service: service.to_owned(), port: port.to_owned() })
        };
        parsed().ok_or_else(|| "use HOST:SERVICE:PORT or HOST:NAMESPACE/SERVICE:PORT, such as 5432:db:5432".to_owned())
    }
}

/// `HOST:NODEPORT`: a port on localhost that leads to the Service with that node port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodePortMapping {
    pub host: u16,
    pub node_port: u16,
}

impl FromStr for NodePortMapping {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once(':').map(|(host, node_port)| (host.parse::<u16>(), node_port.parse::<u16>())) {
            Some((Ok(host @ 1..), Ok(node_port @ 30_000..=32_767))) => Ok(Self { host, node_port }),
            _ => Err("HOST:NODEPORT needs a NodePort from 30000 to 32767"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_mapping_names_a_service_and_two_ports() {
        let parsed = |text: &str| {
            text.parse().map(|own: PortMapping| format!("{} {} {} {}", own.host, own.namespace, own.service, own.port))
        };
        assert_eq!(
            [parsed("81:web:80"), parsed("81:shop/web:http")],
            [Ok("81 default web 80".into()), Ok("81 shop web http".into())]
        );
        for text in [
            "",
            "81",
            "81:80",
            "0:web:80",
            "70000:web:80",
            "81:web:0",
            "81:web:70000",
            "81:a b:80",
            "81:/web:80",
            "81:web:80/udp",
        ] {
            assert!(parsed(text).is_err(), "{text}");
        }
    }
}
