//! Reads the data directories of stopped members. Opening a database writes to it, so all work is done on copies.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};

use super::scratch::Scratch;
use super::verify;
use crate::disk::checkpoint::{self, SnapshotDir};
use crate::disk::format;
use crate::disk::log::LogDisk;
use crate::disk::state::{self, State};
use crate::error::Cause;
use crate::member;
use crate::raft::replay;

/// The opened copy of a member's data.
pub struct Stopped {
    state: State,
    log: LogDisk,
}

impl Stopped {
    /// Copies `source` to the new directory `copy`.
    pub fn open(source: &Path, copy: &Path) -> Result<Self> {
        format::check(source)?;
        let name = state::current_name(source)?;
        let name = name.with_context(|| format!("{} is no data directory of a store", source.display()))?;
        for (from, to) in [(name.as_str(), state::FIRST), ("log", "log")] {
            let from = source.join(from);
            copy_database(&from, &copy.join(to)).with_context(|| format!("cannot copy {}", from.display()))?;
        }
        let state =
            State::open(copy).with_context(|| format!("cannot open {}; is the member still running?", source.display()))?;
        let log = LogDisk::open(copy, |_| ())?;
        replay::check_fit(&state, &log)?;
        Ok(Self { state, log })
    }

    /// The files of the state with the whole log applied. The last entries may have been acknowledged without this member's knowledge.
    pub fn complete(&self) -> Result<SnapshotDir> {
        replay::apply_all(&self.state, &self.log)?;
        Ok(checkpoint::create(&self.state, "snapshot-complete")?)
    }
}

fn copy_database(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let source = entry.path();
        let target = to.join(entry.file_name());
        if entry.file_name() != "LOCK" {
            fs::copy(source, target)?;
        } else if File::options().write(true).open(&source).is_ok() {
            // With the original's lock file, RocksDB refuses the copy of a running member. A read-only source has to do without.
            std::os::unix::fs::symlink(source.canonicalize()?, target)?;
        }
    }
    Ok(())
}

struct Candidate<'a> {
    source: &'a Path,
    identity: member::Identity,
    /// Term and index, which order logs as an election does.
    last_entry: (u64, u64),
    data: Stopped,
}

impl<'a> Candidate<'a> {
    fn open(source: &'a Path, copy: &Path) -> Result<Self> {
        let identity = member::read(source)?.context("it has no data")?;
        let data = Stopped::open(source, copy)?;
        let last_entry = replay::last_entry(&data.state, &data.log)?;
        Ok(Self { source, identity, last_entry, data })
    }

    fn verified(&self) -> Result<SnapshotDir> {
        let files = self.data.complete()?;
        verify::state(&self.data.state)?;
        Ok(files)
    }
}

/// The cluster id, and the files of a state in `scratch` that has every acknowledged write.
///
/// Such a write is in the logs of a majority, and therefore in the most up-to-date log of any majority.
pub fn newest(members: &[PathBuf], scratch: &Scratch) -> Result<(u64, SnapshotDir)> {
    let mut groups: BTreeMap<u64, Vec<Candidate>> = BTreeMap::new();
    let mut problems = Vec::new();
    for (index, source) in members.iter().enumerate() {
        match Candidate::open(source, &scratch.join(&index.to_string())) {
            Ok(candidate) => groups.entry(candidate.identity.cluster_id).or_default().push(candidate),
            Err(error) => problems.push(unreadable(source, error)?),
        }
    }
    let mut complete = Vec::new();
    for (cluster_id, group) in groups {
        complete.extend(newest_of_group(group, &mut problems)?.map(|files| (cluster_id, files)));
    }
    ensure!(complete.len() <= 1, "the stores are split into {} Raft groups, each with its own data", complete.len());
    complete.pop().with_context(|| format!("the data of a majority of the stores is needed: {}", problems.join("; ")))
}

fn newest_of_group(mut group: Vec<Candidate>, problems: &mut Vec<String>) -> Result<Option<SnapshotDir>> {
    group.sort_by_key(|candidate| candidate.last_entry);
    while let Some(best) = group.pop() {
        let files = match best.verified() {
            Ok(files) => files,
            Err(error) => {
                problems.push(unreadable(best.source, error)?);
                continue;
            }
        };
        let readable: BTreeSet<u64> = group.iter().chain([&best]).map(|candidate| candidate.identity.id).collect();
        if replay::is_quorum(&best.data.state, &readable)? {
            return Ok(Some(files));
        }
        problems.push(format!("only {} of the members of cluster {:x} can be read", readable.len(), best.identity.cluster_id));
        break;
    }
    Ok(None)
}

/// The reason to go on without a member, or an error if its data is not at fault.
fn unreadable(source: &Path, error: anyhow::Error) -> Result<String> {
    let problem = format!("{}: {error:#}", source.display());
    if matches!(Cause::of(&problem), Some(Cause::LaterVersion | Cause::DiskFull)) {
        bail!(problem);
    }
    Ok(problem)
}
