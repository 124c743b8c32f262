//! What a machine needs to build Balsa.

use std::path::Path;
use std::process::Command;

use balsa_host::needs::{Need, Packages};
use balsa_host::run;

/// To build Balsa.
pub const BUILD: [Need; 3] = [
    Need {
        what: "a C++ compiler (RocksDB)",
        packages: Packages { apt: &["g++"], dnf: &["gcc-c++"], zypper: &["gcc-c++"], pacman: &["gcc"] },
        present: || run::exists("c++") || run::exists("g++"),
    },
    Need {
        what: "static C and C++ libraries",
        packages: Packages {
            apt: &["g++ libc6-dev"],
            dnf: &["glibc-static libstdc++-static"],
            zypper: &["glibc-devel-static libstdc++-devel"],
            pacman: &["gcc glibc"],
        },
        present: || ["libc.a", "libstdc++.a"].iter().all(|library| compiler_has(library)),
    },
    Need {
        what: "libclang (RocksDB's bindings)",
        packages: Packages { apt: &["libclang-dev"], dnf: &["clang-devel"], zypper: &["clang-devel"], pacman: &["clang"] },
        present: libclang_present,
    },
];

/// The compiler answers with a path where it has the library, with the bare name where it has not.
fn compiler_has(library: &str) -> bool {
    let compiler = if run::exists("cc") { "cc" } else { "gcc" };
    run::output(Command::new(compiler).arg(format!("-print-file-name={library}"))).is_ok_and(|path| path.contains('/'))
}

fn libclang_present() -> bool {
    if std::env::var_os("LIBCLANG_PATH").is_some() {
        return true;
    }
    let holds_it = |folder: &Path| {
        std::fs::read_dir(folder)
            .is_ok_and(|entries| entries.flatten().any(|entry| is_libclang(&entry.file_name().to_string_lossy())))
    };
    let versioned = (11..=30).map(|version| format!("/usr/lib/llvm-{version}/lib"));
    ["/usr/lib", "/usr/lib64", "/usr/lib/x86_64-linux-gnu", "/usr/lib/aarch64-linux-gnu"]
        .map(str::to_owned)
        .into_iter()
        .chain(versioned)
        .any(|folder| holds_it(Path::new(&folder)))
}

/// The library that bindings are made with: `libclang.so`, `libclang-14.so.1`. Not `libclang-cpp.so.14`, which has clang's C++
/// interface and comes to a machine without the other one.
fn is_libclang(file: &str) -> bool {
    let rest = file.strip_prefix("libclang").unwrap_or_default();
    let versioned =
        rest.strip_prefix('-').is_some_and(|rest| rest.starts_with(|first: char| first.is_ascii_digit()) && rest.contains(".so"));
    rest.starts_with(".so") || versioned
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_library_for_bindings_is_told_from_its_neighbours() {
        for file in ["libclang.so", "libclang.so.1", "libclang-14.so.1", "libclang-14.so.14.0.6"] {
            assert!(is_libclang(file), "{file}");
        }
        for file in ["libclang-cpp.so.14", "libclang-cpp.so", "libclang-14.a", "libclangAST.a", "libLLVM.so"] {
            assert!(!is_libclang(file), "{file}");
        }
    }
}
