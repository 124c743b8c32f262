//! Which node answers for the address of a load balancer. Pure.
//!
//! Every agent ranks the ready nodes by a hash of node and Service, so they agree without asking each other, and an address moves
//! only when its own node drops out or a better one comes.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::IpAddr;
use std::sync::Arc;

use balsa_api::cidr::{Cidr, Family};
use balsa_api::load_balancer::{addresses, is_eligible, is_local, is_ours, ranges};
use k8s_openapi::api::core::v1::{Node, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;

use super::plan::SERVICE_NAME;

/// The end of a node's subnet, which Docker hands out last: 128 addresses, or half of a smaller subnet.
pub fn range(own: IpAddr, prefix: u8) -> Option<Cidr> {
    let subnet = Cidr::new(own, prefix)?;
    Cidr::new(subnet.at(subnet.last_offset())?, (prefix + 1).max(Family::of(own).bits() - 7))
}

/// The ready nodes that can answer for load balancers.
pub fn candidates(nodes: &[Arc<Node>]) -> BTreeSet<String> {
    let can = |node: &&Arc<Node>| is_eligible(node) && balsa_api::pod::is_node_ready(node) && !ranges(node).is_empty();
    nodes.iter().filter(can).filter_map(|node| node.metadata.name.clone()).collect()
}

/// The addresses that the node `own` answers for. With the policy `Local`, nodes with ready endpoints come first.
pub fn wanted(
    services: &[Arc<Service>],
    slices: &[Arc<EndpointSlice>],
    candidates: &BTreeSet<String>,
    own: &str,
) -> BTreeSet<IpAddr> {
    let is_mine = |service: &&Arc<Service>| {
        let (namespace, name) = (&service.metadata.namespace, &service.metadata.name);
        let of_service = slices.iter().filter(|slice| {
            let owner = slice.metadata.labels.as_ref().and_then(|labels| labels.get(SERVICE_NAME));
            is_local(service) && slice.metadata.namespace == *namespace && owner == name.as_ref()
        });
        let endpoints: Vec<_> = of_service.flat_map(|slice| slice.endpoints.iter().flatten()).collect();
        let rank = |node: &&String| {
            let there = endpoints.iter().filter(|endpoint| endpoint.node_name.as_ref() == Some(node));
            let conditions = there.map(|endpoint| endpoint.conditions.clone().unwrap_or_default());
            let mut hasher = DefaultHasher::new();
            (node, namespace, name).hash(&mut hasher);
            (conditions.map(|own| (own.ready != Some(false), own.serving == Some(true))).max(), hasher.finish())
        };
        candidates.iter().max_by_key(rank).is_some_and(|best| best == own)
    };
    let mine = services.iter().filter(|service| is_ours(service)).filter(is_mine);
    mine.flat_map(|service| addresses(service)).filter_map(|address| address.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::{service, slice};
    use super::*;

    #[test]
    fn the_range_is_the_end_of_the_subnet() {
        let of = |own: &str, prefix| range(own.parse().unwrap(), prefix).unwrap().to_string();
        assert_eq!(
            [of("172.16.9.5", 24), of("172.18.0.5", 16), of("10.0.0.5", 26)],
            ["172.16.9.128/25", "172.18.255.128/25", "10.0.0.32/27"]
        );
        assert_eq!(of("fd00::5", 64), "fd00::ffff:ffff:ffff:ff80/121");
    }

    #[test]
    fn exactly_one_node_answers_and_the_policy_local_chooses_one_with_a_ready_pod() {
        let answering = |policy: &str, endpoints: &[&str], nodes: &[&str]| {
            let status = json!({"loadBalancer": {"ingress": [{"ip": "172.16.9.200"}]}});
            let services = [Arc::new(service("web", json!({"type": "LoadBalancer", "externalTrafficPolicy": policy}), status))];
            let (slices, all) = ([Arc::new(slice("web", endpoints))], nodes.iter().map(|node| (*node).to_owned()).collect());
            ["n1", "n2"].into_iter().filter(|own| !wanted(&services, &slices, &all, own).is_empty()).collect::<Vec<_>>()
        };
        assert_eq!(answering("Cluster", &[], &["n1", "n2"]).len(), 1);
        assert_eq!([answering("Cluster", &[], &["n1"]), answering("Cluster", &[], &["n2"])], [["n1"], ["n2"]]);
        assert_eq!(answering("Local", &["10.244.1.5", "~10.244.2.5"], &["n1", "n2"]), ["n1"]);
        assert_eq!(answering("Local", &["!10.244.1.5", "10.244.2.5"], &["n1", "n2"]), ["n2"]);
    }
}
