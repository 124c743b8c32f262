//! Stops a build for an unsupported system with advice. This crate has no dependencies, so it comes before the compile errors.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux" && system != "macos") {
        println!(
            "cargo::error=Balsa's program does not build for this system. On Windows, use WSL 2 (docs/guides/WINDOWS.md), or start \
             Docker and run `docker compose up --wait` in a clone (docs/guides/COMPOSE.md)."
        );
    }
}
