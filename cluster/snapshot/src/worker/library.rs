//! The volume of snapshots: a folder for each. Several workers may use it at once.
//!
//! A snapshot gets and loses its name by one rename, so it is whole or absent. A worker holds a lock on each folder that it uses.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::command;
use balsa_cluster::disk::folder;
use balsa_cluster::disk::stores::revision_after;
use balsa_cluster::support::files::names;
use tempfile::TempDir;

use crate::manifest::{MANIFEST, Manifest, Summary, check_name};

/// How the names of unfinished snapshots begin.
const DRAFT: &str = ".draft-";
/// The file with the revision that the last restored cluster began at.
const REVISION: &str = ".revision";
/// The page reads revisions as JavaScript's numbers.
const MAX_REVISION: i64 = 1 << 52;

pub struct Library(PathBuf);

/// A snapshot that is being read.
pub struct Snapshot {
    pub folder: PathBuf,
    pub manifest: Manifest,
    _lock: File,
}

/// A folder that is deleted unless it is published.
pub struct Draft {
    folder: TempDir,
    lock: File,
}

impl Draft {
    pub fn path(&self) -> &Path {
        self.folder.path()
    }
}

fn locked(folder: &Path) -> Result<File> {
    let file = File::open(folder)?;
    file.lock()?;
    Ok(file)
}

impl Library {
    /// Also deletes the drafts of workers that were killed.
    pub fn open(root: &Path) -> Result<Self> {
        let _lock = locked(root)?;
        // The engine makes a volume readable by all who can get to it.
        balsa_cluster::disk::privacy::close_path(root)?;
        for name in names(root)?.iter().filter(|name| name.starts_with(DRAFT)) {
            if File::open(root.join(name)).is_ok_and(|draft| draft.try_lock().is_ok()) {
                // The next worker tries again.
                fs::remove_dir_all(root.join(name)).ok();
            }
        }
        Ok(Self(root.to_owned()))
    }

    fn existing(&self, name: &str) -> Result<PathBuf> {
        check_name(name)?;
        let folder = self.0.join(name);
        ensure!(folder.exists(), "there is no snapshot {name:?} on this engine: `{} snapshot list` shows them", command());
        Ok(folder)
    }

    pub fn check_free(&self, name: &str) -> Result<()> {
        check_name(name)?;
        let hint = format!("{} snapshot delete {name}", command());
        ensure!(!self.0.join(name).exists(), "the snapshot {name:?} exists already: give another NAME, or run `{hint}` first");
        Ok(())
    }

    pub fn get(&self, name: &str) -> Result<Snapshot> {
        let _names = locked(&self.0)?;
        let folder = self.existing(name)?;
        let lock = File::open(&folder)?;
        lock.lock_shared()?;
        let manifest = fs::read(folder.join(MANIFEST)).context(MANIFEST).and_then(|text| Manifest::parse(&text));
        Ok(Snapshot { manifest: manifest.with_context(|| format!("cannot read the snapshot {name:?}"))?, folder, _lock: lock })
    }

    pub fn list(&self) -> Result<Vec<Result<Summary, String>>> {
        let summary = |name: &String| self.get(name).map(|found| found.manifest.summary).map_err(|error| format!("{error:#}"));
        Ok(names(&self.0)?.iter().filter(|name| check_name(name).is_ok()).map(summary).collect())
    }

    pub fn begin(&self) -> Result<Draft> {
        let _names = locked(&self.0)?;
        let folder = TempDir::with_prefix_in(DRAFT, &self.0).context("cannot write to the volume of snapshots")?;
        Ok(Draft { lock: locked(folder.path())?, folder })
    }

    pub fn publish(&self, draft: Draft, manifest: &Manifest) -> Result<()> {
        fs::write(draft.path().join(MANIFEST), serde_json::to_vec_pretty(manifest)?)?;
        // One call, where a sync of each file would take a write to the disk per file.
        rustix::fs::syncfs(&draft.lock).context("cannot write the snapshot to the disk")?;
        let root = locked(&self.0)?;
        self.check_free(&manifest.summary.name)?;
        fs::rename(draft.path(), self.0.join(&manifest.summary.name))?;
        Ok(root.sync_all()?)
    }

    /// Creates nothing, so that it works on a full disk.
    pub fn delete(&self, name: &str) -> Result<()> {
        let root = locked(&self.0)?;
        let folder = self.existing(name)?;
        let is_unused = File::open(&folder)?.try_lock().is_ok();
        ensure!(is_unused, "another command is reading the snapshot {name:?}: try again when it has ended");
        let doomed = self.0.join(format!("{DRAFT}deleted-{name}"));
        fs::rename(folder, &doomed)?;
        root.sync_all()?;
        Ok(fs::remove_dir_all(doomed)?)
    }

    /// A revision above `known`, and above all that clusters restored on this engine have reached, wiped ones too.
    pub fn next_revision(&self, known: i64) -> Result<i64> {
        ensure!(known < MAX_REVISION, "the store's revision, {known}, is too high to be raised");
        let _lock = locked(&self.0)?;
        let path = self.0.join(REVISION);
        let last = fs::read_to_string(&path).ok().and_then(|text| text.parse().ok()).unwrap_or(0);
        let next = revision_after(known.max(last));
        folder::write(&path, &next.to_string())?;
        Ok(next)
    }
}

#[cfg(test)]
mod tests {
    use balsa_cluster::disk::stores::REVISION_STEP;

    use super::*;
    use crate::manifest::VERSION;

    #[test]
    fn workers_leave_each_others_folders_alone_and_sweep_those_of_killed_ones() {
        let root = tempfile::tempdir().unwrap();
        let library = Library::open(root.path()).unwrap();
        let manifest =
            Manifest { version: VERSION, summary: Summary { name: "a".into(), ..Summary::default() }, ..Manifest::default() };
        let [first, second] = [(); 2].map(|()| library.begin().unwrap());
        fs::create_dir(root.path().join(".draft-killed")).unwrap();
        assert!(Library::open(root.path()).unwrap().list().unwrap().is_empty());
        library.publish(first, &manifest).unwrap();
        assert!(library.publish(second, &manifest).is_err());

        let reading = library.get("a").unwrap();
        assert!(library.delete("a").is_err());
        drop(reading);
        library.delete("a").unwrap();
        assert!(names(root.path()).unwrap().is_empty());
    }

    #[test]
    fn no_two_restores_share_revisions() {
        let root = tempfile::tempdir().unwrap();
        let library = Library::open(root.path()).unwrap();
        let steps = [500, 500, 7 * REVISION_STEP - 1].map(|known| library.next_revision(known).unwrap() / REVISION_STEP);
        assert_eq!(steps, [1, 2, 8]);
        assert!(library.next_revision(i64::MAX).is_err());
    }
}
