//! Into pods: logs, exec, attach, cp, port-forward, debug.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Duration;

use balsa_tests::{http, wait_for, wait_until};

use super::{Shell, has};

const TICKER: &str = "{apiVersion: v1, kind: Pod, metadata: {name: t, labels: {app: t}}, spec: {terminationGracePeriodSeconds: 0, containers: [\
    {name: a, image: 'balsa/busybox:1', command: [sh, -c, 'i=0; while true; do i=$((i+1)); echo tick $i; sleep 0.3; done']}, \
    {name: b, image: 'balsa/busybox:1', command: [sh, -c, 'echo other; httpd -f -p 8080 -h /www'], ports: [{containerPort: 8080}]}]}}";

fn started(namespace: &str) -> Shell {
    let shell = Shell::new(namespace);
    shell.feed("apply", TICKER);
    shell.ok("wait pod/t --for=condition=Ready --timeout=120s");
    shell
}

#[test]
fn logs_by_every_option() {
    let shell = started("ac-logs");
    assert_eq!(shell.ok("logs t -c b"), "other\n");
    let said = shell.run("logs t --tail=1");
    has(&said.err, &["Defaulted container \"a\" out of: a, b"]);
    assert_eq!(said.out.lines().count(), 1);
    assert_eq!(shell.ok("logs t -c a --limit-bytes=6"), "tick 1");
    let stamped = shell.ok("logs t -c b --timestamps");
    assert!(stamped.ends_with("Z other\n") && stamped.starts_with("20"), "{stamped}");
    assert_eq!(shell.ok("logs t -c b --since-time=2035-01-01T00:00:00Z"), "");
    has(&shell.ok("logs t -c a --since=1h"), &["tick 1\n"]);
    has(&shell.ok("logs -l app=t --all-containers --prefix --tail=1"), &["[pod/t/b] other", "[pod/t/a] tick"]);
    let followed = shell.first_lines("logs t -c a -f", 4);
    assert_eq!(followed, ["tick 1", "tick 2", "tick 3", "tick 4"]);
    has(&shell.fails("logs t -c a --previous"), &["previous terminated container \"a\" in pod \"t\" not found"]);
    has(&shell.fails("logs t -c nope"), &["container nope is not valid for pod t"]);
    has(&shell.fails("logs nope"), &["pods \"nope\" not found"]);
}

#[balsa_tests::mark(quick)]
#[test]
fn exec_attach_and_copies() {
    let shell = started("ac-exec");
    let said = shell.run("exec t -c b -- sh -c 'echo out; echo err >&2; exit 7'");
    assert_eq!((said.out.as_str(), said.code), ("out\n", 7), "{}", said.err);
    has(&shell.ok("exec pod/t -c a -- cat /etc/hosts"), &["# Kubernetes-managed hosts file."]);
    has(&shell.fails("exec t -c nope -- true"), &["container nope is not valid for pod t"]);
    let missing = shell.run("exec t -c a -- /no/such/program");
    has(&format!("{}{}", missing.out, missing.err), &["/no/such/program", "no such file or directory"]);
    let lines = shell.first_lines("attach t -c a", 3);
    assert!(lines.iter().all(|line| line.starts_with("tick ")), "{lines:?}");
    let folder = tempfile::tempdir().expect("a folder");
    let there = folder.path().join("tree/sub");
    std::fs::create_dir_all(&there).expect("folders");
    std::fs::write(there.join("leaf"), "carried").expect("a file");
    shell.ok(&format!("cp {} t:/tmp/tree -c a", folder.path().join("tree").display()));
    assert_eq!(shell.ok("exec t -c a -- cat /tmp/tree/sub/leaf"), "carried");
    let back = folder.path().join("back");
    shell.ok(&format!("cp t:/tmp/tree {} -c a", back.display()));
    assert_eq!(std::fs::read_to_string(back.join("sub/leaf")).expect("copied back"), "carried");
}

#[test]
fn a_service_is_forwarded_to_its_pod() {
    let shell = started("ac-forward");
    shell.ok("expose pod t --port=80 --target-port=8080");
    let look = || shell.ok("get endpointslices -l kubernetes.io/service-name=t -o jsonpath={.items[*].endpoints[*].addresses}");
    wait_until("the Service's endpoint", Duration::from_secs(30), look, |slices| !slices.is_empty());
    let mut child = shell.command("port-forward svc/t :80").stdout(Stdio::piped()).spawn().expect("kubectl");
    let mut first = String::new();
    let mut said = BufReader::new(child.stdout.take().expect("piped"));
    said.read_line(&mut first).expect("a line");
    has(&first, &["Forwarding from 127.0.0.1:", "-> 8080"]);
    let port: u16 = first.split("127.0.0.1:").nth(1).and_then(|rest| rest.split(' ').next()?.parse().ok()).expect("a port");
    let ask = || http::get(port, "/").map_err(|error| error.to_string());
    let page = wait_for("the page through the tunnel", Duration::from_secs(20), ask);
    child.kill().ok();
    child.wait().ok();
    has(&page, &["this page comes from a pod"]);
}

#[test]
fn pods_and_nodes_are_debugged() {
    let shell = started("ac-debug");
    shell.ok("debug t --image=balsa/busybox:1 --target=a -c eph -- sh -c 'echo from beside'");
    let look = || shell.run("logs t -c eph");
    wait_until("the ephemeral container", Duration::from_secs(60), look, |said| said.out == "from beside\n");
    assert_eq!(shell.ok("get pod t -o jsonpath={.spec.ephemeralContainers[0].targetContainerName}"), "a");
    has(&shell.ok("describe pod t"), &["Ephemeral Containers:", "eph:"]);
    shell.ok("debug t --image=balsa/busybox:1 --copy-to=t-copy --set-image=a=balsa/busybox:1 -c more -- sleep 1000");
    assert_eq!(shell.ok("get pod t-copy -o jsonpath={.spec.containers[*].name}"), "a b more");
    shell.ok("wait pod/t-copy --for=condition=Ready --timeout=120s");
    let node = shell.ok("get pod t -o jsonpath={.spec.nodeName}");
    let said = shell.run(&format!("debug node/{node} --image=balsa/busybox:1 --profile=general -- sh -c 'ls -d /host/etc'"));
    has(&format!("{}{}", said.out, said.err), &["Creating debugging pod node-debugger-", &format!("on node {node}.")]);
    let debugger = shell.ok("get pods -o name").lines().find(|name| name.contains("node-debugger")).expect("a pod").to_owned();
    let look = || shell.run(&format!("logs {debugger}"));
    wait_until("the node's files", Duration::from_secs(60), look, |log| log.out == "/host/etc\n");
}
