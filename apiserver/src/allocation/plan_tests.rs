//! What is claimed for which Service.

use serde_json::json;

use super::*;

fn service(mut spec: Value) -> Value {
    spec["ipFamilies"] = json!(["IPv4"]);
    json!({ "spec": spec })
}

#[test]
fn ports_with_one_number_share_a_node_port() {
    let new = service(json!({"type": "NodePort", "ports": [
        {"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}, {"port": 80, "nodePort": 30080},
        {"port": 90}, {"port": 90, "protocol": "UDP", "nodePort": 30090}]}));
    let plan = plan(&new, None);
    assert_eq!(plan.addresses, [(0, Family::V4, Wish::Any)]);
    assert_eq!(
        plan.ports,
        [
            (Place::Ports(vec![0, 1]), Wish::Any),
            (Place::Ports(vec![2]), Wish::This(30080)),
            (Place::Ports(vec![3, 4]), Wish::This(30090)),
        ]
    );
    let apart = service(json!({"type": "NodePort", "ports": [{"port": 53, "nodePort": 30001}, {"port": 53, "nodePort": 30002}]}));
    assert_eq!(super::plan(&apart, None).ports.len(), 2);
    let unwanted = service(json!({"type": "LoadBalancer", "allocateLoadBalancerNodePorts": false, "externalTrafficPolicy": "Local",
        "ports": [{"port": 80}, {"port": 81, "nodePort": 30081}]}));
    assert_eq!(
        super::plan(&unwanted, None).ports,
        [(Place::Ports(vec![1]), Wish::This(30081)), (Place::Health, Wish::Any)]
    );
}

#[test]
fn changes_claim_what_is_new_and_leave_what_is_not_used() {
    let old = service(json!({"type": "LoadBalancer", "clusterIP": "10.96.0.9", "clusterIPs": ["10.96.0.9"],
        "externalTrafficPolicy": "Local", "healthCheckNodePort": 30500, "ports": [{"port": 80, "nodePort": 30080}]}));
    let mut same = old.clone();
    same["metadata"] = json!({"labels": {"a": "b"}});
    assert_eq!(plan(&same, Some(&old)), Plan::default());
    let further = service(json!({"type": "NodePort", "clusterIP": "10.96.0.9", "clusterIPs": ["10.96.0.9"],
        "externalTrafficPolicy": "Cluster", "ports": [{"port": 80, "nodePort": 30081}, {"port": 81}]}));
    assert_eq!(
        plan(&further, Some(&old)),
        Plan {
            addresses: Vec::new(),
            ports: vec![(Place::Ports(vec![0]), Wish::This(30081)), (Place::Ports(vec![1]), Wish::Any)],
            leaving: vec![Claim::Port(30080), Claim::Port(30500)],
        }
    );
    let external = service(json!({"type": "ExternalName", "externalName": "a.b"}));
    let all = [Claim::Address("10.96.0.9".into()), Claim::Port(30080), Claim::Port(30500)];
    assert_eq!(plan(&external, Some(&old)).leaving, all);
    assert_eq!(holdings(&old), all);
    let back = service(json!({"type": "ClusterIP", "ports": [{"port": 80}]}));
    assert_eq!(plan(&back, Some(&external)).addresses, [(0, Family::V4, Wish::Any)]);
    let headless = service(json!({"type": "ClusterIP", "clusterIP": "None", "clusterIPs": ["None"]}));
    assert_eq!(plan(&headless, Some(&headless)), Plan::default());
    assert_eq!(plan(&headless, None), Plan::default());
}

#[test]
fn what_was_claimed_is_written_down() {
    let mut new = service(json!({"type": "NodePort", "ports": [{"port": 53}, {"port": 53, "protocol": "UDP"}]}));
    set_address(&mut new, 0, "10.96.3.4");
    set_port(&mut new, &Place::Ports(vec![0, 1]), 30123);
    set_port(&mut new, &Place::Health, 30124);
    assert_eq!((&new["spec"]["clusterIP"], &new["spec"]["clusterIPs"]), (&json!("10.96.3.4"), &json!(["10.96.3.4"])));
    assert_eq!((shape::node_ports(&new), shape::health_port(&new)), (vec![30123, 30123], 30124));
}
