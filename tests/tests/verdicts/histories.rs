//! `history` checks on tiny databases, each sound or broken in one way.

use std::collections::BTreeSet;

use balsa_tests::chaos::{Bench, Run};

const DATABASES: &str = include_str!("histories.yaml");
const ONE: &str = "pod: db-0";
const ALL: &str = "owner: statefulset/db";
const CRASH: &str = "{at: 2s, fault: kill, target: {pod: db-0, container: db}}";
/// Spares the wait for a system that never recovers.
const SOON: &str = ", expect: {within: 15s}";
/// A sound logger that ignores SIGTERM. All of its pods use one file.
const SLOW_TO_STOP: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: logger}
spec:
  selector: {matchLabels: {app: logger}}
  template:
    metadata: {labels: {app: logger}}
    spec:
      hostname: logger
      terminationGracePeriodSeconds: 25
      volumes: [{name: clients, configMap: {name: clients}}, {name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
        - name: logger
          image: "balsa/busybox:1"
          command: [sh, /clients/logger, sound]
          volumeMounts: [{name: clients, mountPath: /clients}, {name: data, mountPath: /data}]
"#;

/// Ignores SIGTERM for longer than `within`, and then loses its data.
const SLOW_TO_FORGET: &str = r#"
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: slow}
spec:
  selector: {matchLabels: {app: slow}}
  template:
    metadata: {labels: {app: slow}}
    spec:
      terminationGracePeriodSeconds: 60
      volumes: [{name: clients, configMap: {name: clients}}, {name: data, emptyDir: {}}]
      containers:
        - name: logger
          image: "balsa/busybox:1"
          command: [sh, /clients/logger, sound]
          volumeMounts: [{name: clients, mountPath: /clients}, {name: data, mountPath: /data}]
"#;

/// Each logger is a further container.
fn deploy(name: &str, loggers: &[&str]) -> Bench {
    let container = |name| {
        format!(
            "        - {{name: {name}, image: 'balsa/busybox:1', command: [sh, /clients/logger, {name}], volumeMounts: *mounts}}\n"
        )
    };
    let bench = Bench::new(name);
    bench.deploy(&format!("{DATABASES}{}", loggers.iter().map(container).collect::<String>()), "statefulset/db");
    bench
}

fn client(pods: &str, model: &str, behaviour: &str) -> String {
    let script = if model.starts_with("register") { "register" } else { "set" };
    format!("name: {behaviour}, history: {{{pods}, model: {model}, every: 200ms, command: [sh, /clients/{script}, {behaviour}]}}")
}

fn logger(behaviour: &str) -> String {
    format!("name: {behaviour} log, history: {{pod: db-0, container: {behaviour}, model: set}}")
}

/// Each check comes with a part of the reason for which it must fail, or with `PASS`.
fn judge(bench: &Bench, seconds: u32, faults: &str, checks: &[(String, &str)]) -> Run {
    let lines: String = checks.iter().map(|(check, _)| format!("  - {{{check}}}\n")).collect();
    let run = bench.run_text(&format!("for: {seconds}s\nfaults: [{faults}]\nchecks:\n{lines}"));
    for (index, (check, expected)) in checks.iter().enumerate() {
        let problem = run.result["findings"][index].get("problem").expect("a finding for each check");
        let found = if problem.is_null() { "PASS" } else { problem["violated"]["reason"].as_str().unwrap_or("UNKNOWN") };
        assert!(found.contains(expected), "{check}: {problem}");
    }
    run
}

#[test]
fn old_rows_have_to_survive_a_crash() {
    let bench = deploy("old-rows", &[]);
    bench.shell("db-0", "seq 5 | tee /data/sound >/data/forgetful");
    let checks = [(client(ONE, "set", "forgetful"), "had been read were lost: 1 to 5"), (client(ALL, "set", "sound"), "PASS")];
    let run = judge(&bench, 5, CRASH, &checks);
    run.expect(1, &["last read from db-0, db-1", "on its victims"]);
    assert!(run.result["application"][1]["exposure"][0]["onOthers"]["writes"].as_u64() > Some(0));
    assert!(run.file("check2-history.edn").contains(":process :nemesis"));
}

#[test]
fn every_replica_has_to_work_and_agree_after_a_crash() {
    let bench = deploy("replicas", &["full", "behind"]);
    let checks = [
        (client(ALL, "set", "behind") + SOON, "db-0 differs"),
        (client(ALL, "set", "dead") + SOON, "no read on db-0 succeeded"),
        (client(ONE, "set", "full") + SOON, "no write succeeded"),
        (client(ALL, "list", "full-list") + SOON, "no write on db-0 succeeded"),
        (client(ONE, "register", "volatile"), "stale read: it returned null"),
        (logger("full") + SOON, "failed: no room"),
        (logger("behind") + SOON, "b differs"),
    ];
    let run = judge(&bench, 5, CRASH, &checks);
    run.expect(1, &["×  the <disk> is full"]);
    assert!(run.file("check3-history.edn").contains(r#":error "the <disk> is full""#));
    assert!(!run.file("report.html").contains("<disk>"));
}

#[test]
fn killed_clients_and_lagging_replicas_pass() {
    let bench = deploy("killed-clients", &["sound"]);
    let checks = [
        (client(&format!("{ONE}, clients: 4"), "set", "sound"), "PASS"),
        (client(ONE, "set", "cut"), "PASS"),
        (client(ALL, "set", "lagging"), "PASS"),
        (logger("sound"), "PASS"),
    ];
    let faults = "{at: 2s, fault: kill, target: {pod: db-0}}, {at: 15s, fault: delete, target: {pod: db-0}}";
    judge(&bench, 16, faults, &checks).expect(0, &["did not start, or was killed"]);
}

#[test]
fn a_deleted_pod_may_log_beside_its_replacements() {
    let bench = Bench::new("overlap");
    bench.deploy(&format!("{DATABASES}---\n{SLOW_TO_STOP}"), "deployment/logger");
    let check = ("name: log, history: {owner: deployment/logger, model: set}".to_owned(), "PASS");
    let faults = ["2s", "9s"].map(|at| format!("{{at: {at}, fault: delete, target: {{owner: deployment/logger}}}}"));
    let run = judge(&bench, 10, &faults.join(", "), &[check]);
    let history = run.file("check1-history.edn");
    let writers = history.lines().filter(|line| line.contains(":f :add")).filter_map(|line| line.split(":process ").nth(1));
    let writers: Vec<&str> = writers.filter_map(|rest| rest.split([',', ' ', '}']).next()).collect();
    assert_eq!(BTreeSet::from_iter(&writers).len(), 3, "each pod's log is read: {history}");
    let first_of_third = writers.iter().position(|writer| *writer == writers[writers.len() - 1]).expect("a writer");
    assert_eq!(BTreeSet::from_iter(&writers[first_of_third..]).len(), 3, "all three are read at one time: {history}");
}

#[test]
fn the_verdict_waits_for_the_exit_of_a_deleted_pod() {
    let bench = Bench::new("slow-to-forget");
    bench.deploy(&format!("{DATABASES}---\n{SLOW_TO_FORGET}"), "statefulset/slow");
    let checks = [
        (client("pod: slow-0", "set", "sound") + SOON, "were lost"),
        ("name: log, history: {pod: slow-0, model: set}".to_owned() + SOON, "were lost"),
    ];
    judge(&bench, 5, "{at: 4s, fault: delete, target: {pod: slow-0}}", &checks).expect(1, &[]);
}

#[test]
fn no_further_fault_replaces_a_database_that_has_not_recovered() {
    let bench = deploy("stays-full", &["full"]);
    let faults = format!("{CRASH}, {{at: 3s, fault: delete, target: {{{ONE}}}, afterRecovery: true}}");
    let run = judge(&bench, 5, &faults, &[(logger("full") + SOON, "failed: no room")]);
    run.expect(1, &["had not recovered from the fault before"]);
}

#[test]
fn a_baseline_passes_and_a_client_that_cannot_run_twice_gets_no_reader() {
    let bench = deploy("baseline", &[]);
    let run = judge(&bench, 5, "", &[(client(ONE, "set", "single"), "PASS"), (client(ONE, "register", "sound"), "PASS")]);
    run.expect(0, &["held, without any fault", "the client cannot run twice in a pod", "a loss in the moment before a write"]);
}

#[test]
fn swaps_and_outages_are_judged() {
    let bench = deploy("swaps", &[]);
    let checks = [
        (client("pod: db-1", "register, cas: true", "sound"), "PASS"),
        (client("pod: db-1", "register, cas: true", "blind"), "replaced"),
        (client(ONE, "set", "alone") + ", expect: {longestOutage: 500ms}", "and the limit is 0.5 s"),
        (client(ALL, "set", "together") + ", expect: {longestOutage: 9s}", "PASS"),
    ];
    let run = judge(&bench, 13, "{at: 1s, fault: pause, target: {pod: db-0}, for: 12s}", &checks);
    assert!(run.result["application"][2]["requests"]["longestOutage"].as_u64() >= Some(11_000_000));
}
