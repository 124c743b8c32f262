//! The HTTP ports of localhost, shared by Balsa's Ingresses and Gateways and those of other controllers.

use std::process::Command;
use std::time::Duration;

use balsa_tests::http::{Connection, until};
use balsa_tests::{run, wait_text};
use serde_json::{Value, json};

use crate::harness::Shaped;

const GROUP: &str = "gateway.networking.k8s.io";
const DOOR: &str = "127.0.0.1:7612";

fn apply(cluster: &Shaped, version: &str, kind: &str, name: &str, spec: Value) {
    cluster.apply(
        &json!({"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": {"app": name}}, "spec": spec})
            .to_string(),
    );
}

fn set_status(cluster: &Shaped, object: &str, status: Value) {
    cluster.kubectl_ok(&["patch", object, "--subresource=status", "--type=merge", "-p", &json!({"status": status}).to_string()]);
}

/// A pod and its Service, which answer `from NAME`.
fn server(cluster: &Shaped, name: &str, host_port: u16) {
    let script = format!("echo from {name} >/tmp/index.html; exec httpd -f -p 8000 -h /tmp");
    let ports = json!([{"containerPort": 8000, "hostPort": host_port}]);
    let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", script], "ports": ports});
    apply(cluster, "v1", "Pod", name, json!({"containers": [container], "terminationGracePeriodSeconds": 0}));
    apply(cluster, "v1", "Service", name, json!({"selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8000}]}));
}

/// Without schemas, and so without defaults. `tests/peers/gateway` uses the real definitions.
fn define_kinds(cluster: &Shaped) {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": schema, "subresources": {"status": {}}});
    for (kind, plural, scope) in [
        ("GatewayClass", "gatewayclasses", "Cluster"),
        ("Gateway", "gateways", "Namespaced"),
        ("HTTPRoute", "httproutes", "Namespaced"),
    ] {
        let definition = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("{plural}.{GROUP}"), "annotations": {"api-approved.kubernetes.io": "unapproved"}},
            "spec": {"group": GROUP, "scope": scope, "names": {"kind": kind, "plural": plural}, "versions": [version]},
        });
        cluster.apply(&definition.to_string());
    }
    cluster.kubectl_ok(&["wait", "crd", "--all", "--for=condition=Established"]);
}

/// A Gateway of this class with a route from `CLASS.localhost` to the Service `route`.
fn gateway(cluster: &Shaped, class: &str, listeners: Value) {
    let version = format!("{GROUP}/v1");
    apply(cluster, &version, "Gateway", class, json!({"gatewayClassName": class, "listeners": listeners}));
    let route = json!({
        "parentRefs": [{"group": GROUP, "kind": "Gateway", "name": class}], "hostnames": [format!("{class}.localhost")],
        "rules": [{"backendRefs": [{"kind": "Service", "name": "route", "port": 80}]}],
    });
    apply(cluster, &version, "HTTPRoute", class, route);
}

fn await_text(text: &str, ask: impl Fn() -> balsa_tests::Said) {
    wait_text(text, Duration::from_secs(60), || ask().printed());
}

#[test]
fn ingresses_and_gateways_of_all_controllers_share_the_ports_of_localhost() {
    let cluster = &Shaped::new("gateway-ports", 7610);
    cluster.up("version: 1\n", &["--nodes=1"]);
    for (name, host_port) in [("nginx", 80), ("traefik", 0), ("ingress", 0), ("route", 0)] {
        server(cluster, name, host_port);
    }
    // As ingress-nginx for kind.
    cluster.kubectl_ok(&["create", "ingress", "nginx", "--class=nginx", "--rule=nginx.localhost/*=any:80"]);
    set_status(cluster, "ingress/nginx", json!({"loadBalancer": {"ingress": [{"hostname": "localhost"}]}}));
    until(DOOR, "nginx.localhost", "from nginx");

    // As Traefik: the listener has the container's port.
    define_kinds(cluster);
    gateway(cluster, "traefik", json!([{"name": "web", "protocol": "HTTP", "port": 8000}]));
    let address = cluster.kubectl_ok(&["get", "service/traefik", "-o", "jsonpath={.spec.clusterIP}"]);
    set_status(cluster, "gateway/traefik", json!({"addresses": [{"value": address}]}));
    until(DOOR, "traefik.localhost", "from traefik");
    let proxy = || cluster.kubectl(&["get", "-n", "kube-system", "deployment/balsa-ingress"]);
    assert!(proxy().err.contains("NotFound"));

    let pem = cluster.laptop.project().join("tls.pem").display().to_string();
    let request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=balsa.localhost".split(' ');
    assert!(run(Command::new("openssl").args(request).args(["-keyout", &pem, "-out", &pem])).success);
    cluster.kubectl_ok(&["create", "secret", "tls", "tls", "--cert", &pem, "--key", &pem]);
    let secure = json!({"name": "https", "protocol": "HTTPS", "port": 443, "tls": {"certificateRefs": [{"kind": "Secret", "name": "tls"}]}});
    gateway(cluster, "balsa", json!([{"name": "http", "protocol": "HTTP", "port": 80}, secure]));
    // The default backend would also catch a request for the Gateway that the door sent the wrong way.
    cluster.kubectl_ok(&["create", "ingress", "own", "--rule=own.localhost/*=ingress:80", "--default-backend=ingress:80"]);
    let answers = [("own", "from ingress"), ("balsa", "from route"), ("nginx", "from nginx"), ("traefik", "from traefik")];
    let mut connection = None;
    for (name, answer) in answers {
        let host = format!("{name}.localhost");
        until(DOOR, &host, answer);
        let kept = connection.get_or_insert_with(|| Connection::open(DOOR).unwrap());
        assert!(kept.send("GET /", &host).unwrap().contains(answer));
        await_text(answer, || cluster.kubectl(&["exec", "route", "--", "wget", "-qO-", &format!("http://{host}:7612")]));
    }
    let curl = |words: &[&str]| run(Command::new("curl").args(["-sS", "--noproxy", "*", "--max-time", "10"]).args(words));
    await_text("from route", || curl(&["--cacert", &pem, "https://balsa.localhost:7613"]));
    await_text("from ingress", || curl(&["--insecure", "https://own.localhost:7613"]));
    await_text("from route", || curl(&["--http2-prior-knowledge", "http://balsa.localhost:7612"]));

    cluster.kubectl_ok(&["delete", "crd,ingress", "--all"]);
    await_text("NotFound", proxy);
    await_text("NotFound", || cluster.kubectl(&["get", "service/balsa-gateway-balsa"]));
    until(DOOR, "balsa.localhost", "the cluster has no Ingress");
}
