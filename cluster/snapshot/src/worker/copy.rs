//! An exact copy of folders that are in use: owners, modes, times, attributes, links and holes.
//!
//! The first pass copies everything. Each later one copies what has changed since the one before began, which it knows by the
//! files' change times. A pass during which nothing is written leaves an exact copy. Memory grows with the number of folders and of
//! hard links, not with that of files.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File, Metadata};
use std::io::{self, Read as _, Seek as _};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, symlink};
use std::path::{Path, PathBuf};

use anyhow::Result;
use balsa_cluster::disk::wipe::remove;
use rustix::fs::{CWD, FileType, Mode, OFlags, SeekFrom, mknodat, seek};
use rustix::io::Errno;

use crate::worker::attributes::Attributes;

/// Bytes between two reports of progress.
const CHUNK: u64 = 8 << 20;
/// A write sets the change time before its data, and some file systems keep whole seconds.
const SLACK_SECONDS: i64 = 1;

/// Gets the number of bytes since its last call. An error ends the work.
pub type Tick<'a> = &'a mut dyn FnMut(u64) -> Result<()>;

/// Folders that are read from another path, or with `None` are left out.
pub type Detours = HashMap<PathBuf, Option<PathBuf>>;

/// What a pass has found.
#[derive(Default)]
pub struct Pass {
    pub files: u64,
    pub bytes: u64,
    /// Paths that were removed or replaced while they were read.
    pub missed: HashSet<PathBuf>,
    pub detours: Detours,
    /// Unix time, less the slack.
    began: i64,
    parts: Vec<PathBuf>,
    /// The inode of each folder. Renaming a folder does not change the times of its files.
    folders: HashMap<PathBuf, u64>,
    /// Inodes that were mapped for writing. A write to a page that is dirty already changes no time.
    mapped: HashSet<u64>,
}

impl Pass {
    /// Begins a pass that another will follow.
    pub fn preliminary() -> Self {
        let began = jiff::Timestamp::now().as_second() - SLACK_SECONDS;
        Self { began, mapped: mapped_inodes(), ..Self::default() }
    }

    /// Begins a pass without looking for mappings again, which takes long. So it keeps the time at which this one began.
    pub fn successor(&self) -> Self {
        Self { began: self.began, mapped: self.mapped.clone(), ..Self::default() }
    }

    /// Copies the `parts` of the folder `from` into `to`, which holds the result of the `previous` pass.
    pub fn run(self, previous: &Self, from: &Path, parts: &[PathBuf], to: &Path, tick: Tick<'_>) -> Result<Self> {
        let mut copier = Copier { pass: Self { parts: parts.to_vec(), ..self }, previous, links: HashMap::new(), tick };
        for gone in previous.parts.iter().filter(|part| !parts.contains(part)) {
            remove(&to.join(gone))?;
        }
        for part in parts {
            let source = from.join(part);
            let target = to.join(part);
            fs::create_dir_all(target.parent().unwrap_or(to))?;
            copier.entry(&source, fs::symlink_metadata(&source), &target, !previous.parts.contains(part))?;
        }
        Ok(copier.pass)
    }
}

/// Copies parts of a folder that does not change.
pub fn once(from: &Path, parts: &[PathBuf], to: &Path, tick: Tick<'_>) -> Result<()> {
    once_with(Detours::new(), from, parts, to, tick)
}

pub fn once_with(detours: Detours, from: &Path, parts: &[PathBuf], to: &Path, tick: Tick<'_>) -> Result<()> {
    let pass = Pass { detours, ..Pass::default() }.run(&Pass::default(), from, parts, to, tick)?;
    match pass.missed.iter().next() {
        Some(path) => anyhow::bail!("{} is missing or has changed while it was copied", path.display()),
        None => Ok(()),
    }
}

fn mapped_inodes() -> HashSet<u64> {
    let mut inodes = HashSet::new();
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let maps = fs::read(process.path().join("maps")).unwrap_or_default();
        inodes.extend(String::from_utf8_lossy(&maps).lines().filter_map(written_inode));
    }
    inodes
}

/// The inode in a line of `/proc/PID/maps`, if the mapping is shared and writable.
fn written_inode(line: &str) -> Option<u64> {
    let mut fields = line.split(' ');
    let rights = fields.nth(1)?;
    if rights.contains('w') && rights.ends_with('s') { fields.nth(2)?.parse().ok() } else { None }
}

/// Whether an error can come from a path that was removed, or replaced by one of another type.
fn is_race(error: &io::Error) -> bool {
    let races = [Errno::NOENT, Errno::NOTDIR, Errno::LOOP, Errno::INVAL, Errno::NODATA, Errno::NXIO];
    Errno::from_io_error(error).is_some_and(|number| races.contains(&number))
}

struct Copier<'a> {
    pass: Pass,
    previous: &'a Pass,
    /// The copy of each file that has several names, by device and inode.
    links: HashMap<(u64, u64), PathBuf>,
    tick: Tick<'a>,
}

impl Copier<'_> {
    /// `is_new` says that no earlier pass has made the target. Returns whether the target was replaced.
    fn entry(&mut self, source: &Path, metadata: io::Result<Metadata>, target: &Path, is_new: bool) -> Result<bool> {
        match self.pass.detours.get(source).cloned() {
            Some(Some(other)) => return self.entry(&other, fs::symlink_metadata(&other), target, is_new),
            // An earlier pass may have copied it.
            Some(None) => return remove(target).map(|()| true),
            None => {}
        }
        let copied = match metadata {
            Ok(metadata) if metadata.is_dir() => self.folder(source, &metadata, target, is_new),
            Ok(metadata) => self.file(source, &metadata, target, is_new),
            Err(error) => Err(error.into()),
        };
        match copied.map_err(anyhow::Error::downcast::<io::Error>) {
            Ok(is_replaced) => Ok(is_replaced),
            Err(Ok(error)) if is_race(&error) => {
                self.pass.missed.insert(source.to_owned());
                Ok(true)
            }
            // As text, so that the folders above do not take it for their own.
            Err(Ok(error)) => anyhow::bail!("cannot copy {}: {error}", source.display()),
            Err(Err(error)) => Err(error),
        }
    }

    fn has_changed(&self, source: &Path, metadata: &Metadata) -> bool {
        let Pass { began, mapped, missed, .. } = self.previous;
        metadata.ctime() >= *began || mapped.contains(&metadata.ino()) || missed.contains(source)
    }

    fn folder(&mut self, source: &Path, metadata: &Metadata, target: &Path, is_new: bool) -> Result<bool> {
        let is_new = is_new || self.previous.folders.get(source) != Some(&metadata.ino());
        let mut has_changed = is_new || self.has_changed(source, metadata);
        if is_new {
            remove(target)?;
            fs::create_dir(target)?;
        } else if has_changed {
            self.remove_deleted(source, target)?;
        }
        for entry in fs::read_dir(source)? {
            let entry = entry?;
            has_changed |= self.entry(&entry.path(), entry.metadata(), &target.join(entry.file_name()), is_new)?;
        }
        if has_changed {
            Attributes::read(source, metadata)?.apply(target)?;
        }
        self.pass.folders.insert(source.to_owned(), metadata.ino());
        Ok(is_new)
    }

    fn remove_deleted(&mut self, source: &Path, target: &Path) -> Result<()> {
        // By descriptor: while the folder is renamed, all of its files would seem deleted.
        let folder = rustix::fs::open(source, OFlags::DIRECTORY | OFlags::NOFOLLOW, Mode::empty()).map_err(io::Error::from)?;
        for copy in fs::read_dir(target)? {
            let copy = copy?;
            if rustix::fs::statat(&folder, copy.file_name(), rustix::fs::AtFlags::SYMLINK_NOFOLLOW).is_err() {
                remove(&copy.path())?;
            }
        }
        Ok(())
    }

    fn file(&mut self, source: &Path, metadata: &Metadata, target: &Path, is_new: bool) -> Result<bool> {
        let inode = (metadata.dev(), metadata.ino());
        self.pass.files += 1;
        if let Some(first) = self.links.get(&inode) {
            remove(target)?;
            fs::hard_link(first, target)?;
            return Ok(true);
        }
        self.pass.bytes += metadata.len().min(metadata.blocks() * 512);
        let has_changed = is_new || self.has_changed(source, metadata);
        if has_changed {
            if !is_new {
                remove(target)?;
            }
            self.create(source, metadata, target)?;
        }
        if metadata.nlink() > 1 && !metadata.file_type().is_socket() {
            self.links.insert(inode, target.to_owned());
        }
        Ok(has_changed)
    }

    fn create(&mut self, source: &Path, metadata: &Metadata, target: &Path) -> Result<()> {
        match FileType::from_raw_mode(metadata.mode()) {
            // It is of no use without its process.
            FileType::Socket => return Ok(()),
            FileType::Symlink => symlink(fs::read_link(source)?, target)?,
            FileType::RegularFile => self.content(source, metadata, target)?,
            other => mknodat(CWD, target, other, Mode::RUSR, metadata.rdev()).map_err(io::Error::from)?,
        }
        Attributes::read(source, metadata)?.apply(target)?;
        (self.tick)(0)
    }

    fn content(&mut self, source: &Path, metadata: &Metadata, target: &Path) -> Result<()> {
        // A pod may have put a link or a pipe in its place.
        let opened = rustix::fs::open(source, OFlags::NOFOLLOW | OFlags::NONBLOCK, Mode::empty());
        let mut from = File::from(opened.map_err(io::Error::from)?);
        let found = from.metadata()?;
        if found.ino() != metadata.ino() || !found.is_file() {
            return Err(io::Error::from(Errno::NOENT).into());
        }
        let mut to = File::create(target)?;
        let mut position = 0;
        while position < found.len() {
            let start = match seek(&from, SeekFrom::Data(position)) {
                // Only a hole follows.
                Err(Errno::NXIO) => break,
                other => other.map_err(io::Error::from)?,
            };
            position = seek(&from, SeekFrom::Hole(start)).map_err(io::Error::from)?.min(start + CHUNK);
            from.seek(io::SeekFrom::Start(start))?;
            to.seek(io::SeekFrom::Start(start))?;
            // The kernel copies, and shares the blocks where the file system can.
            let copied = io::copy(&mut (&from).take(position - start), &mut to)?;
            (self.tick)(copied)?;
        }
        Ok(to.set_len(found.len())?)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::worker::testing::{describe, fill};

    #[test]
    fn a_copy_has_the_modes_times_attributes_links_and_holes() {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        fill(&from.path().join("v"));
        once(from.path(), &["v".into()], to.path(), &mut |_| Ok(())).unwrap();
        assert_eq!(describe(&to.path().join("v")), describe(&from.path().join("v")));
        assert!(fs::metadata(to.path().join("v/sparse")).unwrap().blocks() < 100);
    }

    fn change(root: &Path, rng: &mut StdRng) {
        let mut path =
            || (0..rng.random_range(1..4)).fold(root.to_owned(), |path, _| path.join(["a", "b", "c"][rng.random_range(0..3)]));
        let [one, other] = [path(), path()];
        // Many of these fail, for example below a file.
        let _ = match rng.random_range(0..9) {
            0..=2 => fs::write(one, rng.random::<[u8; 4]>()),
            3 | 4 => fs::create_dir_all(one),
            5 => rustix::fs::renameat_with(CWD, one, CWD, other, rustix::fs::RenameFlags::EXCHANGE).map_err(io::Error::from),
            6 => fs::rename(one, other),
            7 => fs::hard_link(one, other),
            _ => fs::remove_file(&one).or_else(|_| fs::remove_dir_all(&one)),
        };
    }

    /// Until the files that exist are too old for a pass to take them for changed.
    fn await_slack() {
        let now = jiff::Timestamp::now().as_second();
        while jiff::Timestamp::now().as_second() - SLACK_SECONDS <= now {
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
    }

    #[test]
    fn whatever_changes_during_the_first_passes_the_last_one_leaves_an_exact_copy() {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let rng = &mut StdRng::seed_from_u64(1);
        let trees = Vec::from_iter((0..400).map(|number| PathBuf::from(number.to_string())));
        for tree in &trees {
            (0..60).for_each(|_| change(&from.path().join(tree), rng));
        }
        await_slack();
        let began = Pass::preliminary().began;
        for parts in trees.chunks(1) {
            let root = from.path().join(&parts[0]);
            let mut pass = Pass::default();
            for changes in [2, 1, 0] {
                let mut tick = |_| {
                    (0..changes).for_each(|_| change(&root, rng));
                    Ok(())
                };
                pass = Pass { began, ..Pass::default() }.run(&pass, from.path(), parts, to.path(), &mut tick).unwrap();
            }
            assert!(pass.missed.is_empty());
            assert_eq!(describe(&to.path().join(&parts[0])), describe(&root), "{parts:?}");
        }
    }

    #[test]
    fn a_later_pass_copies_only_changed_and_mapped_files() {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let parts = ["changed", "mapped", "untouched"].map(PathBuf::from);
        for (name, size) in parts.iter().zip([1, 10, 100]) {
            fs::write(from.path().join(name), vec![1; size]).unwrap();
        }
        await_slack();
        let inode = fs::metadata(from.path().join("mapped")).unwrap().ino();
        let mapped = written_inode(&format!("7f00-7f10 rw-s 00000000 fe:00 {inode}     /data/a b")).into_iter().collect();
        let first = Pass { mapped, ..Pass::preliminary() };
        let first = first.run(&Pass::default(), from.path(), &parts, to.path(), &mut |_| Ok(())).unwrap();
        fs::write(from.path().join("changed"), [2]).unwrap();
        let mut copied = 0;
        let mut count = |bytes| {
            copied += bytes;
            Ok(())
        };
        Pass::default().run(&first, from.path(), &parts, to.path(), &mut count).unwrap();
        assert_eq!(copied, 11);
    }
}
