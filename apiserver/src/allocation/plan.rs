//! What a Service needs of the cluster's addresses and node ports, and what it gives back. Pure.
//!
//! Written after `txnAllocClusterIPs`, `initNodePorts`, `updateNodePorts` and `updateHealthCheckNodePort` of Kubernetes'
//! service allocators.

use std::fmt;
use std::net::IpAddr;

use balsa_api::cidr::Family;
use balsa_api::cursor::{find, list, text};
use balsa_api::kinds::service::shape;
use serde_json::Value;

/// Something that at most one Service has.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// A cluster IP.
    Address(String),
    /// A port of every node.
    Port(u16),
}

impl Claim {
    /// The claim of an address, the same for every spelling of it.
    pub fn address(text: &str) -> Self {
        Self::Address(text.parse::<IpAddr>().map_or_else(|_| text.to_owned(), |address| address.to_string()))
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => write!(f, "address {address}"),
            Self::Port(port) => write!(f, "node port {port}"),
        }
    }
}

/// What is needed: this one, or any.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wish<T> {
    /// Any that is free.
    Any,
    /// This one and no other.
    This(T),
}

/// Where a node port goes once it is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// `nodePort` of the ports with these indices; the first is the one that a refusal names.
    Ports(Vec<usize>),
    /// `healthCheckNodePort`
    Health,
}

/// What has to be claimed before a Service is written, and what is free afterwards.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// Cluster IPs, each with its index in `clusterIPs`.
    pub addresses: Vec<(usize, Family, Wish<String>)>,
    /// Node ports, in the order in which they are claimed.
    pub ports: Vec<(Place, Wish<i64>)>,
    /// What the Service has no use for any more.
    pub leaving: Vec<Claim>,
}

/// What the Service needs beyond what `old` had. `new` has its families already.
pub fn plan(new: &Value, old: Option<&Value>) -> Plan {
    let mut plan = Plan { addresses: addresses(new, old), ..Plan::default() };
    match old {
        None => plan.ports = new_ports(new),
        Some(old) => plan.ports = changed_ports(new, old),
    }
    if shape::needs_health_check(new) && !old.is_some_and(shape::needs_health_check) {
        let wish = match shape::health_port(new) {
            0 => Wish::Any,
            number => Wish::This(number),
        };
        plan.ports.push((Place::Health, wish));
    }
    if let Some(old) = old {
        plan.leaving = leaving(new, old);
    }
    plan
}

/// One address for each family that has none yet: all for a new Service, the second when it becomes dual-stack.
fn addresses(new: &Value, old: Option<&Value>) -> Vec<(usize, Family, Wish<String>)> {
    if !shape::needs_address(new) || text(new, "spec.clusterIP") == "None" {
        return Vec::new();
    }
    // An object from before addresses were allocated gets one with its next update.
    let had = old.filter(|old| shape::needs_address(old)).map_or(0, |old| shape::addresses(old).len());
    let given = shape::addresses(new);
    let wish = |index: usize| given.get(index).filter(|own| !own.is_empty()).map_or(Wish::Any, |own| Wish::This((*own).to_owned()));
    let families = list(new, "spec.ipFamilies").iter().filter_map(|name| Family::parse(name.as_str()?));
    families.enumerate().skip(had).map(|(index, family)| (index, family, wish(index))).collect()
}

fn ports_of(service: &Value) -> impl Iterator<Item = (usize, i64, i64)> + '_ {
    let number = |port: &Value, member: &str| find(port, member).as_i64().unwrap_or(0);
    list(service, "spec.ports").iter().enumerate().map(move |(index, port)| (index, number(port, "port"), number(port, "nodePort")))
}

/// Of a new Service the ports with one number (TCP and UDP) share a node port, unless they ask for different ones.
fn new_ports(new: &Value) -> Vec<(Place, Wish<i64>)> {
    let mut needs: Vec<(i64, Vec<usize>, Wish<i64>)> = Vec::new();
    let mut extra = Vec::new();
    if !shape::has_node_ports(new) {
        return Vec::new();
    }
    for (index, port, node_port) in ports_of(new) {
        if node_port == 0 && !shape::allocates_node_ports(new) {
            continue;
        }
        let group = needs.iter_mut().find(|(number, _, _)| *number == port);
        match group {
            Some((_, places, Wish::This(shared))) if node_port == 0 || node_port == *shared => places.push(index),
            Some((_, places, Wish::Any)) => places.push(index),
            Some(_) => extra.push((Place::Ports(vec![index]), Wish::This(node_port))),
            None => {
                let asked = ports_of(new).find(|(_, number, asked)| *number == port && *asked != 0);
                let wish = asked.map_or(Wish::Any, |(_, _, asked)| Wish::This(asked));
                needs.push((port, vec![index], wish));
            }
        }
    }
    let shared = needs.into_iter().map(|(_, places, wish)| (Place::Ports(places), wish));
    shared.chain(extra).collect()
}

fn changed_ports(new: &Value, old: &Value) -> Vec<(Place, Wish<i64>)> {
    let before = shape::node_ports(old);
    let mut asked: Vec<i64> = Vec::new();
    let mut needs = Vec::new();
    if !shape::has_node_ports(new) {
        return needs;
    }
    for (index, _, node_port) in ports_of(new) {
        let place = Place::Ports(vec![index]);
        if node_port == 0 {
            if shape::allocates_node_ports(new) {
                needs.push((place, Wish::Any));
            }
        } else if !before.contains(&node_port) && !asked.contains(&node_port) {
            asked.push(node_port);
            needs.push((place, Wish::This(node_port)));
        }
    }
    needs
}

fn leaving(new: &Value, old: &Value) -> Vec<Claim> {
    // Ports that are still to be allocated do not show in `new` yet, but they are none of the old ones.
    let keeps = holdings(new);
    holdings(old).into_iter().filter(|claim| !keeps.contains(claim)).collect()
}

/// Everything that a Service has of the cluster's.
pub fn holdings(service: &Value) -> Vec<Claim> {
    let mut all = Vec::new();
    if shape::needs_address(service) {
        let addresses = shape::addresses(service).into_iter().filter(|address| !address.is_empty() && *address != "None");
        all.extend(addresses.map(Claim::address));
    }
    let mut numbers = if shape::has_node_ports(service) { shape::node_ports(service) } else { Vec::new() };
    if shape::needs_health_check(service) && shape::health_port(service) != 0 {
        numbers.push(shape::health_port(service));
    }
    for claim in numbers.into_iter().filter_map(|number| u16::try_from(number).ok()).map(Claim::Port) {
        if !all.contains(&claim) {
            all.push(claim);
        }
    }
    all
}

/// Writes the address that was claimed for the family at `index`.
pub fn set_address(service: &mut Value, index: usize, address: &str) {
    let mut all: Vec<Value> = list(service, "spec.clusterIPs").to_vec();
    match all.get_mut(index) {
        Some(place) => *place = address.into(),
        None => all.push(address.into()),
    }
    service["spec"]["clusterIP"] = all[0].clone();
    service["spec"]["clusterIPs"] = all.into();
}

/// Writes a node port that was claimed.
pub fn set_port(service: &mut Value, place: &Place, port: u16) {
    match place {
        Place::Health => service["spec"]["healthCheckNodePort"] = port.into(),
        Place::Ports(indices) => {
            let Some(spec) = service.get_mut("spec") else { return };
            let ports = balsa_api::cursor::items_mut(spec, "ports");
            for index in indices {
                if let Some(entry) = ports.get_mut(*index) {
                    entry["nodePort"] = port.into();
                }
            }
        }
    }
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
