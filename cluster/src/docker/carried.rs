//! The Linux program that the package of a command without services carries, for the images.
//!
//! It is a tar file beside the command. Its description comes first, so that most commands read no more of it.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};

use crate::support::archive::Builder;
use crate::support::files;

/// The file's name.
pub const FILE: &str = "balsa-linux.tar";
/// Its entry with the program, and the tools that are embedded in it.
pub const PROGRAM: &str = "balsa";
/// Its entry with the program of pause containers.
pub const PAUSE: &str = "pause";
const ABOUT: &str = "about.json";

/// A command without services sets this to its version when it starts. Others make the images from themselves.
pub static REQUIRED_VERSION: OnceLock<&str> = OnceLock::new();

#[derive(Debug, Serialize, Deserialize)]
pub struct About {
    /// As `--version` has it, with the commit.
    pub version: String,
    /// In the words of images.
    pub architecture: String,
    /// Differs between builds of one version.
    pub build: String,
}

#[derive(Debug)]
pub struct Carried {
    path: PathBuf,
    pub about: About,
}

/// The file's content.
pub fn pack(about: &About, program: &[u8], pause: &[u8]) -> Result<Vec<u8>> {
    let mut archive = Builder::default();
    archive.file(ABOUT, &serde_json::to_vec(about)?, 0o644)?;
    archive.file(PAUSE, pause, 0o755)?;
    archive.file(PROGRAM, program, 0o755)?;
    archive.finish()
}

fn read_entry(path: &Path, name: &str) -> Result<Vec<u8>> {
    let mut archive = tar::Archive::new(File::open(path)?);
    let mut entries = archive.entries_with_seek()?.map_while(Result::ok);
    let mut entry = entries.find(|entry| *entry.path_bytes() == *name.as_bytes()).with_context(|| format!("it has no {name}"))?;
    let mut content = Vec::new();
    entry.read_to_end(&mut content)?;
    ensure!(content.len() as u64 == entry.size(), "it ends early");
    Ok(content)
}

fn unreadable(path: &Path) -> String {
    format!("cannot read {}; install the package again", path.display())
}

impl Carried {
    /// The one beside `command`, which may be a link, as Homebrew makes one.
    pub fn beside(command: &Path, version: &str, architecture: &str) -> Result<Self> {
        let path = files::resolve(command).with_file_name(FILE);
        let shown = path.display();
        ensure!(
            path.exists(),
            "{shown} is missing, which has the Linux program for the images: keep the package's files together, and put a link to \
             `balsa` on your PATH"
        );
        let about = read_entry(&path, ABOUT).and_then(|text| Ok(serde_json::from_slice::<About>(&text)?));
        let about = about.with_context(|| unreadable(&path))?;
        ensure!(
            about.version == version && about.architecture == architecture,
            "{shown} has Balsa {} for {}, and this command is {version} for {architecture}: install both from one package",
            about.version,
            about.architecture
        );
        Ok(Self { path, about })
    }

    /// The content of [`PROGRAM`] or [`PAUSE`].
    pub fn read(&self, name: &str) -> Result<Vec<u8>> {
        read_entry(&self.path, name).with_context(|| unreadable(&self.path))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Lays a package out, and returns a link to its command from another folder.
    fn install(folder: &Path) -> Result<PathBuf> {
        let about = About { version: "1 (abc)".to_owned(), architecture: "arm64".to_owned(), build: "b".to_owned() };
        fs::write(folder.join(FILE), pack(&about, &[7; 5000], b"pause")?)?;
        fs::write(folder.join("balsa"), "")?;
        fs::create_dir(folder.join("bin"))?;
        std::os::unix::fs::symlink("../balsa", folder.join("bin/balsa"))?;
        Ok(folder.join("bin/balsa"))
    }

    #[test]
    fn it_is_found_through_a_link() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let carried = Carried::beside(&install(folder.path())?, "1 (abc)", "arm64")?;
        assert_eq!(carried.read(PROGRAM)?, [7; 5000]);
        assert_eq!(carried.read(PAUSE)?, b"pause");
        Ok(())
    }

    #[test]
    fn a_foreign_damaged_or_missing_file_is_named() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let command = install(folder.path())?;
        let path = folder.path().join(FILE);
        let refused = |version: &str, architecture: &str, cause: &str| {
            let program = Carried::beside(&command, version, architecture).and_then(|carried| carried.read(PROGRAM));
            let message = format!("{:#}", program.expect_err(cause));
            assert!(message.contains(FILE) && message.contains(cause), "{message}");
        };
        refused("1 (def)", "arm64", "has Balsa 1 (abc) for arm64, and this command is 1 (def)");
        refused("1 (abc)", "amd64", "this command is 1 (abc) for amd64");
        File::options().write(true).open(&path)?.set_len(4000)?;
        refused("1 (abc)", "arm64", "ends early");
        fs::write(&path, "something else")?;
        refused("1 (abc)", "arm64", "install the package again");
        fs::remove_file(&path)?;
        refused("1 (abc)", "arm64", "is missing");
        Ok(())
    }
}
