//! Keeps a process's resident memory close to what it uses, and the flag that trades memory for speed.
//!
//! Small blocks come from mimalloc, large ones and RocksDB's from the C library. Both return freed pages only during later
//! calls, so a process that becomes idle after a burst would stay at its peak.

#![allow(unsafe_code, reason = "the allocators have no safe interface for returning pages")]

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How often a busy process of the profile `small` returns free pages.
const RELEASE_EVERY: Duration = Duration::from_secs(1);
/// How often other processes check whether they were busy, and then return them.
const IDLE_CHECK_EVERY: Duration = Duration::from_secs(5);
/// A release costs page faults afterwards, so an idle process does one only this often.
const IDLE_RELEASE_EVERY: Duration = Duration::from_secs(60);
/// A process counts as idle while its CPU time is below the elapsed time divided by this.
const IDLE_DIVISOR: u32 = 100;
/// Most worker threads without the profile `server`. Each has a heap of its own.
const MAX_WORKERS: usize = 4;
/// How long an unused thread waits for blocking work. Until it ends, no other thread can use the free blocks of its heap.
pub(crate) const SPARE_THREAD_LIFETIME: Duration = Duration::from_millis(100);

/// Counts the periods; each thread collects its own heap once in each.
static PERIOD: AtomicU64 = AtomicU64::new(0);
/// Whether the process has the profile `small`.
static IS_SMALL: AtomicBool = AtomicBool::new(true);

// SAFETY: these are the signatures of mimalloc.h and malloc.h. Both functions are thread-safe and take no pointers.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
    #[cfg(target_env = "gnu")]
    safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
}

/// How much memory a service spends on caches and buffers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Profile {
    /// A few MiB each, and threads for half of the cores: for a cluster that shares one machine.
    #[default]
    Small,
    /// Large caches, transparent huge pages and a thread per core: for a large cluster on machines of its own.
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

/// Worker threads of a service that has no profile.
pub fn default_workers() -> usize {
    cores().min(MAX_WORKERS)
}

/// Those that this process may use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

impl Profile {
    /// Worker threads. Replicas on one machine already run in parallel, and handing tasks between threads doubles the wake-ups.
    pub fn workers(self) -> usize {
        match self {
            Self::Small => (cores() / 2).clamp(1, MAX_WORKERS),
            Self::Server => cores(),
        }
    }

    /// Sets how much free memory this process may keep resident.
    pub fn tune_allocators(self) {
        // Simulated services share one heap.
        if crate::simulation::current().is_some() {
            return;
        }
        IS_SMALL.store(self == Self::Small, Ordering::Relaxed);
        // By default glibc raises these up to 32 and 64 MiB, and `malloc_trim` does not shorten the heaps of other threads.
        #[cfg(target_env = "gnu")]
        for threshold in [nix::libc::M_MMAP_THRESHOLD, nix::libc::M_TRIM_THRESHOLD] {
            // SAFETY: `mallopt` takes two integers and changes a setting under the allocator's lock.
            unsafe { nix::libc::mallopt(threshold, if self == Self::Small { 1 << 20 } else { 32 << 20 }) };
        }
        // With transparent huge pages one live byte keeps 2 MiB resident.
        #[cfg(target_os = "linux")]
        if let Err(error) = nix::sys::prctl::set_thp_disable(self == Self::Small) {
            tracing::debug!(%error, "cannot switch transparent huge pages");
        }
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
    let (mut released, mut cpu, mut was_busy) = (Instant::now(), Duration::ZERO, true);
    loop {
        let period = if was_busy && IS_SMALL.load(Ordering::Relaxed) { RELEASE_EVERY } else { IDLE_CHECK_EVERY };
        let started = tokio::time::Instant::now();
        tokio::time::sleep_until(crate::clock::next_tick(period)).await;
        let before = std::mem::replace(&mut cpu, crate::clock::read(nix::libc::CLOCK_PROCESS_CPUTIME_ID));
        let is_busy = cpu.saturating_sub(before) >= started.elapsed() / IDLE_DIVISOR;
        // Once more after a burst: its last buffers are freed when it has ended.
        if !std::mem::replace(&mut was_busy, is_busy) && !is_busy && released.elapsed() < IDLE_RELEASE_EVERY {
            continue;
        }
        released = Instant::now();
        release();
    }
}

/// Returns free pages to the system: those of the calling thread now, and those of other workers when they run out of tasks.
pub fn release() {
    PERIOD.fetch_add(1, Ordering::Relaxed);
    release_thread();
    #[cfg(target_env = "gnu")]
    malloc_trim(0);
}

/// This process's resident memory without its mapped files, where the system tells it.
pub fn private_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    crate::metrics::status_bytes(&status, "RssAnon")?.try_into().ok()
}
