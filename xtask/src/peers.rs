//! Where the programs are found that benchmarks compare with.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};
use balsa_cluster::state::select;
use balsa_host::run;

/// A static etcd: that of `target/peers`, where a newer one may have been built, or else the one that the group `etcd` tests on.
pub fn etcd() -> Result<PathBuf> {
    let root = select::repository()?;
    let built = root.join("target/peers/etcd");
    if built.exists() {
        return Ok(built);
    }
    let needs = Command::new(root.join("tests/needs")).arg("bench").output().context("cannot run tests/needs")?;
    let variables = String::from_utf8_lossy(&needs.stdout);
    let path = variables.lines().find_map(|line| line.strip_prefix("BALSA_TEST_ETCD="));
    Ok(path.context("there is no static etcd: `tests/needs bench` says why")?.into())
}

/// Its benchmark program, if it was built: no package carries it.
pub fn benchmark() -> Option<PathBuf> {
    let built = select::repository().ok()?.join("target/peers/benchmark");
    if built.exists() { Some(built) } else { run::find("benchmark") }
}
