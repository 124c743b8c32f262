//! `up` rebuilds a damaged minority of stores, and fails for a process that it cannot repair.

use balsa_tests::docker;
use balsa_tests::laptop::Laptop;

/// The flags of the smallest cluster with three stores.
pub const THREE_STORES: [&str; 5] = ["--stores=3", "--apiservers=1", "--nodes=1", "--no-ingress", "--no-page"];

/// A shell line that overwrites 64 bytes near the start of these files.
pub fn overwrite(files: &str) -> String {
    format!("for f in {files}; do test -f $f && yes | dd of=$f bs=1 seek=8 count=64 conv=notrunc || exit 1; done")
}

/// A running cluster with three stores and the ConfigMap `precious`.
pub fn cluster(name: &str) -> Laptop {
    let laptop = Laptop::new(name);
    laptop.ok("up", &THREE_STORES);
    laptop.until(&["create", "configmap", "precious"], "created");
    laptop
}

pub fn container(laptop: &Laptop, verb: &str, service: &str) {
    docker(&[verb, &format!("{}-{service}", laptop.name)]).expect_success();
}

fn assert_rebuilt(laptop: &Laptop, aside: &str) {
    let said = laptop.ok("up", &[]);
    assert!(said.contains(aside) && laptop.in_volume(&format!("test -d data/{aside}")), "{aside}: {said}");
    laptop.has_stores(3);
    laptop.until(&["get", "configmap", "precious"], "precious");
}

#[balsa_tests::mark(core)]
#[test]
fn a_damaged_store_and_a_damaged_history_are_set_aside() {
    let laptop = cluster("repair-stopped");
    laptop.ok("down", &[]);
    assert!(laptop.in_volume(&overwrite("$(find data/store2 data/observer -name 'MANIFEST-*')")));
    assert_rebuilt(&laptop, "store2.removed-1");
    assert!(laptop.in_volume("test -d data/observer.removed-1"));
}

#[test]
fn every_kind_of_damage_is_repaired_while_the_cluster_runs() {
    let laptop = cluster("repair-kinds");
    let overwritten = ["state-*/*.sst", "state-*/MANIFEST-*", "log/MANIFEST-*", "log/*.log", "MEMBER", "STATE"].map(overwrite);
    // The first is not restarted: a store that still has its whole log would rebuild its state by itself.
    let deleted = ["state-*", "MEMBER", "log"].map(|name| format!("rm -r {name}"));
    for (index, damage) in overwritten.iter().chain(&deleted).enumerate() {
        println!("{damage}");
        let store = format!("store{}", index % 3 + 1);
        container(&laptop, "stop", &store);
        assert!(laptop.in_volume(&format!("cd data/{store} && {damage}")));
        if index % 2 == 1 {
            container(&laptop, "start", &store);
        }
        assert_rebuilt(&laptop, &format!("{store}.removed-{}", index / 3 + 1));
    }
}

#[test]
fn other_failures_are_reported_and_nothing_is_set_aside() {
    let laptop = cluster("repair-other");
    for (service, fault, cure, cause) in [
        ("store2", "echo 99 >FORMAT", "echo 1 >FORMAT", "has data format 99"),
        ("store3", "rm FORMAT && ln -s /dev/full FORMAT.new", "rm FORMAT.new", "No space left on device"),
    ] {
        container(&laptop, "stop", service);
        assert!(laptop.in_volume(&format!("cd data/{service} && {fault}")));
        let said = balsa_tests::run(&mut laptop.command("up", &[]));
        assert!(!said.success && [service, cause, "restart"].iter().all(|part| said.err.contains(part)), "{}", said.err);
        assert!(!said.err.contains("not ready after"), "{}", said.err);
        assert!(laptop.in_volume(&format!("cd data/{service} && {cure}")));
        laptop.ok("up", &[]);
    }
    container(&laptop, "pause", "scheduler2");
    laptop.ok("up", &[]);
    laptop.has_stores(3);
    assert!(laptop.in_volume("! ls data | grep removed"));
}
