//! Restoring a cluster that is in a folder, stopped, wiped or of another shape; and what a snapshot does not hold.

use std::fs;

use balsa_tests::laptop::Laptop;
use balsa_tests::snapshot::{IDLE, Snapshot, pod_with_volume};
use balsa_tests::{docker, run};
use serde_json::json;

use crate::{authority, field, marked_cluster, start_marked};

/// Makes files of the kinds that a plain copy would change.
pub const MAKE_ODD_FILES: &str = "mkdir -p /v/odd/empty; cd /v/odd; echo text >owned; chown 1234:5678 owned; chmod 640 owned
    ln -f owned hard; ln -sf /nowhere absolute; ln -sf ../index.html relative; truncate -s 64M holes; echo end >>holes
    echo text >\"ü $(seq -s - 60)\"; chmod 3770 empty; touch -d '2020-01-02 03:04:05' owned";

/// Prints all that has to stay the same about them.
pub const SHOW_ODD_FILES: &str = "cd /v/odd; stat -c '%N %F %a %u:%g %h' *; stat -c %Y owned; md5sum owned holes
    echo \"MiB on disk: $(($(du -k holes | cut -f 1) / 1024))\"";

#[test]
fn a_cluster_in_a_folder_gets_its_files_back_exactly() {
    let laptop = Laptop::new("balsa-test-snap-folder");
    let folder = laptop.home.join("elsewhere");
    let state = format!("--state={}", folder.display());
    start_marked(&laptop, &[&state]);
    laptop.exec("mark", MAKE_ODD_FILES);
    let files = laptop.exec("mark", SHOW_ODD_FILES);
    let snapshot = Snapshot::reserve(&laptop, "a");
    laptop.snapshot(&["save", &snapshot.name, &state]);

    laptop.set_mark("changed");
    laptop.exec("mark", "rm -r /v/odd");
    fs::write(folder.join("notes.txt"), "the user's").unwrap();
    // A restore keeps this container, and has to repair it.
    docker(&["network", "disconnect", &format!("{}_cluster", laptop.name), &format!("{}-node1-net", laptop.name)])
        .expect_success();
    laptop.snapshot(&["restore", &snapshot.name, &state]);
    assert_eq!(laptop.mark(), "saved");
    assert_eq!(laptop.exec("mark", SHOW_ODD_FILES), files);
    assert!(!laptop.in_volume("true"), "the state has moved into a volume");

    // The state that was kept for an undo goes with the cluster.
    laptop.ok("down", &["--wipe", &state]);
    let left: Vec<_> = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["notes.txt"]);
}

#[test]
fn a_stopped_cluster_is_saved_and_restored_and_a_wiped_one_comes_back() {
    let laptop = marked_cluster("stopped");
    let keys = authority(&laptop);
    let snapshot = Snapshot::save(&laptop, "a");
    laptop.set_mark("changed");
    laptop.ok("down", &[]);
    let of_stopped = Snapshot::save(&laptop, "b");
    laptop.snapshot(&["restore", &snapshot.name]);
    assert_eq!(laptop.mark(), "saved");

    laptop.ok("down", &["--wipe"]);
    laptop.snapshot(&["restore", &of_stopped.name]);
    assert_eq!(laptop.mark(), "changed");
    assert_eq!(authority(&laptop), keys);
    laptop.snapshot_refused(&["undo"], "undo");
    assert_eq!(laptop.mark(), "changed");
}

#[test]
fn a_restore_and_its_undo_bring_back_the_numbers_of_stores_and_nodes() {
    let laptop = marked_cluster("shape");
    let snapshot = Snapshot::save(&laptop, "a");
    laptop.ok("up", &["--stores=3", "--nodes=2"]);
    laptop.set_mark("larger");
    laptop.keep_note("note", "node2");

    laptop.snapshot(&["restore", &snapshot.name]);
    assert_eq!(laptop.mark(), "saved");
    laptop.has_stores(1);
    assert_eq!(field(&laptop, "nodes", ".items[*].metadata.name"), "node1");
    let containers = docker(&["ps", "--all", "--format={{.Names}}", "--filter", &format!("name={}", laptop.name)]).out;
    assert!(!containers.contains("node2") && !containers.contains("store2"), "{containers}");

    laptop.snapshot(&["undo"]);
    assert_eq!(laptop.mark(), "larger");
    laptop.has_stores(3);
    laptop.read_note("note");
}

/// An image's tag, which is removed when this is dropped.
struct Tag(&'static str);

impl Tag {
    /// Moves the tag to a new image.
    fn build(&self, version: &str) {
        let folder = tempfile::tempdir().unwrap();
        let dockerfile = format!("FROM balsa/busybox:1\nLABEL version={}-{version}\n", self.0);
        fs::write(folder.path().join("Dockerfile"), dockerfile).unwrap();
        docker(&["rmi", self.0]);
        docker(&["build", "--quiet", "--tag", self.0, folder.path().to_str().unwrap()]).expect_success();
    }
}

impl Drop for Tag {
    fn drop(&mut self) {
        docker(&["rmi", "--force", self.0]);
    }
}

#[test]
fn host_paths_and_images_that_have_changed_or_gone_are_named() {
    let same = Tag("balsa-test-same:1");
    let moved = Tag("balsa-test-moved:1");
    let removed = Tag("balsa-test-removed:1");
    let laptop = marked_cluster("outside");
    let host_path = laptop.project().join("data");
    for (name, tag, volume) in [
        ("same", &same, json!({"hostPath": {"path": host_path}})),
        ("moved", &moved, json!({"emptyDir": {}})),
        ("removed", &removed, json!({"emptyDir": {}})),
    ] {
        tag.build("first");
        let mut pod = pod_with_volume(IDLE, volume);
        pod["containers"][0]["image"] = json!(tag.0);
        pod["containers"][0]["imagePullPolicy"] = json!("Never");
        laptop.deploy(name, &pod);
    }
    let snapshot = Snapshot::reserve(&laptop, "a");
    let printed = laptop.snapshot(&["save", &snapshot.name]);
    assert!(printed.contains(host_path.to_str().unwrap()), "{printed}");

    laptop.ok("down", &[]);
    fs::write(host_path.join("notes"), "after the save").unwrap();
    moved.build("second");
    assert!(docker(&["rmi", removed.0]).success);
    let said = run(&mut laptop.snapshot_command(&["restore", &snapshot.name]));
    assert_eq!(said.code, 1, "the pod without an image cannot be Ready: {said:?}");
    let printed = said.err;
    assert!(printed.contains(moved.0) && printed.contains(removed.0) && !printed.contains(same.0), "{printed}");
    assert_eq!(laptop.mark(), "saved");
    assert_eq!(laptop.exec("same", "cat /v/notes"), "after the save");

    // Such a file would give its author the files of the machine that imports it.
    let imported = Snapshot::reserve(&laptop, "imported");
    laptop.snapshot(&["export", &snapshot.name, "file"]);
    laptop.snapshot_refused(&["import", "file", &imported.name], "--allow-host-access");
    assert_eq!(laptop.listed(&imported.name), None);
    laptop.snapshot(&["import", "file", &imported.name, "--allow-host-access"]);
    assert!(laptop.listed(&imported.name).is_some());
}

#[test]
fn a_pod_that_fails_at_its_start_and_lost_data_are_reported() {
    let laptop = marked_cluster("not-green");
    let starts_once = format!("mkdir /v/started || {{ sleep 0.5; exit 1; }}; {}", balsa_tests::snapshot::IDLE);
    laptop.deploy("once", &balsa_tests::snapshot::pod_with_claim(&starts_once, "mark"));
    let snapshot = Snapshot::save(&laptop, "a");
    laptop.snapshot_refused(&["restore", &snapshot.name, "--wait=30"], "not ready: once-");

    assert!(laptop.in_volume("rm -r nodes/node1/local-volumes/pvc-*"));
    let lacking = Snapshot::reserve(&laptop, "b");
    assert!(laptop.snapshot(&["save", &lacking.name]).contains("default/mark"));

    assert!(laptop.in_volume("rm -r data/store1"));
    for verb in ["status", "why"] {
        let said = balsa_tests::run(&mut laptop.command(verb, &[]));
        assert!(!said.success && (said.out + &said.err).contains("deleted data directory"), "{verb}");
    }
}

#[test]
fn a_pod_that_has_failed_for_good_is_reported() {
    let laptop = marked_cluster("failed-pod");
    // At its second start it exceeds the limit of its volume, and is evicted.
    let script = format!("if mkdir /v/started; then touch /ready; else head -c 3000000 /dev/zero >/v/big; fi; {IDLE}");
    let mut spec = pod_with_volume(&script, json!({"emptyDir": {"sizeLimit": "1Mi"}}));
    spec["containers"][0]["readinessProbe"] = json!({"exec": {"command": ["cat", "/ready"]}, "periodSeconds": 1});
    laptop.apply(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "grows"}, "spec": spec}));
    laptop.until(&["wait", "--for=condition=Ready", "pod/grows", "--timeout=15s"], "");
    let snapshot = Snapshot::save(&laptop, "a");
    laptop.snapshot_refused(&["restore", &snapshot.name], "not ready: grows (failed)");
}
