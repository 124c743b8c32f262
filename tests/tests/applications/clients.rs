//! Clients that log their own operations, and clients and checks that do not work.

use serde_json::json;

use super::Bench;

/// Adds to a set in a file. After `/forget` appears it loses its next element.
const LOGGER: &str = r#"
: >/set
for value in $(seq 100000); do
  echo '{"type": "invoke", "f": "add", "value": '$value'}'
  rm /forget 2>/dev/null || echo $value >>/set
  echo '{"type": "ok"}'
  echo '{"type": "invoke", "f": "read"}'
  printf '{"type": "ok", "value": [%s], "padding": "%20000s"}\n' "$(paste -sd, /set)" ""
  sleep 0.3
done"#;

fn pod(bench: &Bench, name: &str, script: &str) {
    let containers = json!([{"name": "a", "image": "balsa/busybox:1", "command": ["sh", "-c", script]}]);
    let spec = json!({"terminationGracePeriodSeconds": 0, "containers": containers});
    bench.apply(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}).to_string());
    bench.kubectl(&format!("wait --for=condition=Ready pod/{name} --timeout=60s"));
}

fn experiment(checks: &str) -> String {
    format!("for: 5s\nchecks:\n  - {checks}\nfaults: [{{fault: pause, target: 'pod:logger', for: 1s}}]")
}

#[test]
fn a_log_of_operations_is_checked() {
    let bench = Bench::new("logs");
    pod(&bench, "logger", LOGGER);
    let history = "history: {pod: logger, model: set}";
    bench.run_text(&experiment(history)).expect(0, &[]);
    bench.kubectl("exec logger -- touch /forget");
    bench.run_text(&experiment(history)).expect(1, &["1 of ", "acknowledged writes were lost"]);
}

#[test]
fn what_does_not_work_is_named_with_its_line() {
    let bench = Bench::new("nonsense");
    pod(&bench, "logger", "echo starting; sleep 3600");
    bench.kubectl("create service clusterip empty --tcp=80");
    let client = |script: &str| format!("history: {{pod: logger, model: set, command: [sh, -c, {}]}}", json!(script));
    let cases = [
        ("history: {pod: logger, model: set}".to_owned(), "line 1 of the log of pod logger: it is not JSON: starting"),
        (client(r"read x; printf '\033[2Jhello\n'"), "line 1 of the client in logger: it is not JSON: \u{fffd}[2Jhello"),
        (client(r#"yes '{"type": "ok", "value": []}'"#), "line 2 of the client in logger: it answers no request"),
        (client("cat /dev/zero"), "longer than 4 MiB"),
        (client("echo no database >&2"), "the client exited: no database"),
        ("http: {service: empty}".to_owned(), "Connection refused"),
        ("http: {service: empty, port: 81}".to_owned(), "service/empty has only the ports [80]"),
        ("ready: deployment/none".to_owned(), "namespace nonsense has no deployment/none"),
    ];
    for (check, cause) in cases {
        let run = bench.run_text(&experiment(&check));
        run.expect(2, &["checks[0] (line 3)", "does not hold before the first fault", cause]);
        assert_eq!(run.result["faults"], json!([]));
    }
    let processes = bench.kubectl("exec logger -- ps");
    assert!(!processes.contains("yes") && !processes.contains("/dev/zero"), "{processes}");
    let later = client(r#"read x; echo '{"type": "ok", "value": []}'; read x; echo '{"type": "done"}'"#);
    bench.run_text(&experiment(&later)).expect(2, &["line 2 of the client in logger: unknown variant `done`"]);
}
