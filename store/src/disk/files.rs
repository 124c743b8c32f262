//! The few things done to directories and files beside the databases, on the real disk or on that of a simulated process.

use std::fs;
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};

use balsa_process::simulation;

use crate::simulated::with_files;

fn is_simulated() -> bool {
    simulation::current().is_some()
}

/// Makes a directory and those above it, durably: what is synced in a directory is lost with its name.
pub fn make_dir(path: &Path) -> io::Result<()> {
    if is_simulated() || path.is_dir() {
        return Ok(());
    }
    let parent = path.parent().map(|parent| if parent.as_os_str().is_empty() { Path::new(".") } else { parent });
    parent.map_or(Ok(()), make_dir)?;
    // For its owner alone, as etcd makes its data directory.
    match std::os::unix::fs::DirBuilderExt::mode(&mut fs::DirBuilder::new(), 0o700).create(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => parent.map_or(Ok(()), sync_dir),
    }
}

/// Whether something is there.
pub fn exists(path: &Path) -> bool {
    with_files(|files| files.exists(path)).unwrap_or_else(|| path.exists())
}

/// Removes a directory and all in it.
pub fn remove_dir(path: &Path) -> io::Result<()> {
    with_files(|files| files.remove_dir(path)).map_or_else(|| fs::remove_dir_all(path), Ok)
}

/// Gives a directory another name; durable with [`sync_dir`].
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    with_files(|files| files.rename_dir(from, to)).unwrap_or_else(|| fs::rename(from, to))
}

/// The names in a directory.
pub fn list(path: &Path) -> io::Result<Vec<String>> {
    if let Some(names) = with_files(|files| files.list(path)) {
        return Ok(names);
    }
    fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// Bytes of the files in a directory that have no other hard link. A simulated snapshot counts as linked.
pub fn unshared_bytes(path: &Path) -> io::Result<u64> {
    if is_simulated() {
        return Ok(0);
    }
    let files = fs::read_dir(path)?.flatten().filter_map(|entry| entry.metadata().ok());
    Ok(files.filter(|file| std::os::unix::fs::MetadataExt::nlink(file) == 1).map(|file| file.len()).sum())
}

/// Opens a file for reading.
pub fn open(path: &Path) -> io::Result<Box<dyn Read + Send>> {
    match with_files(|files| files.read(path)) {
        Some(content) => Ok(Box::new(io::Cursor::new(content?))),
        None => Ok(Box::new(fs::File::open(path)?)),
    }
}

/// A small file's text.
pub fn read(path: &Path) -> io::Result<String> {
    io::read_to_string(open(path)?)
}

/// A small file's content.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    with_files(|files| files.read(path)).unwrap_or_else(|| fs::read(path))
}

/// Makes renames, creations and removals in a directory durable.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    if is_simulated() {
        return Ok(());
    }
    fs::File::open(path)?.sync_all()
}

/// Replaces a small file so that a crash leaves the old or the new content, never a mixture.
pub fn replace_file(path: &Path, content: &[u8]) -> io::Result<()> {
    if with_files(|files| files.write(path, content.to_vec())).is_some() {
        return Ok(());
    }
    let fresh = path.with_extension("new");
    let mut file = NewFile::create(&fresh)?;
    file.append(content)?;
    file.finish()?;
    fs::rename(&fresh, path)?;
    path.parent().map_or(Ok(()), sync_dir)
}

/// A file that is being written.
pub enum NewFile {
    Real(fs::File),
    Simulated(PathBuf, Vec<u8>),
}

impl NewFile {
    pub fn create(path: &Path) -> io::Result<Self> {
        if is_simulated() { Ok(Self::Simulated(path.to_owned(), Vec::new())) } else { fs::File::create(path).map(Self::Real) }
    }

    pub fn append(&mut self, data: &[u8]) -> io::Result<()> {
        match self {
            Self::Real(file) => file.write_all(data),
            Self::Simulated(_, content) => content.write_all(data),
        }
    }

    /// Syncs and closes it.
    pub fn finish(self) -> io::Result<()> {
        match self {
            Self::Real(file) => file.sync_all(),
            Self::Simulated(path, content) => replace_file(&path, &content),
        }
    }
}
