//! Finds the proxy behind each Ingress and Gateway, of any controller, for the HTTP ports of localhost. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use balsa_api::classes::{applies, named_by};
use balsa_api::cursor::{list, text};
use balsa_api::load_balancer::addresses;
use balsa_routes::sites::{Site, Sites, Target};
use balsa_routes::table::{NAME, NAMESPACE, ServicePort};
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::networking::v1::{Ingress, IngressClass};

use super::gateway::api::{Object, Observed, Parent, Route};
use super::gateway::objects::{GATEWAY_NAME, service_key};
use super::plan::{self, MAX_TABLE, is_pattern, is_tcp, json_size};
use crate::common::Key;

type Rules = BTreeSet<(String, String)>;

/// Whether a pod takes a TCP port of its node.
pub fn has_host_port(pod: &Pod, number: u16) -> bool {
    let mut ports = pod.spec.iter().flat_map(|spec| &spec.containers).flat_map(|container| container.ports.iter().flatten());
    ports.any(|port| port.host_port == Some(number.into()) && is_tcp(port.protocol.as_deref()))
}

/// False for an Ingress that has no address and names a class that does not exist.
pub fn may_be_served(ingress: &Ingress, classes: &[Arc<IngressClass>]) -> bool {
    let named = named_by(ingress);
    address_of(ingress).is_some() || named.is_none() || classes.iter().any(|class| applies(class, named))
}

fn address_of(ingress: &Ingress) -> Option<&str> {
    let points = ingress.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?;
    points.iter().find_map(|point| point.ip.as_deref()).or_else(|| points.first()?.hostname.as_deref())
}

/// The sites: Balsa's Ingresses, then Gateways, then other Ingresses. Empty if there are only Balsa's Ingresses.
pub fn plan(observed: &Observed, ours: &[Arc<Ingress>], others: &[Arc<Ingress>], pods: &[Arc<Pod>]) -> Sites {
    let of_port = |usual: u16| {
        let is_serving = |pod: &&Arc<Pod>| has_host_port(pod, usual) && balsa_api::pod::is_ready(&***pod);
        let node = pods.iter().filter(is_serving).filter_map(|pod| pod.status.as_ref()?.host_ip.as_ref()?.parse().ok()).min();
        let finder = Finder { observed, usual, node };
        let mut found = Vec::from_iter(observed.gateways.iter().flat_map(|gateway| finder.of_gateway(gateway)));
        found.extend(others.iter().filter_map(|ingress| finder.of_ingress(ingress)));
        if found.is_empty() {
            return found;
        }
        if let Some(target) = finder.of_service(usual, |key, _| *key == Key::new(NAMESPACE, NAME)).filter(|_| !ours.is_empty()) {
            found.insert(0, Site { target, rules: ours.iter().flat_map(|ingress| ingress_rules(ingress)).collect() });
        }
        joined(found)
    };
    Sites { http: of_port(80), https: of_port(443) }
}

/// One site for each target. One without rules is kept only if there is no other.
fn joined(mut found: Vec<Site>) -> Vec<Site> {
    found.sort_by_key(|site| site.rules.is_empty());
    let mut sites: Vec<Site> = Vec::new();
    let mut size = 0;
    for mut site in found {
        // The lists of both ports share a ConfigMap.
        site.rules.retain(|rule| {
            size += json_size(rule);
            size < MAX_TABLE / 2
        });
        if let Some(same) = sites.iter_mut().find(|other| other.target == site.target) {
            same.rules.extend(site.rules);
        } else if sites.is_empty() || !site.rules.is_empty() {
            size += json_size(&site.target);
            sites.push(site);
        }
    }
    sites
}

fn ingress_rules(ingress: &Ingress) -> Rules {
    let has_default = ingress.spec.as_ref().is_some_and(|spec| spec.default_backend.is_some());
    let mut rules = Rules::new();
    for rule in plan::rules(ingress) {
        let host = rule.host.clone().unwrap_or_default();
        for own in rule.http.iter().flat_map(|http| &http.paths) {
            rules.insert((host.clone(), own.path.clone().filter(|path| !is_pattern(path)).unwrap_or_default()));
        }
        if has_default {
            rules.insert((host, String::new()));
        }
    }
    if has_default && rules.is_empty() {
        rules.insert(Default::default());
    }
    rules
}

/// Path prefixes that hold all of a route's requests.
fn prefixes(route: &Route) -> Vec<String> {
    let mut all = Vec::new();
    for matches in route.rules.iter().map(|rule| list(rule, "matches")) {
        if matches.is_empty() {
            all.push(String::new());
        }
        all.extend(matches.iter().map(|own| match (text(own, "path.type"), text(own, "method.type")) {
            ("Exact" | "PathPrefix", _) => text(own, "path.value").to_owned(),
            (_, "Exact") => format!("/{}", text(own, "method.service")),
            _ => String::new(),
        }));
    }
    all
}

struct Finder<'a> {
    observed: &'a Observed,
    /// 80 or 443.
    usual: u16,
    /// A node on which a pod has that port as a hostPort.
    node: Option<IpAddr>,
}

impl Finder<'_> {
    /// The port of a chosen Service, else its usual one: Traefik's listeners have the ports of its container.
    fn of_service(&self, port: u16, is_chosen: impl Fn(&Key, &Service) -> bool) -> Option<Target> {
        let chosen = Vec::from_iter(self.observed.services.iter().filter(|(key, service)| is_chosen(key, service)));
        [port, self.usual].into_iter().find_map(|number| {
            chosen.iter().find_map(|(key, service)| {
                let mut ports = service.spec.as_ref()?.ports.iter().flatten();
                let port = ports.find(|own| own.port == i32::from(number) && is_tcp(own.protocol.as_deref()))?;
                Some(Target::Endpoints(ServicePort { name: key.to_string(), port: port.name.clone().unwrap_or_default() }))
            })
        })
    }

    /// Where the address in a status leads. Manifests for kind have `localhost` or nothing there, and mean their hostPorts.
    fn of_address(&self, address: &str, port: u16) -> Option<Target> {
        let has_address = |key: &Key, service: &Service| {
            addresses(service).contains(&address)
                || service.spec.iter().flat_map(|spec| spec.cluster_ips.iter().flatten()).any(|own| own == address)
                || address.split('.').take(3).eq([key.name.as_str(), &key.namespace, "svc"])
        };
        self.of_service(port, has_address).or_else(|| match address.parse::<IpAddr>() {
            Ok(address) if !address.is_loopback() => Some(Target::Address((address, port).into())),
            _ => Some(Target::Address((self.node?, self.usual).into())),
        })
    }

    fn of_ingress(&self, ingress: &Ingress) -> Option<Site> {
        Some(Site {
            target: self.of_address(address_of(ingress).unwrap_or_default(), self.usual)?,
            rules: ingress_rules(ingress),
        })
    }

    /// A site for each listener, first those on the usual port.
    fn of_gateway(&self, gateway: &Object<Parent>) -> Vec<Site> {
        let address = list(gateway.status(), "addresses").first().map_or("", |address| text(address, "value"));
        if address.is_empty() && self.observed.class(&gateway.spec.gateway_class_name).is_none() {
            return Vec::new();
        }
        let made_by_us = service_key(&gateway.key);
        let is_own = |key: &Key, service: &Service| {
            let label = service.metadata.labels.as_ref().and_then(|labels| labels.get(GATEWAY_NAME));
            *key == made_by_us || (key.namespace == gateway.key.namespace && label == Some(&gateway.key.name))
        };
        let protocols: &[&str] = if self.usual == 80 { &["HTTP"] } else { &["HTTPS", "TLS"] };
        let mut found = Vec::new();
        for parent in self.observed.parents(gateway) {
            for listener in parent.spec.listeners.iter().filter(|listener| protocols.contains(&listener.protocol.as_str())) {
                let target = self.of_service(listener.port, is_own);
                let is_ours = self.observed.ours().any(|own| own.key == gateway.key);
                let Some(target) = target.or_else(|| self.of_address(address, listener.port).filter(|_| !is_ours)) else {
                    continue;
                };
                let mut rules = Rules::new();
                for (_, route) in self.observed.routes_of(parent, listener) {
                    for host in listener.hostnames(&route.spec) {
                        rules.extend(prefixes(&route.spec).into_iter().map(|prefix| (host.clone(), prefix)));
                    }
                }
                // TLSRoutes are not watched.
                if listener.protocol == "TLS" {
                    rules.insert((listener.hostname.clone(), String::new()));
                }
                found.push((listener.port != self.usual, Site { target, rules }));
            }
        }
        found.sort_by_key(|(is_unusual, _)| *is_unusual);
        found.into_iter().map(|(_, site)| site).collect()
    }
}
