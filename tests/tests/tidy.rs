//! House rules: see `balsa_tests::tidy`.

use balsa_tests::{repository, tidy};

fn none(findings: Vec<String>) {
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn crates_point_one_way() {
    none(tidy::forbidden_arrows(&repository()));
}

#[test]
fn modules_of_the_top_floor_point_one_way() {
    none(balsa_tests::module_cycles::findings(&repository()));
}

#[test]
fn dependencies_are_compiled_once_for_all_crates() {
    if std::env::var_os("CARGO").is_none() && !balsa_host::run::exists("cargo") {
        return balsa_skip::skip("cargo is not installed");
    }
    none(tidy::uneven_features(&repository()));
}

#[test]
fn every_file_says_what_it_is_about() {
    none(tidy::headless(&repository()));
}

#[test]
fn files_are_read_in_one_sitting() {
    none(tidy::too_long(&repository()));
}

#[test]
fn shared_rules_are_defined_once() {
    none(balsa_tests::rules_once::findings(&repository()));
}

#[test]
fn no_test_is_outside_the_command_that_runs_everything() {
    none(balsa_tests::coverage::findings(&repository()));
}

#[test]
fn plans_are_pure() {
    none(tidy::impure_plans(&repository()));
}

#[test]
fn paths_and_functions_named_in_docs_exist() {
    none(balsa_tests::doc_references::findings(&repository()));
}

#[test]
fn nothing_is_left_for_later_unsaid() {
    none(tidy::leftovers(&repository()));
}
