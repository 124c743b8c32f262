//! See Cargo.toml.

compile_error!("the program has moved: run `cargo install --locked --path cli`");

fn main() {}
