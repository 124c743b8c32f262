//! From Gateway API objects to statuses, to the backend of a request, and to sites. `tests/peers/gateway` runs the conformance suite.

use std::sync::Arc;

use balsa_api::classes::GATEWAY_CONTROLLER;
use balsa_api::cursor::{list, text};
use balsa_client::DynamicObject;
use balsa_routes::gateway::matching::Router;
use balsa_routes::sites::{self, Target};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::Ingress;
use serde_json::{Value, json};

use super::api::{GROUP, Observed};
use super::plan::{Plan, plan, without_class};
use crate::common::Key;

fn object(kind: &str, name: &str, spec: Value) -> Value {
    let (namespace, name) = name.split_once('/').unwrap_or(("ns", name));
    json!({"kind": kind, "metadata": {"namespace": namespace, "name": name, "uid": name, "generation": 1}, "spec": spec})
}

fn typed<T: serde::de::DeserializeOwned>(value: &Value) -> Arc<T> {
    Arc::new(serde_json::from_str(&value.to_string()).unwrap())
}

fn gateway(class: &str, port: u16) -> Value {
    let listener = json!({"name": "http", "port": port, "protocol": "HTTP", "hostname": "*.test"});
    let mut gateway = object("Gateway", "gw", json!({"gatewayClassName": class, "listeners": [listener]}));
    gateway["apiVersion"] = json!(format!("{GROUP}/v1"));
    gateway
}

fn route(kind: &str, name: &str, rule: Value) -> Value {
    let parent = json!({"group": GROUP, "kind": "Gateway", "namespace": "ns", "name": "gw"});
    object(kind, name, json!({"parentRefs": [parent], "rules": [rule]}))
}

fn service(name: &str, address: &str) -> Value {
    object("Service", name, json!({"clusterIPs": [address], "ports": [{"port": 80}]}))
}

fn to(namespace: &str, name: &str) -> Value {
    json!({"backendRefs": [{"kind": "Service", "namespace": namespace, "name": name, "port": 80}]})
}

fn observed(objects: &[Value]) -> Observed {
    let class = |name, controller| object("GatewayClass", name, json!({"controllerName": controller}));
    let all = [objects, &[class("balsa", GATEWAY_CONTROLLER), class("traefik", "traefik.io/gateway")]].concat();
    let mut observed = Observed::new(all.into_iter().map(|value| Arc::new(DynamicObject::from_value(value).unwrap())).collect());
    let services = objects.iter().filter(|own| own["kind"] == "Service").map(typed::<Service>);
    observed.services = services.map(|own| (Key::of(&own.metadata), own)).collect();
    observed
}

fn planned(objects: &[Value]) -> Plan {
    plan(&observed(objects), &[Default::default()], 10_000, Timestamp::UNIX_EPOCH)
}

fn status<'a>(plan: &'a Plan, name: &str) -> &'a Value {
    plan.statuses.iter().find(|(own, _)| own.metadata.name.as_deref() == Some(name)).map_or(&Value::Null, |(_, status)| status)
}

fn reasons(status: &Value) -> String {
    Vec::from_iter(list(status, "conditions").iter().map(|condition| text(condition, "reason"))).join(" ")
}

#[test]
fn a_gateway_is_programmed_once_it_has_an_address_and_then_nothing_is_written() {
    let mut all = vec![gateway("balsa", 80), route("HTTPRoute", "r", json!({}))];
    let first = planned(&all);
    assert_eq!(reasons(status(&first, "gw")), "Accepted AddressNotAssigned");
    all.push(first.objects[0].clone());
    all[2]["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
    let second = planned(&all);
    assert_eq!(reasons(status(&second, "gw")), "Accepted Programmed");
    all[0]["status"] = status(&second, "gw").clone();
    all[1]["status"] = status(&second, "r").clone();
    let later = plan(&observed(&all), &[Default::default()], 10_000, Timestamp::from_second(9).unwrap());
    assert!(status(&later, "gw").is_null() && status(&later, "r").is_null());
    assert_eq!(later.objects, first.objects);
}

#[test]
fn what_belongs_to_others_is_left_alone() {
    let theirs = json!({"controllerName": "traefik.io/gateway"});
    let mut moved = route("HTTPRoute", "r", json!({}));
    moved["status"] = json!({"parents": [{"controllerName": GATEWAY_CONTROLLER}, theirs]});
    let plan = planned(&[gateway("traefik", 80), moved]);
    assert!(plan.table.ports.is_empty() && status(&plan, "gw").is_null() && status(&plan, "traefik").is_null());
    assert_eq!(status(&plan, "r")["parents"], json!([theirs]));
    let plan = planned(&[gateway("balsa", 80), service("balsa-gateway-gw", "")]);
    assert!(plan.objects.is_empty() && reasons(status(&plan, "gw")) == "Accepted NoResources");
    assert_eq!(["traefik", "istio"].map(|class| without_class(&observed(&[gateway(class, 80)])).len()), [0, 1]);
}

#[test]
fn a_status_names_what_does_not_take_effect() {
    let grant =
        json!({"from": [{"group": GROUP, "kind": "HTTPRoute", "namespace": "ns"}], "to": [{"kind": "Service", "name": "open"}]});
    let policy = object("BackendTLSPolicy", "p", json!({"targetRefs": [{"kind": "Service", "name": "tls"}]}));
    let base =
        [gateway("balsa", 80), service("far/open", ""), service("tls", ""), object("ReferenceGrant", "far/g", grant), policy];
    for (name, rule, expected) in [
        ("r", to("far", "open"), "Accepted ResolvedRefs"),
        ("far/r", to("far", "open"), "NotAllowedByListeners ResolvedRefs"),
        ("r", to("far", "closed"), "Accepted RefNotPermitted"),
        ("r", to("ns", "gone"), "Accepted BackendNotFound"),
        ("r", to("ns", "tls"), "Accepted UnsupportedProtocol"),
        ("r", json!({"filters": [{"type": "ExternalAuth"}]}), "Accepted InvalidKind"),
        ("r", json!({"retry": {}}), "UnsupportedValue ResolvedRefs"),
        ("r", json!({"matches": [{"path": {"type": "RegularExpression", "value": "("}}]}), "UnsupportedValue ResolvedRefs"),
        ("r", json!({"matches": [{"path": {"value": "/x".repeat(6000)}}]}), "TableFull ResolvedRefs"),
    ] {
        let plan = planned(&[&base[..], &[route("HTTPRoute", name, rule)]].concat());
        assert_eq!(reasons(&status(&plan, "r")["parents"][0]), expected);
    }
    let mut mutual = gateway("balsa", 80);
    mutual["spec"]["tls"] = json!({"frontend": {}});
    let plan = planned(&[mutual]);
    assert!(plan.table.ports.is_empty() && reasons(status(&plan, "gw")) == "Invalid Invalid");
}

#[test]
fn the_most_specific_match_gets_a_request() {
    let cases = [
        ("HTTPRoute", json!({"path": {"value": "/"}}), "/apiary"),
        ("HTTPRoute", json!({"path": {"value": "/api"}}), "/api/7x"),
        (
            "HTTPRoute",
            json!({"path": {"value": "/api"}, "queryParams": [{"type": "Exact", "name": "q", "value": "a b"}]}),
            "/api?q=a%20b",
        ),
        ("HTTPRoute", json!({"path": {"type": "RegularExpression", "value": "/api/[0-9]+"}}), "/api/7"),
        ("HTTPRoute", json!({"path": {"type": "Exact", "value": "/api/1"}}), "/api/1"),
        ("GRPCRoute", json!({"method": {"method": "Get"}}), "/Blog/Get"),
        ("GRPCRoute", json!({"method": {"service": "Shop"}}), "/Shop/Get"),
        ("GRPCRoute", json!({"method": {"type": "RegularExpression", "method": "^Put.*"}}), "/Blog/PutAll"),
    ];
    let host = |kind: &str| format!("{}.b.test", kind.to_lowercase());
    let routes = cases.iter().enumerate().map(|(index, (kind, own, _))| {
        let mut route = route(kind, &index.to_string(), json!({"matches": [own]}));
        route["spec"]["hostnames"] = json!([host(kind)]);
        route
    });
    let router = Router::new(planned(&Vec::from_iter(routes.chain([gateway("balsa", 80)]))).table);
    let listener = router.table.ports.values().next().unwrap().listener("a.b.test").unwrap();
    for (index, (kind, _, target)) in cases.into_iter().enumerate() {
        let (request, ()) = tonic::codegen::http::Request::get(target).body(()).unwrap().into_parts();
        assert_eq!(router.find(listener, &host(kind), &request).unwrap().0, &router.table.routes[index][0], "{target}");
    }
}

#[test]
fn localhost_leads_to_the_proxy_of_each_controller() {
    let ingress = |host: &str, point: Value| {
        let paths = json!([{"path": "/app", "pathType": "Prefix", "backend": {}}]);
        let mut ingress = object("Ingress", host, json!({"rules": [{"host": host, "http": {"paths": paths}}]}));
        ingress["status"] = json!({"loadBalancer": {"ingress": [point]}});
        typed(&ingress)
    };
    let mut traefik = gateway("traefik", 8000);
    traefik["status"] = json!({"addresses": [{"value": "10.96.0.9"}]});
    let mut nginx =
        object("Pod", "nginx", json!({"containers": [{"name": "c", "ports": [{"containerPort": 80, "hostPort": 80}]}]}));
    nginx["status"] = json!({"hostIP": "192.0.2.2", "conditions": [{"type": "Ready", "status": "True"}]});
    let all = [
        service("kube-system/balsa-ingress", "10.96.0.8"),
        service("traefik", "10.96.0.9"),
        traefik,
        route("HTTPRoute", "r", json!({})),
    ];
    let ours = [ingress("own.test", json!({}))];
    let others = [ingress("kind.test", json!({"hostname": "localhost"})), ingress("ip.test", json!({"ip": "192.0.2.3"}))];
    assert_eq!(crate::ingress::sites::plan(&observed(&all[..2]), &ours, &[], &[]), Default::default());
    let mut lost = object("Ingress", "lost", json!({"ingressClassName": "absent"}));
    assert!(!crate::ingress::sites::may_be_served(typed::<Ingress>(&lost).as_ref(), &[]));
    lost["status"] = json!(others[0].status);
    assert!(crate::ingress::sites::may_be_served(typed::<Ingress>(&lost).as_ref(), &[]));
    let found = crate::ingress::sites::plan(&observed(&all), &ours, &others, &[typed(&nginx)]);
    for (host, path, expected) in [
        ("own.test:8080", "/app", "kube-system/balsa-ingress"),
        ("own.test", "/other", "ns/traefik"),
        ("kind.test", "/app/x", "192.0.2.2:80"),
        ("ip.test", "/app", "192.0.2.3:80"),
        ("unknown", "/", "kube-system/balsa-ingress"),
    ] {
        match sites::find(&found.http, host, Some(path)).unwrap() {
            Target::Endpoints(port) => assert_eq!(port.name, expected),
            Target::Address(address) => assert_eq!(address.to_string(), expected),
        }
    }
}

#[test]
fn regular_expressions_have_a_common_limit() {
    let large = json!({"matches": [{"path": {"type": "RegularExpression", "value": "/(a{100}){100}"}}]});
    let mut objects = Vec::from_iter((10..50).map(|number| route("HTTPRoute", &format!("r{number}"), large.clone())));
    objects.extend([gateway("balsa", 80), route("HTTPRoute", "without", json!({}))]);
    let plan = plan(&observed(&objects), &[Default::default()], 1_000_000, Timestamp::UNIX_EPOCH);
    assert_eq!(plan.table.routes.len(), 32 + 1);
    assert!(plan.statuses.iter().any(|(_, status)| status.to_string().contains("of all routes are limited to 32 MiB")));
}

#[test]
fn an_ingress_and_a_route_of_another_namespace_are_told_of_their_common_host() {
    let mut route = route("HTTPRoute", "shop", json!({}));
    route["spec"]["hostnames"] = json!(["shop.test"]);
    let ingress = typed(&object("Ingress", "other/mine", json!({"rules": [{"host": "own.test"}, {"host": "shop.test"}]})));
    let warnings = crate::ingress::shared_hosts::warnings(&[ingress], &observed(&[route]));
    let shown = warnings.iter().map(|(about, note)| format!("{}: {}", about.name.as_ref().unwrap(), note.message));
    let expected = [
        "mine: the host shop.test is shared with the HTTPRoute ns/shop: a request goes to the more specific rule",
        "shop: the host shop.test is shared with the Ingress other/mine: a request goes to the more specific rule",
    ];
    assert_eq!(Vec::from_iter(shown), expected);
}

fn secure_listener(name: &str, port: u16, hostname: &str) -> Value {
    json!({"name": name, "port": port, "protocol": "HTTPS", "hostname": hostname})
}

/// The names of the listeners that have the condition OverlappingTLSConfig.
fn overlapping(status: &Value) -> Vec<&str> {
    let listeners = list(status, "listeners").iter().filter(|own| own.to_string().contains("OverlappingTLSConfig"));
    listeners.map(|own| text(own, "name")).collect()
}

#[test]
fn https_listeners_of_one_port_are_told_while_their_hostnames_overlap() {
    let mut gateway = gateway("balsa", 80);
    gateway["spec"]["allowedListeners"] = json!({});
    gateway["spec"]["listeners"] = json!([
        secure_listener("wildcard", 443, "*.shop.test"),
        secure_listener("below", 443, "a.b.shop.test"),
        secure_listener("apex", 443, "shop.test"),
        secure_listener("other-port", 8443, "a.shop.test"),
        secure_listener("any", 9443, ""),
        {"name": "plain-any", "port": 80, "protocol": "HTTP"},
        {"name": "plain", "port": 80, "protocol": "HTTP", "hostname": "shop.test"},
    ]);
    let parent = json!({"group": GROUP, "kind": "Gateway", "name": "gw"});
    let set = object("ListenerSet", "set", json!({"parentRef": parent, "listeners": [secure_listener("any", 9443, "a.test")]}));
    let first = planned(&[gateway.clone(), set]);
    assert_eq!(overlapping(status(&first, "gw")), ["wildcard", "below", "any"]);
    assert_eq!(overlapping(status(&first, "set")), ["any"]);
    assert!(reasons(&status(&first, "gw")["listeners"][0]).ends_with("NoConflicts OverlappingHostnames"));

    gateway["status"] = status(&first, "gw").clone();
    gateway["spec"]["listeners"][1]["hostname"] = json!("blog.test");
    let second = planned(&[gateway]);
    assert_eq!(list(status(&second, "gw"), "listeners").len(), 7);
    assert!(overlapping(status(&second, "gw")).is_empty());
}

fn rewrite(path: &str) -> Value {
    json!({"filters": [{"type": "URLRewrite", "urlRewrite": {"path": {"replaceFullPath": path}}}]})
}

#[test]
fn a_route_that_only_leads_to_an_invalid_path_is_not_accepted() {
    let redirect =
        |path| json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"path": {"replacePrefixMatch": path}}}]});
    let mut on_backend = to("ns", "web");
    on_backend["backendRefs"][0]["filters"] = rewrite("/a b")["filters"].clone();
    for (rule, expected) in [
        (rewrite("/a b"), "UnsupportedValue ResolvedRefs"),
        (redirect("/a\nb"), "UnsupportedValue ResolvedRefs"),
        (on_backend, "UnsupportedValue ResolvedRefs"),
        (rewrite("/a%20b"), "Accepted ResolvedRefs"),
        (rewrite("relative"), "Accepted ResolvedRefs"),
        (redirect(""), "Accepted ResolvedRefs"),
    ] {
        let plan = planned(&[gateway("balsa", 80), service("web", ""), route("HTTPRoute", "r", rule.clone())]);
        assert_eq!(reasons(&status(&plan, "r")["parents"][0]), expected, "{rule}");
    }
}

#[test]
fn a_rule_with_an_invalid_path_is_dropped_until_it_is_corrected() {
    let mut route = route("HTTPRoute", "r", json!({}));
    route["spec"]["rules"] = json!([rewrite("/good"), rewrite("/a b")]);
    let first = planned(&[gateway("balsa", 80), route.clone()]);
    let parent = &status(&first, "r")["parents"][0];
    assert_eq!(reasons(parent), "Accepted ResolvedRefs UnsupportedValue");
    let partial = &parent["conditions"][2];
    assert_eq!([text(partial, "type"), text(partial, "status")], ["PartiallyInvalid", "True"]);
    assert!(text(partial, "message").starts_with("Dropped Rule spec.rules[1]: the path \"/a b\""), "{partial}");
    assert_eq!(first.table.routes[0].len(), 1);

    route["status"] = status(&first, "r").clone();
    route["spec"]["rules"][1] = rewrite("/b");
    let second = planned(&[gateway("balsa", 80), route]);
    assert_eq!(reasons(&status(&second, "r")["parents"][0]), "Accepted ResolvedRefs");
}

#[test]
fn of_an_http_and_a_grpc_route_with_a_common_hostname_the_older_is_accepted() {
    let dated = |kind, name, year: u16, hostnames: &[&str]| {
        let mut route = route(kind, name, json!({}));
        route["metadata"]["creationTimestamp"] = json!(format!("{year}-01-01T00:00:00Z"));
        route["spec"]["hostnames"] = json!(hostnames);
        route
    };
    let accepted = |plan: &Plan, name| text(&status(plan, name)["parents"][0]["conditions"][0], "reason").to_owned();
    let cases: [(&[&str], &[&str], &str); 5] = [
        (&["a.test"], &["b.test", "a.test"], "HostnameConflict"),
        (&["a.b.test"], &["*.b.test"], "HostnameConflict"),
        (&[], &["a.test"], "HostnameConflict"),
        (&["a.test"], &["b.test"], "Accepted"),
        // The listener does not serve the common hostname.
        (&["a.test", "a.example"], &["b.test", "a.example"], "Accepted"),
    ];
    for (older, newer, expected) in cases {
        for [first, second] in [["HTTPRoute", "GRPCRoute"], ["GRPCRoute", "HTTPRoute"]] {
            let plan = planned(&[gateway("balsa", 80), dated(first, "old", 2020, older), dated(second, "new", 2021, newer)]);
            assert_eq!([accepted(&plan, "old"), accepted(&plan, "new")], ["Accepted", expected], "{older:?} {newer:?}");
            assert_eq!(status(&plan, "gw")["listeners"][0]["attachedRoutes"], if expected == "Accepted" { 2 } else { 1 });
        }
    }
    // A route that is not accepted keeps no hostname from others.
    let plan = planned(&[
        gateway("balsa", 80),
        dated("HTTPRoute", "first", 2020, &["a.test"]),
        dated("GRPCRoute", "second", 2021, &["a.test", "b.test"]),
        dated("HTTPRoute", "third", 2022, &["b.test"]),
    ]);
    assert_eq!([accepted(&plan, "second"), accepted(&plan, "third")], ["HostnameConflict", "Accepted"]);
}
