//! What `test` compiles. Suites on a cluster mostly wait, so a full run compiles everything else meanwhile, at low priority.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use balsa_cluster::select;
use balsa_host::run;

use crate::build;

/// The user's `GOFLAGS`, without optimisation: the Go clients run only for seconds.
pub fn go_flags() -> String {
    let configured = run::output(Command::new("go").args(["env", "GOFLAGS"])).unwrap_or_default();
    format!("'-gcflags=all=-N -l -dwarf=false' -ldflags=-w {}", configured.trim())
}

/// Compiles suites of `tests/` and returns their executables by name. Running these directly does not wait for cargo's lock.
pub fn suites<'a>(names: impl Iterator<Item = &'a str>) -> Result<BTreeMap<String, PathBuf>> {
    build::executables(
        build::cargo().args(["test", "--no-run", "--package", "balsa-tests"]).args(names.flat_map(|name| ["--test", name])),
    )
}

/// Runs all tests that need no cluster; the suites that do are switched off in tests/Cargo.toml unless they are named.
pub fn unit_tests() -> Command {
    let mut cargo = build::cargo();
    cargo.args(["test", "--workspace", "--tests", "--no-fail-fast"]);
    if let (None, Ok(root)) = (std::env::var_os("RUSTC_WRAPPER"), select::repository()) {
        cargo.env("RUSTC_WRAPPER", root.join("tests/rustc-wrapper"));
    }
    cargo.env("PROPTEST_RNG_SEED", std::env::var_os("PROPTEST_RNG_SEED").unwrap_or_else(|| "1".into()));
    cargo
}

/// Fills the build caches of the third-party clients. Failures are left to their tests, which build them too.
pub fn clients() -> Result<()> {
    let root = select::repository()?;
    for (folder, package) in
        [("etcd-client-go", "."), ("kubernetes-client-go", "."), ("kubernetes-client-go", "helm.sh/helm/v4/cmd/helm")]
    {
        let mut go = Command::new("go");
        go.args(["build", "-o", "/dev/null", package]).env("GOFLAGS", go_flags()).current_dir(root.join("tests").join(folder));
        run::output(&mut go).ok();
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
