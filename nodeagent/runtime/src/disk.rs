//! Measures disk usage and free space.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::{Occupied, Space};

/// Capacity and free space of the file system of `path`.
pub fn space(path: &Path) -> io::Result<Space> {
    let stat = rustix::fs::statvfs(path)?;
    Ok(Space {
        capacity: stat.f_blocks.saturating_mul(stat.f_frsize),
        available: stat.f_bavail.saturating_mul(stat.f_frsize),
        inodes: stat.f_files,
        inodes_free: stat.f_ffree,
    })
}

/// Whether two paths are on one file system; true if either cannot be read.
pub fn same(a: &Path, b: &Path) -> bool {
    match (std::fs::metadata(a), std::fs::metadata(b)) {
        (Ok(a), Ok(b)) => a.dev() == b.dev(),
        _ => true,
    }
}

/// Disk usage of a directory tree, counting hard links once. Skips other mounts and files removed meanwhile. Blocking.
pub fn occupied(root: &Path) -> io::Result<Occupied> {
    let top = std::fs::symlink_metadata(root)?;
    let mut all = Occupied::default();
    let mut linked = BTreeSet::new();
    let mut folders: Vec<PathBuf> = vec![root.to_owned()];
    all.inodes += 1;
    all.bytes += top.blocks().saturating_mul(512);
    while let Some(folder) = folders.pop() {
        let Ok(entries) = std::fs::read_dir(&folder) else { continue };
        for entry in entries.flatten() {
            // Not through links: `metadata` of an entry does not follow them.
            let Ok(meta) = entry.metadata() else { continue };
            if meta.dev() != top.dev() || meta.nlink() > 1 && !meta.is_dir() && !linked.insert(meta.ino()) {
                continue;
            }
            all.inodes += 1;
            all.bytes = all.bytes.saturating_add(meta.blocks().saturating_mul(512));
            if meta.is_dir() {
                folders.push(entry.path());
            }
        }
    }
    Ok(all)
}

/// Disk usage of a log file and its rotations: the files that start with its name.
pub fn beside(file: &Path) -> Occupied {
    let name = file.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let entries = file.parent().and_then(|folder| std::fs::read_dir(folder).ok()).into_iter().flatten().flatten();
    let own = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(&name));
    own.filter_map(|entry| entry.metadata().ok()).fold(Occupied::default(), |all, meta| Occupied {
        bytes: all.bytes.saturating_add(meta.blocks().saturating_mul(512)),
        inodes: all.inodes + 1,
    })
}

/// Removes what is in a directory, and leaves the directory.
pub fn clear(folder: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?,
    };
    for entry in entries.flatten() {
        let gone = match entry.file_type()?.is_dir() {
            true => std::fs::remove_dir_all(entry.path()),
            false => std::fs::remove_file(entry.path()),
        };
        match gone {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_is_measured_and_cleared() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("v");
        std::fs::create_dir_all(root.join("a/b")).unwrap();
        std::fs::write(root.join("a/file"), vec![1; 100_000]).unwrap();
        std::fs::hard_link(root.join("a/file"), root.join("a/b/again")).unwrap();
        std::os::unix::fs::symlink("/", root.join("out")).unwrap();
        let found = occupied(&root).unwrap();
        assert_eq!(found.inodes, 5, "three directories, one file with two names, one link");
        assert!((100_000..200_000).contains(&found.bytes), "{found:?}");
        assert_eq!(beside(&root.join("a/fi")).inodes, 1);
        clear(&root).unwrap();
        assert_eq!(occupied(&root).unwrap().inodes, 1);
        clear(&dir.path().join("none")).unwrap();
        assert!(same(&root, dir.path()) && space(&root).unwrap().capacity > 0);
    }
}
