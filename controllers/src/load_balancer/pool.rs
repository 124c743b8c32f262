//! Gives each Service an address of its own from the nodes' ranges. Pure.
//!
//! The address follows from the Service's name unless another has it, so a Service that is deleted and made again gets it back.
//! With dual-stack it has the same offset in both ranges.

use std::collections::BTreeSet;
use std::sync::Arc;

use balsa_api::cidr::Cidr;
use balsa_api::load_balancer::addresses;
use k8s_openapi::api::core::v1::Service;
use sha2::{Digest as _, Sha256};

use super::plan::Action;
use crate::common::{Key, Note, Plan};

/// Services keep their addresses; the others get one, the oldest first.
pub fn plan(services: &[Arc<Service>], ranges: &[Cidr]) -> Plan<Action> {
    // The last address of the subnet is for broadcasts.
    let size = ranges.iter().map(|range| range.last_offset().min(1 << 12)).min().unwrap_or(0);
    let offset_of = |address: &str| {
        let address = address.parse().ok()?;
        let range = ranges.iter().find(|range| range.contains(address))?;
        (0..size).find(|offset| range.at(*offset) == Some(address))
    };
    let asked_for = |service: &Service| service.spec.as_ref()?.load_balancer_ip.clone().filter(|address| !address.is_empty());
    let mut services: Vec<&Arc<Service>> = services.iter().collect();
    services.sort_by_key(|service| (service.metadata.creation_timestamp.clone(), Key::of(&service.metadata)));
    let mut taken = BTreeSet::new();
    let keep =
        |service: &&Arc<Service>| addresses(service).first().and_then(|own| offset_of(own)).filter(|own| taken.insert(*own));
    let kept: Vec<Option<u128>> = services.iter().map(keep).collect();
    let mut plan = Plan::default();
    for (service, kept) in services.into_iter().zip(kept) {
        let key = Key::of(&service.metadata);
        let wish = asked_for(service).and_then(|address| offset_of(&address));
        let hash = Sha256::digest(key.to_string()).iter().take(8).fold(0, |sum, byte| sum << 8 | u128::from(*byte));
        let mut in_turn = (0..size).map(|step| (hash + step) % size);
        let offset = wish.filter(|wish| taken.insert(*wish)).or(kept).or_else(|| in_turn.find(|offset| taken.insert(*offset)));
        let families = service.spec.as_ref().and_then(|spec| spec.ip_families.clone()).unwrap_or_else(|| vec!["IPv4".to_owned()]);
        let address =
            |family: &String| Some(ranges.iter().find(|range| range.family().name() == family)?.at(offset?)?.to_string());
        let own: Vec<String> = families.iter().filter_map(address).collect();
        let note = match asked_for(service).filter(|_| wish != offset) {
            _ if offset.is_none() => {
                Note::warning("SyncLoadBalancerFailed", format!("all {size} addresses of {} are in use", ranges[0]))
            }
            Some(asked) => {
                let text = format!("loadBalancerIP {asked} is in use or not in {}: reached at {}", ranges[0], own.join(", "));
                Note::warning("LoadBalancerIPIgnored", text)
            }
            None => Note::normal("EnsuredLoadBalancer", format!("Ensured load balancer: reached at {}", own.join(", "))),
        };
        let is_new = own != addresses(service);
        if is_new {
            let uid = service.metadata.uid.clone().unwrap_or_default();
            plan.actions.push(Action::Publish { service: key.clone(), uid, addresses: own });
        }
        if is_new || offset.is_none() {
            plan.actions.push(Action::Note { service: key, note });
        }
    }
    plan
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn service(name: &str, address: Option<&str>, spec: Value) -> Arc<Service> {
        let status = json!({"loadBalancer": {"ingress": Vec::from_iter(address.map(|address| json!({"ip": address})))}});
        Arc::new(
            serde_json::from_value(json!({"metadata": {"name": name, "namespace": "ns"}, "spec": spec, "status": status}))
                .unwrap(),
        )
    }

    fn published(services: &[Arc<Service>]) -> Vec<String> {
        let actions = plan(services, &["172.16.0.252/30", "fd00::fc/126"].map(|range| range.parse().unwrap())).actions;
        let is_shown = |action: &&Action| !matches!(action, Action::Note { note, .. } if !note.warning);
        actions.iter().filter(is_shown).map(ToString::to_string).collect()
    }

    #[test]
    fn each_service_has_its_own_address_until_none_is_left() {
        let lines = published(&["a", "b", "c", "d"].map(|name| service(name, None, json!({}))));
        let given: BTreeSet<&str> = lines[..3].iter().filter_map(|line| line.split(" at ").nth(1)).collect();
        assert_eq!(Vec::from_iter(given), ["172.16.0.252", "172.16.0.253", "172.16.0.254"]);
        assert!(lines[3].contains("all 3 addresses of 172.16.0.252/30 are in use"), "{lines:?}");
    }

    #[test]
    fn an_address_is_kept_unless_it_is_a_nodes_or_another_is_asked_for() {
        let of = |address, spec| published(&[service("a", Some(address), spec)]);
        assert!(["172.16.0.252", "172.16.0.254"].iter().all(|address| of(address, json!({})).is_empty()));
        assert_eq!(of("172.16.0.5", json!({})), published(&[service("a", None, json!({}))]));
        assert_eq!(of("172.16.0.252", json!({"loadBalancerIP": "172.16.0.253"})), ["ns/a at 172.16.0.253"]);
        assert_eq!(of("172.16.0.253", json!({"ipFamilies": ["IPv6", "IPv4"]})), ["ns/a at fd00::fd, 172.16.0.253"]);
        assert!(published(&[service("a", None, json!({"loadBalancerIP": "192.0.2.1"}))])[1].contains("is in use or not in"));
    }
}
