//! What `test` compiles.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use balsa_cluster::state::select;
use balsa_host::run;
use balsa_tests::catalog::{self, QUICK, Selection, Suite};

use super::harness::Program;
use crate::build;

/// The user's `GOFLAGS`, without optimisation: the Go clients run only for seconds.
pub fn go_flags() -> String {
    let configured = run::output(Command::new("go").args(["env", "GOFLAGS"])).unwrap_or_default();
    format!("'-gcflags=all=-N -l -dwarf=false' -ldflags=-w {}", configured.trim())
}

/// Compiles what runs first: the unit tests of `quick`, and the suites. Returns cargo's messages.
pub fn tests(selection: &Selection, suites: &[&Suite]) -> Result<String> {
    let mut messages = String::new();
    if selection.has(QUICK) {
        let excluded = catalog::packages_outside_quick().flat_map(|package| ["--exclude", package]);
        messages += &compile_tests(&["--workspace", "--tests"].into_iter().chain(excluded).collect::<Vec<_>>())?;
    }
    // A call of its own: beside `--tests`, cargo ignores `--test`.
    let targets: Vec<&str> = suites.iter().flat_map(|suite| suite.targets).flat_map(|(target, _)| ["--test", target]).collect();
    if !targets.is_empty() {
        messages += &compile_tests(&[&["--package", "balsa-tests"], &targets[..]].concat())?;
    }
    Ok(messages)
}

/// Compiles all tests that need no cluster; the suites are switched off in tests/Cargo.toml unless they are named.
pub fn unit_tests() -> Result<Vec<Program>> {
    Ok(Program::all_in(&compile_tests(&["--workspace", "--tests"])?))
}

fn compile_tests(words: &[&str]) -> Result<String> {
    let mut cargo = build::cargo();
    if std::env::var_os("RUSTC_WRAPPER").is_none() {
        cargo.env("RUSTC_WRAPPER", select::repository()?.join("tests/rustc-wrapper"));
    }
    build::messages(cargo.args(["test", "--no-run"]).args(words))
}

/// Fills the build caches of the third-party clients. Failures are left to their tests, which build them too.
pub fn clients(with_rust: bool) -> Result<()> {
    let root = select::repository()?;
    for (folder, package) in
        [("etcd-client-go", "."), ("kubernetes-client-go", "."), ("kubernetes-client-go", "helm.sh/helm/v4/cmd/helm")]
    {
        let mut go = Command::new("go");
        go.args(["build", "-o", "/dev/null", package]).env("GOFLAGS", go_flags()).current_dir(root.join("tests").join(folder));
        run::output(&mut go).ok();
    }
    if !with_rust {
        return Ok(());
    }
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from);
    let mut cargo = Command::new(build::cargo().get_program());
    cargo.args(["build", "--locked"]).current_dir(root.join("tests/kubernetes-client-rust"));
    run::output(cargo.env("CARGO_TARGET_DIR", target.join("kubernetes-client-rust"))).ok();
    Ok(())
}

/// The etcd that `tests/peers` pins, for the store's comparison: the 3.5.1 from PyPI crashes on its requests. `None` without Go.
pub fn pinned_etcd() -> Option<PathBuf> {
    let root = select::repository().ok()?;
    let program = root.join("target/etcd-pinned/etcd");
    let mut go = Command::new("go");
    go.args(["build", "-buildvcs=false", "-o"]).arg(&program).arg("go.etcd.io/etcd/server/v3").env("GOFLAGS", go_flags());
    run::output(go.current_dir(root.join("tests/peers/etcd"))).ok().map(|_| program)
}

/// Lowers the priority of the calling thread and of the processes that it starts.
pub fn yield_to_others() {
    // On Linux the nice value belongs to the thread.
    rustix::process::nice(19).ok();
}
