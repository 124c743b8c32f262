//! A fault without a deadline does not outlive `down` or a restore.

use std::time::Duration;

use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::{Background, wait_for};

#[test]
fn down_and_restore_heal_a_drain() {
    let laptop = Laptop::new("repair-faults");
    laptop.ok("up", &SMALL);
    laptop.ok("snapshot", &["save", &laptop.name]);
    for (verb, words) in [("down", &[][..]), ("snapshot", &["restore", laptop.name.as_str()])] {
        let mut tool = Background::start(&mut laptop.command("fault", &["drain", "node1", "--until-healed"]));
        laptop.until(&["get", "nodes"], "SchedulingDisabled");
        assert!(laptop.ok(verb, words).contains("healing the active faults"));
        wait_for("the end of `fault`", Duration::from_secs(60), || {
            tool.0.try_wait().expect("a status").ok_or_else(|| "it runs".to_owned())
        });
        laptop.ok("up", &[]);
        laptop.until(&["get", "nodes"], " Ready ");
        assert!(laptop.ok("fault", &["list"]).contains("no fault is active"));
    }
    assert!(balsa_tests::run(&mut laptop.program(&["snapshot", "delete", &laptop.name])).success);
}
