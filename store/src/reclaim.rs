//! Gives disk space back: cuts the Raft log by bytes, rewrites a small state after much of it was compacted away, and replaces a
//! snapshot that pins obsolete table files.
//!
//! Each member decides for itself. Cutting the log by entries (`--snapshot-count`) is left to consensus.

use std::sync::Arc;
use std::time::Duration;

use crate::disk::checkpoint;
use crate::disk::log::LogDisk;
use crate::raft::handle;
use crate::replica::Replica;

const PERIOD: Duration = Duration::from_secs(1);
/// While fewer entries than this are applied, sizes are checked only every `IDLE_PERIOD`.
const BUSY_ENTRIES: u64 = 16;
const IDLE_PERIOD: Duration = Duration::from_secs(10);
/// A rewrite for fewer bytes is not worth its syncs.
const MIN_GARBAGE: u64 = 4 << 20;
/// Rewriting a larger state would delay a shutdown; it is left to RocksDB's own compactions.
const MAX_REWRITE: u64 = 256 << 20;

/// The log's limit grows with the state: after receiving a large snapshot a follower must still find the entries behind it.
fn log_limit(configured: u64, state_bytes: u64) -> u64 {
    configured.max(state_bytes / 4)
}

fn is_worth_rewriting(garbage: u64, state_bytes: u64) -> bool {
    state_bytes <= MAX_REWRITE && garbage >= MIN_GARBAGE.max(state_bytes / 2)
}

/// Runs until the replica stops.
pub(crate) async fn run(replica: Arc<Replica>, log: LogDisk) {
    let mut applied = replica.hub().applied();
    let mut pinned = 0;
    loop {
        let busy_at = applied.borrow().index + BUSY_ENTRIES;
        tokio::select! {
            biased;
            () = replica.stop().cancelled() => return,
            () = tokio::time::sleep(PERIOD) => {}
        }
        // A snapshot that is being sent stays pinned, so only growth calls for a new one.
        let before = std::mem::replace(&mut pinned, checkpoint::pinned_bytes(replica.state()));
        if pinned > before && pinned >= MIN_GARBAGE.max(replica.config().max_log_bytes() / 4) {
            handle::take_snapshot(replica.raft()).await;
        }
        if log.cut_point(replica.config().max_log_bytes()).is_none() && replica.state().garbage() < MIN_GARBAGE {
            let busy = async { applied.wait_for(|now| now.index >= busy_at).await.is_ok() };
            replica.stop().run_until_cancelled(tokio::time::timeout(IDLE_PERIOD, busy)).await;
            continue;
        }
        let state = replica.state().clone();
        let (state_bytes, _) = state.size();
        if let Some(index) = log.cut_point(log_limit(replica.config().max_log_bytes(), state_bytes)) {
            // The cut point moves under load, so purge what the last snapshot covers without waiting for the next one.
            handle::purge_log(replica.raft(), index).await;
            let covered = handle::look(replica.raft(), |seen| seen.snapshot());
            if covered < index.min(replica.hub().applied().borrow().index) {
                handle::take_snapshot(replica.raft()).await;
            }
        }
        if is_worth_rewriting(state.garbage(), state_bytes) {
            match crate::rt::blocking(move || state.squeeze()).await.flatten() {
                // The last snapshot has hard links to the files that were just replaced.
                Ok(()) => handle::take_snapshot(replica.raft()).await,
                Err(fault) => tracing::warn!(%fault, "cannot rewrite the state after a compaction"),
            }
        }
    }
}
