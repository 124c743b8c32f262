//! Keeps a process's resident memory close to what it uses, and the flag that trades memory for speed.
//!
//! Rust code allocates from mimalloc, RocksDB from the C library. Both return freed pages only during later calls, so a
//! process that becomes idle after a burst would stay at its peak.

#![allow(unsafe_code, reason = "the allocators have no safe interface for returning pages")]

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

// Links the library that defines `mi_collect`.
use mimalloc as _;

const RELEASE_EVERY: Duration = Duration::from_secs(5);

/// Counts the periods; each thread collects its own heap once in each.
static PERIOD: AtomicU64 = AtomicU64::new(0);

// SAFETY: these are the signatures of mimalloc.h and malloc.h. Both functions are thread-safe and take no pointers.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
    #[cfg(target_env = "gnu")]
    safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
}

/// How much memory a service spends on caches and buffers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Profile {
    /// A few MiB each: for a cluster that shares one machine.
    #[default]
    Small,
    /// Large caches and transparent huge pages: for a large cluster on machines of its own.
    Server,
}

/// The flag that chooses the profile.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
#[group(id = "memory-flags")]
pub struct Flags {
    /// How much memory to spend on caches and buffers.
    #[arg(long = "memory-profile", env = "BALSA_MEMORY_PROFILE", value_enum, default_value_t = Profile::Small)]
    pub profile: Profile,
}

impl Profile {
    /// Allows or forbids transparent huge pages for this process. With them one live byte keeps 2 MiB resident.
    pub fn set_huge_pages(self) {
        if let Err(error) = nix::sys::prctl::set_thp_disable(self == Self::Small) {
            tracing::debug!(%error, "cannot switch transparent huge pages");
        }
    }
}

/// Sets the allocators up for a small footprint. Called before the runtime's threads start.
pub(crate) fn init() {
    Profile::Small.set_huge_pages();
    // By default glibc raises these up to 32 and 64 MiB, and `malloc_trim` does not shorten the heaps of other threads.
    #[cfg(target_env = "gnu")]
    for threshold in [nix::libc::M_MMAP_THRESHOLD, nix::libc::M_TRIM_THRESHOLD] {
        // SAFETY: `mallopt` takes two integers and changes a setting under the allocator's lock.
        unsafe { nix::libc::mallopt(threshold, 1 << 20) };
    }
}

/// Returns the free pages of the calling thread's heap, at most once a period. Called when a worker runs out of tasks.
pub(crate) fn release_thread() {
    thread_local! {
        static COLLECTED: Cell<u64> = const { Cell::new(0) };
    }
    let period = PERIOD.load(Ordering::Relaxed);
    if COLLECTED.replace(period) != period {
        mi_collect(true);
    }
}

/// Returns free pages to the system periodically; never ends.
pub(crate) async fn release_periodically() -> std::convert::Infallible {
    loop {
        tokio::time::sleep(RELEASE_EVERY).await;
        PERIOD.fetch_add(1, Ordering::Relaxed);
        release_thread();
        #[cfg(target_env = "gnu")]
        malloc_trim(0);
    }
}
