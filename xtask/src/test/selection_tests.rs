//! Selections of a few made-up programs.

use super::*;

fn programs() -> Vec<Program> {
    let rotating = (0..2 * ROTATION).map(|number| format!("many::test{number:02}"));
    let chaos: Vec<String> = rotating.chain(["leader::kill::marked_core".to_owned()]).collect();
    vec![
        Program::made_up("balsa-tests", "e2e", &["tour::run::marked_quick", "dev::run::marked_no_cluster"]),
        Program::made_up("balsa-tests", "chaos", &chaos.iter().map(String::as_str).collect::<Vec<_>>()),
        Program::made_up("balsa-tests", "elsewhere", &["compose::up", "machines::long::figures", "upgrade::compose"]),
        Program::made_up("balsa-tests", "software", &["rounds::marked_repeats"]),
        Program::made_up("balsa-store", "store", &["mvcc::put", "beside_etcd::same"]),
    ]
}

fn selection(line: &str) -> Selection {
    Selection { names: line.split(' ').map(str::to_owned).collect(), ..Selection::default() }
}

/// The groups that run the tests with this text in their name; with ` once` for one round.
fn runs(selection: &Selection, text: &str) -> Vec<String> {
    let programs = programs();
    let chosen = selection.choose(tests_of(&programs).expect("the tests are valid"));
    assert!(chosen.iter().all(|test| selection.may_run(test.suite)), "a chosen test would not be compiled");
    let named = chosen.iter().filter(|test| test.name.contains(text));
    named.map(|test| format!("{}{}", test.suite.group, if test.is_shortened { " once" } else { "" })).collect()
}

#[test]
fn a_mark_sets_the_level_but_not_in_a_rerun() {
    assert_eq!(runs(&selection("quick"), "tour::"), ["e2e"]);
    assert_eq!(runs(&selection("extended"), "tour::"), ["etcd"]);
    assert_eq!(runs(&selection("all"), "tour::"), ["e2e", "etcd"]);
    assert_eq!(runs(&selection("all"), "dev::"), ["e2e"]);
}

#[test]
fn the_most_exact_suite_has_a_test() {
    assert_eq!(runs(&selection("quick"), "store::"), ["unit"]);
    assert_eq!(runs(&selection("extended"), "store::beside_etcd"), ["unit"]);
    assert_eq!(runs(&selection("unit"), "store::"), ["unit", "unit"]);
    assert_eq!(runs(&selection("all slow"), "compose::"), ["elsewhere", "client", "compose-build"]);
    assert_eq!(runs(&selection("all slow elsewhere"), "figures"), ["machines-long"]);
    let requested = Selection { only: Some("machines::long::fig".to_owned()), ..selection("elsewhere") };
    assert_eq!(runs(&requested, "figures"), ["elsewhere"]);
}

#[test]
fn each_part_of_the_rotation_has_the_core_and_together_they_have_each_test_once() {
    let part = |index| Selection { rotation: Some(index), ..selection("lint extended") };
    assert_eq!([runs(&selection("core"), "leader::").len(), runs(&selection("core"), "many::").len()], [1, 0]);
    for index in 0..ROTATION {
        assert_eq!([runs(&part(index), "leader::").len(), runs(&part(index), "many::").len()], [1, 2]);
    }
    for number in 0..2 * ROTATION {
        assert_eq!((0..ROTATION).flat_map(|index| runs(&part(index), &format!("many::test{number:02}"))).count(), 1);
    }
}

#[test]
fn a_test_that_repeats_runs_once_in_all_and_whole_in_slow_and_in_its_group() {
    assert_eq!(runs(&selection("all"), "rounds"), ["software once"]);
    assert_eq!(runs(&selection("slow"), "rounds"), ["software"]);
    assert_eq!(runs(&selection("software"), "rounds"), ["software"]);
}

#[test]
fn a_part_of_all_may_be_quick_or_a_group_of_the_last_level() {
    let part = |group: &str| Selection { part: Some(group.to_owned()), ..selection("all") };
    assert_eq!(runs(&part("quick"), ""), ["unit", "e2e"]);
    assert_eq!(runs(&part("install"), ""), ["install", "install"]);
    assert_eq!(runs(&part("software"), ""), ["software once"]);
}

#[test]
fn shards_divide_the_selection() {
    let shard = |index| Selection { shard: Some(Share { index, count: 2 }), ..selection("machine") };
    assert_eq!([0, 1].map(|index| runs(&shard(index), "").len()), [2, 1]);
    assert_eq!(runs(&shard(1), "docker28"), ["machine"]);
}

#[test]
fn a_suite_without_a_test_is_an_error() {
    let programs = [Program::made_up("balsa-tests", "sim", &["renamed::seeds"])];
    let error = tests_of(&programs).expect_err("the module `long` is gone");
    assert!(error.to_string().contains("has no test in `long`"), "{error}");
}
