//! Ingresses and load balancers, from this machine: through the door and at their own addresses.
//!
//! With `controllers/src/ingress/tests.rs` these cover the scenarios of Kubernetes' ingress-controller-conformance.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use balsa_tests::http::{Connection, until};
use balsa_tests::{Cluster, Namespace, patience, run, wait_for, wait_text, wait_until};
use serde_json::{Value, json};

/// Keeps connections alive, and answers with its pod, its readiness and the request's head.
const SERVER: &str = r#"while read -r line; do
  case $line in
    ?) [ -e /tmp/ready ] && state=ready || state=unready
       body="$HOSTNAME $state $head"; head=
       printf 'HTTP/1.1 200 OK\r\nServer: script\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s' ${#body} "$body";;
    *) head="$head[${line%?}]";;
  esac
done"#;

struct Site {
    cluster: Cluster,
    namespace: Namespace,
}

fn backend(service: &str) -> Value {
    json!({"service": {"name": service, "port": {"number": 81}}})
}

fn rule(host: &str, service: &str) -> Value {
    json!({"host": host, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend(service)}]}})
}

/// The pod that gave a response.
fn pod_of(response: &str) -> &str {
    response.split("\r\n\r\n").nth(1).and_then(|body| body.split(' ').next()).unwrap_or_default()
}

impl Site {
    fn new(name: &str) -> Self {
        let cluster = Cluster::under_test();
        Self { namespace: cluster.namespace(name), cluster }
    }

    fn kubectl(&self, words: &[&str]) -> String {
        self.cluster.kubectl_ok(&[&["-n", &self.namespace.name], words].concat())
    }

    fn apply(&self, version: &str, kind: &str, name: &str, spec: Value) {
        let metadata = json!({"name": name, "namespace": self.namespace.name});
        self.cluster.apply(&json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}).to_string());
    }

    /// Pods that listen a second before they are ready, and exit at their stop signal without draining.
    fn deploy(&self, name: &str, replicas: u8) {
        let script =
            r#"trap exit TERM; echo "$0" >/tmp/serve; nc -ll -p 8080 -e sh /tmp/serve & sleep 1; touch /tmp/ready; wait"#;
        let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", script, SERVER],
            "ports": [{"name": "web", "containerPort": 8080}],
            "readinessProbe": {"exec": {"command": ["test", "-e", "/tmp/ready"]}, "periodSeconds": patience(), "failureThreshold": 1, "timeoutSeconds": 10 * patience()}});
        let template = json!({"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}});
        self.apply(
            "apps/v1",
            "Deployment",
            name,
            json!({"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}),
        );
    }

    fn expose(&self, name: &str, app: &str, mut spec: Value) {
        (spec["selector"], spec["ports"]) = (json!({"app": app}), json!([{"port": 81, "targetPort": "web"}]));
        self.apply("v1", "Service", name, spec);
    }

    fn ingress(&self, name: &str, spec: Value) {
        self.apply("networking.k8s.io/v1", "Ingress", name, spec);
    }

    fn address(&self, object: &str) -> String {
        wait_for(&format!("the address of {object}"), Duration::from_secs(90), || {
            let address = self.kubectl(&["get", object, "-o", "jsonpath={.status.loadBalancer.ingress[0].ip}"]);
            if address.is_empty() { Err(self.kubectl(&["describe", object])) } else { Ok(address) }
        })
    }

    fn door(&self, field: &str) -> String {
        let record = std::fs::read_to_string(self.cluster.state.join("cluster.yaml")).unwrap();
        format!("127.0.0.1:{}", record.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(": ")).unwrap())
    }

    fn await_event(&self, reason: &str) {
        wait_text(reason, Duration::from_secs(30), || self.kubectl(&["get", "events", "-o", "jsonpath={.items[*].reason}"]));
    }

    fn await_rollout(&self, name: &str) {
        self.kubectl(&["rollout", "status", "deployment", name, "--timeout=120s"]);
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.cluster.kubectl(&["delete", "ingress", "--all", "-n", &self.namespace.name]);
    }
}

#[test]
fn each_load_balancer_has_an_address_of_its_own_and_a_port_on_localhost() {
    let site = Site::new("balancers");
    site.deploy("web", 1);
    // More than there are nodes, all on one port.
    let names = ["a", "b", "c", "d"];
    for (name, policy) in names.into_iter().zip(["Cluster", "Local"].into_iter().cycle()) {
        site.expose(name, "web", json!({"type": "LoadBalancer", "externalTrafficPolicy": policy}));
    }
    let addresses = names.map(|name| site.address(&format!("service/{name}")));
    assert_eq!(BTreeSet::from_iter(&addresses).len(), 4, "{addresses:?}");
    for (name, address) in names.into_iter().zip(&addresses) {
        until(&format!("{address}:81"), name, "web-");
        let port = site.kubectl(&["get", "service", name, "-o", "jsonpath={.spec.ports[0].nodePort}"]);
        until(&format!("127.0.0.1:{port}"), name, "web-");
        let status = site.cluster.balsa("status", &[]).out;
        assert!(status.contains(&format!("load balancer balancers/{name}: localhost:{port}\n")), "{status}");
    }

    let taken = (31_900..32_000).find_map(|port| std::net::TcpListener::bind(("127.0.0.1", port)).ok()).unwrap();
    let port = json!({"port": 81, "nodePort": taken.local_addr().unwrap().port()});
    site.apply("v1", "Service", "taken", json!({"type": "LoadBalancer", "ports": [port]}));
    site.await_event("PublishFailed");
    site.kubectl(&["delete", "services", "--all"]);
    let look = || site.cluster.pod_containers("-lb-balancers");
    wait_until("the publishers to go", Duration::from_secs(60), look, |left| left.is_empty());
}

#[balsa_tests::mark(quick)]
#[test]
fn a_default_backend_gets_every_request_and_ten_pods_take_turns() {
    let site = Site::new("default-backend");
    site.deploy("web", 10);
    site.expose("web", "web", json!({"clusterIP": "None"}));
    site.ingress("web", json!({"defaultBackend": backend("web")}));
    let address = format!("{}:80", site.address("ingress/web"));
    site.await_rollout("web");
    until(&address, "any", "web-");
    let mut connection = Connection::open(&site.door("http-port")).unwrap();
    for (request, host) in
        [("GET /", "a"), ("GET /b/c?d=e", "a"), ("POST /", "b"), ("PUT /r", ""), ("DELETE /r", "b"), ("PATCH /r", "a")]
    {
        let response = connection.send(request, host).unwrap().to_lowercase();
        let parts = [
            "http/1.1 200",
            "content-length: ",
            "content-type: text/plain",
            "date: ",
            "server: script",
            "[user-agent: balsa-tests]",
        ];
        let line = format!("[{request} HTTP/1.1]").to_lowercase();
        assert!(response.contains(&line) && parts.iter().all(|part| response.contains(part)), "{response}");
    }
    wait_for("ten pods in 100 requests", Duration::from_secs(30), || {
        let pods: BTreeSet<String> = (0..100).map(|_| pod_of(&connection.send("GET /", "a").unwrap()).to_owned()).collect();
        if pods.len() == 10 { Ok(()) } else { Err(format!("{pods:?}")) }
    });
}

#[test]
fn hosts_get_their_certificates_and_what_is_ignored_gets_an_event() {
    let site = Site::new("hosts");
    site.deploy("web", 1);
    site.expose("web", "web", json!({}));
    site.ingress("tutorial", json!({"ingressClassName": "nginx", "rules": [rule("tutorial.localhost", "web")]}));
    let tls = json!([{"hosts": ["shop.localhost"], "secretName": "shop"}]);
    site.ingress("web", json!({"tls": tls, "rules": [rule("shop.localhost", "web"), rule("*.blog.localhost", "web"), rule("gone.localhost", "gone")]}));
    let door = site.door("http-port");
    until(&door, "shop.localhost:8080", "[host: shop.localhost:8080]");
    until(&door, "my.blog.localhost", "[host: my.blog.localhost]");
    until(&door, "gone.localhost", "there is no Service hosts/gone");
    until(&door, "tutorial.localhost", "HTTP/1.1 404");
    ["IngressClassNotFound", "InvalidCertificate", "BackendNotFound"].into_iter().for_each(|reason| site.await_event(reason));
    assert_eq!(site.kubectl(&["get", "ingress/tutorial", "-o", "jsonpath={.status.loadBalancer.ingress}"]), "");

    // As cert-manager does it: after the Ingress, and again for a renewal. Neither waits for a timer of a minute.
    let folder = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        let made = rcgen::generate_simple_self_signed(["shop.localhost".to_owned()]).unwrap();
        std::fs::write(folder.path().join("ca"), made.cert.pem()).unwrap();
        let data = json!({"tls.crt": made.cert.pem(), "tls.key": made.signing_key.serialize_pem()});
        site.cluster.apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "shop", "namespace": "hosts"}, "stringData": data}).to_string());
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--noproxy", "*", "--http2", "-H", "cookie: a=1", "-H", "cookie: b=2", "--cacert"])
            .arg(folder.path().join("ca"));
        curl.args(["--connect-to", &format!("::{}", site.door("https-port")), "https://shop.localhost/"]);
        let body = wait_for("the new certificate", Duration::from_secs(15), || {
            Some(run(&mut curl)).filter(|said| said.success).ok_or_else(|| run(&mut curl).err)
        })
        .out;
        assert!(
            ["[cookie: a=1; b=2]", "[host: shop.localhost]", "[x-forwarded-proto: https]"].iter().all(|part| body.contains(part)),
            "{body}"
        );
    }

    site.kubectl(&["delete", "ingress", "--all"]);
    until(&door, "shop.localhost", "HTTP/1.1 503");
    wait_for("the proxy to go with the last Ingress", Duration::from_secs(60), || {
        let words = ["get", "deployment,secret,clusterrole", "balsa-ingress", "-n", "kube-system", "--ignore-not-found"];
        let said = site.cluster.kubectl(&words);
        if said.success && said.out.is_empty() { Ok(()) } else { Err(said.out + &said.err) }
    });
}

/// Sends requests on one connection until `stop`. Returns the responses.
fn load(door: &str, stop: &AtomicBool) -> Vec<String> {
    let (mut connection, deadline) = (Connection::open(door).unwrap(), Instant::now() + Duration::from_secs(240));
    let next = || {
        std::thread::sleep(Duration::from_millis(5));
        connection.send("GET /", "web.localhost").unwrap_or_else(|error| error.to_string())
    };
    std::iter::repeat_with(next).take_while(|_| !stop.load(Ordering::Relaxed) && Instant::now() < deadline).collect()
}

#[test]
fn no_request_fails_or_reaches_an_unready_pod_in_a_rolling_update_and_a_blue_green_switch() {
    let site = Site::new("rollout");
    site.deploy("blue", 3);
    site.deploy("green", 2);
    site.expose("web", "blue", json!({}));
    site.ingress("web", json!({"rules": [rule("web.localhost", "web")]}));
    ["blue", "green"].into_iter().for_each(|name| site.await_rollout(name));
    let (door, stop) = (site.door("http-port"), AtomicBool::new(false));
    until(&door, "web.localhost", "blue-");
    let only = |prefix: &str, but: &str| {
        let mut connection = Connection::open(&door).unwrap();
        wait_for(&format!("only {prefix}* without {but}"), Duration::from_secs(30), || {
            let pods: Vec<String> =
                (0..20).map(|_| pod_of(&connection.send("GET /", "web.localhost").unwrap()).to_owned()).collect();
            if pods.iter().all(|pod| pod.starts_with(prefix) && pod != but) { Ok(pods[0].clone()) } else { Err(pods.join(" ")) }
        })
    };
    let responses = std::thread::scope(|scope| {
        let clients = [(); 4].map(|()| scope.spawn(|| load(&door, &stop)));
        site.kubectl(&["rollout", "restart", "deployment/blue"]);
        site.await_rollout("blue");
        site.expose("web", "green", json!({}));
        only("green-", "");
        site.kubectl(&["delete", "deployment/blue", "--cascade=foreground"]);
        stop.store(true, Ordering::Relaxed);
        clients.map(|client| client.join().unwrap()).concat()
    });
    let bad: Vec<&String> =
        responses.iter().filter(|response| !response.starts_with("HTTP/1.1 200") || !response.contains(" ready ")).collect();
    let pods: BTreeSet<&str> = responses.iter().map(|response| pod_of(response)).collect();
    println!("{} requests to {} pods, {} failed or to an unready pod", responses.len(), pods.len(), bad.len());
    assert!(bad.is_empty() && pods.len() >= 7, "{pods:?} {:?}", &bad[..bad.len().min(3)]);

    let failing = only("green-", "");
    site.kubectl(&["exec", &failing, "--", "rm", "/tmp/ready"]);
    only("green-", &failing);
}
