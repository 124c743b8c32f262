//! `balsa chaos` and `balsa fault` as users run them.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};
use std::time::Duration;

use balsa_tests::chaos::Run;
use balsa_tests::{Cluster, docker, wait_for, wait_success};

use super::process;

/// Starts the tool and returns when its first fault is in effect.
pub fn start(cluster: &Cluster, verb: &str, words: &[&str]) -> Child {
    let mut tool = cluster.balsa_command(verb, words).stderr(Stdio::piped()).spawn().expect("the tool");
    let lines = BufReader::new(tool.stderr.as_mut().expect("piped")).lines().map_while(Result::ok);
    assert!(lines.inspect(|line| eprintln!("{line}")).any(|line| line.contains("measured:")), "{words:?} had no effect");
    tool
}

/// Leaves the cluster healthy for the next test.
fn await_steady_state(cluster: &Cluster) {
    wait_success("a healthy cluster", Duration::from_secs(180), || {
        cluster.balsa("chaos", &["--for", "5s", "--only", "clock-skew", "--target", "store1"])
    });
}

fn pass(experiments: &[&str]) {
    let said = Cluster::under_test().balsa("chaos", &[&["run"], experiments].concat());
    assert!(
        said.success && said.out.contains(&format!("{0} of {0} experiments passed", experiments.len())),
        "{}{}",
        said.err,
        said.out
    );
}

#[test]
fn two_ready_experiments_pass() {
    pass(&["leader-isolated", "everything-killed"]);
}

#[test]
fn three_more_ready_experiments_pass() {
    pass(&["bad-network", "disk-full", "agents-killed"]);
}

#[test]
fn every_process_is_killed_in_turn() {
    let targets = "store1 store2 store3 apiserver1 apiserver2 scheduler:leader controllers:leader node1 node2 node3".split(' ');
    let kills = targets.enumerate().map(|(turn, target)| format!("- {{at: {}s, fault: kill, target: {target}}}\n", turn * 3));
    Run::of_text(&Cluster::under_test(), &format!("for: 30s\nfaults:\n{}", kills.collect::<String>()), &[]).expect(0, &[]);
}

#[test]
fn each_lie_is_found_with_a_short_counterexample() {
    let lies = [
        ("stale-read", "stale read"),
        ("lost-write", "was lost"),
        ("double-write", "applied twice"),
        ("missing-event", "never delivered"),
        ("repeated-event", "delivered twice"),
        ("swapped-events", "delivered after"),
        ("early-lease-end", "ms early"),
        ("pod-on-two-nodes", "and on node"),
    ];
    for (lie, reason) in lies {
        let experiment = format!("for: 5s\nworkload: {{pods: {}}}\nfaults: []", lie.starts_with("pod"));
        let Run { said, result, .. } = Run::of_text(&Cluster::under_test(), &experiment, &["--lie", lie]);
        let mut findings = result["findings"].as_array().expect("findings").iter();
        let example =
            findings.find_map(|finding| finding["problem"].get("violated")).unwrap_or_else(|| panic!("{lie}: {result}"));
        assert!(said.code == 1 && example["reason"].as_str().expect("a reason").contains(reason), "{lie}: {example}");
        assert!((2..=12).contains(&example["operations"].as_array().expect("operations").len()), "{lie}: {example}");
    }
}

#[test]
fn a_partition_outlasts_a_restart_and_two_delays_add_up() {
    let experiment = "
        for: 12s
        workload: {pods: false}
        promises: [durability, 10]
        faults:
          - {at: 0s, fault: delay, target: store2, from: store3, by: 100ms, for: 12s}
          - {at: 3s, fault: delay, target: store2, from: store3, by: 50ms, for: 2s}
          - {at: 0s, fault: partition, target: store1, for: 12s}
          - {at: 2s, fault: kill, target: store1}";
    let run = Run::of_text(&Cluster::under_test(), experiment, &[]);
    run.expect(0, &["of Balsa's control plane held", "partition store1 ended: none of", "the rules followed restarts"]);
    let proofs = run.result["faults"].as_array().expect("faults").iter().filter_map(|fault| fault["effect"]["measured"].as_str());
    let delays = proofs.filter_map(|proof| proof.split("took ").nth(1)?.split(' ').next()?.parse::<u32>().ok());
    assert!(delays.max() >= Some(150), "{}", run.result["faults"]);
}

/// What a fault has left at a process, other than packet filters.
fn check_clean(cluster: &Cluster, target: &str) -> Result<(), String> {
    let container = cluster.container(target);
    // A process that waits for its restart has neither a state nor a network.
    let read = |file| process(&container).ok().and_then(|pid| std::fs::read_to_string(format!("/proc/{pid}/{file}")).ok());
    let signs = [
        (docker(&["ps", "--all", "--format", "{{.Names}}"]).out, cluster.container("fault-")),
        (read("status").unwrap_or_default(), "(stopped)".to_owned()),
        (read("net/dev").unwrap_or_default(), "fault".to_owned()),
        (docker(&["diff", &container]).out, "balsa-fault".to_owned()),
    ];
    signs.into_iter().find(|(text, sign)| text.contains(sign)).map_or(Ok(()), |(text, _)| Err(text))
}

/// How often the tests kill the tool with each fault.
pub fn rounds() -> usize {
    balsa_tests::setting("BALSA_CHAOS_ROUNDS", 1)
}

#[test]
fn faults_end_when_the_tool_is_killed() {
    let cluster = Cluster::under_test();
    let kinds = "pause partition partition-one-way delay loss slow-disk disk-full clock-skew node-lost hunt-leader".split(' ');
    for kind in std::iter::repeat_n(kinds, rounds()).flatten() {
        let name = if matches!(kind, "node-lost" | "clock-skew") { "node2" } else { "store2" };
        let mut tool =
            start(&cluster, "fault", &[kind, if kind == "hunt-leader" { "store:leader" } else { name }, "--for", "5m"]);
        let listed = cluster.balsa("fault", &["list"]).out;
        tool.kill().and_then(|()| tool.wait()).expect("killed");
        assert!(listed.contains(kind), "{listed}");
        wait_for(&format!("{kind} to end"), Duration::from_secs(10), || check_clean(&cluster, name));
        let healed = cluster.balsa("fault", &["heal"]);
        assert_eq!(
            healed.out.trim(),
            "0 active faults ended; 0 stopped processes and 0 packet filters were left",
            "{}",
            healed.err
        );
    }
    await_steady_state(&cluster);
}

#[test]
fn heal_undoes_the_fault_of_a_killed_injector() {
    let cluster = Cluster::under_test();
    let mut tool = start(&cluster, "fault", &["node-lost", "node3", "--for", "1m"]);
    docker(&["kill", docker(&["ps", "--quiet", "--filter", &format!("name=^{}", cluster.container("fault-"))]).out.trim()]);
    assert!(!tool.wait().expect("the tool's end").success());
    let healed = cluster.balsa("fault", &["heal"]).out;
    assert!(healed.contains("1 stopped processes and 1 packet filters"), "{healed}");
    wait_for("the fault to end", Duration::from_secs(10), || check_clean(&cluster, "node3"));
}

#[test]
fn a_run_that_cannot_work_is_refused_and_an_interrupted_one_cleans_up() {
    let cluster = Cluster::under_test();
    let refused = |words: &[&str], reason: &str| {
        let said = cluster.balsa("chaos", words);
        assert!(said.code == 2 && said.err.contains(reason), "{words:?}: {}{}", said.err, said.out);
    };
    refused(&["--target", "node9"], "has no node9");
    refused(&["run", "nothing"], "neither an experiment");
    let mut first = start(&cluster, "chaos", &["--only", "pause", "--target", "node1"]);
    refused(&[], "another chaos run");
    balsa_tests::run(std::process::Command::new("kill").args(["-INT", &first.id().to_string()]));
    assert_eq!(first.wait().expect("the tool's end").code(), Some(2));
    wait_for("the fault to end", Duration::from_secs(10), || check_clean(&cluster, "node1"));
    assert!(!cluster.kubectl_ok(&["get", "namespaces", "-l", "balsa.dev/chaos"]).contains("Active"));
}
