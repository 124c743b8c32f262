//! From a snapshot's folder to a file.

use std::collections::HashMap;
use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest as _, Sha256};
use tar::{Builder, EntryType, Header};

use super::{ATTRIBUTES, Allowed, CHECKSUM, allowed};
use crate::manifest::{BACKUP, MANIFEST, Manifest, STATE};
use crate::worker::attributes::Attributes;
use crate::worker::copy::Tick;

/// Hashes and compresses.
pub(super) struct Output<'a> {
    compressed: io::BufWriter<GzEncoder<&'a mut dyn Write>>,
    hash: Sha256,
    tick: Tick<'a>,
}

impl Write for Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.compressed.write_all(bytes)?;
        self.hash.update(bytes);
        (self.tick)(bytes.len() as u64).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.compressed.flush()
    }
}

pub(super) struct Writer<'a> {
    pub archive: Builder<Output<'a>>,
    /// The first name of each file that has several, by inode.
    links: HashMap<u64, PathBuf>,
}

pub(super) fn header(name: &str, size: usize) -> io::Result<Header> {
    let mut header = Header::new_gnu();
    header.set_path(name)?;
    header.set_size(size as u64);
    header.set_mode(0o600);
    header.set_cksum();
    Ok(header)
}

pub fn write(folder: &Path, manifest: &Manifest, to: &mut dyn Write, tick: Tick<'_>) -> Result<()> {
    let mut writer = Writer::begin(manifest, to, tick)?;
    writer.tree(folder, Path::new(BACKUP))?;
    writer.tree(folder, Path::new(STATE))?;
    writer.end()
}

impl<'a> Writer<'a> {
    pub fn begin(manifest: &Manifest, to: &'a mut dyn Write, tick: Tick<'a>) -> Result<Self> {
        let compressed = io::BufWriter::with_capacity(128 << 10, GzEncoder::new(to, Compression::fast()));
        let mut archive = Builder::new(Output { compressed, hash: Sha256::new(), tick });
        let text = serde_json::to_vec_pretty(manifest)?;
        archive.append(&header(MANIFEST, text.len())?, &text[..])?;
        Ok(Self { archive, links: HashMap::new() })
    }

    pub fn end(mut self) -> Result<()> {
        let header = header(CHECKSUM, 2 * Sha256::output_size())?;
        let hash = self.archive.get_ref().hash.clone().chain_update(header.as_bytes()).finalize();
        self.archive.append(&header, hex::encode(hash).as_bytes())?;
        let encoder = self.archive.into_inner()?.compressed.into_inner().map_err(io::IntoInnerError::into_error)?;
        Ok(encoder.finish()?.flush()?)
    }

    fn tree(&mut self, root: &Path, name: &Path) -> Result<()> {
        let path = root.join(name);
        let metadata = fs::symlink_metadata(&path).with_context(|| name.display().to_string())?;
        let kind = metadata.file_type();
        // Its files come from the API again, and its token would be valid in the source.
        let is_projected = || allowed(&name.join("..data")) == Allowed::Nothing && path.join("..data").is_symlink();
        let is_held = match allowed(name) {
            Allowed::Nothing => false,
            Allowed::Folder => kind.is_dir() && !is_projected(),
            Allowed::FileOrFolder => kind.is_dir() || kind.is_file(),
            Allowed::Anything => !kind.is_block_device() && !kind.is_char_device(),
        };
        if !is_held {
            return Ok(());
        }
        self.entry(&path, name, &metadata).with_context(|| name.display().to_string())?;
        if kind.is_dir() {
            for entry in fs::read_dir(&path)? {
                self.tree(root, &name.join(entry?.file_name()))?;
            }
        }
        Ok(())
    }

    fn entry(&mut self, path: &Path, name: &Path, metadata: &Metadata) -> io::Result<()> {
        let attributes = serde_json::to_vec(&Attributes::read(path, metadata)?)?;
        self.archive.append_pax_extensions([(ATTRIBUTES, &attributes[..])])?;
        let mut header = Header::new_gnu();
        header.set_metadata(metadata);
        header.set_size(0);
        if let Some(first) = self.links.get(&metadata.ino()) {
            header.set_entry_type(EntryType::Link);
            return self.archive.append_link(&mut header, name, first);
        }
        if !metadata.is_dir() && metadata.nlink() > 1 && allowed(name) == Allowed::Anything {
            self.links.insert(metadata.ino(), name.to_owned());
        }
        if metadata.is_file() {
            return self.archive.append_file(name, &mut File::open(path)?);
        }
        if metadata.is_symlink() {
            // As a long name whatever its length: the library would normalize a short one.
            let target = [fs::read_link(path)?.as_os_str().as_bytes(), b"\0"].concat();
            let mut long = self::header("@LongLink", target.len())?;
            long.set_entry_type(EntryType::GNULongLink);
            long.set_cksum();
            self.archive.append(&long, &target[..])?;
        }
        self.archive.append_data(&mut header, name, io::empty())
    }
}
