//! `cargo balsa VERB …`: builds the `balsa` program of this checkout and runs it. For a developer verb, it runs `xtask`.

#![forbid(unsafe_code)]

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

use balsa_host::run::{self, Error, Result};
use balsa_host::{developer_verb, repository};
use balsa_start::memory::{self, Budget};
use balsa_start::{LIBRARY, build, cargo, has_chosen, prepare_build};

/// The value of `--NAME VALUE` or `--NAME=VALUE`.
fn option<'a>(words: &'a [String], name: &str) -> Option<&'a str> {
    words.iter().enumerate().find_map(|(index, word)| {
        let rest = word.strip_prefix(name)?;
        if rest.is_empty() { words.get(index + 1).map(String::as_str) } else { rest.strip_prefix('=') }
    })
}

/// The profile to build. `package` needs `dist` for the package, but not for its help.
fn profile(words: &[String]) -> &str {
    if words.iter().any(|word| word == "--help" || word == "-h") {
        return "dev";
    }
    let is_package = words.first().is_some_and(|verb| verb == "package");
    option(words, "--profile").unwrap_or(if is_package { "dist" } else { "dev" })
}

/// The crate that `test -p CRATE` names, with or without the prefix of our packages, and the remaining words.
fn one_crate(words: &[String]) -> Option<(String, Vec<&String>)> {
    let [verb, rest @ ..] = words else { return None };
    let at = rest.iter().position(|word| word == "-p" || word == "--package").filter(|_| verb == "test")?;
    let name = rest.get(at + 1)?;
    let package = match name.as_str() {
        "cli" => "balsa".to_owned(),
        name if name.starts_with("balsa") => name.to_owned(),
        name => format!("balsa-{name}"),
    };
    let others = rest.iter().enumerate().filter(|(index, _)| ![at, at + 1].contains(index));
    Some((package, others.map(|(_, word)| word).collect()))
}

fn own_path() -> Result<std::path::PathBuf> {
    std::env::current_exe().map_err(|error| Error(format!("this program's own path: {error}")))
}

/// Where cargo puts programs of a profile: this one lies beside them, but for the profile's folder.
fn program(profile: &str, name: &str) -> Result<std::path::PathBuf> {
    let own = own_path()?;
    let folder = own.parent().and_then(Path::parent).unwrap_or_else(|| Path::new("/"));
    Ok(folder.join(if profile == "dev" { "debug" } else { profile }).join(name))
}

fn start(arguments: Vec<OsString>) -> Result<()> {
    let words: Vec<String> = arguments.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let root = repository().ok_or_else(|| Error("the current folder is not inside a checkout of Balsa".to_owned()))?;
    // `cargo run` passes on the library of the last build, which may since be outdated or deleted.
    if std::env::var_os(LIBRARY).is_some_and(|library| has_chosen(&root, library.as_ref())) {
        let error = Command::new(own_path()?).args(arguments).env_remove(LIBRARY).exec();
        return Err(Error(format!("cannot start again: {error}")));
    }
    let profile = profile(&words);
    // Later builds need less, and a cluster may have taken the memory by then.
    if !program(profile, "balsa")?.exists() && std::env::var(memory::JOBS).as_deref() != Ok("1") {
        memory::check_first_build(Budget::now())?;
    }
    let budget = Budget::now();
    if words.first().is_some_and(|verb| verb == "up" || verb == "test")
        && budget.jobs_for(memory::RUST_AND_BUSYBOX) == budget.jobs
    {
        balsa_host::busybox::start_in_background();
    }
    prepare_build(&root)?;
    if let Some((package, rest)) = one_crate(&words) {
        return run::inherit(cargo(&root).args(["test", "--package", &package]).args(rest));
    }
    let name = if developer_verb(&arguments).is_some() { "balsa-xtask" } else { "balsa" };
    build(&root, profile, &["balsa", name])?;
    let mut balsa = Command::new(program(profile, name)?);
    balsa_start::remove_own_package(&mut balsa);
    // Only returns where it could not be started.
    let error = balsa.args(arguments).env("BALSA_COMMAND", "cargo balsa").exec();
    Err(Error(format!("cannot run {}: {error}", balsa.get_program().to_string_lossy())))
}

fn main() -> ExitCode {
    match start(std::env::args_os().skip(1).collect()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cargo balsa: {error}");
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn a_profile_is_read_in_both_spellings() {
        assert_eq!(option(&words("up --profile release"), "--profile"), Some("release"));
        assert_eq!(option(&words("up --profile=dist --nodes 1"), "--profile"), Some("dist"));
        assert_eq!(option(&words("up --nodes 1"), "--profile"), None);
    }

    #[test]
    fn help_needs_no_optimised_build() {
        assert_eq!(profile(&words("package")), "dist");
        assert_eq!(profile(&words("package --help")), "dev");
        assert_eq!(profile(&words("bench --profile release -h")), "dev");
    }

    #[test]
    fn tests_of_one_crate_are_left_to_cargo() {
        let line = words("test -p nodeagent some_test -- --nocapture");
        let (package, rest) = one_crate(&line).expect("a crate");
        assert_eq!((package.as_str(), rest.len()), ("balsa-nodeagent", 3));
        assert!(one_crate(&words("test e2e")).is_none());
        assert!(one_crate(&words("up -p x")).is_none());
    }
}
