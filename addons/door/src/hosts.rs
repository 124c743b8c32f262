//! Lists the hosts of Ingresses and routes in a ConfigMap, from which the nodes' DNS servers answer.
//!
//! They get the door's own address, so that a pod's request takes the browser's way, with the same port.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::time::{Duration, Instant};

use balsa_api::ingress::DOOR_ALIAS;
use balsa_client::{Cause, Client, Patch};
use balsa_routes::sites::{self, Sites, Target};
use balsa_routes::table::{NAME, NAMESPACE};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::networking::v1::Ingress;
use k8s_openapi::serde_json::json;

use crate::plan;
use crate::web::Web;

const CONFIG_MAP: &str = "balsa-ingress-hosts";
/// The door's address can change without an event, so the list is computed on a timer.
const PERIOD: Duration = Duration::from_millis(500);
/// An unchanged list is written again this often, in case the ConfigMap was deleted.
const RESYNC: Duration = Duration::from_secs(300);

/// Runs for ever.
pub async fn publish(client: Client, web: Web, is_machine: bool) {
    web.ingresses.synced().await;
    let mut written: Option<(String, Instant)> = None;
    loop {
        tokio::time::sleep(PERIOD).await;
        let all = names(&web.ingresses.cache().list(), &web.proxy.sites.read());
        let own = if all.is_empty() { None } else { own_address() };
        // On a machine the door listens on loopback, which pods do not reach.
        let address = |host: &str| if is_machine { proxy_address(&web, host) } else { own };
        let text: String = all.iter().filter_map(|host| Some(format!("{} {host}\n", address(host)?))).collect();
        if written.as_ref().is_some_and(|(last, at)| *last == text && at.elapsed() < RESYNC) {
            continue;
        }
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CONFIG_MAP}, "data": {"hosts": text}});
        match client.patch::<ConfigMap>(NAMESPACE, CONFIG_MAP, "", Patch::Apply(map), &Cause::new("hosts of Ingresses")).await {
            Ok(_) => written = Some((text, Instant::now())),
            Err(error) => {
                tracing::warn!(%error, "cannot publish the hosts of Ingresses, retrying");
                tokio::time::sleep(10 * PERIOD).await;
            }
        }
    }
}

fn names(ingresses: &[Arc<Ingress>], sites: &Sites) -> BTreeSet<String> {
    let rules = ingresses.iter().filter_map(|ingress| ingress.spec.as_ref()?.rules.as_ref()).flatten();
    let mut all: BTreeSet<String> = rules.filter_map(|rule| rule.host.clone()).collect();
    all.extend(sites.http.iter().chain(&sites.https).flat_map(|site| &site.rules).map(|(host, _)| host.clone()));
    if !all.is_empty() || !ingresses.is_empty() {
        all.insert(DOOR_ALIAS.to_owned());
    }
    // In a pod, localhost is the pod.
    all.retain(|host| !host.is_empty() && host != "localhost");
    all
}

/// The source address of the default route. No packet is sent.
fn own_address() -> Option<IpAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    socket.connect("192.0.2.1:9").ok()?;
    Some(socket.local_addr().ok()?.ip())
}

fn proxy_address(web: &Web, host: &str) -> Option<IpAddr> {
    let services = web.services.cache();
    let site = [80, 443].into_iter().find_map(|port| sites::find(web.proxy.sites.read().of_port(port), host, None).cloned());
    match site.or_else(|| plan::of_ingresses(80, services.get(NAMESPACE, NAME).as_deref(), &web.ingresses.cache().list()).ok())? {
        Target::Address(address) => Some(address.ip()),
        Target::Endpoints(port) => {
            let (namespace, name) = port.name.split_once('/')?;
            services.get(namespace, name)?.spec.as_ref()?.cluster_ip.as_ref()?.parse().ok()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hosts_of_ingresses_and_routes_are_listed() {
        let ingress = json!({"spec": {"rules": [{"host": "web.localhost"}, {"host": "localhost"}, {}]}});
        let sites = json!({"http": [], "https": [{"target": {"Address": "10.0.0.1:443"}, "rules": [["*.test", "/"], ["", ""]]}]});
        let all = names(&[Arc::new(serde_json::from_value(ingress).unwrap())], &serde_json::from_value(sites).unwrap());
        assert_eq!(Vec::from_iter(all), ["*.test", DOOR_ALIAS, "web.localhost"]);
        assert!(names(&[], &Sites::default()).is_empty());
    }
}
