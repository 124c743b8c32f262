//! Where the programs are found that benchmarks compare with.

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use balsa_cluster::state::select;
use balsa_host::run;

use crate::test::Needs;

/// A static etcd: that of `target/peers`, where a newer one may have been built, or else the one that the group `etcd` tests on.
pub fn etcd() -> Result<PathBuf> {
    let built = select::repository()?.join("target/peers/etcd");
    if built.exists() {
        return Ok(built);
    }
    let needs = Needs::provide(&["bench"].into())?;
    Ok(needs.variable("bench", "BALSA_TEST_ETCD").context("there is no static etcd")?.into())
}

/// Its benchmark program, if it was built: no package carries it.
pub fn benchmark() -> Option<PathBuf> {
    let built = select::repository().ok()?.join("target/peers/benchmark");
    if built.exists() { Some(built) } else { run::find("benchmark") }
}
