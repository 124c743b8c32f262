//! From Ingress objects to the route of a request. The rows of the first two tests cover the path and host scenarios of Kubernetes'
//! ingress-controller-conformance; `tests/tests/e2e/ingress.rs` has the others.

use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_routes::route::Routes;
use balsa_routes::table::Table;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{Secret, Service};
use k8s_openapi::api::networking::v1::{Ingress, IngressClass};
use serde_json::{Value, json};

use super::plan::{CONTROLLER, DEFAULT_CLASS, Notes, ours, table};
use crate::common::Key;

fn object<T: serde::de::DeserializeOwned>(name: &str, annotations: Value, spec: Value) -> Arc<T> {
    let metadata = json!({"name": name, "namespace": "ns", "annotations": annotations});
    Arc::new(serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap())
}

fn ingress(name: &str, spec: Value) -> Arc<Ingress> {
    object(name, json!({}), spec)
}

fn services() -> BTreeMap<Key, Arc<Service>> {
    let plain = |address: &str| json!({"clusterIP": address, "ports": [{"name": "http", "port": 80, "targetPort": "web"}]});
    let speaking = |protocol: &str| json!({"clusterIP": "10.96.0.8", "ports": [{"port": 80, "appProtocol": protocol}]});
    let all = ["a", "b", "c"].map(|name| (name, plain("10.96.0.7"))).into_iter().chain([
        ("headless", plain("None")),
        ("six", plain("fd00::7")),
        ("grpc", speaking("kubernetes.io/h2c")),
        ("tls", speaking("https")),
        ("out", json!({"type": "ExternalName", "externalName": "example.com"})),
    ]);
    all.map(|(name, spec)| (Key::new("ns", name), object(name, json!({}), spec))).collect()
}

fn backend(name: &str) -> Value {
    json!({"service": {"name": name, "port": {"number": 80}}})
}

/// `HOST/PATH=SERVICE`; a `$` after the path makes it exact.
fn rules(lines: &[&str]) -> Value {
    let rule = |line: &&str| {
        let (place, service) = line.split_once('=').unwrap();
        let (host, path) = place.split_at(place.find('/').unwrap());
        let (path, kind) = path.strip_suffix('$').map_or((path, "Prefix"), |path| (path, "Exact"));
        json!({"host": host, "http": {"paths": [{"path": path, "pathType": kind, "backend": backend(service)}]}})
    };
    lines.iter().map(rule).collect()
}

fn planned(ingresses: &[Arc<Ingress>]) -> (Table, Notes) {
    table(ingresses, &services(), &BTreeMap::new())
}

/// Each of `expected` is `HOST/PATH=SERVICE`, without a Service for a 404.
fn check(ingresses: &[Arc<Ingress>], expected: &[&str]) {
    let routes = Routes::new(&planned(ingresses).0);
    for line in expected {
        let (place, service) = line.split_once('=').unwrap();
        let (host, path) = place.split_at(place.find('/').unwrap());
        let found = routes.find(host, path).map(|route| route.service.clone().unwrap().name.replace("ns/", ""));
        assert_eq!(found.unwrap_or_default(), service, "{place}");
    }
}

fn reasons(notes: &Notes) -> Vec<String> {
    notes.iter().map(|(key, note)| format!("{} {}", key.name, note.reason)).collect()
}

#[test]
fn paths_match_exactly_or_element_by_element() {
    let all = ["e/cart$=a", "p/cart=a", "p/v1/users=b", "p/v1=c", "m/cart=a", "m/cart$=b", "s/v1/users/=a", "s/cart/$=b"];
    let all = [ingress("i", json!({"rules": rules(&all)}))];
    check(&all, &["e/cart=a", "e/cart/=", "e/CART=", "e/till="]);
    check(&all, &["p/cart=a", "p/cart/=a", "p/CART=", "p/v1/users=b", "p/v1/users/7=b", "p/v1/orders=c", "p/v1orders="]);
    check(&all, &["m/cart=b", "m/cart/7=a", "s/v1/users=a", "s/v1/users/=a", "s/cart=", "s/cart/=b"]);
}

#[test]
fn a_wildcard_host_covers_exactly_one_label() {
    let all = [ingress("i", json!({"rules": rules(&["*.shop.test/=a", "www.blog.test/=b"])}))];
    check(&all, &["www.blog.test/=b", "api.blog.test/=", "www.shop.test/=a", "eu.www.shop.test/=", "shop.test/="]);
}

#[test]
fn a_default_backend_gets_only_what_no_rule_fits() {
    let with_default = ingress("i", json!({"defaultBackend": backend("a"), "rules": rules(&["h/x=b", "g/x=b"])}));
    let later = ingress("j", json!({"rules": rules(&["h/=c"])}));
    check(&[with_default.clone(), later], &["h/x=b", "h/=c", "g/=a", "other/=a"]);
    check(&[with_default, ingress("k", json!({"defaultBackend": backend("c")}))], &["h/y=a", "other/=c", "/=c"]);
}

#[test]
fn every_kind_of_service_is_a_backend() {
    let (table, _) = planned(&[ingress("i", json!({"rules": rules(&["1/=headless", "2/=six", "3/=grpc", "4/=out"])}))]);
    let shown =
        table.routes.iter().map(|route| (route.backend.as_str(), route.service.as_ref().map(|own| own.port.as_str()), route.h2c));
    let expected = [
        ("headless.ns.svc:80", Some("http"), false),
        ("[fd00::7]:80", Some("http"), false),
        ("10.96.0.8:80", Some(""), true),
        ("example.com:80", None, false),
    ];
    assert_eq!(Vec::from_iter(shown), expected);
}

#[test]
fn an_external_name_does_not_lead_to_a_port_of_the_cluster() {
    let to = |port: u16| json!({"defaultBackend": {"service": {"name": "out", "port": {"number": port}}}});
    for port in [10256, 2381, 443] {
        let (table, notes) = planned(&[ingress("i", to(port))]);
        assert_eq!((table.routes[0].backend.as_str(), reasons(&notes)), ("", vec!["i BackendNotFound".to_owned()]));
    }
    assert_eq!(planned(&[ingress("i", to(8080))]).0.routes[0].namespace(), "ns");
}

#[test]
fn what_is_ignored_gets_a_warning() {
    let annotations = json!({"nginx.ingress.kubernetes.io/rewrite-target": "/$2", "cert-manager.io/issuer": "own"});
    let (table, notes) = planned(&[
        object("tutorial", annotations, json!({"rules": rules(&["h/api(/|$)(.*)=a"]), "tls": [{"secretName": "absent"}]})),
        ingress("first", json!({"rules": rules(&["h/x=gone", "h/y=tls"])})),
        ingress("second", json!({"rules": rules(&["h/x/=a"])})),
    ]);
    let expected =
        ["tutorial UnsupportedAnnotation", "tutorial UnsupportedPath", "first BackendNotFound", "first BackendNotFound"];
    assert_eq!(reasons(&notes), [&expected[..], &["second DuplicateRule", "tutorial InvalidCertificate"]].concat());
    assert!(!notes[0].1.message.contains("cert-manager"));
    assert_eq!(table.routes[1].problem.as_deref(), Some("there is no Service ns/gone"));
}

#[test]
fn a_certificate_is_stored_once_and_one_that_is_too_large_is_left_out() {
    let made = rcgen::generate_simple_self_signed(["*.test".to_owned()]).unwrap();
    let secret = |name: &str, chain: String, key: String| {
        let data = [("tls.crt", chain), ("tls.key", key)].map(|(name, text)| (name.to_owned(), ByteString(text.into())));
        (Key::new("ns", name), Arc::new(Secret { data: Some(data.into()), ..Secret::default() }))
    };
    let (chain, key) = (made.cert.pem(), made.signing_key.serialize_pem());
    let other_key = rcgen::KeyPair::generate().unwrap().serialize_pem();
    let secrets =
        [secret("t", chain.clone(), key.clone()), secret("huge", chain.repeat(2000), key), secret("odd", chain, other_key)];
    let using =
        |name: &str, secret: &str| ingress(name, json!({"tls": [{"hosts": [format!("{name}.test")], "secretName": secret}]}));
    let all: Vec<_> = [using("large", "huge"), using("odd", "odd")]
        .into_iter()
        .chain((0..3000).map(|n| using(&format!("i{n}"), "t")))
        .collect();
    let (table, notes) = table(&all, &services(), &secrets.into());
    assert_eq!(reasons(&notes), ["large TableFull", "odd InvalidCertificate"]);
    assert_eq!(table.certificates.iter().map(|certificate| certificate.hosts.len()).collect::<Vec<_>>(), [3000]);
}

#[test]
fn other_classes_are_left_to_their_controllers_and_a_missing_one_is_named() {
    let classes: [Arc<IngressClass>; 2] = [
        object("balsa", json!({DEFAULT_CLASS: "true"}), json!({"controller": CONTROLLER})),
        object("traefik", json!({}), json!({"controller": "traefik.io/ingress-controller"})),
    ];
    let of_class = |name: &str| ingress(name, json!({"ingressClassName": name}));
    let old = |class: &str| object(&format!("old-{class}"), json!({"kubernetes.io/ingress.class": class}), json!({}));
    let all =
        [of_class("traefik"), of_class("nginx"), ingress("plain", json!({})), old("balsa"), old("nginx"), of_class("balsa")];
    let (found, notes) = ours(&all, &classes);
    assert_eq!(
        Vec::from_iter(found.iter().filter_map(|ingress| ingress.metadata.name.as_deref())),
        ["balsa", "old-balsa", "plain"]
    );
    assert_eq!(reasons(&notes), ["nginx IngressClassNotFound", "old-nginx IngressClassNotFound"]);
}
