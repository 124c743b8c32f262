//! Builds the program for arm64 on another processor, and runs `balsa dev` under QEMU's user-mode emulation.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use balsa_cluster::state::select;
use balsa_host::run;

const TARGET: &str = "aarch64-unknown-linux-gnu";
const EMULATOR: &str = "qemu-aarch64-static";

/// `tests/needs arm64` provides the cross compiler, the Rust target and the emulator.
pub fn test() -> Result<()> {
    let root = select::repository()?;
    let rocksdb = balsa_start::rocksdb::library(&root, "aarch64")?.context("RocksDB does not compile for arm64")?;
    let folder = root.join("target/arm64");
    let mut cargo = balsa_start::cargo(&root);
    cargo.args(["build", "--package", "balsa", "--target", TARGET, "--target-dir"]).arg(&folder);
    cargo.env(balsa_start::LIBRARY, rocksdb).env("ROCKSDB_STATIC", "1").env("CARGO_INCREMENTAL", "0");
    run::inherit(cargo.env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", "aarch64-linux-gnu-gcc"))?;

    let program = folder.join(TARGET).join("debug/balsa");
    run::inherit(Command::new(EMULATOR).arg(&program).arg("--version"))?;
    let state = tempfile::tempdir()?;
    // The second start reads what RocksDB has written.
    for first in [true, false] {
        let mut dev = Command::new(EMULATOR);
        dev.arg(&program).args(["dev", "--nodes", "2", "--port", "0", "--state"]);
        let mut dev = dev.arg(state.path()).spawn()?;
        let result = check(&state.path().join("kubeconfig"), first);
        dev.kill().and_then(|()| dev.wait())?;
        result?;
    }
    Ok(())
}

fn check(kubeconfig: &Path, is_new: bool) -> Result<()> {
    let kubectl = |words: &str| {
        let deadline = Instant::now() + Duration::from_secs(180);
        loop {
            match run::output(Command::new("kubectl").arg("--kubeconfig").arg(kubeconfig).args(words.split(' '))) {
                Err(_) if Instant::now() < deadline => std::thread::sleep(Duration::from_secs(1)),
                result => return result.map(|output| print!("{output}")),
            }
        }
    };
    kubectl("wait node/node1 node/node2 --for=jsonpath={.status.nodeInfo.architecture}=arm64")?;
    kubectl(if is_new { "create deployment web --image=web --replicas=3" } else { "scale deployment web --replicas=5" })?;
    Ok(kubectl("rollout status deployment/web --timeout=120s")?)
}
