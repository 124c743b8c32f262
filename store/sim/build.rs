//! Sets `cfg(balsa_sim)` for this package alone. RUSTFLAGS would recompile every dependency, and a feature would be unified into
//! the store that ships.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(balsa_sim)");
    println!("cargo::rustc-cfg=balsa_sim");
}
