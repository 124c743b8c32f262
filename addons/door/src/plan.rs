//! Where a connection goes, which routes that needs, and which publishers there should be. Pure.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;

use balsa_api::cidr::Cidr;
use balsa_api::load_balancer::{PortMapping, addresses, is_ours};
use balsa_nodeagent_network::routes::Route;
use balsa_routes::sites::Target;
use balsa_routes::table::{NAME, NAMESPACE, ServicePort};
use k8s_openapi::api::core::v1::{Node, Service};
use k8s_openapi::api::networking::v1::Ingress;

/// The target of a `--node-port`, or why there is none.
pub fn of_node_port(node_port: u16, services: &[Arc<Service>]) -> Result<Target, String> {
    let target = |service: &Arc<Service>| {
        let mut ports = service.spec.as_ref()?.ports.iter().flatten().filter(|port| port.node_port == Some(node_port.into()));
        let port = ports.find(|port| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"))?;
        let name = format!("{}/{}", service.metadata.namespace.as_ref()?, service.metadata.name.as_ref()?);
        Some(Target::Endpoints(ServicePort { name, port: port.name.clone().unwrap_or_default() }))
    };
    services.iter().find_map(target).ok_or_else(|| format!("no Service has the TCP node port {node_port}"))
}

/// The target of a `--port`, given its Service if that exists; or why there is none.
pub fn of_mapping(mapping: &PortMapping, service: Option<&Service>) -> Result<Target, String> {
    let name = format!("{}/{}", mapping.namespace, mapping.service);
    let spec = service.and_then(|service| service.spec.as_ref()).ok_or_else(|| format!("there is no Service {name}"))?;
    let mut ports = spec.ports.iter().flatten().filter(|port| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"));
    let port = ports.find(|port| port.name.as_ref() == Some(&mapping.port) || mapping.port.parse() == Ok(port.port));
    let port = port.ok_or_else(|| format!("the Service {name} has no TCP port {}", mapping.port))?;
    Ok(Target::Endpoints(ServicePort { name, port: port.name.clone().unwrap_or_default() }))
}

/// The target of port 80 or 443 without sites: Balsa's proxy while that exists, else the address of the oldest Ingress that has one.
pub fn of_ingresses(port: u16, proxy: Option<&Service>, ingresses: &[Arc<Ingress>]) -> Result<Target, String> {
    if proxy.is_some() {
        let mapping =
            PortMapping { host: port, namespace: NAMESPACE.to_owned(), service: NAME.to_owned(), port: port.to_string() };
        return of_mapping(&mapping, proxy);
    }
    let address = |ingress: &Arc<Ingress>| {
        let points = ingress.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?;
        Some((
            ingress.metadata.creation_timestamp.clone(),
            points.iter().find_map(|point| point.ip.as_ref()?.parse::<IpAddr>().ok())?,
        ))
    };
    match ingresses.iter().filter_map(address).min() {
        Some((_, address)) => Ok(Target::Address((address, port).into())),
        None if ingresses.is_empty() => {
            Err("the cluster has no Ingress, and no Gateway with an address: see `kubectl create ingress --help`".to_owned())
        }
        None => Err("no Ingress has an address: `kubectl describe ingress --all-namespaces` shows their events".to_owned()),
    }
}

/// Each node's pods through that node, and the rest of the pods' range, which a custom network may use, through a ready one.
pub fn routes(nodes: &[Arc<Node>], pods: Cidr) -> Vec<Route> {
    let mut routes = BTreeMap::new();
    for node in nodes {
        let own = node.status.iter().flat_map(|status| status.addresses.iter().flatten()).filter(|own| own.type_ == "InternalIP");
        let Some(via) = own.filter_map(|own| pods.family().parse_address(&own.address)).next() else { continue };
        let range = node.spec.as_ref().and_then(|spec| spec.pod_cidr.as_ref()?.parse().ok());
        let ranges = range.into_iter().chain(balsa_api::pod::is_node_ready(node).then_some(pods));
        for range in ranges {
            routes.entry(range).or_insert(via);
        }
    }
    routes.into_iter().map(|(destination, via)| Route { destination, via: Some(via) }).collect()
}

/// One port of a publisher: `30080/tcp=172.16.213.130:80`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Relay {
    pub listen: u16,
    pub is_udp: bool,
    pub to: SocketAddr,
}

impl Relay {
    /// `30080/tcp`, as Docker names a port.
    pub fn port(&self) -> String {
        format!("{}/{}", self.listen, if self.is_udp { "udp" } else { "tcp" })
    }
}

impl fmt::Display for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.port(), self.to)
    }
}

impl FromStr for Relay {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = || {
            let (port, to) = text.split_once('=')?;
            let (listen, protocol) = port.split_once('/').filter(|(_, protocol)| ["tcp", "udp"].contains(protocol))?;
            Some(Self { listen: listen.parse().ok()?, is_udp: protocol == "udp", to: to.parse().ok()? })
        };
        parsed().ok_or("use a form such as 30080/tcp=172.16.213.130:80")
    }
}

/// The ports to publish for a Service: each under its node port's number, which is unique in the cluster and stays.
pub fn relays(service: &Service) -> Vec<Relay> {
    let is_proxy = (service.metadata.namespace.as_deref(), service.metadata.name.as_deref()) == (Some(NAMESPACE), Some(NAME));
    let address = addresses(service).first().and_then(|address| address.parse::<IpAddr>().ok());
    let Some(address) = address.filter(|_| is_ours(service) && !is_proxy) else { return Vec::new() };
    let ports =
        service.spec.iter().flat_map(|spec| spec.ports.iter().flatten()).filter(|port| port.protocol.as_deref() != Some("SCTP"));
    let relay = |port: &k8s_openapi::api::core::v1::ServicePort| {
        let (listen, to) = (port.node_port?.try_into().ok()?, (address, port.port.try_into().ok()?).into());
        Some(Relay { listen, is_udp: port.protocol.as_deref() == Some("UDP"), to })
    };
    ports.filter_map(relay).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn object<T: serde::de::DeserializeOwned>(spec: Value, address: Option<&str>) -> T {
        let status = json!({"loadBalancer": {"ingress": [{"ip": address}]}});
        serde_json::from_value(json!({"metadata": {"name": "web", "namespace": "default"}, "spec": spec, "status": status}))
            .unwrap()
    }

    #[test]
    fn a_port_is_found_by_number_or_name_and_what_is_missing_is_named() {
        let service: Service =
            object(json!({"ports": [{"name": "dns", "port": 53, "protocol": "UDP"}, {"name": "http", "port": 80}]}), None);
        let target = |text: &str, service| of_mapping(&text.parse().unwrap(), service);
        let http = Ok(Target::Endpoints(ServicePort { name: "default/web".into(), port: "http".into() }));
        assert_eq!([target("81:web:80", Some(&service)), target("81:web:http", Some(&service))], [http.clone(), http]);
        assert_eq!(target("81:web:53", Some(&service)), Err("the Service default/web has no TCP port 53".into()));
        assert_eq!(target("81:shop/db:80", None), Err("there is no Service shop/db".into()));
    }

    #[test]
    fn ingresses_of_another_controller_are_reached_at_their_address() {
        let target = |address| of_ingresses(443, None, &[Arc::new(object(json!({}), address))]);
        assert_eq!(target(Some("172.16.0.200")), Ok(Target::Address("172.16.0.200:443".parse().unwrap())));
        assert!(target(None).unwrap_err().contains("no Ingress has an address"));
    }

    #[test]
    fn a_load_balancer_is_published_under_its_node_ports() {
        let ports = json!([{"port": 80, "nodePort": 30080}, {"port": 53, "nodePort": 30053, "protocol": "UDP"}, {"port": 81}]);
        let of = |kind: &str, address| relays(&object(json!({"type": kind, "ports": ports}), address));
        let all = of("LoadBalancer", Some("fd00::9"));
        assert_eq!(all, ["30080/tcp=[fd00::9]:80", "30053/udp=[fd00::9]:53"].map(|text| text.parse().unwrap()));
        assert!(all.iter().all(|relay| relay.to_string().parse() == Ok(*relay)));
        assert!(of("LoadBalancer", None).is_empty() && of("NodePort", Some("fd00::9")).is_empty());
    }
}
