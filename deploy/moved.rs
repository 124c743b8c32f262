//! See Cargo.toml.

compile_error!("the program has moved: run `cargo install --path cli`");

fn main() {}
