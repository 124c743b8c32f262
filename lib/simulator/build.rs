//! Links `src/libc.rs` in front of two functions of the C library. Every program with the simulator needs this build script.

pub fn main() {
    println!("cargo::rerun-if-changed=Cargo.toml");
    for function in ["clock_gettime", "getrandom"] {
        println!("cargo::rustc-link-arg=-Wl,--wrap={function},--undefined=__wrap_{function}");
    }
}
