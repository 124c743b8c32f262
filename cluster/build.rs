//! Compiles the program of pause containers, which is no crate: it must stay a kilobyte, without the standard library.

use std::env;
use std::path::PathBuf;
use std::process::Command;

fn main() {
    let source = "../nodeagent/pause/pause.rs";
    println!("cargo::rerun-if-changed={source}");
    // The command for macOS finds it in its package.
    if env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        return;
    }
    let folder = env::var_os("OUT_DIR").map(PathBuf::from).unwrap_or_default();
    let compiler = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let target = env::var("TARGET").unwrap_or_default();
    // Cargo sets it if the target has a linker of its own, as in a build for another processor.
    let linker = env::var("RUSTC_LINKER").ok().map(|linker| format!("-Clinker={linker}"));
    let status = Command::new(compiler)
        .args(linker)
        .args(["--edition", "2024", "-O", "--target", &target, "-C", "panic=abort", "-C", "relocation-model=static"])
        .args(["-C", "link-arg=-nostartfiles", "-C", "link-arg=-nostdlib", "-C", "link-arg=-static"])
        .args(["-C", "link-arg=-Wl,--build-id=none,-z,noseparate-code,-s", source, "-o"])
        .arg(folder.join("pause"))
        .status();
    if !status.as_ref().is_ok_and(std::process::ExitStatus::success) {
        println!("cargo::error=the pause program cannot be compiled: {status:?}");
    }
}
