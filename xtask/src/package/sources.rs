//! The files that a program was compiled from, with their checksums. `deploy/unpack.sh` takes a package only for a clone that has them all.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use balsa_cluster::support::files;
use sha2::{Digest as _, Sha256};

use crate::build::{self, Profile};

/// The list's name in the tarball.
pub const FILE: &str = "SOURCES";
/// What decides about a program besides its sources and manifests.
const SETTINGS: [&str; 2] = ["Cargo.lock", ".cargo/config.toml"];

/// The list as `sha256sum` writes it; `None` if the sources keep changing.
pub fn of_program(root: &Path, program: &Path, profile: Profile) -> Result<Option<String>> {
    let before = list(root, program)?;
    // A file may have been edited since the compiler read it. If not, this does nothing.
    build::program(profile)?;
    Ok(Some(list(root, program)?).filter(|after| *after == before))
}

/// The paths after the colon of a rule of make, as cargo writes one beside each program.
fn prerequisites(rule: &str) -> Vec<PathBuf> {
    let paths = rule.split_once(": ").map_or("", |(_, paths)| paths).trim_end().replace("\\ ", "\0");
    paths.split(' ').filter(|path| !path.is_empty()).map(|path| path.replace('\0', " ").into()).collect()
}

fn list(root: &Path, program: &Path) -> Result<String> {
    let root = files::resolve(root);
    let rule = program.with_extension("d");
    let mut pending = prerequisites(&fs::read_to_string(&rule).with_context(|| rule.display().to_string())?);
    pending.extend(SETTINGS.map(|name| root.join(name)));
    // Build scripts write below the program's folder.
    let generated = files::resolve(program.parent().unwrap_or(program));
    let mut sources = BTreeSet::new();
    while let Some(path) = pending.pop().map(|path| files::resolve(&path)) {
        // Git's files give only the commit in `--version`, and a build context leaves them out.
        if !path.starts_with(&root) || path.starts_with(&generated) || path.starts_with(root.join(".git")) {
            continue;
        }
        if path.is_dir() {
            pending.extend(files::names(&path)?.into_iter().map(|name| path.join(name)));
        } else {
            let manifests =
                path.ancestors().take_while(|folder| folder.starts_with(&root)).map(|folder| folder.join("Cargo.toml"));
            sources.extend(manifests.filter(|manifest| manifest.is_file()));
            sources.insert(path);
        }
    }
    let line = |path: &PathBuf| {
        let content = fs::read(path).with_context(|| path.display().to_string())?;
        Ok(format!("{}  {}\n", hex::encode(Sha256::digest(content)), path.strip_prefix(&root)?.display()))
    };
    sources.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use balsa_cluster::docker::images::architecture;
    use balsa_cluster::support::archive::{Builder, gzip};

    use super::*;

    fn write(root: &Path, name: &str, content: &[u8]) -> Result<()> {
        let path = root.join(name);
        fs::create_dir_all(path.parent().unwrap_or(root))?;
        Ok(fs::write(path, content)?)
    }

    /// Whether the Dockerfile's script runs the program of a package with this list, and what it says.
    fn unpack(root: &Path, sources: Option<&str>) -> Result<(bool, String)> {
        let mut tarball = Builder::default();
        tarball.file("p/balsa", b"#!/bin/sh\ntouch \"$2/parts/pause\"\n", 0o755)?;
        sources.map(|list| tarball.file(&format!("p/{FILE}"), list.as_bytes(), 0o644)).transpose()?;
        write(root, &format!("target/package/balsa-1-linux-{}.tar.gz", architecture()), &gzip(&tarball.finish()?)?)?;
        let unpacked = tempfile::tempdir()?;
        let mut script = Command::new("sh");
        script.arg(balsa_cluster::state::select::repository()?.join("deploy/unpack.sh")).arg(unpacked.path()).current_dir(root);
        let said = balsa_host::run::output(&mut script)?;
        Ok((unpacked.path().join("parts/pause").exists(), said))
    }

    #[test]
    fn a_package_is_taken_until_a_file_that_it_was_built_from_changes() -> Result<()> {
        let temporary = tempfile::tempdir()?;
        let root = &temporary.path().join("my clone");
        let sources = ["a/src/main.rs", "a/Cargo.toml", "Cargo.toml", "proto/one.proto", "Cargo.lock", ".cargo/config.toml"];
        let others = ["README.md", ".git/HEAD", "target/debug/build/out.rs"];
        sources.iter().chain(&others).try_for_each(|name| write(root, name, b"old"))?;
        let escaped = root.display().to_string().replace(' ', "\\ ");
        let rule = "R/target/debug/balsa: R/b/../a/src/main.rs R/proto R/a/../.git/HEAD R/target/debug/build/out.rs\n"
            .replace('R', &escaped);
        write(root, "target/debug/balsa.d", rule.as_bytes())?;
        let list = list(root, &root.join("target/debug/balsa"))?;

        others.iter().try_for_each(|name| write(root, name, b"new"))?;
        assert!(unpack(root, Some(&list))?.0);
        assert!(!unpack(root, None)?.0, "a package of an earlier release has no list");
        for name in sources {
            write(root, name, b"new")?;
            let (is_taken, said) = unpack(root, Some(&list))?;
            assert!(!is_taken && said.contains(name), "{name}: {said}");
            write(root, name, b"old")?;
        }
        Ok(())
    }
}
