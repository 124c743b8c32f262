//! One namespace cannot take the shared proxy from the others.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;

use balsa_tests::http::{Connection, until};
use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::snapshot::deployment;
use balsa_tests::{docker, run};
use serde_json::{Value, json};

const FLOOD: usize = 5000;

/// A Service `name` in a namespace, and an Ingress that leads a host to its port.
fn expose(laptop: &Laptop, namespace: &str, name: &str, host: &str, service: &Value) {
    let metadata = json!({"name": name, "namespace": namespace});
    laptop.apply(&json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": service}));
    let backend = json!({"service": {"name": name, "port": {"number": service["ports"][0]["port"]}}});
    let rule = json!({"host": host, "http": {"paths": [{"path": format!("/{}", if name == "mine" { "cart" } else { "" }),
        "pathType": "Prefix", "backend": backend}]}});
    laptop.apply(
        &json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": {"rules": [rule]}}),
    );
}

fn external(name: &str, port: u16) -> Value {
    json!({"type": "ExternalName", "externalName": name, "ports": [{"port": port}]})
}

/// Serves `NAME.localhost` with a shell script that listens on port 8080.
fn serve(laptop: &Laptop, namespace: &str, name: &str, script: &str) {
    let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", script]});
    let mut deployment = deployment(name, &json!({"terminationGracePeriodSeconds": 1, "containers": [container]}));
    deployment["metadata"]["namespace"] = namespace.into();
    laptop.apply(&deployment);
    let service = json!({"selector": {"app": name}, "ports": [{"port": 8080}]});
    expose(laptop, namespace, name, &format!("{name}.localhost"), &service);
}

#[test]
fn a_loop_and_floods_leave_another_host_answered() {
    balsa_process::service::raise_open_file_limit();
    let laptop = Laptop::new("access-proxy");
    laptop.ok("up", &SMALL);
    let record = fs::read_to_string(laptop.state().join("cluster.yaml")).expect("the record");
    let port = record.lines().find_map(|line| line.strip_prefix("http-port: ")).expect("a port");
    // Not on localhost: Docker's forwarder would run out of open files first.
    let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    let address = docker(&["inspect", "--format", format, &format!("{}-door", laptop.name)]).out;
    let door = format!("{}:{port}", address.trim());
    laptop.apply(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team-a"}}));
    serve(&laptop, "default", "shop", "echo for sale >/tmp/index.html; exec httpd -f -p 8080 -h /tmp");
    // Its kernel accepts connections, as far as the backlog goes.
    serve(&laptop, "team-a", "silent", "httpd -f -p 8080 & sleep 2; kill -STOP $!; sleep 9999");
    expose(&laptop, "team-a", "api", "api.localhost", &external("api.localhost", 80));
    expose(&laptop, "team-a", "node", "node.localhost", &external("node1", 10256));
    expose(&laptop, "team-a", "mine", "shop.localhost", &external("api.localhost", 80));
    until(&door, "shop.localhost", "for sale");
    let proxy = |field: &str| {
        laptop
            .until(&["get", "pods", "-n", "kube-system", "-l", "app=balsa-ingress", "-o", &format!("jsonpath={{..{field}}}")], "")
    };
    assert!(proxy("limits.memory").starts_with("512Mi"));
    let shop_answers = || {
        let response = Connection::open(&door).and_then(|mut connection| connection.send("GET /", "shop.localhost"));
        assert!(response.as_ref().is_ok_and(|text| text.contains("for sale")), "{response:?}");
    };

    until(&door, "api.localhost", "508 Loop Detected");
    until(&door, "node.localhost", "may not lead to port 10256");
    shop_answers();
    let unfinished = format!("GET / HTTP/1.1\r\nHost: shop.localhost\r\nLong: {}", "x".repeat(300_000));
    for (count, sent) in [(FLOOD, ""), (FLOOD, "GET / HTTP/1.1\r\nHost: silent.localhost\r\n\r\n"), (2000, &unfinished)] {
        let mut flood = Vec::new();
        for number in 0..count {
            let mut stream = TcpStream::connect(&door).expect("a connection");
            // The proxy may have closed it already.
            stream.write_all(sent.as_bytes()).ok();
            flood.push(stream);
            if number % 500 == 499 {
                shop_answers();
            }
        }
    }
    assert_eq!(proxy("restartCount"), "0");

    for namespace in ["default", "team-a"] {
        laptop.until(&["get", "events", "-n", namespace, "--field-selector=reason=SharedHost"], "shop.localhost");
    }
    let said = run(&mut laptop.command("why", &["ingress/shop"]));
    assert!(said.out.contains("is shared with") && said.out.contains("team-a/mine"), "{said:?}");
}
