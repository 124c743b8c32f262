//! Makes the data directories of a new Raft group from a backup or a stopped member, for `restore` and `offline::found`.
//!
//! All members get the same state, and a log that is purged up to the entry that is said to have made it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;

use super::scratch::{self, Scratch};
use super::stopped::Stopped;
use super::{file, verify};
use crate::disk::log::LogDisk;
use crate::disk::state::{self, Batch, State};
use crate::disk::view::DiskView;
use crate::disk::{format, make_dir, sync_dir};
use crate::member::{self, Identity};
use crate::mvcc::writer::Writer;
use crate::mvcc::{End, KeyRange, live};
use crate::raft::founding::Founding;

/// How the new group's keys differ from the source's, in the order of the fields.
#[derive(Default)]
pub struct Rewrite {
    pub add_to_revision: u32,
    pub least_revision: i64,
    pub edits: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    pub mark_compacted: bool,
}

/// The number of the source's keys, and the new group's revision.
pub struct Made {
    pub keys: u64,
    pub revision: i64,
}

/// A data directory that is put together in a scratch directory.
struct Staged<'a> {
    target: &'a Path,
    root: PathBuf,
    scratch: Scratch,
}

impl<'a> Staged<'a> {
    fn new(target: &'a Path) -> Result<Self> {
        let scratch = if target.exists() {
            let entries = fs::read_dir(target).with_context(|| format!("cannot read {}", target.display()))?;
            let is_empty = entries.flatten().all(|entry| scratch::is_scratch(&entry));
            ensure!(is_empty, "{} is not empty; a restored member needs a directory of its own", target.display());
            Scratch::inside(target)?
        } else {
            make_dir(scratch::parent(target)).with_context(|| format!("cannot make {}", target.display()))?;
            Scratch::beside(target)?
        };
        let root = scratch.join("member");
        make_dir(&root)?;
        Ok(Self { target, root, scratch })
    }

    fn publish(&self) -> std::io::Result<()> {
        if !self.target.exists() {
            fs::rename(&self.root, self.target)?;
            return sync_dir(scratch::parent(self.target));
        }
        // It may be a mount point, which a rename cannot replace. Either of the last two files makes it a member's directory.
        for name in [state::FIRST, "log", format::FILE, member::FILE, state::POINTER] {
            fs::rename(self.root.join(name), self.target.join(name))?;
            sync_dir(self.target)?;
        }
        Ok(())
    }
}

/// No directory gets data before all are complete. Does not check a backup's hash. For a blocking thread of a runtime.
pub fn make(source: &Path, members: &[(PathBuf, Identity)], rewrite: Rewrite) -> Result<Made> {
    let (_, identity) = members.first().context("a Raft group needs a member")?;
    let founding = Founding::of(&identity.members)?;
    let staged = members.iter().map(|(target, _)| Staged::new(target)).collect::<Result<Vec<_>>>()?;
    let first = &staged[0];
    if source.is_dir() {
        let files = Stopped::open(source, &first.scratch.join("source"))?.complete()?;
        copy_tree(files.path(), &first.root.join(state::FIRST))?;
    } else {
        file::unpack(source, &first.root.join(state::FIRST))?;
    }
    let made = rewrite_state(&first.root, &founding, rewrite).with_context(|| format!("cannot restore {}", source.display()))?;
    let log = LogDisk::open(&first.root, |_| ())?;
    tokio::runtime::Handle::current().block_on(log.purge(Founding::INDEX, founding.log_id))?;
    drop(log);
    for other in &staged[1..] {
        copy_tree(&first.root, &other.root).with_context(|| format!("cannot write {}", other.target.display()))?;
    }
    for (directory, (_, identity)) in staged.iter().zip(members) {
        member::write(&directory.root, identity)?;
    }
    for directory in &staged {
        directory.publish().with_context(|| format!("cannot write {}", directory.target.display()))?;
    }
    Ok(made)
}

fn rewrite_state(root: &Path, founding: &Founding, rewrite: Rewrite) -> Result<Made> {
    let state = State::open(root)?;
    let keys = verify::state(&state)?.keys;
    let opened = state.current();
    let view = DiskView::newest_of(opened.db());
    let mut position = view.position()?;
    position.revision = position.revision.saturating_add(rewrite.add_to_revision.into()).max(rewrite.least_revision);
    ensure!(position.revision < i64::MAX / 2, "revision {} leaves no room for further writes", position.revision);
    let mut writer = Writer::with_ledger(&view, position, state.ledger()?.into());
    writer.change_ledger().forget_members();
    for (key, value) in rewrite.edits {
        ensure!(!key.is_empty(), "an edit has no key");
        let key = Bytes::from(key);
        if let Some(value) = value {
            let lease = live(&writer, &key, i64::MAX)?.map_or(0, |version| version.lease);
            writer.put(key, value.into(), lease)?;
        } else {
            writer.delete(&KeyRange { start: key, end: End::Single })?;
        }
        writer.finish_command();
    }
    let (changes, mut position) = writer.into_changes();
    if rewrite.mark_compacted {
        position.compacted = position.revision;
    }
    let membership = Some(founding.membership.clone());
    state.write(Batch { changes: &changes, position, applied: founding.log_id.clone(), membership })?;
    state.flush(Founding::INDEX)?;
    Ok(Made { keys, revision: position.revision })
}

/// Copies durably. With hard links, one damaged file would be damaged in every member.
fn copy_tree(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_tree(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), &target)?;
            File::open(&target)?.sync_all()?;
        }
    }
    sync_dir(to)
}
