//! Unpacking and opening a backup's file.

use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom};
use std::path::Path;

use anyhow::{Context as _, ensure};
pub use balsa_store_backup::file::check;
use balsa_store_backup::file::{BLOCK, HASH};

use super::scratch::Scratch;
use crate::disk::format;
use crate::disk::state::{self, State};

/// Refuses a backup of a later format, before anything is unpacked.
fn check_format(file: &File, path: &Path) -> anyhow::Result<()> {
    for entry in tar::Archive::new(file).entries_with_seek().context("not a backup file")?.raw(true) {
        let entry = entry.context("a damaged backup")?;
        if entry.path()? == Path::new(format::FILE) {
            format::check_text(&io::read_to_string(entry.take(BLOCK)).context("a damaged backup")?, path)?;
        }
    }
    Ok(())
}

/// Unpacks the files into `dir`, each synced.
pub fn unpack(path: &Path, dir: &Path) -> anyhow::Result<()> {
    let mut file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
    let size = file.metadata()?.len();
    check_format(&file, path)?;
    file.seek(SeekFrom::Start(0))?;
    crate::disk::make_dir(dir).with_context(|| format!("cannot make {}", dir.display()))?;
    let mut archive = tar::Archive::new(file.take(size.saturating_sub(HASH)));
    // Raw: extension headers, which would be read into memory whole, are refused like links.
    for entry in archive.entries().context("not a backup file")?.raw(true) {
        let mut entry = entry.context("a damaged backup")?;
        let name = entry.path()?.display().to_string();
        let plain = name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'));
        ensure!(plain && !name.starts_with('.') && !name.is_empty(), "the backup holds an unusable file name: {name:?}");
        ensure!(entry.header().entry_type().is_file(), "backup entry is not a regular file: {name}");
        let mut to = File::create_new(dir.join(&name)).with_context(|| format!("cannot write {name}"))?;
        io::copy(&mut entry, &mut to)?;
        to.sync_all()?;
    }
    // Without this file RocksDB would start an empty database.
    ensure!(dir.join("CURRENT").exists(), "{} holds no database of a store", path.display());
    Ok(crate::disk::sync_dir(dir)?)
}

/// What a tool reads: a backup (unpacked for as long as this lives), or a data directory.
pub struct Source {
    /// The state in it.
    pub state: State,
    /// Whether there is a log beside it.
    pub has_log: bool,
    _unpacked: Option<Scratch>,
}

impl Source {
    /// Opens a backup or a data directory. A backup is unpacked beside itself.
    pub fn open(path: &Path) -> anyhow::Result<Self> {
        let kind = std::fs::metadata(path).with_context(|| format!("cannot read {}", path.display()))?;
        if kind.is_dir() {
            format::check(path)?;
            ensure!(path.join("STATE").exists(), "{} is no data directory of a store", path.display());
            let state = State::open(path).context("is the member still running?")?;
            return Ok(Self { state, has_log: true, _unpacked: None });
        }
        Self::of_backup(path)
    }

    /// Opens a backup.
    pub fn of_backup(path: &Path) -> anyhow::Result<Self> {
        check(path)?;
        let unpacked = Scratch::beside(path)?;
        let root = unpacked.join("unpacked");
        unpack(path, &root.join(state::FIRST))?;
        Ok(Self { state: State::open(&root)?, has_log: false, _unpacked: Some(unpacked) })
    }
}

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256};

    use super::*;

    #[test]
    fn a_flipped_bit_or_a_missing_end_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("copy")).unwrap();
        std::fs::write(dir.path().join("copy/CURRENT"), b"content").unwrap();
        let mut whole = crate::grpc::snapshot::write(&dir.path().join("copy"), Vec::new()).unwrap();
        whole.extend_from_slice(&Sha256::digest(&whole));
        let path = dir.path().join("backup");
        let judge = |content: &[u8]| {
            std::fs::write(&path, content).unwrap();
            check(&path)
        };
        judge(&whole).unwrap();
        unpack(&path, &dir.path().join("out")).unwrap();
        assert_eq!(std::fs::read(dir.path().join("out/CURRENT")).unwrap(), b"content");
        let mut flipped = whole.clone();
        flipped[600] ^= 1;
        assert!(judge(&flipped).unwrap_err().to_string().contains("damaged"));
        assert!(judge(&whole[..whole.len() - 1]).is_err());
        assert!(judge(b"").is_err());
    }
}
