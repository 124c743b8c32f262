//! `damage-file` and `truncate-file`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use balsa_checks::counted;
use balsa_disk::{Disk, Locked};
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};

use crate::fault::Kind;
use crate::order::FileFault;

const CHUNK: u64 = 1 << 20;
/// How many files a message names.
const NAMED: usize = 3;

/// The lengths of regular files, by their paths within a volume.
pub type Sizes = BTreeMap<PathBuf, u64>;

/// It follows no links, and leaves out what is removed meanwhile.
pub fn sizes(root: &Path) -> Sizes {
    let mut found = Sizes::new();
    let mut folders = vec![PathBuf::new()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(root.join(&folder)).into_iter().flatten().flatten() {
            let path = folder.join(entry.file_name());
            match entry.metadata() {
                Ok(metadata) if metadata.is_dir() => folders.push(path),
                Ok(metadata) if metadata.is_file() => found.extend([(path, metadata.len())]),
                _ => {}
            }
        }
    }
    found
}

/// `None` if it is gone or empty by now. The kernel keeps the path on this file system, whatever the pod has put there.
fn open(root: &Path, path: &Path) -> Result<Option<File>> {
    let inside = ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS | ResolveFlag::RESOLVE_NO_XDEV;
    let how = OpenHow::new().flags(OFlag::O_RDWR | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC).resolve(inside);
    let file = match openat2(File::open(root)?, path, how) {
        Err(Errno::ENOENT) => return Ok(None),
        other => File::from(other?),
    };
    let metadata = file.metadata()?;
    Ok((metadata.is_file() && metadata.len() > 0).then_some(file))
}

/// The length without the zeros at the end, since many databases allocate their logs ahead. The whole length if all is zeros.
fn used_length(file: &File) -> Result<u64> {
    let length = file.metadata()?.len();
    let zeros = vec![0; CHUNK as usize];
    for start in (0..length.div_ceil(CHUNK)).rev().map(|index| index * CHUNK) {
        let mut chunk = vec![0; CHUNK.min(length - start) as usize];
        file.read_exact_at(&mut chunk, start)?;
        // The comparison is much quicker than the search.
        if chunk != zeros[..chunk.len()]
            && let Some(last) = chunk.iter().rposition(|byte| *byte != 0)
        {
            return Ok(start + last as u64 + 1);
        }
    }
    Ok(length)
}

fn damage(file: &File, bytes: Option<u64>) -> Result<String> {
    let used = used_length(file)?;
    let count = bytes.unwrap_or(1).min(used);
    let first = (used - count) / 2;
    for start in (first..first + count).step_by(CHUNK as usize) {
        let mut chunk = vec![0; CHUNK.min(first + count - start) as usize];
        file.read_exact_at(&mut chunk, start)?;
        // Flipped bits would be mended by a repetition.
        chunk.iter_mut().for_each(|byte: &mut u8| *byte = byte.wrapping_add(1));
        file.write_all_at(&chunk, start)?;
        let mut read = vec![0; chunk.len()];
        file.read_exact_at(&mut read, start)?;
        ensure!(read == chunk, "it was overwritten at once");
    }
    Ok(format!("{} changed at offset {first}", counted(count, "byte")))
}

fn truncate(file: &File, bytes: Option<u64>) -> Result<String> {
    let length = file.metadata()?.len();
    let kept = match bytes {
        Some(bytes) => length.saturating_sub(bytes),
        None => used_length(file)? / 2,
    };
    file.set_len(kept)?;
    Ok(format!("cut from {length} to {} bytes", file.metadata()?.len()))
}

/// The files that the glob selects, without empty ones. Pure.
fn select(all: &Sizes, pattern: &glob::Pattern) -> Vec<PathBuf> {
    let options = glob::MatchOptions { require_literal_separator: true, ..glob::MatchOptions::new() };
    let selected = all.iter().filter(|(path, size)| **size > 0 && pattern.matches_path_with(path, options));
    selected.map(|(path, _)| path.clone()).collect()
}

/// Changes the matching files on the disks of each victim, and returns the proof. Nothing is changed unless each has one.
pub fn change(victims: &BTreeMap<String, BTreeSet<Disk>>, kind: Kind, fault: &FileFault) -> Result<String> {
    let pattern = crate::volume_path::pattern(&fault.path)?;
    let disks = BTreeSet::from_iter(victims.values().flatten());
    let locks = disks.iter().map(|disk| disk.lock()).collect::<Result<Vec<_>>>()?;
    let file_systems = locks.iter().map(Locked::open).collect::<Result<Vec<_>>>()?;
    let listed = BTreeMap::from_iter(disks.into_iter().zip(file_systems.iter().map(|file_system| sizes(&file_system.files()))));
    for (victim, own) in victims {
        let all = Sizes::from_iter(own.iter().flat_map(|disk| listed[disk].clone()));
        let examples = Vec::from_iter(all.keys().take(NAMED));
        ensure!(
            !select(&all, &pattern).is_empty(),
            "no file with content matches {:?} on the chaos disks of {victim}, which have paths such as {examples:?}",
            fault.path
        );
    }
    let mut changes = Vec::new();
    for (file_system, all) in file_systems.iter().zip(listed.values()) {
        for path in select(all, &pattern) {
            let failed = || format!("cannot change {path:?}");
            let Some(file) = open(&file_system.files(), &path).with_context(failed)? else { continue };
            let change = if kind == Kind::DamageFile { damage(&file, fault.bytes) } else { truncate(&file, fault.bytes) };
            changes.push(format!("{path:?}: {}", change.with_context(failed)?));
            // Or a loss of power would undo it.
            file.sync_all().with_context(failed)?;
        }
    }
    ensure!(!changes.is_empty(), "the files were removed before they could be changed");
    if changes.len() > NAMED {
        let more = changes.split_off(NAMED).len();
        changes.push(format!("and {more} more"));
    }
    Ok(changes.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_part_in_use_is_damaged_or_cut() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let after = |change: fn(&File, Option<u64>) -> Result<String>, bytes| {
            fs::write(&path, "aaaaa\0\0\0").unwrap();
            change(&open(folder.path(), Path::new("log")).unwrap().unwrap(), bytes).unwrap();
            fs::read_to_string(&path).unwrap()
        };
        assert_eq!([None, Some(3), Some(99)].map(|bytes| after(damage, bytes)), ["aabaa\0\0\0", "abbba\0\0\0", "bbbbb\0\0\0"]);
        assert_eq!([None, Some(4), Some(99)].map(|bytes| after(truncate, bytes)), ["aa", "aaaa", ""]);
    }

    #[test]
    fn a_glob_selects_files_with_content_and_follows_no_link() {
        let [volume, outside] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let root = volume.path();
        fs::create_dir(root.join("wal")).unwrap();
        for (path, text) in [(root.join("a"), "x"), (root.join("wal/b"), "x"), (root.join("wal/empty"), "")] {
            fs::write(path, text).unwrap();
        }
        fs::write(outside.path().join("c"), "x").unwrap();
        std::os::unix::fs::symlink(outside.path(), root.join("link")).unwrap();
        let count = |glob| select(&sizes(root), &glob::Pattern::new(glob).unwrap()).len();
        assert_eq!(["*", "wal/*", "**/*", "link/*"].map(count), [1, 1, 2, 0]);
        assert!(open(root, Path::new("link/c")).is_err());
    }
}
