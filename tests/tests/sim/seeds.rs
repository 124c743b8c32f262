//! Seeds differ and repeat, and a failure is shrunk.

use crate::folder::{Folder, text};

/// With the bug, about a third of the seeds lose acknowledged writes. The pause comes later, so it does not change what the disks keep.
const POWER_LOSS: &str = "
for: 5s
workload: {pods: false, interval: 500ms}
promises: [durability]
thresholds: {converge: 5s}
faults:
  - {at: 3s, fault: power-loss, target: 'store:all'}
  - {at: 4s, fault: pause, target: node1, for: 1s}
";

#[test]
fn each_seed_has_its_own_hash_also_under_load_and_with_logs_and_a_history() {
    let folder = Folder::new();
    let search = folder.json("sim --seeds 2 --jobs 2 --for 10s", 0);
    assert!(search["leastFaultsWithEffect"].as_u64() >= Some(5), "{search}");
    let [first, second] = [0, 1].map(|index| text(&search["runs"][index]["hash"]));
    assert_ne!(first, second);
    assert_eq!(folder.json("sim --seed 2 --for 10s", 0)["hash"], second);
    let said = folder.balsa("sim --seed 1 --for 10s --log --report one");
    assert!(said.success && said.out.contains(first), "{first}\n{}", said.out);
    assert!(said.err.contains("store1"), "{}", said.err);
    assert!(folder.read("one/report.html").contains("PASS") && folder.read("one/junit.xml").contains(r#"failures="0""#));
}

#[test]
fn a_planted_bug_is_found_and_shrunk_to_its_fault() {
    let folder = Folder::new();
    folder.write("power.yaml", POWER_LOSS);
    let shrunk = folder.find_and_shrink("sim run power.yaml --seeds 30 --jobs 1 --plant SkipSync");
    assert!(shrunk["faults"] == 1 && text(&shrunk["source"]).contains("power-loss"), "{shrunk}");
    folder.json(&format!("sim run {} --seed {}", text(&shrunk["file"]), shrunk["seed"]), 0);
}
