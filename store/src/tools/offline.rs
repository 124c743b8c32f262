//! Backups and restores as functions, for snapshots and repairs of a whole cluster. Nothing here prints.
//!
//! Temporary files are in a hidden directory beside the result, or beside the backup that is read.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use bytes::Bytes;
use tokio::task::spawn_blocking;
use tonic::transport::Channel;

use super::backup::Connection;
use super::backup::file::Unfinished;
use super::file::{self, Source};
use super::new_group::{self, Rewrite};
use super::scratch::Scratch;
use super::stopped;
use crate::config::member_id;
use crate::member::Identity;
use crate::mvcc::{End, KeyRange, View as _};
use crate::raft::{Members, Peer};

/// A member of a [`NewGroup`].
#[derive(Debug, Clone)]
pub struct NewMember {
    pub name: String,
    pub peer_url: String,
    /// Absent or empty.
    pub data_dir: PathBuf,
}

/// A Raft group that begins with a backup's data.
#[derive(Debug, Clone)]
pub struct NewGroup {
    pub cluster_id: u64,
    pub members: Vec<NewMember>,
    /// The backup's revision is raised to this one, and never lowered.
    pub revision: i64,
    /// Keys to put, or with `None` to delete, each at a further revision. A key keeps its lease.
    pub edits: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

/// Saves every write that was acknowledged before the call, and returns the cluster id. Needs a quorum.
///
/// Calls `taken` once the content is fixed, before it is transferred.
pub async fn backup_of_running(channel: Channel, file: &Path, taken: impl FnOnce()) -> Result<u64> {
    let connection = Connection::anonymous(channel);
    let cluster_id = connection.catch_up().await?;
    connection.save(file, taken).await?;
    Ok(cluster_id)
}

/// The same from the directories of stopped members, which stay as they are. A majority of one group's voters must be readable.
pub async fn backup_of_stopped(members: &[PathBuf], file: &Path) -> Result<u64> {
    let members = members.to_vec();
    let file = file.to_owned();
    spawn_blocking(move || {
        let scratch = Scratch::beside(&file)?;
        let (cluster_id, files) = stopped::newest(&members, &scratch)?;
        let mut backup = Unfinished::create(&file)?;
        backup.pack(|to| crate::grpc::snapshot::write(files.path(), to).map(drop))?;
        backup.finish()?;
        Ok(cluster_id)
    })
    .await?
}

/// Checks a backup's hash, visits each live key with its value in ascending order, and returns the revision.
pub fn read_backup(file: &Path, visit: &mut dyn FnMut(&[u8], &[u8])) -> Result<i64> {
    Source::of_backup(file)?.state.read(|view| {
        let all = KeyRange { start: Bytes::new(), end: End::Unbounded };
        view.scan(&all, i64::MAX, false, &mut |key, version| {
            visit(&key, &version.value);
            ControlFlow::Continue(())
        })?;
        Ok(view.position()?.revision)
    })
}

/// Makes the data directories of all members, with every earlier revision compacted and without the old members' alarms.
///
/// `backup` may also be the directory of one stopped member.
pub async fn found(backup: &Path, group: &NewGroup) -> Result<()> {
    let mut peers = Members::new();
    for NewMember { name, peer_url, .. } in &group.members {
        let peer = Peer { name: name.clone(), peer_url: peer_url.clone(), ..Peer::default() };
        ensure!(peers.insert(member_id(name), peer).is_none(), "two members have the name {name}");
    }
    let identity = |name| Identity { id: member_id(name), cluster_id: group.cluster_id, members: peers.clone(), begins: true };
    let members: Vec<_> = group.members.iter().map(|member| (member.data_dir.clone(), identity(&member.name))).collect();
    let rewrite =
        Rewrite { least_revision: group.revision, edits: group.edits.clone(), mark_compacted: true, ..Rewrite::default() };
    let backup = backup.to_owned();
    spawn_blocking(move || {
        if !backup.is_dir() {
            file::check(&backup)?;
        }
        new_group::make(&backup, &members, rewrite).map(drop)
    })
    .await?
}

/// The revision at the end of a member's log, or that of its flushed state if the log cannot be read. The member may be running.
pub fn revision_of(member: &Path) -> Option<i64> {
    use crate::disk::log::LogDisk;
    use crate::disk::view::DiskView;
    use crate::disk::{format, state};

    // A running member may replace a file while the database is opened.
    const ATTEMPTS: usize = 3;

    format::check(member).ok()?;
    let db = (0..ATTEMPTS).find_map(|_| state::open_read_only(member))?;
    let view = DiskView::newest_of(&db);
    let log = (0..ATTEMPTS).find_map(|_| LogDisk::open_read_only(member));
    let newest = log.and_then(|log| crate::raft::replay::final_revision(&view, &log).ok());
    newest.or_else(|| Some(view.position().ok()?.revision))
}
