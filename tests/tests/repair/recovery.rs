//! Most stores are lost: `up --recover-from` and `up --restore-store`.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Duration;

use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::run;

use crate::damage::{cluster, container, overwrite};

fn revision(laptop: &Laptop) -> u64 {
    let list = laptop.until(&["get", "--raw", "/api/v1/namespaces"], "resourceVersion");
    serde_json::from_str::<serde_json::Value>(&list).unwrap()["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap()
}

/// Kills `up` shortly after it has finished this step.
fn kill_after(laptop: &Laptop, flags: &[&str], step: &str) {
    let mut up = laptop.command("up", flags).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(up.stderr.take().unwrap()).lines().map(Result::unwrap).inspect(|line| println!("{line}"));
    let is_reached = lines.any(|line| line.contains(&format!("✓ {step}")));
    std::thread::sleep(Duration::from_millis(rand::random_range(0..100)));
    up.kill().and_then(|()| up.wait()).unwrap();
    assert!(is_reached, "up ended before the step {step:?}");
}

#[test]
fn the_cluster_goes_on_from_a_survivor() {
    let laptop = cluster("repair-survivor");
    laptop.keep_note("note", "node1");
    laptop.refused("up", &["--recover-from=store2"], "is not needed");
    let before = revision(&laptop);
    for store in ["store2", "store1", "store3"] {
        container(&laptop, "kill", store);
    }
    assert!(laptop.in_volume(&format!("rm -r data/store1 && {}", overwrite("data/store3/*/MANIFEST-*"))));
    for advice in ["up --recover-from store2", "snapshot", "--restore-store"] {
        laptop.refused("up", &[], advice);
    }
    laptop.refused("up", &["--recover-from=store1"], "store1 has no usable data");
    laptop.refused("up", &["--recover-from=store3"], "store3 has no usable data");
    assert!(laptop.in_volume("! ls data | grep removed"));

    for step in ["stopping", "new Raft group", "containers"] {
        kill_after(&laptop, &["--recover-from=store2"], step);
    }
    laptop.ok("up", &["--recover-from=store2"]);
    laptop.has_stores(3);
    laptop.until(&["get", "configmap", "precious"], "precious");
    laptop.read_note("note");
    assert!(revision(&laptop) > before + 1_000_000);
    assert!(laptop.in_volume("test -f data/store2.removed-1/MEMBER -a -f data/store3.removed-1/MEMBER"));
}

#[test]
fn a_backup_replaces_the_stores_of_a_running_a_broken_and_a_new_cluster() {
    let laptop = cluster("repair-restore");
    run(&mut laptop.program(&["store", "backup", "../backup", "--cluster", &laptop.name])).expect_success();
    laptop.until(&["create", "configmap", "later"], "created");
    let mut bytes = fs::read(laptop.home.join("backup")).unwrap();
    fs::write(laptop.home.join("cut"), &bytes[..1000]).unwrap();
    bytes[600] ^= 1;
    fs::write(laptop.home.join("altered"), bytes).unwrap();
    for (file, cause) in
        [("../cut", "not a whole backup"), ("../altered", "damaged"), ("../absent", "absent"), ("..", "not a file")]
    {
        laptop.refused("up", &["--restore-store", file], cause);
    }
    assert!(laptop.kubectl(&["get", "configmap", "later"]).success);

    let restore = |more: &[&str]| {
        laptop.ok("up", &[&["--restore-store=../backup"], more].concat());
        assert!(!laptop.until(&["get", "configmaps"], "precious").contains("later"));
        revision(&laptop)
    };
    kill_after(&laptop, &["--restore-store=../backup"], "stopping");
    let first = restore(&[]);
    laptop.ok("down", &[]);
    assert!(laptop.in_volume("rm -r data/store1 data/store3"));
    assert!(restore(&[]) > first + 1_000_000);
    laptop.has_stores(3);

    laptop.ok("down", &["--wipe"]);
    laptop.refused("up", &["--restore-store=../cut"], "not a whole backup");
    assert!(!laptop.in_volume("true"), "a refusal has created the volume");
    restore(&SMALL);
    laptop.has_stores(1);
}
