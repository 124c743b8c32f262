//! Every kind of fault has an effect, and one without any gives no pass.

use serde_json::Value;

use crate::folder::{Folder, list, text};

const EVERY_KIND: &str = include_str!("every-kind.yaml");

#[test]
fn every_kind_has_a_measured_effect() {
    let folder = Folder::new();
    folder.write("every.yaml", EVERY_KIND);
    let run = folder.json("sim run every.yaml --seed 1 --report out", 0);
    assert!(run["faultsWithEffect"] == 17 && run["counts"]["elections"].as_u64() >= Some(4), "{run}");
    let result: Value = serde_json::from_str(&folder.read("out/result.json")).expect("JSON");
    let lost = list(&result["faults"]).iter().find(|fault| fault["kind"] == "node-lost").expect("the fault");
    assert_eq!(list(&lost["victims"]), ["node2"]);
}

#[test]
fn a_fault_without_an_effect_gives_no_pass() {
    let folder = Folder::new();
    folder.write(
        "idle.yaml",
        "for: 9s\nfaults: [{fault: pause, for: 1s}, {fault: partition, target: node1, from: store1, for: 5s}]",
    );
    let run = folder.json("sim run idle.yaml --seed 1", 2);
    assert!(text(&run["headline"]).contains("no packet dropped"), "{run}");
}

#[test]
fn a_wrong_clock_that_nobody_reads_has_no_effect() {
    let folder = Folder::new();
    folder.write("clock.yaml", "for: 5s\nfaults: [{fault: clock-skew, target: store1, by: 5m, for: 5s}]");
    let run = folder.json("sim run clock.yaml --seed 1 --size small", 2);
    assert!(text(&run["headline"]).contains("no reading of a clock"), "{run}");
}

#[test]
fn a_pass_without_convergence_does_not_claim_it() {
    let folder = Folder::new();
    let faults = "faults: [{fault: kill, target: 'controllers:all', for: 5s}]";
    folder.write(
        "narrow.yaml",
        &format!("for: 5s\nworkload: {{pods: false}}\npromises: [durability]\nthresholds: {{converge: 1ms}}\n{faults}"),
    );
    let run = folder.json("sim run narrow.yaml --seed 1 --size small --report out", 0);
    assert!(text(&run["headline"]).contains("NOT settled"), "{run}");
    assert!(folder.read("out/result.json").contains("convergence (not in `promises`)"));
}

#[test]
fn an_agent_that_restarts_without_the_api_keeps_its_pods() {
    let folder = Folder::new();
    let faults = "[{fault: kill, target: 'apiserver:all', for: 20s}, {at: 2s, fault: kill, target: 'node:all'}]";
    folder.write("restart.yaml", &format!("for: 20s\nfaults: {faults}"));
    let line = "sim run restart.yaml --seed 1 --size small --no-shrink";
    folder.json(&format!("{line} --report right"), 0);
    let planted = folder.json(&format!("{line} --report wrong --plant orphans-removed-unsynced"), 1);
    assert!(list(&planted["failedChecks"]).iter().any(|check| check == "running containers are not restarted"), "{planted}");
    let why = folder.balsa("why --run wrong");
    assert!(why.code == 3 && why.err.contains("running containers are not restarted"), "{why:?}");
}
