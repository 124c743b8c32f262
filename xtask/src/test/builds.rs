//! What `test` compiles.

use std::process::Command;

use anyhow::Result;
use balsa_cluster::state::select;
use balsa_host::run;

use super::catalog::{SUITES, Source, Suite};
use crate::build;

/// The user's `GOFLAGS`, without optimisation: the Go clients run only for seconds.
pub fn go_flags() -> String {
    let configured = run::output(Command::new("go").args(["env", "GOFLAGS"])).unwrap_or_default();
    format!("'-gcflags=all=-N -l -dwarf=false' -ldflags=-w {}", configured.trim())
}

/// Compiles the tests of these suites. Returns cargo's messages.
pub fn tests(suites: &[&Suite]) -> Result<String> {
    let mut messages = String::new();
    if suites.iter().any(|suite| matches!(suite.source, Source::Unit(_) | Source::Ignored)) {
        // The suites are switched off in tests/Cargo.toml unless they are named.
        let mut words = vec!["--workspace", "--tests"];
        let needs_every_package = suites.iter().any(|suite| suite.source == Source::Ignored);
        for suite in SUITES.iter().filter(|suite| !needs_every_package && !suites.contains(suite)) {
            if let (Source::Unit(Some(package)), "") = (suite.source, suite.module) {
                words.extend(["--exclude", package]);
            }
        }
        messages += &compile_tests(&words)?;
    }
    // A call of its own: beside `--tests`, cargo ignores `--test`.
    let mut targets = Vec::new();
    for suite in suites {
        if let Source::Target(target) = suite.source {
            targets.extend(["--test", target]);
        }
    }
    if !targets.is_empty() {
        messages += &compile_tests(&[&["--package", "balsa-tests"], &targets[..]].concat())?;
    }
    Ok(messages)
}

fn compile_tests(words: &[&str]) -> Result<String> {
    let mut cargo = build::cargo();
    if std::env::var_os("RUSTC_WRAPPER").is_none() {
        cargo.env("RUSTC_WRAPPER", select::repository()?.join("tests/rustc-wrapper"));
    }
    build::messages(cargo.args(["test", "--no-run"]).args(words))
}
