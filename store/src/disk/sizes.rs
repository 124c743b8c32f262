//! The sizes of a member's caches and buffers, by `--memory-profile`. None of them changes a format on disk.

use balsa_process::memory::Profile;

const MIB: usize = 1 << 20;

/// Sizes in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sizes {
    /// Block cache of the state.
    pub state_cache: usize,
    /// Whether the files' indexes and filters count against that cache. In a small one an index can exceed its shard, and would
    /// be read from disk again for every seek.
    pub caches_indexes: bool,
    /// Memtable of each column family of the state.
    pub state_buffer: usize,
    /// Memtable of the log.
    pub log_buffer: usize,
    /// Newest log entries kept in memory for replication.
    pub log_tail: usize,
    /// Newest changes kept in memory for watchers; older ones are read from the state.
    pub watch_ring: usize,
    /// Table files that each database keeps open, with their indexes.
    pub open_files: i32,
    /// Default of `--max-log-bytes`.
    pub max_log: u64,
}

impl Sizes {
    /// For members that share a machine, and for tools.
    pub const SMALL: Self = Self {
        state_cache: 4 * MIB,
        caches_indexes: false,
        state_buffer: 4 * MIB,
        log_buffer: 4 * MIB,
        log_tail: 2 * MIB,
        watch_ring: 2 * MIB,
        open_files: 48,
        max_log: 16 << 20,
    };

    /// For a member on a machine of its own.
    pub const SERVER: Self = Self {
        state_cache: 128 * MIB,
        caches_indexes: true,
        state_buffer: 32 * MIB,
        log_buffer: 64 * MIB,
        log_tail: 32 * MIB,
        watch_ring: 64 * MIB,
        open_files: 512,
        max_log: 1 << 30,
    };

    /// The sizes of a profile.
    pub fn of(profile: Profile) -> Self {
        match profile {
            Profile::Small => Self::SMALL,
            Profile::Server => Self::SERVER,
        }
    }
}
