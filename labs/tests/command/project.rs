//! The project track: its skeletons, its solutions in `solutions/raft`, and typical mistakes.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::Desk;

pub fn solutions() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("solutions/raft")
}

/// The skeleton has to fail for want of a leader, and the solution has to pass these parts.
fn solve(language: &str, extension: &str, labs: &[usize], seeds: usize) {
    let desk = Desk::new();
    desk.run(&format!("start 11 --lang {language}"), 0, "raft/lab11.md");
    desk.run("grade 11 --seeds 2", 1, "there is no leader");
    for file in fs::read_dir(solutions()).unwrap().map(|entry| entry.unwrap().path()) {
        if file.extension().is_some_and(|found| found == extension) {
            fs::copy(&file, desk.0.path().join("raft").join(file.file_name().unwrap())).unwrap();
        }
    }
    labs.iter().for_each(|lab| drop(desk.run(&format!("grade {lab} --seeds {seeds}"), 0, "PASS, 10 of 10")));
}

#[test]
fn the_solution_in_python_passes_every_part() {
    solve("python", "py", &[11, 12, 13, 14, 15, 16, 17], 4);
}

#[test]
fn the_solution_in_rust_passes() {
    solve("rust", "rs", &[14, 17], 4);
}

#[test]
fn the_solution_in_go_passes() {
    if Command::new("go").arg("version").output().is_err() {
        return balsa_skip::skip("Go is not installed");
    }
    solve("go", "go", &[12, 15, 16], 4);
}

/// The solution in Python with a known bug of this lab.
pub fn desk_with_bug(lab: usize, name: &str) -> Desk {
    let desk = Desk::new();
    let output = desk.command(&format!("start {lab} --wrong")).arg(name).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    desk
}

pub fn desk_with(source: &str) -> Desk {
    let desk = Desk::new();
    desk.run("start 11", 0, "raft/lab.py");
    desk.write("raft/lab.py", source);
    desk
}

#[test]
fn a_mistake_is_shrunk_drawn_and_repeated_without_the_grader() {
    let desk = desk_with_bug(11, "counts votes of an earlier term");
    desk.run("grade 11 --seeds 4", 1, "Smallest case, 4 steps");
    desk.run("show 11 --seeds 4 --out case.html", 0, "a leader has heard from a majority in its term");
    assert!(desk.read("case.html").contains("voted term="));
    desk.run("debug 11 --seeds 4", 0, "python3 main.py case.jsonl");
    let replay =
        Command::new("python3").args(["main.py", "case.jsonl"]).current_dir(desk.0.path().join("raft")).output().unwrap();
    assert!(String::from_utf8(replay.stdout).unwrap().lines().last().unwrap().contains(r#""role":"leader""#));
}

#[test]
fn an_exception_a_lost_write_and_chance_are_named() {
    desk_with_bug(12, "reads past the end of the log").run("grade 12 --seeds 2", 1, "IndexError");
    desk_with_bug(13, "does not sync its log").run("grade 13 --seed 4", 1, "loses its unsynced writes");
    let solution = fs::read_to_string(solutions().join("lab.py")).unwrap();
    let random = solution.replace("self.env.random(", "__import__('random').randint(");
    desk_with(&random).run("grade 11 --seeds 1", 2, "not deterministic");
}

#[test]
fn a_periodic_tick_does_not_hide_a_bug() {
    let ticker = include_str!("../nodes/ticker.py");
    desk_with(ticker).run("grade 11 --seeds 4 --shrink 0", 1, "Broken rule: a leader has heard from a majority");
    desk_with(&ticker.replace(r#""yes" and"#, r#""yes" and m.term == self.term and"#)).run("grade 11 --seeds 3", 0, "PASS");
}

#[test]
fn multi_paxos_passes() {
    desk_with(include_str!("../nodes/multi_paxos.py")).run("grade 13 --seeds 4", 0, "PASS, 10 of 10");
}

#[test]
fn one_entry_per_message_passes_unless_it_goes_back_one_entry_at_a_time() {
    let solution = fs::read_to_string(solutions().join("lab.py")).unwrap();
    let single = solution.replace("MAX_ENTRIES = 8", "MAX_ENTRIES = 1");
    assert_ne!(single, solution);
    desk_with(&single).run("grade 12 --seeds 6", 0, "PASS, 10 of 10");
    // This also shows that those seeds include the repair of a long conflict.
    let slow = single.replace("index=retry", "index=m.prev");
    desk_with(&slow).run("grade 12 --seed 6 --shrink 0", 1, "Broken rule: nodes send no more messages");
}

#[test]
fn members_that_do_not_follow_the_log_fail() {
    for (bug, seed, rule) in [
        ("keeps the members of a truncated entry", 9, "all nodes apply the same entry"),
        ("a restart takes the members from the snapshot", 8, "a leader has heard from a majority"),
    ] {
        desk_with_bug(16, bug).run(&format!("grade 16 --seed {seed} --shrink 0"), 1, &format!("Broken rule: {rule}"));
    }
}

#[test]
fn a_go_module_that_is_not_in_the_cache_is_named() {
    if Command::new("go").arg("version").output().is_err() {
        return balsa_skip::skip("Go is not installed");
    }
    let desk = Desk::new();
    desk.run("start 11 --lang go", 0, "raft/lab.go");
    desk.write("raft/more.go", "package main\nimport _ \"example.invalid/log\"\n");
    desk.write("raft/go.mod", "module lab\ngo 1.21\nrequire example.invalid/log v1.0.0\n");
    desk.write("raft/go.sum", "example.invalid/log v1.0.0 h1:AAAA\n");
    assert!(desk.run("grade 11", 2, "Run `go mod download`").contains("example.invalid/log"));
}

/// A folder in Go that requires this version of etcd's Raft library.
fn desk_with_etcd(version: &str) -> Desk {
    let desk = Desk::new();
    desk.run("start 15 --lang go", 0, "raft/lab.go");
    desk.write("raft/lab.go", include_str!("../etcd/lab.go"));
    desk.write("raft/versions.go", include_str!("../etcd/versions.go"));
    for arguments in [["get", &format!("go.etcd.io/raft/v3@{version}")], ["mod", "tidy"]] {
        let output = Command::new("go").args(arguments).current_dir(desk.0.path().join("raft")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    desk
}

/// The bug is etcd-io/etcd#20418.
#[test]
#[ignore = "downloads Go modules"]
fn etcds_library_3_6_0_fails_with_a_stale_read() {
    let verdict = desk_with_etcd("v3.6.0").run("grade 15", 1, "FAIL");
    assert!(verdict.lines().any(|line| line.contains("is linearizable") && line.contains("FAIL in")), "{verdict}");
    assert!(verdict.contains("MsgReadIndex") && verdict.contains("MsgHeartbeatResp"), "{verdict}");
}

#[test]
#[ignore = "downloads Go modules, needs Go 1.27, and takes minutes"]
fn etcds_library_3_7_0_passes_parts_1_to_6() {
    let desk = desk_with_etcd("v3.7.0");
    for lab in 11..=15 {
        desk.run(&format!("grade {lab}"), 0, "PASS, 10 of 10");
    }
    // This grades the packed file, so the dependencies have to survive handing in.
    desk.run("submit 16 --name etcd", 0, "PASS, 10 of 10");
}
