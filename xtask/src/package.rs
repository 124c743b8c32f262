//! `package`: the tarball, the Debian package, and the Compose file of a release; or the package for macOS.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use balsa_cluster::docker::images::{SERVICES, architecture};
use balsa_cluster::docker::tools::{Tools, embed};
use balsa_cluster::state::select;
use balsa_cluster::support::archive::{Builder, gzip};
use balsa_cluster::{command, compose};
use balsa_host::run;
use clap::Args;
use sha2::{Digest as _, Sha256};

use crate::build::Profile;
use crate::{notices, program};

mod client;
mod sources;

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
    /// Also write a compose.yaml for this version's images in a repository such as ghcr.io/OWNER/balsa.
    #[arg(long, value_name = "REPOSITORY")]
    images: Option<String>,
    /// Write only the package of this command, built with --no-default-features for macOS on this processor, to target/package/client.
    #[arg(long, value_name = "FILE", conflicts_with = "images")]
    client: Option<PathBuf>,
}

/// Packs the program with all that it needs.
pub fn package(options: &Options) -> Result<()> {
    let compose_file = options.images.as_deref().map(compose::of_release).transpose().context("--images")?;
    let root = select::repository()?;
    let folder = root.join("target/package");
    let tools = Tools::of_machine(&|text| eprintln!("  … {text}"))?;
    let built = program::path()?;
    if let Some(command) = &options.client {
        let file = client::package(&root, command, &built, &tools).with_context(|| format!("--client {}", command.display()))?;
        return write_with_sums(&folder.join("client"), &[file], options.profile);
    }
    let sources = sources::of_program(&root, &built, options.profile)?;
    if sources.is_none() {
        eprintln!("the sources changed during the build, so `docker compose up` will not take this package");
    }
    let program = embed(fs::read(&built).with_context(|| format!("{}", built.display()))?, &tools)?;
    let documents = documents(&root, &tools, &[])?;
    let name = format!("balsa-{VERSION}-linux-{}", architecture());
    let debian = format!("{PACKAGE}_{VERSION}_{}.deb", architecture());
    let mut in_tarball = documents.clone();
    in_tarball.extend(sources.map(|list| (sources::FILE.to_owned(), list.into_bytes())));
    let mut files = vec![
        (format!("{name}.tar.gz"), gzip(&tarball(&name, &program, &in_tarball)?)?),
        (debian, deb(&program, &documents, completions(&built)?)?),
    ];
    files.extend(compose_file.map(|text| ("compose.yaml".to_owned(), text.into_bytes())));
    write_with_sums(&folder, &files, options.profile)
}

fn write_with_sums(folder: &Path, files: &[(String, Vec<u8>)], profile: Profile) -> Result<()> {
    fs::create_dir_all(folder).with_context(|| format!("{}", folder.display()))?;
    let mut sums = String::new();
    for (name, content) in files {
        write(folder, name, content)?;
        sums.push_str(&format!("{}  {name}\n", hex::encode(Sha256::digest(content))));
        println!("{} {:.1} MB", folder.join(name).display(), content.len() as f64 / 1e6);
    }
    write(folder, "SHA256SUMS", sums.as_bytes())?;
    if profile == Profile::Dev {
        eprintln!("unoptimised build: run `{} package` without --profile", command());
    }
    Ok(())
}

fn write(folder: &Path, name: &str, content: &[u8]) -> Result<()> {
    let path = folder.join(name);
    fs::write(&path, content).with_context(|| format!("{}", path.display()))
}

/// Paths and contents.
type Documents = Vec<(String, Vec<u8>)>;

/// Files and folders of the checkout that a package holds at the same paths, so that README's links and tour work there.
const DOCUMENTS: [&str; 8] =
    ["README.md", "CHANGELOG.md", "LICENSE", "ARCHITECTURE.md", "CONTRIBUTING.md", "SECURITY.md", "docs", "deploy/tour.yaml"];

/// Shells, and where Debian has their completion scripts.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/balsa"),
    ("zsh", "usr/share/zsh/vendor-completions/_balsa"),
    ("fish", "usr/share/fish/vendor_completions.d/balsa.fish"),
];

fn own_documents(root: &Path) -> Result<Documents> {
    let (mut pending, mut all) = (DOCUMENTS.map(str::to_owned).to_vec(), Documents::new());
    while let Some(name) = pending.pop() {
        if root.join(&name).is_dir() {
            for entry in fs::read_dir(root.join(&name))? {
                pending.push(format!("{name}/{}", entry?.file_name().to_string_lossy()));
            }
        } else {
            all.push((name.clone(), fs::read(root.join(&name)).context(name)?));
        }
    }
    all.sort();
    Ok(all)
}

/// `other_systems` are those of [`notices::rust_crates`].
fn documents(root: &Path, tools: &Tools, other_systems: &[&str]) -> Result<Documents> {
    let mut all = own_documents(root)?;
    all.push(("third-party/rust-crates".to_owned(), notices::rust_crates(other_systems)?.into_bytes()));
    all.extend(tools.notices().map(|(package, text)| (format!("third-party/{package}"), text.to_vec())));
    Ok(all)
}

fn completions(program: &Path) -> Result<Documents> {
    let script = |(shell, path): &(&str, &str)| {
        Ok(((*path).to_owned(), run::output(Command::new(program).args(["completion", shell]))?.into_bytes()))
    };
    COMPLETIONS.iter().map(script).collect()
}

fn tarball(name: &str, program: &[u8], documents: &Documents) -> Result<Vec<u8>> {
    let mut archive = Builder::default();
    archive.file(&format!("{name}/balsa"), program, 0o755)?;
    for (document, text) in documents {
        archive.file(&format!("{name}/{document}"), text, 0o644)?;
    }
    archive.link(&format!("{name}/INSTALL.md"), "docs/guides/INSTALL.md")?;
    archive.finish()
}

/// A package for Debian and Ubuntu, as deb(5) has it.
fn deb(program: &[u8], documents: &Documents, mut files: Documents) -> Result<Vec<u8>> {
    let mut data = Builder::default();
    let docs = format!("usr/share/doc/{PACKAGE}");
    files.extend(documents.iter().map(|(name, text)| (format!("{docs}/{name}"), text.clone())));
    let copyright = "Balsa: Apache-2.0, see LICENSE in this folder.\nThe libraries and programs in it: see third-party/.\n";
    files.push((format!("{docs}/copyright"), copyright.into()));
    // dpkg needs each folder before its content.
    let parents = files.iter().flat_map(|(path, _)| path.match_indices('/').map(|(end, _)| &path[..end]));
    for folder in parents.chain(["usr/bin"]).collect::<BTreeSet<_>>() {
        data.folder(folder, 0o755)?;
    }
    data.file("usr/bin/balsa", program, 0o755)?;
    for service in SERVICES {
        data.link(&format!("usr/bin/balsa-{service}"), "balsa")?;
    }
    for (path, content) in &files {
        data.file(path, content, 0o644)?;
    }
    data.link(&format!("{docs}/INSTALL.md"), "docs/guides/INSTALL.md")?;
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
    fn a_package_has_every_file_that_readme_links_to() -> Result<()> {
        let root = select::repository()?;
        let names: Vec<String> = own_documents(&root)?.into_iter().map(|(name, _)| name).collect();
        let readme = fs::read_to_string(root.join("README.md"))?;
        let targets = readme.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
        let local: Vec<&str> =
            targets.filter(|target| !target.is_empty() && !target.contains("://")).chain(["deploy/tour.yaml"]).collect();
        let missing: Vec<_> = local.iter().filter(|target| !names.iter().any(|name| name == *target)).collect();
        assert!(local.len() > 10 && missing.is_empty(), "{missing:?}");
        Ok(())
    }

    #[test]
    fn a_debian_package_has_its_three_members_in_order() {
        let package = deb(b"program", &vec![("README.md".to_owned(), b"text".to_vec())], Vec::new()).expect("a package");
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
