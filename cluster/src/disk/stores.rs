//! The stores' data in a cluster's folder: looking for damage, and replacing it by a new Raft group of one member.
//!
//! The new member is made in `data/storeN.partial`. The rename to `storeN.recovered` commits the recovery: from then on any `up`
//! completes it with [`switch`].

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

use crate::definition::settings::MAX_STORES;
use crate::disk::folder::{self, RECOVERED, store_folder};
use crate::support::files;

/// A restored group begins at a multiple of this revision: more writes than a cluster makes between two restores.
pub const REVISION_STEP: i64 = 1_000_000_000;

/// The first revision of a restored group. It leaves half a step of room, since `known` may be of a cluster that still writes.
pub fn revision_after(known: i64) -> i64 {
    (known.saturating_add(REVISION_STEP / 2) / REVISION_STEP + 1).saturating_mul(REVISION_STEP)
}

/// The URL at which the other stores on the same engine reach one.
pub fn peer_url(number: u8) -> String {
    format!("https://store{number}:2380")
}

/// The functions that need the store's code, which this crate does not link.
pub struct Tools {
    pub damage_of: fn(&Path) -> Option<String>,
    /// Of a member's folder, or of a backup.
    pub revision_of: fn(&Path) -> Option<i64>,
    /// Makes a member from either of these.
    pub found: fn(&Path, Founder) -> Result<()>,
}

/// The only member of a new Raft group.
pub struct Founder {
    pub name: String,
    pub peer_url: String,
    pub data_dir: PathBuf,
    pub cluster_id: u64,
    pub revision: i64,
}

/// Where a new Raft group gets its data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    Store(u8),
    Backup(PathBuf),
}

/// What reading the stores' data has shown, by store.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Examined {
    pub damaged: BTreeMap<u8, String>,
    pub revisions: BTreeMap<u8, i64>,
}

/// Changes nothing, and the stores may be running.
pub fn examine(state: &Path, tools: &Tools) -> Examined {
    let mut examined = Examined::default();
    for number in 1..=MAX_STORES {
        let data = store_folder(state, number);
        examined.damaged.extend((tools.damage_of)(&data).map(|damage| (number, damage)));
        examined.revisions.extend((tools.revision_of)(&data).map(|revision| (number, revision)));
    }
    examined
}

fn staged(state: &Path, number: u8) -> PathBuf {
    store_folder(state, number).with_extension("partial")
}

/// Makes the new member beside the stopped stores. Returns the revision of the source.
pub fn stage(state: &Path, source: Source, number: u8, peer_url: String, tools: &Tools) -> Result<i64> {
    let source = match source {
        Source::Store(survivor) => store_folder(state, survivor),
        Source::Backup(file) => file,
    };
    let data_dir = staged(state, number);
    if data_dir.exists() {
        fs::remove_dir_all(&data_dir).with_context(|| format!("cannot delete {}", data_dir.display()))?;
    }
    files::create_folder(&data_dir).with_context(|| format!("cannot create {}", data_dir.display()))?;
    let of_source = (tools.revision_of)(&source).with_context(|| format!("cannot read the data of {}", source.display()))?;
    // Clients may have seen any of these revisions.
    let highest = (1..=MAX_STORES).filter_map(|other| (tools.revision_of)(&store_folder(state, other))).fold(of_source, i64::max);
    let revision = revision_after(highest);
    let cluster_id = rand::random_range(1..=u64::MAX);
    (tools.found)(&source, Founder { name: format!("store{number}"), peer_url, data_dir, cluster_id, revision })?;
    Ok(of_source)
}

/// Renames durably, and only once the earlier changes in that folder are durable.
fn rename(from: &Path, to: &Path) -> Result<()> {
    let sync = || File::open(from.parent().unwrap_or(from))?.sync_all();
    sync().and_then(|()| fs::rename(from, to)).and_then(|()| sync()).with_context(|| format!("cannot rename {}", from.display()))
}

/// Commits what [`stage`] has made.
pub fn commit(state: &Path, number: u8) -> Result<()> {
    rename(&staged(state, number), &store_folder(state, number).with_extension(RECOVERED))
}

/// Puts a committed member in the place of all stopped stores. Returns where their data is now. It can be repeated.
pub fn switch(state: &Path) -> Result<Vec<PathBuf>> {
    let Some(number) = folder::recovered(state) else { return Ok(Vec::new()) };
    let mut aside = Vec::new();
    for old in 1..=MAX_STORES {
        aside.extend(folder::set_aside(&store_folder(state, old))?);
    }
    folder::write_voters(state, 1)?;
    let data = store_folder(state, number);
    rename(&data.with_extension(RECOVERED), &data)?;
    Ok(aside)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A store is one file with its revision.
    const TOOLS: Tools = Tools {
        damage_of: |_| None,
        revision_of: |data| fs::read_to_string(data.join("revision")).ok()?.parse().ok(),
        found: |_, founder| folder::write(&founder.data_dir.join("revision"), &founder.revision.to_string()),
    };

    #[test]
    fn a_switch_is_completed_from_any_point_and_keeps_the_old_data() {
        for already_moved in 0..=3 {
            let temporary = tempfile::tempdir().unwrap();
            let state = temporary.path();
            let old = [(1, 7), (2, 9), (3, REVISION_STEP + 5)];
            for (number, revision) in old {
                folder::write(&store_folder(state, number).join("revision"), &revision.to_string()).unwrap();
            }
            for _ in 0..2 {
                assert_eq!(stage(state, Source::Store(2), 1, String::new(), &TOOLS).unwrap(), 9);
                assert!(switch(state).unwrap().is_empty(), "nothing is committed yet");
            }
            commit(state, 1).unwrap();
            (1..=already_moved).for_each(|number| drop(folder::set_aside(&store_folder(state, number)).unwrap()));
            switch(state).unwrap();
            assert!(switch(state).unwrap().is_empty());
            assert_eq!(examine(state, &TOOLS).revisions, [(1, 2 * REVISION_STEP)].into());
            for (number, revision) in old {
                assert_eq!((TOOLS.revision_of)(&store_folder(state, number).with_extension("removed-1")), Some(revision));
            }
        }
    }
}
