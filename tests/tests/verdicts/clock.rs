//! `clock-skew` for pods: which processes get the shifted time, and that it ends.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Duration;

use balsa_tests::chaos::Bench;
use balsa_tests::{Background, docker, wait_for, wait_until};

/// The server tells its own time in a header. The containers share a PID namespace, which must not matter.
const POD: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: NAME}
spec:
  terminationGracePeriodSeconds: 0
  shareProcessNamespace: true
  containers:
    - {name: server, image: "balsa/busybox:1", command: [sh, -c, "date +%s >/tmp/start; exec httpd -f -p 8080 -h /tmp"]}
    - {name: side, image: "balsa/busybox:1", command: [sleep, "9999"]}
"#;
const NEW_PROCESS: &str = "date +%s";
const AT_START: &str = "cat /tmp/start";
const OF_SERVER: &str =
    r#"date -u +%s -D '%d %b %Y %T' -d "$(wget -SqO- 127.0.0.1:8080/start 2>&1 | sed -n 's/.*Date: ..., \(.*\) GMT/\1/p')""#;

/// The offset of the time that a shell line prints.
fn hours(bench: &Bench, pod: &str, container: &str, line: &str) -> i64 {
    let printed = bench.cluster.kubectl_ok(&["exec", "-n", &bench.namespace.name, pod, "-c", container, "--", "sh", "-c", line]);
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    ((printed.trim().parse::<f64>().unwrap() - now) / 3600.0).round() as i64
}

/// Returns when the fault is in effect.
fn skew(bench: &Bench, options: &[&str]) -> Background {
    let words = [&["clock-skew", "pod:victim", "-n", &bench.namespace.name, "--for=5m"], options].concat();
    let mut tool = Background::start(bench.cluster.balsa_command("fault", &words).stderr(Stdio::piped()));
    let lines = BufReader::new(tool.0.stderr.as_mut().unwrap()).lines().map_while(Result::ok);
    assert!(lines.inspect(|line| eprintln!("{line}")).any(|line| line.contains("measured: the clock is shifted")));
    tool
}

#[balsa_tests::mark(alone)]
#[test]
fn only_the_victim_gets_the_shifted_time_until_it_is_healed() {
    let bench = Bench::new("clock");
    for name in ["victim", "other"] {
        bench.apply(&POD.replace("NAME", name));
    }
    bench.kubectl("wait --for=condition=Ready pods --all --timeout=120s");
    let fault = |words: &[&str]| bench.cluster.balsa("fault", &[words, &["pod:victim", "-n", "clock"]].concat());
    if !cfg!(target_arch = "x86_64") {
        assert!(fault(&["clock-skew"]).err.contains("needs an x86-64 machine"));
        return;
    }
    let places = [("server", OF_SERVER), ("server", NEW_PROCESS), ("side", NEW_PROCESS)];
    let offsets = |pod: &str| places.map(|(container, line)| hours(&bench, pod, container, line));

    // On a busy machine, the process of an exec can read the time before the injector has found it.
    let await_offsets = |expected: [i64; 3]| {
        wait_until("the shifted time", Duration::from_secs(60), || offsets("victim"), |found| *found == expected);
    };

    let _tool = skew(&bench, &["--by=2h"]);
    await_offsets([2; 3]);
    assert_eq!(offsets("other"), [0; 3]);
    let second = fault(&["clock-skew"]);
    assert!(!second.success && second.err.contains("another clock-skew"), "{second:?}");
    assert!(fault(&["pause", "--for=1s"]).success);
    assert!(fault(&["kill", "--container=server"]).success);
    wait_for("the restart", Duration::from_secs(90), || {
        let status = &bench.cluster.get(&["pod", "victim", "-n", "clock"])?["status"]["containerStatuses"][0];
        if status["restartCount"] == 1 && status["ready"] == true { Ok(()) } else { Err(status.to_string()) }
    });
    assert_eq!(hours(&bench, "victim", "server", AT_START), 2);
    await_offsets([2; 3]);
    assert!(!bench.cluster.balsa("fault", &["heal"]).out.contains("clock"));
    assert_eq!(offsets("victim"), [0; 3]);

    let _tool = skew(&bench, &["--by=-3h", "--container=server"]);
    await_offsets([-3, -3, 0]);
    let injector = docker(&["ps", "--quiet", "--filter", &format!("name=^{}", bench.cluster.container("fault-"))]).out;
    assert!(docker(&["kill", injector.trim()]).success);
    assert_eq!(hours(&bench, "victim", "server", OF_SERVER), -3);
    let healed = bench.cluster.balsa("fault", &["heal"]);
    assert!(healed.out.contains("1 process had a shifted clock"), "{healed:?}");
    assert_eq!(offsets("victim"), [0; 3]);
}
