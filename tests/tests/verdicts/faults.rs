//! A run passes only if its faults happened as they were written, and each option of a fault has its effect.

use std::io::{BufRead as _, BufReader};
use std::process::{ChildStderr, Stdio};
use std::time::Duration;

use balsa_tests::chaos::{Bench, Run};
use balsa_tests::{Background, docker, wait_for};
use serde_json::{Value, json};

/// Two servers with two ports each, and a client. A server that finds the file `broken` exits after a second.
const SERVERS: &str = include_str!("servers.yaml");

fn servers(namespace: &str) -> Bench {
    let bench = Bench::new(namespace);
    bench.deploy(SERVERS, "statefulset/db");
    bench.kubectl("wait --for=condition=Ready pod/client --timeout=180s");
    bench
}

/// With a check that always passes, so that the verdict is about the faults alone.
fn run(bench: &Bench, seconds: u32, faults: &str) -> Run {
    bench.run_text(&format!("for: {seconds}s\nchecks: [{{exec: {{pod: client, command: ['true']}}}}]\nfaults: [{faults}]"))
}

fn until(what: &str, mut holds: impl FnMut() -> bool) {
    wait_for(what, Duration::from_secs(60), || if holds() { Ok(()) } else { Err("not yet".to_owned()) });
}

fn succeeds(bench: &Bench, pod: &str, line: &str) -> bool {
    bench.shell(pod, &format!("if {line}; then echo yes; fi")).contains("yes")
}

fn answers(bench: &Bench, address: &str) -> bool {
    succeeds(bench, "client", &format!("timeout 2 wget -qO /dev/null {address}"))
}

fn field(bench: &Bench, object: &str, path: &str) -> String {
    bench.kubectl(&format!("get {object} -o jsonpath={{.{path}}}"))
}

/// A running `balsa fault`. Dropping it is `kill -9`.
struct Tool {
    process: Background,
    lines: std::io::Lines<BufReader<ChildStderr>>,
}

impl Tool {
    /// `words` are separated by spaces; `more` may contain some.
    fn start(bench: &Bench, words: &str, more: &[&str]) -> Self {
        let words = [&words.split(' ').collect::<Vec<_>>(), more, &["-n", &bench.namespace.name]].concat();
        let mut process = Background::start(bench.cluster.balsa_command("fault", &words).stderr(Stdio::piped()));
        Self { lines: BufReader::new(process.0.stderr.take().expect("piped")).lines(), process }
    }

    fn measured(bench: &Bench, words: &str, more: &[&str]) -> Self {
        let mut tool = Self::start(bench, words, more);
        tool.line_with("measured:");
        tool
    }

    fn line_with(&mut self, text: &str) -> String {
        let mut lines = self.lines.by_ref().map_while(Result::ok).inspect(|line| eprintln!("{line}"));
        lines.find(|line| line.contains(text)).unwrap_or_else(|| panic!("no line has {text:?}"))
    }
}

fn heal(bench: &Bench) -> String {
    bench.cluster.balsa("fault", &["heal"]).expect_success().out
}

fn faults(run: &Run) -> &[Value] {
    run.result["faults"].as_array().expect("faults")
}

#[test]
fn every_repetition_waits_for_its_pod_and_later_faults_keep_their_order() {
    let bench = servers("faults-wait");
    // The third kill comes during a back-off of 10 s.
    let kills = "{fault: kill, target: 'pod:db-0', every: 2s, times: 3}";
    let run = run(&bench, 8, &format!("{kills}, {{at: 6s, fault: pause, target: 'pod:db-1', for: 2s}}"));
    run.expect(0, &[]);
    assert_eq!(faults(&run).iter().filter(|fault| fault["effect"].get("measured").is_some()).count(), 4);
    assert_eq!(faults(&run)[3]["victims"], json!(["faults-wait/db-1"]));
}

#[test]
fn a_fault_that_misses_its_overlap_is_no_pass() {
    let bench = servers("faults-overlap");
    let kills = "{fault: kill, target: 'pod:db-0', every: 3s, times: 3}";
    run(&bench, 8, &format!("{kills}, {{at: 4s, fault: pause, target: 'pod:db-1', for: 4s}}"))
        .expect(2, &["was to happen during"]);
}

#[test]
fn a_fault_that_is_healed_early_is_no_pass() {
    let bench = servers("faults-healed");
    let address = format!("{}:8080", field(&bench, "pod/db-0", "status.podIP"));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            until("the pause", || !answers(&bench, &address));
            heal(&bench);
        });
        run(&bench, 15, "{fault: pause, target: 'pod:db-0', for: 15s}").expect(2, &["it was healed after"]);
    });
}

#[test]
fn a_fault_on_an_unused_port_is_no_pass() {
    let bench = servers("faults-unused");
    run(&bench, 5, "{fault: partition, target: 'pod:db-0', port: 80, for: 2s}").expect(2, &["its own probes used port 80"]);
    let alone = bench.cluster.balsa("fault", &["partition", "pod:db-0", "--port=80", "--for=2s", "-n", &bench.namespace.name]);
    assert!(!alone.success && alone.err.contains("fell short"), "{}", alone.err);
}

#[test]
fn a_drain_counts_from_its_cordon_and_has_to_evict() {
    let bench = servers("faults-drain");
    let node = field(&bench, "pod/client", "spec.nodeName");
    let _pause = Tool::measured(&bench, "pause apiserver:all --for 10s", &[]);
    let mut drain = Tool::start(&bench, &format!("drain {node} --for 6s"), &[]);
    let time = |line: String| line.split_whitespace().next().and_then(|word| word.parse::<f64>().ok()).expect("seconds");
    let cordoned = time(drain.line_with("measured:"));
    let lasted = time(drain.line_with("healed")) - cordoned;
    // The second drain finds only the client, which has no controller.
    bench.kubectl("delete statefulset db --cascade=foreground");
    run(&bench, 5, "{fault: drain, target: 'node-of:client', for: 2s}").expect(2, &["it evicted no pod"]);
    assert!(lasted > 4.0, "{lasted}");
}

#[test]
fn a_pause_catches_a_pod_in_a_crash_loop() {
    let bench = servers("faults-loop");
    bench.kubectl("annotate pod db-0 balsa.dev/restart-backoff-max=4s");
    bench.shell("db-0", "touch /data/broken");
    let run = run(&bench, 6, "{fault: kill, target: 'pod:db-0'}, {at: 4s, fault: pause, target: statefulset/db, for: 1s}");
    run.expect(0, &["frozen in 2 containers"]);
}

#[test]
fn a_target_does_not_drift_and_a_new_victim_is_named() {
    let bench = servers("faults-drift");
    bench.kubectl("label pod db-0 role=primary");
    let mut tool = Tool::measured(&bench, "partition pods:role=primary --for 5m", &[]);
    bench.kubectl("label pod db-1 role=primary");
    bench.kubectl("run late --image=balsa/busybox:1 --labels=role=primary --command -- httpd -f -p 8080 -h /www");
    bench.kubectl("wait --for=condition=Ready pod/late --timeout=180s");
    let reaches = |pod: &str| answers(&bench, &format!("{}:8080", field(&bench, pod, "status.podIP")));
    until("the partition of the new pod", || !reaches("pod/late"));
    assert_eq!(["pod/db-0", "pod/db-1"].map(reaches), [false, true]);
    heal(&bench);
    assert!(tool.line_with("ended:").contains("(db-0) + late ended"));
    bench.kubectl("delete pod late --now");
}

#[test]
fn a_command_chooses_the_victim_and_another_is_the_fault() {
    let bench = servers("faults-exec");
    bench.shell("db-1", "touch /data/primary");
    let target = "{owner: statefulset/db, where: [test, -e, /data/primary]}";
    let exec = format!("{{fault: exec, target: {target}, command: [touch, /data/a], undo: [mv, /data/a, /data/b], for: 1s}}");
    let passed = run(&bench, 5, &exec);
    assert_eq!(faults(passed.expect(0, &[]))[0]["victims"], json!(["faults-exec/db-1"]));
    assert_eq!(["db-0", "db-1"].map(|pod| succeeds(&bench, pod, "test -e /data/b")), [false, true]);
    run(&bench, 5, "{fault: exec, target: 'pod:db-0', command: [sh, -c, 'echo denied; exit 3']}").expect(2, &["with 3: denied"]);

    let start = || Tool::measured(&bench, "exec pod:db-0 --for 5m", &["--command", "touch /data/a", "--undo", "rm /data/a"]);
    let is_in_effect = || succeeds(&bench, "db-0", "test -e /data/a");
    drop(start());
    assert!(is_in_effect() && heal(&bench).contains("`undo` of 1 fault") && !is_in_effect());
    let _alive = start();
    heal(&bench);
    assert!(!is_in_effect());
    let mut interrupted = start();
    balsa_tests::run(std::process::Command::new("kill").args(["-INT", &interrupted.process.0.id().to_string()]));
    interrupted.line_with("interrupted");
    assert!(!is_in_effect());
}

#[test]
fn a_network_fault_spares_other_ports_and_addresses() {
    let bench = servers("faults-ports");
    until("the Service", || answers(&bench, "db:9090"));
    let service = field(&bench, "service/db", "spec.clusterIP");
    let pod = format!("{}:9090", field(&bench, "pod/db-0", "status.podIP"));
    let cases = [
        ("partition statefulset/db --port 9090".to_owned(), "db:8080"),
        ("delay pod:client --from service/db --port 80,9000-9100 --by 2s".to_owned(), "db:8080"),
        (format!("partition pod:client --address {service}"), &pod),
        (format!("delay pod:client --address {service} --port 9090 --by 2s"), "db:8080"),
    ];
    for (fault, spared) in cases {
        let mut tool = Tool::start(&bench, &fault, &["--for", "5m"]);
        until(&fault, || !answers(&bench, "db:9090"));
        tool.line_with("measured:");
        assert!(answers(&bench, spared), "{fault}");
        heal(&bench);
        assert!(tool.line_with("ended:").contains("its rules matched"));
        until("the end of the fault", || answers(&bench, "db:9090"));
    }
}

#[test]
fn a_kill_lasts_until_it_is_healed_or_its_injector_is_gone() {
    let bench = servers("faults-down");
    let restarts = |pod: &str| field(&bench, pod, "status.containerStatuses[0].restartCount");
    let tool = Tool::measured(&bench, "kill pod:db-0 --for 5m", &[]);
    Tool::measured(&bench, "kill pod:db-1 --for 3s", &[]).line_with("healed");
    until("the restart of db-1", || restarts("pod/db-1") == "1");
    assert_eq!(restarts("pod/db-0"), "0");
    let why = bench.cluster.balsa("why", &["pod/db-0", "-n", "faults-down"]).out;
    assert!(why.contains("injected fault"), "{why}");
    let injectors = docker(&["ps", "--quiet", "--filter", &format!("name=^{}", bench.cluster.container("fault-"))]).out;
    docker(&[vec!["kill"], injectors.lines().collect()].concat());
    drop(tool);
    until("the restart of db-0", || restarts("pod/db-0") == "1");

    let has_api = || bench.cluster.kubectl(&["get", "nodes", "--request-timeout=2s"]).success;
    let _tool = Tool::measured(&bench, "kill apiserver:all --for 5m", &[]);
    // It outlasts a hold that is not renewed, and shows that a named pod needs no API server.
    Tool::measured(&bench, "pause pod:db-1 --for 11s", &[]).line_with("healed");
    assert!(!has_api());
    heal(&bench);
    until("the API", has_api);
    for process in ["apiserver1", "node1"] {
        let changes = docker(&["diff", &bench.cluster.container(process)]);
        assert!(changes.success && !changes.out.contains("balsa-fault"), "{changes:?}");
    }
}

#[test]
fn a_fault_without_a_deadline_is_listed_and_lasts_until_it_is_healed() {
    let bench = servers("faults-lasting");
    let as_json = |verb| serde_json::from_str::<Value>(&bench.cluster.balsa("fault", &[verb, "-o", "json"]).out).expect("JSON");
    let mut tool = Tool::measured(&bench, "pause statefulset/db --until-healed", &[]);
    // This one has the default duration.
    Tool::measured(&bench, "pause pod:client", &[]).line_with("now resumed");
    assert!(!answers(&bench, "db:8080"));
    until("one active fault", || as_json("list").as_array().is_some_and(|active| active.len() == 1));
    assert_eq!(as_json("list")[0]["untilHealed"], true);
    assert_eq!(as_json("heal")["ended"][0]["kind"], "pause");
    tool.line_with("ended:");
    assert!(tool.line_with("healed").ends_with("  healed"));
    assert!(tool.process.0.wait().expect("an exit").success());
    until("an answer", || answers(&bench, "db:8080"));
}

#[test]
fn no_option_is_silently_ignored() {
    let bench = servers("faults-options");
    let cases = [
        ("fault kill pod:db-0 --port 80", false, "`port` does not apply to kill"),
        ("fault delete pod:client --for 30s -n faults-options", true, "`for` of delete has no effect"),
        ("fault pause statefulset/db --pick 3 --for 1s -n faults-options", true, "has only 2 pods"),
        ("fault kill store1 --where true", false, "need pods as the target"),
        ("fault --pick 1 heal", false, "are about all faults"),
        ("fault list --port 5432:db:5432", true, "--port"),
        ("fault list --shared-engine", true, "--shared-engine has no effect"),
        ("chaos list --no-ingress", true, "--no-ingress"),
        ("chaos list --seed 1", true, "--seed has no effect"),
        ("chaos --only exec --target pod:db-0", false, "exec needs"),
    ];
    for (line, is_accepted, message) in cases {
        let words: Vec<&str> = line.split(' ').collect();
        let said = bench.cluster.balsa(words[0], &words[1..]);
        assert!(said.success == is_accepted && said.err.contains(message), "{line}: {}", said.err);
    }
}
