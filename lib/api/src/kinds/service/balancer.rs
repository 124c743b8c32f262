//! Where a load balancer before the cluster answers for a Service: `status.loadBalancer`.

use std::net::IpAddr;

use serde_json::Value;

use super::shape::kind;
use crate::cursor::{At, items_mut, list, object_mut, set_default, text};
use crate::field::FieldError;
use crate::validate::text::{ip_problems, subdomain_problems};
use crate::validate::{each, one_of};

/// Packets to an address keep it, unless the balancer says otherwise.
pub fn default(service: &mut Value) {
    if kind(service) != "LoadBalancer" {
        return;
    }
    let Some(balancer) = object_mut(service, "status").and_then(|status| object_mut(status, "loadBalancer")) else { return };
    for point in items_mut(balancer, "ingress").iter_mut().filter(|point| !text(point, "ip").is_empty()) {
        set_default(point, "ipMode", "VIP");
    }
}

/// What is wrong with a changed status. An address that was there before may stay.
pub fn validate(new: &Value, old: &Value) -> Vec<FieldError> {
    const INGRESS: &str = "status.loadBalancer.ingress";
    let (points, mut findings) = (At::root(new).at(INGRESS), Vec::new());
    if kind(new) != "LoadBalancer" && points.len() > 0 {
        findings.push(points.forbidden("may only be used when `spec.type` is 'LoadBalancer'"));
        return findings;
    }
    for point in points.items() {
        let (ip, mode, host) = (point.get("ip"), point.get("ipMode"), point.get("hostname"));
        if !ip.is_empty() && !list(old, INGRESS).iter().any(|known| text(known, "ip") == ip.str()) {
            each(&mut findings, &ip, &ip_problems(ip.str()));
        }
        match (ip.is_empty(), mode.is_set()) {
            (false, false) => findings.push(mode.required("must be specified when `ip` is set")),
            (true, true) => findings.push(mode.forbidden("may not be specified when `ip` is not set")),
            (false, true) => one_of(&mut findings, &mode, &["Proxy", "VIP"]),
            (true, false) => {}
        }
        if !host.is_empty() {
            each(&mut findings, &host, &subdomain_problems(host.str()));
            if host.str().parse::<IpAddr>().is_ok() {
                findings.push(host.invalid("must be a DNS name, not an IP address"));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn where_a_balancer_answers() {
        for (kind, point, expected) in [
            ("LoadBalancer", json!({"ip": "192.0.2.1"}), ""),
            ("LoadBalancer", json!({"hostname": "lb.example.com"}), ""),
            ("ClusterIP", json!({"ip": "192.0.2.1"}), "ingress: Forbidden: may only be used when `spec.type` is 'LoadBalancer'"),
            ("LoadBalancer", json!({"hostname": "192.0.2.1"}), "ingress[0].hostname: Invalid value: \"192.0.2.1\": must be a DNS name, not an IP address"),
            ("LoadBalancer", json!({"ipMode": "VIP"}), "ingress[0].ipMode: Forbidden: may not be specified when `ip` is not set"),
            ("LoadBalancer", json!({"ip": "192.0.2.1", "ipMode": "X"}), "ingress[0].ipMode: Unsupported value: \"X\": supported values: \"Proxy\", \"VIP\""),
            ("LoadBalancer", json!({"ip": "x"}), "ingress[0].ip: Invalid value: \"x\": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"),
        ] {
            let mut service = json!({"spec": {"type": kind}, "status": {"loadBalancer": {"ingress": [point]}}});
            default(&mut service);
            let found: Vec<String> = validate(&service, &json!({})).iter().map(ToString::to_string).collect();
            assert_eq!(found.join(" ").replace("status.loadBalancer.", ""), expected, "{service}");
            assert!(validate(&service, &service).is_empty() || !expected.contains("valid IP"), "{service}: it was there before");
        }
    }
}
