//! The tests that take hours. `BALSA_TEST_SIM_SEEDS` shortens the 10,000 seeds, and `BALSA_TEST_SIM_FIRST_SEED` moves them.

use std::collections::BTreeSet;

use balsa_process::planted::Bug;

use crate::folder::{Folder, list, text};

#[balsa_tests::mark(repeats)]
#[test]
fn a_hundred_seeds_differ_and_repeat() {
    let overload = 3 * std::thread::available_parallelism().map_or(1, usize::from);
    let seeds = balsa_tests::rounds(100);
    let [alone, together] = [1, overload].map(|jobs| Folder::new().json(&format!("sim --seeds {seeds} --jobs {jobs}"), 0));
    assert_eq!(alone["runs"], together["runs"]);
    assert_eq!(BTreeSet::from_iter(list(&alone["runs"]).iter().map(|run| text(&run["hash"]))).len(), seeds as usize);
}

#[test]
fn the_ready_made_experiments_pass() {
    let result = Folder::new().json("sim run all --seed 1", 2);
    let others = list(&result["runs"]).iter().filter(|run| run["verdict"] != "PASS");
    assert_eq!(Vec::from_iter(others.map(|run| &run["name"])), ["engine-restart-seed-1"]);
}

/// The store's bugs have a simulation of their own, and the races are rare enough to need the experiments of `races.rs`.
#[balsa_tests::mark(slow)]
#[test]
fn each_planted_bug_is_found_and_shrunk_to_five_faults() {
    let bugs = Folder::new().json("sim bugs", 0);
    let names = list(&bugs).iter().map(|bug| text(&bug["name"]));
    let races = [Bug::LeaderNotFenced, Bug::StatusWithoutVersion, Bug::BindingWithoutClaims];
    let names =
        Vec::from_iter(names.filter(|name| Bug::named(name).is_some_and(|bug| !bug.is_in_store() && !races.contains(&bug))));
    assert!(names.len() >= 24, "{names:?}");
    for name in names {
        let folder = Folder::new();
        let shrunk = folder.find_and_shrink(&format!("sim --seeds 1000 --plant {name}"));
        assert!(shrunk["faults"].as_u64() <= Some(5), "{name}: {shrunk}");
        folder.json(&format!("sim --seed {}", shrunk["seed"]), 0);
    }
}

/// The 10,000 seeds are four tests, so that four machines can share them. `quarter` counts from 0.
fn a_quarter_of_ten_thousand_seeds_passes(quarter: u32) {
    let first: u32 = balsa_tests::setting("BALSA_TEST_SIM_FIRST_SEED", 1);
    let total: u32 = balsa_tests::setting("BALSA_TEST_SIM_SEEDS", 10_000);
    let share = total.div_ceil(4);
    let seeds = u64::from(balsa_tests::rounds(share));
    let result = Folder::new().json(&format!("sim --seed {} --seeds {seeds}", first + quarter * share), 0);
    assert_eq!(result["passed"], seeds);
    assert!(result["leastFaultsWithEffect"].as_u64() >= Some(5), "{}", result["leastFaultsWithEffect"]);
    assert!(result["runsOutlastingEviction"].as_u64() >= Some(seeds / 10), "{}", result["runsOutlastingEviction"]);
    if seeds >= 200 {
        for (check, share) in result["judged"].as_object().expect("shares") {
            assert!(share.as_f64() >= Some(0.8), "{check}: {share}");
        }
    }
    // One run does not have every kind of event.
    if seeds > 1 {
        for (name, count) in result["counts"].as_object().expect("counts") {
            assert!(count.as_u64() > Some(0), "{name}");
        }
    }
}

#[balsa_tests::mark(repeats)]
#[test]
fn ten_thousand_seeds_pass_first_quarter() {
    a_quarter_of_ten_thousand_seeds_passes(0);
}

#[balsa_tests::mark(repeats)]
#[test]
fn ten_thousand_seeds_pass_second_quarter() {
    a_quarter_of_ten_thousand_seeds_passes(1);
}

#[balsa_tests::mark(repeats)]
#[test]
fn ten_thousand_seeds_pass_third_quarter() {
    a_quarter_of_ten_thousand_seeds_passes(2);
}

#[balsa_tests::mark(repeats)]
#[test]
fn ten_thousand_seeds_pass_fourth_quarter() {
    a_quarter_of_ten_thousand_seeds_passes(3);
}
