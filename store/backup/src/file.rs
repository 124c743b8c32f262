//! A backup's file: the tar file that a Snapshot stream carries, and its SHA-256 as the last 32 bytes.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use digest_io::IoWrapper;
use sha2::{Digest as _, Sha256};

use crate::scratch::{self, Scratch};

/// Bytes of the hash at the end.
pub const HASH: u64 = 32;
/// Bytes of a block of the tar file.
pub const BLOCK: u64 = 512;

/// Whether a file of this size can be a whole backup; etcd's tools judge by the same rule.
pub fn has_hash(size: u64) -> bool {
    size > HASH && size % BLOCK == HASH
}

/// Checks the hash.
pub fn check(path: &Path) -> anyhow::Result<()> {
    let mut file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
    let size = file.metadata()?.len();
    ensure!(has_hash(size), "{} is not a whole backup: it does not end with a hash", path.display());
    let mut hasher = IoWrapper(Sha256::new());
    io::copy(&mut (&mut file).take(size - HASH), &mut hasher)?;
    let mut expected = [0; HASH as usize];
    file.read_exact(&mut expected)?;
    ensure!(hasher.0.finalize()[..] == expected[..], "{} is damaged: hash mismatch", path.display());
    Ok(())
}

/// A backup that is being written. Only its owner can read it, because it holds all Secrets.
pub struct Unfinished {
    file: File,
    target: PathBuf,
    scratch: Scratch,
}

impl Unfinished {
    const NAME: &str = "backup";

    pub fn create(target: &Path) -> anyhow::Result<Self> {
        let scratch = Scratch::beside(target)?;
        let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(scratch.join(Self::NAME))?;
        Ok(Self { file, target: target.to_owned(), scratch })
    }

    pub fn append(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        self.file.write_all(bytes).with_context(|| format!("cannot write {}", self.target.display()))
    }

    /// Lets `write` write the tar file, and adds its hash.
    pub fn pack(&mut self, write: impl FnOnce(&File) -> io::Result<()>) -> anyhow::Result<()> {
        write(&self.file).with_context(|| format!("cannot write {}", self.target.display()))?;
        self.file.rewind()?;
        let mut hasher = IoWrapper(Sha256::new());
        io::copy(&mut self.file, &mut hasher)?;
        self.append(&hasher.0.finalize())
    }

    /// Checks the hash, and gives the file its name.
    pub fn finish(self) -> anyhow::Result<()> {
        let part = self.scratch.join(Self::NAME);
        self.file.sync_all()?;
        check(&part)?;
        std::fs::rename(&part, &self.target).with_context(|| format!("cannot write {}", self.target.display()))?;
        Ok(File::open(scratch::parent(&self.target))?.sync_all()?)
    }
}
