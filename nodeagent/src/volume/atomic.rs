//! Writes a set of files so that a reader sees the old set or the new one, never a mixture.
//!
//! The files lie in a directory of their own; `..data` is a link to it that is replaced in one step, and what
//! containers open are links through `..data`. Mount points are real directories and files, which outlive every version:
//! such a directory holds links for what the set has below it, and such a file a copy of the file that it covers.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use super::content::Files;
use super::ownership::chown;

const DATA: &str = "..data";
/// The mode of a file that is only a mount point. No file of a set has the sticky bit.
const MOUNT_POINT: u32 = 0o1644;

/// Makes `directory` hold `files` and nothing else; whether anything had to change. It gets `mode`, and `group` owns all of it.
pub fn write(directory: &Path, mode: u32, files: &Files, group: Option<u32>, stamp: &str) -> io::Result<bool> {
    let set_gid = if group.is_some() { 0o2000 } else { 0 };
    // Content without a version is from an interrupted first write or an imported snapshot, and its links may lead anywhere.
    if directory.exists() && !is_written(directory) {
        fs::remove_dir_all(directory)?;
    }
    fs::create_dir_all(directory)?;
    set_mode(directory, mode | set_gid)?;
    chown(directory, None, group)?;
    if is_same(directory, files) {
        return Ok(false);
    }
    let old = fs::read_link(directory.join(DATA)).ok();
    let fresh = (0..1000)
        .map(|number| format!("..{stamp}.{number}"))
        .find(|name| !directory.join(name).exists())
        .ok_or_else(|| io::Error::new(io::ErrorKind::AlreadyExists, "no free name for a new version"))?;
    let root = directory.join(&fresh);
    fs::create_dir(&root)?;
    set_mode(&root, 0o755 | set_gid)?;
    chown(&root, None, group)?;
    for (path, file) in files {
        let target = root.join(path);
        let mut parent = root.clone();
        for part in Path::new(path).parent().into_iter().flat_map(Path::components) {
            parent = parent.join(part);
            if !parent.exists() {
                fs::create_dir(&parent)?;
                set_mode(&parent, 0o755 | set_gid)?;
                chown(&parent, None, group)?;
            }
        }
        fs::write(&target, &file.data)?;
        chown(&target, file.owner, group)?;
        set_mode(&target, file.mode)?;
    }
    let next = directory.join("..data_tmp");
    let _ = fs::remove_file(&next);
    symlink(&fresh, &next)?;
    fs::rename(&next, directory.join(DATA))?;
    link_all(directory, Path::new(""))?;
    if let Some(old) = old.filter(|old| old.as_path() != Path::new(&fresh)) {
        fs::remove_dir_all(directory.join(old))?;
    }
    Ok(true)
}

/// Whether [`write()`] has filled this directory.
pub fn is_written(directory: &Path) -> bool {
    directory.join(DATA).is_symlink()
}

fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

fn tops(files: &Files) -> BTreeSet<&str> {
    files.keys().filter_map(|path| path.split('/').next()).collect()
}

/// Makes the real directory `below` show what the current version has there.
fn link_all(directory: &Path, below: &Path) -> io::Result<()> {
    let (shown, held) = (directory.join(below), directory.join(DATA).join(below));
    for entry in fs::read_dir(&shown)? {
        let entry = entry?;
        let (name, kind) = (entry.file_name(), entry.file_type()?);
        if is_reserved(&below.join(&name)) {
            continue;
        }
        if kind.is_dir() {
            link_all(directory, &below.join(name))?;
        } else if !kind.is_symlink() {
            copy_or_empty(&held.join(name), &entry.path())?;
        } else if !held.join(name).exists() {
            fs::remove_file(entry.path())?;
        }
    }
    let up: PathBuf = below.components().map(|_| "..").collect();
    for entry in held.is_dir().then(|| fs::read_dir(&held)).transpose()?.into_iter().flatten() {
        let name = entry?.file_name();
        if shown.join(&name).symlink_metadata().is_err() {
            symlink(up.join(DATA).join(below).join(&name), shown.join(name))?;
        }
    }
    Ok(())
}

/// Whether a path in the volume is one of the versions or their link.
fn is_reserved(below: &Path) -> bool {
    below.as_os_str().as_encoded_bytes().starts_with(b"..")
}

/// Writes in place: a file that is replaced loses the mounts on it.
fn copy_or_empty(from: &Path, to: &Path) -> io::Result<()> {
    let Some(meta) = from.metadata().ok().filter(fs::Metadata::is_file) else {
        overwrite(to, b"")?;
        return set_mode(to, MOUNT_POINT);
    };
    let data = fs::read(from)?;
    if fs::read(to).ok().as_ref() != Some(&data) {
        overwrite(to, &data)?;
    }
    chown(to, Some(meta.uid()), Some(meta.gid()))?;
    fs::set_permissions(to, meta.permissions())
}

/// With `fs.protected_regular`, not even root may ask to create another user's file in a sticky directory.
fn overwrite(path: &Path, data: &[u8]) -> io::Result<()> {
    fs::File::options().write(true).truncate(true).create(!path.exists()).open(path)?.write_all(data)
}

/// Makes `below`, a path without `..`, a mount point in a volume or in a directory of its current version. A directory takes
/// the place of a key. Any other path that has the other type already is left as it is.
pub fn make_mount_point(directory: &Path, below: &Path, is_directory: bool) -> io::Result<()> {
    if is_reserved(below) {
        return Ok(());
    }
    let mut done = PathBuf::new();
    for part in below.components() {
        done.push(part);
        let (path, wants_directory) = (directory.join(&done), is_directory || done != below);
        let covers_a_key = wants_directory && path.is_symlink();
        if path.exists() && path.is_dir() != wants_directory && !covers_a_key {
            return Ok(());
        }
        if path.is_symlink() {
            fs::remove_file(&path)?;
        } else if path.exists() {
            continue;
        }
        if wants_directory {
            fs::create_dir(&path)?;
            set_mode(&path, 0o755)?;
            link_all(directory, &done)?;
        } else {
            copy_or_empty(&directory.join(DATA).join(&done), &path)?;
        }
    }
    Ok(())
}

/// The path in a volume for a subPath mount: into the current version if that has it, past any mount point of the same name.
pub fn sub_path(directory: &Path, below: &str) -> String {
    if directory.join(DATA).join(below).exists() { format!("{DATA}/{below}") } else { below.to_owned() }
}

fn is_same(directory: &Path, files: &Files) -> bool {
    let data = directory.join(DATA);
    let Ok(present) = list(&data, "") else { return false };
    present.len() == files.len()
        && present.iter().all(|path| files.contains_key(path))
        && files.iter().all(|(path, file)| {
            let target = data.join(path);
            let same_mode = target.metadata().is_ok_and(|meta| meta.permissions().mode() & 0o7777 == file.mode);
            same_mode && fs::read(&target).is_ok_and(|data| data == file.data)
        })
        && tops(files).iter().all(|name| directory.join(name).symlink_metadata().is_ok())
}

fn list(root: &Path, below: &str) -> io::Result<Vec<String>> {
    let mut out = Vec::new();
    for entry in fs::read_dir(root.join(below))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = if below.is_empty() { name } else { format!("{below}/{name}") };
        if entry.file_type()?.is_dir() {
            out.extend(list(root, &path)?);
        } else if entry.metadata()?.mode() & 0o7777 != MOUNT_POINT {
            out.push(path);
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::super::content::File;
    use super::*;

    fn files(list: &[(&str, &str, u32)]) -> Files {
        let file = |data: &str, mode| File { data: data.as_bytes().to_vec(), mode, owner: None };
        list.iter().map(|(path, data, mode)| ((*path).to_owned(), file(data, *mode))).collect()
    }

    #[test]
    fn a_version_replaces_the_other_in_one_step() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("v");
        assert!(write(&root, 0o777, &files(&[("a", "1", 0o644), ("d/e/b", "2", 0o400)]), None, "one").unwrap());
        assert_eq!(fs::read_to_string(root.join("a")).unwrap(), "1");
        assert_eq!(fs::read_to_string(root.join("d/e/b")).unwrap(), "2");
        assert_eq!(fs::read_link(root.join("d")).unwrap(), Path::new("..data/d"));
        let version = fs::read_link(root.join("..data")).unwrap();

        assert!(!write(&root, 0o777, &files(&[("a", "1", 0o644), ("d/e/b", "2", 0o400)]), None, "one").unwrap());
        assert!(write(&root, 0o777, &files(&[("a", "3", 0o644)]), None, "one").unwrap());
        assert_eq!(fs::read_to_string(root.join("a")).unwrap(), "3");
        assert!(root.join("d").symlink_metadata().is_err(), "what is gone is gone");
        assert!(!root.join(version).exists(), "the old version is removed");
        assert!(write(&root, 0o777, &Files::new(), None, "one").unwrap(), "an optional source that vanished");
        assert!(root.join("a").symlink_metadata().is_err());
    }

    #[test]
    fn mount_points_outlive_versions_and_hide_no_file() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("v");
        let version = |text| files(&[("a", text, 0o644), ("d/e/b", text, 0o644)]);
        write(&root, 0o777, &version("1"), None, "one").unwrap();
        let points = [("x/y", true), ("d/e/more", true), ("d/file", false), ("a", false)];
        for (below, is_directory) in points {
            make_mount_point(&root, Path::new(below), is_directory).unwrap();
        }
        let inodes = || points.map(|(below, _)| root.join(below).metadata().map(|meta| (meta.ino(), meta.is_dir())).unwrap());
        let read = || ["a", "d/e/b"].map(|path| fs::read_to_string(root.join(path)).unwrap_or_default());
        let before = inodes();
        assert_eq!(before.map(|(_, is_directory)| is_directory), points.map(|(_, is_directory)| is_directory));
        assert_eq!(read(), ["1", "1"]);
        make_mount_point(&root.join(sub_path(&root, "d")), Path::new("in-sub-path"), false).unwrap();
        assert!(!write(&root, 0o777, &version("1"), None, "one").unwrap(), "a mount point is no change");
        for (set, shown) in [(version("2"), "2"), (Files::new(), ""), (version("3"), "3")] {
            assert!(write(&root, 0o777, &set, None, "one").unwrap());
            assert_eq!((inodes(), read()), (before, [shown; 2].map(str::to_owned)));
        }
    }

    #[test]
    fn a_directory_covers_a_key_but_not_the_file_of_an_earlier_mount() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("v");
        write(&root, 0o777, &files(&[("a", "1", 0o644)]), None, "one").unwrap();
        make_mount_point(&root, Path::new("earlier"), false).unwrap();
        for below in ["a", "earlier"] {
            make_mount_point(&root, Path::new(below), true).unwrap();
        }
        assert!(write(&root, 0o777, &files(&[("a", "2", 0o644)]), None, "one").unwrap());
        assert!(root.join("a").is_dir() && root.join("earlier").is_file());
    }

    #[test]
    fn with_a_group_every_directory_is_setgid() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("v");
        let group = directory.path().metadata().unwrap().gid();
        write(&root, 0o1777, &files(&[("d/b", "2", 0o440)]), Some(group), "one").unwrap();
        let modes = ["", "..data", "d"].map(|below| root.join(below).metadata().unwrap().mode() & 0o7777);
        assert_eq!(modes, [0o3777, 0o2755, 0o2755]);
    }

    #[test]
    fn links_from_before_the_first_version_are_removed_and_not_followed() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("v");
        let outside = directory.path().join("outside");
        fs::write(&outside, "kept").unwrap();
        fs::create_dir(&root).unwrap();
        symlink(&outside, root.join("a")).unwrap();
        symlink(directory.path(), root.join("d")).unwrap();
        write(&root, 0o777, &files(&[("a", "1", 0o644), ("d/outside", "2", 0o644)]), None, "one").unwrap();
        let read = [root.join("a"), root.join("d/outside"), outside].map(|path| fs::read_to_string(path).unwrap());
        assert_eq!(read, ["1", "2", "kept"]);
    }
}
