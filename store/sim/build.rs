//! Sets `cfg(balsa_sim)` for this package alone. RUSTFLAGS would recompile every dependency, and a feature would be unified into
//! the store that ships.

#[path = "../build.rs"]
mod store;

fn main() -> std::io::Result<()> {
    println!("cargo::rustc-cfg=balsa_sim");
    store::main()
}
