//! `package`: what people install Balsa from.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};
use balsa_cluster::archive::{Builder, gzip, hex};
use balsa_cluster::images::{SERVICES, architecture};
use balsa_cluster::tools::{Tools, carrying};
use balsa_cluster::{command, select};
use clap::Args;
use sha2::{Digest as _, Sha256};

use crate::build::Profile;
use crate::{notices, program};

/// Version of this program.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The Debian package. Debian and Ubuntu have a `balsa`, a mail client, which apt would take for a newer version.
const PACKAGE: &str = "balsa-k8s";

/// Flags of `package`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Build profile of the packaged program.
    #[arg(long, value_enum, default_value_t = Profile::Dist)]
    profile: Profile,
}

/// Packs the program with all that it needs.
pub fn package(options: &Options) -> Result<()> {
    let root = select::repository()?;
    let folder = root.join("target/package");
    fs::create_dir_all(&folder).with_context(|| format!("{}", folder.display()))?;
    let tools = Tools::of_machine(&|text| eprintln!("  … {text}"))?;
    let built = program::path()?;
    let program = carrying(fs::read(&built).with_context(|| format!("{}", built.display()))?, &tools)?;
    let documents = documents(&root, &tools)?;
    let name = format!("balsa-{VERSION}-linux-{}", architecture());
    let debian = format!("{PACKAGE}_{VERSION}_{}.deb", architecture());
    let files = [(format!("{name}.tar.gz"), gzip(&tarball(&name, &program, &documents)?)?), (debian, deb(&program, &documents)?)];
    let mut sums = String::new();
    for (name, content) in &files {
        write(&folder, name, content)?;
        sums.push_str(&format!("{}  {name}\n", hex(&Sha256::digest(content))));
        println!("{} {:.1} MB", folder.join(name).display(), content.len() as f64 / 1e6);
    }
    write(&folder, "SHA256SUMS", sums.as_bytes())?;
    if options.profile == Profile::Dev {
        eprintln!("unoptimised build: run `{} package` without --profile", command());
    }
    Ok(())
}

fn write(folder: &Path, name: &str, content: &[u8]) -> Result<()> {
    let path = folder.join(name);
    fs::write(&path, content).with_context(|| format!("{}", path.display()))
}

/// File names and texts.
type Documents = Vec<(String, Vec<u8>)>;

fn documents(root: &Path, tools: &Tools) -> Result<Documents> {
    let read = |name: &str| fs::read(root.join(name)).with_context(|| name.to_owned());
    let mut all = vec![("README.md".to_owned(), read("README.md")?), ("INSTALL.md".to_owned(), read("docs/INSTALL.md")?)];
    all.push(("LICENSE".to_owned(), read("LICENSE")?));
    all.push(("third-party/rust-crates".to_owned(), notices::rust_crates()?.into_bytes()));
    all.extend(tools.notices().map(|(package, text)| (format!("third-party/{package}"), text.to_vec())));
    Ok(all)
}

fn tarball(name: &str, program: &[u8], documents: &Documents) -> Result<Vec<u8>> {
    let mut archive = Builder::default();
    archive.file(&format!("{name}/balsa"), program, 0o755)?;
    for (document, text) in documents {
        archive.file(&format!("{name}/{document}"), text, 0o644)?;
    }
    archive.finish()
}

/// A package for Debian and Ubuntu, as deb(5) has it.
fn deb(program: &[u8], documents: &Documents) -> Result<Vec<u8>> {
    let mut data = Builder::default();
    let docs = format!("usr/share/doc/{PACKAGE}");
    for folder in ["usr", "usr/bin", "usr/share", "usr/share/doc", &docs, &format!("{docs}/third-party")] {
        data.folder(folder, 0o755)?;
    }
    data.file("usr/bin/balsa", program, 0o755)?;
    for service in SERVICES {
        data.link(&format!("usr/bin/balsa-{service}"), "balsa")?;
    }
    for (name, text) in documents {
        data.file(&format!("{docs}/{name}"), text, 0o644)?;
    }
    let kibibytes = program.len() / 1024;
    let control = format!(
        "Package: {PACKAGE}\nVersion: {VERSION}\nArchitecture: {}\nMaintainer: The Balsa authors\nInstalled-Size: {kibibytes}\n\
         Conflicts: balsa\nRecommends: docker.io | docker-ce | moby-engine\nSection: admin\nPriority: optional\n\
         Description: light Kubernetes on a Raft\n \
         Brings up a multi-node cluster on this machine: store, API server, scheduler,\n \
         controllers and node agents in one program, pods as containers of the Docker Engine.\n",
        architecture()
    );
    let mut scripts = Builder::default();
    scripts.file("control", control.as_bytes(), 0o644)?;
    let mut out = b"!<arch>\n".to_vec();
    let members = [
        ("debian-binary", b"2.0\n".to_vec()),
        ("control.tar.gz", gzip(&scripts.finish()?)?),
        ("data.tar.gz", gzip(&data.finish()?)?),
    ];
    for (name, content) in members {
        out.extend(format!("{name:<16}{:<12}{:<6}{:<6}{:<8}{:<10}`\n", 0, 0, 0, 100_644, content.len()).bytes());
        out.extend(&content);
        // Members begin at even positions.
        if content.len() % 2 == 1 {
            out.push(b'\n');
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_debian_package_has_its_three_members_in_order() {
        let package = deb(b"program", &vec![("README.md".to_owned(), b"text".to_vec())]).expect("a package");
        let mut at = 8;
        let mut names = Vec::new();
        while at < package.len() {
            let header = std::str::from_utf8(&package[at..at + 60]).expect("text");
            assert!(header.ends_with("`\n"), "{header:?}");
            names.push(header[..16].trim().to_owned());
            let size: usize = header[48..58].trim().parse().expect("a size");
            at += 60 + size.next_multiple_of(2);
        }
        assert_eq!(names, ["debian-binary", "control.tar.gz", "data.tar.gz"]);
    }
}
