//! Steps that several tests take on their clusters.

use std::process::Stdio;
use std::time::Duration;

use balsa_tests::{Background, wait_for, wait_text};
use serde_json::Value;

use crate::harness::Shaped;

/// Starts a pod with one container, which has the further fields `container`, and waits until it runs.
pub fn run_pod(cluster: &Shaped, name: &str, spec: &str, container: &str, line: &str) -> Value {
    cluster.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}, labels: {{app: {name}}}}}, spec: {{terminationGracePeriodSeconds: 0, \
         containers: [{{name: c, image: 'balsa/busybox:1', command: [sh, -c, {line:?}], {container}}}], {spec}}}}}"
    ));
    cluster.wait_phase("default", name, "Running")
}

/// Repeats a kubectl command until it succeeds or fails as wanted, and prints this text. Returns all that it printed.
pub fn until(cluster: &Shaped, words: &[&str], succeeds: bool, text: &str) -> String {
    wait_for(&format!("{words:?} prints {text:?}"), Duration::from_secs(90), || {
        let said = cluster.kubectl(words);
        let printed = said.out + &said.err;
        if said.success == succeeds && printed.contains(text) { Ok(printed) } else { Err(printed) }
    })
}

/// Runs `check` while a fault is active, and then heals it.
pub fn during(cluster: &Shaped, fault: &str, check: impl FnOnce()) {
    let words = Vec::from_iter(fault.split(' ').chain(["--until-healed"]));
    let mut command = cluster.laptop.command("fault", &words);
    let mut injection = Background::start(command.stdout(Stdio::null()));
    wait_text("untilHealed", Duration::from_secs(60), || cluster.laptop.ok("fault", &["list", "-o", "json"]));
    check();
    cluster.laptop.ok("fault", &["heal"]);
    assert!(injection.0.wait().expect("its end").success(), "{fault} did not take effect");
}
