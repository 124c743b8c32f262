//! `up` says so when it starts an empty cluster in the place of one that had data.

use std::fs;

use balsa_tests::docker;
use balsa_tests::laptop::{Laptop, SMALL};

const NOTICE: &str = "is gone";

#[test]
fn a_deleted_volume_or_folder_is_named() {
    let laptop = Laptop::new("repair-vanished");
    assert!(!laptop.ok("up", &SMALL).contains(NOTICE));
    let key = fs::read(laptop.state().join("pki/ca.key")).unwrap();
    let is_told = |place: &str| {
        let said = laptop.ok("up", &SMALL);
        assert!(said.lines().any(|line| [NOTICE, place, "snapshot list"].iter().all(|part| line.contains(part))), "{said}");
        laptop.until(&["get", "nodes"], "node1");
    };
    laptop.ok("down", &[]);
    assert!(docker(&["volume", "rm", "repair-vanished_state"]).success);
    is_told("repair-vanished_state");
    assert_eq!(fs::read(laptop.state().join("pki.removed-1/ca.key")).unwrap(), key);

    laptop.ok("down", &[]);
    assert!(laptop.in_volume("rm -r data"));
    is_told("repair-vanished_state");
    laptop.ok("down", &["--wipe"]);
    assert!(!laptop.state().exists());

    assert!(!laptop.ok("up", &[&SMALL[..], &["--state=../elsewhere"]].concat()).contains(NOTICE));
    laptop.ok("down", &[]);
    fs::rename(laptop.home.join("elsewhere"), laptop.home.join("moved")).unwrap();
    is_told("elsewhere");
    fs::rename(laptop.home.join("moved"), laptop.home.join("elsewhere")).unwrap();
}
