//! The snapshot that 7948638 exported.

use balsa_tests::laptop::Laptop;
use balsa_tests::repository;
use balsa_tests::snapshot::Snapshot;

#[test]
fn the_snapshot_of_7948638_is_imported_with_its_volumes_and_history() {
    let laptop = Laptop::new("balsa-test-imported");
    let snapshot = Snapshot::reserve(&laptop, "sample");
    let file = repository().join("tests/released/7948638/snapshot.tar.gz");
    laptop.snapshot(&["import", "--allow-host-access", &file.to_string_lossy(), &snapshot.name]);
    laptop.ok("up", &["--from", &snapshot.name]);
    // An exported file does not hold the nodes' files.
    assert_eq!(laptop.exec("reader", "cat /v/note /d/note"), "written by 7948638\n".repeat(2));
    assert!(laptop.ok("story", &["gone"]).contains("pod default/gone no longer exists"));
}
