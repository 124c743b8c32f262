//! The endpoints of Services, and which one gets the next request. Pure.
//!
//! Ready endpoints take turns. Where none is ready, those that are terminating but still serving do, as in kube-proxy.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};

use k8s_openapi::api::discovery::v1::EndpointSlice;

use balsa_routes::table::ServicePort;

/// Ties a slice to its Service.
const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// A serving endpoint: its port's name, whether it is terminating, and its address.
type Serving = (String, bool, SocketAddr);

#[derive(Debug, Default)]
struct Service {
    slices: BTreeMap<String, Vec<Serving>>,
    /// Who takes turns, by the port's name.
    ports: HashMap<String, Vec<SocketAddr>>,
    turn: AtomicUsize,
}

/// By `NAMESPACE/NAME` of the Service.
#[derive(Debug, Default)]
pub struct Endpoints(HashMap<String, Service>);

fn serving(slice: &EndpointSlice) -> Vec<Serving> {
    let ports = || slice.ports.iter().flatten().filter(|port| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"));
    let mut all = Vec::new();
    for endpoint in slice.endpoints.iter().flatten() {
        let conditions = endpoint.conditions.clone().unwrap_or_default();
        let is_ready = conditions.ready != Some(false);
        let is_draining = conditions.terminating == Some(true) && conditions.serving == Some(true);
        let address = endpoint.addresses.first().and_then(|address| address.parse::<IpAddr>().ok());
        let Some(address) = address.filter(|_| is_ready || is_draining) else { continue };
        all.extend(ports().filter_map(|port| {
            Some((port.name.clone().unwrap_or_default(), !is_ready, SocketAddr::new(address, port.port?.try_into().ok()?)))
        }));
    }
    all
}

impl Service {
    /// Takes the best class of each port: ready before terminating, and IPv4 before IPv6, so that no pod counts twice.
    fn choose(&mut self) {
        let mut classes: BTreeMap<(&str, bool, bool), BTreeSet<SocketAddr>> = BTreeMap::new();
        for (port, is_terminating, address) in self.slices.values().flatten() {
            classes.entry((port, *is_terminating, address.is_ipv6())).or_default().insert(*address);
        }
        self.ports.clear();
        for ((port, ..), addresses) in classes {
            self.ports.entry(port.to_owned()).or_insert_with(|| addresses.into_iter().collect());
        }
    }
}

impl Endpoints {
    /// Takes note of a slice that was added, changed or deleted.
    pub fn apply(&mut self, slice: &EndpointSlice, exists: bool) {
        let meta = &slice.metadata;
        let owner = meta.labels.as_ref().and_then(|labels| labels.get(SERVICE_NAME));
        let (Some(namespace), Some(name), Some(owner)) = (&meta.namespace, &meta.name, owner) else { return };
        let key = format!("{namespace}/{owner}");
        let service = self.0.entry(key.clone()).or_default();
        if exists {
            service.slices.insert(name.clone(), serving(slice));
        } else {
            service.slices.remove(name);
        }
        service.choose();
        if service.slices.is_empty() {
            self.0.remove(&key);
        }
    }

    /// The endpoint whose turn it is, other than those that have `failed` this request.
    pub fn next(&self, wanted: &ServicePort, failed: &[SocketAddr]) -> Option<SocketAddr> {
        let service = self.0.get(&wanted.name)?;
        let all = service.ports.get(&wanted.port)?;
        let first = service.turn.fetch_add(1, Ordering::Relaxed) % all.len();
        all[first..].iter().chain(&all[..first]).find(|address| !failed.contains(address)).copied()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A slice of the Service `ns/web` with the port `http`. `!` marks an unready address, `~` a terminating one that serves.
    pub(crate) fn slice(name: &str, port: u16, addresses: &[&str]) -> EndpointSlice {
        let endpoint = |address: &&str| {
            let conditions = json!({"ready": !address.starts_with(['!', '~']), "serving": !address.starts_with('!'),
                "terminating": address.starts_with('~')});
            json!({"addresses": [address.trim_start_matches(['!', '~'])], "conditions": conditions})
        };
        let metadata = json!({"name": name, "namespace": "ns", "labels": {SERVICE_NAME: "web"}});
        let endpoints: Value = addresses.iter().map(endpoint).collect();
        let slice = json!({"metadata": metadata, "addressType": "IPv4", "ports": [{"name": "http", "port": port}], "endpoints": endpoints});
        serde_json::from_value(slice).unwrap()
    }

    pub(crate) fn web() -> ServicePort {
        ServicePort { name: "ns/web".into(), port: "http".into() }
    }

    #[test]
    fn ready_endpoints_take_turns_and_terminating_ones_are_the_last_resort() {
        let mut endpoints = Endpoints::default();
        let mut after = |name: &str, addresses: &[&str], exists: bool| {
            endpoints.apply(&slice(name, 80, addresses), exists);
            let next = [(); 4].map(|()| endpoints.next(&web(), &[]).map(|address| address.to_string()));
            Vec::from_iter(next.into_iter().flatten().collect::<BTreeSet<_>>()).join(" ")
        };
        assert_eq!(after("six", &["fd00::1"], true), "[fd00::1]:80");
        assert_eq!(after("four", &["10.0.0.1", "10.0.0.2", "!10.0.0.3", "~10.0.0.4"], true), "10.0.0.1:80 10.0.0.2:80");
        assert_eq!(after("six", &[], false), "10.0.0.1:80 10.0.0.2:80");
        assert_eq!(after("four", &["!10.0.0.3", "~10.0.0.4"], true), "10.0.0.4:80");
        assert_eq!(after("four", &["!10.0.0.3"], true), "");
    }
}
