//! House rules: see `balsa_tests::tidy`.

use std::ffi::OsString;
use std::fs;
use std::process::Command;

use balsa_tests::{repository, tidy};

/// Skips the test if there is none.
fn cargo() -> Option<OsString> {
    let cargo = std::env::var_os("CARGO").or_else(|| balsa_host::run::exists("cargo").then(|| "cargo".into()));
    if cargo.is_none() {
        balsa_skip::skip("cargo is not installed");
    }
    cargo
}

fn none(findings: Vec<String>) {
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn crates_point_one_way() {
    none(tidy::forbidden_arrows(&repository()));
}

#[test]
fn folders_point_one_way() {
    none(tidy::folders_out_of_order(&repository()));

    let root = tempfile::tempdir().expect("a folder");
    fs::copy(repository().join("Cargo.toml"), root.path().join("Cargo.toml")).expect("copied");
    fs::create_dir(root.path().join("controllers")).expect("made");
    let manifest = "balsa-api.workspace = true\nbalsa-ingress.workspace = true\n";
    fs::write(root.path().join("controllers/Cargo.toml"), manifest).expect("written");
    let expected = "controllers/Cargo.toml uses addons/ingress, which is not below it in FLOORS";
    assert_eq!(tidy::folders_out_of_order(root.path()), [expected]);
}

#[test]
fn modules_point_one_way() {
    none(balsa_tests::module_cycles::findings(&repository()));
}

#[test]
fn dependencies_are_compiled_once_for_all_crates() {
    if cargo().is_some() {
        none(tidy::uneven_features(&repository()));
    }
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
fn services_use_the_seam() {
    none(balsa_tests::raw_calls::findings(&repository()));
}

#[test]
fn shared_rules_are_defined_once() {
    none(balsa_tests::rules_once::findings(&repository()));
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

/// Tries `.cargo/config.toml` with a program in the starter's place that prints how it is linked.
#[test]
fn only_the_starter_is_linked_dynamically_beside_any_rustflags_of_the_user() {
    let Some(cargo) = cargo() else { return };
    for flags in [r#""-C debuginfo=0""#, r#"["-C", "debuginfo=0"]"#] {
        let home = tempfile::tempdir().expect("a folder");
        let write = |name: &str, text: &str| {
            let path = home.path().join(name);
            fs::create_dir_all(path.parent().expect("in a folder")).expect("made");
            fs::write(path, text).expect("written");
        };
        write(".cargo/config.toml", &format!("[build]\nrustflags = {flags}\n"));
        write("clone/.cargo/config.toml", include_str!("../../.cargo/config.toml"));
        write("clone/rust-toolchain.toml", include_str!("../../rust-toolchain.toml"));
        write("clone/Cargo.toml", "[package]\nname = \"balsa-start\"\nedition = \"2024\"\n");
        write("clone/src/main.rs", r#"fn main() { print!("{}", cfg!(target_feature = "crt-static")); }"#);

        for (verb, is_static) in [("balsa", "false"), ("run", "true")] {
            let mut command = Command::new(&cargo);
            command.arg(verb).current_dir(home.path().join("clone"));
            command.env("CARGO_TARGET_DIR", home.path().join("target")).env_remove("RUSTFLAGS");
            let output = command.output().expect("cargo starts");
            let errors = String::from_utf8_lossy(&output.stderr);
            assert_eq!(String::from_utf8_lossy(&output.stdout), is_static, "cargo {verb} with {flags}: {errors}");
        }
    }
}
