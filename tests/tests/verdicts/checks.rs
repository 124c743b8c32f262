//! Checks of requests, commands and readiness, and the experiment that is written without a file.

use balsa_tests::chaos::{Bench, Run};
use balsa_tests::image::Image;
use serde_json::{Value, json};

const SERVE: &str = "httpd -f -p 8080 -h /www & wait";

/// A Deployment and its Service. In `script`, `crashed` tells whether the container has run before. `fields` go into the container.
fn application(bench: &Bench, name: &str, replicas: u8, script: &str, fields: Value, ports: Value) {
    let start = "trap exit TERM; echo >>/s/runs; runs=$(wc -l </s/runs); echo run $runs; crashed() { [ $runs -gt 1 ]; }";
    let mut container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", format!("{start}; {script}")],
        "volumeMounts": [{"name": "s", "mountPath": "/s"}], "lifecycle": {"preStop": {"sleep": {"seconds": 3}}}});
    for (field, value) in fields.as_object().into_iter().flatten() {
        container[field] = value.clone();
    }
    let labels = json!({"app": name});
    let pod = json!({"containers": [container], "volumes": [{"name": "s", "emptyDir": {}}]});
    let spec = json!({"replicas": replicas, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec});
    let service =
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"selector": labels, "ports": ports}});
    bench.deploy(&format!("{deployment}\n---\n{service}"), &format!("deployment/{name}"));
}

fn web(bench: &Bench, name: &str, replicas: u8, before: &str, fields: Value) {
    application(bench, name, replicas, &format!("{before}; {SERVE}"), fields, json!([{"port": 8080}]));
}

fn probe(field: &str, handler: Value) -> Value {
    json!({"readinessProbe": {field: handler, "periodSeconds": 1, "failureThreshold": 2}})
}

/// Each check must pass, or fail with the given text. An undecided check is neither, even on a busy machine.
#[track_caller]
fn expect(run: &Run, checks: &[(&str, Option<&str>)]) {
    for (check, text) in checks {
        let mut findings = run.result["findings"].as_array().into_iter().flatten();
        let Some(finding) = findings.find(|finding| finding["check"] == *check) else { panic!("{check:?} has no finding") };
        let problem = &finding["problem"];
        assert!(problem["undecided"].is_null(), "{check:?} is undecided: {}", problem["undecided"]);
        match text {
            Some(text) => {
                let reason = problem["violated"]["reason"].as_str().unwrap_or_default();
                assert!(reason.contains(*text), "{check:?} did not fail with {text:?}: {problem}");
            }
            None => assert!(problem.is_null(), "{check:?} did not pass: {problem}"),
        }
    }
}

#[balsa_tests::mark(alone)]
#[test]
fn a_client_that_stays_with_a_deleted_pod_fails_after_its_exit() {
    let bench = Bench::new("stays-with-deleted");
    web(&bench, "server", 1, "true", json!({"lifecycle": {"preStop": {"sleep": {"seconds": 25}}}}));
    web(&bench, "client", 1, "true", json!({}));
    let address = bench.kubectl("get pods -l app=server -o jsonpath={.items[0].status.podIP}");
    let experiment = "
        for: 5s
        checks:
          - name: fixed address
            exec: {pods: app=client, every: 1s, command: [timeout, '1', wget, -qO-, 'ADDRESS:8080']}
            when: during
            expect: {success: 0%, within: 10s}
        faults:
          - {at: 4s, fault: delete, target: {owner: deployment/server}}
    ";
    let run = bench.run_text(&experiment.replace("ADDRESS", address.trim()));
    expect(&run, &[("fixed address", Some("attempts failed"))]);
}

#[balsa_tests::mark(alone)]
#[test]
fn no_limit_is_lax_enough_for_an_application_that_stays_broken() {
    let bench = Bench::new("stays-broken");
    web(&bench, "dead", 1, "crashed && { sleep 9999 & wait; }", json!({}));
    web(&bench, "partly", 3, "crashed && rm /www/index.html", json!({}));
    web(&bench, "looping", 1, "crashed && { httpd -p 8080 -h /www; sleep 12; exit 1; }", json!({}));
    web(&bench, "sound", 1, "true", json!({}));
    // A command that ran only in the first pod would miss the last one.
    let pods = bench.kubectl("get pods -l app=partly -o jsonpath={..metadata.name}");
    let victim = pods.split(' ').next_back().expect("a pod");
    let experiment = "
        for: 6s
        checks:
          - {name: dead http, http: {service: dead}, expect: {success: 1%}}
          - {name: dead tcp, tcp: {service: dead}, expect: {latency: 1s}}
          - {name: dead exec, exec: {pods: app=sound, command: [wget, -qO-, 'dead:8080']}, when: during, expect: {success: 0%}}
          - {name: partly http, http: {service: partly}, expect: {longestOutage: 10s}}
          - {name: partly exec, exec: {pods: app=partly, command: [ls, /www/index.html]}}
          - {name: sound http, http: {service: sound}, expect: {success: 10%}}
          - {name: sound exec, exec: {pods: app=sound, command: [ls, /www/index.html]}}
          - {name: sound ready, ready: deployment/sound}
          - {name: looping http, http: {service: looping}, expect: {success: 10%}}
        faults:
          - {at: 3s, fault: kill, target: {pods: 'app!=partly'}}
          - {at: 3s, fault: kill, target: {pod: VICTIM}}";
    let run = bench.run_text(&experiment.replace("VICTIM", victim));
    let broken = [("dead http", "refused"), ("dead tcp", "refused"), ("dead exec", "refused"), ("looping http", "looping-")];
    let broken =
        broken.into_iter().chain([("partly http", victim), ("partly exec", victim)]).map(|(check, text)| (check, Some(text)));
    expect(&run, &broken.chain(["sound http", "sound exec", "sound ready"].map(|check| (check, None))).collect::<Vec<_>>());
    run.expect(1, &["power loss (writes that were not synced"]);
}

#[test]
fn a_crash_loop_is_not_ready_and_the_report_shows_why() {
    let bench = Bench::new("crash-loop");
    web(&bench, "worker", 1, "crashed && { sleep 9; echo '<b>locked'; exit 1; }", json!({}));
    web(&bench, "other", 1, "trap 'echo goodbye; exit' TERM", json!({}));
    let [worker, other] =
        ["worker", "other"].map(|app| bench.kubectl(&format!("get pods -l app={app} -o jsonpath={{..metadata.name}}")));
    let run = bench.run_text(
        "
        for: 5s
        checks: [{name: worker, ready: deployment/worker, expect: {within: 20s}}]
        faults: [{at: 2s, fault: kill, target: deployment/worker}, {at: 2s, fault: delete, target: deployment/other}]",
    );
    expect(&run, &[("worker", Some(&worker))]);
    let log = run.file(&format!("log-crash-loop_{worker}.txt"));
    assert!(["run 1", "run 2", "<b>locked"].iter().all(|text| log.contains(text)), "{log}");
    assert!(run.file(&format!("log-crash-loop_{other}.txt")).contains("goodbye"));
    assert!(run.file(&format!("story-crash-loop_{other}.html")).contains(&other));
    let page = run.file("report.html");
    assert!(page.contains("restart of c (exit 137)") && page.contains(&format!("victims: crash-loop/{other}")));
    assert!(page.contains("locked") && !page.contains("<b>locked"));
}

#[test]
fn a_slow_start_is_awaited_between_faults() {
    let bench = Bench::new("slow-start");
    web(&bench, "slow", 2, "sleep 25", probe("httpGet", json!({"port": 8080})));
    let run = bench.chaos(&["deployment/slow", "--seed", "1"]);
    expect(&run, &[("service/slow answers", None), ("deployment/slow is ready again", None)]);
    assert!(!std::fs::read_to_string(run.folder.join("experiment.yaml")).unwrap().contains("within: 45s"));
}

#[test]
fn every_port_must_give_its_first_answers_again() {
    let bench = Bench::new("ports");
    // The first port never breaks. After a crash the second has no page, and the third sends an error with status 200.
    let script = "mkdir /a /b; echo fine | tee /a/index.html >/b/index.html
        crashed && { rm /a/index.html; echo error >/b/index.html; }
        httpd -p 9090 -h /www; httpd -p 7000 -h /b; httpd -f -p 8080 -h /a & wait";
    let ports = json!([{"name": "metrics", "port": 9090}, {"name": "http", "port": 80, "targetPort": 8080}, {"name": "api", "port": 7000}]);
    application(&bench, "multi", 3, script, probe("tcpSocket", json!({"port": 8080})), ports);
    let run = bench.chaos(&["deployment/multi"]);
    run.expect(1, &["pause deployment/multi (not run)"]);
    let checks = [
        ("service/multi port 9090 answers", None),
        ("service/multi port 80 answers", Some("status 404")),
        ("service/multi port 7000 answers", Some(r#"the body "error""#)),
    ];
    expect(&run, &checks);
}

/// etcd speaks HTTP and gRPC, with and without TLS, and keeps connections open.
#[test]
fn a_frozen_server_fails_over_https_grpc_and_kept_connections() {
    if !balsa_host::run::exists("etcd") {
        return balsa_skip::skip("etcd is not installed");
    }
    let _image = Image::build("verdicts-protocols:1", &["etcd"], "");
    let bench = Bench::new("protocols");
    let script = "echo \"$PEM\" >/s/pem
        /usr/local/bin/etcd --data-dir /s/data --cert-file /s/pem --key-file /s/pem --advertise-client-urls http://localhost:8080 \
        --listen-client-urls http://0.0.0.0:8080,https://0.0.0.0:8443,https://0.0.0.0:9443 & wait";
    let mut fields = probe("httpGet", json!({"port": 8443, "path": "/version", "scheme": "HTTPS"}));
    let identity = rcgen::generate_simple_self_signed(["etcd".to_owned()]).expect("a certificate");
    fields["env"] = json!([{"name": "PEM", "value": identity.cert.pem() + &identity.signing_key.serialize_pem()}]);
    fields["image"] = json!("verdicts-protocols:1");
    fields["readinessProbe"]["failureThreshold"] = json!(30);
    let ports =
        json!([{"name": "a", "port": 8443}, {"name": "b", "port": 8080, "appProtocol": "grpc"}, {"name": "grpc", "port": 9443}]);
    application(&bench, "etcd", 1, script, fields, ports);
    let dry = bench.chaos(&["deployment/etcd", "--dry-run"]);
    dry.expect(0, &["http: {service: etcd, port: 8443, tls: true", "grpc: {service: etcd, port: 8080", "port: 9443, tls: true"]);
    let more = "  - {name: kept http, http: {service: etcd, port: 8080, path: /version, body: etcdserver, keepAlive: true}}
  - {name: kept grpc, grpc: {service: etcd, port: 8080, health: '', keepAlive: true}}
  - {name: tcp, tcp: {service: etcd, port: 8080}}
faults: [{at: 1s, fault: pause, target: deployment/etcd, for: 6s}]";
    let checks = dry.said.out.split("checks:\n").nth(1).and_then(|rest| rest.split("faults:\n").next()).expect("checks");
    let run = bench.run_text(&format!("for: 7s\nchecks:\n{checks}{more}"));
    run.expect(1, &["the pause, since the kernel accepts connections for a frozen pod"]);
    let generated = [8443, 8080, 9443].map(|port| format!("service/etcd port {port} answers"));
    let frozen = generated.iter().map(String::as_str).chain(["kept http", "kept grpc"]);
    expect(&run, &frozen.map(|check| (check, Some("requests failed"))).chain([("tcp", None)]).collect::<Vec<_>>());
}
