//! What lies on disk, in two RocksDB databases under the data directory.
//!
//! - `log/`: the Raft log, the vote and the committed position. The only thing that is synced per write ([`log`]).
//! - `state-N/`: the key space ([`state`]). Written without a write-ahead log: after a crash it is some earlier,
//!   consistent moment, says itself which (the applied index is part of every write), and is brought up to date from
//!   the Raft log. Therefore the log is purged only up to what the state has flushed.
//! - `STATE`: the name of the state directory that counts, replaced atomically when a snapshot is installed.
//! - `FORMAT`: the version of all this ([`mod@format`]).

pub mod batch_view;
pub mod checkpoint;
mod failure;
mod faults;
pub mod counts;
pub mod engine;
pub mod files;
pub mod format;
pub mod hash;
pub mod keys;
pub mod log;
mod log_size;
pub mod options;
pub mod sizes;
pub mod state;
pub mod torn;
pub mod view;

pub use files::{make_dir, replace_file, sync_dir};

impl From<rocksdb::Error> for crate::error::Fault {
    fn from(error: rocksdb::Error) -> Self {
        failure::of(&error, format!("the database failed: {error}"))
    }
}
