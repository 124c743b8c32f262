//! Stops a build for another system than Linux with advice. This crate has no dependencies, so it comes before the compile errors.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        println!(
            "cargo::error=Balsa's program builds only on Linux. On macOS and Windows, start Docker and run `docker compose up --wait` \
             in a clone (docs/guides/COMPOSE.md). On Windows, WSL 2 works too."
        );
    }
}
