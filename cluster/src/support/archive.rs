//! Reproducible tar archives, for image layers and packages.

use std::io::Write as _;

use anyhow::Result;

/// An archive in memory. Owners and times are fixed.
pub struct Builder(tar::Builder<Vec<u8>>);

impl Default for Builder {
    fn default() -> Self {
        Self(tar::Builder::new(Vec::new()))
    }
}

impl Builder {
    pub(crate) fn header(kind: tar::EntryType, mode: u32, size: u64) -> tar::Header {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_size(size);
        header.set_uid(0);
        header.set_gid(0);
        // A fixed time keeps the digest the same for the same content.
        header.set_mtime(0);
        header
    }

    /// A file with this content.
    pub fn file(&mut self, path: &str, content: &[u8], mode: u32) -> Result<()> {
        // Room for the small entries that follow too, so that a large file is not moved as the archive grows.
        self.0.get_mut().reserve(content.len() + (1 << 20));
        let mut header = Self::header(tar::EntryType::Regular, mode, content.len() as u64);
        Ok(self.0.append_data(&mut header, path.trim_start_matches('/'), content)?)
    }

    /// An empty folder.
    pub fn folder(&mut self, path: &str, mode: u32) -> Result<()> {
        let mut header = Self::header(tar::EntryType::Directory, mode, 0);
        Ok(self.0.append_data(&mut header, format!("{}/", path.trim_matches('/')), std::io::empty())?)
    }

    /// A symbolic link.
    pub fn link(&mut self, path: &str, target: &str) -> Result<()> {
        let mut header = Self::header(tar::EntryType::Symlink, 0o777, 0);
        Ok(self.0.append_link(&mut header, path.trim_start_matches('/'), target)?)
    }

    /// The archive.
    pub fn finish(self) -> Result<Vec<u8>> {
        Ok(self.0.into_inner()?)
    }
}

/// Packs with gzip.
pub fn gzip(content: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    encoder.write_all(content)?;
    Ok(encoder.finish()?)
}
