//! What `cargo balsa` does before there is a `balsa` program: see to what a build needs and describe it to cargo.
//!
//! Nothing but the standard library: this is the first thing that a fresh clone compiles, in a second.

#![forbid(unsafe_code)]

#[cfg(not(target_os = "linux"))]
compile_error!(
    "`cargo balsa` needs Linux. On macOS, install a package (docs/guides/MACOS.md), or run \
     `docker compose up --wait` in a clone (docs/guides/COMPOSE.md)."
);

pub mod memory;
mod prerequisites;
pub mod rocksdb;

use std::fs;
use std::path::Path;
use std::process::Command;

use balsa_host::needs;
use balsa_host::run::{self, Error, Result};

use memory::{Budget, Cost, Watch};

/// The variable that names the folder of a compiled RocksDB.
pub const LIBRARY: &str = "ROCKSDB_LIB_DIR";
const LOCAL: &str = ".cargo/local.toml";

/// cargo, at the repository's root, with as many jobs as fit into the memory that is available now.
pub fn cargo(repository: &Path) -> Command {
    cargo_within(repository, Budget::now(), memory::RUST)
}

/// Runs `cargo build`. If it runs out of memory, the error says so.
pub fn build(repository: &Path, profile: &str, packages: &[&str]) -> Result<()> {
    let budget = Budget::now();
    let cost = if profile == "dev" { memory::RUST } else { memory::OPTIMISED_RUST };
    let mut cargo = cargo_within(repository, budget, cost);
    cargo.args(["build", "--profile", profile]).args(packages.iter().flat_map(|package| ["--package", package]));
    let watch = Watch::start();
    match run::inherit(&mut cargo) {
        Err(_) if watch.saw_kill() => Err(memory::exhausted("the build", budget, budget.jobs_for(cost))),
        built => built,
    }
}

fn cargo_within(repository: &Path, budget: Budget, cost: Cost) -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(repository);
    let jobs = budget.jobs_for(cost);
    if jobs < budget.jobs {
        cargo.env(memory::JOBS, jobs.to_string());
    } else if std::env::var_os("MALLOC_CONF").is_none() {
        // For rustc's allocator, which is faster on huge pages, and takes more memory.
        cargo.env("MALLOC_CONF", "thp:always,metadata_thp:always");
    }
    remove_own_package(&mut cargo);
    cargo
}

/// Removes the variables of the `cargo run` that started us. Build scripts watch them, so any cargo that got them would compile much again.
pub fn remove_own_package(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy();
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") || name == "CARGO_PRIMARY_PACKAGE" {
            command.env_remove(&*name);
        }
    }
}

/// Installs or names what a build needs, and writes `.cargo/local.toml`, which `.cargo/config.toml` includes: so that plain
/// cargo and an editor link the same RocksDB and compile nothing a second time.
pub fn prepare_build(repository: &Path) -> Result<()> {
    let note = needs::ensure(&prerequisites::BUILD.iter().collect::<Vec<_>>(), &|text| eprintln!("  … {text}"))?;
    if let Some(note) = note {
        eprintln!("  ✓ {note}");
    }
    // A library that the environment names comes before this one.
    if std::env::var_os(LIBRARY).is_some() {
        return Ok(());
    }
    let Some(library) = rocksdb::library(repository, std::env::consts::ARCH)? else { return Ok(()) };
    let (path, settings) = (repository.join(LOCAL), local_settings(&library));
    if fs::read_to_string(&path).unwrap_or_default() != settings {
        fs::write(&path, settings).map_err(|error| Error(format!("{}: {error}", path.display())))?;
    }
    Ok(())
}

fn local_settings(library: &Path) -> String {
    format!(
        "# Written by `cargo balsa`: RocksDB as it was compiled for this machine.\n[env]\n{LIBRARY} = {:?}\nROCKSDB_STATIC = \"1\"\n",
        library.display().to_string()
    )
}

/// Whether an earlier [`prepare_build`] chose `library`, and not the user.
pub fn has_chosen(repository: &Path, library: &Path) -> bool {
    fs::read_to_string(repository.join(LOCAL)).is_ok_and(|settings| settings == local_settings(library))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_of_an_earlier_build_is_not_taken_for_the_users() {
        let repository = std::env::temp_dir().join(format!("balsa-start-{}", std::process::id()));
        fs::create_dir_all(repository.join(".cargo")).expect("a folder");
        fs::write(repository.join(LOCAL), local_settings(Path::new("/old"))).expect("a file");
        let chosen = ["/old", "/usr/lib"].map(|library| has_chosen(&repository, Path::new(library)));
        fs::remove_dir_all(&repository).expect("removed");
        assert_eq!(chosen, [true, false]);
    }
}
