//! A cluster of `up --dual-stack` with two nodes: cluster IPs of both families, and IPv6 traffic between the nodes.

#![allow(clippy::expect_used, reason = "tests")]

use std::time::Duration;

use balsa_tests::{Cluster, Said, docker, wait_for};
use serde_json::{Value, json};

const PAGE: &str = "this page comes from a pod";

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn apply_service(cluster: &Cluster, namespace: &str, name: &str, mut spec: Value) -> Said {
    (spec["selector"], spec["ports"]) = (json!({"app": "web"}), json!([{"port": 80, "targetPort": 8080}]));
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec});
    cluster.kubectl_with_input(&["apply", "-n", namespace], &service.to_string())
}

#[test]
fn a_service_gains_and_releases_its_second_address() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("families");
    let apply = |name: &str, spec: Value| apply_service(&cluster, &namespace.name, name, spec);
    let with_policy = |policy: &str| {
        apply("a", json!({"ipFamilyPolicy": policy})).expect_success();
        let service = cluster.get(&["service", "a", "-n", &namespace.name]).expect("the Service");
        service["spec"]["clusterIPs"].as_array().into_iter().flatten().map(|ip| text(ip).to_owned()).collect::<Vec<_>>()
    };
    let single = with_policy("SingleStack");
    let both = with_policy("RequireDualStack");
    assert!(single.len() == 1 && both[0] == single[0] && both[1].starts_with("fd00:10:96::"), "{single:?} {both:?}");
    let other_spelling = || apply("b", json!({"clusterIP": both[1].replace("::", ":0::")}));
    assert!(other_spelling().err.contains("provided IP is already allocated"));
    assert_eq!(with_policy("SingleStack"), single);
    other_spelling().expect_success();
}

#[test]
fn a_pod_is_reached_by_ipv6_from_another_node() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("ipv6");
    let ns = namespace.name.as_str();
    let [web, _] = [("web", "node2"), ("client", "node1")].map(|(name, node)| {
        let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["httpd", "-f", "-p", "8080", "-h", "/www"],
            "ports": [{"containerPort": 8080, "hostPort": 8081}]});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}},
            "spec": {"nodeName": node, "terminationGracePeriodSeconds": 0, "containers": [container]}});
        cluster.kubectl_with_input(&["apply", "-n", ns], &pod.to_string());
        cluster.wait_phase(ns, name, "Running")
    });
    apply_service(&cluster, ns, "web", json!({"type": "LoadBalancer", "ipFamilies": ["IPv6"]}));
    let service = wait_for("a load balancer address", Duration::from_secs(30), || {
        let service = cluster.get(&["service", "web", "-n", ns])?;
        if service["status"]["loadBalancer"]["ingress"][0].is_object() { Ok(service) } else { Err(service.to_string()) }
    });
    let reaches = |address: &str, port: &str| {
        assert!(address == "web" || address.contains(':'), "{address:?} is not IPv6");
        let ask = format!("printf 'GET / HTTP/1.0\\r\\n\\r\\n' | timeout 3 nc -w 2 {address} {port}");
        wait_for(&format!("an answer from {address} port {port}"), Duration::from_secs(90), || {
            let said = cluster.kubectl(&["exec", "client", "-n", ns, "--", "sh", "-c", &ask]);
            if said.out.contains(PAGE) { Ok(()) } else { Err(said.err) }
        });
    };
    let (pod, node) = (text(&web["status"]["podIPs"][1]["ip"]), text(&web["status"]["hostIPs"][1]["ip"]));
    reaches(pod, "8080");
    reaches("web", "80");
    reaches(node, "8081");
    reaches(node, &service["spec"]["ports"][0]["nodePort"].to_string());
    reaches(text(&service["status"]["loadBalancer"]["ingress"][0]["ip"]), "80");
    // The node loses its network namespace, and the pod keeps its address.
    assert!(docker(&["restart", "--time=0", &cluster.container("node2-net")]).success);
    reaches(pod, "8080");
    reaches("web", "80");
}

#[test]
fn an_api_servers_packets_can_be_delayed() {
    Cluster::under_test().balsa("fault", &["delay", "apiserver1", "--by", "20ms", "--for", "2s"]).expect_success();
}
